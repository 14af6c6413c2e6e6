//! Accepts and dials the connections of every listener, with or without TLS.
//!
//! A listener passes each new stream to its node's transport. It gets the stream to use, and the
//! [`Caller`]. Without [`TlsOptions`], the stream is unchanged.
//!
//! With TLS, the first two bytes tell whether a caller speaks it. So one port serves both kinds of
//! callers while a cluster changes: see [`TlsMode`].
//!
//! | listener | the caller's certificate | if it is not valid |
//! |---|---|---|
//! | Raft | required, with the unit [`NODE_UNIT`] | the answer has the reason |
//! | HTTP | optional | each request gets 401, with the reason |
//! | Kafka | optional, or as its settings say | the handshake fails with the matching alert |
//!
//! Certificates are checked again after a reload, and when one of them or an authority ends. So a
//! revocation or an expiry also ends the rights of open connections. TLS sessions are never resumed.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use crate::env::{Env, Stream, rt};

#[cfg(not(feature = "tls"))]
mod absent;
#[cfg(feature = "authority")]
pub mod authority;
mod certificate;
#[cfg(feature = "authority")]
pub mod cluster_key;
mod revocations;
mod rewound;
#[cfg(feature = "tls")]
mod tls;
mod wire;

#[cfg(not(feature = "tls"))]
use self::absent as tls;
pub(crate) use self::certificate::Untrusted;
pub use self::certificate::{Certificate, NODE_UNIT};
use self::revocations::CertificateId;
use self::rewound::Rewound;
pub use self::tls::TlsOptions;
#[cfg(feature = "tls")]
pub use self::tls::{Pem, pem::BEGIN, pem_text, read_pem};
use self::tls::{Presented, Tls};
pub use self::wire::Wire;

/// The first bytes of every TLS connection: a handshake record of version 3.x.
const TLS_START: [u8; 2] = [0x16, 0x03];

/// Longest time that a caller may take for its first bytes and its handshake.
pub const HANDSHAKE_LIMIT: Duration = Duration::from_secs(10);

/// The use of TLS on one port. A running cluster passes through all three, in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "program", derive(clap::ValueEnum))]
pub enum TlsMode {
    /// Accept callers with and without TLS, and call other nodes without it
    Allow,
    /// Accept callers with and without TLS, and call other nodes with it
    Prefer,
    /// Use only TLS
    #[default]
    Require,
}

/// The way in which a listener treats a certificate that is not valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scrutiny {
    /// The handshake succeeds, and the listener asks [`Caller::certificate`] for each request.
    PerRequest,
    /// The handshake succeeds, and the listener asks once. Reads fail while it is not valid.
    AfterHandshake,
    /// The handshake fails. Later reads fail while it is not valid.
    InHandshake,
}

/// The settings of a port that checks certificates as Java does: see `tls::java`.
#[derive(Clone, Copy, Debug)]
pub struct JavaRules {
    pub checks_host: bool,
    pub allows_tls_1_2: bool,
    /// Whether a caller must send a certificate. `None` if the port asks for none.
    pub needs_certificate: Option<bool>,
}

/// The other end of an accepted connection. An HTTP request has it as an extension.
#[derive(Clone, Debug)]
pub struct Caller {
    address: Arc<str>,
    is_encrypted: bool,
    presented: Option<Arc<Presented>>,
}

impl Caller {
    /// Its IP address, without the port.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Whether it speaks TLS.
    pub const fn is_encrypted(&self) -> bool {
        self.is_encrypted
    }

    /// Its certificate, if it has sent one.
    ///
    /// # Errors
    ///
    /// When that certificate is not valid now.
    pub fn certificate(&self) -> Result<Option<&Certificate>, Untrusted> {
        self.presented.as_deref().map(Presented::check).transpose()
    }
}

/// The TLS settings of one node or client. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Transport(Option<Arc<Tls>>);

impl Transport {
    /// The transport of a client. It reads the certificates now.
    pub fn of_client<E: Env>(env: &E, options: Option<TlsOptions>) -> Self {
        Self(options.map(|options| Arc::new(Tls::new(env, options, None, None))))
    }

    /// The transport of the node that its peers reach at `addr`. It reads the certificates now, and
    /// checks them as those peers would: see [`fault`](Self::fault).
    pub fn of_node<E: Env>(env: &E, options: Option<TlsOptions>, addr: &str) -> Self {
        Self(options.map(|options| Arc::new(Tls::new(env, options, Some(host_of(addr)), None))))
    }

    /// Like [`of_node`](Self::of_node), for a port whose peers are Java programs. A client has no `addr`.
    pub fn like_java<E: Env>(
        env: &E,
        options: TlsOptions,
        addr: Option<&str>,
        rules: JavaRules,
    ) -> Self {
        Self(Some(Arc::new(Tls::new(env, options.required(), addr.map(host_of), Some(rules)))))
    }

    /// The options for another transport with the same certificates, which uses only TLS.
    pub fn options(&self) -> Option<TlsOptions> {
        self.0.as_ref().map(|tls| tls.options().required())
    }

    /// Whether the certificates come from a cluster's key.
    pub(crate) fn has_key(&self) -> bool {
        self.0.as_ref().is_some_and(|tls| tls.options().has_key())
    }

    /// The names of the authorities in the cluster's key. That of the signing one comes first.
    pub(crate) fn key_authorities(&self) -> Vec<String> {
        self.0.as_ref().filter(|_| self.has_key()).map(|tls| tls.authorities()).unwrap_or_default()
    }

