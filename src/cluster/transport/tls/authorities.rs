//! The trusted authorities, and the times at which they count.
//!
//! rustls trusts an authority whatever its dates and the lists say. So it gets only those that are
//! valid now.

use rustls::pki_types::CertificateDer;
use x509_cert::der::Decode;
use x509_cert::der::asn1::OctetString;
use x509_cert::ext::pkix::{AuthorityKeyIdentifier, SubjectKeyIdentifier};

use super::lists::Lists;
use super::pem::chain;
use crate::transport::Certificate;

#[derive(Debug)]
pub(super) struct Authorities {
    pub(super) known: Vec<Trusted>,
    /// The certificates whose dates cannot be read. rustls needs only a name and a key.
    pub(super) undated: Vec<CertificateDer<'static>>,
}

#[derive(Debug)]
pub(super) struct Trusted {
    pub(super) der: CertificateDer<'static>,
    pub(super) certificate: Certificate,
    key_id: Option<OctetString>,
    issuer_key_id: Option<OctetString>,
}

impl Trusted {
    fn new(der: &CertificateDer<'static>) -> Option<Self> {
        let content = x509_cert::Certificate::from_der(der).ok()?.tbs_certificate;
        let own = content.get::<SubjectKeyIdentifier>().ok().flatten();
        let issuer = content.get::<AuthorityKeyIdentifier>().ok().flatten();
        Some(Self {
            der: der.clone(),
            certificate: Certificate::of(der).ok()?,
            key_id: own.map(|(_, it)| it.0),
            issuer_key_id: issuer.and_then(|(_, it)| it.key_identifier),
        })
    }

    /// Two generations of an authority may have the same name.
    fn has_issued(&self, other: &Self) -> bool {
        let keys = self.key_id.as_ref().zip(other.issuer_key_id.as_ref());
        self.certificate.subject == other.certificate.issuer && keys.is_none_or(|(a, b)| a == b)
    }
}

impl Authorities {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let (mut known, mut undated) = (Vec::new(), Vec::new());
        for der in chain(text).map_err(|error| format!("the authorities: {error}"))? {
            match Trusted::new(&der) {
                Some(trusted) => known.push(trusted),
                None => undated.push(der),
            }
        }
        Ok(Self { known, undated })
    }

    pub(super) fn certificates(&self) -> impl Iterator<Item = &Certificate> {
        self.known.iter().map(|it| &it.certificate)
    }

    /// For each known authority, the reason why it does not count at the second `now`. An
    /// intermediate ends with the last of its issuers in the file.
    pub(super) fn lapses(&self, lists: &Lists, now: u64) -> Vec<Option<String>> {
        let own = |it: &Certificate| {
            it.lapse(lists, now).map(|why| format!("the authority {:?} {why}", it.subject))
        };
        let mut lapses: Vec<_> = self.certificates().map(own).collect();
        while let Some((place, lapse)) = self.orphan(&lapses) {
            lapses[place] = Some(lapse);
        }
        lapses
    }

    /// The place of an authority that still counts although none of its issuers does, and why.
    fn orphan(&self, lapses: &[Option<String>]) -> Option<(usize, String)> {
        let all = || self.known.iter().zip(lapses);
        all().enumerate().filter(|(_, (_, lapse))| lapse.is_none()).find_map(|(place, (it, _))| {
            let issuers = all().filter(|(issuer, _)| issuer.has_issued(it));
            let reasons: Option<Vec<_>> = issuers.map(|(_, lapse)| lapse.clone()).collect();
            Some((place, reasons?.pop()?))
        })
    }
}
