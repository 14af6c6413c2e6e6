//! Histories that break the promises of jobs. Each is a right step of the model with a forged result.

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use yakt_base::machine::Timestamp;
use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::{
    AlterConfigs, AlterPartition, Command, ConfigChange, ConfigOperation, ConfigResource,
    CreateTopic, IsrMember, JobAction, JobChange, JobGoal, JobMove, JobOutlook, JobPace, Layout,
    RegisterBroker, Uuid,
};
use yakt_sim_model::jobs::{LISTS, RATES};
use yakt_sim_model::{Input, Model, Placed, Route};

use super::end::{check_balance, check_done, check_ended};

const TOPIC: Uuid = Uuid::from_u128(9);

fn of<T: DeserializeOwned>(value: impl Into<Value>) -> T {
    serde_json::from_value(value.into()).unwrap()
}

fn job(change: JobChange) -> Proposed {
    Proposed::Plain(Command::Job(change))
}

fn apply(model: &mut Model, content: Proposed) {
    model.apply(&Input { clock: Timestamp::ZERO, key: None, content }, &Placed::new()).unwrap();
    assert_eq!(model.broken_promise, None);
}

fn broker(id: u32) -> ConfigResource {
    ConfigResource::Broker(Some(of(id)))
}

fn topic() -> ConfigResource {
    ConfigResource::Topic(of("t"))
}

/// Job 1 drains broker 1, with the throttle 5000 and one move at a time. Two partitions have the
/// replicas 1 and 2, and need both. An operator has given broker 1 a rate.
fn draining() -> Model {
    let mut model = Model::default();
    let brokers = (1..=3_u32).map(|id| {
        Command::RegisterBroker(RegisterBroker {
            uuid: Uuid::from_u128(id.into()),
            broker_id: of(id),
            host: of("h"),
            port: of("1"),
            security_protocol: of("SSL"),
            rack_id: of(""),
            session: None,
        })
    });
    let creation = Command::CreateTopic(CreateTopic {
        uuid: TOPIC,
        name: of("t"),
        layout: Some(Layout::Assignments(of(json!([[1, 2], [1, 2]])))),
        configs: vec![(of("min.insync.replicas"), of("2"))],
    });
    let rate = ConfigChange { name: of(RATES[0]), operation: ConfigOperation::Set(of("7777")) };
    let rate = Command::AlterConfigs(AlterConfigs { resource: broker(1), changes: vec![rate] });
    brokers.chain([creation, rate]).for_each(|it| apply(&mut model, Proposed::Plain(it)));
    let pace = JobPace { max_moves: Some(1), throttle: Some(5_000), replan_after_ms: None };
    let goal = JobGoal::Drain(of(json!([1])));
    apply(&mut model, job(JobChange::Start { goal, pace, cordon: false }));
    model
}

/// Moves these partitions from broker 1 to broker 3.
fn advance(partitions: &[u32]) -> Proposed {
    let moves = partitions.iter().map(|id| JobMove {
        topic: TOPIC,
        partition_id: of(*id),
        from: of(json!([1, 2])),
        to: of(json!([3, 2])),
        bytes: 0,
    });
    job(JobChange::Advance { id: 1, moves: moves.collect(), outlook: JobOutlook::default() })
}

fn steer(action: JobAction) -> Proposed {
    job(JobChange::Alter { id: 1, action: Some(action), pace: JobPace::default() })
}

/// Broker 3 has caught up with partition 0, and broker 2 has fallen behind.
fn report() -> Proposed {
    Proposed::Plain(Command::AlterPartition(AlterPartition {
        topic: TOPIC,
        partition_id: of(0),
        leader: of(1),
        broker_epoch: of(0),
        leader_epoch: of(0),
        partition_epoch: of(1),
        isr: [1, 3].map(|id| IsrMember { broker: of(id), broker_epoch: None }).into(),
        recovering: false,
    }))
}

