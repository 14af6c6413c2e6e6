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
//!
//! # Founding
//!
//! A node must not create a second cluster while members of an existing cluster still call it.
//!
//! Suppose that an operator empties the directory of node 1, and starts the node with its original
//! command line, which creates a cluster. The other members still call node 1 at its address: the
//! leader in every heartbeat interval, candidates in every election. Each call names the caller's
//! cluster and the former directory of node 1. So a *founder*, a node that creates a cluster,
//! listens for such calls:
//!
//! 1. It listens for [`LISTEN_HEARTBEATS`] heartbeat intervals before it creates a cluster, and
//!    stops if a member calls.
//! 2. After it has created its cluster, it still stops on such a call, as long as it is the only
//!    voter. The members may have been down or cut off at first.
//!
//! Limits: if no member reaches the founder, it creates its cluster. Once it has admitted a second
//! voter, calls no longer stop it. Then there are two clusters, and only an operator can choose
//! between them.

use std::io;
use std::time::Duration;

use tokio::sync::mpsc;
use uuid::Uuid;

use super::OwnMembership;
use super::answers::{Answers, describe};
use super::callers::{answer_calls, hear_callers};
use super::join::JOIN_PAUSE;
use super::waiting::Waiting;
use crate::env::Env;
use crate::env::rt::{self, Select2};
use crate::node::error::RunError;
use crate::node::setup::Setup;
use crate::node::timing::{IDENTIFY_LIMIT, LISTEN_HEARTBEATS};
use crate::quiet::Quiet;
use crate::raft::network::message::{Hello, Request, Response};
use crate::raft::network::{Entrance, HELLO_BYTES_MAX, ask, frame};
use crate::raft::{NodeId, Peer};
use crate::transport::{Untrusted, Wire};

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
        let Select2::First(cluster) = rt::race::<E, _, _>(Box::pin(self.identify()), waiting).await;
        cluster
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

    /// Listens for members of another cluster that expect this node.
    ///
    /// # Errors
    ///
    /// [`RunError::Expected`] when such a member calls.
    pub(crate) async fn listen_before_founding(
        &self,
        listener: &E::Listener,
    ) -> Result<(), RunError> {
        let limit = self.options.raft.heartbeat_interval * LISTEN_HEARTBEATS;
        match rt::timeout::<E, _>(limit, expected_by::<E>(listener, &self.entrance, self.id()))
            .await
        {
            None => Ok(()),
            Some(cluster) => Err(self.expected(cluster)),
        }
    }

    fn expected(&self, cluster: Uuid) -> RunError {
        RunError::Expected { node: self.id(), addr: self.options.raft_addr.clone(), cluster }
    }
}

impl<E: Env> OwnMembership<E> {
    /// Returns when this node is alone in the cluster that it created, and a node of the ensemble
    /// belongs to another cluster.
    pub(in crate::node) async fn other_cluster(&self) -> RunError {
        let own = self.member.identity.cluster;
        let mut quiet = Quiet::default();
        loop {
            for addr in &self.member.setup.options.ensemble {
                if !self.member.identity.founder || !self.member.is_alone() {
                    break;
                }
                let is_non_voter = |peer: &Peer| peer.raft == *addr && peer.began_as_non_voter();
                if self.member.other_members().iter().any(|(_, peer)| is_non_voter(peer)) {
                    continue;
                }
                let answer = match self.member.setup.ask_cluster(addr).await {
                    Ok(Response::Cluster(other)) if other != own => {
                        return RunError::OtherCluster { own, addr: addr.clone(), other };
                    }
                    Ok(Response::Cluster(_)) => continue,
                    Ok(other) => describe(other),
                    Err(error) => error.to_string(),
                };
                // The nodes that chose this one as their founder are about to join.
                if Waiting::parse(&answer)
                    .is_some_and(|it| it.list == self.member.setup.waiting().list)
                {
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

    /// Returns when a member of another cluster calls this node while this node is the only voter
    /// of the cluster that it created. A restored or recovered node is no founder: the members of
    /// its former cluster may still call it.
    pub(in crate::node) async fn expected_elsewhere(&self) -> RunError {
        let mut callers = self.expected_by.subscribe();
        loop {
            let caller = *callers.borrow_and_update();
            if let Some(cluster) = caller
                && self.member.identity.founder
                && self.member.is_alone()
            {
                return self.member.setup.expected(cluster);
            }
            if callers.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}

/// Tells a caller that this node is also waiting for a cluster.
async fn say_waiting<E: Env>(stream: Wire<E::Stream>, own: Waiting) {
    let answer = |hello: &Hello, _: &Request<E>| match hello.to {
        // This node's directory is empty: it is not the member that the caller expects.
        Some(_) => Response::Misdirected(own.to_string()),
        None => Response::Unavailable(own.to_string()),
    };
    answer_calls::<E>(stream, HELLO_BYTES_MAX, answer).await;
}

/// Waits until a caller at `listener` expects to reach `node` as a member of the caller's cluster.
/// Returns that cluster. Closes every connection after the hello; the callers connect again later.
async fn expected_by<E: Env>(listener: &E::Listener, entrance: &Entrance<E>, node: NodeId) -> Uuid {
    let (sender, mut receiver) = mpsc::channel(1);
    let hear = move |mut stream: Wire<E::Stream>| {
        let sender = sender.clone();
        async move {
            let Ok(Some(hello)) = frame::read::<Hello>(&mut stream, HELLO_BYTES_MAX).await else {
                return;
            };
            // A founder has no cluster yet, so the caller's cluster is always another one.
            if let Some(cluster) = hello.expects_elsewhere(node, Uuid::nil()) {
                // The receiver may be gone: the founder stops anyway.
                let _ = sender.send(cluster).await;
            }
        }
    };
    let (heard, hearing) = (receiver.recv(), hear_callers::<E, _>(listener, entrance, hear));
    match rt::race::<E, _, _>(heard, hearing).await {
        Select2::First(Some(cluster)) => cluster,
        // This never happens, because `hear` holds a sender.
        Select2::First(None) => std::future::pending().await,
        Select2::Second(never) => match never {},
    }
}