    /// Also refuses the certificates `known`. Returns the others that the list beside the cluster's key
    /// revokes. Another authority may take a revocation back, so its lists are left out.
    pub(crate) fn exchange_revocations(
        &self,
        known: &Arc<BTreeSet<CertificateId>>,
    ) -> Vec<CertificateId> {
        self.0.as_ref().map(|tls| tls.exchange_revocations(known)).unwrap_or_default()
    }

    /// The certificates and authorities that expire soon.
    pub(crate) fn warnings(&self) -> Vec<String> {
        self.0.as_ref().map(|tls| tls.expiries()).unwrap_or_default()
    }

    /// The reason why the certificates could not be loaded, if they never were.
    pub fn fault(&self) -> Option<String> {
        self.0.as_ref()?.fault()
    }

    /// The mode of the Raft port. `None` without TLS.
    pub fn mode(&self) -> Option<TlsMode> {
        self.0.as_ref().map(|tls| tls.mode())
    }

    /// The mode of the HTTP port. `None` without TLS.
    pub(crate) fn http_mode(&self) -> Option<TlsMode> {
        self.0.as_ref().map(|tls| tls.http_mode())
    }

    /// The first to expire of the own chain, and of the authorities, each with its option's name.
    pub(crate) fn certificates(&self) -> Vec<(&'static str, Certificate)> {
        self.0.as_ref().map(|tls| tls.certificates()).unwrap_or_default()
    }

    /// Whether the files have changed, but cannot be used.
    pub(crate) fn has_failed_reload(&self) -> bool {
        self.0.as_ref().is_some_and(|tls| tls.has_failed_reload())
    }

    /// The faults that an operator must mend: a failed reload, and an own certificate that is not
    /// valid now.
    pub(crate) fn problems(&self) -> Vec<String> {
        self.0.as_ref().map(|tls| tls.problems()).unwrap_or_default()
    }

    /// Checks that the own certificate, if there is one, names the host of `addr`, a `HOST:PORT`.
    ///
    /// # Errors
    ///
    /// When a client that dials `addr` would refuse the certificate for its names.
    pub fn check_host(&self, addr: &str) -> Result<(), Untrusted> {
        self.0.as_ref().map_or(Ok(()), |tls| tls.check_host(&host_of(addr)))
    }

    /// Makes the node warn while its certificate lacks the host of `addr`. With a cluster's key, the
    /// node issues one that names it.
    pub fn advertise(&self, addr: &str) {
        if let Some(tls) = &self.0 {
            tls.advertise(host_of(addr));
        }
    }

    /// Reloads the certificates whenever they change, and warns before they expire.
    pub(crate) async fn keep_current<E: Env>(&self, env: &E) -> std::convert::Infallible {
        match &self.0 {
            Some(tls) => Box::pin(tls.keep_current(env)).await,
            None => std::future::pending().await,
        }
    }

    /// Makes the handshake of a new connection from `address`, if its caller begins one.
    ///
    /// # Errors
    ///
    /// When the handshake fails, or takes longer than `limit`.
    pub async fn accept<E: Env, S: Stream>(
        &self,
        stream: S,
        address: &str,
        scrutiny: Scrutiny,
        limit: Duration,
    ) -> io::Result<(Wire<S>, Caller)> {
        let mut caller = Caller { address: address.into(), is_encrypted: false, presented: None };
        let Some(tls) = &self.0 else { return Ok((Wire::plain(Rewound::new(stream)), caller)) };
        let accepting = Box::pin(async {
            let (stream, start) = Rewound::peek(stream).await?;
            if start != TLS_START {
                return Ok((Wire::plain(stream), caller));
            }
            let (stream, presented) = tls.accept(stream, scrutiny).await?;
            (caller.is_encrypted, caller.presented) = (true, presented);
            Ok((Wire::secured(stream), caller))
        });
        rt::timeout::<E, _>(limit, accepting).await.ok_or(io::ErrorKind::TimedOut)?
    }

    /// Makes the handshake on a new connection to `addr`, a `HOST:PORT`, if the mode asks for one.
    /// A node accepts only the certificate of another node. The caller needs its own deadline.
    ///
    /// # Errors
    ///
    /// An error of the connection, or one of the kind `InvalidData` if TLS fails.
    pub async fn open<S: Stream>(&self, stream: S, addr: &str) -> io::Result<Wire<S>> {
        let stream = Rewound::new(stream);
        match self.0.as_ref().filter(|tls| tls.mode() != TlsMode::Allow) {
            Some(tls) => Box::pin(tls.open(stream, host_of(addr))).await.map(Wire::secured),
            None => Ok(Wire::plain(stream)),
        }
    }

    /// Connects to `addr`, a `HOST:PORT`, with the certificates that are in the files now. The
    /// caller needs its own deadline.
    #[expect(clippy::manual_async_fn, reason = "callers cannot prove `Send` for every `Env`")]
    pub fn dial<E: Env>(
        &self,
        env: &E,
        addr: &str,
    ) -> impl Future<Output = io::Result<Wire<E::Stream>>> + Send {
        async move {
            if let Some(tls) = &self.0 {
                Box::pin(tls.reload(env)).await;
            }
            self.open(rt::dial(env, addr).await?, addr).await
        }
    }
}

/// The host of `HOST:PORT`, as a certificate names it.
pub(crate) fn host_of(addr: &str) -> String {
    let host = addr.rsplit_once(':').map_or(addr, |(host, _)| host).trim_matches(['[', ']']);
    host.split('%').next().unwrap_or(host).to_owned()
}
