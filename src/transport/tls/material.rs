//! The configurations of rustls for one content of the files.

use std::sync::Arc;
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::time_provider::TimeProvider;
use rustls::{
    ClientConfig, DigitallySignedStruct, DistinguishedName, RootCertStore, ServerConfig,
    SignatureScheme,
};

use super::describe::distinguished;
use super::options::Pem;
use super::pem::{chain, crls, newest_first, objects};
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
    of_clients: Arc<dyn ClientCertVerifier>,
    of_servers: Arc<dyn ServerCertVerifier>,
    clock: Arc<Clock>,
    pub(super) own: Option<Certificate>,
    /// The authority that expires first.
    pub(super) authority: Option<Certificate>,
    /// The subject of an authority without a list of revoked certificates, if others have one.
    pub(super) unlisted: Option<String>,
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

fn unusable(error: rustls::Error) -> String {
    match error {
        rustls::Error::InconsistentKeys(_) => "the key does not belong to the certificate".into(),
        other => format!("the key cannot be used: {other}"),
    }
}

fn provider() -> rustls::crypto::CryptoProvider {
    use rustls::crypto::ring::kx_group::{SECP256R1, X25519};
    #[expect(deprecated, reason = "ring has no post-quantum key exchange; it needs no CMake")]
    let mut provider = rustls::crypto::ring::default_provider();
    // A server of rustls chooses P-384 wherever it can, and ring has only slow, portable code for
    // it. A new leader makes many handshakes on the thread that must send its heartbeats.
    provider.kx_groups = vec![X25519, SECP256R1];
    provider
}

impl Material {
    /// `host` is that of the node. A client has none.
    pub(super) fn new(pem: &Pem, clock: &Arc<Clock>, host: Option<&str>) -> Result<Self, String> {
        let provider = Arc::new(provider());
        let authorities = chain(&pem.ca).map_err(|error| format!("the authorities: {error}"))?;
        let described: Vec<_> =
            authorities.iter().filter_map(|it| Certificate::of(it).ok()).collect();
        let authority = described.iter().min_by_key(|it| it.not_after).cloned();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities);
        let crls =
            crls(&pem.crl).ok_or("the list of revoked certificates is not a CRL in PEM form")?;
        let listed: Vec<_> =
            crls.iter().map(|(_, list)| distinguished(&list.tbs_cert_list.issuer)).collect();
        let mut subjects = described.into_iter().map(|it| it.subject);
        let unlisted = subjects.find(|it| !listed.is_empty() && !listed.contains(it));
        let crls = newest_first(crls);
        let roots = Arc::new(roots);
        let of_clients =
            WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
                .with_crls(crls.clone())
                .allow_unknown_revocation_status()
                .allow_unauthenticated()
                .build()
                .map_err(text)?;
        let of_servers = WebPkiServerVerifier::builder_with_provider(roots, provider.clone())
            .with_crls(crls)
            .allow_unknown_revocation_status()
            .build()
            .map_err(text)?;
        let of_servers = Arc::new(Explaining { inner: of_servers, needs_node: host.is_some() });
        let client = ClientConfig::builder_with_details(provider.clone(), clock.clone())
            .with_safe_default_protocol_versions()
            .map_err(text)?
            .dangerous()
            .with_custom_certificate_verifier(of_servers.clone());
        let has_identity = host.is_some() || !pem.identity.expose().is_empty();
        let identity = has_identity.then(|| identity(pem.identity.expose())).transpose()?;
        let mut client = match &identity {
            Some((own, key)) => {
                client.with_client_auth_cert(own.clone(), key.clone_key()).map_err(unusable)?
            }
            None => client.with_no_client_auth(),
        };
        client.resumption = Resumption::disabled();
        let own = identity.as_ref().map(|(own, _)| Certificate::of(&own[0])).transpose();
        let mut material = Self {
            client: Arc::new(client),
            servers: None,
            of_clients,
            of_servers,
            clock: Arc::clone(clock),
            own: own.map_err(text)?,
            authority,
            unlisted,
        };
        if let (Some(host), Some((own, key))) = (host, identity) {
            // The other nodes make the same checks, so a node finds its own mistakes first.
            for host in [Some(host), None] {
                material.verify(&own, host).map_err(text)?;
            }
            let lenient = Arc::new(Lenient(material.of_clients.clone()));
            let [strict, lenient] = [material.of_clients.clone(), lenient].map(|verifier| {
                let mut server =
                    ServerConfig::builder_with_details(provider.clone(), clock.clone())
                        .with_safe_default_protocol_versions()?
                        .with_client_cert_verifier(verifier)
                        .with_single_cert(own.clone(), key.clone_key())?;
                server.session_storage = Arc::new(NoServerSessionStorage {});
                server.send_tls13_tickets = 0;
                Ok(Arc::new(server))
            });
            material.servers = Some([strict.map_err(unusable)?, lenient.map_err(unusable)?]);
        }
        Ok(material)
    }

    pub(super) fn server(&self, scrutiny: Scrutiny) -> Option<Arc<ServerConfig>> {
        Some(Arc::clone(&self.servers.as_ref()?[usize::from(scrutiny != Scrutiny::InHandshake)]))
    }

    /// Checks the certificates of the server at `host`, or those of a client.
    pub(super) fn verify(
        &self,
        chain: &[CertificateDer<'_>],
        host: Option<&str>,
    ) -> Result<(), Untrusted> {
        let now = UnixTime::since_unix_epoch(self.clock.0());
        let (own, rest) = chain.split_first().ok_or_else(|| Untrusted("no certificate".into()))?;
        let Some(host) = host else {
            let verified = self.of_clients.verify_client_cert(own, rest, now);
            return verified.map(drop).map_err(|error| explained(own, &error));
        };
        let verified = self.of_servers.verify_server_cert(own, rest, &name(host)?, &[], now);
        verified.map(drop).map_err(|error| Untrusted(reason(&error)))
    }
}

