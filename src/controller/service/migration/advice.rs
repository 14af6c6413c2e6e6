//! The open ends of a takeover, each with its repair.

use yakt_metadata::{BrokerId, State};

use super::preflight::{ARRIVAL_LIMIT, Report};

/// The reasons why a takeover that leads will not complete without the operator.
pub(super) fn dead_end(state: &State, report: Option<&Report>) -> Option<String> {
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

pub(super) fn absence(state: &State, id: BrokerId, stranded: Option<&str>) -> String {
    let outlook = match stranded {
        _ if !state.is_absent(id) => "the nodes no longer wait for it. If it runs, it goes on \
            leading after its fencing, and loses the messages that it acknowledges with acks=1"
            .to_owned(),
        Some(obstacles) => format!(
            "the nodes cannot hand back ({obstacles}). They do not fence it, because it may still \
             serve clients. If it is dead, the partitions that it leads take no messages"
        ),
        None => format!("the nodes hand back after {} s of silence", ARRIVAL_LIMIT.as_secs()),
    };
    format!(
        "broker {id} has not arrived since the takeover, and {outlook}. Let it connect to every \
         node, or stop it and run `yakt kafka takeover --stopped {id}`"
    )
}
