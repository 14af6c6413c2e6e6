//! A small certificate authority, for `yakt cert` and for tests.
//!
//! ```
//! # use yakt_cluster::yakt;
//! use std::time::Duration;
//! use yakt::transport::authority::{Authority, Key, Validity};
//! use yakt::transport::{Certificate, NODE_UNIT};
//!
//! let validity = Validity::new(Duration::from_secs(1_800_000_000), Duration::from_hours(24));
//! let authority = Authority::create("test", validity, Key::Random)?;
//! let node = authority.issue("node-1", NODE_UNIT, &["10.0.0.1".into()], validity, Key::Random)?;
//! assert_eq!(Certificate::all_in(node.expose())?[0].subject, "CN=node-1,OU=yakt-node");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName,
    DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose,
    RevokedCertParams, SerialNumber, date_time_ymd,
};
use rustls::pki_types::CertificateDer;
use yakt_base::access::Secret;

use super::tls::pem::{crls, objects};
use super::{Certificate, Untrusted};

/// A certificate is valid this long before its creation, for machines whose clocks are behind.
const BACKDATING: Duration = Duration::from_mins(5);

/// The last second that a certificate can name: the end of the year 9999.
const TIME_MAX: Duration = Duration::from_secs(253_402_300_799);

/// The bytes before the seed of an Ed25519 key in PKCS #8 (RFC 8410).
const ED25519_START: [u8; 16] = [48, 46, 2, 1, 0, 48, 5, 6, 3, 43, 101, 112, 4, 34, 4, 32];

/// The reason why an authority did nothing.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct AuthorityError(pub(super) String);

impl From<rcgen::Error> for AuthorityError {
    fn from(error: rcgen::Error) -> Self {
        Self(error.to_string())
    }
}

impl From<Untrusted> for AuthorityError {
    fn from(error: Untrusted) -> Self {
        Self(error.0)
    }
}

/// The kind of a new private key.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Key {
    /// ECDSA with P-256, which browsers and Java support.
    Random,
    /// Ed25519 from this seed, for simulations. Its signatures have a constant length.
    Seeded([u8; 32]),
}

impl Key {
    fn create(self) -> Result<KeyPair, rcgen::Error> {
        match self {
            Self::Random => KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256),
            Self::Seeded(seed) => KeyPair::try_from([&ED25519_START[..], &seed].concat()),
        }
    }
}

/// The time in which a certificate is valid.
#[derive(Clone, Copy, Debug)]
pub struct Validity {
    from: Duration,
    until: Duration,
}

impl Validity {
    /// From five minutes before `now`, a time since the Unix epoch, until `lifetime` after it.
    pub fn new(now: Duration, lifetime: Duration) -> Self {
        let until = now.saturating_add(lifetime).min(TIME_MAX);
        Self { from: now.saturating_sub(BACKDATING).min(until), until }
    }

    fn apply(self, params: &mut CertificateParams) {
        let epoch = date_time_ymd(1970, 1, 1);
        (params.not_before, params.not_after) = (epoch + self.from, epoch + self.until);
    }
}

/// A root certificate with its private key.
#[derive(Debug)]
pub struct Authority {
    pem: String,
    certificate: Certificate,
    issuer: Issuer<'static, KeyPair>,
}

/// One object as PEM text.
pub fn encode(label: &str, der: &[u8]) -> String {
    let config = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
    pem::encode_config(&pem::Pem::new(label, der), config)
}

