//! Contacts the *ensemble*: the nodes listed in the `-e` option. A node does this while it has no
//! cluster, or while it is the only voter of a cluster that it created.
//!
//! A node with an empty directory and an ensemble joins the cluster of the first member that
//! answers. It waits indefinitely, and logs the answers. Meanwhile it listens on its Raft port and
//! tells callers that it is waiting. So if all nodes wait for each other, their logs say so.
//! If they all have the same list, one of them creates the cluster: see [`Waiting::founds`].
//!
//! If `-e` was forgotten at the first start, the node created a cluster. It stays alone in that
//! cluster even if `-e` is given later, because its directory belongs to that cluster. If a node of
//! the ensemble belongs to another cluster, this node stops with [`RunError::OtherCluster`].
//! Otherwise it would serve a state that no other node has.

use std::io;
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use uuid::Uuid;

use super::answers::{Answers, describe};
use super::callers::hear_callers;
use super::join::JOIN_PAUSE;
use super::waiting::Waiting;
use crate::env::Env;
use crate::env::rt::{self, Select2};
use crate::node::error::RunError;
use crate::node::member::Member;
use crate::node::setup::Setup;
use crate::node::timing::IDENTIFY_LIMIT;
use crate::quiet::Quiet;
use crate::raft::Peer;
use crate::raft::network::message::{Call, Hello, Request, Response, Return};
use crate::raft::network::{HELLO_BYTES_MAX, ask, frame};
use crate::transport::Untrusted;
use crate::transport::Wire;

/// Interval at which a node that is alone in its cluster polls the ensemble.
const ALONE_INTERVAL: Duration = Duration::from_secs(1);

impl<E: Env> Setup<E> {
    /// Polls the ensemble until a node returns its cluster id. `None` if this node is to create the
    /// cluster.
    ///
    /// # Errors
    ///
    /// [`RunError::Refused`] when a node of the ensemble refuses this node.
    pub(crate) async fn wait_for_cluster(
        &self,
        listener: &E::Listener,
    ) -> Result<Option<Uuid>, RunError> {
        let own = self.waiting();
        let say = move |stream| say_waiting::<E>(stream, own);
        let waiting = hear_callers::<E, _>(listener, &self.entrance, say);
        match rt::race::<E, _, _>(Box::pin(self.identify()), waiting).await {
            Select2::First(cluster) => cluster,
            Select2::Second(never) => match never {},
        }
    }

    fn waiting(&self) -> Waiting {
        let waiting = Waiting::new(self.id(), &self.options.ensemble, self.instance);
        Waiting { is_non_voter: self.options.non_voter, ..waiting }
    }

    async fn identify(&self) -> Result<Option<Uuid>, RunError> {
        let (mut answers, own) = (Answers::<E>::new(), self.waiting());
        loop {
            let (mut waiting, mut is_distrusted) = (Vec::new(), false);
            for addr in &self.options.ensemble {
                if *addr == self.options.raft_addr {
                    waiting.push(Some(own));
                    continue;
                }
                let answer = match self.ask_cluster(addr).await {
                    Ok(Response::Cluster(cluster)) => return Ok(Some(cluster)),
                    Ok(Response::Refused(reason) | Response::Misdirected(reason)) => {
                        return Err(RunError::Refused(reason));
                    }
                    Ok(other) => describe(other),
                    Err(error) => {
                        is_distrusted |= Untrusted::is_cause_of(&error);
                        error.to_string()
                    }
                };
                waiting.push(Waiting::parse(&answer));
                answers.note(addr, answer);
            }
            if own.founds(&waiting) {
                tracing::info!("every node of the ensemble is new; this one creates the cluster");
                return Ok(None);
            }
            answers.write(if is_distrusted {
                "waiting for a cluster to join, but TLS fails; check this node's key or certificates"
            } else {
                "waiting for a cluster to join; if there is none yet, start one node without -e, \
                 or start all nodes with the same -e that lists them all"
            });
            rt::sleep::<E>(JOIN_PAUSE).await;
        }
    }

    async fn ask_cluster(&self, addr: &str) -> io::Result<Response<E>> {
        let (asked, limit) =
            (ask(&self.names, addr, Request::Identify), self.options.raft.stretch(IDENTIFY_LIMIT));
        let late =
            || io::Error::new(io::ErrorKind::TimedOut, format!("no answer within {limit:?}"));
        rt::timeout::<E, _>(limit, asked).await.unwrap_or_else(|| Err(late()))
    }
}

impl<E: Env> Member<E> {
    /// Returns when this node is alone in the cluster that it created, and a node of the ensemble
    /// belongs to another cluster.
    pub(crate) async fn other_cluster(&self) -> RunError {
        let own = self.identity.cluster;
        let mut quiet = Quiet::default();
        loop {
            for addr in &self.setup.options.ensemble {
                if !self.identity.founder || !self.is_alone() {
                    break;
                }
                let is_non_voter = |peer: &Peer| peer.raft == *addr && peer.began_as_non_voter();
                if self.other_members().iter().any(|(_, peer)| is_non_voter(peer)) {
                    continue;
                }
                let answer = match self.setup.ask_cluster(addr).await {
                    Ok(Response::Cluster(other)) if other != own => {
                        return RunError::OtherCluster { own, addr: addr.clone(), other };
                    }
                    Ok(Response::Cluster(_)) => continue,
                    Ok(other) => describe(other),
                    Err(error) => error.to_string(),
                };
                // The nodes that chose this one as their founder are about to join.
                if Waiting::parse(&answer).is_some_and(|it| it.list == self.setup.waiting().list) {
                    continue;
                }
                if let Some(omitted_lines) = quiet.note(rt::now::<E>()) {
                    tracing::warn!(
                        addr,
                        answer,
                        omitted_lines,
                        "this node is alone in the cluster that it founded, although -e names \
                         other nodes"
                    );
                }
            }
            rt::sleep::<E>(ALONE_INTERVAL).await;
        }
    }
}

/// Tells a caller that this node is also waiting for a cluster.
async fn say_waiting<E: Env>(mut stream: Wire<E::Stream>, own: Waiting) {
    let Ok(Some(hello)) = frame::read::<Hello>(&mut stream, HELLO_BYTES_MAX).await else { return };
    // The caller closes the connection after an error, and calls again.
    while let Ok(Some(call)) = frame::read::<Call<E>>(&mut stream, HELLO_BYTES_MAX).await {
        let reason = own.to_string();
        let response = match hello.to {
            // This node's directory is empty: it is not the member that the caller expects.
            Some(_) => Response::Misdirected(reason),
            None => Response::<E>::Unavailable(reason),
        };
        let Ok(frame) = frame::encode(&Return { number: call.number, response }) else { return };
        if stream.write_all(&frame).await.is_err() || stream.flush().await.is_err() {
            return;
        }
    }
}
