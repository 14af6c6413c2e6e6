//! The problems of a move between the quorums, and those that only the leader's report shows.

use yakt_metadata::State;

use super::advice::absence;
use super::preflight::{Details, Report, SETTLING, foreign_log};
use super::status::{migration, phase};
use crate::api::{ForeignController, MigrationPhase};

/// Each kind of problem, with the present ones.
pub(in crate::service) fn all(
    state: &State,
    report: Option<&Report>,
) -> impl Iterator<Item = (&'static str, Vec<String>)> {
    let none = Details::default();
    let details = report.map_or(&none, |it| &it.details);
    let idle = details.idle.iter().map(|id| format!(
        "controller {id} answers, but fetches nothing from YAKt's leader, so no handback can use \
             it; let it connect to every node's Kafka address"));
    let absent =
        state.unarrived_brokers().map(|id| absence(state, id, details.stranded.as_deref()));
    let foreign = state
        .foreign_voters()
        .map(|id| format!("controller {id}: {}", foreign_log("it has led a quorum of its own")));
    let observed = [
        ("absent_broker", absent.collect()),
        ("bad_setting", details.bad_settings.iter().cloned().collect()),
        ("foreign_log", foreign.collect()),
        ("idle_signpost", idle.collect()),
        ("unproven_seal", details.unproven.clone()),
        ("wrong_address", details.wrong_addresses.clone()),
    ];
    of_phase(state, report).into_iter().chain(observed)
}

fn of_phase(state: &State, report: Option<&Report>) -> [(&'static str, Vec<String>); 6] {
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
