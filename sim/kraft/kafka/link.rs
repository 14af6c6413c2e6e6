//! A connection to a controller of either quorum. The judge sees every exchange with a node.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use yakt_cluster::env::{Env, rt};
use yakt_cluster::transport::{Transport, Wire};
use yakt_controller::kafka::protocol::brokers::BrokerHeartbeatRequest;
use yakt_controller::kafka::protocol::{Header, Request, decode_response, encode_request};
use yakt_sim_engine::check::nanos;
use yakt_sim_engine::record::hosts::node_of;
use yakt_sim_engine::world::env::SimEnv;

use super::check::protocol::{CLIENT_ID_AT, Caller, Sasl};
use super::security::{ANONYMOUS, tls};
use super::site::Site;
use crate::check::with_oracle;
use crate::stored::Frame;

/// A broker's timeout for a request to a controller.
const REQUEST_LIMIT: Duration = Duration::from_secs(2);

pub(super) async fn read_frame(stream: &mut (impl AsyncReadExt + Unpin)) -> io::Result<Vec<u8>> {
    let mut frame = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut frame).await.map(|_| frame)
}

pub(super) async fn write_frame(
    stream: &mut (impl AsyncWriteExt + Unpin),
    frame: &[u8],
) -> io::Result<()> {
    let size = u32::try_from(frame.len()).map_err(io::Error::other)?;
    stream.write_all(&[&size.to_be_bytes(), frame].concat()).await?;
    stream.flush().await
}

pub(super) fn with_client_id(frame: &[u8], id: &str) -> Vec<u8> {
    let length = u16::try_from(id.len()).expect("a short id").to_be_bytes();
    [&frame[..CLIENT_ID_AT], &length, id.as_bytes(), &frame[CLIENT_ID_AT + length.len()..]].concat()
}

/// At most one connection, to the address of the last call.
pub(super) struct Link {
    env: SimEnv,
    pub(super) site: Arc<Site>,
    transport: Transport,
    /// The user of a new connection.
    caller: Caller,
    patience: Duration,
    open: Option<(String, Wire<<SimEnv as Env>::Stream>, Caller)>,
    calls: i32,
    client_id: Option<String>,
    /// See [`Frame::tls`].
    tls: Option<(u64, Option<String>)>,
}

impl Link {
    pub(super) fn new(env: SimEnv, site: Arc<Site>) -> Self {
        let caller = Caller { principal: ANONYMOUS.to_owned(), ..Caller::default() };
        let transport = Transport::of_client(&env, None);
        Self {
            env,
            site,
            transport,
            caller,
            patience: REQUEST_LIMIT,
            open: None,
            calls: 0,
            client_id: None,
            tls: None,
        }
    }

    /// This link, with a `client.id` in its requests.
    pub(super) fn named(self, client_id: String) -> Self {
        Self { client_id: Some(client_id), ..self }
    }

    /// This link with another timeout.
    pub(super) fn waiting(self, patience: Duration) -> Self {
        Self { patience, ..self }
    }

    /// Another link, with TLS and a certificate for `user`.
    pub(super) fn encrypted(&self, user: Option<&str>) -> Self {
        let principal = user.map(|name| format!("User:{name}")).unwrap_or_default();
        let caller = Caller { principal, sasl: Sasl::Unused, ..Caller::default() };
        let transport = Transport::of_client(&self.env, Some(tls(user, &[])));
        Self {
            transport,
            caller,
            patience: self.patience,
            tls: Some((nanos(), user.map(str::to_owned))),
            ..Self::new(self.env.clone(), Arc::clone(&self.site))
        }
    }

    pub(super) fn is_signed_in(&self, addr: &str) -> bool {
        self.open
            .as_ref()
            .is_some_and(|(open, _, caller)| open == addr && caller.sasl == Sasl::Done)
    }

    /// Sends `request` in its newest version. `None` if the outcome is unknown.
    ///
    /// # Panics
    ///
    /// When the answer is malformed, or belongs to another request.
    pub(super) async fn call<R: Request>(
        &mut self,
        addr: &str,
        request: &R,
    ) -> Option<R::Response> {
        self.call_in(*R::API.versions.end(), addr, request).await
    }

    /// Like [`call`](Self::call), in another version.
    pub(super) async fn call_in<R: Request>(
        &mut self,
        version: i16,
        addr: &str,
        request: &R,
    ) -> Option<R::Response> {
        self.calls += 1;
        let frame = encode_request(request, version, self.calls);
        let frame = self.client_id.as_ref().map(|id| with_client_id(&frame, id)).unwrap_or(frame);
        let answer = self.send(addr, &frame).await?;
        let (id, response) = decode_response::<R>(&answer, version).expect("a well-formed answer");
        assert_eq!(id, self.calls, "answers keep the order of their requests");
        Some(response)
    }

    /// Sends a frame without its size, and returns that of the answer.
    pub(super) async fn send(&mut self, addr: &str, frame: &[u8]) -> Option<Vec<u8>> {
        Frame::note(self.env.host(), addr, frame, self.tls.clone());
        rt::timeout::<SimEnv, _>(self.patience, self.exchange(addr, frame)).await?.ok()
    }

    /// The connection stays open only after a whole exchange.
    async fn exchange(&mut self, addr: &str, frame: &[u8]) -> io::Result<Vec<u8>> {
        let (mut stream, mut caller) = match self.open.take() {
            Some((open, stream, caller)) if open == addr => (stream, caller),
            _ => (self.transport.dial(&self.env, addr).await?, self.caller.clone()),
        };
        let cluster = &self.site.cluster;
        let number = node_of(addr).map(|node| {
            let applied = cluster
                .node(node)
                .and_then(|node| node.applied()?.last)
                .map_or(0, |last| last.index);
            cluster.watch().expect_audit(node);
            self.site.judged(|judge| judge.sent(&caller, node, applied, frame))
        });
        let beat = number.and(sender_of_heartbeat(frame)).map(|id| (id, nanos(), None));
        with_oracle(cluster, |it| it.heartbeats.extend(beat));
        write_frame(&mut stream, frame).await?;
        let answer = read_frame(&mut stream).await?;
        with_oracle(cluster, |oracle| {
            beat.and_then(|beat| oracle.heartbeats.iter_mut().rfind(|it| **it == beat))
                .map(|it| it.2 = Some(nanos()))
        });
        let points =
            number.map(|it| self.site.judged(|judge| judge.received(it, &mut caller, &answer)));
        cluster.watch().coverage().reach_points(points.unwrap_or_default());
        self.open = Some((addr.to_owned(), stream, caller));
        Ok(answer)
    }
}

fn sender_of_heartbeat(frame: &[u8]) -> Option<i32> {
    let (header, body) =
        Header::read(frame).ok().filter(|it| it.0.key == BrokerHeartbeatRequest::API.key)?;
    Some(header.body::<BrokerHeartbeatRequest>(body).ok()?.broker_id)
}
