//! Connects [`Trust`] to the handshakes of rustls.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, SignatureScheme};

use super::flaws;
use super::java::{has_signed, key_of_version_1};
use super::trust::{Refusal, Trust};
use crate::transport::{Certificate, Untrusted};

#[derive(Debug)]
pub(super) struct Verifier {
    pub(super) trust: Arc<Trust>,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
    /// Whether to check only that a client has the key of its certificate. `Presented` checks the
    /// certificate before its first use, so that the answer can say what is wrong with it.
    pub(super) is_lenient: bool,
}

/// The `error` of a handshake's signature, or the flaw of `own` that causes it.
fn explained(own: &CertificateDer<'_>, error: rustls::Error) -> rustls::Error {
    let flaw = flaws::of_version(own).or_else(|| flaws::of_key(own));
    flaw.zip(Certificate::of(own).ok()).map_or(error, |(flaw, own)| {
        Refusal::from(Untrusted(format!("the certificate {:?} {flaw}", own.subject))).error
    })
}

/// The checks of signatures, which both sides share.
macro_rules! signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            own: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            let known = &self.algorithms;
            if self.trust.java.is_some() && has_signed(own, message, signature, known) {
                return Ok(HandshakeSignatureValid::assertion());
            }
            crypto::verify_tls12_signature(message, own, signature, known)
                .map_err(|error| explained(own, error))
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            own: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            let known = &self.algorithms;
            crypto::verify_tls13_signature(message, own, signature, known).or_else(|error| {
                let key = key_of_version_1(own).ok_or_else(|| explained(own, error))?;
                crypto::verify_tls13_signature_with_raw_key(message, &key.into(), signature, known)
            })
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }
    };
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let verified = self.trust.verify(own, rest, Some(name), now.as_secs());
        verified.map_err(|refusal| Refusal::from(refusal.why).error)?;
        Ok(ServerCertVerified::assertion())
    }

    signatures!();
}

impl ClientCertVerifier for Verifier {
    fn offer_client_auth(&self) -> bool {
        self.trust.asks_callers()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.trust.java.is_some_and(|it| it.needs_certificate == Some(true))
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.trust.hints
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        if !self.is_lenient {
            self.trust.verify(own, rest, None, now.as_secs()).map_err(|refusal| refusal.error)?;
        }
        Ok(ClientCertVerified::assertion())
    }

    signatures!();
}
