//! Learns the addresses of the members from the nodes.
//!
//! From the client's place, a member's address may lead to another cluster: for example, 127.0.0.1
//! if the client came through a tunnel. So each new connection to such an address is checked first.

use std::time::Duration;

use hyper::Request;
use hyper::body::Bytes;
use serde::Deserialize;
use uuid::Uuid;

use super::connection::Connection;
use super::{ClientError, Remote, address};
use crate::env::{Env, rt};
use crate::http::cluster::CLUSTER;

/// A node lists the members without asking the leader.
const INQUIRY_LIMIT: Duration = Duration::from_secs(1);

/// The needed part of `/cluster`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    cluster_id: Option<Uuid>,
    permanent_id: Option<Uuid>,
    nodes: Vec<Member>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Member {
    http: String,
    #[serde(default)]
    non_voter: bool,
}

impl Status {
    async fn ask<E: Env>(connection: &mut Connection<E>) -> Result<Self, ClientError> {
        let mut request = Request::new(Bytes::new());
        *request.uri_mut() = hyper::Uri::from_static(CLUSTER.path);
        let answer = connection.send(request).await;
        let addr = connection.addr();
        let answer = answer.map_err(|error| error.of_request(addr, false))?;
        serde_json::from_slice(answer.body()).map_err(|_| {
            let refusal = ClientError::of_answer(answer.status().as_u16(), answer.body());
            ClientError::NoAnswer(format!("{addr}: {refusal}"))
        })
    }

    /// A new cluster lacks the second id, and a restored one has changed the first.
    fn ids(&self) -> Vec<Uuid> {
        self.cluster_id.into_iter().chain(self.permanent_id).collect()
    }
}

impl<A, E: Env> Remote<A, E> {
    /// Asks the current node for the members, if that is due.
    pub(super) async fn learn_members(&self, deadline: rt::Instant<E>) {
        if !self.pool.begins_inquiry() {
            return;
        }
        let left = deadline - rt::now::<E>().min(deadline);
        let (_, mut connection) = self.connection(INQUIRY_LIMIT.min(left));
        match Box::pin(self.own_status(&mut connection)).await {
            // A node that has not joined yet knows no members.
            Ok(status) if status.nodes.is_empty() => {}
            Ok(status) => {
                // A non-voter may be far away, and the client would stay with it.
                let near = status.nodes.iter().filter(|node| !node.non_voter);
                let addrs = near.map(|node| address::of_member(&node.http, connection.addr()));
                self.pool.learn(status.ids(), addrs);
                self.pool.keep(connection);
            }
            Err(error) => tracing::debug!(%error, "cannot ask for the members"),
        }
    }

    /// Fails unless `connection` leads to the client's cluster.
    pub(super) async fn check_cluster(
        &self,
        connection: &mut Connection<E>,
    ) -> Result<(), ClientError> {
        if connection.is_open() {
            return Ok(());
        }
        if self.pool.accepts(connection.addr(), &[]) {
            connection.address().map_err(ClientError::InvalidRequest)?;
        } else {
            Box::pin(self.own_status(connection)).await?;
        }
        Ok(())
    }

    async fn own_status(&self, connection: &mut Connection<E>) -> Result<Status, ClientError> {
        let status = Status::ask(connection).await?;
        if self.pool.accepts(connection.addr(), &status.ids()) {
            return Ok(status);
        }
        Err(ClientError::NoAnswer(format!(
            "{}: it is no member of this cluster",
            connection.addr()
        )))
    }
}
