//! The configurations of rustls for one content of the files.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rustls::client::{Resumption, verify_server_name};
use rustls::pki_types::UnixTime;
use rustls::server::{NoServerSessionStorage, ParsedCertificate};
use rustls::sign::SingleCertAndKey;
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, ServerConfig};

use super::identity::Identity;
use super::steady::Steady;
use super::trust::{Refusal, Trust, name, provider};
use super::verifier::Verifier;
use crate::transport::{Certificate, Scrutiny, Untrusted};

/// The wall clock of an environment.
pub(super) struct Clock(pub(super) Box<dyn Fn() -> Duration + Send + Sync>);

impl std::fmt::Debug for Clock {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Clock")
    }
}

impl TimeProvider for Clock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(self.0()))
    }
}

#[derive(Debug)]
pub(super) struct Material {
    pub(super) client: Arc<ClientConfig>,
    /// For [`Scrutiny::InHandshake`], and for the other kinds. A client has none.
    servers: Option<[Arc<ServerConfig>; 2]>,
    pub(super) trust: Arc<Trust>,
    pub(super) identity: Option<Arc<Identity>>,
    clock: Arc<Clock>,
    host: Option<String>,
    own_refusal: Mutex<Steady<Option<Refusal>>>,
}

impl Material {
    /// `host` is that of the node. A client has none.
    pub(super) fn new(
        trust: Trust,
        identity: Option<Arc<Identity>>,
        clock: &Arc<Clock>,
        host: Option<&str>,
    ) -> Result<Self, rustls::Error> {
        let (provider, trust) = (Arc::new(provider()), Arc::new(trust));
        let newest = [&rustls::version::TLS13];
        let allows_older = trust.java.is_none_or(|it| it.allows_tls_1_2);
        let versions = if allows_older { rustls::DEFAULT_VERSIONS } else { &newest };
        let algorithms = provider.signature_verification_algorithms;
        let verifier =
            |is_lenient| Arc::new(Verifier { trust: Arc::clone(&trust), algorithms, is_lenient });
        let own = identity.as_ref().map(|it| Arc::new(SingleCertAndKey::from(Arc::clone(&it.key))));
        let client = ClientConfig::builder_with_details(provider.clone(), clock.clone())
            .with_protocol_versions(versions)?
            .dangerous()
            .with_custom_certificate_verifier(verifier(false));
        let mut client = match &own {
            Some(own) => client.with_client_cert_resolver(own.clone()),
            None => client.with_no_client_auth(),
        };
        client.resumption = Resumption::disabled();
        let server = |own: &Arc<SingleCertAndKey>, is_lenient| {
            let mut server = ServerConfig::builder_with_details(provider.clone(), clock.clone())
                .with_protocol_versions(versions)?
                .with_client_cert_verifier(verifier(is_lenient))
                .with_cert_resolver(own.clone());
            server.session_storage = Arc::new(NoServerSessionStorage {});
            server.send_tls13_tickets = 0;
            Ok::<_, rustls::Error>(Arc::new(server))
        };
        let servers = match host.and(own) {
            Some(own) => Some([server(&own, false)?, server(&own, true)?]),
            None => None,
        };
        Ok(Self {
            client: Arc::new(client),
            servers,
            trust,
            identity,
            clock: Arc::clone(clock),
            host: host.map(str::to_owned),
            own_refusal: Mutex::new(Steady::UNKNOWN),
        })
    }

    pub(super) fn server(&self, scrutiny: Scrutiny) -> Option<Arc<ServerConfig>> {
        Some(Arc::clone(&self.servers.as_ref()?[usize::from(scrutiny != Scrutiny::InHandshake)]))
    }

    /// The own certificate and its issuers.
    pub(super) fn chain(&self) -> &[Certificate] {
        self.identity.as_ref().map_or(&[], |it| &it.chain)
    }

    /// The reason why peers with the same files refuse this node now.
    pub(super) fn own_refusal(&self) -> Option<Refusal> {
        let (host, own) = self.host.as_deref().zip(self.identity.as_ref())?;
        let now = self.clock.0().as_secs();
        self.own_refusal.lock().at(now, || {
            let refusal = |host| self.trust.verify_chain(&own.key.cert, host, now).err();
            let as_caller = || refusal(None).filter(|_| self.trust.asks_callers());
            (self.trust.span(&own.chain, now), refusal(Some(host)).or_else(as_caller))
        })
    }

    /// Checks that the own certificate names `host`.
    pub(super) fn check_host(&self, host: &str) -> Result<(), Untrusted> {
        let Some(identity) = &self.identity else { return Ok(()) };
        let (name, own) = (name(host)?, &identity.chain[0]);
        ParsedCertificate::try_from(&identity.key.cert[0])
            .and_then(|parsed| verify_server_name(&parsed, &name))
            .map_err(|error| {
                Untrusted(format!("the certificate {:?} {}", own.subject, own.refusal(&error)))
            })
    }
}

/// The text of `error`, with the explanation of [`Trust`] if it has one.
pub(super) fn reason(error: &rustls::Error) -> String {
    match error {
        rustls::Error::InvalidCertificate(rustls::CertificateError::Other(why)) => why.to_string(),
        rustls::Error::InvalidMessage(_) => "the other side does not speak TLS".to_owned(),
        other => other.to_string(),
    }
}
