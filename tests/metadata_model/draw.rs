//! Generates random sequences of commands. They use few names, so that commands often concern the
//! same objects.

use proptest::prelude::*;
use yakt::metadata::BrokerStatus;

use crate::pair::kafka::{KINDS, jobs};
use crate::pair::plan::{
    Broker, Clock, Leader, Plan, PlannedChange, PlannedLayout, PlannedPartition, Step, Wish,
};

pub(crate) fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        20 => plan().prop_map(Step::Apply),
        1 => Just(Step::Check),
        1 => Just(Step::Restore),
    ];
    // Most cases start with a small cluster. Otherwise most commands would name unknown objects.
    let settled = prop::bool::weighted(0.9);
    (settled, prop::collection::vec(step, 1..35)).prop_map(|(settled, steps)| {
        if settled { small_cluster().chain(steps).collect() } else { steps }
    })
}

/// Steps in Kafka mode. Each case draws its own mix of kinds, so that rare orders occur.
pub(crate) fn kafka_steps() -> impl Strategy<Value = Vec<Step>> {
    let beginning = [
        "found", "enable", "voter", "register", "register", "register", "unfence", "unfence",
        "unfence", "create", "create",
    ];
    let of_kind = |kind| any::<u64>().no_shrink().prop_map(move |number| Step::Kafka(kind, number));
    let mix = prop::collection::vec(prop::sample::select(KINDS), 3..12).no_shrink();
    let rest = mix.prop_flat_map(|mut kinds| {
        kinds.extend(["fence", "register", "unfence", "isr"]);
        let own = (prop::sample::select(kinds), any::<u64>()).no_shrink();
        let step = prop_oneof![
            80 => own.prop_map(|(kind, number)| Step::Kafka(kind, number)),
            6 => plan().prop_map(Step::Apply),
            2 => Just(Step::Restore),
            1 => Just(Step::Upgrade),
        ];
        prop::collection::vec(step, 0..100)
    });
    (beginning.map(of_kind), rest).prop_map(|(first, rest)| first.into_iter().chain(rest).collect())
}

/// Steps in either mode. Commands about jobs come between the others.
pub(crate) fn job_steps() -> impl Strategy<Value = Vec<Step>> {
    let own = (prop::sample::select(jobs::KINDS), any::<u64>()).no_shrink();
    let own = prop::collection::vec(own.prop_map(|(kind, number)| Step::Kafka(kind, number)), 0..5);
    let others = prop_oneof![steps(), kafka_steps()];
    (others, prop::collection::vec(own, 40)).prop_map(|(others, own)| {
        others.into_iter().zip(own).flat_map(|(other, own)| [vec![other], own].concat()).collect()
    })
}

fn small_cluster() -> impl Iterator<Item = Step> {
    let broker = |id| PlannedChange::Register { id, rack: false, reuse_uuid: None, session: false };
    let layout = PlannedLayout::Counts { partitions: Some(2), replicas: Some(2), seed: 0 };
    let topic =
        |name, layout| PlannedChange::Topic { name, reuse_uuid: None, layout, unclean: false };
    let changes = [broker(0), broker(1), broker(2), topic(0, None), topic(3, Some(layout))];
    let plan = |change| Plan { clock: Clock::Ahead(1_000_000), idempotency: None, change };
    changes.into_iter().map(move |change| Step::Apply(plan(change)))
}

fn plan() -> impl Strategy<Value = Plan> {
    let key = prop::option::weighted(0.2, (0..4_u8, prop_oneof![3 => Just(0), 1 => Just(1_u64)]));
    (clock(), key, change()).prop_map(|(clock, idempotency, change)| Plan {
        clock,
        idempotency,
        change,
    })
}

fn clock() -> impl Strategy<Value = Clock> {
    const WINDOW: u64 = 600_000_000;
    prop_oneof![
        16 => (0..5_000_000_u64).prop_map(Clock::Ahead),
        4 => prop::sample::select(vec![1, 0, WINDOW / 2, WINDOW - 1, WINDOW, WINDOW + 1])
            .prop_map(Clock::Ahead),
        1 => Just(Clock::Ahead(WINDOW * 7)),
        3 => (0..WINDOW * 2).prop_map(Clock::Behind),
        1 => prop::bool::weighted(0.1)
            .prop_map(|absurd| if absurd { Clock::Absurd } else { Clock::Behind(u64::MAX) }),
    ]
}

fn broker() -> impl Strategy<Value = Broker> {
    prop_oneof![
        12 => (0..4_u32).prop_map(Broker::Id),
        6 => (0..8_usize).prop_map(Broker::Nth),
        1 => Just(Broker::Unknown),
    ]
}

fn brokers() -> impl Strategy<Value = Vec<Broker>> {
    // The brokers are usually distinct, so that most partitions are created. Sometimes they are
    // arbitrary.
    prop_oneof![
        6 => prop::sample::subsequence(vec![0, 1, 2_u32], 0..=3).prop_shuffle()
            .prop_map(|ids| ids.into_iter().map(Broker::Id).collect()),
        1 => prop::collection::vec(broker(), 0..4),
    ]
}

fn few_brokers() -> impl Strategy<Value = Vec<Broker>> {
    prop_oneof![6 => Just(vec![]), 1 => prop::collection::vec(broker(), 1..3)]
}

