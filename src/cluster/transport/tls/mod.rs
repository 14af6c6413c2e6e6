//! TLS with rustls and ring, and certificates that are reloaded.
//!
//! A node uses new texts only if two reads in a row return them. So a file that is being written has
//! no effect. `offer` chooses the files to use, and `trust` checks certificates against them.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::revocations::CertificateId;
use super::rewound::Rewound;
use super::{Certificate, JavaRules, Scrutiny, TlsMode, Untrusted};
use crate::env::{Env, Stream, rt};

mod authorities;
mod describe;
mod files;
mod flaws;
pub(super) mod holder;
mod identity;
mod java;
mod lists;
mod material;
mod offer;
pub(super) mod options;
pub(super) mod pem;
mod secured;
mod steady;
mod trust;
mod verifier;
mod warnings;

pub use self::files::{pem_text, read_pem};
use self::holder::Holder;
use self::material::{Clock, Material};
use self::offer::Offer;
use self::options::Texts;
pub use self::options::{Pem, TlsOptions};
pub(super) use self::secured::{Presented, Secured, into_raw};
use self::warnings::Warning;

/// Pause between two reads of the files.
const READ_PAUSE: Duration = Duration::from_millis(500);

/// A warning is repeated after this many reads: an hour.
const READS_PER_WARNING: u64 = 7_200;

#[derive(Debug)]
pub(super) struct Tls {
    options: TlsOptions,
    /// The host of the node. A client has none.
    host: Option<String>,
    java: Option<JavaRules>,
    /// The hosts at which clients reach the node.
    advertised: Mutex<BTreeSet<String>>,
    clock: Arc<Clock>,
    holder: Arc<Holder>,
    state: Mutex<State>,
    round: AtomicU64,
}

#[derive(Debug)]
struct State {
    /// The last texts that could be used, or the reason why none could.
    material: Result<Arc<Material>, String>,
    /// The last texts that were tried.
    tried: Texts,
    /// The reason why some of them are not in use, and the seconds for which it holds.
    failure: Option<(String, Range<u64>)>,
}

impl Tls {
    pub(super) fn new<E: Env>(
        env: &E,
        options: TlsOptions,
        host: Option<String>,
        java: Option<JavaRules>,
    ) -> Self {
        let env = env.clone();
        let clock = Arc::new(Clock(Box::new(move || env.wall_clock())));
        let mut seed = [0; 32];
        for part in seed.chunks_mut(size_of::<u64>()).filter(|_| options.has_key()) {
            part.copy_from_slice(&rt::random::<E>().to_le_bytes());
        }
        let mut subject = options.subject.clone().unwrap_or_default();
        subject.hosts.extend(host.clone());
        let (subject, issued) = (Mutex::new(subject), Mutex::default());
        let holder = Arc::new(Holder { subject, issued, seed, clock: Arc::clone(&clock) });
        let tried = (options.source)(&holder);
        let material =
            Offer::new(tried.clone(), &clock, host.as_deref(), java).whole().map(Arc::new);
        let state = Mutex::new(State { material, tried, failure: None });
        Self {
            options,
            host,
            java,
            advertised: Mutex::default(),
            clock,
            holder,
            state,
            round: AtomicU64::new(0),
        }
    }

    pub(super) fn options(&self) -> TlsOptions {
        self.options.clone()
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
        let end = |it: &&Certificate| it.not_after;
        let both = [
            ("cert", material.chain().iter().min_by_key(end)),
            ("ca", material.trust.authorities.certificates().min_by_key(end)),
        ];
        both.into_iter().filter_map(|(name, it)| Some((name, it?.clone()))).collect()
    }

    pub(super) fn authorities(&self) -> Vec<String> {
        let Ok(material) = self.material() else { return Vec::new() };
        let mut all: Vec<_> =
            material.trust.authorities.certificates().map(|it| it.subject.clone()).collect();
        all.sort_by_key(|name| material.chain().first().is_none_or(|own| own.issuer != *name));
        all
    }

    pub(super) fn exchange_revocations(
        &self,
        known: &Arc<BTreeSet<CertificateId>>,
    ) -> Vec<CertificateId> {
        self.options.remembered.replace(known);
        let material = self.material().ok().filter(|_| self.options.has_key());
        let listed = material.iter().flat_map(|it| it.trust.lists.ids());
        listed.filter(|id| !known.contains(id)).collect()
    }

    pub(super) fn has_failed_reload(&self) -> bool {
        self.state.lock().failure.is_some()
    }

    pub(super) fn problems(&self) -> Vec<String> {
        let failure = self.state.lock().failure.clone();
        let failure =
            failure.map(|(reason, _)| format!("cannot reload the certificates: {reason}"));
        let own = self.material().ok().and_then(|it| it.own_refusal());
        own.map(|it| format!("needs a new certificate: {}", it.why))
            .into_iter()
            .chain(failure)
            .collect()
    }

    pub(super) fn expiries(&self) -> Vec<String> {
        let Ok(material) = self.material() else { return Vec::new() };
        self.warnings(&material).iter().filter_map(Warning::expiry).collect()
    }

    fn warnings(&self, material: &Material) -> BTreeSet<Warning> {
        Warning::all(material, &self.advertised.lock(), self.clock.0(), self.options.has_key())
    }

