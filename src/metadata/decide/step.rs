//! The steps of a decision.

use std::iter::Peekable;
use std::sync::Arc;
use std::vec;

use yakt_base::machine::Timestamp;

use super::Decider;
use super::placement::Placement;
use crate::limits::REPLICAS_MAX;
use crate::record::Controllers;
use crate::state::{
    Divergence, Entry, EventDrafter, FullIsrTracker, Jobs, Note, PhaseSwitch, ReplicaMarks, Row,
    Slot, Slots, State, Tail, TopicNumber,
};
use crate::{BrokerId, LogEnd, PartitionId, SecurityRecord, Switch, Uuid};

/// Examining this many partitions takes about as long as changing one.
const EXAMINED_PER_CHANGE: usize = 16;

/// One step of a decision. It sees the changes of earlier steps.
#[derive(Debug)]
pub(super) enum Step {
    Replay(Entry),
    /// Removes a broker from the ISRs of its partitions, because it stops being active. The next
    /// part begins at `from`.
    Leave {
        broker: BrokerId,
        from: Slot,
    },
    /// Changes these partitions.
    Rows {
        change: RowChange,
        slots: vec::IntoIter<Slot>,
    },
    /// Increments the epochs of the partitions whose leader may have asked to add an earlier
    /// incarnation of `broker` to the ISR. `rest` contains the slots that are not examined yet.
    Renew {
        broker: BrokerId,
        rest: Slots,
    },
    /// Changes all replicas of `broker`. No index has them, so `rest` contains all further slots.
    Replicas {
        broker: BrokerId,
        change: ReplicaChange,
        rest: Slots,
    },
    /// Notes in the last full ISRs that a broker has crashed. The next part begins at `from`.
    Crash {
        broker: BrokerId,
        from: Slot,
    },
    /// Adds the compared logs of a partition to the history.
    Compared(Slot, Vec<(BrokerId, Option<LogEnd>)>),
    Diverge(BrokerId, Option<Divergence>),
    /// Moves replicas of a broker to these directories.
    Assign {
        broker: BrokerId,
        replicas: vec::IntoIter<(Slot, Uuid)>,
    },
    /// Turns Kafka mode on.
    Enable(String),
    Note(Note),
    /// Notes that all SCRAM users were written again.
    UsersRepeated,
    Jobs(Arc<Jobs>),
    /// A step between two quorums, with the tail of a seal.
    Switch(Box<Switch>, Option<Arc<Tail>>),
    /// Sets the controllers without an entry, while the offsets belong to Kafka.
    Controllers(Controllers),
    /// Repairs inherited objects. From its first part on, it has the slots that are left.
    Mend(Option<Slots>),
    /// Creates partitions of a topic, with consecutive numbers from `next`. Each takes `cost` from
    /// the budget.
    Create {
        topic: Uuid,
        next: PartitionId,
        placement: Peekable<Placement>,
        cost: usize,
    },
    /// Removes the partitions of a topic incrementally. Otherwise the `RemoveTopic` record that
    /// follows would remove them all in one call, and block the node.
    Clear(TopicNumber),
}

/// The change of each partition of a step.
#[derive(Clone, Copy, Debug)]
pub(super) enum RowChange {
    /// An election, because a replica became active.
    Return,
    /// The broker leaves the ISR, if the log directory of its replica has failed.
    LeaveOffline(BrokerId),
    /// The broker leaves the ISR, if another one leads.
    LeaveAsFollower(BrokerId),
    /// The broker is back after an unclean stop, or with other disks.
    Restart {
        broker: BrokerId,
        is_unclean: bool,
        has_other_disks: bool,
    },
    ForgetEligible,
}