/// The last of `steps` keeps the promises, and breaks `rule` if `forge` changes its result.
#[track_caller]
fn assert_caught(steps: &[Proposed], rule: &str, forge: impl FnOnce(&mut Model)) {
    let (mut before, mut after) = (Model::default(), draining());
    for step in steps {
        before = after.clone();
        apply(&mut after, step.clone());
    }
    forge(&mut after);
    let mut promises = before.promises.clone().unwrap();
    let broken = promises.check(&before, steps.last().unwrap(), &after).unwrap_err();
    assert!(broken.contains(rule), "{broken}");
}

fn set(resource: ConfigResource, name: &str, value: Option<&str>) -> impl FnOnce(&mut Model) {
    let values = vec![(name.to_owned(), value.map(str::to_owned))];
    move |model| model.set_configs(&resource, values, Route::Http)
}

fn begin_second_move(model: &mut Model) {
    model.partitions[1].aim(vec![3, 2]);
}

#[test]
fn a_completion_or_an_undo_below_the_minimum_is_caught() {
    let steps = [advance(&[0]), report(), steer(JobAction::Cancel)];
    assert_caught(&steps[..2], "below its minimum", |it| it.partitions[0].isr = vec![3]);
    assert_caught(&steps, "below its minimum", |it| it.partitions[0].isr = vec![1]);
    assert_caught(&steps, "clean leader", |it| it.partitions[0].isr = vec![2]);
}

#[test]
fn a_move_without_its_throttle_is_caught() {
    let (steps, rule) = ([advance(&[0])], "without a throttle");
    assert_caught(&steps, rule, set(topic(), LISTS[0], Some("0:1,0:3")));
    assert_caught(&steps, rule, set(topic(), LISTS[1], None));
    assert_caught(&steps, rule, set(broker(2), RATES[0], None));
    assert_caught(&steps, rule, set(broker(3), RATES[1], Some("5001")));
}

#[test]
fn a_throttle_that_stays_or_does_not_return_is_caught() {
    let steps = [advance(&[0]), steer(JobAction::Cancel)];
    assert_caught(&steps, "left behind", set(topic(), LISTS[1], Some("0:3")));
    assert_caught(&steps, "left behind", set(broker(1), RATES[0], Some("5000")));
    assert_caught(&steps, "is lost", set(broker(1), RATES[0], None));
}

#[test]
fn a_move_after_a_pause_or_a_cancel_is_caught() {
    for action in [JobAction::Pause, JobAction::Cancel] {
        assert_caught(&[steer(action), advance(&[])], "without a running job", begin_second_move);
    }
}

#[test]
fn one_move_too_many_is_caught() {
    assert_caught(&[advance(&[0, 1])], "maxMoves", begin_second_move);
}

#[test]
fn a_new_replica_on_a_cordoned_broker_is_caught() {
    let cordon = job(JobChange::Cordon { brokers: of(json!([3])), is_cordoned: true });
    assert_caught(&[cordon, advance(&[])], "cordoned", begin_second_move);
}

#[test]
fn a_job_that_ends_too_early_or_never_is_caught() {
    let mut model = draining();
    assert!(check_ended(&model).unwrap_err().contains("does not end"));
    let planned = Timestamp::from_micros(model.now);
    let content = job(JobChange::End { id: 1, failure: None, planned });
    model.apply(&Input { clock: planned, key: None, content }, &Placed::new()).unwrap();
    assert!(model.broken_promise.as_ref().unwrap().contains("before its goal"));
    assert_eq!(check_ended(&model), Ok(()));
}

#[test]
fn a_needless_failure_or_an_uneven_rebalance_is_caught() {
    let (mut model, failure) = (draining(), Some("no reason".to_owned()));
    let content = job(JobChange::End { id: 1, failure, planned: Timestamp::ZERO });
    model.apply(&Input { clock: Timestamp::ZERO, key: None, content }, &Placed::new()).unwrap();
    assert_eq!(model.broken_promise.as_deref(), Some("a job fails, but no partition is stuck"));
    assert!(check_done(&model, 1).unwrap_err().contains("reachable goal"));
    assert_eq!(check_balance(&model, 2), Ok(()));
    assert!(check_balance(&model, 3).unwrap_err().contains("uneven"));
}
