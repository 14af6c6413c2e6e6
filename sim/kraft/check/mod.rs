//! The checkers that know the metadata and its HTTP API. Those for Kafka's brokers and its protocol
//! are in [`kafka::check`](crate::kafka::check).
//!
//! | module | rule |
//! |---|---|
//! | [`oracle`] | every output, record and answer is that of the model |
//! | [`changes`] | every node makes the same changes, and diffs show all of them |
//! | [`failover`] | a partition keeps a leader as long as an active replica is in sync |
//! | [`clients`] | the answers to clients do not contradict each other |
//! | [`objects`] | the sequential behaviour of a broker, a topic and a partition |
//! | [`placement`], [`producers`], [`keys`] | replicas, producer ids and idempotency keys |
//! | [`mgmt`] | pollers miss no change, and get the right kind of snapshot |
//! | [`sessions`] | the answers of one process never go back |
//! | [`introspection`], [`metrics`] | nodes report correct values about themselves |

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::Debug;

use yakt_base::machine::{Inspect, Timestamp};
use yakt_cluster::raft::{LogEntry, Reply};
use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::{Command, Phase, State};
use yakt_sim_engine::check::facts::Facts;
use yakt_sim_engine::check::judge::{Judge, machine};
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::exchanges::Exchange;
use yakt_sim_engine::record::exemptions::runs;

use self::failover::FailoverCheck;
use self::metrics::Amounts;
use self::oracle::Oracle;
use super::exemptions::OBJECTS;
use super::participants::Participants;
use super::{Metadata, contract};

pub(crate) mod changes;
pub(crate) mod clients;
pub(crate) mod failover;
mod headline;
pub(crate) mod introspection;
pub(crate) mod keys;
pub(crate) mod metrics;
pub(crate) mod mgmt;
pub(crate) mod objects;
pub(crate) mod oracle;
pub(crate) mod placement;
pub(crate) mod producers;
pub(crate) mod sessions;

/// The checkers that need the disks and the requests of one kind of brokers.
pub(super) trait BrokerJudge: Any + Debug + Send {
    /// The first node has applied `entry`, and so has the `oracle`.
    fn applied(
        &mut self,
        oracle: &mut Oracle,
        entry: &LogEntry,
        reply: &Reply,
        state: &Metadata,
    ) -> Result<(), String>;

    /// See [`Judge::finish`].
    fn finish(
        &self,
        oracle: &Oracle,
        exchanges: &[Exchange],
        facts: &Facts,
    ) -> Result<usize, Violation>;
}

pub(super) fn with_judge<J: BrokerJudge, T>(
    cluster: &Cluster,
    work: impl FnOnce(&mut J) -> T,
) -> T {
    cluster.watch().with_judge(|judge: &mut MetadataJudge| {
        let own =
            judge.of_brokers.as_deref_mut().and_then(|it| (it as &mut dyn Any).downcast_mut());
        work(own.expect("the run has these brokers"))
    })
}

pub(super) fn with_oracle<T>(cluster: &Cluster, work: impl FnOnce(&mut Oracle) -> T) -> T {
    cluster.watch().with_judge(|judge: &mut MetadataJudge| work(&mut judge.oracle))
}

/// Judges one run of the metadata service.
#[derive(Debug, Default)]
pub(crate) struct MetadataJudge {
    failover: FailoverCheck,
    oracle: Oracle,
    pub(super) of_brokers: Option<Box<dyn BrokerJudge>>,
    /// The last entry that any node has applied.
    index: u64,
    /// The numbers of objects at each index.
    amounts: BTreeMap<u64, Amounts>,
}

impl MetadataJudge {
    pub(super) fn of(participants: Participants) -> Self {
        if participants.has_only_clients() { Self::default() } else { Self::with_changing_isrs() }
    }

    /// The nodes are about to start from a backup, or from an import, that ends at `index`.
    pub(super) fn start_over(&mut self, index: u64, is_import: bool) {
        if is_import {
            self.oracle = Oracle::imported(index);
        } else {
            self.oracle.restored(index);
        }
        (self.failover, self.index) = (FailoverCheck::with_changing_isrs(), index);
        self.amounts.clear();
    }

    /// For a scenario whose brokers change the ISRs of the partitions that they lead.
    #[must_use]
    pub(crate) fn with_changing_isrs() -> Self {
        Self { failover: FailoverCheck::with_changing_isrs(), ..Self::default() }
    }

    fn judge_entry(
        &mut self,
        nanos: u64,
        entry: &LogEntry,
        reply: &Reply,
        state: &Metadata,
    ) -> Result<(), String> {
        let index = entry.log_id.index;
        self.oracle.applied(nanos, entry, reply, state)?;
        if index <= self.index {
            return Ok(());
        }
        self.index = index;
        if let Some((last, model)) = self.oracle.newest() {
            self.failover.absent = model.absent_brokers();
            self.failover.is_compared =
                matches!(last.command.content, Proposed::Plain(Command::InstallLeaders(_)));
            self.failover.note_disputed(model.disputed_partitions());
        }
        if !self.oracle.has_inherited_at(index) {
            self.failover.applied(index, state)?;
        }
        self.of_brokers
            .as_mut()
            .map_or(Ok(()), |it| it.applied(&mut self.oracle, entry, reply, state))
    }
}

fn metadata(state: &dyn Inspect) -> &Metadata {
    machine::<State>(state)
}

impl Judge for MetadataJudge {
    fn change(&self, state: &dyn Inspect, since: Timestamp) -> Option<u64> {
        Some(changes::hash(metadata(state), since))
    }

    fn applied(&mut self, index: u64, state: &dyn Inspect) -> Result<(), String> {
        self.installed(index, state);
        Ok(())
    }

    fn answered(
        &mut self,
        nanos: u64,
        entry: &LogEntry,
        reply: &Reply,
        state: &dyn Inspect,
    ) -> Result<(), String> {
        let judged = self.judge_entry(nanos, entry, reply, metadata(state));
        judged.map_err(|what| headline::with_command(&what, entry))
    }

    fn is_switching(&self, state: &dyn Inspect) -> bool {
        !matches!(metadata(state).phase(), Phase::Leading | Phase::Shadow)
            || !self.failover.absent.is_empty()
    }

    fn installed(&mut self, index: u64, state: &dyn Inspect) {
        self.amounts.entry(index).or_insert_with(|| Amounts::of(metadata(state)));
    }

    fn check(&self, state: &dyn Inspect) -> Result<(), String> {
        changes::check(metadata(state))
    }

    fn command_behind(&self, line: &str) -> Option<u64> {
        self.oracle.command_behind(line)
    }

    fn finish(&self, exchanges: &[Exchange], facts: &Facts) -> Result<usize, Violation> {
        contract::check(exchanges).map_err(|blame| Violation::blaming("contract", blame))?;
        metrics::check(exchanges, facts, &self.amounts)
            .map_err(|blame| Violation::blaming("reports of nodes", blame))?;
        let judged = if runs(OBJECTS) {
            clients::check(exchanges).map(|it| it.unknown_effects)
        } else {
            clients::check_processes(exchanges).map(|()| 0)
        };
        let judged = judged.map_err(Violation::from);
        // An undecided search must not hide a violation that the model finds.
        if judged.as_ref().err().is_none_or(Violation::is_undecided) {
            self.oracle
                .check(exchanges, &[], facts)
                .map_err(|blame| Violation::blaming("model", blame))?;
        }
        let of_brokers =
            self.of_brokers.as_ref().map(|it| it.finish(&self.oracle, exchanges, facts));
        Ok(of_brokers.unwrap_or(Ok(0))? + judged?)
    }
}
