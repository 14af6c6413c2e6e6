//! The checkers that know the metadata and its HTTP API.
//!
//! | module | rule |
//! |---|---|
//! | [`changes`] | every node makes the same changes, and diffs show all of them |
//! | [`failover`] | a partition keeps a leader as long as an active replica is in sync |
//! | [`clients`] | the answers to clients do not contradict each other |
//! | [`objects`] | the sequential behaviour of a broker, a topic and a partition |
//! | [`placement`], [`producers`], [`keys`] | replicas, producer ids and idempotency keys |
//! | [`mgmt`] | pollers miss no change, and get the right kind of snapshot |
//! | [`sessions`] | the answers of one process never go back |
//! | [`introspection`], [`metrics`] | nodes report correct values about themselves |

use std::collections::BTreeMap;

use yakt::machine::{Inspect, Timestamp};
use yakt::metadata::State;
use yakt::raft::{LogEntry, Reply};

use self::failover::FailoverCheck;
use self::metrics::Amounts;
use super::oracle::Oracle;
use super::{Metadata, contract};
use crate::check::facts::Facts;
use crate::check::judge::{Judge, machine};
use crate::record::Violation;
use crate::record::exchanges::Exchange;

pub mod changes;
pub mod clients;
pub mod failover;
pub mod introspection;
pub mod keys;
pub mod metrics;
pub mod mgmt;
pub mod objects;
pub mod placement;
pub mod producers;
pub mod sessions;

/// Judges one run of the metadata service.
#[derive(Debug, Default)]
pub struct MetadataJudge {
    failover: FailoverCheck,
    pub(super) oracle: Oracle,
    /// The numbers of objects at each index.
    amounts: BTreeMap<u64, Amounts>,
}

impl MetadataJudge {
    /// For a scenario whose brokers change the ISRs of the partitions that they lead.
    #[must_use]
    pub fn with_changing_isrs() -> Self {
        Self { failover: FailoverCheck::with_changing_isrs(), ..Self::default() }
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
        self.failover.applied(index, metadata(state))
    }

    fn answered(
        &mut self,
        nanos: u64,
        entry: &LogEntry,
        reply: &Reply,
        state: &dyn Inspect,
    ) -> Result<(), String> {
        self.oracle.applied(nanos, entry, reply, metadata(state))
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
        let judged = clients::check(exchanges).map_err(Violation::from);
        // An undecided search must not hide a violation that the model finds.
        if judged.as_ref().err().is_none_or(Violation::is_undecided) {
            self.oracle
                .check(exchanges, &[], facts)
                .map_err(|blame| Violation::blaming("model", blame))?;
        }
        Ok(judged?.unknown_effects)
    }
}
