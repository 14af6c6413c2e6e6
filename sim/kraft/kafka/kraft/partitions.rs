//! The records of Kafka's controller about topics and partitions. A change names only the fields that
//! differ. The model skips a wrong item in place of an answer, because its callers read the log.

use std::collections::BTreeSet;

use yakt_cluster::env::rt;
use yakt_controller::kafka::protocol::admin::{
    AlterPartitionReassignmentsRequest, EditedResource, ElectLeadersRequest, NewTopic,
};
use yakt_controller::kafka::protocol::brokers::{
    AlterPartitionRequest, AssignReplicasToDirsRequest, BrokerState,
};
use yakt_controller::kafka::protocol::records::{
    LogRecord, PartitionChangeRecord, PartitionRecord,
};
use yakt_controller::kafka::protocol::{code, records as wire, resource};
use yakt_metadata::Uuid;
use yakt_sim_engine::world::env::SimEnv;

use super::super::configs::{ISR_MIN, Settings, allows_unclean};
use super::super::disk::{UNASSIGNED, stated_directory};
use super::super::image::Image;
use super::replica::Replica;

pub(super) fn config(kind: i8, owner: &str, name: &str, value: Option<&str>) -> LogRecord {
    let (resource, name, value) = (owner.to_owned(), name.to_owned(), value.map(str::to_owned));
    LogRecord::Config(wire::ConfigRecord { kind, resource, name, value })
}

fn except(all: &[i32], others: &[i32]) -> Vec<i32> {
    all.iter().copied().filter(|id| !others.contains(id)).collect()
}

fn may_lead(image: &Image, partition: &PartitionRecord, id: i32) -> bool {
    let works = |it| it <= UNASSIGNED || image.brokers[&id].log_dirs.contains(&it);
    image.is_active(id) && stated_directory(partition, id).is_some_and(works)
}

/// A new replica is in the only directory of its broker, or in an unknown one.
fn set_replicas(image: &Image, it: &mut PartitionRecord, replicas: Vec<i32>) {
    let only = |id| {
        image
            .brokers
            .get(id)
            .filter(|it| it.log_dirs.len() == 1)
            .map_or(UNASSIGNED, |it| it.log_dirs[0])
    };
    it.directories =
        replicas.iter().map(|id| stated_directory(it, *id).unwrap_or_else(|| only(id))).collect();
    it.replicas = replicas;
}

/// Ends a move without the replicas that have `left`.
fn end_move(image: &Image, it: &mut PartitionRecord, left: &[i32]) {
    set_replicas(image, it, except(&it.replicas, left));
    (it.isr, it.adding, it.removing) = (except(&it.isr, left), vec![], vec![]);
}

/// Completes the move of `next`, and gives it its eligible replicas and its leader (KIP-966). The
/// `suspect` has returned after an unclean stop.
fn change(
    image: &Image,
    mut next: PartitionRecord,
    suspect: Option<i32>,
    is_forced: bool,
) -> Option<LogRecord> {
    let (before, name) = (&image.partitions[&(next.topic, next.index)], &image.topics[&next.topic]);
    let (leaving, is_smaller) = (next.removing.clone(), next.adding.len() < next.removing.len());
    let awaited = if is_smaller { except(&next.replicas, &leaving) } else { next.adding.clone() };
    if except(&awaited, &next.isr).is_empty() && !except(&next.isr, &leaving).is_empty() {
        end_move(image, &mut next, &leaving);
    }
    let factor = image.partitions[&(next.topic, 0)].replicas.len();
    let is_short = image.keeps_elr()
        && next.isr.len() < Settings::of(&image.configs, -1, name).isr_min.unwrap_or(1).min(factor);
    let mut elr: BTreeSet<_> = before.elr.iter().flatten().chain(&before.isr).copied().collect();
    elr.retain(|id| is_short && !next.isr.contains(id) && Some(*id) != suspect);

    let mut able = [before.leader]
        .into_iter()
        .chain(next.replicas.clone())
        .filter(|id| may_lead(image, &next, *id));
    let clean =
        able.clone().find(|id| next.isr.contains(id) || (next.isr.is_empty() && elr.contains(id)));
    let has_no_claim = image.keeps_elr() && next.isr.is_empty() && elr.is_empty();
    let last = able.clone().find(|id| has_no_claim && before.last_known_elr == Some(vec![*id]));
    let unclean = last.or(able.find(|_| is_forced || allows_unclean(&image.configs, name)));
    next.leader = clean.or(unclean).unwrap_or(-1);
    match (clean, unclean) {
        (Some(id), _) if elr.remove(&id) => next.isr = vec![id],
        (None, Some(id)) => (next.isr, next.recovery_state, elr) = (vec![id], 1, BTreeSet::new()),
        _ if next.isr.is_empty() && !image.keeps_elr() => next.isr.clone_from(&before.isr),
        _ => {}
    }
    next.elr = (!elr.is_empty()).then(|| Vec::from_iter(elr));
    if image.keeps_elr() && next.leader != before.leader {
        next.last_known_elr = (next.leader < 0).then(|| vec![before.leader]);
    }
    (next != *before).then(|| LogRecord::PartitionChange(difference(before, next)))
}

