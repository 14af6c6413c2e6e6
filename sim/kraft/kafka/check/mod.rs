//! The checkers of a run with Kafka's brokers. [`Judges`] shows them each command that a node has
//! applied first. A check that must act, such as one that restarts a broker, belongs to its driver.
//!
//! | module | rule |
//! |---|---|
//! | [`protocol`] | every answer, record and snapshot is that of the model |
//! | [`ledger`] | an acknowledged message survives, unless it has an excuse |
//! | [`elections`], [`members`] | an election that may lose messages loses as few as it can |
//! | [`epochs`] | all brokers get each offset with the same epoch |
//! | [`history`], [`stale`] | two quorums continue one log, and spare a broker that is cut off |
//! | [`healing`], [`room`] | healing acts only on a real harm, and no move fills a disk |
//! | [`findings`], [`imports`] | the nodes' knowledge of a broker is true |
//! | [`tokens`] | delegation tokens follow cluster time |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use yakt_cluster::raft::{LogEntry, Reply};
use yakt_controller::kafka::inspect::Proposed;
use yakt_sim_engine::check::facts::Facts;
use yakt_sim_engine::check::nanos;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::exchanges::Exchange;

use self::epochs::Epochs;
use self::healing::{EntryTime, HealingJudge};
use self::history::History;
use self::ledger::Ledger;
use self::protocol::KafkaJudge;
use self::room::{allow_for_moves, check_room, make_room};
use super::disk::{BROKERS, Disk};
use super::image::Image;
use super::kraft::Replica;
use super::security::{Setup, session_millis};
use crate::Metadata;
use crate::check::BrokerJudge;
use crate::check::oracle::Oracle;
use crate::fleet::wire::Key;
use crate::participants::Participants;

mod elections;
pub(super) mod epochs;
mod findings;
pub(super) mod healing;
pub(super) mod history;
mod imports;
pub(super) mod ledger;
mod members;
pub(crate) mod protocol;
mod room;
mod stale;
mod tokens;

/// The judge of the nodes' answers, and those of their consequences.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(crate) struct Judges {
    pub(in crate::kafka) answers: KafkaJudge,
    pub(in crate::kafka) ledger: Ledger,
    pub(in crate::kafka) epochs: Epochs,
    pub(in crate::kafka) history: History,
    pub(in crate::kafka) has_history: bool,
    stale: stale::StaleBrokers,
    healing: HealingJudge,
    /// Whether the next state is that of a backup or an import.
    pub(in crate::kafka) is_restored: bool,
    pub(in crate::kafka) disks: Arc<[Mutex<Disk>]>,
    /// The copy that the next state must have come from.
    pub(in crate::kafka) imported: Option<Image>,
    /// The brokers whose folders the import of the next state has read.
    pub(in crate::kafka) sources: Option<Vec<i32>>,
    /// The brokers that have had outdated metadata at some time.
    pub(in crate::kafka) outdated: BTreeSet<i32>,
    /// Whether a node has had a wrong address for brokers at some time.
    pub(in crate::kafka) was_misrouted: bool,
    /// The partitions that waited for the logs of two histories, before the last command. Each has
    /// the first leader epoch after the import, unless a later event excuses a loss.
    disputed: BTreeMap<Key, Option<u32>>,
    pub(in crate::kafka) full_isrs: members::FullIsrs,
    session: Duration,
    /// Whether the cluster had a default `min.insync.replicas` before the last command.
    has_minimum: bool,
}

impl Judges {
    pub(crate) fn new(participants: Participants) -> Self {
        Self {
            answers: KafkaJudge::new(Setup::of_run(participants)),
            ledger: Ledger::default(),
            epochs: Epochs::default(),
            history: History::default(),
            imported: None,
            sources: None,
            outdated: BTreeSet::new(),
            was_misrouted: false,
            is_restored: false,
            disputed: BTreeMap::new(),
            full_isrs: members::FullIsrs::default(),
            session: Duration::from_millis(session_millis(participants).into()),
            has_minimum: false,
            disks: Arc::default(),
            has_history: false,
            healing: HealingJudge::default(),
            stale: stale::StaleBrokers::default(),
        }
    }

