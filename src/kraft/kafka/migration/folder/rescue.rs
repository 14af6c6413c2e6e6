//! Continues from the newest copy of the metadata, after its quorum is lost.

use super::Source;
use crate::kraft::metadata::{Phase, State, Timestamp, Uuid};
use crate::machine::{Machine, Replicated};
use crate::recovery::Backup;

/// A lost takeover, or a lost first raise, may have put the brokers' epoch this far ahead.
const LOST_EPOCHS: i32 = 1 << 20;

/// The metadata that a new quorum takes over without an election.
pub struct Rescue<'a> {
    /// The place of the newest source.
    pub newest: usize,
    /// The place of the source that adds the objects which only YAKt stores.
    pub donor: Option<usize>,
    sources: &'a [Source],
    /// The state before and after it has skipped the ids and epochs that may be lost.
    declared: State,
    pub(super) resumed: State,
}

impl<'a> Rescue<'a> {
    /// Chooses among `sources`, which belong to one cluster.
    ///
    /// # Errors
    ///
    /// The place of a source, and the reason why YAKt cannot continue from it.
    pub fn of(sources: &'a [Source], now: Timestamp) -> Result<Self, (usize, String)> {
        // Changes of tokens take no offset.
        let stamp = |n: &usize| sources[*n].own.as_ref().map(|(whole, _)| whole.last_stamp());
        let places = (0..sources.len()).rev();
        let newest = places.clone().max_by_key(|n| (sources[*n].position(), stamp(n)));
        let newest = newest.ok_or_else(|| (0, "there is no source".to_owned()))?;
        let donor = places.filter(|n| stamp(n).is_some()).max_by_key(stamp);
        if let Some(place) = sources.iter().position(|it| it.position().1 >= now.micros()) {
            return Err((
                place,
                "its offsets are from a later time than this machine's clock shows".to_owned(),
            ));
        }
        check_returned(&sources[newest].state).map_err(|why| (newest, why))?;
        if sources.iter().any(|it| sources[newest].may_lack(it)) {
            let why = "it comes from a restore, a recovery or an import, and may lack changes that an \
                earlier folder has; leave it out, unless the brokers have followed it";
            return Err((newest, why.to_owned()));
        }
        let mut declared = sources[newest].state.clone();
        if let Some(donor) = donor {
            declared.adopt_fallbacks(&sources[donor].state);
        }
        let seen = sources.iter().map(|it| it.epoch_seen).fold(0, i32::max);
        declared.declare_rescue(seen.saturating_add(LOST_EPOCHS));
        let (mut resumed, now) = (declared.clone(), now.max(declared.last_change().next()));
        resumed.resume_after_loss(now);
        let obstacles = resumed.takeover_obstacles();
        if !obstacles.is_empty() {
            return Err((newest, obstacles.join("; ")));
        }
        Ok(Self { newest, donor, sources, declared, resumed })
    }

    /// A backup whose restore carries out the rescue.
    pub fn backup(&self) -> Result<Backup, String> {
        let (whole, summary) =
            self.donor.and_then(|n| self.sources[n].own.as_ref()).map(|(a, b)| (a, b)).unzip();
        // Two imports of one cluster get the same id, so their nodes recognize each other as rivals.
        let derived =
            self.declared.kafka().map(|it| it.cluster_id().uuid()).filter(|id| !id.is_nil());
        let permanent_id = summary.map(|it| it.permanent_id).or(derived).unwrap_or(Uuid::max());
        let state = Replicated::around(
            self.declared.clone(),
            self.declared.last_change(),
            permanent_id,
            whole,
        );
        let backup = Backup::of(&state, summary);
        backup.state::<State>().map_err(|error| error.to_string())?;
        Ok(backup)
    }
}

/// A restored state has a high position, but old contents. Its successor could not tell which brokers
/// know more, and its snapshot would make them delete their newer topics.
pub(super) fn check_returned(state: &State) -> Result<(), String> {
    let awaited = state.brokers().map(|it| it.fields.broker_id).find(|id| state.is_awaited(*id));
    awaited.map_or(Ok(()), |id| Err(format!(
            "this cluster was restored or recovered, and broker {id} may have newer metadata; use the \
             brokers' folders instead, or finish docs/kafka/restore.md"
 )))
}

/// The part that a cluster plays after a restore or a recovery, if no rescue is declared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// It controls the brokers.
    Leader,
    /// It follows Kafka's controllers.
    Shadow,
    /// It waits for the controllers of its export.
    Frozen,
}

impl Part {
    /// `None` outside Kafka mode.
    pub fn after_restore(state: &State) -> Option<Self> {
        state.kafka().map(|_| match state.phase() {
            Phase::Leading | Phase::Rescuing(_) => Self::Leader,
            Phase::Frozen(_) => Self::Frozen,
            Phase::Shadow | Phase::Standing | Phase::Sealing(_) | Phase::Returning(_) => {
                Self::Shadow
            }
        })
    }
}
