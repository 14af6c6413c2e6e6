//! Rare operations: other forms of the usual requests, status requests, keys that are used twice,
//! and the rarer bad requests.
//!
//! The usual operations are generated first. Their hash seeds a separate generator for the rare
//! operations. Editing this module therefore does not change the usual operations of a seed.

use rand::RngExt;
use yakt_sim_engine::world::rng::SeededRng;

use super::bad;
use super::plan::{Action, Form, Look, Operation, Placement, Shape};

/// On average, one operation in this many is sent in an alternative `Form`, where one exists.
const OTHERWISE_EVERY: u32 = 5;

/// One in this many operations is followed by a rare operation.
const EXTRA_EVERY: u32 = 30;

impl Shape {
    /// The operations of each client.
    #[must_use]
    pub fn draw(&self, rng: &mut SeededRng) -> Vec<Vec<Operation>> {
        let draw = |client| add(self, self.draw_client(client, rng));
        (0..self.clients).map(draw).collect()
    }
}

/// Varies `operations`, and inserts rare ones.
fn add(shape: &Shape, operations: Vec<Operation>) -> Vec<Operation> {
    // FNV-1a over words of 64 bits.
    let mix = |seed: u64, word: u64| (seed ^ word).wrapping_mul(0x100_0000_01b3);
    let words = operations.iter().flat_map(|operation| [operation.pause, operation.node]);
    let mut rng = SeededRng::new(words.fold(0xcbf2_9ce4_8422_2325, mix));
    let mut varied = Vec::with_capacity(operations.len());
    for mut operation in operations {
        operation.action = vary(shape, operation.action, &mut rng);
        operation.once = operation.keyed && rng.random_range(0..ONCE_EVERY) == 0;
        let extra = draw_extra(shape, &operation, &mut rng);
        varied.push(operation);
        varied.extend(extra);
    }
    varied
}

/// One in this many keyed writes is sent only once.
const ONCE_EVERY: u32 = 6;

/// Returns `action` unchanged, with fields that are usually omitted, or in another form.
fn vary(shape: &Shape, action: Action, rng: &mut SeededRng) -> Action {
    if matches!(action, Action::Bad(_)) {
        return Action::Bad(rng.random_range(0..bad::KINDS));
    }
    let action = if rng.random_bool(0.4) { widen(shape, action, rng) } else { action };
    if rng.random_range(0..OTHERWISE_EVERY) != 0 {
        return action;
    }
    let forms: &[Form] = match &action {
        Action::UpdateBroker { .. } | Action::Alter { .. } => &[
            Form::Method,
            Form::Method,
            Form::Uuid,
            Form::Uuid,
            Form::InternalUuid,
            Form::Envelope,
            Form::Text,
            Form::Nulls,
            Form::Whole,
        ],
        Action::CloseBroker(_) => &[Form::Method, Form::Uuid],
        Action::ReadBroker(_) => &[Form::Uuid, Form::Uuid, Form::Defaults],
        Action::RegisterProducer(_)
        | Action::ProduceAs { .. }
        | Action::CreatePartition { .. }
        | Action::Place(_) => &[Form::Uuid, Form::Envelope, Form::Nulls, Form::Whole],
        Action::RegisterBroker { .. } | Action::Enlist { .. } => {
            &[Form::Envelope, Form::Text, Form::Nulls, Form::Whole]
        }
        Action::CreateTopic(_) => &[Form::Envelope, Form::Envelope, Form::Whole],
        Action::Repeat(_) => &[Form::Method],
        Action::ActiveBrokers | Action::ReadTopic(_) => &[Form::Defaults],
        Action::Poll { .. } => &[Form::Gzip, Form::Zstd, Form::Defaults, Form::Foreign],
        _ => return action,
    };
    let form = forms[rng.random_range(0..forms.len())];
    let action = Action::Otherwise(form, Box::new(action));
    // The alternative HTTP method can be combined with every other form.
    let has_method = forms.contains(&Form::Method) && form != Form::Method;
    if has_method && rng.random_bool(0.4) {
        return Action::Otherwise(Form::Method, Box::new(action));
    }
    action
}

