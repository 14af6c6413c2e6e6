//! The objects in a PEM text (RFC 7468). No error quotes the content of an object.

use std::collections::BTreeSet;

use rustls::pki_types::pem::{PemObject, SectionKind};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use x509_cert::crl::CertificateList;
use x509_cert::der::Decode;

/// The start of every object.
pub const BEGIN: &str = "-----BEGIN ";

pub(super) const OTHER_FORMATS: &str =
    "docs/operations/certificates.md shows how to convert DER, PKCS#12, JKS and other files";

const DAMAGED: &str = "the PEM text is damaged or incomplete, or has a key with a password; each \
    BEGIN and END marker needs a line of its own, without indentation or a byte order mark";

/// The label of each BEGIN marker in `text`, wherever it stands.
fn labels(text: &str) -> impl Iterator<Item = &str> {
    let is_label = |it: &&str| it.bytes().all(|it| matches!(it, b'A'..=b'Z' | b'0'..=b'9' | b' '));
    text.split(BEGIN).skip(1).filter_map(|it| Some(it.split_once("-----")?.0)).filter(is_label)
}

/// The objects of one kind in `text`.
pub(in crate::transport) fn objects<T: PemObject>(text: &str) -> Result<Vec<T>, &'static str> {
    let all: Result<Vec<_>, _> =
        <(SectionKind, Vec<u8>)>::pem_slice_iter(text.as_bytes()).collect();
    // The parser silently skips an object that does not begin its line. It also skips unknown
    // kinds, such as the `EC PARAMETERS` that OpenSSL writes before a key.
    let known = labels(text).filter(|it| SectionKind::try_from(it.as_bytes()).is_ok()).count();
    let all = all.ok().filter(|all| all.len() >= known).ok_or(DAMAGED)?;
    Ok(all.into_iter().filter_map(|(kind, der)| T::from_pem(kind, der)).collect())
}

/// The end of a message that `text` lacks an object. It names the kinds that the text has instead.
pub(super) fn instead(text: &str) -> String {
    let kinds = Vec::from_iter(labels(text).collect::<BTreeSet<_>>()).join(" and ");
    if kinds.is_empty() { kinds } else { format!(", only {kinds}; {OTHER_FORMATS}") }
}

/// The last private key in `text`. `None` if it has none, or if the last one is encrypted.
pub(super) fn last_key(text: &str) -> Result<Option<PrivateKeyDer<'static>>, &'static str> {
    let last = labels(text).filter(|it| it.ends_with("PRIVATE KEY")).last();
    Ok(objects(text)?.pop().filter(|_| last != Some("ENCRYPTED PRIVATE KEY")))
}

/// The certificates in `text`. There is at least one.
pub(super) fn chain(text: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let all = objects(text)?;
    if all.is_empty() {
        return Err(format!("the file has no line {BEGIN}CERTIFICATE-----{}", instead(text)));
    }
    Ok(all)
}

/// A list of revoked certificates.
pub(in crate::transport) type Crl = (CertificateRevocationListDer<'static>, CertificateList);

/// The lists in `text`, which may be empty. `None` if it has other content instead.
pub(in crate::transport) fn crls(text: &str) -> Option<Vec<Crl>> {
    let all = objects::<CertificateRevocationListDer<'static>>(text).ok();
    let all = all.filter(|all| !all.is_empty() || text.trim().is_empty())?;
    all.into_iter().map(|der| CertificateList::from_der(&der).ok().map(|it| (der, it))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----";

    #[test]
    fn lines_and_unknown_objects_between_certificates_are_skipped() {
        let parameters = format!("\n{}\n", ONE.replace("CERTIFICATE", "EC PARAMETERS"));
        for between in ["\n", " \r\n\r\n", "\nsubject=a\n", &parameters] {
            assert_eq!(chain(&[ONE; 2].join(between)).unwrap().len(), 2, "{between:?}");
        }
    }

    #[test]
    fn no_certificate_is_skipped_silently() {
        let joined = ["", "\r\n\u{feff}", "\n  "].map(|between| [ONE; 2].join(between));
        let damaged = [ONE.replace('\n', " "), ONE.replace('\n', "\n  "), ONE[..40].to_owned()];
        for text in joined.iter().chain(&damaged) {
            assert_eq!(chain(text), Err(DAMAGED.to_owned()), "{text:?}");
        }
    }

    #[test]
    fn an_error_names_the_other_kinds_but_not_their_content() {
        let text = ONE.replace("CERTIFICATE", "PKCS7") + "\n  -----BEGIN PRIVATE KEY secret-----";
        let said = chain(&text).unwrap_err();
        assert!(said.contains("only PKCS7;") && !said.contains("secret"), "{said}");
    }
}
