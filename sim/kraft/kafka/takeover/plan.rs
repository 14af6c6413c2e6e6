//! The operator's commands and the faults of Kafka's replicas, generated from the seed.
//!
//! A switch takes milliseconds, so independent faults seldom meet one. Most switches therefore come
//! with faults that wait for one of their moments.

use rand::RngExt;
use serde::{Deserialize, Serialize};
use serde_json::json;
use yakt_sim_engine::faults::draw::Theme;
use yakt_sim_engine::faults::{self, Cut, Loss, Schedule, Step, Target};
use yakt_sim_engine::load::operation::{LEADER, Operation};
use yakt_sim_engine::load::{Clients, Demand};
use yakt_sim_engine::world::rng::{SeededRng, spread};

use super::super::configs::{ISR_MIN, UNCLEAN};
use super::super::kraft::Object;
use super::super::plan::{
    self as brokers, Fault, START_MILLIS, TOPICS, begin, configure, mend, pick, produce, shuffled,
};
use super::super::site::Moment;
use super::super::stories::filled;

/// The time between two commands of the operator, in milliseconds.
const COMMAND_MILLIS: std::ops::Range<u64> = 2_000..9_000;

/// Longest time that a fault lasts, in milliseconds. It outlasts a broker's session.
const FAULT_MILLIS_MAX: u64 = 12_000;

/// Largest number of independent faults of nodes.
const NODE_FAULTS_MAX: usize = 8;

/// The largest generated cut. It needs five seals. A written schedule can have any size.
const CUT_RECORDS_MAX: u64 = 100_000;

/// A topic that no story has.
const TYPED_TOPIC: u32 = 1_000;

/// One change. The replica with this number names the leader, which may be a deposed one.
#[derive(Serialize, Deserialize)]
pub(super) struct Write {
    pub(super) via: usize,
}