/// Adds fields to `action` that are usually omitted.
fn widen(shape: &Shape, action: Action, rng: &mut SeededRng) -> Action {
    match action {
        Action::RegisterBroker { broker, port } => Action::Enlist {
            broker,
            port,
            host: rng.random_range(0..4),
            rack: rng.random_bool(0.7).then(|| rng.random_range(0..4)),
            protocol: rng.random_bool(0.7).then(|| rng.random_range(0..3)),
        },
        Action::UpdateBroker { broker, guarded, .. } => Action::Alter {
            broker,
            host: rng.random_bool(0.4).then(|| rng.random_range(0..4)),
            protocol: rng.random_bool(0.4).then(|| rng.random_range(0..3)),
            // Most changes are to FENCED, UNFENCED or ALIVE. INIT is refused, and CLOSED is final.
            status: rng
                .random_bool(0.7)
                .then(|| [1, 1, 1, 2, 2, 2, 3, 3, 3, 0, 4][rng.random_range(0..11)]),
            guarded,
        },
        Action::RegisterProducer(broker) => {
            Action::ProduceAs { broker, producer: rng.random_range(0..PRODUCERS) }
        }
        Action::CreatePartition { topic, number, replicas } => {
            Action::Place(Box::new(placement(shape.brokers, (topic, number), replicas, rng)))
        }
        action => action,
    }
}

/// Number of producer ids that clients choose from. The range is small, so that these ids sometimes
/// collide with server-assigned ids.
const PRODUCERS: u32 = 48;

/// One in this many placements contradicts itself.
const ABSURD_EVERY: u32 = 8;

/// Chooses a partition's replicas, ISR and leader among the broker ids 1 to `brokers`. Most
/// placements are valid.
fn placement(
    brokers: u32,
    (topic, number): (u32, u32),
    mut replicas: Vec<u32>,
    rng: &mut SeededRng,
) -> Placement {
    // Adds a random number of brokers, in random order.
    let first = rng.random_range(1..=brokers);
    for step in 0..rng.random_range(0..=brokers) {
        let broker = (first + step - 1) % brokers + 1;
        if !replicas.contains(&broker) {
            replicas.insert(rng.random_range(0..=replicas.len()), broker);
        }
    }
    let some = |rng: &mut SeededRng, chance: f64| {
        let chosen = || replicas.iter().copied();
        rng.random_bool(chance)
            .then(|| chosen().filter(|_| rng.random_bool(0.6)).collect::<Vec<u32>>())
    };
    let isr = some(rng, 0.6);
    let (removing, adding) = (some(rng, 0.5), some(rng, 0.5));
    let leader = rng.random_bool(0.5).then(|| {
        let in_sync = isr.as_ref().unwrap_or(&replicas);
        // Some requests ask for a partition without a leader.
        let place = rng.random_range(0..=in_sync.len());
        in_sync.get(place).copied().unwrap_or(0)
    });
    let mut placement = Placement { topic, number, replicas, isr, removing, adding, leader };
    if rng.random_range(0..ABSURD_EVERY) == 0 {
        spoil(&mut placement, brokers, rng);
    }
    placement
}

/// Makes `placement` contradict itself.
fn spoil(placement: &mut Placement, brokers: u32, rng: &mut SeededRng) {
    let stranger = brokers + 1;
    let first = placement.replicas.first().copied().unwrap_or(1);
    match rng.random_range(0..6) {
        0 => placement.replicas.push(first),
        1 => placement.isr = Some(vec![first, first]),
        2 => placement.adding = Some(vec![first, first]),
        3 => placement.removing = Some(vec![first, first]),
        4 => placement.leader = Some(stranger),
        _ => {
            placement.isr = Some(Vec::new());
            placement.leader = Some(first);
        }
    }
}

