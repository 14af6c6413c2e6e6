//! Members tell each other which versions they support.
//!
//! The question travels as a forwarded command, the *probe*. A program that supports only
//! [`Versions::FIRST`] refuses it.

use std::time::Duration;

use bytes::Bytes;
use yakt_base::machine::Versions;
use yakt_base::machine::command::Label;

use crate::env::Env;
use crate::node::member::Member;
use crate::node::timing::PING_LIMIT;
use crate::raft::network::Channel;
use crate::raft::network::message::{Request, Response};
use crate::raft::{NodeId, Peer};

impl<E: Env> Member<E> {
    /// The versions that this node supports.
    pub(crate) fn supported(&self) -> Versions {
        self.setup.supported()
    }

    /// The versions that the member at `peer` reported last.
    pub(crate) fn reported(&self, peer: &Peer) -> Option<Versions> {
        if peer.directory == self.identity.directory {
            return Some(self.supported());
        }
        self.shared.reports.lock().get(&peer.directory).copied()
    }

    /// Asks the node at `peer` for its versions, through `channel`.
    ///
    /// # Errors
    ///
    /// The reason why there is no answer within `limit`.
    pub(crate) async fn probe(
        &self,
        peer: &Peer,
        channel: &Channel<E>,
        limit: Duration,
    ) -> Result<Versions, String> {
        let probe = Label::Probe { directory: self.identity.directory, versions: self.supported() };
        let request = Request::Propose { command: Some(probe.encode()), key: None };
        let versions = match channel.call(request, limit).await {
            Ok(Response::Versions(versions)) => versions,
            Ok(Response::Refused(_)) => Versions::FIRST,
            Ok(Response::Misdirected(reason) | Response::Unavailable(reason)) => {
                return Err(reason);
            }
            Ok(other) => return Err(format!("it answers {other}")),
            Err(error) => return Err(error.to_string()),
        };
        self.shared.reports.lock().insert(peer.directory, versions);
        Ok(versions)
    }

    /// The answer to `command`, if it is a probe.
    pub(crate) fn answer_probe(&self, command: Option<&Bytes>) -> Option<Response<E>> {
        let Label::Probe { directory, versions } = Label::of(command?)? else { return None };
        if self.other_members().iter().any(|(_, peer)| peer.directory == directory) {
            self.shared.reports.lock().insert(directory, versions);
        }
        Some(Response::Versions(self.supported()))
    }

    /// The answer to node `node` at `peer`, if it cannot join because of its versions. The caller
    /// holds `changing_members`.
    pub(crate) async fn objection_to_versions(
        &self,
        node: NodeId,
        peer: &Peer,
    ) -> Option<Response<E>> {
        let supported =
            match self.probe(peer, &self.channel_to(node, peer), self.stretch(PING_LIMIT)).await {
                Ok(supported) => supported,
                Err(reason) => {
                    let reason = format!("node {node} does not report its versions: {reason}");
                    return Some(Response::Unavailable(reason));
                }
            };
        // An upgrade that timed out may still be in the log. After a tick, it is applied.
        if !supported.contains(self.supported().newest) && self.tick().await.is_none() {
            return Some(Response::NotLeader(self.leader()));
        }
        let active = self.active_version();
        (!supported.contains(active)).then_some(Response::Unsupported(active))
    }
}
