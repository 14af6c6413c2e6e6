//! The leader: how it proves its leadership, reads cluster time, and hands over leadership.
//!
//! | file | subject |
//! |---|---|
//! | `proof` | a leader proves that it still leads, for linearizable reads |
//! | `stall` | a leader that commits nothing steps down |
//! | `handover` | a leader makes another voter the leader |

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use yakt_base::machine::Timestamp;

use self::proof::Claim;
use super::clock::{Clocks, wall};
use super::coalesce::Coalesce;
use super::member::Member;
use super::timing::{CLOCK_LEAD_MAX, READ_ROUND_LIMIT};
use crate::env::{Env, rt};
use crate::raft::Ballot;

mod handover;
mod proof;
mod stall;

pub(super) use handover::not_caught_up;

subject! {
    /// This node's ability to lead, and the cluster time that it reads as the leader.
    struct Leadership(member: Member) {
        /// The voters' clocks, as they were reported to this node while it led.
        clocks: Clocks<rt::Instant<E>>,
        /// Asks the voters for their clocks, in a new term and after a jump of this node's clock.
        survey: Coalesce<bool>,
        /// Reads whether this node leads, for callers that must prove it.
        claim: Coalesce<Option<Claim>>,
        /// Reads this node's ballot, for leaders that ask whether it has voted for another node.
        ballot: Coalesce<Option<Ballot>>,
        /// Whether this node is a leader that commits nothing: see `stall`.
        stalled: AtomicBool,
    }
}

impl<E: Env> Leadership<E> {
    /// The current cluster time. Valid only if this node leads.
    pub(super) fn cluster_time(&self) -> Timestamp {
        let wall = wall(&self.member.setup.env);
        let estimate = self.member.images.borrow().clock().reading(rt::now::<E>());
        let membership = self.member.last_membership();
        let voters = membership.membership().get_joint_config();
        self.clocks.reading((self.member.id(), wall), self.member.term(), voters, estimate)
    }

    /// Whether this leader knows the clocks of a majority, so that
    /// [`cluster_time`](Self::cluster_time) is correct.
    pub(super) fn knows_clocks(&self) -> bool {
        let (term, wall) = (self.member.term(), wall(&self.member.setup.env));
        let clocks = &self.clocks;
        let majority = || {
            let membership = self.member.last_membership();
            let voters = membership.membership().get_joint_config();
            clocks.majority(term, voters, (self.member.id(), wall), rt::now::<E>())
        };
        // After this leader's first command, the estimate of cluster time continues from that
        // command's stamp. Until then, the leader needs the clocks of a majority of the current
        // voters. The voters may have changed since it asked for their clocks.
        let has_begun = self.member.images.borrow().state().first_stamp_in(term).is_some();
        clocks.have_been_asked(term, wall) && (has_begun || majority().is_some())
    }

    /// Asks the voters for their clock readings if this leader lacks them, for example before its
    /// first command (see `clock`). Returns false if that fails.
    pub(super) async fn learn_clocks(self: &Arc<Self>) -> bool {
        if self.knows_clocks() {
            return true;
        }
        let leadership = Arc::clone(self);
        let round = move || {
            let leadership = leadership.clone();
            async move {
                // This round may serve callers that arrived during the previous one. The clocks may
                // then be known already.
                let limit = leadership.member.stretch(READ_ROUND_LIMIT);
                leadership.knows_clocks() || leadership.prove_leadership(limit).await.is_some()
            }
        };
        self.survey.join::<E, _>(round).await
    }

    /// Only the leader knows the clocks of the others.
    pub(super) fn wrong_clocks(&self) -> Vec<String> {
        let (members, own) =
            (self.member.last_membership(), (self.member.id(), wall(&self.member.setup.env)));
        let voters = members.membership().get_joint_config();
        let describe = |node| {
            format!(
                "the clock of node {node} differs from a majority's by more than \
                 {CLOCK_LEAD_MAX:?}; run NTP on every node"
            )
        };
        self.clocks.wrong(self.member.term(), voters, own).into_iter().map(describe).collect()
    }
}