    /// The newest metadata of either quorum.
    pub(in crate::kafka) fn image(&self) -> Option<&Image> {
        if self.answers.model().is_passive() { self.history.latest() } else { self.answers.image() }
    }

    /// Judges `replica` after one of its steps, and shows the ledger the records that it has committed.
    pub(in crate::kafka) fn observe(&mut self, replica: &Replica) -> Result<(), String> {
        if self.has_history {
            self.history.observe(replica)?;
            if self.history.has_seal(replica.id) {
                self.stale.release(replica.id);
            }
        }
        for (end, image) in self.history.contents.range(self.ledger.end + 1..) {
            self.ledger.inherited(image, *end);
        }
        Ok(())
    }
}

impl BrokerJudge for Judges {
    fn applied(
        &mut self,
        oracle: &mut Oracle,
        entry: &LogEntry,
        reply: &Reply,
        state: &Metadata,
    ) -> Result<(), String> {
        let (index, (_, before)) = (entry.log_id.index, self.answers.offsets());
        self.history.keys.applied(entry, reply);
        self.answers.applied(oracle, nanos(), index, state)?;
        let (Some(image), (_, end)) = (self.answers.image(), self.answers.offsets()) else {
            return Ok(());
        };
        if let Some(copy) = self.imported.take() {
            imports::check_objects(copy, image)?;
        }
        if let Some(sources) = self.sources.take() {
            imports::check_brokers(&sources, image, state)?;
        }
        let is_own = !(self.has_history
            && (oracle.has_inherited_at(index) || self.answers.model().is_passive()));
        if self.has_history && end != before {
            // The judge of the answers demands a cause for the nodes' own deletions.
            self.history.present.retain(|it| !is_own || image.topic_id(it).is_some());
            self.history.shown(end, image.clone())?;
        }
        if let Some((last, _)) = oracle
            .newest()
            .filter(|(it, _)| it.index == index && it.answer.is_ok() && self.has_history)
        {
            self.stale.applied(Duration::from_nanos(nanos()), &last.command.content, image)?;
            // A broker that has missed a handback still knows the nodes.
            (1..=BROKERS)
                .filter(|id| self.history.has_seal(*id))
                .for_each(|id| self.stale.release(id));
        }
        if let Some((last, _)) = oracle.newest().filter(|(it, _)| it.index == index) {
            check_room(&last.command.content, &self.disks)?;
        }
        let last =
            oracle.newest().map(|(it, _)| it).filter(|it| it.index == index && it.answer.is_ok());
        let command = last.map_or(&Proposed::Tick, |it| &it.command.content);
        if std::mem::take(&mut self.is_restored) {
            make_room(self.answers.model(), &self.disks);
            self.healing = HealingJudge::default();
        }
        let (stamp, term) = (state.last_stamp().micros(), entry.log_id.leader_id.term);
        let (now, model) = (EntryTime { nanos: nanos(), stamp, term }, self.answers.model());
        self.healing.applied(now, model, command, &self.disks)?;
        allow_for_moves(model, command, &self.disks)?;
        self.ledger.is_without_election = !elections::may_elect(command);
        self.ledger.keeps_full_isrs = self.answers.model().keeps_findings();
        self.ledger.is_automatic = elections::is_automatic(command);
        if is_own {
            self.ledger.applied(image, end);
        } else if end > self.ledger.end {
            self.ledger.inherited(image, end);
        }
        self.check_elections(command, state)?;
        self.check_findings(command)?;
        tokens::check_time(command, stamp)?;
        if let Some(image) = self.answers.image().filter(|_| end != before) {
            // The stamps of Kafka's records are those of their arrival.
            let session =
                if is_own && self.ledger.keeps_full_isrs { self.session } else { Duration::ZERO };
            self.full_isrs.follow(image, &self.disks, state.last_stamp(), session);
        }
        Ok(())
    }

    fn finish(&self, _: &Oracle, exchanges: &[Exchange], _: &Facts) -> Result<usize, Violation> {
        self.answers.finish(exchanges)
    }
}
