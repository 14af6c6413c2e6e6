//! Continues from the newest copy of the metadata, after its quorum is lost.

use yakt_base::machine::{Machine, Replicated, Timestamp};
use yakt_cluster::recovery::Backup;
use yakt_metadata::{Divergence, Phase, State, Uuid, has_leapt_since};

use super::Source;

/// A lost takeover, or a lost first raise, may have put the brokers' epoch this far ahead.
const LOST_EPOCHS: i32 = 1 << 20;

const TWO_HISTORIES: &str = "it comes from a restore, a recovery or an import, and may lack changes that an \
    earlier folder has; leave it out, unless the brokers have followed it. If some have, and the nodes \
    refuse another, import with --again. If they refuse none, leave out the earlier folder";

const ONE_HISTORY: &str = "all sources belong to its history; --again needs the folder of a refused \
    broker, and one that has followed the first import. If none has, import without --again";

/// The metadata that a new quorum takes over without an election.
pub struct Rescue<'a> {
    /// The place of the newest source.
    pub newest: usize,
    /// The place of the newest source that has followed an earlier import.
    pub joined: Option<usize>,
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
        Self::choose(sources, now, false)
    }

    /// Like [`of`](Self::of), after an import that has lacked the newest copy. Continues from that
    /// copy, with the topics and replicas of the import's own history.
    pub fn again(sources: &'a [Source], now: Timestamp) -> Result<Self, (usize, String)> {
        Self::choose(sources, now, true)
    }

    fn choose(
        sources: &'a [Source],
        now: Timestamp,
        is_again: bool,
    ) -> Result<Self, (usize, String)> {
        // Changes of tokens take no offset.
        let stamp = |n: &usize| sources[*n].own.as_ref().map(|(whole, _)| whole.last_stamp());
        let (places, age) =
            ((0..sources.len()).rev(), |n: &usize| (sources[*n].position(), stamp(n)));
        let latest =
            places.clone().max_by_key(age).ok_or_else(|| (0, "there is no source".to_owned()))?;
        let left_out = places.clone().filter(|n| is_left_out(sources, latest, *n)).max_by_key(age);
        let donor = places.filter(|n| stamp(n).is_some()).max_by_key(stamp);
        if let Some(place) = sources.iter().position(|it| it.position().1 >= now.micros()) {
            return Err((
                place,
                "its offsets are from a later time than this machine's clock shows".to_owned(),
            ));
        }
        check_returned(&sources[latest].state).map_err(|why| (latest, why))?;
        let (newest, joined) = match (left_out, is_again) {
            (None, false) => (latest, None),
            (Some(place), true) => (place, Some(latest)),
            (Some(_), false) => return Err((latest, TWO_HISTORIES.to_owned())),
            (None, true) => return Err((latest, ONE_HISTORY.to_owned())),
        };
        let mut declared = sources[newest].state.clone();
        note_brokers(&mut declared, sources, newest);
        if let Some(place) = joined {
            declared.inheritor().join_history(&sources[place].state).map_err(|why| (place, why))?;
        }
        if let Some(donor) = donor {
            declared.adopt_fallbacks(&sources[donor].state);
        }
        for source in sources {
            declared.adopt_restarts(&source.state);
        }
        let seen = sources.iter().map(|it| it.epoch_seen).fold(0, i32::max);
        declared.declare_rescue(seen.saturating_add(LOST_EPOCHS));
        let (mut resumed, now) = (declared.clone(), now.max(declared.last_change().next()));
        resumed.resume_after_loss(now);
        let obstacles = resumed.takeover_obstacles();
        if !obstacles.is_empty() {
            return Err((newest, obstacles.join("; ")));
        }
        Ok(Self { newest, joined, donor, sources, declared, resumed })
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

/// Whether the source at `place` may have records that the history of the `latest` source has lost.
fn is_left_out(sources: &[Source], latest: usize, place: usize) -> bool {
    let (latest, it) = (&sources[latest], &sources[place]);
    if latest.is_own() {
        return latest.may_lack(it);
    }
    // A folder does not say where its history was rescued.
    let is_listed = |state: &State| state.brokers().any(|b| Some(b.fields.broker_id) == it.node);
    // The latest history may have unregistered the broker, or may never have known it.
    let is_broker = is_listed(&latest.state) || is_listed(&it.state);
    let is_current =
        sources.iter().all(|other| other.node != it.node || other.position() <= it.position());
    is_broker && is_current && has_leapt_since(&latest.state, &it.state)
}

/// Notes the brokers whose folders are missing, or are beyond the `newest` source.
fn note_brokers(state: &mut State, sources: &[Source], newest: usize) {
    for id in sources[newest].state.brokers().map(|it| it.fields.broker_id) {
        match sources.iter().filter(|it| it.node == Some(id)).map(Source::position).max() {
            None if !state.has_diverged(id) => state.set_divergence(id, Some(Divergence::Unseen)),
            Some(own) if own > sources[newest].position() => {
                state.set_divergence(id, Some(Divergence::Refused));
            }
            _ => {}
        }
    }
}

/// A restored state has a high position, but old contents. Its successor could not tell which brokers
/// know more, and its snapshot would make them delete their newer topics.
pub(in crate::kafka::migration) fn check_returned(state: &State) -> Result<(), String> {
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
