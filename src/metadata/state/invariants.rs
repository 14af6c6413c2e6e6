//! Checks of the invariants of one [`State`].
//!
//! Tests and the simulator check a whole state. A node checks each snapshot that it reads. These
//! checks are too slow to run after every command.
//!
//! [`State::replay`] checks the rules that compare two states: it asserts that stamps and the
//! epochs of a partition never decrease.

use std::collections::{BTreeMap, BTreeSet};

use yakt_base::machine::Timestamp;

use super::partitions::{Lists, Row};
use super::{Phase, State};
use crate::limits::REPLICAS_MAX;
use crate::migrate::rules::Rule;
use crate::{BrokerId, BrokerRef, BrokerStatus, ConfigResource, RegisterBrokerRecord, Uuid};

type Check = Result<(), String>;

/// Fails with the message unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        if !$condition {
            return Err(format!($($message)+));
        }
    };
}

/// The checks of one state.
pub(crate) struct InvariantCheck<'a>(pub(crate) &'a State);

impl InvariantCheck<'_> {
    /// Checks every invariant. The error describes the first broken one.
    pub(crate) fn check(&self, now: Timestamp) -> Check {
        let state = self.0;
        self.check_last_change(now)?;
        self.check_contents()?;
        let last = state.last_change;
        ensure!(state.brokers.is_indexed(last), "the index of the brokers does not match them");
        ensure!(state.topics.is_indexed(last), "the index of the topics does not match them");
        ensure!(
            state.partitions.is_indexed(last),
            "the index of the partitions does not match them"
        );
        ensure!(state.producers.is_indexed(last), "the index of the producers does not match them");
        ensure!(state.configs.is_indexed(last), "the index of the configs does not match them");
        ensure!(
            state.partitions.shortfalls == state.min_isr().counted_shortfalls(),
            "the index of the short partitions does not match them"
        );
        Ok(())
    }

    /// Checks that the last change is not later than cluster time. Otherwise the next command would
    /// fail an assertion.
    pub(super) fn check_last_change(&self, now: Timestamp) -> Check {
        ensure!(
            self.0.last_change <= now,
            "the last change was at {}, but cluster time is {now}",
            self.0.last_change
        );
        Ok(())
    }

    /// Checks everything except the indexes.
    pub(super) fn check_contents(&self) -> Check {
        let state = self.0;
        self.check_brokers()?;
        self.check_broker_changes()?;
        self.check_topics()?;
        self.check_settings()?;
        let brokers: Vec<_> =
            state.brokers.by_id().iter().map(|(id, it)| (*id, it.fields.is_active())).collect();
        for (_, row) in state.partitions.iter() {
            let checked = self.check_partition(row).and_then(|()| {
                if self.follows_own_rules() {
                    check_lists(&row.lists(), &brokers)
                } else {
                    check_shape(&row.lists())
                }
            });
            checked.map_err(|reason| {
                format!("partition {} of {:?}: {reason}", row.partition_id(), row.topic())
            })?;
        }
        self.check_origins()?;
        let members = state.partitions.full_isrs.iter().map(|((id, slot), _)| (slot, id));
        for (slot, id) in state.partitions.marks.iter().map(|it| it.0).chain(members) {
            let exists =
                state.partitions.get(slot).is_some_and(|row| row.lists().all.contains(&id));
            ensure!(exists, "{slot:?} has a mark for broker {id}, but no such replica");
        }
        self.check_kafka()
    }

    fn check_origins(&self) -> Check {
        for (slot, origin) in self.0.partitions.origins().written() {
            let lists = self.0.partitions.get(slot).map(Row::lists);
            let Some(lists) = lists.filter(Lists::is_reassigned) else {
                return Err(format!("{slot:?} has an origin, but no reassignment"));
            };
            let is_old = |id: &BrokerId| lists.all.contains(id) && !lists.adding.contains(id);
            ensure!(
                origin.len() <= lists.all.len() && origin.iter().all(is_old),
                "the origin of {slot:?} contains a broker that is not an old replica"
            );
            check_distinct(&origin)?;
        }
        Ok(())
    }

    fn check_stamp(&self, object: &str, stamp: Timestamp) -> Check {
        let last = self.0.last_change;
        ensure!(stamp <= last, "{object} has the stamp {stamp}, after the last change at {last}");
        ensure!(stamp > Timestamp::ZERO, "{object} has the stamp 0");
        Ok(())
    }

    fn check_brokers(&self) -> Check {
        let mut uuids = BTreeSet::new();
        let mut dirs = BTreeSet::new();
        for broker in self.0.brokers.all() {
            let RegisterBrokerRecord { uuid, broker_id, broker_status: status, .. } = broker.fields;
            self.check_stamp("a broker", broker.timestamp)?;
            ensure!(uuids.insert(uuid), "two brokers have the UUID {uuid}");
            ensure!(status != BrokerStatus::Init, "broker {broker_id} has the status INIT");
            let is_allowed = !broker.fields.in_controlled_shutdown
                || status == BrokerStatus::Unfenced
                || (status == BrokerStatus::Fenced && self.0.rules.has(Rule::LastingShutdown));
            ensure!(is_allowed, "broker {broker_id} is {status} during a controlled shutdown");
            let epoch = broker.fields.broker_epoch;
            ensure!(
                epoch < self.0.next_offset,
                "broker {broker_id} has the broker epoch {epoch}, but the next record offset is {}",
                self.0.next_offset
            );
            let owned = &broker.fields.log_dirs;
            let is_new = broker.fields.is_closed() || owned.iter().all(|dir| dirs.insert(*dir));
            ensure!(is_new, "a log directory of broker {broker_id} is not unique");
        }
        let mut epochs = BTreeSet::new();
        for former in self.0.brokers.former().values() {
            let RegisterBrokerRecord { uuid, broker_id, epoch, broker_epoch, .. } = former.fields;
            ensure!(former.fields.is_closed(), "the replaced broker {uuid} is not closed");
            ensure!(
                epochs.insert((broker_id, epoch)),
                "two former incarnations of broker {broker_id} have the epoch {epoch}"
            );
            let Some(latest) = self.0.brokers.latest(broker_id) else {
                return Err(format!(
                    "broker {uuid} was replaced, but the id {broker_id} has no latest incarnation"
                ));
            };
            ensure!(epoch < latest.fields.epoch, "the epoch of broker {broker_id} did not grow");
            let follows = broker_epoch < latest.fields.broker_epoch;
            ensure!(follows, "the broker epoch of broker {broker_id} did not grow");
            ensure!(
                former.timestamp <= latest.timestamp,
                "broker {uuid} was closed after it was replaced"
            );
        }
        Ok(())
    }

    fn check_broker_changes(&self) -> Check {
        let state = self.0;
        let mut last = Timestamp::ZERO;
        let mut latest = BTreeMap::<Uuid, _>::new();
        for change in state.brokers.changes() {
            self.check_stamp("a registration change", change.timestamp)?;
            ensure!(change.timestamp > last, "the stamps of registration changes do not increase");
            last = change.timestamp;
            let previous = latest.insert(change.fields.broker, change);
            ensure!(
                previous.is_none_or(|previous| previous.fields.epoch < change.fields.epoch),
                "the epoch of broker {} did not grow",
                change.fields.broker
            );
        }
        for (uuid, change) in latest {
            let Some(broker) = state.brokers.get(&uuid.into()) else {
                return Err(format!("a registration change names the unknown broker {uuid}"));
            };
            let same = broker.timestamp == change.timestamp
                && broker.fields.epoch == change.fields.epoch
                && broker.fields.broker_status == change.fields.broker_status;
            // An inherited record comes without a record of its change.
            let is_inherited = state.has_inherited() && broker.fields.epoch > change.fields.epoch;
            ensure!(
                same || is_inherited,
                "broker {uuid} differs from its last registration change"
            );
        }
        Ok(())
    }

    fn check_topics(&self) -> Check {
        for topic in self.0.topics.entries().iter().flatten() {
            self.check_stamp("a topic", topic.timestamp)?;
        }
        ensure!(self.0.topics.are_distinct(), "two topics have the same UUID or name");
        let mut last = Timestamp::ZERO;
        for removed in self.0.topics.removed() {
            self.check_stamp("a deletion", removed.timestamp)?;
            let is_inherited = self.0.has_inherited() && removed.timestamp == last;
            ensure!(
                removed.timestamp > last || is_inherited,
                "the stamps of deletions do not increase"
            );
            last = removed.timestamp;
            let partitions = &removed.fields.partitions;
            let in_order = partitions.iter().all(|range| range.first <= range.last)
                && partitions.is_sorted_by(|range, next| range.last < next.first);
            ensure!(in_order, "the partitions of a deleted topic are not sorted");
        }
        let since = self.0.topics.removed_since();
        ensure!(
            since <= self.0.last_change,
            "deletions are remembered since {since}, which is after the last change"
        );
        Ok(())
    }

    fn check_settings(&self) -> Check {
        for (id, producer) in self.0.producers.by_id() {
            self.check_stamp("a producer", producer.timestamp)?;
            let broker = self.0.brokers.get(&BrokerRef::Uuid(producer.fields.broker));
            let Some(broker) = broker else {
                return Err(format!("the broker of producer {id} is unknown"));
            };
            let epoch = producer.fields.broker_epoch;
            ensure!(
                epoch <= broker.fields.epoch,
                "the broker epoch of producer {id} is later than its broker's epoch"
            );
        }
        if let Some(block) = self.0.producers.block() {
            self.check_stamp("a block of producer ids", block.timestamp)?;
            let (first, next) = (block.fields.first_producer_id, block.fields.next_producer_id);
            ensure!(
                first < next,
                "a block of producer ids begins at {first} and ends before {next}"
            );
        }
        for config in self.0.configs.all() {
            self.check_stamp("a config", config.timestamp)?;
            let resource = &config.fields.resource;
            if let ConfigResource::Topic(name) = resource {
                ensure!(
                    self.0.topics.named(name.as_str()).is_some() || self.0.has_inherited(),
                    "{resource} has a config, but does not exist"
                );
            }
        }
        self.0.features.all().try_for_each(|f| self.check_stamp("a feature", f.timestamp))
    }

    fn check_partition(&self, row: &Row) -> Check {
        self.check_stamp("it", row.stamp())?;
        let Some(topic) = self.0.topics.get(row.topic()) else {
            return Err("its topic is unknown".to_owned());
        };
        ensure!(row.stamp() >= topic.timestamp, "it is older than its topic");
        let (epoch, leader_epoch) = (row.partition_epoch().get(), row.leader_epoch().get());
        // Under ZooKeeper, the two epochs were independent.
        ensure!(
            leader_epoch <= epoch || self.0.has_inherited(),
            "its leader epoch {leader_epoch} exceeds its partition epoch {epoch}"
        );
        Ok(())
    }

    /// Whether the last record is YAKt's own. Kafka spreads one change over several batches.
    fn follows_own_rules(&self) -> bool {
        matches!(self.0.phase(), Phase::Leading | Phase::Returning(_) | Phase::Frozen(_))
    }

    fn check_kafka(&self) -> Check {
        let state = self.0;
        let Some(kafka) = &state.kafka else { return Ok(()) };
        kafka.epochs.check(state.next_offset.get())?;
        kafka.directories.check(&state.partitions)?;
        if !self.follows_own_rules() {
            return Ok(());
        }
        let first = kafka.first_offset();
        ensure!(first < state.next_offset, "Kafka mode has no record at {first}");
        for id in kafka.controllers().map(|controller| controller.id) {
            ensure!(!state.brokers.is_live(id), "a broker and a controller have the id {id}");
        }
        // Usually, all replicas are at home, and no partition needs a look.
        let works_at_home = |id: &BrokerId| {
            state.partitions.led_by(*id) == 0 || state.is_working(kafka.home_directory(*id), *id)
        };
        if kafka.directories.moved_count() == 0 && state.brokers.by_id().keys().all(works_at_home) {
            return Ok(());
        }
        let is_led_offline =
            |row: &&Row| row.lists().leader.is_some_and(|leader| !state.is_online(row, leader));
        if let Some(row) = state.partitions.iter().map(|(_, row)| row).find(is_led_offline) {
            return Err(format!("the leader of {row:?} has lost its directory"));
        }
        Ok(())
    }
}

