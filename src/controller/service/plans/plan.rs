//! Turns the metadata and the sizes into a [`Layout`], and the changed layout into a plan.

use std::collections::{BTreeMap, BTreeSet};

use yakt_base::machine::Timestamp;
use yakt_metadata::{
    BrokerId, JobGoal, JobScope, PartitionKey, PartitionRecord, RegisterBrokerRecord, Stamped,
    State, TopicRecord, Uuid,
};

use super::goal::Goal;
use super::layout::{Broker, Layout};
use super::relief::Relief;
use super::sizes::{Sizes, leader_of};
use crate::api::{MovePlan, PLANNED_MAX, PlanTotal, PlannedLoad, PlannedMove, StuckPartition};

const CORDONED: &str = "another replica is on a cordoned broker; drain both together";
const UNREGISTERED: &str = "another replica is unregistered; drain both brokers together";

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
    // Only an operator may decide to copy without a look at the disks.
    if sizes.are_known() || goal.is_automatic() {
        for (id, load) in &draft.loads {
            draft.layout.limit(*id, load.room.unwrap_or(0));
        }
        draft.layout.weigh(&sizes.reports.iter().map(|(id, it)| (*id, it.capacity())).collect());
    }
    match goal {
        JobGoal::Drain(brokers) => draft.drain(brokers),
        JobGoal::Scoped(it) => match it.scope {
            JobScope::DownBroker | JobScope::FailedDirectory => draft.drain(&it.brokers),
            JobScope::FullDisk => draft.relieve(),
            JobScope::Racks => _ = draft.layout.spread_racks(),
        },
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
    goal: Goal<'a>,
    sizes: &'a Sizes,
    loads: BTreeMap<BrokerId, Load<'a>>,
    nameable: BTreeSet<BrokerId>,
    /// The brokers that could get replicas if they were active.
    absent: Vec<BrokerId>,
    layout: Layout,
    /// The last topic, and its number in the layout.
    topic: Option<(Uuid, usize)>,
    /// The partitions of the layout, by place.
    names: Vec<PartitionKey>,
    /// The volumes that the goal relieves, by broker and place.
    reliefs: BTreeMap<(BrokerId, usize), Relief<'a>>,
    moves: Vec<PlannedMove>,
    stuck: Vec<StuckPartition>,
    total: PlanTotal,
}

impl<'a> Draft<'a> {
    fn new(state: &'a State, goal: &'a JobGoal, sizes: &'a Sizes) -> Self {
        let goal = Goal::new(state, goal);
        // A broker that is unregistered may still be a replica.
        let ids: BTreeSet<_> = state.all_brokers().map(|it| it.fields.broker_id).collect();
        let all = ids.iter().filter_map(|id| Some(&state.broker(&(*id).into())?.fields));
        let shown = all.clone().filter(|it| !it.is_closed() || goal.names(it.broker_id));
        let loads = shown.map(|broker| {
            let id = broker.broker_id;
            (id, Load { broker, replicas: 0, bytes: 0, room: sizes.room(id, goal.fill_percent()) })
        });
        let absent =
            all.clone().filter(|it| !it.is_closed() && !it.is_active()).map(|it| it.broker_id);
        let absent = absent.chain(state.lagging_brokers().map(|(id, _)| id));
        Self {
            state,
            sizes,
            loads: loads.collect(),
            absent: absent.filter(|id| state.takes_replicas(*id) && goal.admits(*id)).collect(),
            nameable: ids.iter().copied().filter(|id| can_be_named(state, *id)).collect(),
            layout: layout_of(all, |it| {
                state.moves().is_target(it.broker_id) && goal.admits(it.broker_id)
            }),
            goal,
            topic: None,
            names: Vec::new(),
            reliefs: BTreeMap::new(),
            moves: Vec::new(),
            stuck: Vec::new(),
            total: PlanTotal { bytes: sizes.are_known().then_some(0), ..PlanTotal::default() },
        }
    }

