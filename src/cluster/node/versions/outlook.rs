//! Decides from the members' reports whether an upgrade is due. This file does no I/O.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use yakt_base::machine::Version;

use crate::node::guards::Readiness;
use crate::raft::NodeId;

/// The answer of one member.
#[derive(Clone, Copy, Debug)]
pub(super) enum Answer {
    Silent,
    /// Its program has no version to activate.
    Current,
    Ready(Readiness),
}

/// The reason why the leader does not activate a version. The first reason that applies counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// These members hold this version of the machine.
    Held(Vec<NodeId>, u32),
    Silent(Vec<NodeId>),
    Outdated(Vec<NodeId>),
    Faulty(Vec<NodeId>),
    /// The machine asks for a delay, for this reason.
    Busy(&'static str),
}

/// The time until the upgrade is due, or the reason why it is not.
pub(super) type Outlook = Result<Duration, Obstacle>;

/// The outlook for the upgrade from `active` to `newest`. `answers` has every member.
pub(super) fn outlook(
    active: Version,
    newest: Version,
    answers: &BTreeMap<NodeId, Answer>,
    busy: Option<&'static str>,
) -> Outlook {
    let none = |is_found: &dyn Fn(Answer) -> bool| {
        let found = answers.iter().filter(|(_, answer)| is_found(**answer));
        let found: Vec<_> = found.map(|(node, _)| *node).collect();
        if found.is_empty() { Ok(()) } else { Err(found) }
    };
    none(&|it| matches!(it, Answer::Ready(it) if it.hold == Some(active.machine)))
        .map_err(|nodes| Obstacle::Held(nodes, active.machine))?;
    none(&|it| matches!(it, Answer::Silent)).map_err(Obstacle::Silent)?;
    none(&|it| !matches!(it, Answer::Ready(it) if it.newest.includes(newest)))
        .map_err(Obstacle::Outdated)?;
    none(&|it| matches!(it, Answer::Ready(it) if it.has_fault)).map_err(Obstacle::Faulty)?;
    if let Some(reason) = busy {
        return Err(Obstacle::Busy(reason));
    }
    let wait = |answer: &Answer| if let Answer::Ready(it) = answer { Some(it.wait) } else { None };
    Ok(answers.values().filter_map(wait).max().unwrap_or_default())
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = |nodes: &[NodeId]| {
            nodes.iter().map(|node| format!("node {node}")).collect::<Vec<_>>().join(", ")
        };
        match self {
            Self::Held(nodes, version) => write!(
                f,
                "machine version {version} is held by {}; to end the hold, remove \
                 YAKT_NODE_HOLD_VERSION or --hold-version there, and restart",
                named(nodes)
            ),
            Self::Silent(nodes) => {
                write!(f, "there is no answer from {}; start or remove a dead member", named(nodes))
            }
            Self::Outdated(nodes) => {
                write!(f, "an older program runs on {}; start the new one there", named(nodes))
            }
            Self::Faulty(nodes) => write!(f, "the state machine has a fault on {}", named(nodes)),
            Self::Busy(reason) => f.write_str(reason),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACTIVE: Version = Version::new(6, 4);
    const READY: Readiness = Readiness {
        newest: Version::new(6, 5),
        wait: Duration::ZERO,
        hold: None,
        has_fault: false,
    };

    /// The outlook if node 1 is ready, and node 2 gives `answer`.
    fn with(answer: Answer, busy: Option<&'static str>) -> Outlook {
        outlook(ACTIVE, READY.newest, &[(1, Answer::Ready(READY)), (2, answer)].into(), busy)
    }

    #[test]
    fn the_member_that_started_last_decides_the_time() {
        assert_eq!(with(Answer::Ready(READY), None), Ok(Duration::ZERO));
        let wait = Duration::from_secs(7);
        assert_eq!(with(Answer::Ready(Readiness { wait, ..READY }), None), Ok(wait));
    }

    #[test]
    fn one_member_or_the_machine_prevents_the_upgrade() {
        let other = |readiness| with(Answer::Ready(readiness), None);
        assert_eq!(with(Answer::Silent, None), Err(Obstacle::Silent(vec![2])));
        assert_eq!(with(Answer::Current, None), Err(Obstacle::Outdated(vec![2])));
        assert_eq!(other(Readiness { newest: ACTIVE, ..READY }), Err(Obstacle::Outdated(vec![2])));
        assert_eq!(other(Readiness { has_fault: true, ..READY }), Err(Obstacle::Faulty(vec![2])));
        assert_eq!(other(Readiness { hold: Some(4), ..READY }), Err(Obstacle::Held(vec![2], 4)));
        assert_eq!(with(Answer::Ready(READY), Some("a switch")), Err(Obstacle::Busy("a switch")));
    }

    #[test]
    fn a_hold_counts_only_for_the_version_that_it_names() {
        for hold in [3, 5] {
            let answer = Answer::Ready(Readiness { hold: Some(hold), ..READY });
            assert_eq!(with(answer, None), Ok(Duration::ZERO));
        }
    }
}
