//! Independent faults seldom endanger a message. A *story* is an order of events in which a wrong
//! decision of the controller loses one. Each story has a topic of its own.

use rand::RngExt;
use rand::seq::SliceRandom;
use yakt_cluster::node::NodeId;
use yakt_sim_engine::faults::{self, Loss, Planned, Schedule, Step, Target};
use yakt_sim_engine::world::rng::SeededRng;

use super::configs::{DEFAULT_RETENTION, ISR_MIN, REMOTE, RETENTION, THREADS, UNCLEAN};
use super::plan::{
    Action, Fault, TOPICS, begin, configure, create, mend, pick, produce, shuffled, start_millis,
};
use super::security::session_millis;
use super::site::BROKERS;
use crate::participants::Participants;

/// One run in this many has a restore or an import.
const RESTORE_EVERY: u32 = 2;

/// The time between the beginnings of two stories, in milliseconds.
const STORY_MILLIS: std::ops::Range<u64> = 5_000..10_000;

pub(crate) fn add(schedule: &mut Schedule, participants: Participants) {
    let (rng, end) = &mut schedule.planner(0x5702_1e51);
    let mut loss = (participants.has_rescuer && rng.random_ratio(1, RESTORE_EVERY))
        .then(|| rng.random_range(0..*end / 2));
    let (mut at, mut topic) = (start_millis(participants) + 1_000, TOPICS);
    while at + STORY_MILLIS.start < *end {
        let rescue = loss.take_if(|due| *due < at + STORY_MILLIS.start).map(|_| {
            if rng.random_ratio(2, 3) {
                faults::Fault::RestoreBackup
            } else {
                faults::Fault::Import { without: Vec::new() }
            }
        });
        if rescue.as_ref().is_some_and(|it| *it != faults::Fault::RestoreBackup) && rng.random() {
            (at, topic) = (left_out(schedule, rng, at, topic), topic + 1);
            continue;
        }
        let story = match rng.random_range(0..15) {
            _ if rescue == Some(faults::Fault::RestoreBackup) => backup(rng, topic),
            0 | 1 => missed_move(rng, topic, schedule.settings.nodes),
            // Kafka's controller accepts these configs.
            2 | 3 if !participants.has_controllers => misread_configs(rng, topic),
            4 => silent_broker(rng, topic),
            5 => longer_log(rng, topic, session_millis(participants).into()),
            6 => moved_folders(rng, topic),
            7 | 8 => power_cut(rng, topic),
            9 | 10 => lowered_minimum(rng, topic),
            11 => unfinished_job(rng, topic),
            _ => last_replica(rng, topic),
        };
        schedule.add(at, story);
        (at, topic) = (at + rng.random_range(STORY_MILLIS), topic + 1);
        schedule.faults.extend(rescue.map(|fault| Planned { at, fault }));
    }
}

/// A topic that keeps its messages, and has some.
pub(super) fn filled(topic: u32, brokers: &[i32], isr_min: &str, unclean: &str) -> Vec<Step> {
    let configs = [(RETENTION, "-1"), (UNCLEAN, unclean), (ISR_MIN, isr_min)];
    vec![create(topic, vec![brokers.to_vec()], &configs), produce(topic)]
}