impl RowChange {
    fn of(self, decider: Decider<'_>, slot: Slot) -> Option<Row> {
        match self {
            Self::Return => decider.partition_with_leader(slot),
            Self::LeaveOffline(broker) => decider.partition_without_offline(slot, broker),
            Self::Restart { broker, is_unclean, has_other_disks } => {
                // A replica in a known directory is only offline, because its disk may return.
                let row = decider.partitions().row(slot);
                let is_emptied = has_other_disks && !decider.state.knows_directory(row, broker);
                (is_unclean || is_emptied)
                    .then(|| decider.partition_distrusting(slot, broker, is_emptied))?
            }
            Self::LeaveAsFollower(broker) => {
                decider.partitions().row(slot).lists().leader.filter(|id| *id != broker)?;
                // Within one leader epoch, a leader waits 30 s for a follower that was just in sync.
                Some(decider.partition_without(slot, broker)?.with_epochs_raised(decider.now, 1))
            }
            Self::ForgetEligible => decider.partition_without_eligible(slot),
        }
    }
}

/// The change of each replica of one broker.
#[derive(Clone, Copy, Debug)]
pub(super) enum ReplicaChange {
    /// The broker has other disks, so a replica in an unknown directory may be gone.
    Displace { is_unclean: bool },
    /// The broker has followed another history. A replica in a lost directory has nothing to add.
    Dispute,
}

impl ReplicaChange {
    /// Like [`Step::take`].
    fn apply_some(
        self,
        broker: BrokerId,
        rest: &mut Slots,
        state: &mut State,
        now: Timestamp,
        left: &mut usize,
    ) -> bool {
        while *left > 0 && rest.len() > 0 {
            *left -= 1;
            let partitions = state.partition_table();
            let is_own = |slot: &Slot| {
                partitions.get(*slot).is_some_and(|row| row.lists().all.contains(&broker))
            };
            let Some(slot) = rest.by_ref().take(EXAMINED_PER_CHANGE).find(is_own) else { continue };
            let row = partitions.row(slot);
            match self {
                Self::Displace { is_unclean } if !state.knows_directory(row, broker) => {
                    ReplicaMarks(state).mark_displaced(slot, broker, is_unclean);
                }
                Self::Dispute if state.is_online(row, broker) || state.is_returning(broker) => {
                    if let Some(row) = ReplicaMarks(state).dispute(now, slot, &[broker]) {
                        state.replay_row(row);
                    }
                }
                _ => {}
            }
        }
        rest.len() == 0
    }
}

impl Step {
    pub(super) fn replicas(state: &State, broker: BrokerId, change: ReplicaChange) -> Self {
        Self::Replicas { broker, change, rest: state.partition_table().all_slots() }
    }

    pub(super) fn rows(change: RowChange, slots: impl IntoIterator<Item = Slot>) -> Self {
        Self::Rows { change, slots: Vec::from_iter(slots).into_iter() }
    }

