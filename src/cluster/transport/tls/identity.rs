//! The own certificate, its intermediate authorities, and its private key.

use std::sync::Arc;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use x509_cert::der::{Any, AnyRef, Decode, Encode, Tag, TagNumber};

use super::flaws;
use super::java::key_of_version_1;
use super::pem::{chain, instead, last_key};
use super::trust::provider;
use crate::transport::Certificate;

#[derive(Debug)]
pub(super) struct Identity {
    /// In its chain, the own certificate comes first, and each issuer follows its subject.
    pub(super) key: Arc<CertifiedKey>,
    /// The same chain. It is not empty.
    pub(super) chain: Vec<Certificate>,
}

impl Identity {
    /// The objects in `pem` may have any order.
    pub(super) fn parse(pem: &str, allows_version_1: bool) -> Result<Self, String> {
        let all = chain(pem).map_err(|error| format!("the own certificate: {error}"))?;
        // The file of the key follows that of the certificate, which may contain another key.
        let key = last_key(pem)?.ok_or_else(|| {
            let lack = "name the file of the key: there is no private key beside the certificate";
            format!("{lack}{}", instead(pem))
        })?;
        let described: Vec<_> = all.iter().map(Certificate::of).collect();
        let is_issuer = |it: &Certificate| {
            let mut others = described.iter().flatten().filter(|other| other.subject != it.subject);
            others.any(|other| other.issuer == it.subject)
        };
        let mut fault = None;
        for (der, own) in all.iter().zip(&described) {
            let paired = match own {
                Ok(own) if is_issuer(own) => continue,
                Ok(own) => Self::pair(der, own, &key, allows_version_1),
                Err(damaged) => Err(damaged.to_string()),
            };
            match paired {
                Ok(identity) => return Ok(identity.with_issuers(all)),
                Err(reason) => fault = fault.or(Some(reason)),
            }
        }
        Err(fault.unwrap_or_else(|| "the own certificate: the file has only authorities".into()))
    }

    fn pair(
        der: &CertificateDer<'static>,
        own: &Certificate,
        key: &PrivateKeyDer<'static>,
        allows_version_1: bool,
    ) -> Result<Self, String> {
        let old_key = key_of_version_1(der).filter(|_| allows_version_1);
        let load = |key| {
            let Some(public) = &old_key else {
                return CertifiedKey::from_der(vec![der.clone()], key, &provider());
            };
            let key = provider().key_provider.load_private_key(key)?;
            if key.public_key().is_none_or(|it| it[..] != public[..]) {
                return Err(rustls::InconsistentKeys::KeyMismatch.into());
            }
            Ok(CertifiedKey::new(vec![der.clone()], key))
        };
        let loaded = load(key.clone_key()).or_else(|error| {
            let mismatch = |_| rustls::InconsistentKeys::KeyMismatch.into();
            load(completed(key, der).ok_or(error)?).map_err(mismatch)
        });
        let key = loaded.map_err(|error: rustls::Error| {
            let name = format!("the certificate {:?}", own.subject);
            let of_version = flaws::of_version(der).filter(|_| old_key.is_none());
            match (of_version.or_else(|| flaws::of_key(der)), error) {
                (Some(flaw), _) => format!("{name} {flaw}"),
                (None, rustls::Error::InconsistentKeys(_)) => {
                    format!("the key does not belong to {name}")
                }
                (None, error @ rustls::Error::InvalidCertificate(_)) => {
                    format!("{name} {}", own.refusal(&error))
                }
                (None, _) => format!(
                    "the key is damaged, or does not belong to {name}; check it with `openssl pkey \
                     -check -noout -in FILE`"
                ),
            }
        })?;
        Ok(Self { key: Arc::new(key), chain: vec![own.clone()] })
    }

    /// Appends the issuers that are among `all`, in the order that Java needs.
    fn with_issuers(mut self, all: Vec<CertificateDer<'static>>) -> Self {
        let sent = &mut Arc::make_mut(&mut self.key).cert;
        let others = all.into_iter().filter(|it| !sent.contains(it));
        let mut others: Vec<_> = others.map(|der| (Certificate::of(&der).ok(), der)).collect();
        let mut place = 0;
        while let Some(name) = self.chain.get(place).map(|it| it.issuer.clone()) {
            let issuers =
                others.extract_if(.., |(it, _)| it.as_ref().is_some_and(|it| it.subject == name));
            for (issuer, der) in issuers {
                self.chain.extend(issuer);
                sent.push(der);
            }
            place += 1;
        }
        sent.extend(others.into_iter().map(|(_, der)| der));
        self
    }
}

/// The elliptic-curve `key` with the public key of `certificate`, and without parameters.
///
/// The public key is optional (RFC 5915), and `keytool` omits it. ring needs it, and checks that it
/// belongs to the private key.
fn completed(key: &PrivateKeyDer<'_>, certificate: &[u8]) -> Option<PrivateKeyDer<'static>> {
    fn field(sequence: &[u8], place: usize) -> Option<&[u8]> {
        Some(Vec::<AnyRef<'_>>::from_der(sequence).ok()?.get(place)?.value())
    }
    let inner = match key {
        PrivateKeyDer::Pkcs8(_) => field(key.secret_der(), 2)?,
        _ => key.secret_der(),
    };
    let content = x509_cert::Certificate::from_der(certificate).ok()?.tbs_certificate;
    let public = content.subject_public_key_info.subject_public_key;
    // The number must be as long as one coordinate. Some programs drop or add leading zeros.
    let number: Vec<_> = field(inner, 1)?.iter().copied().skip_while(|byte| *byte == 0).collect();
    let zeros = vec![0; (public.raw_bytes().len() / 2).checked_sub(number.len())?];
    let fields = vec![
        Any::new(Tag::Integer, [1]).ok()?,
        Any::new(Tag::OctetString, [zeros, number].concat()).ok()?,
        Any::new(TagNumber::N1.context_specific(true), public.to_der().ok()?).ok()?,
    ];
    Some(PrivateKeyDer::Sec1(fields.to_der().ok()?.into()))
}