    /// Counts a partition, and lets the layout move it if the goal concerns it.
    fn take(&mut self, partition: Stamped<PartitionRecord>) {
        let size = self.sizes.are_known().then(|| leader_of(self.state, &partition.fields));
        let size = size.map_or(Some(0), |leader| self.sizes.of(&partition, leader));
        let bytes = size.unwrap_or(0);
        let full = size.unwrap_or_else(|| self.sizes.guess(&partition.fields.topic));
        for id in &partition.fields.replicas {
            let Some(load) = self.loads.get_mut(id) else { continue };
            load.replicas += 1;
            load.bytes = load.bytes.saturating_add(bytes);
            load.room =
                load.room.map(|room| room.saturating_sub(self.sizes.owed(&partition, full, *id)));
        }
        let mut it = partition.fields;
        let key = (it.topic, it.partition_id);
        let topic = self.topic.map_or(0, |(last, number)| number + usize::from(last != it.topic));
        self.topic = Some((it.topic, topic));
        let is_due = self.goal.is_missed(&key, &it.replicas);
        let is_moving = !it.removing.is_empty() || !it.adding.is_empty();
        it.replicas.retain(|id| !it.removing.contains(id));
        let is_open = !is_moving && (is_due || self.goal.may_choose(&it.replicas));
        let obstacle = is_open.then(|| self.obstacle(&it, size.is_some())).flatten();
        if let Some(reason) = obstacle.filter(|_| is_due) {
            self.note_stuck(key, reason);
        }
        let place = (is_open && obstacle.is_none()).then_some(self.names.len());
        if self.goal.of_job.scope() == Some(JobScope::FullDisk) {
            self.note_volumes(&it, bytes, place);
        }
        if place.is_some() {
            self.names.push(key);
            self.layout.add(topic, it.replicas, bytes);
        } else {
            self.layout.add_fixed(topic, &it.replicas, bytes);
        }
    }

    fn note_volumes(&mut self, partition: &PartitionRecord, bytes: u64, place: Option<usize>) {
        let mut silent = None;
        for &broker in partition.replicas.iter().filter(|id| self.goal.names(**id)) {
            let Some(disks) = self.sizes.reports.get(&broker) else {
                silent = Some(broker);
                continue;
            };
            let Some(at) = disks.volume_of(&(partition.topic, partition.partition_id)) else {
                continue;
            };
            let empty =
                || Relief { broker, volume: &disks.volumes[at], bytes: 0, places: Vec::new() };
            let relief = self.reliefs.entry((broker, at)).or_insert_with(empty);
            relief.bytes = relief.bytes.saturating_add(bytes);
            relief.places.extend(place);
        }
        if let Some(id) = silent.filter(|_| self.total.stuck == 0) {
            let reason = format!("broker {id} does not report its disks, so their use is unknown");
            self.note_stuck((partition.topic, partition.partition_id), &reason);
        }
    }

    fn drain(&mut self, brokers: &BTreeSet<BrokerId>) {
        for id in brokers {
            self.layout.drain(*id, |place| self.goal.evicts(&self.names[place], *id));
        }
    }