pub(super) fn name(host: &str) -> Result<ServerName<'static>, Untrusted> {
    let illegal = |_| Untrusted(format!("no certificate can name the host {host:?}"));
    host.to_owned().try_into().map_err(illegal)
}

fn identity(pem: &str) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), String> {
    let own = chain(pem).map_err(|error| format!("the own certificate: {error}"))?;
    // The file of the key follows that of the certificate, which may contain another key.
    let key = objects(pem).and_then(|mut keys| keys.pop()).ok_or_else(|| {
        if pem.contains("ENCRYPTED") {
            "the private key has a password; remove it with `openssl pkey`"
        } else {
            "there is no private key beside the certificate; name the file of the key"
        }
    })?;
    Ok((own, key))
}

fn explained(own: &CertificateDer<'_>, error: &rustls::Error) -> Untrusted {
    Certificate::of(own).map_or_else(|damaged| damaged, |own| own.refusal(error))
}

/// The text of `error`, with the explanation of [`Explaining`] if it has one.
pub(super) fn reason(error: &rustls::Error) -> String {
    match error {
        rustls::Error::InvalidCertificate(rustls::CertificateError::Other(why)) => why.to_string(),
        rustls::Error::InvalidMessage(_) => "the other side does not speak TLS".to_owned(),
        other => other.to_string(),
    }
}

/// Passes the checks of signatures on to `$inner`.
macro_rules! signatures {
    ($inner:tt) => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            own: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            self.$inner.verify_tls12_signature(message, own, signature)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            own: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            self.$inner.verify_tls13_signature(message, own, signature)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.$inner.supported_verify_schemes()
        }
    };
}

/// Checks a server as usual, and names the certificate in a refusal.
#[derive(Debug)]
struct Explaining {
    inner: Arc<WebPkiServerVerifier>,
    /// Whether the server must be a node. A broker on a node's host has the same host name.
    needs_node: bool,
}

impl ServerCertVerifier for Explaining {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let verified = self.inner.verify_server_cert(own, rest, name, ocsp, now);
        let verified = verified.map_err(|error| explained(own, &error)).and_then(|verified| {
            if self.needs_node {
                Certificate::of(own)?.check_node()?;
            }
            Ok(verified)
        });
        verified.map_err(|why| {
            rustls::CertificateError::Other(rustls::OtherError(Arc::new(why))).into()
        })
    }

    signatures!(inner);
}

/// Checks only that a client has the key of its certificate. `Presented` checks the certificate
/// before its first use, so that the answer can say what is wrong with it.
#[derive(Debug)]
struct Lenient(Arc<dyn ClientCertVerifier>);

impl ClientCertVerifier for Lenient {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        Ok(ClientCertVerified::assertion())
    }

    signatures!(0);
}
