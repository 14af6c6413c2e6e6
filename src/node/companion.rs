//! Opens the [`Companion`] of a node, and connects it with those of the other members.

use std::io;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use redb::StorageBackend;
use uuid::Uuid;

use super::member::Member;
use super::setup::Setup;
use crate::env::Env;
use crate::raft::companion::Companion;
use crate::raft::network::message::Response;

/// The start of a service request for the companion. A node without one treats the request as one
/// for the leader's service, which cannot decode it.
const MARK: &[u8] = b"\0companion";

/// Opens a file of the data directory by its name.
pub(crate) type OpenNamed<'a> = &'a dyn Fn(&str) -> io::Result<Box<dyn StorageBackend>>;

/// Makes the companion for the cluster with this id. It must open all its files now, because a
/// running node may have no free file descriptor.
pub(super) type Opener<M> =
    Box<dyn Fn(Uuid, OpenNamed<'_>) -> io::Result<Arc<dyn Companion<M>>> + Send + Sync>;

impl<E: Env> Setup<E> {
    pub(super) fn open_companion<M>(
        &self,
        opener: &Opener<M>,
        cluster: Uuid,
    ) -> io::Result<Arc<dyn Companion<M>>> {
        let (env, dir) = (self.env.clone(), self.options.data.clone());
        let open = self.files.adding(move |name| env.open_disk(&dir, name));
        opener(cluster, &|name| Ok(Box::new(open(name)?)))
    }
}

impl<E: Env> Member<E> {
    /// `None` if `request` is not for the companion.
    pub(super) async fn answer_for_companion(&self, request: &Bytes) -> Option<Response<E>> {
        let request = request.slice_ref(request.strip_prefix(MARK)?);
        let answer = self.companion.as_ref().and_then(Weak::upgrade)?.answer(request).await;
        Some(answer.map_or_else(|it| Response::Unavailable(it.to_string()), Response::Service))
    }
}

#[cfg(feature = "kafka")]
impl<E: Env, M: crate::machine::Machine> super::Node<E, M> {
    /// Gives this node a companion. Call this before [`run`](Self::run).
    pub(crate) fn accompany(&self, opener: Opener<M>) {
        let machine = super::any_state::typed::<super::TypeOf<M>>(&*self.parts.setup.machine);
        assert!(machine.companion.set(opener).is_ok(), "a node has one companion");
    }

    /// One call to the companion of each other member. A call yields `None` if it gets no answer
    /// within `limit`, and no bytes if that member has no companion.
    pub(crate) fn ask_companions(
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
