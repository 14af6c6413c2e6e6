//! Reads certificates, and explains why one is refused.

use std::fmt::Write;
use std::net::IpAddr;
use std::time::Duration;

use rustls::CertificateError;
use rustls::pki_types::CertificateDer;
use x509_cert::attr::AttributeTypeAndValue;
use x509_cert::der::{DateTime, Decode, Encode};
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::name::Name;

use super::pem::chain;
use crate::transport::{Certificate, Untrusted};

/// The attributes that RFC 2253 writes by name.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// The keyword and the text of an attribute.
fn plain(attribute: &AttributeTypeAndValue) -> Option<(&'static str, &str)> {
    let oid = attribute.oid.to_string();
    let (_, keyword) = KEYWORDS.iter().find(|(known, _)| *known == oid)?;
    Some((keyword, str::from_utf8(attribute.value.value()).ok()?))
}

fn written(attribute: &AttributeTypeAndValue) -> String {
    let Some((keyword, value)) = plain(attribute) else {
        let bytes = attribute.value.to_der().unwrap_or_default();
        return bytes.iter().fold(format!("{}=#", attribute.oid), |mut text, byte| {
            let _ = write!(text, "{byte:02x}");
            text
        });
    };
    let mut text = format!("{keyword}=");
    for (place, c) in value.char_indices() {
        let is_edge = place == 0 || place + 1 == value.len();
        if ",=+<>#;\"\\".contains(c) || (c == ' ' && is_edge) {
            text.push('\\');
        }
        text.push(c);
    }
    text
}

pub(super) fn distinguished(name: &Name) -> String {
    let parts = name.0.iter().rev().map(|part| part.0.iter().map(written).collect::<Vec<_>>());
    parts.map(|attributes| attributes.join("+")).collect::<Vec<_>>().join(",")
}

fn host(name: &GeneralName) -> Option<String> {
    match name {
        GeneralName::DnsName(name) => Some(name.to_string()),
        GeneralName::IpAddress(bytes) => {
            let four = <[u8; 4]>::try_from(bytes.as_bytes()).map(IpAddr::from);
            let ip = four.or_else(|_| <[u8; 16]>::try_from(bytes.as_bytes()).map(IpAddr::from));
            ip.ok().map(|ip| ip.to_string())
        }
        _ => None,
    }
}

impl Certificate {
    /// Every certificate in a PEM text.
    ///
    /// # Errors
    ///
    /// When the text has none, or a damaged one.
    pub fn all_in(pem: &str) -> Result<Vec<Self>, Untrusted> {
        chain(pem).map_err(Untrusted)?.iter().map(Self::of).collect()
    }

    /// The end of its validity, such as `2027-01-31T12:00:00Z`.
    pub fn expiry(&self) -> String {
        date(self.not_after)
    }

    pub(super) fn of(der: &CertificateDer<'_>) -> Result<Self, Untrusted> {
        let damaged = |error| Untrusted(format!("a certificate cannot be read: {error}"));
        let content = x509_cert::Certificate::from_der(der).map_err(damaged)?.tbs_certificate;
        let attributes = content.subject.0.iter().flat_map(|part| part.0.iter()).filter_map(plain);
        let units = attributes.filter(|(keyword, _)| *keyword == "OU");
        let names = content.get::<SubjectAltName>().map_err(damaged)?;
        Ok(Self {
            subject: distinguished(&content.subject),
            issuer: distinguished(&content.issuer),
            units: units.map(|(_, unit)| unit.to_owned()).collect(),
            hosts: names.iter().flat_map(|(_, names)| &names.0).filter_map(host).collect(),
            serial: content.serial_number.as_bytes().to_vec(),
            not_before: content.validity.not_before.to_unix_duration(),
            not_after: content.validity.not_after.to_unix_duration(),
        })
    }

    /// Explains the `error` that the check of this certificate gave, as the rest of a sentence.
    pub(super) fn refusal(&self, error: &rustls::Error) -> String {
        use CertificateError as Why;
        match error {
            rustls::Error::InvalidCertificate(why) => match why {
                Why::UnknownIssuer | Why::BadSignature => {
                    format!(
                        "is not signed by a trusted authority; its issuer is {:?}. One side may have the key or authority of another cluster, or an outdated copy",
                        self.issuer
                    )
                }
                Why::NotValidForNameContext { expected, .. } if self.hosts.is_empty() => format!(
                    "has no subjectAltName, so it is not valid for {}; its CN does not count",
                    expected.to_str()
                ),
                Why::NotValidForNameContext { expected, .. } => {
                    format!(
                        "is valid for the hosts {:?}, not for {}",
                        self.hosts,
                        expected.to_str()
                    )
                }
                Why::InvalidPurpose | Why::InvalidPurposeContext { .. } => {
                    "lacks an extended key usage; a client needs clientAuth, and a node also \
                     serverAuth"
                        .to_owned()
                }
                Why::Other(other) => format!("is refused: {other}"),
                other => format!("is refused: {other}"),
            },
            rustls::Error::InvalidCertRevocationList(why) => format!(
                "cannot be checked: a CRL has the name of its authority, but no valid signature of \
                 it ({why:?})"
            ),
            other => format!("is refused: {other}"),
        }
    }
}

pub(super) fn date(since_epoch: Duration) -> String {
    DateTime::from_unix_duration(since_epoch).map_or_else(|_| "never".into(), |it| it.to_string())
}