    /// Continues the step, and returns whether it is complete. `left` is the remaining budget: how
    /// many more partitions may be processed before the command pauses.
    pub(super) fn take(&mut self, state: &mut State, now: Timestamp, left: &mut usize) -> bool {
        match self {
            Self::Replay(entry) => {
                state.replay_entry(now, entry.clone());
                true
            }
            Self::Leave { broker, from } => {
                let broker = *broker;
                // Takes one slot more than the budget. If it exists, the next part begins there.
                let slots: Vec<_> =
                    state.partition_table().in_sync(broker, *from).take(*left + 1).collect();
                *from = slots.last().copied().unwrap_or(*from);
                replay_some(&mut slots.into_iter(), state, now, left, |decider, slot| {
                    decider.partition_without(slot, broker)
                })
            }
            Self::Rows { change, slots } => {
                replay_some(slots, state, now, left, |decider, slot| change.of(decider, slot))
            }
            Self::Renew { broker, rest } => {
                while *left > 0 && rest.len() > 0 {
                    *left -= 1;
                    let decider = Decider { state: &*state, now };
                    let mut some = rest.by_ref().take(EXAMINED_PER_CHANGE);
                    if let Some(row) = some.find_map(|slot| decider.renewed(slot, *broker)) {
                        state.replay_row(row);
                    }
                }
                rest.len() == 0
            }
            Self::Assign { broker, replicas } => {
                for (slot, directory) in replicas.by_ref().take(*left) {
                    *left -= 1;
                    assign(state, now, slot, *broker, directory);
                }
                replicas.len() == 0
            }
            Self::Replicas { broker, change, rest } => {
                change.apply_some(*broker, rest, state, now, left)
            }
            Self::Crash { broker, from } => FullIsrTracker(state).note_crash(*broker, from, left),
            Self::Compared(slot, logs) => {
                EventDrafter(state).note_logs(*slot, logs);
                true
            }
            Self::Diverge(broker, divergence) => {
                state.set_divergence(*broker, *divergence);
                true
            }
            Self::Note(note) => {
                state.take_note(now, note);
                true
            }
            Self::UsersRepeated => {
                state.note_repeated_users();
                true
            }
            Self::Jobs(jobs) => {
                state.set_jobs(Arc::clone(jobs));
                true
            }
            Self::Switch(step, tail) => {
                PhaseSwitch(state).take_step(now, step, tail.take());
                true
            }
            Self::Controllers(all) => {
                state.set_controllers(all);
                true
            }
            Self::Mend(rest) => mend_some(
                rest.get_or_insert_with(|| state.partition_table().all_slots()),
                state,
                now,
                left,
            ),
            Self::Enable(cluster_id) => {
                state.enable_kafka(now, cluster_id);
                true
            }
            Self::Create { topic, next, placement, cost } => {
                // The topic may be new, so its number is unknown until the earlier steps have run.
                let Some(topic) = state.topic_table().number(topic) else {
                    panic!("there is no topic {topic}")
                };
                let mut count = left.div_ceil(*cost);
                let is_done =
                    replay_some(placement, state, now, &mut count, |decider, replicas| {
                        let id = std::mem::replace(next, next_id(*next));
                        Some(decider.new_partition(topic, id, replicas))
                    });
                *left = (count * *cost).min(*left);
                is_done
            }
            Self::Clear(topic) => {
                *left -= state.remove_partitions(*topic, *left);
                *left > 0
            }
        }
    }
}

fn assign(state: &mut State, now: Timestamp, slot: Slot, broker: BrokerId, directory: Uuid) {
    let was_online = state.is_online(state.partition_table().row(slot), broker);
    state.assign_directory(slot, broker, directory);
    if !was_online && state.is_online(state.partition_table().row(slot), broker) {
        ReplicaMarks(state).mark_displaced(slot, broker, false);
    }
    state.replay_row(Decider { state, now }.partition_assigned(slot, broker, was_online));
}

/// Removes the second ids of equal ACLs, and repairs some of the partitions in `rest`.
fn mend_some(rest: &mut Slots, state: &mut State, now: Timestamp, left: &mut usize) -> bool {
    for (id, acl) in state.kafka().map(|it| it.security.twins.clone()).unwrap_or_default() {
        state.replay_entry(now, Entry::Security(SecurityRecord::Acl(acl, id, false).into()));
    }
    for slot in rest.by_ref().take(*left) {
        *left -= 1;
        FullIsrTracker(state).doubt(slot);
        // One change of the lists, one for each replica that leaves, and one election.
        for _ in 0..REPLICAS_MAX + 2 {
            let Some(row) = (Decider { state, now }).mended(slot) else { break };
            state.replay_row(row);
        }
    }
    rest.len() == 0
}

/// The partition id after `id`, saturating at the largest id. Callers never create a partition
/// beyond that id.
pub(super) fn next_id(id: PartitionId) -> PartitionId {
    PartitionId::try_from(id.get() + 1).unwrap_or(PartitionId::MAX)
}

/// Calls `make_row` on up to `left` items, and replays each row that it returns. Returns true once
/// `items` is exhausted.
fn replay_some<T>(
    items: &mut impl ExactSizeIterator<Item = T>,
    state: &mut State,
    now: Timestamp,
    left: &mut usize,
    mut make_row: impl FnMut(Decider<'_>, T) -> Option<Row>,
) -> bool {
    while *left > 0 {
        let Some(item) = items.next() else { return true };
        *left -= 1;
        if let Some(row) = make_row(Decider { state: &*state, now }, item) {
            state.replay_row(row);
        }
    }
    items.len() == 0
}
