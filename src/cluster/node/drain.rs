//! A clean stop: the node takes no new requests, and finishes those in progress.
//!
//! Raft and the connections to the peers keep running meanwhile. A follower needs them to receive
//! answers and committed entries, and a leader needs them to answer the requests of its followers.

use std::time::Duration;

use super::member::Member;
use super::timing::{DRAIN_LIMIT, FORMER_LEADER_LIMIT, LEADER_DRAIN_LIMIT};
use crate::env::{Env, rt};

impl<E: Env> Member<E> {
    /// Finishes the requests in progress, and hands over the leadership if this node leads.
    pub(super) async fn drain(&self) {
        let began = rt::now::<E>();
        // The whole cluster takes no writes while a leader waits, so it waits only briefly.
        self.finish_requests(if self.leads() { LEADER_DRAIN_LIMIT } else { DRAIN_LIMIT }).await;
        if self.leads() {
            self.hand_over().await;
            if !self.leads() {
                // A follower may have sent a write before it heard of the new leader. If the
                // connection closed now, the outcome of that write would be unknown.
                rt::sleep::<E>(self.stretch(FORMER_LEADER_LIMIT)).await;
            }
        }
        self.finish_requests(DRAIN_LIMIT.saturating_sub(rt::now::<E>() - began)).await;
    }

    async fn finish_requests(&self, limit: Duration) {
        rt::timeout::<E, _>(limit, self.setup.requests.finished()).await;
    }
}
