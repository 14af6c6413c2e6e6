//! The brokers of one run, and its judges.

use rand::RngExt;
use yakt::machine::Inspect;
use yakt::metadata::State;
use yakt::raft::{LogEntry, NodeId, Reply};
use yakt::sync::Mutex;

use super::disk::Disk;
use super::epochs::Epochs;
use super::image::Image;
use super::judge::KafkaJudge;
use super::ledger::Ledger;
use crate::check::facts::Facts;
use crate::check::judge::{Judge, machine};
use crate::cluster::Cluster;
use crate::record::exchanges::Exchange;
use crate::record::{Violation, hosts};

/// The number of brokers.
pub(super) const BROKERS: i32 = 4;

pub(super) const CLUSTER_ID: &str = "c2ltdWxhdGVkLWthZmthIQ";

/// The host of broker `id`.
pub(super) fn host(id: i32) -> String {
    format!("k{id}")
}

/// The address of a node's listener for brokers.
pub(super) fn listener(node: NodeId) -> String {
    format!("{}:5092", hosts::host(node))
}

/// The judge of the nodes' answers, and those of their consequences.
#[derive(Debug, Default)]
pub(super) struct Judges {
    pub(super) answers: KafkaJudge,
    pub(super) ledger: Ledger,
    pub(super) epochs: Epochs,
    /// The last entry that any node has applied.
    index: u64,
    /// The first harm to messages.
    harm: Option<String>,
}

impl Judges {
    pub(super) fn verdict(&self) -> Result<(), Violation> {
        self.answers.verdict()?;
        self.harm
            .as_ref()
            .map_or(Ok(()), |what| Err(Violation::safety(format!("messages: {what}"))))
    }

    /// The nodes are about to start from a backup that ends at `index`.
    pub(super) fn restored(&mut self, index: u64) {
        self.answers.restored(index);
        self.ledger.restored();
        (self.epochs, self.index) = (Epochs::default(), index);
    }
}

impl Judge for Judges {
    fn applied(&mut self, index: u64, state: &dyn Inspect) -> Result<(), String> {
        self.answers.applied(index, state)
    }

    fn answered(
        &mut self,
        nanos: u64,
        entry: &LogEntry,
        reply: &Reply,
        state: &dyn Inspect,
    ) -> Result<(), String> {
        self.answers.answered(nanos, entry, reply, state)?;
        if let Some(image) = self.answers.image().filter(|_| entry.log_id.index > self.index) {
            self.index = entry.log_id.index;
            let end = machine::<State>(state).next_offset().get().cast_signed();
            self.ledger.applied(image, end, state.active_version().machine);
        }
        Ok(())
    }

    fn installed(&mut self, index: u64, state: &dyn Inspect) {
        self.answers.installed(index, state);
    }

    fn command_behind(&self, line: &str) -> Option<u64> {
        self.answers.command_behind(line)
    }

    fn finish(&self, exchanges: &[Exchange], facts: &Facts) -> Result<usize, Violation> {
        self.verdict()?;
        self.answers.finish(exchanges, facts)
    }
}

pub(super) struct Site {
    pub(super) cluster: Cluster,
    disks: Vec<Mutex<Disk>>,
}

impl Site {
    pub(super) fn new(cluster: Cluster) -> Self {
        let disks = (1..=BROKERS).map(|id| Mutex::new(Disk::new(id))).collect();
        Self { cluster, disks }
    }

    pub(super) fn disk(&self, id: i32) -> &Mutex<Disk> {
        &self.disks[id.unsigned_abs() as usize - 1]
    }

    pub(super) fn with_judges<T>(&self, work: impl FnOnce(&mut Judges) -> T) -> T {
        self.cluster.watch().with_judge(work)
    }

    /// Calls `work` with the judge of the nodes' answers.
    pub(super) fn judged<T>(&self, work: impl FnOnce(&mut KafkaJudge) -> T) -> T {
        self.with_judges(|judges| work(&mut judges.answers))
    }

    /// Calls `work` with the ledger. An error fails the run at its end, unless the nodes have lost
    /// acknowledged entries by then.
    pub(super) fn audit(&self, work: impl FnOnce(&mut Ledger) -> Result<(), String>) {
        self.with_judges(|judges| {
            if let Err(what) = work(&mut judges.ledger) {
                judges.harm.get_or_insert(what);
            }
        });
    }

    /// Calls `see` with the newest metadata.
    pub(super) fn look<T>(&self, see: impl FnOnce(&Image) -> Option<T>) -> Option<T> {
        self.judged(|judge| see(judge.image()?))
    }

    /// The listener of a random node.
    pub(super) fn any_listener(&self) -> String {
        listener(self.cluster.world().fork_rng().random_range(1..=self.cluster.size()))
    }

    /// Checks that the process of broker `id` is unfenced, and has read the records before `end`.
    pub(super) fn is_active(&self, id: i32, end: i64) -> Result<(), String> {
        let (known, disk) =
            (self.look(|image| image.brokers.get(&id).cloned()), self.disk(id).lock());
        let is_active = known
            .as_ref()
            .is_some_and(|it| !it.is_fenced && Some(it.broker_epoch) == disk.process.broker_epoch);
        if is_active && disk.end.0 >= end {
            return Ok(());
        }
        Err(format!(
            "broker {id} is at {:?} of {end}, in {:?}, and is known as {known:?}",
            disk.end, disk.epoch
        ))
    }

    /// The next offset of the metadata.
    pub(super) fn end(&self) -> i64 {
        self.judged(|judge| judge.latest().map_or(0, |(end, _)| end))
    }
}
