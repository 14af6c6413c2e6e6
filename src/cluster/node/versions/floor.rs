//! A machine with a [`Floor`](yakt_base::machine::Floor) replays earlier versions, but never serves
//! them.
//!
//! A node cannot convert its directory alone, because only Raft decides which tail of the log
//! counts. So the nodes elect a leader, and apply the surviving tail by its own rules. That leader
//! takes no command and runs no service. It asks the members for their versions, and then:
//!
//! | the voters that answer | the leader |
//! |---|---|
//! | one lacks the floor | hands over to it, so that its older program serves the writes |
//! | are a majority, and support the floor | activates the floor |
//! | are no majority | waits |
//!
//! A dead member or a non-voter does not prevent the activation. With an older program, it stops at
//! that entry, and keeps its data.
//!
//! The leader may run the previous release, which supports the floor but waits for a request. So a
//! follower sends that request.

use std::collections::BTreeSet;

use super::Upgrades;
use crate::env::Env;
use crate::node::timing::TURN_LIMIT;
use crate::raft::NodeId;

impl<E: Env> Upgrades<E> {
    /// Takes the leader's step towards the floor, if it is missing. The next round repeats a step
    /// that fails.
    pub(in crate::node) async fn reach_floor(&self) {
        let member = &self.member;
        let Some(floor) = member.missing_floor().filter(|_| !member.is_founding()) else { return };
        let turn = self.changes.turn().lock();
        let Some(_one_at_a_time) = member.timeout(TURN_LIMIT, turn).await else {
            return;
        };
        let term = member.term();
        let Some(Some(image)) = member.timeout(TURN_LIMIT, self.barrier.wait()).await else {
            return;
        };
        if member.missing_floor().is_none() {
            return;
        }
        let (survey, members) = (self.survey(&image).await, image.membership().membership());
        match next_step(members.get_joint_config(), &survey.support(floor.version)) {
            Step::HandOver(older) => {
                for node in older {
                    self.leadership.hand_over_here(node).await;
                }
            }
            Step::Activate => drop(self.activate(floor.version, term).await),
            Step::Wait => {}
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// To the first of these voters that takes the lead.
    HandOver(Vec<NodeId>),
    Activate,
    Wait,
}

/// `answers` says of each member that has answered whether it supports the floor. `groups` has two
/// sets of voters during a change of members.
fn next_step(groups: &[BTreeSet<NodeId>], answers: &[(NodeId, bool)]) -> Step {
    let votes = |node: &NodeId| groups.iter().any(|voters| voters.contains(node));
    let older = answers.iter().filter(|(node, supports)| !supports && votes(node));
    let older: Vec<_> = older.map(|(node, _)| *node).collect();
    let has_majority = |voters: &BTreeSet<NodeId>| {
        answers.iter().filter(|(node, _)| voters.contains(node)).count() * 2 > voters.len()
    };
    if !older.is_empty() {
        Step::HandOver(older)
    } else if groups.iter().all(has_majority) {
        Step::Activate
    } else {
        Step::Wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_activates_the_floor_unless_an_older_voter_can_serve() {
        let five = [BTreeSet::from([1, 2, 3, 4, 5])];
        let three = [(1, true), (2, true), (3, true)];
        assert_eq!(next_step(&five, &three), Step::Activate);
        assert_eq!(next_step(&five, &three[1..]), Step::Wait);
        assert_eq!(
            next_step(&five, &[&three[..], &[(5, false)]].concat()),
            Step::HandOver(vec![5])
        );
        // Node 6 has no vote, so it neither prevents the activation nor counts for it.
        assert_eq!(next_step(&five, &[&three[..], &[(6, false)]].concat()), Step::Activate);
        assert_eq!(next_step(&five, &[(1, true), (2, true), (6, true)]), Step::Wait);
        assert_eq!(next_step(&[[1, 2, 3].into(), [3, 4, 5].into()], &three), Step::Wait);
    }
}