fn root(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

impl Authority {
    /// A new authority. `name` consists of letters, digits, spaces and `-`.
    pub fn create(name: &str, validity: Validity, key: Key) -> Result<Self, AuthorityError> {
        let (mut params, key) = (root(name), key.create()?);
        validity.apply(&mut params);
        Self::open(&params.self_signed(&key)?.pem(), &key.serialize_pem())
    }

    /// The authority that [`create`](Self::create) made. `pem` may also contain other authorities.
    pub fn open(pem: &str, key: &str) -> Result<Self, AuthorityError> {
        let key = KeyPair::from_pem(key)?;
        let has_key = |der: &CertificateDer<'_>| {
            der.windows(key.public_key_raw().len()).any(|bytes| bytes == key.public_key_raw())
        };
        let mut all = objects(pem).into_iter().flatten().zip(Certificate::all_in(pem)?);
        let found = all.find(|(der, _)| has_key(der));
        let (_, certificate) =
            found.ok_or_else(|| AuthorityError("the key belongs to another authority".into()))?;
        let name = certificate.subject.strip_prefix("CN=").filter(|it| !it.contains([',', '\\']));
        let foreign = || AuthorityError("another tool made this authority; use that tool".into());
        let issuer = Issuer::new(root(name.ok_or_else(foreign)?), key);
        Ok(Self { pem: pem.to_owned(), certificate, issuer })
    }

    /// The text of `ca.pem`.
    pub fn pem(&self) -> &str {
        &self.pem
    }

    /// The text of the private key.
    pub fn key(&self) -> Secret {
        Secret::new(self.issuer.key().serialize_pem())
    }

    pub(super) const fn certificate(&self) -> &Certificate {
        &self.certificate
    }

    /// A key of the same kind as this authority's.
    pub(super) fn matching_key(&self, seed: [u8; 32]) -> Key {
        if self.issuer.key().is_compatible(&rcgen::PKCS_ED25519) {
            Key::Seeded(seed)
        } else {
            Key::Random
        }
    }

    /// A certificate for `CN=name,OU=unit`, followed by its private key. With `hosts`, it is also
    /// valid for a server. It expires with the authority at the latest.
    pub fn issue(
        &self,
        name: &str,
        unit: &str,
        hosts: &[String],
        mut validity: Validity,
        key: Key,
    ) -> Result<Secret, AuthorityError> {
        let (mut params, key) = (CertificateParams::new(hosts)?, key.create()?);
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationalUnitName, unit);
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if !hosts.is_empty() {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        validity.until = validity.until.min(self.certificate.not_after);
        if validity.until <= validity.from {
            let expiry = self.certificate.expiry();
            return Err(AuthorityError(format!("the authority expired at {expiry}")));
        }
        validity.apply(&mut params);
        Ok(Secret::new(params.signed_by(&key, &self.issuer)?.pem() + &key.serialize_pem()))
    }

    /// A list that revokes `certificates`, and all that this authority's `earlier` list has revoked.
    /// `earlier` may be empty. Its lists of other authorities follow the new list, unchanged.
    pub fn revoke(
        &self,
        earlier: &str,
        certificates: &[Certificate],
        now: Duration,
    ) -> Result<String, AuthorityError> {
        if let Some(other) = certificates.iter().find(|it| it.issuer != self.certificate.subject) {
            return Err(AuthorityError(format!(
                "{:?} has another issuer, {:?}. If a key's replacement is under way, its last step ends that certificate",
                other.subject, other.issuer
            )));
        }
        let mut serials: Vec<_> = certificates.iter().map(|it| it.serial.clone()).collect();
        let mut others = String::new();
        let lists = crls(earlier).ok_or_else(|| {
            let why = objects::<CertificateDer<'_>>(earlier).err().unwrap_or("expected a CRL");
            AuthorityError(format!("the earlier list is damaged: {why}"))
        })?;
        for (der, list) in lists {
            if list.tbs_cert_list.issuer.to_string() != self.certificate.subject {
                others += &encode("X509 CRL", &der);
                continue;
            }
            let revoked = list.tbs_cert_list.revoked_certificates.into_iter().flatten();
            serials.extend(revoked.map(|it| it.serial_number.as_bytes().to_vec()));
        }
        serials.sort();
        serials.dedup();
        let epoch = date_time_ymd(1970, 1, 1);
        let revoked = serials.iter().map(|serial| RevokedCertParams {
            serial_number: SerialNumber::from_slice(serial),
            revocation_time: epoch + now,
            reason_code: None,
            invalidity_date: None,
        });
        let list = CertificateRevocationListParams {
            this_update: epoch + now,
            next_update: epoch + self.certificate.not_after.max(now + BACKDATING),
            crl_number: (serials.len() as u64).into(),
            issuing_distribution_point: None,
            revoked_certs: revoked.collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        Ok(list.signed_by(&self.issuer)?.pem()? + &others)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_random_key_has_the_fast_curve() {
        assert_eq!(Key::Random.create().unwrap().algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256);
    }
}
