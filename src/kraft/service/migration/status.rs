//! The state of a move, from the replicated phase and the leader's report.

use super::examiner::{Report, SETTLING};
use crate::kraft::api::{ForeignController, KafkaMigration, MigrationPhase};
use crate::kraft::metadata::{BrokerId, KafkaMode, KafkaVoter, Phase, State};
use crate::metrics::Scrape;

const fn phase(phase: Phase) -> MigrationPhase {
    match phase {
        Phase::Leading => MigrationPhase::Leading,
        Phase::Shadow => MigrationPhase::Shadow,
        Phase::Standing => MigrationPhase::Standing,
        // A rescue ends with the first command of its node.
        Phase::Sealing(_) | Phase::Rescuing(_) => MigrationPhase::Sealing,
        Phase::Returning(_) => MigrationPhase::Returning,
        Phase::Frozen(_) => MigrationPhase::Frozen,
    }
}

/// `None` if the cluster has never moved.
pub(in crate::kraft::service) fn migration(
    state: &State,
    report: Option<&Report>,
) -> Option<KafkaMigration> {
    state.kafka().filter(|it| it.succession.turn > 0).map(|kafka| described(state, kafka, report))
}

pub(super) fn described(
    state: &State,
    kafka: &KafkaMode,
    report: Option<&Report>,
) -> KafkaMigration {
    let own = &kafka.succession;
    let is_shadow = own.phase == Phase::Shadow;
    let of_shadow = report.filter(|_| is_shadow);
    KafkaMigration {
        phase: phase(own.phase),
        turn: own.turn,
        end_offset: state.next_offset(),
        lag: of_shadow.and_then(|it| it.lag),
        behind_ms: of_shadow.and_then(|it| it.behind?.as_millis().try_into().ok()),
        trouble: report.and_then(|it| it.trouble.clone()),
        setback: own.setback.clone(),
        muted: own.is_muted,
        kafka_leader: own.leader.filter(|_| is_shadow).map(|(id, _)| id),
        controllers: own.voters.iter().map(|it| controller(state, kafka, report, it)).collect(),
    }
}

fn controller(
    state: &State,
    kafka: &KafkaMode,
    report: Option<&Report>,
    voter: &KafkaVoter,
) -> ForeignController {
    let is_replaced =
        kafka.controllers().any(|it| (&it.host, it.port) == (&voter.host, voter.port));
    let is_signpost = state.phase() == Phase::Leading && !is_replaced;
    let brokers = || state.brokers().filter(|_| is_signpost).map(|it| it.fields.broker_id);
    let needs = |broker: &BrokerId| Some(report?.needs.get(broker)?.contains(&voter.id));
    let running = report.filter(|_| is_signpost && !kafka.succession.is_muted).and_then(|it| {
        Some(it.running.contains(&voter.id)).filter(|runs| *runs || it.age >= SETTLING)
    });
    ForeignController {
        id: voter.id,
        address: voter.addr(),
        running,
        needed_by: brokers().filter(|id| needs(id) == Some(true)).collect(),
        assumed_for: brokers().filter(|id| needs(id).is_none()).collect(),
    }
}

/// Each kind of problem, with the present ones.
pub(in crate::kraft::service) fn problems(
    state: &State,
    report: Option<&Report>,
) -> [(&'static str, Vec<String>); 6] {
    let now = migration(state, report);
    let trouble = report.and_then(|it| it.trouble.as_deref());
    let phase = phase(state.phase());
    let when = |holds: bool, text: String| Vec::from_iter(holds.then_some(text));
    let is_behind = state.kafka_position().end == 0
        || report.is_some_and(|it| it.behind.unwrap_or(it.age) >= SETTLING);
    let is_switching = matches!(
        phase,
        MigrationPhase::Standing | MigrationPhase::Sealing | MigrationPhase::Returning
    );
    let signposts = now.iter().flat_map(|it| &it.controllers);
    let silent = signposts.filter(|it| it.is_needed() && it.running == Some(false)).map(|ForeignController { id, address, .. }| {
        format!(
            "controller {id} at {address} does not answer, but brokers may need it to find YAKt's \
             leader; start it, or run `yakt kafka retire {id}` if it is gone for good"
        )
    });
    let frozen = "the cluster is frozen, and accepts no change; start Kafka's controllers on the \
                  export, or delete the export and run `yakt kafka thaw`";
    let muted = "the cluster was restored, so the old controllers do not learn who leads; unless it \
                 was handed back since, confirm it with `yakt kafka takeover`";
    let lagging = format!("the shadow is out of date: {}", trouble.unwrap_or("it is catching up"));
    let remedy =
        trouble.unwrap_or("a majority of Kafka's controllers must run, and reach the nodes");
    let unfinished = format!("the switch is still in the phase {phase}: {remedy}");
    [
        ("frozen", when(phase == MigrationPhase::Frozen, frozen.to_owned())),
        ("lagging_shadow", when(phase == MigrationPhase::Shadow && is_behind, lagging)),
        (
            "muted",
            when(
                phase == MigrationPhase::Leading && now.as_ref().is_some_and(|it| it.muted),
                muted.to_owned(),
            ),
        ),
        (
            "rival_quorum",
            Vec::from_iter(trouble.filter(|_| phase == MigrationPhase::Leading).map(str::to_owned)),
        ),
        ("silent_signpost", silent.collect()),
        (
            "unfinished_switch",
            when(is_switching && report.is_some_and(|it| it.age >= SETTLING), unfinished),
        ),
    ]
}

/// Only the leader has a `report`.
pub(in crate::kraft::service) fn add_metrics(
    to: &mut Scrape,
    state: &State,
    report: Option<&Report>,
) {
    let phases = MigrationPhase::ALL
        .map(|it| (vec![("phase", it.to_string())], u64::from(it == phase(state.phase()))));
    to.gauges(
        "yakt_kafka_phase",
        "The part that YAKt plays beside Kafka's controllers",
        phases.into_iter(),
    );
    let report = report.filter(|_| state.phase() == Phase::Shadow);
    let help = "Committed records that the shadow lacked at its last contact, at the leader";
    to.gauge("yakt_kafka_shadow_lag_records", help, report.and_then(|it| it.lag).unwrap_or(0));
    let behind = report.map(|it| it.behind.unwrap_or(it.age)).unwrap_or_default();
    let help = "Time since the shadow last had every committed record, at the leader";
    to.gauge("yakt_kafka_shadow_lag_seconds", help, behind.as_secs_f64());
}
