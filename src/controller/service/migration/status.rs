//! The state of a move, from the replicated phase and the leader's report.

use yakt_cluster::metrics::Scrape;
use yakt_metadata::{BrokerId, KafkaMode, KafkaVoter, Phase, SealProof, State};

use super::advice;
use super::preflight::{Report, SETTLING};
use crate::api::{ForeignController, KafkaMigration, MigrationPhase};

pub(super) const fn phase(phase: Phase) -> MigrationPhase {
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
pub(in crate::service) fn migration(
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
    let may_lead = |id: &BrokerId| {
        !own.takeover.holds_back(*id) && report.is_none_or(|it| !it.details.dead.contains(id))
    };

    KafkaMigration {
        phase: phase(own.phase),
        turn: own.turn,
        end_offset: state.next_offset(),
        lag: of_shadow.and_then(|it| it.lag),
        behind_ms: of_shadow.and_then(|it| it.behind?.as_millis().try_into().ok()),
        trouble: report
            .and_then(|it| it.trouble.clone())
            .or_else(|| advice::dead_end(state, report)),
        absent_brokers: state.unarrived_brokers().collect(),
        unproven_controllers: state.unproven_voters().into_iter().filter(may_lead).collect(),
        warnings: advice::warnings(state, report),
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
        idle: report.is_some_and(|it| it.details.idle.contains(&voter.id)),
        sealed: kafka.succession.takeover.proofs.get(&voter.id) == Some(&SealProof::Read),
        needed_by: brokers().filter(|id| needs(id) == Some(true)).collect(),
        assumed_for: brokers().filter(|id| needs(id).is_none()).collect(),
    }
}

/// Only the leader has a `report`.
pub(in crate::service) fn add_metrics(to: &mut Scrape, state: &State, report: Option<&Report>) {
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
