//! Connections and frames.
//!
//! A connection answers one request after another. So the answers keep their order, and the limit on
//! connections also limits the fetches that wait. A bad frame closes its connection, with a warning.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use parking_lot::Mutex;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::sync::{Semaphore, watch};
use yakt_cluster::env::{Env, Listener, rt};
use yakt_cluster::http::sharing::Sharing;
use yakt_cluster::metrics::Latency;
use yakt_cluster::transport::{HANDSHAKE_LIMIT, Scrutiny};
use yakt_metadata::{ConfigResource, stored_number};

use self::sign_in::SignIn;
use super::access::AccessControl;
use super::admin::AdminRequests;
use super::brokers::BrokerRequests;
use super::local::{LocalController, Trouble};
use super::log::LogServer;
use super::security::SecurityProtocol;
use super::session::Session;

mod dispatch;
mod handling;
mod rights;
mod sign_in;

/// Largest size of a request. An ISR change of 100,000 partitions takes 6 MB.
const FRAME_BYTES_MAX: u32 = 16 << 20;

/// A request above this size waits for one of [`LARGE_FRAMES_MAX`] permits.
const SMALL_FRAME_BYTES: u32 = 64 << 10;

/// Largest number of large requests in memory.
const LARGE_FRAMES_MAX: usize = 4;

/// Longest time between two requests: Kafka's `connections.max.idle.ms`.
const IDLE_LIMIT: Duration = Duration::from_mins(10);

/// Longest time for the transfer of one frame.
const TRANSFER_LIMIT: Duration = Duration::from_secs(30);

/// Pause after a failed accept. The usual cause is a lack of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// The reason why a connection ends early.
#[derive(Debug, thiserror::Error)]
enum Closed {
    #[error(transparent)]
    Broken(#[from] io::Error),
    #[error("{0}")]
    Refused(String),
    /// The caller has no valid credentials.
    #[error("{0}")]
    Unknown(String),
}

/// The connections of the Kafka port, and the handlers of their requests.
pub(super) struct Server<E: Env> {
    local: Arc<LocalController<E>>,
    access: AccessControl<E>,
    sasl: SignIn<E>,
    admin: AdminRequests<E>,
    brokers: BrokerRequests<E>,
    log: Arc<LogServer<E>>,
    /// The time of requests, by their name.
    durations: Arc<Mutex<BTreeMap<&'static str, Latency>>>,
}

impl<E: Env> Server<E> {
    pub(super) fn new(
        local: &Arc<LocalController<E>>,
        brokers: BrokerRequests<E>,
        log: Arc<LogServer<E>>,
    ) -> Self {
        let durations = Arc::<Mutex<BTreeMap<&'static str, Latency>>>::default();
        let measured = Arc::clone(&durations);
        local.node().add_metrics(move |scrape, _| {
            let measured = measured.lock();
            let all = measured.iter().map(|(api, it)| (vec![("request", (*api).to_owned())], it));
            let help = "Time to answer a request of Kafka's protocol. A fetch includes its wait";
            scrape.latencies("yakt_kafka_request_duration_seconds", help, all);
        });
        brokers.report_callers();
        brokers.report_lags();
        Self {
            local: Arc::clone(local),
            access: AccessControl::new(local),
            sasl: SignIn::new(local),
            admin: AdminRequests::new(local),
            brokers,
            log,
            durations,
        }
    }

