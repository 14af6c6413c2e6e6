//! Compares each state with the next one: partitions keep a leader while brokers come and go.
//!
//! - A partition that has a leader keeps one as long as an active replica is in sync.
//! - A replica outside of the ISR may lack data of the partition (no unclean leader election,
//!   KIP-966). So the cluster never adds a replica to the ISR. The exception is a scenario whose
//!   brokers manage ISRs: there, the partition's leader or an unclean election may add a replica.
//!   The last member of an ISR stays in the ISR, even if this broker is fenced.
//! - An ISR becomes empty only if its last member returns with other directories, and the
//!   partition has another replica.
//! - In Kafka mode, a replica in a failed directory is not active. An ISR may lose its last member if
//!   that is not active, and an eligible leader replica may enter an empty one.
//! - The epoch of a partition increases with every change.
//! - The leader epoch increases by one if the leader changes or a replica is removed, and only
//!   then. Followers compare their logs by leader epochs (KIP-101).
//! - A replica that is not in sync becomes leader only if no in-sync replica is active.
//! - A reassignment ends when all new replicas are in sync.
//!
//! Only the first node that applies an entry is checked. [`state`](yakt_sim_engine::check::state) checks that
//! the other nodes reach the same state.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;
use yakt_controller::kafka::inspect;
use yakt_controller::kafka::protocol::batch::Batch;
use yakt_controller::kafka::protocol::records as wire;
use yakt_controller::kafka::protocol::records::LogRecord;
use yakt_metadata::{BrokerId, PartitionId, PartitionRecord, Stamped, State};

use crate::exemptions::DISPUTE;

type Key = (Uuid, PartitionId);

/// Remembers the partitions as of the highest index applied on any node.
#[derive(Clone, Debug, Default)]
pub(crate) struct FailoverCheck {
    /// Whether leaders change the ISRs of their partitions.
    leaders_change_isrs: bool,
    /// Whether the present command has compared logs. That can prove a replica complete.
    pub(super) is_compared: bool,
    /// The brokers that have not arrived since a takeover. They must gain no leadership.
    pub(super) absent: BTreeSet<u32>,
    /// The partitions that had two histories before the present command, and after it.
    disputed: [BTreeSet<(Uuid, u32)>; 2],
    index: u64,
    partitions: BTreeMap<Key, Stamped<PartitionRecord>>,
    /// The directories in the last registration of each broker.
    directories: BTreeMap<BrokerId, Vec<Uuid>>,
    /// In Kafka mode, the partitions as brokers get them, and the next offset.
    fetched: BTreeMap<(Uuid, i32), wire::PartitionRecord>,
    end: u64,
}

type Checked = Result<(), String>;

impl FailoverCheck {
    /// For a scenario in which leaders change the ISRs of their partitions.
    #[must_use]
    pub(crate) fn with_changing_isrs() -> Self {
        Self { leaders_change_isrs: true, ..Self::default() }
    }

    /// These partitions have two histories after the present command.
    pub(super) fn note_disputed(&mut self, all: BTreeSet<(Uuid, u32)>) {
        self.disputed = [std::mem::take(&mut self.disputed[1]), all];
    }

