//! Reads PEM files. For a file of another format, it names the command that converts it.

use std::io;
use std::path::Path;

use x509_cert::der::{AnyRef, Decode, Tag, Tagged};

use crate::env::text_file::read_bytes;

/// The start of every object.
pub(super) const BEGIN: &str = "-----BEGIN ";

/// Reads a PEM file in any encoding that includes ASCII, or in UTF-16.
///
/// # Errors
///
/// When the file cannot be read, or has another format, such as PKCS#12. The error then names the
/// command that converts it.
pub fn read_pem(path: &Path) -> io::Result<String> {
    let bytes = read_bytes(path)?;
    // The objects are ASCII. The lines between them may have any encoding, and PowerShell appends
    // UTF-16 to a file in UTF-8.
    let ascii = bytes.iter().filter(|byte| (1..0x80).contains(*byte));
    let text: String = ascii.copied().map(char::from).collect();
    if has_objects(&text) {
        return Ok(text);
    }
    let file = shell_word(&path.to_string_lossy());
    let is_binary = text.contains(|c: char| c.is_control() && !c.is_whitespace());
    let unknown = || is_binary.then(|| "the file is binary; expected PEM text".to_owned());
    match other_binary(&bytes, &file).or_else(|| other_text(&text, &file)).or_else(unknown) {
        Some(reason) => {
            Err(io::Error::new(io::ErrorKind::InvalidData, format!("{}: {reason}", path.display())))
        }
        None => Ok(text),
    }
}

/// Whether a certificate, a list, or a key without a password begins in `text`.
fn has_objects(text: &str) -> bool {
    let labels = ["CERTIFICATE", "X509 CRL", "PRIVATE KEY", "EC PRIVATE KEY", "RSA PRIVATE KEY"];
    let mut parts = text.split(BEGIN).skip(1).filter_map(|part| part.split_once("-----"));
    parts.any(|(label, rest)| {
        labels.contains(&label) && !rest.starts_with('\\') && !rest.contains("Proc-Type:")
    })
}

fn shell_word(text: &str) -> String {
    if text.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c)) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

const REQUEST: &str = "the file is a certificate signing request (CSR); give the certificate that \
                       the authority has issued for it";

fn conversion(format: &str, command: &str, file: &str) -> String {
    format!("the file is {format}; convert it with `openssl {command} -in {file} -out {file}.pem`")
}

/// The format of the binary `file`, and the remedy.
fn other_binary(bytes: &[u8], file: &str) -> Option<String> {
    let content = match bytes {
        [0xfe, 0xed, 0xfe, 0xed, ..] | [0xce, 0xce, 0xce, 0xce, ..] => {
            return Some(format!(
                "the file is a Java keystore (JKS), not PEM; convert it with `keytool \
                 -importkeystore -srckeystore {file} -destkeystore {file}.p12 -deststoretype pkcs12` \
                 and `openssl pkcs12 -nodes -in {file}.p12 -out {file}.pem`"
            ));
        }
        // A sequence of ASN.1, and its length in the short or the long form.
        [0x30, length, rest @ ..] => rest.get(usize::from(length.saturating_sub(0x80))..)?,
        _ => return None,
    };
    let (format, command) = match content {
        // PKCS#12 and keys begin with their version, and PKCS#7 with an object identifier.
        [2, 1, 3, ..] => {
            let remedy = conversion("a PKCS#12 keystore, not PEM", "pkcs12 -nodes", file);
            return Some(format!("{remedy}; an old file also needs -legacy"));
        }
        [2, 1, 0 | 1, ..] => ("a private key in DER, not PEM", "pkey -inform der"),
        [6, ..] => ("a PKCS#7 bundle in DER, not PEM", "pkcs7 -print_certs -inform der"),
        // The identifiers of PKCS#5 and PKCS#12 name the encryption.
        [0x30, _, 6, _, 42, 134, 72, 134, 247, 13, 1, 5 | 12, ..] => {
            ("an encrypted private key in DER, not PEM", "pkcs8 -inform der")
        }
        _ if x509_cert::Certificate::from_der(bytes).is_ok() => {
            ("a certificate in DER, not PEM", "x509 -inform der")
        }
        _ if x509_cert::request::CertReq::from_der(bytes).is_ok() => return Some(REQUEST.into()),
        _ if x509_cert::crl::CertificateList::from_der(bytes).is_ok() || is_version_1(bytes) => {
            ("a CRL in DER, not PEM", "crl -inform der")
        }
        _ => return None,
    };
    Some(conversion(format, command, file))
}

/// The content of `file`, whose `text` lacks the expected object, and the remedy.
pub(super) fn other_text(text: &str, file: &str) -> Option<String> {
    let has = |label: &str| text.contains(&format!("{BEGIN}{label}"));
    Some(if has("ENCRYPTED") || text.contains("4,ENCRYPTED") {
        format!(
            "the private key has a password; remove it with `openssl pkey -in {file} -out \
             {file}.pem`, and give that file as the key"
        )
    } else if has("PKCS7") {
        conversion("a PKCS#7 bundle", "pkcs7 -print_certs", file)
    } else if has("TRUSTED CERTIFICATE") || has("X509 CERTIFICATE") {
        conversion("a certificate in OpenSSL's own form", "x509", file)
    } else if has("CERTIFICATE REQUEST") || has("NEW CERTIFICATE REQUEST") {
        REQUEST.to_owned()
    } else if has("PUBLIC KEY") || has("RSA PUBLIC KEY") {
        "the file has a public key; expected a certificate or a private key".to_owned()
    } else if has("OPENSSH") {
        "the file has a key of SSH; expected the key of the certificate".to_owned()
    } else if text.trim_start().starts_with("LS0tLS1CRUdJTi") {
        format!("the file is PEM in Base64; convert it with `base64 -d {file} > {file}.pem`")
    } else if text.contains(r"-----\n") {
        format!(
            r"the file has \n for its line breaks; convert it with `sed 's/\\n/\n/g' {file} > {file}.pem`"
        )
    } else {
        return None;
    })
}

/// Whether `der` is a CRL that begins without the field of its version (RFC 5280 §5.1).
pub(super) fn is_version_1(der: &[u8]) -> bool {
    let parts = Vec::<AnyRef<'_>>::from_der(der).unwrap_or_default();
    let fields = parts.first().and_then(|it| it.decode_as::<Vec<AnyRef<'_>>>().ok());
    fields.is_some_and(|it| it.first().is_some_and(|first| first.tag() == Tag::Sequence))
}
