//! The health of the whole cluster, and plans for moves.

use std::collections::{BTreeMap, BTreeSet};

use self::layout::{Broker, Layout, Partition};
use super::migration::status;
use super::write::Deadline;
use super::{Service, ServiceError};
use crate::env::Env;
use crate::http::sharing::step_aside;
use crate::kraft::api::{Health, MovePlan, PLANNED_MAX, PlannedLoad, PlannedMove, StuckPartition};
use crate::kraft::metadata::{
    BrokerId, PartitionRecord, Rejection, RejectionCode, State, Timestamp,
};
use crate::node::{Consistency, ReadError};

mod layout;
pub(super) mod problems;

impl<E: Env> Service<E> {
    /// The numbers of brokers and partitions that need attention. Costs O(brokers), and in Kafka
    /// mode also O(configs + ACLs).
    ///
    /// # Errors
    ///
    /// See [`ReadError`].
    pub async fn health(&self, consistency: Consistency) -> Result<Health, ReadError> {
        let deadline = Deadline::from_now();
        let state = &self.read_with_time(consistency).await?.state;
        let report = self.leaders_report(state, consistency, &deadline).await;
        step_aside(problems::take_long(state)).await;
        let fenced = state.brokers().filter(|it| !it.fields.is_active());
        let troubles = state.partition_troubles();
        Ok(Health {
            offset: state.last_stamp(),
            brokers: state.brokers().count(),
            fenced_brokers: fenced.map(|it| it.fields.broker_id).collect(),
            topics: state.topic_count(),
            partitions: state.partition_count(),
            offline: troubles.offline,
            under_replicated: troubles.under_replicated,
            below_min_isr: state.below_min_isr_count(),
            assumed_min_isr: state.assumed_min_isr(),
            unbalanced: troubles.unbalanced,
            moving: troubles.moving,
            awaited_brokers: problems::awaited_brokers(state).collect(),
            problems: problems::all(state, report.as_ref()),
            migration: status::migration(state, report.as_ref()),
        })
    }

    /// Plans the moves that empty the brokers `drain`. Without any, it evens out the active
    /// brokers. Changes nothing.
    ///
    /// # Errors
    ///
    /// See [`ServiceError`].
    pub async fn plan_moves(
        &self,
        drain: &[BrokerId],
        consistency: Consistency,
    ) -> Result<MovePlan, ServiceError> {
        // A plan holds a copy of all replica lists, so only one is made at a time.
        let _turn = self.0.planning.lock().await;
        let view = self.read_with_time(consistency).await?;
        let drain: BTreeSet<_> = drain.iter().copied().collect();
        if let Some(id) = drain.iter().find(|id| view.state.broker(&(**id).into()).is_none()) {
            return Err(Rejection::new(
                RejectionCode::UnknownBroker,
                format!("there is no broker {id}"),
            )
            .into());
        }
        let planned = self
            .node()
            .env()
            .blocking(move || plan(&view.state, view.state.last_stamp(), &drain))
            .await;
        Ok(planned.map_err(|_| ReadError::Stopping)?)
    }
}

fn plan(state: &State, offset: Timestamp, drain: &BTreeSet<BrokerId>) -> MovePlan {
    // A broker that is unregistered may still be a replica.
    let drained = drain.iter().filter_map(|id| state.broker(&(*id).into()));
    let known: BTreeMap<_, _> =
        state.brokers().chain(drained).map(|it| (it.fields.broker_id, &it.fields)).collect();
    let cordoned: BTreeSet<_> = known.keys().copied().filter(|id| state.is_cordoned(*id)).collect();
    let racks: BTreeMap<_, _> = known.values().map(|it| &it.rack_id).zip(0..).collect();
    let brokers = known.iter().map(|(id, it)| {
        let is_open = it.is_active() && !state.is_awaited(*id) && !cordoned.contains(id);
        (*id, Broker { rack: racks[&it.rack_id], is_target: is_open && !drain.contains(id) })
    });
    let (mut names, mut partitions, mut stored) = (Vec::new(), Vec::new(), BTreeMap::new());
    for record in state.partitions() {
        let PartitionRecord { topic, partition_id, mut replicas, removing, adding, leader, .. } =
            record.fields;
        for id in &replicas {
            *stored.entry(*id).or_insert(0) += 1;
        }
        replicas.retain(|id| !removing.contains(id));
        let is_moving = !removing.is_empty() || !adding.is_empty();
        // A move cannot name an unregistered or a cordoned broker.
        let is_unknown = replicas.iter().any(|id| !known.contains_key(id));
        let obstacle = match leader {
            None => Some("it has no leader from which a broker could copy it"),
            Some(_) if replicas.iter().any(|id| cordoned.contains(id) && !drain.contains(id)) => {
                Some("another replica is on a cordoned broker; drain both together")
            }
            Some(_) => {
                is_unknown.then_some("another replica is unregistered; choose the brokers yourself")
            }
        };
        names.push((topic, partition_id, obstacle, is_moving));
        partitions.push(Partition { replicas, is_fixed: is_moving || obstacle.is_some() });
    }
    let mut layout = Layout::new(brokers.collect(), partitions);
    if drain.is_empty() {
        layout.rebalance();
    }
    for id in drain {
        layout.drain(*id);
    }
    let (mut moves, mut stuck, mut more) = (Vec::new(), Vec::new(), false);
    for (place, (topic_uuid, partition_id, obstacle, is_moving)) in names.into_iter().enumerate() {
        let Some(topic) = state.topic(&topic_uuid).map(|it| &it.fields.name) else { continue };
        let target = layout.replicas(place);
        match layout.origin(place).filter(|_| !target.iter().any(|id| cordoned.contains(id))) {
            Some(_) if moves.len() == PLANNED_MAX => more = true,
            Some(origin) => moves.push(PlannedMove {
                topic: topic.clone(),
                topic_uuid,
                partition_id,
                replicas: origin.to_vec(),
                target: target.to_vec(),
            }),
            None => {}
        }
        // A partition may be able to leave only some of the drained brokers.
        let stays = !is_moving && target.iter().any(|id| drain.contains(id));
        if stays && stuck.len() == PLANNED_MAX {
            more = true;
        } else if stays {
            let reason = obstacle
                .unwrap_or(if cordoned.is_subset(drain) {
                    "every other active broker has a replica of it"
                } else {
                    "every other active broker has a replica of it, or is cordoned"
                })
                .to_owned();
            stuck.push(StuckPartition { topic: topic.clone(), partition_id, reason });
        }
    }
    moves.sort_by(|a, b| (&a.topic, a.partition_id).cmp(&(&b.topic, b.partition_id)));
    let brokers = known.iter().map(|(id, it)| PlannedLoad {
        broker_id: *id,
        rack_id: it.rack_id.clone(),
        replicas: [stored.get(id).copied().unwrap_or(0), layout.stored(*id)],
        leaders: [state.partitions_led_by(*id), layout.led(*id)],
    });
    MovePlan { offset, moves, stuck, brokers: brokers.collect(), more }
}
