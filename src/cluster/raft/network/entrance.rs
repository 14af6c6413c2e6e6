//! Lets only nodes in at the Raft port.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::frame;
use super::message::{Response, Return};
use crate::env::{Env, rt};
use crate::quiet::Quiet;
use crate::raft::config::{HELLO_DEADLINE, STRANGER_BYTES_MAX};
use crate::transport::{Caller, Scrutiny, TlsMode, Transport, Wire};

/// Longest time that a refused caller may take to read the reason.
const REFUSAL_LIMIT: Duration = Duration::from_secs(1);

/// The checks of a node's Raft port. Clones share the rate limit of their log lines.
#[derive(Clone)]
pub struct Entrance<E: Env> {
    transport: Transport,
    refusals: Arc<Mutex<Quiet<rt::Instant<E>>>>,
}

impl<E: Env> Entrance<E> {
    pub(crate) fn new(transport: Transport) -> Self {
        Self { transport, refusals: Arc::default() }
    }

    /// The stream to use. `None` if the caller is refused.
    pub(crate) async fn admit(&self, stream: E::Stream, address: &str) -> Option<Wire<E::Stream>> {
        let accepting = self.transport.accept::<E, _>(
            stream,
            address,
            Scrutiny::AfterHandshake,
            HELLO_DEADLINE,
        );
        let (stream, caller) = match accepting.await {
            Ok(accepted) => accepted,
            Err(error) if error.kind() == std::io::ErrorKind::InvalidData => {
                self.log(address, &format!("the TLS handshake failed: {error}"));
                return None;
            }
            Err(_) => return None,
        };
        let Err(reason) = self.check(&caller) else { return Some(stream) };
        self.log(address, &reason);
        let refusing = rt::timeout::<E, _>(REFUSAL_LIMIT, refuse::<E>(stream, reason));
        if let Some(Err(error)) = Box::pin(refusing).await {
            tracing::debug!(%error, "a refused Raft connection broke");
        }
        None
    }

    fn check(&self, caller: &Caller) -> Result<(), String> {
        match caller.certificate().map_err(|why| why.to_string())? {
            Some(certificate) => certificate.check_node().map_err(|why| why.to_string()),
            None if caller.is_encrypted() => Err("the Raft port needs a node's certificate".into()),
            None if self.transport.mode() == Some(TlsMode::Require) => {
                Err("the Raft port needs TLS; give the calling node --cluster-key, or --tls-cert and --tls-ca".into())
            }
            None => Ok(()),
        }
    }

    fn log(&self, address: &str, reason: &str) {
        let noted = self.refusals.lock().note(rt::now::<E>());
        if let Some(omitted_lines) = noted {
            tracing::warn!(target: "yakt::audit", address, reason, omitted_lines, "refused a Raft connection");
        }
    }
}

/// Answers the first call with `reason`.
async fn refuse<E: Env>(mut stream: Wire<E::Stream>, reason: String) -> std::io::Result<()> {
    let response = Response::<E>::Misdirected(reason);
    stream.write_all(&frame::encode(&Return { number: 0, response })?).await?;
    stream.shutdown().await?;
    // Closing a connection with unread bytes resets it, and the caller may then lose the answer.
    stream.into_raw().take(STRANGER_BYTES_MAX as u64).read_to_end(&mut Vec::new()).await.map(drop)
}
