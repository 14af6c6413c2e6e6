//! Lists of revoked certificates.

use std::collections::BTreeSet;

use rustls::pki_types::CertificateRevocationListDer;
use x509_cert::der::oid::db::rfc5280::ID_CE_ISSUING_DISTRIBUTION_POINT;
use x509_cert::der::{AnyRef, Decode, Tag, Tagged};

use super::describe::{date, distinguished};
use super::pem::{Crl, crls, objects};
use crate::transport::Certificate;
use crate::transport::revocations::{CertificateId, id_of};

/// The remedy for a list that rustls does not read.
pub(super) const NUMBERED: &str = "a CRL needs version 2, a number and a next update; set \
    crlnumber in the authority's openssl.cnf, and run `openssl ca -gencrl` again";

/// The newest list of each authority and distribution point.
#[derive(Debug)]
pub(super) struct Lists(Vec<(String, Crl)>);

impl Lists {
    /// The lists in `text`, which may be empty.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let mut all = crls(text).ok_or_else(|| {
            let name = "the list of revoked certificates";
            match objects::<CertificateRevocationListDer<'_>>(text) {
                Err(why) => format!("{name}: {why}"),
                Ok(found) if found.iter().any(|it| is_version_1(it)) => {
                    format!("{name} has version 1; {NUMBERED}")
                }
                Ok(_) => format!("{name} is not a CRL in PEM form"),
            }
        })?;
        all.sort_by_key(|(_, list)| {
            let list = &list.tbs_cert_list;
            (list.this_update.to_unix_duration(), list.revoked_certificates.as_ref().map(Vec::len))
        });
        let mut seen = BTreeSet::new();
        let newest = all.into_iter().rev().filter_map(|crl| {
            let list = &crl.1.tbs_cert_list;
            let mut extensions = list.crl_extensions.iter().flatten();
            let point = extensions.find(|it| it.extn_id == ID_CE_ISSUING_DISTRIBUTION_POINT);
            let (issuer, point) =
                (distinguished(&list.issuer), point.map(|it| it.extn_value.clone()));
            seen.insert((issuer.clone(), point)).then_some((issuer, crl))
        });
        Ok(Self(newest.collect()))
    }

    /// The newest list comes first, because rustls reads only the first one that applies.
    pub(super) fn encoded(&self) -> impl Iterator<Item = CertificateRevocationListDer<'static>> {
        self.0.iter().map(|(_, (der, _))| der.clone())
    }

    /// Every certificate that a list names.
    pub(super) fn ids(&self) -> impl Iterator<Item = CertificateId> {
        self.0.iter().flat_map(|(issuer, (_, list))| {
            let revoked = list.tbs_cert_list.revoked_certificates.iter().flatten();
            revoked.map(|it| id_of(issuer, it.serial_number.as_bytes()))
        })
    }

    /// Whether other authorities have a list, but not `authority`.
    pub(super) fn omit(&self, authority: &Certificate) -> bool {
        !self.0.is_empty() && self.0.iter().all(|(issuer, _)| *issuer != authority.subject)
    }

    /// Whether a list names `certificate`. Its signature is not checked: the operator has chosen
    /// the file, and the issuer of a trusted intermediate may be unknown.
    pub(super) fn revoke(&self, certificate: &Certificate) -> bool {
        let own = self.0.iter().filter(|(issuer, _)| *issuer == certificate.issuer);
        own.flat_map(|(_, (_, list))| list.tbs_cert_list.revoked_certificates.iter().flatten())
            .any(|it| it.serial_number.as_bytes() == certificate.serial)
    }
}

/// Whether `der` is a CRL that begins without the field of its version (RFC 5280 §5.1).
fn is_version_1(der: &[u8]) -> bool {
    let parts = Vec::<AnyRef<'_>>::from_der(der).unwrap_or_default();
    let fields = parts.first().and_then(|it| it.decode_as::<Vec<AnyRef<'_>>>().ok());
    fields.is_some_and(|it| it.first().is_some_and(|first| first.tag() == Tag::Sequence))
}

impl Certificate {
    /// The reason why this certificate itself is not valid at the second `now`.
    pub(super) fn lapse(&self, lists: &Lists, now: u64) -> Option<String> {
        if now > self.not_after.as_secs() {
            Some(format!("expired at {}", self.expiry()))
        } else if now < self.not_before.as_secs() {
            Some(format!("is not valid before {}; check the clocks", date(self.not_before)))
        } else {
            lists.revoke(self).then(|| "is revoked".to_owned())
        }
    }
}
