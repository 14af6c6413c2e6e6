//! The partitions that would fail if some brokers stopped.
//!
//! A move may end between the answer and the stop. So a moving partition is judged twice, as it is and
//! as it will be, and the worse result counts.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::state::{Row, Slot, State};
use crate::{BrokerId, PartitionId, TopicName};

/// Largest number of partitions that a forecast lists.
const LISTED_MAX: usize = 100;

/// The harm that a stop does to a partition. A later one is worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[schema(examples("offline"))]
#[serde(rename_all = "camelCase")]
pub enum StopEffect {
    /// Its leader refuses writes with `acks=all`.
    BelowMinIsr,
    /// It has no in-sync replica that could lead.
    Offline,
}

/// A partition that needs one of the brokers that are to stop.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "topic": "orders", "partitionId": 0, "effect": "belowMinIsr", "replicas": [1, 2, 3], "ISR": [1, 2],
    "remaining": [2], "minIsr": 2, "moving": false, "unavoidable": false
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct EndangeredPartition {
    /// The topic's name.
    pub topic: TopicName,
    /// The partition's number.
    pub partition_id: PartitionId,
    /// The result of the stop.
    pub effect: StopEffect,
    /// Its replicas now.
    pub replicas: Vec<BrokerId>,
    /// Its in-sync replicas now.
    #[serde(rename = "ISR")]
    pub isr: Vec<BrokerId>,
    /// Its in-sync replicas after the stop.
    pub remaining: Vec<BrokerId>,
    /// The number of in-sync replicas that a write needs.
    pub min_isr: usize,
    /// Whether it is being moved. `remaining` and `minIsr` may then be those after the move.
    pub moving: bool,
    /// Whether the effect is the same with all replicas in sync, so that waiting cannot help.
    pub unavoidable: bool,
}

/// The effects of a stop on all partitions.
#[derive(Clone, Debug, Default)]
pub struct Forecast {
    pub offline: usize,
    pub below_min_isr: usize,
    pub unavoidable: usize,
    /// The avoidable ones come first, and among those the offline ones.
    pub partitions: Vec<EndangeredPartition>,
    /// Whether the topic of an examined partition has no minimum of its own.
    pub uses_default: bool,
}

/// The replicas of a partition at some time.
#[derive(Clone, Copy)]
struct Stage<'a> {
    replicas: usize,
    isr: &'a [BrokerId],
    /// The minimum of the topic.
    own: Option<usize>,
}

struct Search<'a> {
    state: &'a State,
    named: &'a BTreeSet<BrokerId>,
    /// The named brokers that are active. No partition relies on another one.
    running: BTreeSet<BrokerId>,
    /// The named and the silent brokers.
    absent: BTreeSet<BrokerId>,
    minimums: BTreeMap<BrokerId, usize>,
    /// The partitions to list, by whether they are unavoidable and whether they stay online.
    listed: BTreeMap<(bool, bool), Vec<EndangeredPartition>>,
    found: Forecast,
}

impl Forecast {
    /// The effects of stopping the brokers `named`, if the `silent` ones are dead. Reads each partition
    /// that is in sync on a named broker, or that is being moved.
    pub fn of(state: &State, named: &BTreeSet<BrokerId>, silent: &BTreeSet<BrokerId>) -> Forecast {
        let running: BTreeSet<_> =
            named.iter().copied().filter(|id| state.broker_table().is_active(*id)).collect();
        let mut search = Search {
            state,
            named,
            running: running.clone(),
            absent: named | silent,
            minimums: state
                .broker_table()
                .by_id()
                .keys()
                .map(|id| (*id, state.min_isr().of_broker(*id)))
                .collect(),
            listed: BTreeMap::new(),
            found: Forecast::default(),
        };
        let partitions = state.partition_table();
        for id in &running {
            for row in partitions.in_sync(*id, Slot::MIN).map(|it| partitions.row(it)) {
                let lists = row.lists();
                let is_first = lists.isr.iter().find(|it| running.contains(it)) == Some(id);
                if is_first && !lists.is_reassigned() {
                    search.examine(row, lists.all, &[]);
                }
            }
        }
        partitions.reassigned().for_each(|it| search.examine_move(partitions.row(it)));
        let kinds = search.listed.into_values().flat_map(|mut all| {
            all.sort_by(|a, b| (&a.topic, a.partition_id).cmp(&(&b.topic, b.partition_id)));
            all
        });
        Forecast { partitions: kinds.take(LISTED_MAX).collect(), ..search.found }
    }
}

