//! Checks a chain of certificates against the authorities and the lists, and explains a refusal.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{CertificateError, DistinguishedName, RootCertStore};

use super::authorities::Authorities;
use super::lists::{Lists, NUMBERED};
use super::steady::{Steady, span};
use super::{flaws, java};
use crate::transport::{Certificate, JavaRules, Untrusted};

#[derive(Debug)]
pub(super) struct Trust {
    pub(super) authorities: Arc<Authorities>,
    pub(super) lists: Arc<Lists>,
    /// The names of the authorities, by which a client chooses its certificate.
    pub(super) hints: Vec<DistinguishedName>,
    /// Whether a server must be a node. A broker on a node's host has the same host name.
    needs_node: bool,
    pub(super) java: Option<JavaRules>,
    of_all: Verifiers,
    current: Mutex<Steady<Arc<Current>>>,
}

/// The authorities at one time.
#[derive(Debug)]
pub(super) struct Current {
    /// See [`Authorities::lapses`].
    pub(super) lapses: Vec<Option<String>>,
    /// `None` if no authority counts.
    verifiers: Option<Verifiers>,
}

#[derive(Clone, Debug)]
struct Verifiers {
    of_clients: Arc<dyn ClientCertVerifier>,
    of_servers: Arc<WebPkiServerVerifier>,
}

#[derive(Clone, Debug)]
pub(super) struct Refusal {
    /// It decides the alert of a handshake.
    pub(super) error: rustls::Error,
    pub(super) why: Untrusted,
}

impl From<Untrusted> for Refusal {
    fn from(why: Untrusted) -> Self {
        let error = CertificateError::Other(rustls::OtherError(Arc::new(why.clone()))).into();
        Self { error, why }
    }
}

impl Verifiers {
    fn new<'a>(
        authorities: impl Iterator<Item = &'a CertificateDer<'static>>,
        lists: &Lists,
    ) -> Result<Self, String> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities.cloned());
        if roots.is_empty() {
            return Err("the authorities: the certificates are damaged".to_owned());
        }
        let (roots, provider) = (Arc::new(roots), Arc::new(provider()));
        let unusable = |error| format!("the list of revoked certificates: {error}; {NUMBERED}");
        let of_clients =
            WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
                .with_crls(lists.encoded())
                .allow_unknown_revocation_status()
                .build()
                .map_err(unusable)?;
        let of_servers = WebPkiServerVerifier::builder_with_provider(roots, provider)
            .with_crls(lists.encoded())
            .allow_unknown_revocation_status()
            .build()
            .map_err(unusable)?;
        Ok(Self { of_clients, of_servers })
    }
}

impl Trust {
    pub(super) fn new(
        authorities: &Arc<Authorities>,
        lists: &Arc<Lists>,
        is_server: bool,
        java: Option<JavaRules>,
    ) -> Result<Self, String> {
        let all = authorities.known.iter().map(|it| &it.der).chain(&authorities.undated);
        let of_all = Verifiers::new(all, lists)?;
        Ok(Self {
            authorities: Arc::clone(authorities),
            lists: Arc::clone(lists),
            hints: of_all.of_clients.root_hint_subjects().to_vec(),
            needs_node: is_server && java.is_none(),
            java,
            of_all,
            current: Mutex::new(Steady::UNKNOWN),
        })
    }

    /// Whether a server asks its callers for a certificate.
    pub(super) fn asks_callers(&self) -> bool {
        self.java.is_none_or(|it| it.needs_certificate.is_some())
    }

    /// The seconds around `now` in which a check of `chain` has the same result.
    pub(super) fn span(&self, chain: &[Certificate], now: u64) -> Range<u64> {
        span(self.authorities.certificates().chain(chain), now)
    }

    pub(super) fn at(&self, now: u64) -> Arc<Current> {
        self.current.lock().at(now, || {
            let Authorities { known, undated } = &*self.authorities;
            let lapses = self.authorities.lapses(&self.lists, now);
            let verifiers = if self.java.is_none() && lapses.iter().all(Option::is_none) {
                Some(self.of_all.clone())
            } else {
                let valid = known.iter().zip(&lapses).filter(|(_, lapse)| lapse.is_none());
                let valid = valid.filter(|(it, _)| self.java.is_none() || java::may_issue(&it.der));
                Verifiers::new(valid.map(|(it, _)| &it.der).chain(undated), &self.lists).ok()
            };
            (self.span(&[], now), Arc::new(Current { lapses, verifiers }))
        })
    }