fn difference(before: &PartitionRecord, next: PartitionRecord) -> PartitionChangeRecord {
    fn new<T: PartialEq>(before: &T, next: T) -> Option<T> {
        (*before != next).then_some(next)
    }
    let has_new_epoch =
        before.leader != next.leader || !except(&before.replicas, &next.replicas).is_empty();
    PartitionChangeRecord {
        index: next.index,
        topic: next.topic,
        isr: new(&before.isr, next.isr),
        leader: if has_new_epoch { next.leader } else { wire::SAME_LEADER },
        replicas: new(&before.replicas, next.replicas),
        removing: new(&before.removing, next.removing),
        adding: new(&before.adding, next.adding),
        recovery_state: new(&before.recovery_state, next.recovery_state).unwrap_or(-1),
        elr: new(&before.elr, next.elr).map(Option::unwrap_or_default),
        last_known_elr: new(&before.last_known_elr, next.last_known_elr)
            .map(Option::unwrap_or_default),
        directories: new(&before.directories, next.directories),
    }
}

/// The changes after a record about broker `id`: it leaves each ISR in which it cannot lead.
pub(super) fn without_broker(image: &Image, id: i32, is_suspect: bool) -> Vec<LogRecord> {
    let changes =
        image.partitions.values().filter(|it| it.replicas.contains(&id)).filter_map(|it| {
            let mut next = it.clone();
            next.isr.retain(|other| *other != id || may_lead(image, it, id));
            change(image, next, is_suspect.then_some(id), false)
        });
    changes.collect()
}

impl Replica {
    /// Changes a partition, if it exists. `edit` refuses, or says whether any replica may lead.
    fn alter(
        &mut self,
        topic: Option<Uuid>,
        index: i32,
        edit: impl FnOnce(&Image, &mut PartitionRecord) -> Option<bool>,
    ) -> Option<()> {
        let image = &self.log.latest;
        let mut next = image.partitions.get(&(topic?, index))?.clone();
        let is_forced = edit(image, &mut next)?;
        change(image, next, None, is_forced).map(|record| self.write(&[record]))
    }

    pub(crate) fn alter_isrs(&mut self, request: &AlterPartitionRequest) {
        for (topic, asked) in request.topics.iter().map(|it| (it.id, &it.partitions[0])) {
            let is_eligible = |it: &BrokerState| {
                self.log.latest.is_active(it.id)
                    && (it.epoch == -1 || self.sender(it.id, it.epoch).is_ok())
            };
            let is_legal = asked.members.iter().all(is_eligible)
                && self.sender(request.broker_id, request.broker_epoch).is_ok();
            self.alter(Some(topic), asked.index, |_, it| {
                (it.isr, it.recovery_state) =
                    (asked.members.iter().map(|it| it.id).collect(), asked.recovery_state);
                (is_legal && it.partition_epoch == asked.partition_epoch).then_some(false)
            });
        }
    }

