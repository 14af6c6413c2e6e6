//! Applies a sequence of commands to the metadata and to the simple model of the property tests,
//! `tests/metadata_model/pair`. After every command, the target compares the outputs, and checks
//! the invariants. It compares everything else at the end, and at steps of the kind
//! [`Step::Check`].
//!
//! The input is a sequence of steps of [`STEP_BYTES`] bytes. So when the fuzzer cuts, repeats or
//! splices bytes, it does the same with the commands. Ids, names and UUIDs come from small sets, so
//! that most steps refer to existing objects.

use yakt::metadata::BrokerStatus;

use self::pair::Pair;
use self::pair::kafka::{KINDS, jobs};
use self::pair::plan::{
    Broker, Clock, Leader, Plan, PlannedChange, PlannedLayout, PlannedPartition, Step, Wish,
};

#[path = "../../tests/metadata_model/pair/mod.rs"]
mod pair;

/// Size of a step: one byte each for the kind, the time and the idempotency key, and five
/// arguments.
pub const STEP_BYTES: usize = 8;

/// Largest number of steps in an input. Every check compares the results of all earlier steps.
const STEPS_MAX: usize = 128;

/// Number of broker ids.
const BROKERS: u8 = 5;

/// Number of topics, of topic names, and of values for epochs and producer ids.
const FEW: u8 = 8;

/// Runs the target.
///
/// # Panics
///
/// When the metadata differs from the model, or breaks an invariant.
pub fn run(data: &[u8]) {
    // A spare byte at the end selects the previous version of the machine.
    let mut pair =
        if data.len() % STEP_BYTES == 1 { Pair::of_previous_release() } else { Pair::default() };
    for bytes in data.as_chunks::<STEP_BYTES>().0.iter().take(STEPS_MAX) {
        pair.step(&step(*bytes));
    }
    pair.finish();
}

fn step([kind, when, key, a, b, c, d, e]: [u8; STEP_BYTES]) -> Step {
    if let Some(place) = kind.checked_sub(200) {
        let number = u32::from_le_bytes([a, b, c, key]).into();
        return KINDS
            .iter()
            .chain(jobs::KINDS)
            .nth(usize::from(place))
            .map_or(Step::Upgrade, |kind| Step::Kafka(kind, number));
    }
    let change = match kind % 20 {
        0 => return Step::Restore,
        1 => PlannedChange::Register {
            id: id(a),
            rack: b & 1 != 0,
            reuse_uuid: reused(c),
            session: b & 2 != 0,
        },
        2 => update(a, b, c, d),
        3 => PlannedChange::Unregister { broker: broker(a), epoch: few(b).map(u64::from) },
        4 => PlannedChange::Topic {
            name: a % FEW,
            reuse_uuid: reused(b),
            layout: layout(c, d),
            unclean: e & 1 != 0,
        },
        5 => PlannedChange::Partition(partition(a, [b, c, d, e])),
        6 => PlannedChange::Producer { broker: broker(a), id: few(b).map(u32::from) },
        7 => return Step::Check,
        8 => PlannedChange::Tick,
        9..=11 => PlannedChange::Heartbeat {
            id: id(a),
            wish: [Wish::Fence, Wish::Unfence, Wish::ShutDown][usize::from(b % 3)],
            late: c >= 224,
        },
        12 | 13 => PlannedChange::Alter {
            partition: a.into(),
            isr: (0..u32::from(BROKERS)).filter(|id| b & (1 << id) != 0).collect(),
            recovering: c & 1 != 0,
            late: d.saturating_sub(253),
        },
        14 => PlannedChange::Elect { partition: a.into(), unclean: b & 1 != 0 },
        15 => {
            PlannedChange::Reassign { partition: a.into(), replicas: (b > 0).then(|| brokers(b)) }
        }
        16 => PlannedChange::Grow {
            topic: a.into(),
            more: u32::from(b % 4),
            replicas: (c > 0).then(|| brokers(c)),
        },
        17 => PlannedChange::Delete { topic: a.into() },
        18 => PlannedChange::Config {
            topic: few(a).map(usize::from),
            config: b,
            value: few(c).map(|value| value % 3),
        },
        _ if a & 1 == 0 => PlannedChange::Block { id: id(b), late: c >= 224 },
        _ => PlannedChange::Feature { level: u16::from(b % 4), allow_downgrade: c & 1 != 0 },
    };
    let idempotency = (key >= 128).then(|| (key % 8, u64::from(key >> 6)));
    Step::Apply(Plan { clock: clock(when), idempotency, change })
}

