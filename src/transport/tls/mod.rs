//! TLS with rustls and ring, and certificates that are reloaded.
//!
//! A node uses new texts only if two reads in a row return them, and if they pass the checks that
//! its peers would make. So a file that is being written has no effect.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::rewound::Rewound;
use super::{Certificate, Scrutiny, TlsMode};
use crate::env::{Env, Stream, rt};
use crate::sync::Mutex;

mod describe;
mod material;
mod options;
pub(super) mod pem;
mod secured;

use self::material::{Clock, Material};
pub use self::options::{Pem, TlsOptions};
pub(super) use self::secured::{Presented, Secured, into_raw};

/// Pause between two reads of the files.
const READ_PAUSE: Duration = Duration::from_millis(500);

/// The certificates of open connections are checked again after this many reads.
const READS_PER_ROUND: u64 = 20;

/// A warning about an expiry is repeated after this many reads: an hour.
const READS_PER_WARNING: u64 = 7_200;

/// Warnings begin this long before an expiry, or after two thirds of a shorter lifetime.
const EXPIRY_NOTICE: Duration = Duration::from_hours(30 * 24);

/// The result of one read.
type Texts = Result<Pem, String>;

#[derive(Debug)]
pub(super) struct Tls {
    options: TlsOptions,
    /// The host of the node. A client has none.
    host: Option<String>,
    clock: Arc<Clock>,
    state: Mutex<State>,
    round: AtomicU64,
}

#[derive(Debug)]
struct State {
    /// The last texts that could be used, or the reason why none could.
    material: Result<Arc<Material>, String>,
    /// The last texts that were tried.
    tried: Texts,
    has_failed: bool,
}

impl Tls {
    pub(super) fn new<E: Env>(env: &E, options: TlsOptions, host: Option<String>) -> Self {
        let env = env.clone();
        let clock = Arc::new(Clock(Box::new(move || env.wall_clock())));
        let tried = (options.source)().map_err(|error| error.to_string());
        let material = tried.clone().and_then(|pem| Material::new(&pem, &clock, host.as_deref()));
        let state = State { material: material.map(Arc::new), tried, has_failed: false };
        Self { options, host, clock, state: Mutex::new(state), round: AtomicU64::new(0) }
    }

    pub(super) fn fault(&self) -> Option<String> {
        self.material().err()
    }

    pub(super) const fn mode(&self) -> TlsMode {
        self.options.mode
    }

    pub(super) fn http_mode(&self) -> TlsMode {
        self.options.http_mode.unwrap_or(self.options.mode)
    }

    pub(super) fn certificates(&self) -> Vec<(&'static str, Certificate)> {
        let Ok(material) = self.material() else { return Vec::new() };
        let both = [("cert", &material.own), ("ca", &material.authority)];
        both.into_iter().filter_map(|(name, it)| Some((name, it.clone()?))).collect()
    }

    pub(super) fn has_failed_reload(&self) -> bool {
        self.state.lock().has_failed
    }

    fn material(&self) -> Result<Arc<Material>, String> {
        self.state.lock().material.clone()
    }

    /// A number that changes when the certificates of open connections need another check.
    fn round(&self) -> u64 {
        self.round.load(Ordering::Acquire)
    }

    async fn read<E: Env>(&self, env: &E) -> Texts {
        let source = Arc::clone(&self.options.source);
        env.blocking(move || source()).await.flatten().map_err(|error| error.to_string())
    }

    /// Uses `texts`, if they are new and correct. Returns whether it does.
    fn adopt(&self, texts: Texts) -> bool {
        let mut state = self.state.lock();
        let is_new = state.tried != texts;
        // A certificate that was not valid yet may have become so.
        if !is_new && !state.has_failed {
            return false;
        }
        let built =
            texts.clone().and_then(|it| Material::new(&it, &self.clock, self.host.as_deref()));
        (state.tried, state.has_failed) = (texts, built.is_err());
        match built {
            Ok(material) => {
                tracing::info!(
                    expiry = material.own.as_ref().map(Certificate::expiry),
                    "reloaded the certificates"
                );
                state.material = Ok(Arc::new(material));
                self.round.fetch_add(1, Ordering::Release);
            }
            Err(reason) if is_new => {
                tracing::warn!(
                    reason,
                    "cannot reload the certificates; the earlier ones stay in use"
                );
            }
            Err(_) => {}
        }
        !state.has_failed
    }

    pub(super) async fn reload<E: Env>(&self, env: &E) {
        self.adopt(self.read(env).await);
    }

    pub(super) async fn keep_current<E: Env>(&self, env: &E) -> Infallible {
        let (mut last, mut reads) = (None, 0);
        loop {
            let texts = self.read(env).await;
            let is_reloaded =
                last.replace(texts.clone()).as_ref() == Some(&texts) && self.adopt(texts);
            if is_reloaded || reads % READS_PER_WARNING == 0 {
                self.warn_of_expiry();
                self.warn_of_missing_list();
            }
            reads += 1;
            if reads % READS_PER_ROUND == 0 {
                self.round.fetch_add(1, Ordering::Release);
            }
            rt::sleep::<E>(READ_PAUSE).await;
        }
    }

    fn warn_of_expiry(&self) {
        for (_, it) in self.certificates() {
            let notice = EXPIRY_NOTICE.min(it.not_after.saturating_sub(it.not_before) / 3);
            if it.not_after.saturating_sub(self.clock.0()) <= notice {
                let (subject, expiry) = (it.subject.as_str(), it.expiry());
                tracing::warn!(subject, expiry, "a certificate expires soon; replace its file");
            }
        }
    }

    fn warn_of_missing_list(&self) {
        if let Some(authority) = self.material().ok().and_then(|it| it.unlisted.clone()) {
            tracing::warn!(
                authority,
                "a trusted authority has no CRL, so none of its certificates counts as revoked"
            );
        }
    }

    pub(super) async fn accept<S: Stream>(
        self: &Arc<Self>,
        stream: Rewound<S>,
        scrutiny: Scrutiny,
    ) -> io::Result<(Secured<S>, Option<Arc<Presented>>)> {
        let config = self.material().map_err(invalid)?.server(scrutiny);
        let acceptor = TlsAcceptor::from(config.ok_or(io::ErrorKind::Unsupported)?);
        let stream = acceptor.accept(stream).await?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let presented = Presented::new(self, chain, None);
        let enforced = presented.clone().filter(|_| scrutiny != Scrutiny::PerRequest);
        Ok((Secured { stream: stream.into(), enforced }, presented))
    }

    pub(super) async fn open<S: Stream>(
        self: &Arc<Self>,
        stream: Rewound<S>,
        host: String,
    ) -> io::Result<Secured<S>> {
        let connector = TlsConnector::from(Arc::clone(&self.material().map_err(invalid)?.client));
        let opened = connector.connect(material::name(&host).map_err(invalid)?, stream).await;
        let stream = opened.map_err(|error| {
            let reason = error.get_ref().and_then(|it| it.downcast_ref()).map(material::reason);
            let is_closed = error.kind() == io::ErrorKind::UnexpectedEof;
            match reason {
                Some(reason) => invalid(reason),
                None if is_closed => io::Error::other("the TLS handshake got no answer"),
                None => error,
            }
        })?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let enforced = self.host.as_ref().and_then(|_| Presented::new(self, chain, Some(host)));
        Ok(Secured { stream: stream.into(), enforced })
    }
}

fn invalid(reason: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.to_string())
}
