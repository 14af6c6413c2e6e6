//! Tells a reader the leader's address before its first records.
//!
//! A server of Kafka stores its leader's id, and takes the address from the voters in its log. If it
//! restarts without those voters, it asks the addresses in its file. It exits on an answer without an
//! error, and learns the address from one with an error (`maybeHandleCommonResponse`). Its fetch does
//! not show this state, so each connection gets one such error. The reader asks again immediately.

use crate::kafka::protocol::code;
use crate::kafka::protocol::quorum::FetchedPartition;

/// The start of the `client.id` with which Kafka's servers fetch. Other programs need no introduction.
const RAFT_CLIENT: &str = "raft-client-";

/// Whether one connection has had an error that names this node as the leader.
#[derive(Default)]
pub(in crate::kafka) struct Introduction {
    is_done: bool,
}

impl Introduction {
    pub(in crate::kafka) fn is_due(&self, client_id: &str, answer: &FetchedPartition) -> bool {
        !self.is_done && answer.error == code::NONE && client_id.starts_with(RAFT_CLIENT)
    }

    /// Notes an `answer` of the controller `own`, and may replace it.
    pub(in crate::kafka) fn review(
        &mut self,
        own: i32,
        client_id: &str,
        answer: &mut FetchedPartition,
    ) {
        if self.is_due(client_id, answer) {
            let (error, leader) = (code::NOT_LEADER_OR_FOLLOWER, answer.leader.clone());
            *answer = FetchedPartition { error, leader, ..FetchedPartition::default() };
        }
        self.is_done |= answer.leader.id == own
            && [code::NOT_LEADER_OR_FOLLOWER, code::FENCED_LEADER_EPOCH].contains(&answer.error);
    }
}