/// An import leaves out the only broker with the newest metadata, and both sides get messages. Then
/// the operator imports again, or gives that metadata up. Returns the time of the story's end.
fn left_out(schedule: &mut Schedule, rng: &mut SeededRng, at: u64, topic: u32) -> u64 {
    let (brokers, lost) = (shuffled(rng), at + rng.random_range(2_000..6_000));
    let (ahead, imports_again) = (pick(rng, &brokers[..2]), rng.random_ratio(2, 3));
    let others: Vec<_> = brokers.iter().copied().filter(|id| *id != ahead).collect();
    let mut steps = filled(topic, &brokers[..2], "1", "false");
    steps.extend(others.iter().map(|id| begin(*id, Fault::Pause)));
    steps.extend([Step::Wait(600), configure(Some(topic), RETENTION, "999999999")]);
    schedule.add(at, steps);
    let import = |at, without| Planned { at, fault: faults::Fault::Import { without } };
    schedule.faults.push(import(lost, vec![ahead]));
    let question = Action::CanStop { broker: others[0] };
    schedule.add(
        lost + 1,
        vec![Step::Wait(rng.random_range(1_000..4_500)), produce(topic), question.into()],
    );
    schedule.faults.extend(imports_again.then(|| import(lost + 6_000, Vec::new())));
    let refused = if imports_again { others } else { vec![ahead] };
    schedule.add(
        lost + 7_000,
        refused.iter().flat_map(|id| [begin(*id, Fault::Wipe), mend(*id)]).collect(),
    );
    lost + 12_000
}

/// An operator asks for a stop while the other replica is silent, but not yet fenced.
fn silent_broker(rng: &mut SeededRng, topic: u32) -> Vec<Step> {
    let (brokers, fault) = (shuffled(rng), pick(rng, &[Fault::Kill, Fault::Pause]));
    let mut steps = filled(topic, &brokers[..2], "1", "false");
    steps.extend([
        begin(brokers[0], fault),
        Step::Wait(100),
        Action::CanStop { broker: brokers[1] }.into(),
        mend(brokers[0]),
    ]);
    steps
}

/// The first leader keeps the longest log, but the others acknowledge newer messages. All die, and
/// the last leader stays away. The nodes refuse a repair until its session has expired.
fn longer_log(rng: &mut SeededRng, topic: u32, session_millis: u64) -> Vec<Step> {
    let brokers = shuffled(rng);
    let [first, last, other] = [0, 1, 2].map(|place| brokers[place]);
    let mut steps = filled(topic, &brokers[..3], "2", "false");
    steps.extend([begin(first, Fault::Isolate), Action::Produce { topic, count: 3 }.into()]);
    steps.extend([begin(first, Fault::Stop), Step::Wait(1_200), produce(topic)]);
    steps.extend([
        begin(other, Fault::Kill),
        Step::Wait(500),
        begin(last, Fault::Kill),
        Step::Wait(session_millis + 500),
    ]);
    steps.extend([mend(first), mend(first), mend(other), Step::Wait(pick(rng, &[1_000, 2_000]))]);
    steps.push(
        if rng.random() { Action::Repair { broker: last } } else { Action::Elect { topic } }.into(),
    );
    steps.extend([produce(topic), mend(last)]);
    steps
}

/// The only current replica moves to its broker's other disk, and the former disk is dropped.
fn moved_folders(rng: &mut SeededRng, topic: u32) -> Vec<Step> {
    let (leader, other) = (pick(rng, &[2, 4]), pick(rng, &[1, 3]));
    let mut steps = filled(topic, &[leader, other], "1", pick(rng, &["false", "true"]));
    steps.extend([
        begin(other, Fault::Stop),
        Step::Wait(1_000),
        produce(topic),
        begin(leader, Fault::Stop),
        Step::Wait(1_200),
    ]);
    steps.extend([Fault::MoveFolders, Fault::LoseDirectory].map(|it| begin(leader, it)));
    steps.extend([
        mend(leader),
        mend(leader),
        mend(leader),
        Step::Wait(pick(rng, &[0, 1_000])),
        mend(other),
    ]);
    steps.extend([Step::Wait(2_000), Action::Elect { topic }.into(), produce(topic)]);
    steps
}