fn status() -> impl Strategy<Value = BrokerStatus> {
    use BrokerStatus::{Alive, Closed, Fenced, Init, Unfenced};
    prop_oneof![
        1 => Just(Init),
        12 => Just(Fenced),
        6 => Just(Unfenced),
        6 => Just(Alive),
        2 => Just(Closed),
    ]
}

fn change() -> impl Strategy<Value = PlannedChange> {
    prop_oneof![3 => original(), 2 => living()]
}

/// The basic commands: ticks, changes to broker registrations, and the creation of topics,
/// partitions and producers.
fn original() -> impl Strategy<Value = PlannedChange> {
    let epoch = || prop::option::weighted(0.2, 0..4_u64);
    let reuse = || prop::option::weighted(0.08, 0..6_usize);
    let session = || prop::bool::weighted(0.3);
    prop_oneof![
        1 => Just(PlannedChange::Tick),
        5 => (0..4_u32, any::<bool>(), reuse(), session()).prop_map(
            |(id, rack, reuse_uuid, session)| {
                PlannedChange::Register { id, rack, reuse_uuid, session }
            }
        ),
        8 => (broker(), prop::option::weighted(0.3, 1..=3_u16),
              prop::option::weighted(0.8, status()), epoch())
            .prop_map(|(broker, port, status, epoch)| {
                PlannedChange::Update { broker, port, status, epoch }
            }),
        3 => (broker(), epoch())
            .prop_map(|(broker, epoch)| PlannedChange::Unregister { broker, epoch }),
        3 => (0..4_u8, reuse(), prop::option::of(layout()), prop::bool::weighted(0.1)).prop_map(
            |(name, reuse_uuid, layout, unclean)| {
                PlannedChange::Topic { name, reuse_uuid, layout, unclean }
            }
        ),
        9 => partition().prop_map(PlannedChange::Partition),
        3 => (broker(), prop::option::weighted(0.5, 0..4_u32))
            .prop_map(|(broker, id)| PlannedChange::Producer { broker, id }),
    ]
}

/// The remaining commands, such as heartbeats, ISR changes, elections, reassignments and config
/// changes.
fn living() -> impl Strategy<Value = PlannedChange> {
    let late = || prop::bool::weighted(0.1);
    let wish = prop::sample::select(vec![Wish::Fence, Wish::Unfence, Wish::ShutDown]);
    // 0 stands for the leader.
    let isr = prop::sample::subsequence(vec![0, 1, 2, 3_u32], 0..=3).prop_shuffle();
    let wrong = prop_oneof![10 => Just(0), 1 => Just(1), 1 => Just(2_u8)];
    prop_oneof![
        8 => (0..4_u32, wish, late())
            .prop_map(|(id, wish, late)| PlannedChange::Heartbeat { id, wish, late }),
        8 => (0..8_usize, isr, prop::bool::weighted(0.2), wrong).prop_map(
            |(partition, isr, recovering, late)| {
                PlannedChange::Alter { partition, isr, recovering, late }
            }
        ),
        4 => (0..8_usize, any::<bool>())
            .prop_map(|(partition, unclean)| PlannedChange::Elect { partition, unclean }),
        4 => (0..8_usize, prop::option::weighted(0.8, brokers()))
            .prop_map(|(partition, replicas)| PlannedChange::Reassign { partition, replicas }),
        2 => (0..3_usize, 0..3_u32, prop::option::weighted(0.3, brokers()))
            .prop_map(|(topic, more, replicas)| PlannedChange::Grow { topic, more, replicas }),
        1 => (0..3_usize).prop_map(|topic| PlannedChange::Delete { topic }),
        1 => (0..4_u32, late()).prop_map(|(id, late)| PlannedChange::Block { id, late }),
        2 => (prop::option::of(0..4_usize), 0..4_u8, prop::option::weighted(0.8, 0..3_u8))
            .prop_map(|(topic, config, value)| PlannedChange::Config { topic, config, value }),
        1 => (0..4_u16, any::<bool>())
            .prop_map(|(level, allow_downgrade)| PlannedChange::Feature { level, allow_downgrade }),
    ]
}

fn layout() -> impl Strategy<Value = PlannedLayout> {
    let counts = (prop::option::of(0..4_u32), prop::option::of(0..4_u16), any::<u64>());
    prop_oneof![
        3 => counts.prop_map(|(partitions, replicas, seed)| {
            PlannedLayout::Counts { partitions, replicas, seed }
        }),
        1 => prop::collection::vec(brokers(), 0..3).prop_map(PlannedLayout::Assigned),
    ]
}

fn partition() -> impl Strategy<Value = PlannedPartition> {
    let leader = prop_oneof![
        6 => Just(Leader::Preferred),
        1 => Just(Leader::Nobody),
        2 => broker().prop_map(Leader::Broker),
    ];
    let isr = prop::option::weighted(0.3, brokers());
    (0..3_usize, 0..6_u32, brokers(), isr, few_brokers(), few_brokers(), leader).prop_map(
        |(topic, id, replicas, isr, removing, adding, leader)| PlannedPartition {
            topic,
            id,
            replicas,
            isr,
            removing,
            adding,
            leader,
        },
    )
}
