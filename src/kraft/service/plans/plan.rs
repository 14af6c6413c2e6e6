//! Turns the metadata and the sizes into a [`Layout`], and the changed layout into a plan.

use std::collections::{BTreeMap, BTreeSet};

use super::layout::{Broker, Layout};
use super::sizes::{HEADROOM_PERCENT, Sizes, leader_of};
use crate::kraft::api::{
    MovePlan, PLANNED_MAX, PlanTotal, PlannedLoad, PlannedMove, StuckPartition,
};
use crate::kraft::metadata::{
    BrokerId, JobGoal, PartitionId, PartitionRecord, RegisterBrokerRecord, Stamped, State,
    Timestamp, TopicRecord, Uuid,
};

const CORDONED: &str = "another replica is on a cordoned broker; drain both together";
const UNREGISTERED: &str = "another replica is unregistered; drain both brokers together";

impl JobGoal {
    fn empties(&self, id: BrokerId) -> bool {
        matches!(self, Self::Drain(brokers) if brokers.contains(&id))
    }
}

/// Whether the target of a move may contain a broker.
fn can_be_named(state: &State, id: BrokerId) -> bool {
    state.broker(&id.into()).is_some_and(|it| !it.fields.is_closed()) && !state.is_cordoned(id)
}

/// A layout of `brokers` without partitions.
pub(super) fn layout_of<'a>(
    brokers: impl Iterator<Item = &'a RegisterBrokerRecord>,
    is_target: impl Fn(&RegisterBrokerRecord) -> bool,
) -> Layout {
    let mut racks = BTreeMap::new();
    let brokers = brokers.zip(0..).map(|(it, place)| {
        (it.broker_id, Broker::new(*racks.entry(&it.rack_id).or_insert(place), is_target(it)))
    });
    Layout::new(brokers.collect())
}

pub(super) fn plan(state: &State, offset: Timestamp, goal: &JobGoal, sizes: &Sizes) -> MovePlan {
    let mut draft = Draft::new(state, goal, sizes);
    state.partitions().for_each(|partition| draft.take(partition));
    if sizes.are_known() {
        for (id, load) in &draft.loads {
            draft.layout.limit(*id, load.room.unwrap_or(0));
        }
    }
    match goal {
        JobGoal::Drain(brokers) => brokers.iter().for_each(|id| draft.layout.drain(*id)),
        JobGoal::Rebalance => draft.layout.rebalance(),
        JobGoal::Replicate { factor, .. } => draft.resize(usize::from(*factor)),
    }
    (0..draft.names.len()).for_each(|place| draft.list(place));
    draft.finish(offset)
}

/// A broker before the plan.
struct Load<'a> {
    broker: &'a RegisterBrokerRecord,
    replicas: usize,
    bytes: u64,
    room: Option<u64>,
}

struct Draft<'a> {
    state: &'a State,
    goal: &'a JobGoal,
    sizes: &'a Sizes,
    loads: BTreeMap<BrokerId, Load<'a>>,
    nameable: BTreeSet<BrokerId>,
    layout: Layout,
    /// The partitions of the layout, by place.
    names: Vec<(Uuid, PartitionId)>,
    moves: Vec<PlannedMove>,
    stuck: Vec<StuckPartition>,
    total: PlanTotal,
}

impl<'a> Draft<'a> {
    fn new(state: &'a State, goal: &'a JobGoal, sizes: &'a Sizes) -> Self {
        // A broker that is unregistered may still be a replica.
        let ids: BTreeSet<_> = state.all_brokers().map(|it| it.fields.broker_id).collect();
        let all = ids.iter().filter_map(|id| Some(&state.broker(&(*id).into())?.fields));
        let shown = all.clone().filter(|it| !it.is_closed() || goal.empties(it.broker_id));
        let loads = shown.map(|broker| {
            let id = broker.broker_id;
            (id, Load { broker, replicas: 0, bytes: 0, room: sizes.room(id) })
        });
        Self {
            state,
            goal,
            sizes,
            loads: loads.collect(),
            nameable: ids.iter().copied().filter(|id| can_be_named(state, *id)).collect(),
            layout: layout_of(all, |it| {
                state.is_move_target(it.broker_id) && !goal.empties(it.broker_id)
            }),
            names: Vec::new(),
            moves: Vec::new(),
            stuck: Vec::new(),
            total: PlanTotal { bytes: sizes.are_known().then_some(0), ..PlanTotal::default() },
        }
    }