impl Search<'_> {
    /// The effect of losing the `absent` brokers, and the minimum. Any remaining replica may lead, so
    /// the largest of their minimums counts.
    fn effect(&self, stage: Stage<'_>, absent: &BTreeSet<BrokerId>) -> Option<(StopEffect, usize)> {
        let left = stage.isr.iter().filter(|id| !absent.contains(id)).count();
        let leaders = stage.isr.iter().filter(|id| left == 0 || !absent.contains(id));
        let minimum =
            stage.own.or_else(|| leaders.filter_map(|id| self.minimums.get(id).copied()).max());
        let minimum = minimum.unwrap_or(1).min(stage.replicas);
        match left {
            0 => Some((StopEffect::Offline, minimum)),
            _ => (left < minimum).then_some((StopEffect::BelowMinIsr, minimum)),
        }
    }

    fn examine_move(&mut self, row: &Row) {
        let lists = row.lists();
        let target: Vec<_> =
            lists.all.iter().copied().filter(|id| !lists.removing.contains(id)).collect();
        let mut isr = target.clone();
        // A move to fewer replicas ends only when all of them are in sync.
        if lists.adding.len() >= lists.removing.len() {
            isr.retain(|id| lists.isr.contains(id) || lists.adding.contains(id));
        }
        self.examine(row, &target, &isr);
    }

    /// `target` contains the replicas that stay. `later_isr` is the ISR at the end of a move.
    fn examine(&mut self, row: &Row, target: &[BrokerId], later_isr: &[BrokerId]) {
        let (lists, own) = (row.lists(), self.state.min_isr().of_topic(row.topic()));
        let later = Stage { replicas: target.len(), isr: later_isr, own };
        let stages = [later, Stage { replicas: lists.all.len(), isr: &lists.isr, own }];
        let is_concerned = |it: &Stage<'_>| {
            lists.leader.is_some() && it.isr.iter().any(|id| self.running.contains(id))
        };
        self.found.uses_default |= own.is_none() && stages.iter().any(is_concerned);
        let concerned = stages.into_iter().filter(is_concerned);
        let harms = concerned.filter_map(|it| Some((self.effect(it, &self.absent)?, it)));
        let Some(((effect, min_isr), stage)) = harms.max_by_key(|((effect, _), _)| *effect) else {
            return;
        };
        let at_best = self.effect(Stage { isr: target, ..later }, self.named);
        let unavoidable = at_best.is_some_and(|(least, _)| least >= effect);
        let is_offline = effect == StopEffect::Offline;
        self.found.offline += usize::from(is_offline);
        self.found.below_min_isr += usize::from(!is_offline);
        self.found.unavoidable += usize::from(unavoidable);
        let listed = self.listed.entry((unavoidable, !is_offline)).or_default();
        if listed.len() < LISTED_MAX {
            listed.push(EndangeredPartition {
                topic: self.state.topic_table()[row.topic()].fields.name.clone(),
                partition_id: row.partition_id(),
                effect,
                replicas: lists.all.to_vec(),
                isr: lists.isr.to_vec(),
                remaining: stage
                    .isr
                    .iter()
                    .copied()
                    .filter(|id| !self.absent.contains(id))
                    .collect(),
                min_isr,
                moving: lists.is_reassigned(),
                unavoidable,
            });
        }
    }
}
