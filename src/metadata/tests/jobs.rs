//! Tests of jobs, their throttles, and cordons.

use super::configs::{changes, resource};
use super::*;
use crate::limits::{ENDED_JOBS_MAX, OPEN_JOBS_MAX};
use crate::{
    AlterConfigs, Command, DeleteTopic, JobAction, JobChange, JobGoal, JobMove, JobOutlook,
    JobPace, JobState, StoredJob,
};

const LIST: &str = "leader.replication.throttled.replicas";
const RATE: &str = "leader.replication.throttled.rate";
pub(super) const CONFLICT: Answer = Err(RejectionCode::JobConflict);

pub(super) type Answer = Result<(), RejectionCode>;

fn throttle(rate: u64) -> JobPace {
    JobPace { throttle: Some(rate), ..JobPace::default() }
}

/// Five brokers, the topic `t` on the first three with a minimum of 2, and job 1, which drains
/// broker 1.
fn draining() -> Cluster {
    let mut cluster = Cluster::of(5);
    cluster.topic("t", &[&[1, 2, 3]]);
    cluster.edit("t", "min.insync.replicas=2");
    cluster.start_job(JobGoal::Drain([id(1)].into())).unwrap();
    cluster
}

impl Cluster {
    pub(super) fn order(&mut self, change: JobChange) -> Answer {
        self.extend(&Command::Job(change)).map(drop)
    }

    pub(super) fn start_job(&mut self, goal: JobGoal) -> Answer {
        self.order(JobChange::Start { goal, pace: throttle(5_000), cordon: false })
    }

    pub(super) fn act(&mut self, id: u64, action: JobAction) {
        self.order(JobChange::Alter { id, action: Some(action), pace: JobPace::default() })
            .unwrap();
    }

    fn throttle_job(&mut self, rate: u64) {
        self.order(JobChange::Alter { id: 1, action: None, pace: throttle(rate) }).unwrap();
    }

    pub(super) fn advance(&mut self, to: &[u32]) -> Answer {
        let (from, to) = (self.first("t").replicas, to.iter().copied().map(id).collect());
        let moves = vec![JobMove { topic: topic("t"), partition_id: nth(0), from, to, bytes: 7 }];
        self.order(JobChange::Advance { id: 1, moves, outlook: JobOutlook::default() })
    }

    fn settle(&mut self) {
        assert!(self.state.dry_run().has_unsettled_jobs());
        self.order(JobChange::Settle).unwrap();
        assert!(!self.state.dry_run().has_unsettled_jobs());
    }

    pub(super) fn job(&self) -> &StoredJob {
        &self.state.jobs().all[&1]
    }

    fn edit(&mut self, owner: &str, text: &str) {
        let change = AlterConfigs { resource: resource(owner), changes: changes(text) };
        self.run(Command::AlterConfigs(change)).unwrap();
    }

    fn own(&self, owner: &str, name: &str) -> Option<&str> {
        self.state.config_table().value(&resource(owner), name)
    }

    fn throttles(&self) -> usize {
        let set = self.state.configs().filter(|it| it.fields.value.is_some());
        set.filter(|it| it.fields.name.as_str().contains("throttled")).count()
    }

    pub(super) fn holders(&self) -> Vec<u32> {
        numbers(&self.first("t").replicas)
    }
}

#[test]
fn no_move_begins_after_a_pause_or_a_cancel() {
    for action in [JobAction::Pause, JobAction::Cancel] {
        let mut cluster = draining();
        cluster.act(1, action);
        assert_eq!(cluster.advance(&[4, 2, 3]), CONFLICT);
    }
}

#[test]
fn no_move_begins_to_a_broker_that_is_down_cordoned_or_drained() {
    let closings: [fn(&mut Cluster); 3] = [
        |it| it.set(4, BrokerStatus::Fenced),
        |it| it.order(JobChange::Cordon { brokers: [id(4)].into(), is_cordoned: true }).unwrap(),
        |it| it.start_job(JobGoal::Drain([id(4)].into())).unwrap(),
    ];
    for close in closings {
        let mut cluster = draining();
        close(&mut cluster);
        assert_eq!([[4, 2, 3], [5, 2, 3]].map(|to| cluster.advance(&to)), [CONFLICT, Ok(())]);
    }
}

