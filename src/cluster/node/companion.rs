//! Connects the [companion](crate::raft::companion) of a node with those of the other members.

use std::sync::Weak;

use bytes::Bytes;

use super::member::Member;
use crate::env::Env;
use crate::raft::network::message::Response;

/// The start of a service request for the companion. A node without one treats the request as one
/// for the leader's service, which cannot decode it.
const MARK: &[u8] = b"\0companion";

impl<E: Env> Member<E> {
    /// `None` if `request` is not for the companion.
    pub(super) async fn answer_for_companion(&self, request: &Bytes) -> Option<Response<E>> {
        let request = request.slice_ref(request.strip_prefix(MARK)?);
        if self.withholds() {
            return Some(Response::Unavailable(super::ReadError::MachineFault.to_string()));
        }
        let answer = self.companion.as_ref().and_then(Weak::upgrade)?.answer(request).await;
        Some(answer.map_or_else(|it| Response::Unavailable(it.to_string()), Response::Service))
    }
}

impl<E: Env, M: yakt_base::machine::Machine> super::Node<E, M> {
    /// Gives this node a companion. Call this before [`run`](Self::run).
    #[doc(hidden)]
    pub fn accompany(&self, opener: super::machine_type::Opener<M>) {
        let machine = super::any_state::typed::<super::TypeOf<M>>(&*self.parts.setup.machine);
        assert!(machine.companion.set(opener).is_ok(), "a node has one companion");
    }

    /// One call to the companion of each other member. A call yields `None` if it gets no answer
    /// within `limit`, and no bytes if that member has no companion.
    #[doc(hidden)]
    pub fn ask_companions(
        &self,
        request: &[u8],
        limit: std::time::Duration,
    ) -> Vec<impl Future<Output = Option<Bytes>> + Send + use<E, M>> {
        use crate::raft::network::message::Request;

        let Some(member) = self.member() else { return Vec::new() };
        let (request, members) = (Bytes::from([MARK, request].concat()), member.last_membership());
        let others = members.membership().nodes().filter(|(node, _)| **node != self.id());
        let calls = others.map(|(node, peer)| {
            let (channel, request) = (member.network.patient(*node, peer, limit), request.clone());
            async move {
                match channel.call(Request::Service(request), limit).await {
                    Ok(Response::Service(answer)) => Some(answer),
                    Ok(Response::NotLeader(_)) => Some(Bytes::new()),
                    _ => None,
                }
            }
        });
        calls.collect()
    }
}