    /// Checks `state`, the result of the entry at `index`.
    ///
    /// # Errors
    ///
    /// The rule that a partition broke.
    pub(crate) fn applied(&mut self, index: u64, state: &State) -> Checked {
        if index <= self.index {
            return Ok(());
        }
        // If indexes were skipped because of a snapshot, the previous state is unknown. Then there
        // is nothing to compare.
        let follows = index == self.index + 1;
        self.index = index;
        let replaced = self.fetch(state, follows);
        let mut emptied = Vec::new();
        for broker in state.brokers().map(|it| &it.fields) {
            let before = self.directories.insert(broker.broker_id, broker.log_dirs.clone());
            if before.is_some_and(|before| before != broker.log_dirs) {
                emptied.push(broker.broker_id);
            }
        }
        for partition in state.partitions() {
            let key = (partition.fields.topic, partition.fields.partition_id);
            let before = self.partitions.get(&key);
            if before.is_some_and(|before| before.timestamp == partition.timestamp) {
                continue;
            }
            let place = (key.0, key.1.get().cast_signed());
            let (old, new) = (replaced.get(&place), self.fetched.get(&place));
            // The rules are those of one record, and a restore skips epochs.
            let is_one_step = old
                .zip(new)
                .is_none_or(|(old, new)| new.partition_epoch <= old.partition_epoch + 1);
            let is_disputed = self.disputed.iter().any(|it| it.contains(&(key.0, key.1.get())));
            if let Some(before) =
                before.filter(|_| follows && is_one_step && !DISPUTE.excuses(is_disputed))
            {
                let is_active = |id: &BrokerId| {
                    state.broker(&(*id).into()).is_some_and(|broker| {
                        let mut places =
                            new.iter().flat_map(|it| it.replicas.iter().zip(&it.directories));
                        let is_failed = places.any(|(own, it)| {
                            own.cast_unsigned() == id.get()
                                && it.as_u128() > 1
                                && !broker.fields.log_dirs.contains(it)
                        });
                        broker.fields.is_active() && !is_failed
                    })
                };
                let is_led = before.fields.leader.is_some();
                let may_grow = self.leaders_change_isrs
                    && (is_led || partition.fields.recovering || self.is_compared);
                let mut intact = before.fields.clone();
                if partition.fields.isr.is_empty() && intact.replicas.len() > 1 {
                    intact.isr.retain(|id| !emptied.contains(id));
                }
                if let Some(old) = old {
                    let PartitionRecord { isr, replicas, .. } = &partition.fields;
                    intact.isr.retain(|id| {
                        !isr.is_empty() || (is_led && is_active(id) && replicas.contains(id))
                    });
                    intact.isr.extend(isr.iter().filter(|id| {
                        old.elr.iter().flatten().any(|it| it.cast_unsigned() == id.get())
                    }));
                }
                let may_lead = |id: &BrokerId| is_active(id) && !self.absent.contains(&id.get());
                step(&intact, &partition.fields, may_grow, may_lead)
                    .and_then(|()| check_leadership(&before.fields, &partition.fields, is_active))
                    .map_err(|what| format!("partition {key:?} at index {index}: {what}"))?;
            }
            self.partitions.insert(key, partition);
        }
        Ok(())
    }

    /// Reads the new records of Kafka mode, and returns those that they replace.
    fn fetch(
        &mut self,
        state: &State,
        follows: bool,
    ) -> BTreeMap<(Uuid, i32), wire::PartitionRecord> {
        let from = std::mem::replace(&mut self.end, state.next_offset().get());
        let whole = || {
            Batch::read_all(&inspect::snapshot(state))
                .expect("a well-formed snapshot")
                .into_iter()
                .flat_map(|it| it.records)
                .collect()
        };
        let new = || follows.then(|| inspect::records(state, from)).flatten().unwrap_or_else(whole);
        let mut replaced = BTreeMap::new();
        for record in state.kafka().into_iter().flat_map(|_| new()) {
            if let LogRecord::Partition(it) | LogRecord::PartitionWithoutElr(it) = record
                && let Some(old) = self.fetched.insert((it.topic, it.index), it)
            {
                replaced.entry((old.topic, old.index)).or_insert(old);
            }
        }
        replaced
    }
}

fn step(
    before: &PartitionRecord,
    after: &PartitionRecord,
    may_grow: bool,
    is_active: impl Fn(&BrokerId) -> bool,
) -> Checked {
    let could_lead = after.isr.iter().any(is_active);
    if before.leader.is_some() && after.leader.is_none() && could_lead {
        return Err(format!(
            "it lost its leader, although its ISR {:?} contains an active broker",
            after.isr
        ));
    }
    if after.isr.is_empty() && !before.isr.is_empty() {
        return Err(format!("its ISR became empty, and was {:?} before", before.isr));
    }
    let entered = after.isr.iter().find(|id| !before.isr.contains(id));
    if let Some(entered) = entered.filter(|_| !may_grow) {
        return Err(format!(
            "broker {entered} is in sync, but the ISR was {:?} before",
            before.isr
        ));
    }
    if after.partition_epoch <= before.partition_epoch {
        return Err(format!(
            "it changed, but its epoch went from {} to {}",
            before.partition_epoch, after.partition_epoch
        ));
    }
    Ok(())
}