    /// Serves `listener`. Dropping the future closes all connections.
    pub(super) async fn serve(self: &Arc<Self>, listener: E::Listener) -> Infallible {
        let options = self.local.options();
        for (setting, reason) in &options.unhonoured {
            tracing::warn!(setting, reason, "cannot honour a setting of Kafka");
        }
        for text in options.malformed_lines().chain(options.warnings.clone()) {
            tracing::warn!("{text}");
        }
        if let Ok(addr) = listener.local_addr() {
            tracing::info!(id = %self.local.own().id, %addr, "serving Kafka's brokers");
            let is_exposed = !self.local.node().env().is_loopback(&addr);
            if is_exposed && self.local.admission().protocols == [SecurityProtocol::SaslPlaintext] {
                tracing::warn!(%addr, "the Kafka port has no TLS, so passwords and metadata cross the network in plain text");
            }
        }
        let all = options.connections.min(Semaphore::MAX_PERMITS);
        let slots = Arc::new(Semaphore::new(all));
        let large = Arc::new(Semaphore::new(LARGE_FRAMES_MAX));
        let (serving, sharing) = (watch::Sender::new(()), Sharing::new());
        loop {
            let (stream, client) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    self.local.warn(
                        Trouble::Accept,
                        format_args!("cannot accept a Kafka connection: {error}"),
                    );
                    rt::sleep::<E>(ACCEPT_BACKOFF).await;
                    continue;
                }
            };
            let max = self.configured_connections().map_or(all, |max| max.min(all));
            let slot = Arc::clone(&slots).try_acquire_owned().ok();
            let Some(slot) = slot.filter(|_| all - slots.available_permits() <= max) else {
                let text = format_args!("refused {client}: all {max} Kafka connections are in use");
                self.local.warn(Trouble::Accept, text);
                continue;
            };
            let (server, large, mut serving) =
                (Arc::clone(self), Arc::clone(&large), serving.subscribe());
            sharing.spawn::<E>(async move {
                let answering = async {
                    match server.answer_all(stream, &client, &large).await {
                        Ok(()) => {}
                        Err(Closed::Unknown(reason)) => {
                            server.local.note_failed_handshake("unknown", &client, &reason);
                        }
                        Err(Closed::Broken(error))
                            if matches!(
                                error.kind(),
                                io::ErrorKind::InvalidData | io::ErrorKind::PermissionDenied
                            ) =>
                        {
                            server.local.note_failed_handshake(
                                "unknown",
                                &client,
                                &format!("TLS failed: {error}"),
                            );
                        }
                        Err(Closed::Broken(error)) => {
                            tracing::debug!(%error, "a Kafka connection broke");
                        }
                        Err(Closed::Refused(reason)) => {
                            let text =
                                format_args!("closed the Kafka connection of {client}: {reason}");
                            server.local.warn(Trouble::Frame, text);
                        }
                    }
                };
                rt::race::<E, _, _>(serving.changed(), answering).await;
                drop(slot);
            });
        }
    }

    async fn answer_all(
        self: &Arc<Self>,
        stream: E::Stream,
        client: &str,
        large: &Semaphore,
    ) -> Result<(), Closed> {
        let transport = self.local.transport();
        let accepting =
            transport.accept::<E, _>(stream, client, Scrutiny::InHandshake, HANDSHAKE_LIMIT);
        let (stream, caller) = accepting.await?;
        if self.local.requires_tls() && !caller.is_encrypted() {
            let reason = "this port needs TLS; map the controller's listener to SSL or SASL_SSL";
            return Err(Closed::Unknown(reason.to_owned()));
        }
        let (mut stream, session) =
            (BufReader::new(stream), Arc::new(Session::new(caller, self.local.options())));
        while !session.has_failed() {
            let is_known = session.principal(self.local.node()).is_ok();
            let Some(first) = rt::timeout::<E, _>(
                if is_known { IDLE_LIMIT } else { HANDSHAKE_LIMIT },
                stream.fill_buf(),
            )
            .await
            else {
                return Ok(());
            };
            if first?.is_empty() {
                return Ok(());
            }
            let size = checked_size(in_time::<E, _>(stream.read_u32()).await?)?;
            if size > SMALL_FRAME_BYTES {
                session.principal(self.local.node()).map_err(Closed::Unknown)?;
            }
            let permit = if size > SMALL_FRAME_BYTES { Some(large.acquire().await) } else { None };
            // The buffer grows with the bytes that arrive.
            let mut frame = Vec::new();
            in_time::<E, _>((&mut stream).take(size.into()).read_to_end(&mut frame)).await?;
            if frame.len() < size as usize {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
            let mut answer = vec![0; size_of::<u32>()];
            let answered = self.answer_while_entitled(&session, &frame, &mut answer).await;
            answered.map_err(|it| {
                session
                    .principal(self.local.node())
                    .map_or_else(Closed::Unknown, |_| Closed::Refused(it))
            })?;
            let size = u32::try_from(answer.len() - size_of::<u32>()).map_err(io::Error::other)?;
            answer[..size_of::<u32>()].copy_from_slice(&size.to_be_bytes());
            in_time::<E, _>(stream.write_all(&answer)).await?;
            in_time::<E, _>(stream.flush()).await?;
            // A throttled client must not hold up the large requests of brokers.
            drop((permit, frame, answer));
            let pause = std::mem::take(&mut *session.pause.lock());
            if !pause.is_zero() {
                rt::sleep::<E>(pause.min(IDLE_LIMIT)).await;
            }
            // Requests that have already arrived would otherwise be answered without any pause.
            if stream.fill_buf().now_or_never().transpose()?.is_some() {
                rt::yield_now().await;
            }
        }
        in_time::<E, _>(stream.shutdown()).await
    }

    /// The config `max.connections` of this controller's id.
    fn configured_connections(&self) -> Option<usize> {
        let (view, own) =
            (self.local.node().image()?, ConfigResource::Broker(Some(self.local.own().id)));
        let config =
            view.state.configs_of(&own).find(|(name, _)| name.as_str() == "max.connections");
        stored_number(config?.1.as_str())
    }
}

async fn in_time<E: Env, T>(
    transfer: impl Future<Output = io::Result<T>> + Send,
) -> Result<T, Closed> {
    let late = || Closed::Refused(format!("a frame took longer than {TRANSFER_LIMIT:?}"));
    Ok(rt::timeout::<E, _>(TRANSFER_LIMIT, transfer).await.ok_or_else(late)??)
}

/// Checks the first four bytes of a frame. The start of another protocol reads as a huge size.
fn checked_size(size: u32) -> Result<u32, Closed> {
    let reason = match size.to_be_bytes() {
        _ if size <= FRAME_BYTES_MAX => return Ok(size),
        [0x16, 0x03, ..] => "it speaks TLS, but this port does not; check --cluster-key and \
                             listener.security.protocol.map"
            .to_owned(),
        [b'A'..=b'Z', b'A'..=b'Z', b'A'..=b'Z', _] => {
            "it speaks HTTP, but this is the port for Kafka's brokers".to_owned()
        }
        _ => {
            format!("a request of {size} bytes exceeds {FRAME_BYTES_MAX}; is it Kafka's protocol?")
        }
    };
    Err(Closed::Refused(reason))
}
