//! The activations that need no request. Only a service with a floor has them.
//!
//! - Below the floor, the next version is the floor, and a majority of the voters runs the new
//!   program. Until then, a leader with that program takes no command.
//! - Otherwise every member has run the new program long enough and without a hold, and the service
//!   is not switching.
//!
//! Each condition must be true at some moment while the leader can have asked the members. That is
//! shortly before its append. A process that was slowed down can have asked at any earlier time.

use yakt_base::machine::Version;
use yakt_cluster::node::NodeId;

use super::Activation;
use super::programs::{Process, Programs};
use crate::check::facts::Facts;

/// The circumstances in which a leader has appended an entry. Times are in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Append {
    pub(super) leader: NodeId,
    pub(super) is_previous: bool,
    pub(super) floor: Version,
    /// The earliest time at which the leader can have asked the members.
    asked: u64,
    at: u64,
}

impl Append {
    /// `None` if the service has no floor.
    pub(super) fn of(at: u64, leader: NodeId, programs: &Programs) -> Option<Self> {
        let Process { started, program, was_slow, .. } = *programs.last(leader)?;
        let asked = if was_slow { started } else { started.max(at.saturating_sub(program.survey)) };
        Some(Self { leader, is_previous: program.is_previous, floor: program.floor?, asked, at })
    }

    pub(super) fn check_floor(
        self,
        activation: &Activation,
        programs: &Programs,
        facts: &Facts,
    ) -> Result<(), String> {
        yakt_base::probe::sometimes!("a cluster reaches the floor", true);
        let voters = activation.members(facts).voters;
        let lacks = |node: &&NodeId| !programs.ran_new(**node, self.asked, self.at);
        let lacking: Vec<_> = voters.iter().filter(lacks).collect();
        if activation.after != self.floor {
            Err(format!("{} is not the floor", activation.after))
        } else if 2 * lacking.len() >= voters.len() {
            Err(format!("{lacking:?} of the voters {voters:?} have the old program, or are down"))
        } else {
            Ok(())
        }
    }

    pub(super) fn check_due(
        self,
        activation: &Activation,
        programs: &Programs,
        facts: &Facts,
    ) -> Result<(), String> {
        yakt_base::probe::sometimes!("a version is activated without a request", true);
        let is_old_enough = |it: &&Process| {
            it.started + it.program.wait <= it.ended.map_or(self.at, |end| end.min(self.at))
        };
        for node in activation.members(facts).nodes {
            let running = || programs.new_between(node, self.asked, self.at);
            let why = if running().next().is_none() {
                "has the old program, or is down"
            } else if running().all(|it| it.program.holds) {
                "holds the old one"
            } else if running().filter(is_old_enough).all(|it| it.program.holds) {
                "has not run long enough"
            } else {
                continue;
            };
            return Err(format!("member {node} {why}"));
        }
        let known = facts.lives.get(&self.leader).and_then(|life| life.published_at(self.asked));
        match activation.switch.filter(|began| known >= Some(*began)) {
            Some(began) => Err(format!("a switch has lasted since entry {began}")),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Program;
    use super::super::tests::SECOND;
    use super::*;
    use crate::check::facts::{Life, Members};

    const FLOOR: Version = Version::new(6, 4);
    const PRESENT: Program = Program {
        is_previous: false,
        holds: false,
        floor: Some(FLOOR),
        wait: 5 * SECOND,
        survey: SECOND,
    };
    const PREVIOUS: Program = Program { is_previous: true, ..PRESENT };

    /// Node 1 activates `after` at 9 s. Node 2 has started `program` at the second `started`.
    fn judged(after: Version, started: u64, program: Program, switch: Option<u64>) -> String {
        let mut programs = Programs::default();
        programs.runs(0, 1, PRESENT);
        programs.runs(0, 2, PREVIOUS);
        programs.runs(started * SECOND, 2, program);
        let members = Members { nodes: [1, 2].into(), voters: [1, 2].into() };
        let life = Life { starts: vec![0], published: vec![(SECOND, 4)], ..Life::default() };
        let (committed, lives) = (vec![(0, 0, members)], [(1, life)].into());
        let facts = Facts { committed, lives, ..Facts::default() };
        let append = Append::of(9 * SECOND, 1, &programs).unwrap();
        let before = Version::FIRST;
        let activation = Activation { at: 0, index: 7, before, after, append: None, switch };
        let check = if after == FLOOR { Append::check_floor } else { Append::check_due };
        check(append, &activation, &programs, &facts).err().unwrap_or_default()
    }

    #[test]
    fn each_broken_rule_is_caught() {
        let next = Version::new(6, 5);
        assert_eq!(judged(next, 4, PRESENT, None), "");
        assert!(judged(next, 5, PRESENT, None).contains("has not run long enough"));
        assert!(judged(next, 4, PREVIOUS, None).contains("has the old program"));
        assert!(judged(next, 4, Program { holds: true, ..PRESENT }, None).contains("holds"));
        assert!(judged(next, 4, PRESENT, Some(4)).contains("a switch has lasted"));
        assert_eq!(judged(next, 4, PRESENT, Some(5)), "", "the leader has not seen it yet");
        assert_eq!(judged(FLOOR, 8, PRESENT, None), "");
        assert!(judged(FLOOR, 8, PREVIOUS, None).contains("[2] of the voters"));
    }
}
