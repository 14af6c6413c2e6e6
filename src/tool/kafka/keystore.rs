//! Turns a keystore or a truststore into PEM without a password.

use cms::content_info::ContentInfo;
use cms::encrypted_data::EncryptedData;
use pkcs12::cert_type::CertBag;
use pkcs12::pfx::Pfx;
use pkcs12::safe_bag::{SafeBag, SafeContents};
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::der::oid::db::rfc5911::ID_DATA;
use x509_cert::der::{AnyRef, Decode};
use yakt_cli::print;
use yakt_cluster::transport::authority::encode;
use yakt_cluster::transport::{BEGIN, pem_text};

use super::decrypt::{Locked, check_mac, decrypt, decrypt_key};

/// The attribute with which Java marks a trusted certificate.
const TRUSTED: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.113894.746875.1.1");

/// The attribute that connects a certificate to its key.
const KEY_ID: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.9.21");

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Identity,
    Trust,
}

/// The way to read a store. A missing password is empty.
#[derive(Clone)]
pub(super) struct Opening {
    pub(super) purpose: Purpose,
    pub(super) password: String,
    pub(super) key_password: String,
}

/// The objects in the store `name`.
pub(super) fn to_pem(bytes: &[u8], name: &str, opening: &Opening) -> Result<String, String> {
    let name = print::word(name);
    let keytool = format!(
        "keytool -importkeystore -srckeystore {name} -destkeystore {name}.p12 -deststoretype pkcs12"
    );
    let (text, command) = match bytes {
        [0xfe, 0xed, 0xfe, 0xed, ..] | [0xce, 0xce, 0xce, 0xce, ..] => {
            return Err(format!("the file is a Java keystore (JKS); convert it with `{keytool}`"));
        }
        // A sequence of ASN.1, its length, and the version 3.
        [0x30, length, rest @ ..]
            if matches!(
                rest.get(usize::from(length.saturating_sub(0x80))..),
                Some([2, 1, 3, ..])
            ) =>
        {
            (of_pkcs12(bytes, opening), keytool)
        }
        _ => {
            let command = "openssl pkcs8 -topk8 -v2 aes256 -in KEY -out NEW";
            (of_pem(&pem_text(bytes)?, opening), command.to_owned())
        }
    };
    text.map_err(|why| match why {
        Locked::Unsupported(_) => format!("{why}; convert it with `{command}`"),
        _ => why.to_string(),
    })
}

/// The parser of rustls does not suffice here. It skips encrypted keys, and needs the line breaks
/// that the value of a setting has lost.
fn of_pem(given: &str, opening: &Opening) -> Result<String, Locked> {
    // The parser silently skips a last object without an end.
    let all = pem::parse_many(given).ok().filter(|all| all.len() == given.matches(BEGIN).count());
    let mut text = String::new();
    for object in all.ok_or(Locked::NotPem)? {
        let (label, der) = (object.tag(), object.contents());
        if label.ends_with("PRIVATE KEY") && opening.purpose == Purpose::Trust {
            continue;
        }
        if object.headers().get("Proc-Type").is_some() {
            return Err(Locked::Unsupported("OpenSSL's old encryption".to_owned()));
        }
        // Other kinds stay, so that a later error can name them.
        text += &match label.strip_prefix("ENCRYPTED ") {
            Some(label) => encode(label, &decrypt_key(der, &opening.key_password)?),
            None => encode(label, der),
        };
    }
    Ok(text)
}

/// RFC 7292 §4.
fn bags(bytes: &[u8], password: &str) -> Result<Vec<SafeBag>, Locked> {
    if bytes.get(1) == Some(&0x80) {
        return Err(Locked::Unsupported("the encoding BER".to_owned()));
    }
    let store = Pfx::from_der(bytes)?;
    let content = store.auth_safe.content.value();
    // Without a password, Java skips this check too.
    if let Some(mac) = store.mac_data.as_ref().filter(|_| !password.is_empty()) {
        check_mac(mac, content, password)?;
    }
    let mut all = Vec::new();
    for part in Vec::<ContentInfo>::from_der(content)? {
        if part.content_type == ID_DATA {
            all.extend(SafeContents::from_der(part.content.value())?);
            continue;
        }
        let part = part.content.decode_as::<EncryptedData>()?.enc_content_info;
        let encrypted = part.encrypted_content.ok_or(Locked::Damaged)?;
        all.extend(SafeContents::from_der(&decrypt(
            &part.content_enc_alg,
            encrypted.as_bytes(),
            password,
        )?)?);
    }
    Ok(all)
}

fn of_pkcs12(bytes: &[u8], opening: &Opening) -> Result<String, Locked> {
    let bags = bags(bytes, &opening.password)?;
    let has = |bag: &SafeBag, oid| {
        bag.bag_attributes.as_ref().is_some_and(|all| all.iter().any(|it| it.oid == oid))
    };
    // Java does not trust the issuers in the chain of a key. OpenSSL marks no certificate as trusted.
    let is_marked = |bag: &SafeBag| has(bag, TRUSTED) || has(bag, KEY_ID);
    let (has_marks, is_own) = (bags.iter().any(is_marked), opening.purpose == Purpose::Identity);
    let (mut text, mut keys) = (String::new(), Vec::new());
    for bag in &bags {
        let value = AnyRef::from_der(&bag.bag_value)?.value();
        let is_wanted = if is_own { !has(bag, TRUSTED) } else { !has_marks || is_marked(bag) };
        match bag.bag_id {
            pkcs12::PKCS_12_CERT_BAG_OID if is_wanted => {
                text += &encode("CERTIFICATE", CertBag::from_der(value)?.cert_value.as_bytes());
            }
            pkcs12::PKCS_12_KEY_BAG_OID if is_own => keys.push(value.to_vec()),
            pkcs12::PKCS_12_PKCS8_KEY_BAG_OID if is_own => {
                keys.push(decrypt_key(value, &opening.key_password)?);
            }
            _ => {}
        }
    }
    match &keys[..] {
        [key] => text += &encode("PRIVATE KEY", key),
        _ if is_own => return Err(Locked::Keys(keys.len())),
        _ if text.is_empty() => return Err(Locked::Empty),
        _ => {}
    }
    Ok(text)
}