    /// Checks the certificates of the server at `host`, or those of a client.
    pub(super) fn verify_chain(
        &self,
        chain: &[CertificateDer<'_>],
        host: Option<&str>,
        now: u64,
    ) -> Result<(), Refusal> {
        let (own, rest) = chain.split_first().ok_or_else(|| Untrusted("no certificate".into()))?;
        self.verify(own, rest, host.map(name).transpose()?.as_ref(), now)
    }

    pub(super) fn verify(
        &self,
        own: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        server: Option<&ServerName<'_>>,
        now: u64,
    ) -> Result<(), Refusal> {
        let time = UnixTime::since_unix_epoch(Duration::from_secs(now));
        let verified = match (&self.at(now).verifiers, server) {
            (None, _) => Err(CertificateError::UnknownIssuer.into()),
            (Some(it), None) => it.of_clients.verify_client_cert(own, rest, time).map(drop),
            (Some(it), Some(name)) => {
                it.of_servers.verify_server_cert(own, rest, name, &[], time).map(drop)
            }
        };
        let verified = verified.or_else(|error| self.second_opinion(own, server, error, now));
        match verified {
            Ok(()) if self.needs_node && server.is_some() => {
                Ok(Certificate::of(own)?.check_node()?)
            }
            Ok(()) => Ok(()),
            Err(error) => {
                let mut chain = vec![(&own[..], Certificate::of(own)?)];
                chain.extend(
                    rest.iter().filter_map(|it| Some((&it[..], Certificate::of(it).ok()?))),
                );
                Err(self.explain(&chain, error, now))
            }
        }
    }

    /// Accepts a certificate that rustls refuses with `error`, if Java's rules apply and allow it.
    fn second_opinion(
        &self,
        own: &CertificateDer<'_>,
        server: Option<&ServerName<'_>>,
        error: rustls::Error,
        now: u64,
    ) -> Result<(), rustls::Error> {
        use CertificateError::NotValidForNameContext;
        let Some(rules) = self.java else { return Err(error) };
        // rustls checks the name last.
        let has_chain =
            matches!(error, rustls::Error::InvalidCertificate(NotValidForNameContext { .. }));
        if !has_chain {
            let Ok(described) = Certificate::of(own) else { return Err(error) };
            let (current, known) = (self.at(now), provider().signature_verification_algorithms);
            let mut all = self.authorities.known.iter().zip(&current.lapses);
            if described.lapse(&self.lists, now).is_some()
                || !all.any(|(it, lapse)| lapse.is_none() && java::vouches(&it.der, own, &known))
            {
                return Err(error);
            }
        }
        match server.filter(|name| rules.checks_host && !java::names(own, name)) {
            Some(name) => {
                Err(NotValidForNameContext { expected: name.to_owned(), presented: vec![] }.into())
            }
            None => Ok(()),
        }
    }

    /// rustls's `error` does not say which certificate of `chain` is at fault.
    fn explain(&self, chain: &[(&[u8], Certificate)], error: rustls::Error, now: u64) -> Refusal {
        use CertificateError as Why;
        let (own_der, own) = &chain[0];
        let about = |reason| Untrusted(format!("the certificate {:?} {reason}", own.subject));
        let above =
            |it: &Certificate, flaw| format!("is refused: the authority {:?} {flaw}", it.subject);
        let in_chain = |flaw: &dyn Fn(&[u8], &Certificate) -> Option<String>| {
            let mut rest = chain[1..].iter();
            flaw(own_der, own)
                .or_else(|| rest.find_map(|(der, it)| Some(above(it, flaw(der, it)?))))
        };
        let of_issuer = || {
            let current = self.at(now);
            let all = self.authorities.known.iter().zip(&current.lapses);
            all.filter(|(it, _)| chain.iter().any(|(_, of)| of.issuer == it.certificate.subject))
                .find_map(|(it, lapse)| match lapse {
                    Some(lapse) => Some(format!("is refused: {lapse}")),
                    None => flaws::of_key(&it.der).map(|flaw| above(&it.certificate, flaw)),
                })
        };
        let rustls::Error::InvalidCertificate(why) = &error else {
            return Refusal { why: about(own.refusal(&error)), error };
        };
        let cause = match why {
            Why::ExpiredContext { .. } | Why::NotValidYetContext { .. } | Why::Revoked => {
                let lapse = in_chain(&|_, it| it.lapse(&self.lists, now));
                return Refusal { why: about(lapse.unwrap_or_else(|| own.refusal(&error))), error };
            }
            Why::UnknownIssuer | Why::BadSignature => of_issuer(),
            Why::UnsupportedSignatureAlgorithmContext { signature_algorithm_id: id, .. }
            | Why::UnsupportedSignatureAlgorithmForPublicKeyContext {
                signature_algorithm_id: id,
                ..
            } => of_issuer().or_else(|| {
                in_chain(&|der, _| flaws::of_key(der))
                    .or_else(|| in_chain(&|der, _| flaws::of_signature(der, id)))
            }),
            Why::Other(_) if self.java.is_some() && java::key_of_version_1(own_der).is_some() => {
                let unknown = || own.refusal(&Why::UnknownIssuer.into());
                Some(own.lapse(&self.lists, now).or_else(of_issuer).unwrap_or_else(unknown))
            }
            Why::Other(_) => flaws::of_use(own_der)
                .or_else(|| in_chain(&|der, _| flaws::of_version(der)))
                .or_else(|| Some(own.refusal(&error))),
            _ => None,
        };
        match cause {
            Some(cause) => about(cause).into(),
            None => Refusal { why: about(own.refusal(&error)), error },
        }
    }
}

pub(super) fn provider() -> rustls::crypto::CryptoProvider {
    use rustls::crypto::ring::kx_group::{SECP256R1, X25519};
    #[expect(deprecated, reason = "ring has no post-quantum key exchange; it needs no CMake")]
    let mut provider = rustls::crypto::ring::default_provider();
    // A server of rustls chooses P-384 wherever it can, and ring has only slow, portable code for
    // it. A new leader makes many handshakes on the thread that must send its heartbeats.
    provider.kx_groups = vec![X25519, SECP256R1];
    provider
}

pub(super) fn name(host: &str) -> Result<ServerName<'static>, Untrusted> {
    let illegal = |_| Untrusted(format!("no certificate can name the host {host:?}"));
    host.to_owned().try_into().map_err(illegal)
}