fn draw_extra(shape: &Shape, before: &Operation, rng: &mut SeededRng) -> Option<Operation> {
    if rng.random_range(0..EXTRA_EVERY) != 0 {
        return None;
    }
    let action = match rng.random_range(0..16) {
        0..2 => Action::Reuse(rng.random_range(0..bad::REUSES)),
        2 => Action::Misroute(rng.random_range(0..8)),
        3 => Action::Revive,
        4..7 => Action::Look(Look::Metrics),
        7..9 => Action::Look(Look::Ready),
        9 => Action::Look(Look::Healthy),
        // The OpenAPI document is long, so few operations request it.
        10 if rng.random_range(0..4) == 0 => Action::Look(Look::Openapi),
        _ => Action::Look(Look::Cluster),
    };
    // These requests belong to two families: repeated writes and bad requests. Both must be
    // enabled.
    let is_reuse = matches!(action, Action::Reuse(_) | Action::Misroute(_) | Action::Revive);
    if is_reuse && (shape.weights[7] == 0 || shape.weights[8] == 0) {
        return None;
    }
    let node = if rng.random_bool(0.5) { before.node } else { rng.random_range(1..=shape.nodes) };
    Some(Operation {
        pause: 0,
        not_before: 0,
        node,
        keyed: false,
        once: false,
        stale: false,
        action,
    })
}

#[cfg(test)]
mod tests {
    use yakt_sim_engine::load::operation;

    use super::*;

    fn plan(seed: u64) -> Vec<Operation> {
        let shape = Shape::steady(1, 200_000_000, 5);
        shape.draw(&mut SeededRng::new(seed)).remove(0)
    }

    #[test]
    fn every_rare_operation_is_drawn() {
        let plan = plan(7);
        let count = |is: &dyn Fn(&Action) -> bool| {
            plan.iter().filter(|operation| is(&operation.action)).count()
        };
        for look in [Look::Cluster, Look::Healthy, Look::Ready, Look::Metrics, Look::Openapi] {
            assert!(count(&|action| *action == Action::Look(look)) > 0, "{look:?}");
        }
        for form in [Form::Method, Form::Uuid, Form::Envelope, Form::InternalUuid, Form::Text]
            .into_iter()
            .chain([
                Form::Nulls,
                Form::Whole,
                Form::Defaults,
                Form::Gzip,
                Form::Zstd,
                Form::Foreign,
            ])
        {
            let asked = |action: &Action| match action {
                Action::Otherwise(outer, inner) => {
                    *outer == form
                        || matches!(**inner, Action::Otherwise(other, _) if other == form)
                }
                _ => false,
            };
            assert!(count(&asked) > 5, "{form:?}");
        }
        assert!(plan.iter().filter(|operation| operation.once).count() > 20);
        assert!(count(&|action| matches!(action, Action::Misroute(_))) > 5);
        assert!(count(&|action| matches!(action, Action::Revive)) > 5);
        assert!(count(&|action| matches!(action, Action::Reuse(_))) > 10);
        assert!(count(&|action| matches!(action, Action::Bad(8..))) > 10);
        let rare = count(&|action| matches!(action, Action::Look(_) | Action::Reuse(_)));
        assert!(rare * 20 < plan.len(), "{rare} of {}", plan.len());
    }

    #[test]
    fn old_schedules_stay_readable_and_new_operations_survive_json() {
        let old = r#"{"pause":1,"node":2,"what":{"bad":3}}"#;
        let old: operation::Operation = serde_json::from_str(old).unwrap();
        assert_eq!(Operation::from(&old).action, Action::Bad(3));
        let new = Action::Otherwise(Form::Uuid, Box::new(Action::CloseBroker(3)));
        for action in [new, Action::Reuse(1), Action::Look(Look::Openapi)] {
            let text = serde_json::to_string(&action).unwrap();
            assert_eq!(serde_json::from_str::<Action>(&text).unwrap(), action, "{text}");
        }
    }
}