/// Checks the leader epoch, an unclean leader, and the end of a reassignment.
fn check_leadership(
    before: &PartitionRecord,
    after: &PartitionRecord,
    is_active: impl Fn(&BrokerId) -> bool,
) -> Checked {
    let is_removed = before.replicas.iter().any(|id| !after.replicas.contains(id));
    let begins = before.leader != after.leader || is_removed;
    let epoch = if begins { before.leader_epoch.next() } else { before.leader_epoch };
    if after.leader_epoch != epoch {
        return Err(format!("its leader epoch must be {epoch}, and is {}", after.leader_epoch));
    }
    let is_moving = |it: &PartitionRecord| !it.adding.is_empty() || !it.removing.is_empty();
    let ends = !before.adding.is_empty() && !is_moving(after);
    let is_unclean = after.recovering && !before.recovering;
    // A cancelled reassignment takes the added replicas out of the ISR, even if they are active.
    if let Some(clean) = before.isr.iter().find(|id| is_unclean && !ends && is_active(id)) {
        return Err(format!("it has an unclean leader, but broker {clean} was in sync"));
    }
    let is_complete = ends && before.adding.iter().all(|id| after.replicas.contains(id));
    if let Some(late) = before.adding.iter().find(|id| is_complete && !after.isr.contains(id)) {
        return Err(format!("its reassignment ended before broker {late} was in sync"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use yakt_base::machine::{Machine, Timestamp};
    use yakt_metadata::{
        BrokerStatus, Command, CreatePartition, CreateTopic, LeaderChoice, LeaderEpoch,
        PartitionEpoch, RackId, RegisterBroker, SecurityProtocol, UpdateBroker,
    };

    use super::*;

    const TOPIC: Uuid = Uuid::from_u128(9);

    fn id(id: u32) -> BrokerId {
        BrokerId::try_from(id).unwrap()
    }

    fn partition(leader: Option<u128>, isr: &[u32], epoch: PartitionEpoch) -> PartitionRecord {
        PartitionRecord {
            partition_id: PartitionId::try_from(0).unwrap(),
            topic: TOPIC,
            replicas: vec![id(1), id(2), id(3)],
            isr: isr.iter().copied().map(id).collect(),
            removing: Vec::new(),
            adding: Vec::new(),
            leader: leader.map(Uuid::from_u128),
            partition_epoch: epoch,
            leader_epoch: LeaderEpoch::ZERO,
            recovering: false,
            eligible_leader_replicas: Vec::new(),
            last_known_leader: None,
            below_min_isr: false,
        }
    }

    /// The first two epochs.
    fn epochs() -> (PartitionEpoch, PartitionEpoch) {
        (PartitionEpoch::ZERO, PartitionEpoch::ZERO.next())
    }

    #[test]
    fn a_partition_without_a_leader_but_with_replicas_in_sync_is_caught() {
        let (first, second) = epochs();
        let before = partition(Some(1), &[1, 2], first);
        assert_eq!(step(&before, &partition(Some(2), &[2], second), false, |_| true), Ok(()));
        assert_eq!(step(&before, &partition(None, &[2], second), false, |_| false), Ok(()));
        let broken = step(&before, &partition(None, &[2], second), false, |_| true);
        assert!(broken.unwrap_err().contains("lost its leader"));
    }

    #[test]
    fn an_isr_that_becomes_empty_is_caught() {
        let (first, second) = epochs();
        let before = partition(Some(2), &[2], first);
        assert_eq!(step(&before, &partition(None, &[2], second), false, |_| false), Ok(()));
        let broken = step(&before, &partition(None, &[], second), false, |_| false);
        assert!(broken.unwrap_err().contains("became empty"));
        let empty = partition(None, &[], first);
        assert_eq!(step(&empty, &partition(None, &[], second), false, |_| false), Ok(()));
    }

    #[test]
    fn an_unclean_leader_is_caught() {
        let (first, second) = epochs();
        let before = partition(None, &[2], first);
        assert_eq!(step(&before, &partition(Some(2), &[2], second), false, |_| true), Ok(()));
        let broken = step(&before, &partition(Some(1), &[1], second), false, |_| true);
        assert!(broken.unwrap_err().contains("broker 1 is in sync"));
        let before = partition(Some(2), &[2], first);
        let broken = step(&before, &partition(Some(2), &[2, 3], second), false, |_| true);
        assert!(broken.unwrap_err().contains("broker 3 is in sync"));
    }

    #[test]
    fn a_leader_epoch_that_does_not_follow_the_leader_is_caught() {
        let (first, second) = epochs();
        let before = partition(Some(1), &[1, 2], first);
        let check = |after: &PartitionRecord| check_leadership(&before, after, |_| true);
        let shrunk = partition(Some(1), &[1], second);
        assert_eq!(check(&shrunk), Ok(()));
        let next =
            |partition| PartitionRecord { leader_epoch: LeaderEpoch::ZERO.next(), ..partition };
        assert!(check(&next(shrunk)).unwrap_err().contains("leader epoch must be 0"));
        let moved = partition(Some(2), &[2], second);
        assert!(check(&moved).unwrap_err().contains("leader epoch must be 1"));
        assert_eq!(check(&next(moved)), Ok(()));
    }

    #[test]
    fn an_unclean_leader_instead_of_a_clean_one_is_caught() {
        let (first, second) = epochs();
        let before = partition(None, &[2], first);
        let mut after = partition(Some(1), &[1], second);
        (after.recovering, after.leader_epoch) = (true, LeaderEpoch::ZERO.next());
        assert_eq!(check_leadership(&before, &after, |id| id.get() == 1), Ok(()));
        let broken = check_leadership(&before, &after, |_| true);
        assert!(broken.unwrap_err().contains("broker 2 was in sync"));
    }

    #[test]
    fn a_reassignment_that_ends_too_early_is_caught() {
        let (first, second) = epochs();
        let mut before = partition(Some(1), &[1, 2], first);
        before.adding = vec![id(3)];
        let check =
            |isr: &[u32]| check_leadership(&before, &partition(Some(1), isr, second), |_| true);
        assert_eq!(check(&[1, 2, 3]), Ok(()));
        assert!(check(&[1, 2]).unwrap_err().contains("before broker 3 was in sync"));
    }

    #[test]
    fn an_epoch_that_does_not_increase_is_caught() {
        let (first, second) = epochs();
        let before = partition(Some(1), &[1, 2], second);
        for epoch in [first, second] {
            let broken = step(&before, &partition(Some(2), &[2], epoch), false, |_| true);
            assert!(broken.unwrap_err().contains("epoch"));
        }
    }

    /// Applies `change` as the entry at `index`, and passes the new state to `check`.
    fn apply(state: &mut State, check: &mut FailoverCheck, index: u64, change: Command) -> Checked {
        state.apply(Timestamp::from_micros(index), &change.into()).unwrap();
        check.applied(index, state)
    }

    fn register(broker: u32) -> Command {
        Command::RegisterBroker(RegisterBroker {
            uuid: Uuid::from_u128(broker.into()),
            broker_id: id(broker),
            host: "host".parse().unwrap(),
            port: "1".parse().unwrap(),
            security_protocol: SecurityProtocol::default(),
            rack_id: RackId::default(),
            session: None,
        })
    }

    fn set(broker: u32, status: BrokerStatus) -> Command {
        Command::UpdateBroker(UpdateBroker {
            broker: id(broker).into(),
            host: None,
            port: None,
            security_protocol: None,
            status: Some(status),
            epoch: None,
        })
    }

    #[test]
    fn states_are_followed_along_the_log() {
        let (mut state, mut check) = (State::new(), FailoverCheck::default());
        let history = [
            register(1),
            register(2),
            Command::CreateTopic(CreateTopic::empty(TOPIC, "t".parse().unwrap())),
            Command::CreatePartition(CreatePartition {
                topic: TOPIC,
                partition_id: PartitionId::try_from(0).unwrap(),
                replicas: vec![id(1).into(), id(2).into()],
                isr: None,
                removing: vec![],
                adding: vec![],
                leader: LeaderChoice::Preferred,
            }),
            set(1, BrokerStatus::Fenced),
            set(1, BrokerStatus::Alive),
            set(2, BrokerStatus::Fenced),
            set(2, BrokerStatus::Alive),
        ];
        for (index, change) in (1..).zip(history) {
            assert_eq!(apply(&mut state, &mut check, index, change), Ok(()), "at {index}");
        }
        // The checker now believes that broker 1 is the only member of the ISR. So broker 2, which
        // is in the ISR of the next state, breaks a rule.
        for partition in check.partitions.values_mut() {
            partition.fields.isr = vec![id(1)];
        }
        let broken = apply(&mut state, &mut check, 9, set(2, BrokerStatus::Fenced));
        assert!(broken.unwrap_err().contains("broker 2 is in sync"));
    }
}
