//! The problems of a move between the quorums, and those that only the leader's report shows.

use super::preflight::{ABSENCE_LIMIT, ARRIVAL_LIMIT, Details, Report, SETTLING};
use super::status::{migration, phase};
use crate::kraft::api::{ForeignController, MigrationPhase};
use crate::kraft::metadata::{BrokerId, State};

/// Each kind of problem, with the present ones.
pub(in crate::kraft::service) fn all(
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
    let observed = [
        ("absent_broker", absent.collect()),
        ("bad_setting", details.bad_settings.iter().cloned().collect()),
        ("idle_signpost", idle.collect()),
        ("unproven_seal", details.unproven.clone()),
        ("wrong_address", details.wrong_addresses.clone()),
    ];
    of_phase(state, report).into_iter().chain(observed)
}

/// The reasons why a takeover that leads will not complete without the operator.
pub(super) fn dead_end(state: &State, report: Option<&Report>) -> Option<String> {
    if !state.proves_takeovers() && !state.unproven_voters().is_empty() {
        let text =
            "an old controller may have missed the seal; the nodes check that after `yakt upgrade`";
        return Some(text.to_owned());
    }
    let stranded = report.and_then(|it| it.details.stranded.as_deref());
    let overdue =
        state.unarrived_brokers().filter(|id| stranded.is_some() || !state.is_absent(*id));
    let unproven = report.into_iter().flat_map(|it| it.details.unproven.clone());
    overdue
        .map(|id| absence(state, id, stranded))
        .chain(unproven)
        .reduce(|all, next| all + ". " + &next)
}

/// The findings for the status that are no [`dead_end`].
pub(super) fn warnings(state: &State, report: Option<&Report>) -> Vec<String> {
    let Some(Report { details, .. }) = report else { return Vec::new() };
    let awaited = state.absent_brokers().filter(|_| details.stranded.is_none());
    let mut all = [&details.warnings[..], &details.wrong_addresses].concat();
    all.extend(awaited.map(|id| absence(state, id, None)));
    all
}

fn absence(state: &State, id: BrokerId, stranded: Option<&str>) -> String {
    let risk = "If it runs, it goes on leading after its fencing, and loses the messages that it \
                acknowledges with acks=1";
    let outlook = match stranded {
        _ if !state.is_absent(id) => format!("the nodes no longer wait for it. {risk}"),
        Some(obstacles) => format!(
            "the nodes cannot hand back ({obstacles}). They fence it after {} s of silence. {risk}",
            ABSENCE_LIMIT.as_secs()
        ),
        None => format!("the nodes hand back after {} s of silence", ARRIVAL_LIMIT.as_secs()),
    };
    format!(
        "broker {id} has not arrived since the takeover, and {outlook}. Let it connect to every \
         node, or stop it and run `yakt kafka takeover --stopped {id}`"
    )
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
