//! The password-based encryption of PKCS#8 and PKCS#12 (RFC 8018, RFC 7292).
//!
//! Current tools use PBES2. Java 8, OpenSSL 1 and Kafka's own tests use Triple DES and RC2.

use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipher, BlockDecryptMut, InnerIvInit, KeyInit};
use hmac::{Mac, SimpleHmac};
use pkcs5::pbes2;
use pkcs12::kdf::{Pkcs12KeyType, derive_key_utf8};
use pkcs12::mac_data::MacData;
use pkcs12::pbe_params::{EncryptedPrivateKeyInfo, Pkcs12PbeParams};
use sha1::Sha1;
use sha2::digest::FixedOutputReset;
use sha2::digest::core_api::BlockSizeUser;
use sha2::{Digest, Sha256, Sha384, Sha512};
use x509_cert::der::oid::db::rfc5912;
use x509_cert::der::{self, AnyRef, Decode};
use x509_cert::spki::AlgorithmIdentifierOwned;

/// Largest number of rounds for one key, as in Java.
const ROUNDS_MAX: i64 = 5_000_000;

/// The size of a block of Triple DES and of RC2.
const BLOCK_BYTES: usize = 8;

/// The reason why a store cannot be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum Locked {
    #[error("it is damaged or incomplete")]
    Damaged,
    #[error("a PEM object is damaged or incomplete, or contains an empty line")]
    NotPem,
    #[error("the password is wrong or missing, or the content is damaged")]
    Password,
    #[error("it uses {0}, which is not supported")]
    Unsupported(String),
    #[error("it has {0} private keys, but a keystore needs exactly one")]
    Keys(usize),
    #[error("it has no certificate")]
    Empty,
}

impl From<der::Error> for Locked {
    fn from(_: der::Error) -> Self {
        Self::Damaged
    }
}

fn check_work(salt: &[u8], rounds: i64) -> Result<(), Locked> {
    (!salt.is_empty() && (1..=ROUNDS_MAX).contains(&rounds)).then_some(()).ok_or(Locked::Damaged)
}

/// Checks that `content` is unchanged, and belongs to `password`.
pub(super) fn check_mac(mac: &MacData, content: &[u8], password: &str) -> Result<(), Locked> {
    fn with<D: Digest + FixedOutputReset + BlockSizeUser>(
        mac: &MacData,
        content: &[u8],
        password: &str,
    ) -> Option<()> {
        let (salt, size) = (mac.mac_salt.as_bytes(), <D as Digest>::output_size());
        let key =
            derive_key_utf8::<D>(password, salt, Pkcs12KeyType::Mac, mac.iterations, size).ok()?;
        let signer = <SimpleHmac<D> as Mac>::new_from_slice(&key).ok()?;
        signer.chain_update(content).verify_slice(mac.mac.digest.as_bytes()).ok()
    }
    let check = match mac.mac.algorithm.oid {
        rfc5912::ID_SHA_1 => with::<Sha1>,
        rfc5912::ID_SHA_256 => with::<Sha256>,
        rfc5912::ID_SHA_384 => with::<Sha384>,
        rfc5912::ID_SHA_512 => with::<Sha512>,
        other => return Err(Locked::Unsupported(format!("the checksum {other}"))),
    };
    check_work(mac.mac_salt.as_bytes(), mac.iterations.into())?;
    check(mac, content, password).ok_or(Locked::Password)
}

/// The plain form of an encrypted key of PKCS#8.
pub(super) fn decrypt_key(der: &[u8], password: &str) -> Result<Vec<u8>, Locked> {
    let key = EncryptedPrivateKeyInfo::from_der(der)?;
    decrypt(&key.encryption_algorithm, key.encrypted_data.as_bytes(), password)
}

/// The object of ASN.1 in `bytes`.
pub(super) fn decrypt(
    algorithm: &AlgorithmIdentifierOwned,
    bytes: &[u8],
    password: &str,
) -> Result<Vec<u8>, Locked> {
    let parameters = algorithm.parameters.as_ref().ok_or(Locked::Damaged)?;
    let derive = |kind, size| {
        let Pkcs12PbeParams { salt, iterations } = parameters.decode_as()?;
        check_work(salt.as_bytes(), iterations.into())?;
        derive_key_utf8::<Sha1>(password, salt.as_bytes(), kind, iterations, size)
            .map_err(|_| Locked::Password)
    };
    let key = |size| derive(Pkcs12KeyType::EncryptionKey, size);
    let start = || derive(Pkcs12KeyType::Iv, BLOCK_BYTES);
    let plain = match algorithm.oid {
        pbes2::PBES2_OID => {
            let rare = || Locked::Unsupported("a rare variant of PBES2".to_owned());
            let scheme: pbes2::Parameters<'_> = parameters.decode_as().map_err(|_| rare())?;
            // With scrypt, the file would decide about an allocation.
            let work = scheme.kdf.pbkdf2().ok_or_else(rare)?;
            check_work(work.salt, work.iteration_count.into())?;
            scheme.decrypt(password, bytes).ok()
        }
        pkcs12::PKCS_12_PBE_WITH_SHAAND3_KEY_TRIPLE_DES_CBC => {
            unchain::<des::TdesEde3>(&key(24)?, &start()?, bytes)
        }
        pkcs12::PKCS_12_PBE_WITH_SHAAND128_BIT_RC2_CBC => {
            unchain::<rc2::Rc2>(&key(16)?, &start()?, bytes)
        }
        pkcs12::PKCS_12_PBEWITH_SHAAND40_BIT_RC2_CBC => {
            unchain::<rc2::Rc2>(&key(5)?, &start()?, bytes)
        }
        other => return Err(Locked::Unsupported(format!("the encryption {other}"))),
    };
    // One wrong password in 256 gives a legal padding.
    plain.filter(|it| AnyRef::from_der(it).is_ok()).ok_or(Locked::Password)
}

fn unchain<C: BlockCipher + BlockDecryptMut + KeyInit>(
    key: &[u8],
    start: &[u8],
    bytes: &[u8],
) -> Option<Vec<u8>> {
    let chain = cbc::Decryptor::inner_iv_slice_init(C::new_from_slice(key).ok()?, start).ok()?;
    chain.decrypt_padded_mut::<Pkcs7>(&mut bytes.to_vec()).ok().map(<[u8]>::to_vec)
}