/// The followers leave the ISR. Then the leader loses data, and all return in any order.
fn last_replica(rng: &mut SeededRng, topic: u32) -> Vec<Step> {
    let mut brokers = shuffled(rng)[..pick(rng, &[2, 2, 3])].to_vec();
    let mut steps = filled(topic, &brokers, pick(rng, &["1", "2", "2", "3"]), "false");
    for follower in &brokers[1..] {
        let fault =
            pick(rng, &[Fault::Stop, Fault::Stop, Fault::Stop, Fault::Deaf, Fault::LosePower]);
        // Only a controlled shutdown need not wait for the end of the session.
        let wait = Step::Wait(if fault == Fault::Stop { 600 } else { 3_500 });
        steps.extend([begin(*follower, fault), wait, produce(topic)]);
    }
    let (leader, loss) =
        (brokers[0], pick(rng, &[Fault::LoseDisk, Fault::LoseDirectory, Fault::LosePower]));
    if loss != Fault::LosePower && rng.random() {
        steps.extend([
            begin(leader, pick(rng, &[Fault::Stop, Fault::FailDirectory])),
            Step::Wait(1_000),
        ]);
        brokers.push(leader);
    }
    steps.push(begin(leader, loss));
    brokers.shuffle(rng);
    for broker in brokers {
        steps.extend([mend(broker), Step::Wait(pick(rng, &[0, 500, 4_000]))]);
    }
    steps.push(produce(topic));
    steps
}

/// A follower leaves a full ISR. For a while, a lower minimum lets the leader commit alone. Then the
/// leader crashes, and only its log has all messages.
fn lowered_minimum(rng: &mut SeededRng, topic: u32) -> Vec<Step> {
    let brokers = shuffled(rng)[..2].to_vec();
    let mut steps = filled(topic, &brokers, "2", "false");
    steps.extend([begin(brokers[1], Fault::Stop), Step::Wait(1_000)]);
    steps.extend([
        configure(Some(topic), ISR_MIN, "1"),
        produce(topic),
        configure(Some(topic), ISR_MIN, "2"),
    ]);
    steps.extend([begin(brokers[0], Fault::Kill), mend(brokers[0]), Step::Wait(4_500)]);
    // It has registered as crashed, but is down again when the follower returns.
    steps.extend([
        begin(brokers[0], Fault::Kill),
        mend(brokers[1]),
        Step::Wait(pick(rng, &[0, 6_000, 6_000])),
    ]);
    steps.push(mend(brokers[0]));
    steps.push(produce(topic));
    steps
}

/// One target of a job never catches up. The others do, get messages, and stop. Then the operator
/// cancels the job, and the leader may lose its power.
fn unfinished_job(rng: &mut SeededRng, topic: u32) -> Vec<Step> {
    let brokers = shuffled(rng);
    let mut steps = filled(topic, &brokers[..1], "2", "false");
    steps.extend([begin(brokers[1], Fault::Isolate), Action::Replicate { topic }.into()]);
    steps.extend([Step::Wait(3_000), produce(topic)]);
    steps.extend(brokers[2..].iter().flat_map(|id| [begin(*id, Fault::Stop), Step::Wait(600)]));
    steps.extend([
        Action::CancelJob.into(),
        begin(brokers[0], pick(rng, &[Fault::LosePower, Fault::Pause])),
    ]);
    steps.extend(brokers.into_iter().map(mend));
    steps
}

/// All replicas crash, and return in any order. For a while, the nodes may be unable to ask one.
fn power_cut(rng: &mut SeededRng, topic: u32) -> Vec<Step> {
    let mut brokers = shuffled(rng)[..pick(rng, &[2, 2, 3])].to_vec();
    let unclean = pick(rng, &["false", "false", "true"]);
    let mut steps = filled(topic, &brokers, pick(rng, &["1", "2", "2"]), unclean);
    steps.extend([produce(topic), produce(topic)]);
    // Usually one log stays whole, so that a wrong choice loses something.
    let whole = rng.random_ratio(3, 4).then_some(brokers[0]);
    let crash = |id| if whole == Some(id) { Fault::Kill } else { Fault::LosePower };
    steps.extend(brokers.iter().map(|id| begin(*id, crash(*id))));
    let hidden = pick(rng, &[None, Some(brokers[0]), Some(brokers[0]), Some(brokers[1])]);
    steps.extend(hidden.map(|id| begin(id, pick(rng, &[Fault::Forbid, Fault::Refusing]))));
    steps.push(Step::Wait(pick(rng, &[0, 4_000])));
    brokers.shuffle(rng);
    for broker in &brokers {
        steps.extend([mend(*broker), Step::Wait(pick(rng, &[0, 0, 5_000]))]);
    }
    // The best log is lost after its broker has answered, while the nodes wait for the hidden one.
    if let Some(id) = whole.filter(|id| hidden.is_some_and(|it| it != *id)) {
        steps.extend([Step::Wait(4_000), begin(id, Fault::LoseDisk), Step::Wait(500), mend(id)]);
    }
    // The longer time outlasts the wait for a broker that opens its port.
    steps.extend(
        hidden
            .into_iter()
            .flat_map(|id| [Step::Wait(pick(rng, &[3_000, 16_000, 16_000])), mend(id)]),
    );
    steps.push(produce(topic));
    steps
}

