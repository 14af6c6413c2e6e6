//! Requests that the nodes have admitted, and that last: changes whose bodies are held back, and streams.

use std::io;
use std::ops::RangeInclusive;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::oneshot;
use yakt_cluster::env::{Stream, rt};
use yakt_cluster::node::NodeId;
use yakt_cluster::transport::{TlsOptions, Transport};
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::hosts::http;
use yakt_sim_engine::world::env::SimEnv;

use super::visits::{Pass, Visitor};

/// No checker of answers knows this topic, so they also fail if it appears in spite of a refusal.
const BODY: &str = r#"{"name":"of-the-slow-visitor"}"#;

/// A node sends this when the handler begins to read, after the check of the credentials.
const CONTINUE: &[u8] = b"HTTP/1.1 100 Continue\r\n\r\n";

/// Longest wait for a node, which may be dead.
const PATIENCE: Duration = Duration::from_secs(8);

pub(super) struct Lingering {
    release: oneshot::Sender<()>,
    answers: oneshot::Receiver<Vec<String>>,
}

async fn begin(
    env: &SimEnv,
    transport: &Transport,
    id: NodeId,
    header: &str,
) -> io::Result<impl Stream + use<>> {
    let (addr, length) = (http(id), BODY.len());
    let mut stream = transport.dial(env, &addr).await?;
    let head = format!(
        "POST /create_topic HTTP/1.1\r\nhost: {addr}\r\n{header}connection: close\r\n\
         expect: 100-continue\r\ncontent-type: application/json\r\ncontent-length: {length}\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await?;
    stream.flush().await?;
    let mut answer = [0; CONTINUE.len()];
    stream.read_exact(&mut answer).await?;
    if answer == CONTINUE { Ok(stream) } else { Err(io::ErrorKind::PermissionDenied.into()) }
}

/// Opens a watch, and returns it once the node has admitted it.
async fn watch(
    env: &SimEnv,
    transport: &Transport,
    id: NodeId,
    header: &str,
) -> io::Result<impl Stream + use<>> {
    const OK: &[u8] = b"HTTP/1.1 200";
    let addr = http(id);
    let mut stream = transport.dial(env, &addr).await?;
    let head =
        format!("GET /watch/0 HTTP/1.1\r\nhost: {addr}\r\n{header}connection: close\r\n\r\n");
    stream.write_all(head.as_bytes()).await?;
    stream.flush().await?;
    let mut answer = [0; OK.len()];
    stream.read_exact(&mut answer).await?;
    if answer == OK { Ok(stream) } else { Err(io::ErrorKind::PermissionDenied.into()) }
}

async fn finish(mut stream: impl Stream) -> io::Result<String> {
    stream.write_all(BODY.as_bytes()).await?;
    stream.flush().await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.map(|_| answer)
}

/// The outputs of those `works` that succeed in time.
async fn successes<T: Send>(works: Vec<impl Future<Output = io::Result<T>> + Send>) -> Vec<T> {
    let limited: Vec<_> =
        works.into_iter().map(|it| rt::timeout::<SimEnv, _>(PATIENCE, it)).collect();
    join_all(limited).await.into_iter().flatten().flatten().collect()
}

impl Visitor {
    fn header_and_tls(&self, pass: Pass) -> (String, Option<TlsOptions>) {
        let (token, tls) = self.credentials(pass);
        let header = token.map(|it| format!("authorization: Bearer {}\r\n", it.expose()));
        (header.unwrap_or_default(), tls)
    }

    /// Watches the metadata at every node. After `revoking`, all these streams must end.
    pub(super) async fn watch_until(
        &self,
        pass: Pass,
        revoking: impl Future<Output = Result<(), Violation>>,
    ) -> Result<(), Violation> {
        let ((header, tls), size) = (self.header_and_tls(pass), self.cluster.size());
        let (admit, admitted) = oneshot::channel();
        let reading = self.cluster.world().start("watcher", move |env| async move {
            let transport = Transport::of_client(&env, tls);
            let heads = (1..=size).map(|id| watch(&env, &transport, id, &header)).collect();
            let streams = successes(heads).await;
            if admit.send(streams.len()).is_ok() {
                // A broken stream has ended too.
                let read = async |mut it| tokio::io::copy(&mut it, &mut tokio::io::sink()).await;
                join_all(streams.into_iter().map(read).collect::<Vec<_>>()).await;
            }
        });
        if !matches!(admitted.await, Ok(1..)) {
            return Err(Violation::liveness("security: no node admits a valid watcher"));
        }
        revoking.await?;
        let ended = rt::timeout::<SimEnv, _>(PATIENCE, reading).await.map(drop);
        ended
            .ok_or_else(|| Violation::safety("security: a stream outlives its caller's revocation"))
    }

    /// Sends the head of a change to each of `nodes`, and waits until they have admitted it.
    pub(super) async fn linger(
        &self,
        pass: Pass,
        nodes: RangeInclusive<NodeId>,
    ) -> Result<Lingering, Violation> {
        let (header, tls) = self.header_and_tls(pass);
        let ((admit, admitted), (release, released), (answer, answers)) =
            (oneshot::channel(), oneshot::channel(), oneshot::channel());
        drop(self.cluster.world().start("slow-visitor", move |env| async move {
            let transport = Transport::of_client(&env, tls);
            let heads = nodes.map(|id| begin(&env, &transport, id, &header)).collect();
            let streams = successes(heads).await;
            if admit.send(streams.len()).is_ok() && released.await.is_ok() {
                let bodies = streams.into_iter().map(finish).collect();
                drop(answer.send(successes(bodies).await));
            }
        }));
        match admitted.await {
            Ok(1..) => Ok(Lingering { release, answers }),
            _ => Err(Violation::liveness("security: no node admits a valid caller")),
        }
    }
}

impl Lingering {
    /// Sends the bodies.
    pub(super) async fn never_succeeds(self) -> Result<(), Violation> {
        let gone = || Violation::liveness("security: the slow visitor has gone");
        self.release.send(()).map_err(|()| gone())?;
        match self.answers.await.map_err(|_| gone())?.iter().find(|it| it.starts_with("HTTP/1.1 2"))
        {
            Some(_) => Err(Violation::safety(
                "security: a slow request succeeds after its caller's revocation",
            )),
            None => Ok(()),
        }
    }
}
