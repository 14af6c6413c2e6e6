//! Reads PEM texts as operators join and paste them.

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use x509_cert::crl::CertificateList;
use x509_cert::der::Decode;

use super::files::{BEGIN, other_text};

/// The objects of one kind in `text`. `None` if the text is damaged. The parser's own message may
/// quote a line of a key.
pub(in crate::transport) fn objects<T: PemObject>(text: &str) -> Option<Vec<T>> {
    // The parser silently skips an object that does not begin its line. That happens after
    // indentation, a byte order mark, or a file without a last line break.
    // It also fails at the headers of an encrypted key.
    let parts = text.split(BEGIN).filter(|part| !part.contains("Proc-Type:"));
    // A variable without quotes turns the line breaks into spaces.
    let parts =
        parts.map(|it| it.replacen("----- ", "-----\n", 1).replace(" -----END", "\n-----END"));
    let parted = parts.collect::<Vec<_>>().join(&format!("\n{BEGIN}"));
    let lines = parted.lines().map(|line| line.trim_matches([' ', '\t', '\r', '\u{feff}']));
    let plain = lines.collect::<Vec<_>>().join("\n");
    T::pem_slice_iter(plain.as_bytes()).collect::<Result<_, _>>().ok()
}

/// The certificates in `text`. There is at least one.
pub(super) fn chain(text: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let all = objects(text).ok_or("the PEM text is damaged or incomplete")?;
    if all.is_empty() {
        let lack = "the file has no line -----BEGIN CERTIFICATE-----";
        let other =
            text.contains("PRIVATE KEY-----").then(|| format!("{lack}, only a private key"));
        Err(other.or_else(|| other_text(text, "FILE")).unwrap_or_else(|| lack.to_owned()))
    } else {
        Ok(all)
    }
}

/// A list of revoked certificates.
pub(in crate::transport) type Crl = (CertificateRevocationListDer<'static>, CertificateList);

/// The lists in `text`, which may be empty. `None` if it has other content instead.
pub(in crate::transport) fn crls(text: &str) -> Option<Vec<Crl>> {
    let all = objects::<CertificateRevocationListDer<'static>>(text);
    let all = all.filter(|all| !all.is_empty() || text.trim().is_empty())?;
    all.into_iter().map(|der| CertificateList::from_der(&der).ok().map(|it| (der, it))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joined_and_indented_files_keep_all_their_objects() {
        let one = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----";
        for between in ["", "\n", "\r\n\u{feff}", "\u{feff}", "\n  ", "\nsubject=a\n"] {
            assert_eq!(chain(&[one; 2].join(between)).unwrap().len(), 2, "{between:?}");
        }
        assert_eq!(chain(&one.replace('\n', " \n    ")).unwrap().len(), 1);
        assert!(chain(&one[..40]).is_err());
    }
}