#[test]
fn every_end_removes_the_throttle() {
    let ends: [fn(&mut Cluster); 5] = [
        |it| it.act(1, JobAction::Cancel),
        |it| it.throttle_job(0),
        |it| {
            it.act(1, JobAction::Pause);
            assert_eq!(it.throttles(), 10);
            it.alter("t", &[1, 2, 3, 4]).unwrap();
            it.settle();
            assert_eq!((it.job().done, it.job().bytes_done), (1, 7));
        },
        |it| {
            it.reassign("t", None).unwrap();
            assert_eq!(it.advance(&[5, 2, 3]), CONFLICT);
            it.settle();
            assert_eq!(it.job().state, JobState::Paused);
        },
        |it| {
            it.set(2, BrokerStatus::Closed);
            it.run(Command::DeleteTopic(DeleteTopic { topic: topic("t") })).unwrap();
            it.settle();
            assert_eq!(it.throttles(), 6);
            it.order(JobChange::End { id: 1, failure: None, planned: Timestamp::ZERO }).unwrap();
        },
    ];
    for end in ends {
        let mut cluster = draining();
        cluster.advance(&[4, 2, 3]).unwrap();
        assert_eq!(cluster.own("t", LIST), Some("0:1,0:2,0:3,0:4"));
        assert_eq!(cluster.own("t", "follower.replication.throttled.replicas"), Some("0:4"));
        assert_eq!(["4", "5"].map(|it| cluster.own(it, RATE)), [Some("5000"), None]);
        end(&mut cluster);
        assert_eq!(cluster.throttles(), 0);
    }
}

#[test]
fn the_throttles_of_operators_outlast_a_job() {
    let mut cluster = draining();
    cluster.edit("t", &format!("{LIST}=0:2;follower.replication.throttled.replicas=*"));
    for broker in ["1", "2", "3"] {
        cluster.edit(broker, &format!("{RATE}=11"));
    }
    cluster.advance(&[4, 2, 3]).unwrap();
    cluster.edit("t", &format!("{LIST}+=9:9"));
    cluster.edit("2", &format!("{RATE}=22"));
    cluster.edit("3", RATE);
    cluster.settle();
    let rates = |it: &Cluster| ["1", "2", "3"].map(|id| it.own(id, RATE).unwrap_or("-")).join(" ");
    assert_eq!(rates(&cluster), "5000 22 5000");
    cluster.throttle_job(6_000);
    assert_eq!(rates(&cluster), "6000 6000 6000");
    cluster.act(1, JobAction::Cancel);
    assert_eq!(rates(&cluster), "11 22 -");
    assert_eq!((cluster.own("t", LIST), cluster.throttles()), (Some("0:2,9:9"), 4));
}

#[test]
fn a_move_that_cannot_be_throttled_does_not_begin() {
    let mut cluster = draining();
    let items: Vec<_> = (10_000..14_096).map(|number| format!("{number}:1")).collect();
    cluster.edit("t", &format!("{LIST}={}", items.join(",")));
    assert_eq!(cluster.advance(&[4, 2, 3]), Err(RejectionCode::InvalidConfig));
}

#[test]
fn a_partition_keeps_the_copies_that_its_minimum_needs() {
    let mut cluster = draining();
    assert_eq!(cluster.advance(&[2]), CONFLICT);
    cluster.advance(&[4, 2, 3]).unwrap();
    cluster.alter("t", &[1, 4]).unwrap();
    assert_eq!(cluster.advance(&[1, 2, 3]), CONFLICT);
    cluster.act(1, JobAction::Cancel);
    assert_eq!((cluster.holders(), cluster.seen("t").0), (vec![4, 2, 3, 1], vec![4, 1]));

    let mut lowered = cluster.clone();
    lowered.edit("t", "min.insync.replicas=1");
    cluster.alter("t", &[1, 2, 4]).unwrap();
    for mut cluster in [cluster, lowered] {
        cluster.settle();
        assert_eq!((cluster.holders(), cluster.throttles()), (vec![4, 2, 3], 0));
    }
}

#[test]
fn a_redirected_move_keeps_its_other_copies() {
    let mut cluster = draining();
    cluster.advance(&[4, 5, 3]).unwrap();
    cluster.alter("t", &[1, 2, 3, 4]).unwrap();
    cluster.advance(&[4, 2, 3]).unwrap();
    assert_eq!((cluster.holders(), cluster.seen("t").0), (vec![4, 2, 3], vec![4, 3, 2]));
}

