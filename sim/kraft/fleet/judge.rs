//! The rules for the fleet that hold in every state of the metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use yakt_cluster::raft::{LogEntry, Reply};
use yakt_metadata::{BrokerStatus, State, Uuid};
use yakt_sim_engine::check::facts::Facts;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::exchanges::Exchange;

use super::broker::Disk;
use super::plan::is_scratch;
use super::polls::Versions;
use super::promise::Promises;
use super::replay::ReplayCheck;
use super::tap;
use super::wire::Key;
use crate::Metadata;
use crate::check::BrokerJudge;
use crate::check::oracle::Oracle;

/// Checks the invariants of every metadata state. The answers to the fleet's clients are checked
/// separately, at the end of the run.
#[derive(Debug, Default)]
pub(crate) struct FleetJudge {
    replay: ReplayCheck,
    topics: TopicIds,
    pub(super) versions: Versions,
    pub(super) promises: Promises,
    pub(super) departures: Departures,
    /// The partitions for which the operator has asked for an unclean election.
    pub(super) forced: BTreeSet<Key>,
}

impl BrokerJudge for FleetJudge {
    fn applied(
        &mut self,
        _: &mut Oracle,
        entry: &LogEntry,
        _: &Reply,
        state: &Metadata,
    ) -> Result<(), String> {
        self.replay.applied(entry.log_id.index, state)?;
        check_clean(state, &self.forced)?;
        self.topics.applied(state)?;
        self.versions.applied(state);
        self.promises.applied(state);
        self.departures.applied(state);
        Ok(())
    }

    fn finish(
        &self,
        oracle: &Oracle,
        exchanges: &[Exchange],
        facts: &Facts,
    ) -> Result<usize, Violation> {
        let (served, beliefs) = tap::take(exchanges);
        let checked = oracle.check(&served, &beliefs, facts);
        checked.map(|()| 0).map_err(|(_, what)| Violation::safety(format!("model: {what}")))
    }
}

/// Checks that only scratch topics and the `forced` partitions have unclean leaders.
fn check_clean(state: &State, forced: &BTreeSet<Key>) -> Result<(), String> {
    let mut recovering = state.partitions().filter(|partition| partition.fields.recovering);
    let unclean = recovering.find(|partition| {
        let topic = state.topic(&partition.fields.topic);
        topic.is_some_and(|topic| !is_scratch(topic.fields.name.as_str()))
            && !forced.contains(&(partition.fields.topic, partition.fields.partition_id.get()))
    });
    unclean.map_or(Ok(()), |partition| {
        Err(format!("elections: {partition:?} has an unclean leader, which its topic forbids"))
    })
}

/// Checks that the id of a deleted topic never returns, not even for a new topic with its name.
#[derive(Debug, Default)]
struct TopicIds {
    present: BTreeSet<Uuid>,
    deleted: BTreeSet<Uuid>,
}

impl TopicIds {
    fn applied(&mut self, state: &State) -> Result<(), String> {
        let present: BTreeSet<_> = state.topics().map(|topic| topic.fields.uuid).collect();
        self.deleted.extend(self.present.difference(&present));
        self.present = present;
        let back = self.present.intersection(&self.deleted).next();
        back.map_or(Ok(()), |uuid| Err(format!("topics: the id {uuid} of a deleted topic is back")))
    }
}

/// Checks controlled shutdowns. A departing broker may stop only after no active broker still
/// regards it as a leader. Otherwise clients and followers would keep sending requests to it.
#[derive(Debug, Default)]
pub(super) struct Departures {
    /// The brokers, with the metadata that each of them knows.
    pub(super) disks: Vec<Arc<Mutex<Disk>>>,
    /// For each broker in a controlled shutdown, the brokers that have been active throughout that
    /// shutdown.
    leaving: BTreeMap<Uuid, BTreeSet<Uuid>>,
    /// The brokers that were fenced before they could safely stop, each with the reason. This alone
    /// is not a violation, because their sessions may have expired.
    early: BTreeMap<Uuid, String>,
}

impl Departures {
    fn applied(&mut self, state: &State) {
        let active = state.brokers().filter(|broker| broker.fields.is_active());
        let active: BTreeSet<Uuid> = active.map(|broker| broker.fields.uuid).collect();
        for broker in state.brokers() {
            let uuid = broker.fields.uuid;
            let is_fenced = broker.fields.broker_status == BrokerStatus::Fenced;
            if broker.fields.in_controlled_shutdown && !is_fenced {
                let witnesses = self.leaving.entry(uuid).or_insert_with(|| active.clone());
                witnesses.retain(|witness| active.contains(witness));
            } else if let Some(witnesses) = self.leaving.remove(&uuid) {
                self.left(uuid, &witnesses);
            }
        }
    }

    fn left(&mut self, broker: Uuid, witnesses: &BTreeSet<Uuid>) {
        // The cluster does not know how far a poller has read, and does not wait for it.
        for disk in self.disks.iter().map(|disk| disk.lock()).filter(|disk| !disk.is_poller) {
            let Some(witness) = disk.registration.filter(|uuid| witnesses.contains(uuid)) else {
                continue;
            };
            if let Some(led) = disk.partitions.values().find(|it| it.leader == Some(broker)) {
                let what =
                    format!("the active broker {witness} still regards it as the leader: {led:?}");
                self.early.insert(broker, what);
            }
        }
    }

    /// Checks a controlled shutdown that the cluster granted. `broker` is the registration's UUID.
    ///
    /// # Errors
    ///
    /// If the shutdown was granted too early.
    pub(super) fn granted(&self, broker: Uuid) -> Result<(), String> {
        self.early.get(&broker).map_or(Ok(()), |reason| {
            Err(format!("shutdown: broker {broker} was told to stop too early: {reason}"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::forged::{KEY, partition, state};
    use super::*;

    fn uuid(number: u128) -> Uuid {
        Uuid::from_u128(number)
    }

    /// Broker 2, which knows that `leader` leads a partition.
    fn knows(leader: u128) -> Departures {
        let partitions = [(KEY, partition(Some(leader)))].into();
        let disk = Disk { registration: Some(uuid(2)), partitions, ..Disk::default() };
        Departures { disks: vec![Arc::new(Mutex::new(disk))], ..Departures::default() }
    }

    #[test]
    fn a_new_topic_with_the_id_of_a_deleted_one_is_caught() {
        let (mut ids, with_topic) = (TopicIds::default(), state(BrokerStatus::Alive, Some(1)));
        for state in [&with_topic, &with_topic, &State::new()] {
            assert_eq!(ids.applied(state), Ok(()));
        }
        assert!(ids.applied(&with_topic).unwrap_err().contains("is back"));
    }

    #[test]
    fn a_shutdown_that_an_active_broker_does_not_know_is_too_early() {
        let mut unaware = knows(1);
        unaware.left(uuid(1), &[uuid(2)].into());
        assert!(unaware.granted(uuid(1)).unwrap_err().contains("too early"));
        // The other broker was fenced in the meantime, so it serves no clients.
        let mut fenced = knows(1);
        fenced.left(uuid(1), &[].into());
        assert_eq!(fenced.granted(uuid(1)), Ok(()));
        let mut aware = knows(2);
        aware.left(uuid(1), &[uuid(2)].into());
        assert_eq!(aware.granted(uuid(1)), Ok(()));
    }
}