/// A paused leader loses its replica. Before it continues, the nodes take snapshots and restart.
fn missed_move(rng: &mut SeededRng, topic: u32, nodes: NodeId) -> Vec<Step> {
    let brokers = shuffled(rng)[..2].to_vec();
    let (leader, replicas) = (brokers[0], Some(vec![brokers[1]]));
    let mut steps = vec![
        create(topic, vec![brokers], &[(RETENTION, "-1")]),
        produce(topic),
        begin(leader, Fault::Pause),
        // Its last fetch must end first. The longer wait also ends its session.
        Step::Wait(pick(rng, &[600, 3_500])),
        Action::Move { topic, partition: 0, replicas }.into(),
    ];
    let snapshots = (1..=nodes).map(|id| faults::Fault::Snapshot { target: Target::Node(id) });
    let loss = pick(rng, &[Loss::Nothing, Loss::Unsynced, Loss::Torn]);
    let restart = faults::Fault::CrashMany { first: 1, count: nodes, loss, down: 100 };
    // The story does not wait for the clients that write during the power loss.
    steps.extend(snapshots.chain([faults::Fault::Meanwhile(Box::new(restart))]).map(Step::Nodes));
    steps.extend([Step::Wait(1_500), mend(leader), Step::Wait(2_500), produce(topic)]);
    steps
}

/// A topic is to keep its messages, but a broker could misread that after its restart.
fn misread_configs(rng: &mut SeededRng, topic: u32) -> Vec<Step> {
    let broker = rng.random_range(1..=BROKERS);
    let create = |configs| create(topic, vec![vec![broker]], configs);
    let mut steps = match rng.random_range(0..3) {
        0 => vec![create(&[(RETENTION, "1000")]), Action::Delete { topic }.into(), create(&[])],
        1 => vec![
            create(&[]),
            configure(None, DEFAULT_RETENTION, "-1"),
            configure(None, THREADS, "32"),
        ],
        _ => vec![
            create(&[]),
            configure(Some(topic), REMOTE, "true"),
            configure(Some(topic), RETENTION, "-1"),
        ],
    };
    steps.extend([
        produce(topic),
        begin(broker, Fault::Stop),
        mend(broker),
        Step::Wait(3_000),
        produce(topic),
    ]);
    steps
}

/// A replica falls behind, before or after a backup. A restore follows.
fn backup(rng: &mut SeededRng, topic: u32) -> Vec<Step> {
    let brokers = shuffled(rng)[..pick(rng, &[2, 3])].to_vec();
    let behind = pick(rng, &brokers);
    // With the highest minimum, the backup may have an eligible leader replica.
    let isr_min = pick(rng, &["1", "2", "3"][..brokers.len()]);
    let mut steps = filled(topic, &brokers, isr_min, pick(rng, &["true", "true", "false"]));
    steps.extend([begin(behind, Fault::Stop), Step::Wait(1_000), produce(topic)]);
    steps.insert(rng.random_range(2..=steps.len()), Step::Backup);
    steps
}