    /// Whether a partition with these replicas has yet to reach the goal.
    fn misses_goal(&self, of: Uuid, replicas: &[BrokerId]) -> bool {
        match self.goal {
            JobGoal::Replicate { topic, factor } => {
                *topic == of && replicas.len() != usize::from(*factor)
            }
            goal => replicas.iter().any(|id| goal.empties(*id)),
        }
    }

    /// Counts a partition, and lets the layout move it if the goal concerns it.
    fn take(&mut self, partition: Stamped<PartitionRecord>) {
        let size = self.sizes.are_known().then(|| leader_of(self.state, &partition.fields));
        let size = size.map_or(Some(0), |leader| self.sizes.of(&partition, leader));
        let bytes = size.unwrap_or(0);
        for id in &partition.fields.replicas {
            let Some(load) = self.loads.get_mut(id) else { continue };
            load.replicas += 1;
            load.bytes = load.bytes.saturating_add(bytes);
            load.room =
                load.room.map(|room| room.saturating_sub(self.sizes.owed(&partition, bytes, *id)));
        }
        let mut it = partition.fields;
        let is_due = self.misses_goal(it.topic, &it.replicas);
        let is_moving = !it.removing.is_empty() || !it.adding.is_empty();
        if is_moving || (!is_due && *self.goal != JobGoal::Rebalance) {
            it.replicas.retain(|id| !it.removing.contains(id));
            self.layout.add_fixed(&it.replicas, bytes);
        } else if let Some(reason) = self.obstacle(&it, size.is_some()) {
            self.layout.add_fixed(&it.replicas, bytes);
            if is_due {
                self.note_stuck((it.topic, it.partition_id), reason);
            }
        } else {
            self.names.push((it.topic, it.partition_id));
            self.layout.add(it.replicas, bytes);
        }
    }

