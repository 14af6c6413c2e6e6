//! Finds out which process answers at an address.

use std::io::ErrorKind;

use uuid::Uuid;

use crate::env::Env;
use crate::node::member::Member;
use crate::node::timing::PING_LIMIT;
use crate::raft::network::CallError;
use crate::raft::network::client::{Channel, Target};
use crate::raft::network::message::{Request, Response};
use crate::raft::{NodeId, Peer};

/// The answer to a ping of a member at an address.
#[derive(Clone, Debug)]
pub(super) enum Ping {
    /// The member answers. The value is its *instance*, the unique id of its process.
    Member(Uuid),
    /// The member is not there, for this reason. Either no process listens at the address, or
    /// another node does.
    Other(String),
    /// There is no answer, for this reason.
    Silence(String),
}

/// Asks the member at the other end of `channel` for its instance.
pub(super) async fn ping<E: Env>(channel: &Channel<E>) -> Ping {
    match channel.call(Request::Instance, channel.stretch(PING_LIMIT)).await {
        Ok(Response::Instance(instance)) => Ping::Member(instance),
        Ok(Response::Misdirected(reason)) => Ping::Other(reason),
        Err(CallError::NotSent(error)) if error.kind() == ErrorKind::ConnectionRefused => {
            Ping::Other("connection refused".to_owned())
        }
        Ok(other) => Ping::Silence(format!("it answers {other}")),
        Err(error) => Ping::Silence(error.to_string()),
    }
}

impl<E: Env> Member<E> {
    /// A new channel to member `node` at `peer`.
    pub(crate) fn channel_to(&self, node: NodeId, peer: &Peer) -> Channel<E> {
        self.channel(peer.raft.clone(), Some((node, peer.directory)))
    }

    /// A new channel to `addr`, for `member` or for any member of this cluster.
    pub(super) fn channel(&self, addr: String, member: Option<(NodeId, Uuid)>) -> Channel<E> {
        let target = Target { addr, member, cluster: Some(self.identity.cluster) };
        Channel::new(self.setup.names.clone(), target)
    }

    /// Pings member `node` at `peer`, on behalf of another member.
    pub(crate) async fn reach(&self, node: NodeId, peer: &Peer) -> Response<E> {
        match ping::<E>(&self.channel_to(node, peer)).await {
            Ping::Member(instance) => Response::Instance(instance),
            Ping::Other(reason) | Ping::Silence(reason) => Response::Unavailable(reason),
        }
    }
}