/// Usually the clock is a little later than the last command. Sometimes the clock goes back, or
/// jumps so far ahead that the entries of the idempotency table expire.
fn clock(when: u8) -> Clock {
    match when {
        0..=191 => Clock::Ahead(u64::from(when) << 10),
        192..=223 => Clock::Behind(1 << (when - 192)),
        224..=253 => Clock::Ahead(1 << (when - 210)),
        254 => Clock::Behind(u64::MAX),
        255 => Clock::Absurd,
    }
}

fn update(who: u8, status: u8, port: u8, epoch: u8) -> PlannedChange {
    use BrokerStatus::{Alive, Closed, Fenced, Init, Unfenced};
    const STATUSES: [Option<BrokerStatus>; 6] =
        [None, Some(Fenced), Some(Unfenced), Some(Alive), Some(Closed), Some(Init)];
    PlannedChange::Update {
        broker: broker(who),
        port: few(port).map(u16::from).filter(|port| *port > 0),
        status: STATUSES[usize::from(status) % STATUSES.len()],
        epoch: few(epoch).map(u64::from),
    }
}

fn layout(kind: u8, more: u8) -> Option<PlannedLayout> {
    match kind {
        0..=63 => None,
        64..=191 => Some(PlannedLayout::Counts {
            partitions: few(kind & 0x3f).map(u32::from),
            replicas: few(more).map(u16::from),
            seed: more.into(),
        }),
        192.. => Some(PlannedLayout::Assigned(vec![brokers(more); usize::from(kind % 4)])),
    }
}

fn partition(which: u8, [replicas, isr, moving, leader]: [u8; 4]) -> PlannedPartition {
    PlannedPartition {
        topic: usize::from(which % FEW),
        id: u32::from(which >> 4),
        replicas: brokers(replicas),
        isr: (isr > 0).then(|| brokers(isr)),
        removing: if moving & 0x80 == 0 { Vec::new() } else { brokers(moving & 0x1f) },
        adding: if moving & 0x40 == 0 { Vec::new() } else { brokers(moving & 0x1f) },
        leader: match leader {
            0..=127 => Leader::Preferred,
            128..=159 => Leader::Nobody,
            160.. => Leader::Broker(broker(leader)),
        },
    }
}

/// Bits 0 to 4 select the brokers, and bit 7 repeats the first of them. Bits 5 and 6 rotate the
/// list.
fn brokers(bits: u8) -> Vec<Broker> {
    let mut ids: Vec<u8> = (0..BROKERS).filter(|id| bits & (1 << id) != 0).collect();
    if let (Some(&first), true) = (ids.first(), bits & 0x80 != 0) {
        ids.push(first);
    }
    let shift = usize::from(bits >> BROKERS & 3).min(ids.len());
    ids.rotate_left(shift);
    ids.into_iter().map(|id| Broker::Id(u32::from(id))).collect()
}

/// Selects a broker by id. If bit 6 is set, selects it by UUID instead, and the UUID may be
/// unknown.
fn broker(byte: u8) -> Broker {
    match byte & 0x40 {
        0 => Broker::Id(id(byte)),
        _ if byte & 0x3f == 0x3f => Broker::Unknown,
        _ => Broker::Nth(usize::from(byte & 0x0f)),
    }
}

fn id(byte: u8) -> u32 {
    u32::from(byte % BROKERS)
}

/// The number of an earlier object whose UUID is used again. Usually `None`.
fn reused(byte: u8) -> Option<usize> {
    (byte >= 192).then(|| usize::from(byte & 0x0f))
}

fn few(byte: u8) -> Option<u8> {
    (byte > 0).then_some(byte % FEW)
}