    fn relieve(&mut self) {
        for relief in
            std::mem::take(&mut self.reliefs).into_values().filter(|it| it.volume.total > 0)
        {
            if let Some(place) = relief.carry_out(&mut self.layout) {
                self.note_stuck(self.names[place], &self.shortage(place));
            }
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
        match *self.goal.of_job {
            JobGoal::Replicate { topic, factor } if usize::from(factor) < replicas.len() => {
                let name = &self.state.topic(&topic)?.fields.name;
                let checked =
                    self.state.guard_rails().check_move(name, replicas.len(), factor.into());
                return checked.is_err().then_some("a guard rail demands more replicas");
            }
            _ if self.goal.is_optional()
                && self.state.kafka().is_some()
                && self.state.min_isr().copy_blocks_writes(&partition.topic, replicas.len()) =>
            {
                return Some("it would refuse writes during its copy");
            }
            _ => {}
        }
        let key = (partition.topic, partition.partition_id);
        self.refusal(replicas.iter().filter(|id| !self.goal.evicts(&key, **id)))
            .or((!has_size).then_some("no in-sync replica has reported its size"))
    }

    /// The reason why no move can have this `target`.
    fn refusal<'b>(&self, mut target: impl Iterator<Item = &'b BrokerId>) -> Option<&'static str> {
        let id = target.find(|id| !self.nameable.contains(id))?;
        Some(match self.goal.of_job {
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
        if self.goal.is_missed(&name, target) {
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
        let awaited_broker = self.awaited_broker(place, origin);
        let fewer_racks = awaited_broker.is_some()
            || self.layout.racks_of(target) < self.layout.racks_of(origin).min(target.len());
        self.total.moves += 1;
        self.total.fewer_racks += usize::from(fewer_racks);
        self.total.below_min_isr += usize::from(
            copies > 0 && self.state.min_isr().copy_blocks_writes(&name.0, origin.len()),
        );
        self.total.copies += copies;
        self.total.bytes = self.total.bytes.map(|sum| sum.saturating_add(bytes));
        if let Some(topic) = self.listed(name.0, self.moves.len()) {
            self.moves.push(PlannedMove {
                bytes: self.total.bytes.and(Some(bytes)),
                fewer_racks,
                awaited_broker,
                ..PlannedMove::new(topic.name.clone(), name, origin.to_vec(), target.to_vec())
            });
        }
    }

    /// A broker whose rack a move leaves out only because the broker is down, or out of sync.
    fn awaited_broker(&self, place: usize, origin: &[BrokerId]) -> Option<BrokerId> {
        let (layout, target) = (&self.layout, self.layout.replicas(place));
        let shrinks = target.len() < origin.len();
        let mut chosen = target.iter().filter(|id| shrinks || !origin.contains(id));
        if self.goal.is_optional() || !chosen.any(|id| layout.shares_rack(place, *id)) {
            return None;
        }
        let mut others = if shrinks { origin } else { &self.absent }.iter().copied();
        others.find(|id| {
            !target.contains(id) && self.nameable.contains(id) && !layout.shares_rack(place, *id)
        })
    }

    /// The reason why the layout found no broker for a partition.
    fn shortage(&self, place: usize) -> String {
        let free = || self.layout.free_targets(place);
        let is_careful = self.sizes.are_known() || self.goal.of_job.is_automatic();
        let is_silent = |id: &BrokerId| is_careful && !self.sizes.reports.contains_key(id);
        let silent = free().filter(is_silent).min_by_key(|id| self.layout.shares_rack(place, *id));
        if let Some(id) = silent.filter(|_| free().all(|id| is_silent(&id))) {
            return format!(
                "the room of every broker that could take it is unknown: broker {id} does not \
                 report its disks"
            );
        }
        if free().next().is_some() {
            let silence = silent
                .map_or(String::new(), |id| format!(", and broker {id} does not report its disks"));
            return format!(
                "no broker in a suitable rack is known to have room for it, with {}% of its disk \
                 left free{silence}; free some space, or move it yourself",
                100 - self.goal.fill_percent()
            );
        }
        let mut others = self.loads.iter().filter(|(id, _)| self.goal.admits(**id));
        let has_cordon = others.any(|(_, it)| {
            it.broker.is_active() && !self.state.moves().is_target(it.broker.broker_id)
        });
        let cordon = match self.state.lagging_brokers().next() {
            Some(_) if has_cordon => ", lags behind the metadata, or is cordoned",
            _ if has_cordon => ", or is cordoned",
            _ => "",
        };
        let is_spared = |id: &BrokerId| !self.goal.admits(*id) && !self.goal.names(*id);
        let spared = if self.loads.keys().any(is_spared) { ", or must be left alone" } else { "" };
        format!("every other active broker has a replica of it{cordon}{spared}")
    }

    /// The topic of the next item of a list, unless the list is full.
    fn listed(&self, topic: Uuid, length: usize) -> Option<&'a TopicRecord> {
        (length < PLANNED_MAX).then(|| self.state.topic(&topic))?.map(|it| &it.fields)
    }

    fn note_stuck(&mut self, (topic, partition_id): PartitionKey, reason: &str) {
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