    fn obstacle(&self, partition: &PartitionRecord, has_size: bool) -> Option<&'static str> {
        let replicas = &partition.replicas;
        if partition.leader.is_none() {
            return Some("it has no leader from which a broker could copy it");
        }
        if !replicas.iter().all(|id| self.layout.knows(*id)) {
            return Some(UNREGISTERED);
        }
        if replicas.iter().any(|id| self.state.is_awaited(*id)) {
            return Some(
                "a replica's broker has not returned since the restore; start or remove it",
            );
        }
        if replicas.iter().any(|id| self.state.has_diverged(*id)) {
            return Some("a replica's broker gets no metadata since the rescue; see `yakt health`");
        }
        match *self.goal {
            JobGoal::Replicate { topic, factor } if usize::from(factor) < replicas.len() => {
                let name = &self.state.topic(&topic)?.fields.name;
                let checked =
                    self.state.guard_rails().check_move(name, replicas.len(), factor.into());
                return checked.is_err().then_some("a guard rail demands more replicas");
            }
            JobGoal::Rebalance
                if self.state.kafka().is_some()
                    && self.state.copy_blocks_writes(&partition.topic, replicas.len()) =>
            {
                return Some("it would refuse writes during its copy");
            }
            _ => {}
        }
        self.refusal(replicas.iter().filter(|id| !self.goal.empties(**id)))
            .or((!has_size).then_some("no in-sync replica has reported its size"))
    }

    /// The reason why no move can have this `target`.
    fn refusal<'b>(&self, mut target: impl Iterator<Item = &'b BrokerId>) -> Option<&'static str> {
        let id = target.find(|id| !self.nameable.contains(id))?;
        Some(match self.goal {
            JobGoal::Replicate { .. } => {
                "a replica is on a cordoned or unregistered broker; drain that broker first"
            }
            _ if self.state.is_cordoned(*id) => CORDONED,
            _ => UNREGISTERED,
        })
    }

    fn resize(&mut self, factor: usize) {
        for place in self.layout.movable() {
            let (topic, id) = self.names[place];
            let Some(Stamped { fields, .. }) = self.state.partition(&topic, id) else { continue };
            let leader = leader_of(self.state, &fields);
            self.layout.shrink(place, factor, |id| {
                (Some(id) == leader, fields.isr.contains(&id), self.nameable.contains(&id))
            });
            self.layout.grow(place, factor);
        }
    }

    /// Adds a partition of the layout to the moves, to the stuck ones, or to both: it may be able
    /// to leave only some of the drained brokers.
    fn list(&mut self, place: usize) {
        let (name, target) = (self.names[place], self.layout.replicas(place));
        let refusal = self.refusal(target.iter());
        if self.misses_goal(name.0, target) {
            self.note_stuck(name, &self.shortage(place));
        } else if let Some(reason) = refusal {
            self.note_stuck(name, reason);
        }
        if refusal.is_some() {
            self.layout.undo(place);
        }
        let Some(origin) = self.layout.origin(place) else { return };
        let target = self.layout.replicas(place);
        let copies = target.iter().filter(|id| !origin.contains(id)).count();
        let bytes = self.layout.size(place).saturating_mul(copies as u64);
        self.total.moves += 1;
        self.total.below_min_isr +=
            usize::from(copies > 0 && self.state.copy_blocks_writes(&name.0, origin.len()));
        self.total.copies += copies;
        self.total.bytes = self.total.bytes.map(|sum| sum.saturating_add(bytes));
        if let Some(topic) = self.listed(name.0, self.moves.len()) {
            self.moves.push(PlannedMove {
                topic: topic.name.clone(),
                topic_uuid: name.0,
                partition_id: name.1,
                replicas: origin.to_vec(),
                target: target.to_vec(),
                bytes: self.total.bytes.and(Some(bytes)),
            });
        }
    }

    /// The reason why the layout found no broker for a partition.
    fn shortage(&self, place: usize) -> String {
        if self.layout.free_targets(place).next().is_some() {
            return format!(
                "no broker in a suitable rack is known to have room for it, with \
                 {HEADROOM_PERCENT}% of its disk left free; free some space, or move it yourself"
            );
        }
        let mut others = self.loads.iter().filter(|(id, _)| !self.goal.empties(**id));
        let has_cordon = others.any(|(_, it)| {
            it.broker.is_active() && !self.state.is_move_target(it.broker.broker_id)
        });
        let cordon = if has_cordon { ", or is cordoned" } else { "" };
        format!("every other active broker has a replica of it{cordon}")
    }

    /// The topic of the next item of a list, unless the list is full.
    fn listed(&self, topic: Uuid, length: usize) -> Option<&'a TopicRecord> {
        (length < PLANNED_MAX).then(|| self.state.topic(&topic))?.map(|it| &it.fields)
    }

    fn note_stuck(&mut self, (topic, partition_id): (Uuid, PartitionId), reason: &str) {
        self.total.stuck += 1;
        if let Some(topic) = self.listed(topic, self.stuck.len()).map(|it| it.name.clone()) {
            self.stuck.push(StuckPartition { topic, partition_id, reason: reason.to_owned() });
        }
    }

    fn finish(self, offset: Timestamp) -> MovePlan {
        let Self { state, sizes, loads, layout, mut moves, mut stuck, total, .. } = self;
        moves.sort_by(|a, b| (&a.topic, a.partition_id).cmp(&(&b.topic, b.partition_id)));
        stuck.sort_by(|a, b| (&a.topic, a.partition_id).cmp(&(&b.topic, b.partition_id)));
        let brokers = loads.into_iter().map(|(id, it)| PlannedLoad {
            broker_id: id,
            rack_id: it.broker.rack_id.clone(),
            replicas: [it.replicas, layout.stored(id)],
            leaders: [state.partitions_led_by(id), layout.led(id)],
            bytes: sizes.are_known().then(|| [it.bytes, layout.bytes(id)]),
            room_bytes: it.room,
        });
        MovePlan {
            offset,
            more: total.moves.max(total.stuck) > PLANNED_MAX,
            moves,
            stuck,
            brokers: brokers.collect(),
            total,
            sizes_note: sizes.note(),
            silent_brokers: sizes.failures.keys().copied().filter(|_| sizes.are_known()).collect(),
        }
    }
}
