//! A majority confirms each effect before the leader runs it.
//!
//! The regular comparison finds a leader that differs only after seconds, and nothing can undo its
//! effects.

use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};

use crate::env::Env;
use crate::node::member::Member;
use crate::node::timing::PROBE_LIMIT;
use crate::raft::network::message::{Request, Response};

impl<E: Env, M: yakt_base::machine::Machine> crate::node::Node<E, M> {
    /// Whether a majority of the voters has the `hash` for the effect `id`, at the index `applied` or
    /// later. Before format 7, the members cannot be asked.
    pub(crate) async fn is_effect_confirmed(&self, applied: u64, id: Bytes, hash: Bytes) -> bool {
        let Some(member) = self.member() else { return false };
        member.active_version().format < yakt_base::machine::Version::FORMAT_EVIDENCE
            || Box::pin(confirm_effect(member, applied, id, hash)).await
    }
}

async fn confirm_effect<E: Env>(member: &Member<E>, applied: u64, id: Bytes, hash: Bytes) -> bool {
    member.network.announce_commit(applied);
    let members = member.last_membership();
    let sets = members.membership().get_joint_config();
    let mut others = member.other_members();
    others.retain(|(node, _)| sets.iter().any(|set| set.contains(node)));
    let asked = others.into_iter().map(|(node, peer)| {
        let (channel, id) = (member.network.control(node, &peer), id.clone());
        let limit = member.stretch(PROBE_LIMIT);
        async move { (node, channel.call(Request::Effect { applied, id }, limit).await) }
    });
    let mut asked: FuturesUnordered<_> = asked.collect();
    let mut agreed = std::collections::BTreeSet::from([member.id()]);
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