    pub(crate) fn assign_directories(&mut self, request: &AssignReplicasToDirsRequest) {
        let (id, is_legal) =
            (request.broker_id, self.sender(request.broker_id, request.broker_epoch).is_ok());
        for (directory, topic) in request.directories.iter().map(|it| (it.id, &it.topics[0])) {
            self.alter(Some(topic.id), topic.partitions[0].index, |image, it| {
                it.directories[it.replicas.iter().position(|it| is_legal && *it == id)?] =
                    directory;
                it.isr.retain(|it| *it != id || image.brokers[&id].log_dirs.contains(&directory));
                Some(false)
            });
        }
    }

    /// Begins or cancels a move. The model gives a move no second target.
    pub(crate) fn reassign(&mut self, request: &AlterPartitionReassignmentsRequest) {
        let (topic, asked) = (&request.topics[0].name, &request.topics[0].partitions[0]);
        self.alter(self.log.latest.topic_id(topic), asked.index, |image, it| {
            let moves = it.adding.len() + it.removing.len() > 0;
            let Some(target) = &asked.replicas else {
                end_move(image, it, &it.adding.clone());
                return (moves && !it.isr.is_empty()).then_some(false);
            };
            (it.adding, it.removing) = (except(target, &it.replicas), except(&it.replicas, target));
            set_replicas(image, it, [&target[..], &it.removing].concat());
            (!moves && target.iter().all(|id| image.brokers.contains_key(id))).then_some(false)
        });
    }

    pub(crate) fn elect_uncleanly(&mut self, request: &ElectLeadersRequest) {
        for it in request.topics.iter().flatten() {
            self.alter(self.log.latest.topic_id(&it.name), it.partitions[0], |_, _| Some(true));
        }
    }

    pub(crate) fn create_topic(&mut self, asked: &NewTopic) -> Result<(), i16> {
        let (image, topic) = (&self.log.latest, rt::random_uuid::<SimEnv>());
        if image.topic_id(&asked.name).is_some() {
            return Err(code::TOPIC_ALREADY_EXISTS);
        }
        let mut records =
            vec![LogRecord::Topic(wire::TopicRecord { name: asked.name.clone(), id: topic })];
        records.extend(
            asked
                .configs
                .iter()
                .map(|it| config(resource::TOPIC, &asked.name, &it.name, it.value.as_deref())),
        );
        for it in &asked.assignments {
            let isr: Vec<_> =
                it.brokers.iter().copied().filter(|id| image.is_active(*id)).collect();
            let are_known = it.brokers.iter().all(|id| image.brokers.contains_key(id));
            let leader =
                *isr.first().filter(|_| are_known).ok_or(code::INVALID_REPLICATION_FACTOR)?;
            let mut new =
                PartitionRecord { index: it.index, topic, isr, leader, ..Default::default() };
            set_replicas(image, &mut new, it.brokers.clone());
            records.push(image.partition_form()(new));
        }
        self.write(&records);
        Ok(())
    }

    pub(crate) fn delete_topic(&mut self, name: Option<&str>) -> Result<(), i16> {
        let id = name
            .and_then(|it| self.log.latest.topic_id(it))
            .ok_or(code::UNKNOWN_TOPIC_OR_PARTITION)?;
        self.write(&[LogRecord::RemoveTopic(wire::RemoveTopicRecord { id })]);
        Ok(())
    }

    /// Stores a value as its client has typed it.
    pub(crate) fn configure(&mut self, owner: &EditedResource) {
        let (image, edit) = (&self.log.latest, &owner.configs[0]);
        let mut records = vec![config(owner.kind, &owner.name, &edit.name, edit.value.as_deref())];
        let clearing = LogRecord::ClearElr(wire::ClearElrRecord { topic: owner.name.clone() });
        records.extend((edit.name == ISR_MIN && image.keeps_elr()).then_some(clearing));
        if owner.kind != resource::TOPIC || image.topic_id(&owner.name).is_some() {
            self.write(&records);
        }
    }
}