/// A step of a schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(in super::super) enum Action {
    /// The operator takes over, hands back or thaws, whichever the phase allows.
    Switch,
    /// Like `Switch`, but a handback names at most this number of controllers.
    SwitchTo(usize),
    /// Like `Switch`, but the operator insists on this direction, and waits for the result.
    TakeOver,
    HandBack,
    Freeze,
    /// Like `Freeze`. Then Kafka's controllers start on the export.
    Export,
    /// Kafka's leader creates this object of a user, or removes it.
    Toggle(Object, String),
    /// Kafka's leader stores a config of a topic as a person has typed it: the name, and the value.
    Type(u32, String, String),
    /// From now on, the operator sends idempotency keys, and repeats earlier steps.
    UseKeys,
    /// Waits a few seconds at most. The replica that reaches the moment becomes the *witness*.
    Await(Moment),
    /// The next step does not wait for the end of this fault.
    Break {
        victims: Victims,
        fault: Fault,
        millis: u64,
    },
    /// A controller loses power. It stays down after the faults, unless its quorum needs it.
    Bury(Victims),
    /// The replicas replace their committed records by a snapshot.
    Compact(Victims),
    /// Kafka's leader appends this number of records at the same time.
    Burst(usize),
    /// From now on, no broker may be fenced. Only written schedules promise that.
    Guard,
    /// Kafka's leader opens a transaction.
    Transact,
    /// Changes that are `gap` milliseconds apart, so that a switch meets uncommitted records.
    Rush {
        via: usize,
        gap: u64,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(in super::super) enum Victims {
    /// The controllers count from 0, and the brokers 1 and 2 follow. Larger numbers wrap around.
    Replica(usize),
    Leader,
    Witness,
    /// The controllers except the witness.
    Others,
    Controllers,
}

impl From<Action> for Step {
    fn from(action: Action) -> Self {
        Self::Service(json!(action))
    }
}

/// Generates the schedule of the nodes. Heartbeats cause most of a run's cost, and
/// a takeover begins only while all nodes run. So it has fewer heartbeats and faults.
pub(crate) fn schedule(theme: Theme, service: &dyn Clients, seed: u64) -> Schedule {
    let rng = &mut SeededRng::new(seed);
    let nodes = [1, 2, 3, 3, 3, 3, 3, 5][rng.random_range(0..8)];
    let mut schedule = Theme { nodes, ..theme }.draw(service, seed);
    let Schedule { settings, faults, .. } = &mut schedule;
    let longest = theme.duration.1.as_secs() * 1_000 + 5_000;
    settings.heartbeat_millis = settings.heartbeat_millis.max(100);
    settings.duration_millis = settings.duration_millis.min(longest);
    faults.retain(|planned| planned.at < settings.duration_millis);
    while faults.len() > NODE_FAULTS_MAX {
        faults.remove(rng.random_range(0..faults.len()));
    }
    schedule
}

pub(crate) fn draw_writer(rng: &mut SeededRng, demand: &Demand<'_>) -> Vec<Operation> {
    let gap = 2_000 * demand.duration / demand.operations_max as u64;
    let write =
        |_| Operation::new(rng.random_range(0..gap), LEADER, &Write { via: draw_replica(rng) });
    (0..demand.operations_max).map(write).collect()
}

/// Adds the work of Kafka's administrators.
pub(crate) fn add_objects(schedule: &mut Schedule) {
    use Object::{Acl, Controller, GroupConfig, Password, Quota, Token, User};
    let (rng, end) = &mut schedule.planner(0x7a4e_0fe3);
    for _ in 0..*end / 5_000 {
        let (name, value) = pick(
            rng,
            &[
                (ISR_MIN, "1 "),
                (ISR_MIN, " 2"),
                (ISR_MIN, "+2"),
                (UNCLEAN, "True"),
                (UNCLEAN, "FALSE "),
            ],
        );
        let step = Action::Type(rng.random_range(0..TOPICS), name.to_owned(), value.to_owned());
        schedule.add(spread(rng, START_MILLIS, *end), vec![step.into()]);
    }
    for _ in 0..*end / 1_000 {
        let object = pick(rng, &[Acl, Acl, Quota, User, Token, GroupConfig, Password, Controller]);
        let step = Action::Toggle(object, pick(rng, &["alice", "guest"]).to_owned());
        schedule.add(spread(rng, START_MILLIS / 2, *end), vec![step.into()]);
    }
}

pub(crate) fn add_round_trip(schedule: &mut Schedule) {
    let (rng, end) = &mut schedule.planner(0x7a4e_0fe4);
    let (ids, back) =
        (shuffled(rng), if rng.random_ratio(1, 4) { Action::Export } else { Action::HandBack });
    let mut steps = filled(TYPED_TOPIC, &ids[2..], "1", "false");
    steps.extend([
        configure(None, ISR_MIN, "2"),
        Action::Type(TYPED_TOPIC, ISR_MIN.to_owned(), "1 ".to_owned()).into(),
    ]);
    steps.extend([Action::Toggle(Object::Acl, "bob".to_owned()).into(), Action::TakeOver.into()]);
    // With the default in place of the topic's minimum, the first replica to stop would stay eligible.
    steps.extend(
        ids[2..]
            .iter()
            .flat_map(|id| [begin(*id, Fault::Stop), Step::Wait(1_200), produce(TYPED_TOPIC)]),
    );
    steps.extend([mend(ids[2]), Step::Wait(1_500), mend(ids[3])]);
    steps.extend([
        produce(0),
        brokers::Action::Drain { broker: ids[0] }.into(),
        Step::Wait(spread(rng, 100, 8_000)),
    ]);
    steps.extend([
        begin(ids[1], Fault::LoseDisk),
        mend(ids[1]),
        Step::Wait(rng.random_range(5_000..20_000)),
    ]);
    steps.extend([produce(0), back.into(), produce(0)]);
    schedule.add(START_MILLIS + rng.random_range(2_000..*end / 3), steps);
}

pub(crate) fn add_switches(schedule: &mut Schedule) {
    let ((ref mut rng, end), nodes) = (schedule.planner(0x7a4e_0fe2), schedule.settings.nodes);
    let mut add = |at, steps| schedule.add(at, steps);
    for _ in 0..end / spread(rng, 3_000, 30_000) {
        let any = Victims::Replica(draw_replica(rng));
        let victims = pick(rng, &[any, any, any, Victims::Leader]);
        add(rng.random_range(0..end), vec![draw_fault(rng, victims)]);
        add(
            rng.random_range(0..end),
            vec![Action::Compact(pick(rng, &[any, Victims::Controllers])).into()],
        );
    }
    let mut at = START_MILLIS;
    while at < end {
        if rng.random_ratio(1, 4) {
            add(at, vec![Action::Transact.into()]);
        }
        if rng.random_ratio(1, 3) {
            add(at, draw_burst(rng));
        }
        if rng.random_ratio(1, 6) {
            add(at - 3_000, draw_lag(rng));
        }
        for _ in 0..pick(rng, &[0, 1, 1, 2]) {
            add(at, draw_ambush(rng, nodes));
        }
        let command = match rng.random_range(0..10) {
            0 if at.is_multiple_of(2) => Action::Export,
            0 => Action::Freeze,
            1 => Action::SwitchTo(pick(rng, &[1, 2, 3, 5])),
            _ => Action::Switch,
        };
        add(at, vec![command.into()]);
        if rng.random() {
            add(at, vec![Action::Rush { via: draw_replica(rng), gap: spread(rng, 1, 20) }.into()]);
        }
        at += rng.random_range(COMMAND_MILLIS);
    }
    if rng.random() {
        add(0, vec![Action::UseKeys.into()]);
    }
    if rng.random_ratio(1, 3) {
        add(spread(rng, START_MILLIS / 2, end), draw_cut(rng));
    }
    if rng.random_ratio(1, 3) {
        // A one-way firewall, up to the end of the faults.
        let (victims, fault) = (
            Victims::Replica(draw_replica(rng)),
            pick(rng, &[Fault::Refused, Fault::Refused, Fault::Refusing]),
        );
        let at = spread(rng, START_MILLIS / 2, end);
        add(at, vec![Action::Break { victims, fault, millis: end - at }.into()]);
    }
}

/// The number of a replica. Each is equally likely among three, five or seven.
pub(super) fn draw_replica(rng: &mut SeededRng) -> usize {
    rng.random_range(0..3 * 5 * 7)
}

/// Most faults outlast Kafka's fetch timeout.
fn draw_length(rng: &mut SeededRng) -> u64 {
    let shortest = pick(rng, &[200, 2_000]);
    spread(rng, shortest, FAULT_MILLIS_MAX)
}

fn draw_fault(rng: &mut SeededRng, victims: Victims) -> Step {
    use Fault::{Cut, Deaf, Isolate, Kill, LosePower, Pause, Refused, Refusing, Slow};
    let fault = pick(
        rng,
        &[Kill, Kill, LosePower, Pause, Cut, Cut, Deaf, Refused, Refused, Refusing, Isolate, Slow],
    );
    Action::Break { victims, fault, millis: draw_length(rng) }.into()
}

/// Kafka's leader appends records that the winner of the election lacks, and may learn that late.
fn draw_burst(rng: &mut SeededRng) -> Vec<Step> {
    let mut steps = vec![
        Action::Await(Moment::Vote).into(),
        Action::Burst(pick(rng, &[3, 8, 200, 9_000, 12_000])).into(),
    ];
    if rng.random() {
        steps.push(draw_fault(rng, Victims::Leader));
    }
    steps
}

/// Kafka's next leader cuts a burst off the log of this one, and perhaps off those of the brokers. They
/// then overlook a seal of that length.
fn draw_cut(rng: &mut SeededRng) -> Vec<Step> {
    let fault = pick(rng, &[Fault::Isolate, Fault::Split]);
    let count = spread(rng, 5_000, CUT_RECORDS_MAX).try_into().unwrap_or_default();
    vec![
        Action::Break { victims: Victims::Leader, fault, millis: rng.random_range(3_500..6_000) }
            .into(),
        Action::Burst(count).into(),
    ]
}

/// One replica falls behind, and the shadow needs a snapshot. So YAKt lacks that replica's records.
fn draw_lag(rng: &mut SeededRng) -> Vec<Step> {
    let any = Victims::Replica(draw_replica(rng));
    let (victims, millis) =
        (pick(rng, &[any, any, Victims::Leader]), rng.random_range(3_000..8_000));
    vec![
        Action::Break { victims, fault: Fault::Isolate, millis }.into(),
        Action::Break { victims: Victims::Controllers, fault: Fault::Deaf, millis: 1_400 }.into(),
        Step::Wait(1_300),
        Action::Compact(Victims::Controllers).into(),
    ]
}

/// Faults of either side, or of both, at a moment of the next switch.
fn draw_ambush(rng: &mut SeededRng, nodes: u64) -> Vec<Step> {
    use Moment::{Announcement, Decision, Record, Vote};
    let mut steps = vec![match rng.random_range(0..6) {
        0 => Step::Wait(spread(rng, 2, 200)),
        _ => Action::Await(pick(
            rng,
            &[Vote, Announcement, Announcement, Record, Record, Record, Decision],
        ))
        .into(),
    }];
    let (target, length, sides) = (Target::Leader, draw_length(rng), rng.random_range(0..3));
    if sides != 0 {
        let any = Victims::Replica(draw_replica(rng));
        let victims = pick(
            rng,
            &[Victims::Witness, Victims::Others, Victims::Others, Victims::Controllers, any],
        );
        steps.push(draw_fault(rng, victims));
    }
    if rng.random_ratio(1, 25) {
        steps.push(Action::Bury(pick(rng, &[Victims::Witness, Victims::Others])).into());
    }
    if sides != 1 {
        if rng.random_ratio(1, 3) {
            steps.push(Step::Wait(spread(rng, 1, 2_000)));
        }
        steps.push(Step::Nodes(match rng.random_range(0..7) {
            0 | 1 => faults::Fault::Kill { target, down: length },
            2 => faults::Fault::Crash { target, loss: Loss::Torn, down: length },
            3 => faults::Fault::Pause { target, length },
            4 => faults::Fault::Cut { target, cut: Cut::Alone, length },
            5 if nodes > 2 => faults::Fault::Remove { target, away: length, wiped: rng.random() },
            _ => faults::Fault::CrashMany {
                first: 1,
                count: nodes,
                loss: Loss::Unsynced,
                down: length,
            },
        }));
    }
    steps
}
