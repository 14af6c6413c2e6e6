//! The rules in which Java's check of certificates differs from that of rustls.
//!
//! The certificates of many Kafka clusters rely on them:
//!
//! - A certificate in the truststore is trusted itself. It issues others only if it is an authority.
//! - A certificate may have version 1. Here, its issuer must be in the truststore.
//! - The `CN` names a server whose certificate has no DNS name.

use rustls::DigitallySignedStruct;
use rustls::client::verify_server_name;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm};
use rustls::server::ParsedCertificate;
use x509_cert::der::oid::db::rfc4519::CN;
use x509_cert::der::{Any, AnyRef, Decode, Encode};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{BasicConstraints, SubjectAltName};
use x509_cert::spki::SubjectPublicKeyInfoOwned;
use x509_cert::{Certificate, Version};

use super::flaws::content;

/// The public key of a certificate of version 1, which rustls does not read.
pub(super) fn key_of_version_1(der: &[u8]) -> Option<Vec<u8>> {
    content(der).filter(|it| it.version == Version::V1)?.subject_public_key_info.to_der().ok()
}

/// Whether a `trusted` certificate is that of an authority.
pub(super) fn may_issue(trusted: &[u8]) -> bool {
    content(trusted).is_some_and(|it| match it.get::<BasicConstraints>() {
        Ok(Some((_, constraints))) => constraints.ca,
        _ => it.version == Version::V1 && it.subject == it.issuer,
    })
}

/// Whether `own` is the `trusted` certificate, or one of version 1 that it has issued.
pub(super) fn vouches(trusted: &[u8], own: &[u8], known: &WebPkiSupportedAlgorithms) -> bool {
    let has_issued = || {
        let (issuer, issued) = (content(trusted)?, Certificate::from_der(own).ok()?);
        let (key, fields) = (issuer.subject_public_key_info, issued.tbs_certificate);
        if fields.version != Version::V1 || fields.issuer != issuer.subject || !may_issue(trusted) {
            return None;
        }
        let kind = Any::encode_from(&fields.signature).ok()?;
        let fitting = known.all.iter().filter(|it| *it.signature_alg_id() == *kind.value());
        let signed = Vec::<AnyRef<'_>>::from_der(own).ok()?.first()?.to_der().ok()?;
        verify(fitting, &key, &signed, issued.signature.as_bytes()?)
    };
    trusted == own || has_issued().is_some()
}

/// Whether `own` has version 1, and its key has signed the `message` of a handshake of TLS 1.2.
pub(super) fn has_signed(
    own: &[u8],
    message: &[u8],
    signed: &DigitallySignedStruct,
    known: &WebPkiSupportedAlgorithms,
) -> bool {
    let fitting = known.mapping.iter().filter(|it| it.0 == signed.scheme).flat_map(|it| it.1);
    let key =
        content(own).filter(|it| it.version == Version::V1).map(|it| it.subject_public_key_info);
    key.and_then(|key| verify(fitting, &key, message, signed.signature())).is_some()
}

fn verify<'a>(
    mut algorithms: impl Iterator<Item = &'a &'static dyn SignatureVerificationAlgorithm>,
    key: &SubjectPublicKeyInfoOwned,
    message: &[u8],
    signature: &[u8],
) -> Option<()> {
    let kind = Any::encode_from(&key.algorithm).ok()?;
    let algorithm = algorithms.find(|it| *it.public_key_alg_id() == *kind.value())?;
    algorithm.verify_signature(key.subject_public_key.as_bytes()?, message, signature).ok()
}

/// Whether `own` is valid for `server` (RFC 2818 §3.1).
pub(super) fn names(own: &CertificateDer<'_>, server: &ServerName<'_>) -> bool {
    let by_common_name = || {
        let (ServerName::DnsName(host), fields) = (server, content(own)?) else { return None };
        let others = fields.get::<SubjectAltName>().ok()?;
        if others.iter().flat_map(|(_, it)| &it.0).any(|it| matches!(it, GeneralName::DnsName(_))) {
            return None;
        }
        let name = fields.subject.0.iter().flat_map(|it| it.0.iter()).rfind(|it| it.oid == CN)?;
        let (name, host) = (str::from_utf8(name.value.value()).ok()?, host.as_ref());
        Some(match name.strip_prefix("*.") {
            Some(domain) => host.split_once('.')?.1.eq_ignore_ascii_case(domain),
            None => host.eq_ignore_ascii_case(name),
        })
    };
    ParsedCertificate::try_from(own).is_ok_and(|it| verify_server_name(&it, server).is_ok())
        || by_common_name() == Some(true)
}
