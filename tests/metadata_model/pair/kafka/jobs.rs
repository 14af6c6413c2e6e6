//! The commands of jobs, in both modes. Unlike a leader, they follow no plan.

use std::collections::BTreeSet;

use yakt::machine::Timestamp;
use yakt::metadata::{BrokerId, ConfigResource, JobAction, JobScope};
use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::{
    AlterConfigs, AlterPartition, Command, ConfigChange, ConfigOperation, HealChange, HealSettings,
    IsrMember, JobChange, JobGoal, JobMove, JobOutlook, JobPace, ScopedGoal,
};
use yakt_sim_model::jobs::{LISTS, RATES};

use super::super::plan::session;
use super::{Draw, of};

/// The kinds, each as often as it should occur.
#[rustfmt::skip]
pub(crate) const KINDS: &[&str] = &[
    "start", "start", "steer", "steer", "close", "advance", "advance", "advance", "advance", "end",
    "settle", "throttle", "throttle", "minimum", "catch up", "catch up", "catch up", "healing", "heal",
];

impl Draw<'_> {
    pub(super) fn of_jobs(&mut self, kind: &str) -> Option<Proposed> {
        let all = self.model.jobs.all.iter().filter(|it| it.1.is_open() || self.one_in(8));
        let ids: Vec<_> = all.map(|it| *it.0).collect();
        let (id, count) = (self.some(&ids, 1).pop().unwrap_or(1), self.pick(&[1, 1, 2]));
        let brokers: BTreeSet<_> = self.some(&[0, 1, 2, 3], count).into_iter().map(of).collect();
        let pace = JobPace {
            max_moves: self.pick(&[None, None, Some(1), Some(2)]),
            throttle: self.pick(&[None, Some(0), Some(2_000), Some(2_000), Some(3_000)]),
            replan_after_ms: None,
        };
        let scope = self.pick(&[JobScope::DownBroker, JobScope::FullDisk, JobScope::Racks]);
        let named =
            || if scope == JobScope::Racks { BTreeSet::new() } else { BTreeSet::clone(&brokers) };
        Some(Proposed::Plain(Command::Job(match kind {
            "healing" => JobChange::Heal(HealChange::Alter(HealSettings {
                is_on: self.pick(&[None, Some(true), Some(true), Some(true), Some(false)]),
                throttle: pace.throttle,
                max_moves: pace.max_moves,
                max_down: self.pick(&[None, Some(0), Some(3)]),
                begin_maintenance: if self.one_in(4) { brokers.clone() } else { BTreeSet::new() },
                end_maintenance: if self.one_in(2) { brokers } else { BTreeSet::new() },
                forgets_cancels: self.one_in(4),
                after_ms: None,
            })),
            "heal" if self.one_in(4) => {
                let goal =
                    JobGoal::Scoped(ScopedGoal { scope, brokers: named(), is_automatic: false });
                JobChange::Start { goal, pace, cordon: false }
            }
            "heal" => JobChange::Heal(HealChange::Start {
                scope,
                brokers: named(),
                reason: String::new(),
            }),
            "start" => {
                let topic = self.some(&self.model.topic_uuids(), 1).pop().unwrap_or_default();
                let replicate = JobGoal::Replicate { topic, factor: self.pick(&[0, 1, 2, 3, 4]) };
                let goal = self.pick(&[JobGoal::Drain(brokers), JobGoal::Rebalance, replicate]);
                JobChange::Start { goal, pace, cordon: self.one_in(3) }
            }
            "steer" => {
                let action = self.pick(&[JobAction::Pause, JobAction::Resume, JobAction::Cancel]);
                JobChange::Alter { id, action: (!self.one_in(3)).then_some(action), pace }
            }
            "close" => JobChange::Cordon { brokers, is_cordoned: self.one_in(4) },
            "advance" => {
                let moves = (0..=count).filter_map(|_| self.job_move()).collect();
                let outlook = JobOutlook { stuck: self.pick(&[0, 1]), ..JobOutlook::default() };
                JobChange::Advance { id, moves, outlook }
            }
            "end" => {
                // Like a leader, this reports stuck partitions before it gives up.
                let may_fail = self.model.jobs.all.get(&id).is_none_or(|it| it.outlook.stuck > 0);
                let failure = (may_fail && self.one_in(2)).then(|| "stuck".to_owned());
                // The plan is older than every partition, so it vouches for none.
                JobChange::End { id, failure, planned: Timestamp::ZERO }
            }
            "settle" => JobChange::Settle,
            "catch up" => return self.catch_up(),
            _ => return self.config_for_jobs(kind),
        })))
    }

    fn job_move(&mut self) -> Option<JobMove> {
        let it = self.some(&self.model.partitions, 1).pop()?;
        let count = self.pick(&[0, 1, 2, 2, 2, 2, 3, 3]);
        let to = if self.one_in(8) { it.origin() } else { self.some(&[0, 1, 2], count) };
        let from = if self.one_in(12) { &to } else { &it.replicas };
        let [from, to] = [from, &to].map(|ids| of::<Vec<BrokerId>>(ids.clone()));
        Some(JobMove { topic: it.topic, partition_id: of(it.id), from, to, bytes: 1 })
    }

    /// The leader of a moving partition reports an ISR.
    fn catch_up(&mut self) -> Option<Proposed> {
        let places =
            (0..self.model.partitions.len()).filter(|at| self.model.partitions[*at].moves());
        let place = self.some(&places.collect::<Vec<_>>(), 1).pop()?;
        let (topic, id, leader, leader_epoch, epoch, replicas) = self.model.nth_partition(place)?;
        let sender = session(self.model, leader, false);
        let isr = replicas.into_iter().filter(|id| *id == leader || !self.one_in(3));
        let change = Command::AlterPartition(AlterPartition {
            topic,
            partition_id: of(id),
            leader: sender.broker_id,
            broker_epoch: sender.broker_epoch,
            leader_epoch: of(leader_epoch),
            partition_epoch: of(epoch),
            isr: isr.map(|id| IsrMember { broker: of(id), broker_epoch: None }).collect(),
            recovering: false,
        });
        Some(match self.model.kafka {
            Some(_) => Proposed::Trusted(change),
            None => Proposed::Plain(change),
        })
    }

    /// An operator's own throttle, or a topic's minimum.
    fn config_for_jobs(&mut self, kind: &str) -> Option<Proposed> {
        use ConfigOperation::{Append, Delete, Set, Subtract};
        let topic = ConfigResource::Topic(of(self.some(&self.model.topic_names(), 1).pop()?));
        let (resource, name, operation) = if kind == "minimum" {
            (topic, "min.insync.replicas", Set(of(self.pick(&["1", "2", "2", "3"]))))
        } else if self.one_in(2) {
            let broker = ConfigResource::Broker(Some(of(self.below(3))));
            (broker, self.pick(&RATES), self.pick(&[Set(of("77")), Set(of("7777")), Delete]))
        } else {
            let edit = self.pick(&[Set, Append, Append, Subtract, |_| Delete]);
            (topic, self.pick(&LISTS), edit(of(self.pick(&["0:0", "0:1", "1:2,0:2", "*"]))))
        };
        let changes = vec![ConfigChange { name: of(name), operation }];
        Some(Proposed::Plain(Command::AlterConfigs(AlterConfigs { resource, changes })))
    }
}