    pub(super) fn advertise(&self, host: String) {
        let is_nameable = self.options.has_key() && trust::name(&host).is_ok();
        if is_nameable && self.holder.subject.lock().hosts.insert(host.clone()) {
            // The node is starting, and its first caller must find the host in the certificate.
            self.adopt((self.options.source)(&self.holder));
        }
        self.advertised.lock().insert(host);
    }

    pub(super) fn check_host(&self, host: &str) -> Result<(), Untrusted> {
        self.material().map_err(Untrusted)?.check_host(host)
    }

    fn material(&self) -> Result<Arc<Material>, String> {
        self.state.lock().material.clone()
    }

    /// A number that changes with the material.
    fn round(&self) -> u64 {
        self.round.load(Ordering::Acquire)
    }

    async fn read<E: Env>(&self, env: &E) -> Texts {
        let (source, holder) = (Arc::clone(&self.options.source), Arc::clone(&self.holder));
        env.blocking(move || source(&holder)).await.unwrap_or_else(|error| Texts::of(Err(error)))
    }

    /// Uses `texts`, as far as they are correct. Returns whether they are new.
    fn adopt(&self, texts: Texts) -> bool {
        let (mut state, now) = (self.state.lock(), self.clock.0().as_secs());
        let is_new = state.tried != texts;
        // A certificate that was not valid yet may have become so.
        if !is_new && state.failure.as_ref().is_none_or(|(_, span)| span.contains(&now)) {
            return false;
        }
        let offer = Offer::new(texts.clone(), &self.clock, self.host.as_deref(), self.java);
        let (material, failure) = match offer.whole() {
            Ok(material) => (Some(material), None),
            Err(reason) => {
                let partial = state.material.as_ref().ok().and_then(|it| offer.partial(it));
                let is_whole = partial.as_ref().is_some_and(|it| offer.is_used_by(it));
                (partial, (!is_whole).then_some(reason))
            }
        };
        if let Some(reason) = &failure {
            tracing::warn!(reason, "cannot reload the certificates; the earlier ones stay in use");
        } else {
            let own = material.as_ref().and_then(|it| it.chain().first());
            tracing::info!(expiry = own.map(Certificate::expiry), "reloaded the certificates");
        }
        (state.tried, state.failure) = (texts, failure.map(|reason| (reason, offer.span(now))));
        if let Some(material) = material {
            state.material = Ok(Arc::new(material));
            self.round.fetch_add(1, Ordering::Release);
        }
        is_new
    }

    pub(super) async fn reload<E: Env>(&self, env: &E) {
        self.adopt(self.read(env).await);
    }

    pub(super) async fn keep_current<E: Env>(&self, env: &E) -> Infallible {
        let (mut last, mut reads, mut logged) = (None, 0, BTreeSet::new());
        loop {
            let texts = self.read(env).await;
            let is_reloaded =
                last.replace(texts.clone()).as_ref() == Some(&texts) && self.adopt(texts);
            if is_reloaded || reads % READS_PER_WARNING == 0 {
                logged.clear();
            }
            if let Ok(material) = self.material() {
                let all = self.warnings(&material);
                all.difference(&logged).for_each(Warning::log);
                logged = all;
            }
            reads += 1;
            rt::sleep::<E>(READ_PAUSE).await;
        }
    }

    pub(super) async fn accept<S: Stream>(
        self: &Arc<Self>,
        stream: Rewound<S>,
        scrutiny: Scrutiny,
    ) -> io::Result<(Secured<S>, Option<Arc<Presented>>)> {
        let config = self.material().map_err(invalid)?.server(scrutiny);
        let acceptor = TlsAcceptor::from(config.ok_or(io::ErrorKind::Unsupported)?);
        let stream = acceptor.accept(stream).await.map_err(explained)?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let presented = Presented::new(self, chain, None);
        let enforced = presented.clone().filter(|_| scrutiny != Scrutiny::PerRequest);
        Ok((Secured { stream: stream.into(), enforced, was_admitted: false }, presented))
    }

    pub(super) async fn open<S: Stream>(
        self: &Arc<Self>,
        stream: Rewound<S>,
        host: String,
    ) -> io::Result<Secured<S>> {
        let connector = TlsConnector::from(Arc::clone(&self.material().map_err(invalid)?.client));
        let opened = connector.connect(trust::name(&host).map_err(invalid)?, stream).await;
        let stream = opened.map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => io::Error::other("the TLS handshake got no answer"),
            _ => explained(error),
        })?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let enforced = self.host.as_ref().and_then(|_| Presented::new(self, chain, Some(host)));
        Ok(Secured { stream: stream.into(), enforced, was_admitted: true })
    }
}

/// The `error` of a handshake, in plain words.
fn explained(error: io::Error) -> io::Error {
    match error.get_ref().and_then(|it| it.downcast_ref()) {
        Some(cause @ rustls::Error::InvalidCertificate(rustls::CertificateError::Other(_))) => {
            io::Error::new(io::ErrorKind::InvalidData, Untrusted(material::reason(cause)))
        }
        Some(cause) => invalid(material::reason(cause)),
        None => error,
    }
}

fn invalid(reason: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.to_string())
}
