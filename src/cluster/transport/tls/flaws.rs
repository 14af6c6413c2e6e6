//! The kinds of certificates that rustls and ring do not support, and their remedies.
//!
//! These functions only explain a refusal. They never decide.

use x509_cert::der::Decode;
use x509_cert::der::asn1::UintRef;
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::der::oid::db::{DB, rfc5912, rfc8410};
use x509_cert::ext::pkix::BasicConstraints;
use x509_cert::{TbsCertificate, Version};

/// The sizes of the RSA keys with which ring signs.
const RSA_BITS: [usize; 3] = [2048, 3072, 4096];

pub(super) fn content(der: &[u8]) -> Option<TbsCertificate> {
    x509_cert::Certificate::from_der(der).ok().map(|it| it.tbs_certificate)
}

fn name(oid: ObjectIdentifier) -> String {
    match oid.to_string() {
        _ if oid == rfc5912::SECP_521_R_1 => "P-521 (secp521r1)".to_owned(),
        number if number == "1.3.132.0.10" => "secp256k1".to_owned(),
        number if number == "1.2.840.10045.4.1" || oid == rfc5912::SHA_1_WITH_RSA_ENCRYPTION => {
            "SHA-1".to_owned()
        }
        number => DB.by_oid(&oid).map_or(number, |it| it.trim_start_matches("id-").to_owned()),
    }
}

pub(super) fn of_version(der: &[u8]) -> Option<String> {
    let version = Some(content(der)?.version).filter(|it| *it != Version::V3)?;
    Some(format!(
        "has X.509 version {}, but needs version 3; issue it again with an extension, as in \
         `openssl x509 -req -in CSR -CA CA -CAkey CA_KEY -days 365 -out NEW -extfile <(echo \
         subjectAltName=DNS:HOST)`",
        version as u8 + 1
    ))
}

pub(super) fn of_key(der: &[u8]) -> Option<String> {
    let key = content(der)?.subject_public_key_info;
    let bytes = key.subject_public_key.raw_bytes();
    let recoded = |form| {
        format!(
            "has a key with {form}; convert the key with `openssl ec -in KEY -param_enc named_curve \
             -conv_form uncompressed -out NEW`, and issue the certificate again"
        )
    };
    let kind = match key.algorithm.oid {
        rfc8410::ID_ED_25519 => return None,
        rfc5912::RSA_ENCRYPTION => {
            let bits = Vec::<UintRef<'_>>::from_der(bytes).ok()?.first()?.as_bytes().len() * 8;
            (!RSA_BITS.contains(&bits)).then(|| format!("RSA with {bits} bits"))?
        }
        rfc5912::ID_EC_PUBLIC_KEY => match key.algorithm.parameters.as_ref()?.decode_as() {
            // SEC 1 §2.3.3: a point that is not compressed begins with 4.
            Ok(rfc5912::SECP_256_R_1 | rfc5912::SECP_384_R_1) => {
                return (bytes.first() != Some(&4)).then(|| recoded("a compressed point"));
            }
            Ok(curve) => format!("the curve {}", name(curve)),
            Err(_) => return Some(recoded("explicit curve parameters")),
        },
        other => name(other),
    };
    Some(format!(
        "has a key of {kind}, but needs P-256, P-384, Ed25519, or RSA with 2048, 3072 or 4096 bits; \
         create a key with `openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out \
         NEW`, and issue the certificate again"
    ))
}

/// The flaw of a certificate that is signed with `algorithm`, which rustls has refused.
pub(super) fn of_signature(der: &[u8], algorithm: &[u8]) -> Option<String> {
    let oid = content(der)?.signature.oid;
    // The identifier follows its tag and its length.
    algorithm.get(2..)?.starts_with(oid.as_bytes()).then(|| {
        format!(
            "is signed with {}, which is not supported; issue it again with SHA-256 (openssl's \
             -sha256), and without PSS",
            name(oid)
        )
    })
}

/// The flaw of an authority's certificate that a node or a client uses as its own.
pub(super) fn of_use(der: &[u8]) -> Option<String> {
    let (_, constraints) = content(der)?.get::<BasicConstraints>().ok()??;
    constraints.ca.then(|| {
        "is that of an authority (CA:TRUE); use one that the authority has issued".to_owned()
    })
}
