//! The legal SCRAM credentials and client quotas.

use std::collections::BTreeSet;

use yakt_base::quote::quoted;

use crate::{QuotaEntity, ScramKeys, ScramMechanism};

/// The rounds of PBKDF2: Kafka's default, and its minimum.
pub const SCRAM_ITERATIONS: u32 = 4_096;

/// Kafka's largest number of rounds of PBKDF2.
const ITERATIONS_MAX: u32 = 16_384;

/// Largest length of a salt. Kafka's tools send 26 bytes.
const SALT_BYTES_MAX: usize = 1_024;

/// The names of quotas, whether they apply to IP addresses, and the limit of those that are integers.
#[expect(clippy::cast_precision_loss, reason = "Kafka compares with the same float")]
const QUOTAS: [(&str, bool, Option<f64>); 5] = [
    ("connection_creation_rate", true, Some(i32::MAX as f64)),
    ("consumer_byte_rate", false, Some(i64::MAX as f64)),
    ("controller_mutation_rate", false, None),
    ("producer_byte_rate", false, Some(i64::MAX as f64)),
    ("request_percentage", false, None),
];

/// The credential for a password that a client has salted.
pub fn scram_keys(
    mechanism: ScramMechanism,
    salted: &[u8],
    salt: &[u8],
    iterations: i32,
) -> Result<ScramKeys, String> {
    let allowed = SCRAM_ITERATIONS..=ITERATIONS_MAX;
    match u32::try_from(iterations) {
        _ if salted.is_empty() => Err("the salted password is empty".to_owned()),
        Ok(count) if allowed.contains(&count) && salt.len() <= SALT_BYTES_MAX => {
            Ok(mechanism.keys(salted, salt.to_vec(), count))
        }
        _ => Err(format!(
            "expected {allowed:?} iterations, and at most {SALT_BYTES_MAX} bytes of salt"
        )),
    }
}

/// Checks `entity`, and returns whether it is an IP address. A broker fails on a host name that it
/// cannot resolve, so none is accepted.
fn is_ip(entity: &QuotaEntity) -> Result<bool, String> {
    let is_client = |(kind, name): &(String, Option<String>)| {
        matches!(kind.as_str(), "user" | "client-id") && name.as_deref() != Some("")
    };
    match &entity[..] {
        [(kind, name)] if kind == "ip" => match name {
            Some(name) if name.parse::<std::net::IpAddr>().is_err() => {
                Err(format!("{} is not an IP address", quoted(name)))
            }
            _ => Ok(true),
        },
        [_, ..] if entity.iter().all(is_client) => Ok(false),
        _ => {
            Err("a quota is for an ip, or for a user, a client-id or both; no name is empty".into())
        }
    }
}

/// Checks the changes of one entity's quotas. A value has the bits of an `f64`.
pub fn check_quotas(entity: &QuotaEntity, changes: &[(String, Option<u64>)]) -> Result<(), String> {
    let (is_ip, mut seen) = (is_ip(entity)?, BTreeSet::new());
    changes.iter().try_for_each(|(name, bits)| {
        let known = QUOTAS.iter().find(|(known, of_ip, _)| known == name && *of_ip == is_ip);
        let (is_new, name) = (seen.insert(name), quoted(name));
        match (known, bits.map(f64::from_bits)) {
            _ if !is_new => Err(format!("the request names the quota {name} twice")),
            (None, Some(_)) => Err(format!("there is no quota {name} for this kind of entity")),
            (_, Some(value)) if !value.is_finite() || value <= 0.0 => {
                Err(format!("{name} must be above 0"))
            }
            (Some((.., Some(max))), Some(value)) if value > *max || value.fract() > 1e-6 => {
                Err(format!("{name} must be an integer of at most {max}"))
            }
            _ => Ok(()),
        }
    })
}