#[test]
fn a_redirected_move_ends_with_no_fewer_replicas_than_planned() {
    let mut cluster = draining();
    cluster.advance(&[4, 2, 3]).unwrap();
    assert_eq!(cluster.advance(&[2, 3]), CONFLICT);

    let mut cluster = draining();
    cluster.advance(&[4, 3]).unwrap();
    assert_eq!(cluster.advance(&[2, 3]), Ok(()));
}

#[test]
fn a_drain_does_not_end_over_a_replica_that_its_plan_lacks() {
    let mut cluster = draining();
    cluster.advance(&[2, 3]).unwrap();
    let end = JobChange::End { id: 1, failure: None, planned: cluster.state.last_change() };
    cluster.topic("u", &[&[2]]);
    assert_eq!(cluster.clone().order(end.clone()), Ok(()));
    cluster.topic("v", &[&[1]]);
    assert_eq!(cluster.order(end), CONFLICT);
}

#[test]
fn a_restore_pauses_a_job_and_keeps_its_moves() {
    let mut cluster = Cluster::for_kafka();
    cluster.topic("t", &[&[1]]);
    cluster.start_job(JobGoal::Rebalance).unwrap();
    cluster.advance(&[2]).unwrap();
    cluster.clock += 1_000;
    cluster.state.resume_after_loss(Timestamp::from_micros(cluster.clock));
    assert!(cluster.job().state == JobState::Paused && cluster.job().outlook.is_blocked);
    cluster.act(1, JobAction::Cancel);
    assert_eq!((cluster.holders(), cluster.throttles()), (vec![2, 1], 6));
}

#[test]
fn kafka_gets_neither_a_running_job_nor_its_throttle() {
    let voters = format!(r#"[[9,"{}","C","h","1"]]"#, Uuid::nil());
    for step in [format!(r#"{{"Freeze":{voters}}}"#), format!(r#"{{"Yield":[{voters},1]}}"#)] {
        let leave = Command::Switch { turn: 0, step: serde_json::from_str(&step).unwrap() };
        let mut cluster = Cluster::for_kafka();
        cluster.topic("t", &[&[1]]);
        cluster.start_job(JobGoal::Rebalance).unwrap();
        assert_eq!(cluster.extend(&leave), Err(RejectionCode::HarmsKafka));
        cluster.advance(&[2]).unwrap();
        cluster.act(1, JobAction::Pause);
        assert_eq!(cluster.extend(&leave), Err(RejectionCode::HarmsKafka));
        cluster.throttle_job(0);
        cluster.extend(&leave).unwrap();
        assert_eq!(cluster.job().is_open(), step.contains("Freeze"));
    }
}

#[test]
fn a_cordon_outlasts_a_restart_and_refuses_only_new_replicas() {
    let mut cluster = draining();
    cluster.order(JobChange::Cordon { brokers: [id(3), id(4)].into(), is_cordoned: true }).unwrap();
    cluster.set(4, BrokerStatus::Closed);
    cluster.register(4, 44);
    let refused = Err(RejectionCode::InvalidAssignment);
    assert_eq!(cluster.create("u", Layout::Assignments(vec![refs(&[3])])), refused);
    assert_eq!(cluster.reassign("t", Some(&[4, 2, 3])), refused);
    assert!(cluster.reassign("t", Some(&[5, 2, 3])).is_ok());
}

#[test]
fn a_topic_gets_one_factor_at_a_time_and_none_below_its_minimum() {
    let mut cluster = draining();
    let answers = [1, 6, 2, 2, 4]
        .map(|factor| cluster.start_job(JobGoal::Replicate { topic: topic("t"), factor }));
    let wrong = Err(RejectionCode::InvalidReplicationFactor);
    assert_eq!(answers, [wrong, wrong, Ok(()), Ok(()), CONFLICT]);
    assert_eq!(cluster.state.jobs().all.len(), 2);
}

#[test]
fn the_number_of_jobs_is_bounded() {
    let mut cluster = Cluster::of(20);
    for id in 1..=50 {
        cluster.start_job(JobGoal::Rebalance).unwrap();
        cluster.act(id, JobAction::Cancel);
    }
    let started = (1..=20).filter(|n| cluster.start_job(JobGoal::Drain([id(*n)].into())).is_ok());
    assert_eq!(started.count(), OPEN_JOBS_MAX);
    assert_eq!(cluster.state.jobs().all.len(), OPEN_JOBS_MAX + ENDED_JOBS_MAX);
}
