//! The recorded events and commands of a report as a [`Recording`], without a run.

use yakt_cluster::node::NodeEvent;

use crate::incident::{Cause, Incident};
use crate::record::hosts::host;
use crate::record::recording::{RecordedEvent, RecordedOperation, RecordedVerdict, Recording};

/// The contents of the page for `incident`. Its nodes have their recorded ids, and its time begins with
/// the first event or command.
pub(crate) fn recording(incident: &Incident, command: String) -> Recording {
    let times = incident.members.iter().flat_map(|it| it.events.iter().flatten()).map(|it| it.time);
    let first = times.chain(incident.commands.iter().map(|it| it.time)).min();
    let first = first.map_or(incident.end * 1_000, yakt_base::machine::Timestamp::micros);
    #[expect(clippy::cast_precision_loss, reason = "exact for 285 years")]
    let millis = |micros: u64| micros.saturating_sub(first) as f64 / 1_000.0;
    let mut events = Vec::new();
    let mut add = |micros, id, kind: &str, text: String, role: Option<(&str, u64)>| {
        let (role, term) = role.map(|(role, term)| (role.to_owned(), term)).unzip();
        let (at, node, kind) = (millis(micros), Some(host(id)), kind.to_owned());
        events.push(RecordedEvent { at, node, kind, text, role, term, ..RecordedEvent::default() });
    };
    for member in &incident.members {
        let own = member.events.as_deref().unwrap_or_default();
        if !own.first().is_some_and(|it| matches!(it.event, NodeEvent::Start { .. })) {
            add(first, member.id, "start", "runs; its start is not recorded".to_owned(), None);
        }
        for timed in own {
            let role = match timed.event {
                NodeEvent::Election { term, leader } if leader == member.id => {
                    Some(("leader", term))
                }
                NodeEvent::Vote { term, candidate } if candidate == member.id => {
                    Some(("candidate", term))
                }
                NodeEvent::Election { term, .. } | NodeEvent::Vote { term, .. } => {
                    Some(("follower", term))
                }
                _ => None,
            };
            let (kind, text) = describe(&timed.event);
            add(timed.time.micros(), member.id, kind, text, role);
        }
    }
    for crash in incident.troubles().iter().filter(|it| it.cause == Cause::Crash) {
        let id = incident.members[usize::try_from(crash.node - 1).unwrap_or_default()].id;
        add(crash.from * 1_000, id, "kill", "is down from about this time on".to_owned(), None);
    }
    events.sort_by(|one, other| one.at.total_cmp(&other.at));

    let leaders = incident.leaders();
    let operations = incident.commands.iter().map(|it| {
        let leader = leaders.iter().rfind(|(since, _)| *since <= it.time.micros() / 1_000);
        let place = leader.map_or(0, |(_, node)| usize::try_from(node - 1).unwrap_or_default());
        RecordedOperation {
            client: "log".to_owned(),
            node: host(incident.members[place].id),
            begin: millis(it.time.micros()),
            end: Some(millis(it.time.micros())),
            text: it.text.clone(),
            outcome: format!("committed at index {}", it.index),
            kind: "ok".to_owned(),
            offending: false,
        }
    });
    let begin = jiff::Timestamp::from_second((first / 1_000_000).cast_signed()).unwrap_or_default();
    Recording {
        scenario: format!("the recorded events of {}, from {begin}", incident.file.display()),
        command,
        verdict: RecordedVerdict { kind: "recorded".to_owned(), what: String::new() },
        nodes: incident.members.iter().map(|it| host(it.id)).collect(),
        millis: millis(incident.end * 1_000).max(events.last().map_or(0.0, |it| it.at)),
        operations: operations.collect(),
        events,
        ..Recording::default()
    }
}

/// The kind of `event` on the page, and its text.
fn describe(event: &NodeEvent) -> (&'static str, String) {
    match event {
        NodeEvent::Start { release } => ("start", format!("starts, with release {release}")),
        NodeEvent::Stop { failure: None } => ("exit", "stops".to_owned()),
        NodeEvent::Stop { failure: Some(why) } => ("exit", format!("stops: {why}")),
        NodeEvent::Vote { term, candidate } => {
            ("role", format!("votes for n{candidate} in term {term}"))
        }
        NodeEvent::Election { term, leader } => ("role", format!("n{leader} leads term {term}")),
        NodeEvent::LinkLost { peer } => ("note", format!("cannot reach n{peer}")),
        NodeEvent::LinkBack { peer } => ("note", format!("reaches n{peer} again")),
        NodeEvent::SlowSync { millis, lasted } => {
            ("disk", format!("syncs take up to {millis} ms, for {lasted} ms"))
        }
        NodeEvent::Stall { millis } => ("note", format!("does not run for at least {millis} ms")),
        NodeEvent::ClockJump { millis } => ("clock", format!("the clock jumps by {millis} ms")),
        NodeEvent::Snapshot { index } => ("note", format!("has a snapshot up to index {index}")),
        NodeEvent::Joined { member } => ("operator", format!("n{member} is a member")),
        NodeEvent::Left { member } => ("operator", format!("n{member} is no member any more")),
        NodeEvent::Fencing { broker } => ("note", format!("fences broker {broker}")),
        NodeEvent::Refusal { route, status, count } => {
            ("note", format!("answers {count} requests to {route} with {status}"))
        }
    }
}
