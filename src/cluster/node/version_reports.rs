//! Members tell each other which versions they support.
//!
//! The question travels as a forwarded command, the *probe*. A program that supports only
//! [`Versions::FIRST`] refuses it.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use uuid::Uuid;
use yakt_base::machine::Versions;
use yakt_base::machine::command::Label;

use super::member::Member;
use crate::env::Env;
use crate::raft::network::Channel;
use crate::raft::network::message::{Request, Response};
use crate::raft::{NodeId, Peer};

subject! {
    /// The versions that each member reported last, by its data directory. They are only shown to
    /// operators. Decisions need a new report, because a member may have returned to its old
    /// program.
    struct VersionReports(member: Member) {
        reports: Mutex<BTreeMap<Uuid, Versions>>,
    }
}

impl<E: Env> VersionReports<E> {
    /// The versions that the member at `peer` reported last.
    pub(super) fn reported(&self, peer: &Peer) -> Option<Versions> {
        if peer.directory == self.member.identity.directory {
            return Some(self.member.supported());
        }
        self.reports.lock().get(&peer.directory).copied()
    }

    /// Forgets the reports of all nodes except `members`.
    pub(super) fn retain(&self, members: &[(NodeId, Peer)]) {
        let is_member = |known: Uuid| members.iter().any(|(_, peer)| peer.directory == known);
        self.reports.lock().retain(|known, _| is_member(*known));
    }

    /// Asks the node at `peer` for its versions, through `channel`.
    ///
    /// # Errors
    ///
    /// The reason why there is no answer within `limit`.
    pub(super) async fn probe(
        &self,
        peer: &Peer,
        channel: &Channel<E>,
        limit: Duration,
    ) -> Result<Versions, String> {
        let member = &self.member;
        let probe =
            Label::Probe { directory: member.identity.directory, versions: member.supported() };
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
        self.reports.lock().insert(peer.directory, versions);
        Ok(versions)
    }

    /// The answer to `command`, if it is a probe.
    pub(super) fn answer_probe(&self, command: Option<&Bytes>) -> Option<Response<E>> {
        let Label::Probe { directory, versions } = Label::of(command?)? else { return None };
        if self.member.other_members().iter().any(|(_, peer)| peer.directory == directory) {
            self.reports.lock().insert(directory, versions);
        }
        Some(Response::Versions(self.member.supported()))
    }
}