/// Checks the lists of a partition. `brokers` contains the id of each broker and whether it is
/// active, sorted by id. Searching this slice is faster than a lookup in an `imbl` map.
fn check_lists(lists: &Lists<'_>, brokers: &[(BrokerId, bool)]) -> Check {
    let Lists { all, isr, elr, last_leader, leader, recovering, .. } = lists;
    ensure!(elr.iter().all(|id| !isr.contains(id)), "its ISR contains one of the ELR {elr:?}");
    ensure!(leader.and(*last_leader).is_none(), "it has a leader and a last known leader");
    check_shape(lists)?;
    check_subset(elr, all)?;
    check_subset(last_leader.as_slice(), all)?;
    let mut is_led = leader.is_none();
    for id in *all {
        let Ok(place) = brokers.binary_search_by_key(id, |(id, _)| *id) else {
            return Err(format!("its replica {id} is unknown"));
        };
        let (_, is_active) = brokers[place];
        let is_alone = isr.len() == 1;
        ensure!(
            is_active || is_alone || !isr.contains(id),
            "broker {id} is in sync, but not active"
        );
        is_led |= *leader == Some(*id) && is_active && isr.contains(id);
    }
    ensure!(is_led, "its leader {leader:?} is not in sync, or not active");
    ensure!(!recovering || isr.len() <= 1, "it is recovering, but its ISR is {:?}", &**isr);
    Ok(())
}

