//! A machine with a [`Floor`] replays earlier versions, but never serves them.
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

use yakt_base::machine::Floor;

use crate::env::{Env, rt};
use crate::node::error::ProposeError;
use crate::node::member::Member;
use crate::node::timing::{PROBE_LIMIT, REQUEST_DEADLINE, RETRY_PAUSE, TURN_LIMIT};
use crate::raft::network::message::Request;
use crate::raft::{NodeId, Peer};

impl<E: Env> Member<E> {
    /// The floor, while this node's state is below it.
    pub(in crate::node) fn missing_floor(&self) -> Option<Floor> {
        let floor = self.setup.floor()?;
        (!self.active_version().includes(floor.version)).then_some(floor)
    }

    /// Whether this node waits for the floor. The first command of a new cluster reaches it.
    pub(in crate::node) fn awaits_floor(&self) -> bool {
        self.missing_floor().is_some() && !self.is_founding()
    }

    /// Explains to an operator why this node takes no writes, if its data is too old.
    pub(in crate::node) fn floor_problem(&self) -> Option<String> {
        let Floor { version, release, .. } =
            self.missing_floor().filter(|_| !self.has_no_command())?;
        Some(format!(
            "the cluster has {}, so this node takes no writes. The nodes activate {version} when a \
             majority runs, and no running voter is older than {release}. Stop all nodes, and start \
             the new program on each; or upgrade to {release} first",
            self.active_version()
        ))
    }

    /// Waits until the cluster has reached the floor.
    ///
    /// # Errors
    ///
    /// [`ProposeError::TooOld`] as soon as an older program is known to lead.
    pub(in crate::node) async fn until_floor(
        &self,
        floor: Floor,
        deadline: rt::Instant<E>,
    ) -> Result<(), ProposeError> {
        while !self.current_version(deadline).await?.includes(floor.version) {
            let left = deadline - rt::now::<E>().min(deadline);
            if rt::timeout::<E, _>(left, self.has_older_leader(floor)).await == Some(true)
                && let Some(problem) = self.floor_problem()
            {
                return Err(ProposeError::TooOld(problem));
            }
            if rt::now::<E>() + RETRY_PAUSE >= deadline {
                return Err(ProposeError::NoLeader);
            }
            rt::sleep::<E>(RETRY_PAUSE).await;
        }
        Ok(())
    }

    fn other_leader(&self) -> Option<(NodeId, Peer)> {
        self.other_members().into_iter().find(|(id, _)| self.leader() == Some(*id))
    }

    async fn has_older_leader(&self, floor: Floor) -> bool {
        let Some((id, peer)) = self.other_leader() else { return false };
        let channel = self.network.control(id, &peer);
        let versions = self.probe(&peer, &channel, self.stretch(PROBE_LIMIT)).await;
        versions.is_ok_and(|versions| !versions.contains(floor.version))
    }

    /// Takes a follower's step towards the floor, if it is missing. The next round repeats it.
    pub(in crate::node) async fn ask_for_floor(&self) {
        let Some(floor) = self.missing_floor().filter(|_| !self.has_no_command()) else { return };
        let leader = self.other_leader().and_then(|(_, peer)| self.reported(&peer));
        if leader.is_some_and(|versions| versions.contains(floor.version)) {
            let request = Request::Upgrade(floor.version);
            self.ask_for_change(request, self.stretch(REQUEST_DEADLINE)).await;
        }
    }

    /// Takes the leader's step towards the floor, if it is missing. The next round repeats a step
    /// that fails.
    pub(in crate::node) async fn reach_floor(&self) {
        let Some(floor) = self.missing_floor().filter(|_| !self.is_founding()) else { return };
        let turn = self.shared.changing_members.lock();
        let Some(_one_at_a_time) = rt::timeout::<E, _>(self.stretch(TURN_LIMIT), turn).await else {
            return;
        };
        let term = self.term();
        let Some(Some(image)) = rt::timeout::<E, _>(self.stretch(TURN_LIMIT), self.barrier()).await
        else {
            return;
        };
        if self.missing_floor().is_none() {
            return;
        }
        let (survey, members) = (self.survey(&image).await, image.membership().membership());
        match next_step(members.get_joint_config(), &survey.support(floor.version)) {
            Step::HandOver(older) => {
                for node in older {
                    self.hand_over_here(node).await;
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
