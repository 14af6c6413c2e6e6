//! The records about the security of Kafka's clients. Only brokers get them.

use hmac::{Mac, SimpleHmac};
use serde::{Deserialize, Serialize};
use sha2::digest::core_api::BlockSizeUser;
use sha2::{Digest, Sha256, Sha512};
use utoipa::ToSchema;
use yakt_base::access::Secret;

use crate::{BrokerId, ConfigName, ConfigValue, Uuid};

/// One rule of Kafka's `StandardAuthorizer`. The numbers are those of Kafka's protocol.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Acl {
    /// The kind of resource, such as 2 for topics.
    pub resource_type: i8,
    /// The name of the resource, the start of its name, or `*`.
    pub name: String,
    /// Whether `name` is the start of a name.
    pub is_prefix: bool,
    /// For example `User:alice` or `User:*`.
    pub principal: String,
    /// An IP address, or `*`.
    pub host: String,
    /// For example 3 for reading.
    pub operation: i8,
    /// Whether the rule allows or denies.
    pub allows: bool,
}

/// The hash function of a SCRAM credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[schema(examples("SCRAM-SHA-512"))]
pub enum ScramMechanism {
    /// SHA-256.
    #[serde(rename = "SCRAM-SHA-256")]
    Sha256,
    /// SHA-512.
    #[serde(rename = "SCRAM-SHA-512")]
    Sha512,
}

/// The data with which a server checks a password (RFC 5802 §3).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScramKeys {
    pub salt: Vec<u8>,
    /// The rounds of PBKDF2.
    pub iterations: u32,
    /// The hash of the client's key.
    pub stored_key: Secret<Vec<u8>>,
    pub server_key: Secret<Vec<u8>>,
}

impl ScramKeys {
    /// Fills the secrets with zeros. Keeps the lengths, which the rules check.
    pub(crate) fn blank(&mut self) {
        self.salt.fill(0);
        for key in [&mut self.stored_key, &mut self.server_key] {
            *key = Secret::new(vec![0; key.expose().len()]);
        }
    }
}

impl ScramMechanism {
    /// Both mechanisms. The first has the number 1 in Kafka's protocol.
    pub const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    /// The keys of `password`. This takes several milliseconds.
    #[doc(hidden)]
    pub fn derive(self, password: &[u8], salt: Vec<u8>, iterations: u32) -> ScramKeys {
        self.keys(&self.salted(password, &salt, iterations), salt, iterations)
    }

    #[doc(hidden)]
    pub fn salted(self, password: &[u8], salt: &[u8], iterations: u32) -> Vec<u8> {
        match self {
            Self::Sha256 => {
                pbkdf2::pbkdf2_hmac_array::<Sha256, 32>(password, salt, iterations).to_vec()
            }
            Self::Sha512 => {
                pbkdf2::pbkdf2_hmac_array::<Sha512, 64>(password, salt, iterations).to_vec()
            }
        }
    }

    /// The keys of a password that a client has salted.
    #[doc(hidden)]
    pub fn keys(self, salted: &[u8], salt: Vec<u8>, iterations: u32) -> ScramKeys {
        let (stored_key, server_key) = match self {
            Self::Sha256 => both_keys::<Sha256>(salted),
            Self::Sha512 => both_keys::<Sha512>(salted),
        };
        let (stored_key, server_key) = (Secret::new(stored_key), Secret::new(server_key));
        ScramKeys { salt, iterations, stored_key, server_key }
    }
}

fn both_keys<D: Digest + BlockSizeUser>(salted: &[u8]) -> (Vec<u8>, Vec<u8>) {
    let sign = |text: &str| {
        let mac = SimpleHmac::<D>::new_from_slice(salted).expect("HMAC takes a key of any length");
        mac.chain_update(text).finalize().into_bytes()
    };
    (D::digest(sign("Client Key")).to_vec(), sign("Server Key").to_vec())
}

/// The clients to which a quota applies: sorted pairs such as `("user", Some("alice"))`. `None`
/// stands for the default.
pub type QuotaEntity = Vec<(String, Option<String>)>;

/// The new value of one object. `None` or `false` removes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SecurityRecord {
    /// A rule, its id, and whether it exists.
    Acl(Acl, Uuid, bool),
    /// The credential of a user.
    Scram(String, ScramMechanism, Option<ScramKeys>),
    /// The name of a quota, and the bits of its value as an `f64`.
    Quota(QuotaEntity, String, Option<u64>),
    /// A secret config of one broker, or of all.
    Password(Option<BrokerId>, ConfigName, Option<Secret<ConfigValue>>),
}

impl SecurityRecord {
    /// A rough estimate of the memory of an object with this `content`.
    pub(crate) fn bytes_of(content: &impl Serialize) -> usize {
        256 + yakt_base::codec::encoded_len(content)
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;

    use super::*;

    /// The password and the salt are those of RFC 7677 §3.
    #[test]
    fn the_keys_are_those_of_the_standard() {
        let salt = STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        let keys = ScramMechanism::Sha256.derive(b"pencil", salt, 4_096);
        assert_eq!(
            STANDARD.encode(keys.stored_key.expose()),
            "WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY="
        );
        assert_eq!(
            STANDARD.encode(keys.server_key.expose()),
            "wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="
        );
    }
}