/// Checks the rules about the lists that also hold after each record of Kafka.
pub(super) fn check_shape(lists: &Lists<'_>) -> Check {
    let Lists { all, isr, removing, adding, leader, .. } = lists;
    ensure!(all.len() <= REPLICAS_MAX, "it has {} replicas, more than {REPLICAS_MAX}", all.len());
    check_distinct(all)?;
    ensure!(
        leader.is_none_or(|id| isr.contains(&id)),
        "its leader {leader:?} is not in sync, or not active"
    );
    [&**isr, *removing, *adding].into_iter().try_for_each(|some| check_subset(some, all))
}

fn check_subset(some: &[BrokerId], all: &[BrokerId]) -> Check {
    ensure!(some.len() <= all.len(), "{some:?} is longer than its {} replicas", all.len());
    check_distinct(some)?;
    ensure!(
        some.iter().all(|id| all.contains(id)),
        "{some:?} contains a broker that is not a replica"
    );
    Ok(())
}

/// Checks that `ids` contains no broker twice. The lists are short, so comparing all pairs is
/// faster than building a set.
fn check_distinct(ids: &[BrokerId]) -> Check {
    let repeated = ids.iter().enumerate().any(|(n, id)| ids[..n].contains(id));
    ensure!(!repeated, "{ids:?} contains a broker twice");
    Ok(())
}
