//! A majority confirms each effect before the leader runs it.
//!
//! The regular comparison finds a leader that differs only after seconds, and nothing can undo its
//! effects.

use bytes::Bytes;

use crate::env::{Env, rt};
use crate::node::member::Member;
use crate::node::timing::READ_ROUND_LIMIT;
use crate::raft::network::message::Response;

#[cfg(feature = "http")]
impl<E: Env, M: yakt_base::machine::Machine> crate::node::Node<E, M> {
    /// Whether a majority of the voters has the `hash` for the effect `id`, at the index `applied` or
    /// later. Before format 7, the members cannot be asked.
    pub(crate) async fn is_effect_confirmed(&self, applied: u64, id: Bytes, hash: Bytes) -> bool {
        let Some(member) = self.member() else { return false };
        member.active_version().format < yakt_base::machine::Version::FORMAT_EVIDENCE
            || Box::pin(member.confirm_effect(applied, id, hash)).await
    }
}

impl<E: Env> Member<E> {
    #[cfg(feature = "http")]
    async fn confirm_effect(&self, applied: u64, id: Bytes, hash: Bytes) -> bool {
        use futures_util::stream::{FuturesUnordered, StreamExt};

        use crate::node::timing::PROBE_LIMIT;
        use crate::raft::network::message::Request;

        self.network.announce_commit(applied);
        let members = self.last_membership();
        let sets = members.membership().get_joint_config();
        let mut others = self.other_members();
        others.retain(|(node, _)| sets.iter().any(|set| set.contains(node)));
        let asked = others.into_iter().map(|(node, peer)| {
            let (channel, id) = (self.network.control(node, &peer), id.clone());
            let limit = self.stretch(PROBE_LIMIT);
            async move { (node, channel.call(Request::Effect { applied, id }, limit).await) }
        });
        let mut asked: FuturesUnordered<_> = asked.collect();
        let mut agreed = std::collections::BTreeSet::from([self.id()]);
        while !sets.iter().all(|set| 2 * set.intersection(&agreed).count() > set.len()) {
            match asked.next().await {
                Some((node, Ok(Response::Service(theirs)))) if theirs == hash => {
                    agreed.insert(node);
                }
                Some(_) => {}
                None => return false,
            }
        }
        true
    }

    /// Answers the leader with this node's hash of the effect `id`.
    pub(in crate::node) async fn answer_effect(&self, applied: u64, id: Bytes) -> Response<E> {
        let reached = self.wait_for(|image| image.applied().is_some_and(|it| it.index >= applied));
        let is_reached =
            rt::timeout::<E, _>(self.stretch(READ_ROUND_LIMIT), reached).await.is_some();
        match self.service.effects.get().filter(|_| is_reached) {
            Some(effects) => Response::Service(effects.answer(&self.node(), self.term(), id).await),
            None => Response::Unavailable("this node lags, or runs no effects".to_owned()),
        }
    }
}
