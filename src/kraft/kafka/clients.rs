//! The requests that change the SCRAM credentials and the quotas of clients. Brokers answer the
//! requests that show them.

use std::collections::{BTreeMap, BTreeSet};

use super::fault::{Fault, verdict};
use super::front::{Front, each, repeated};
use super::protocol::admin::NamedResult;
use super::protocol::code;
use super::protocol::security::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse, EntityPart, QuotaChange, QuotaEntry, QuotaResult,
    ScramUpsertion, acl,
};
use super::session::Call;
use crate::env::Env;
use crate::kraft::metadata::{KafkaChange, QuotaEntity, ScramKeys, ScramMechanism};
use crate::kraft::service::SCRAM_ITERATIONS;
use crate::quote::quoted;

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

type ScramChange = (ScramMechanism, Option<ScramKeys>);

fn mechanism(user: &str, number: i8) -> Result<ScramMechanism, Fault> {
    if user.is_empty() {
        return Err(Fault::new(code::UNACCEPTABLE_CREDENTIAL, "a user needs a name"));
    }
    let found = (1..).zip(ScramMechanism::ALL).find(|(known, _)| *known == number);
    let unknown = || Fault::new(code::UNSUPPORTED_SASL_MECHANISM, "the SCRAM mechanism is unknown");
    found.map(|(_, mechanism)| mechanism).ok_or_else(unknown)
}

fn upsertion(it: &ScramUpsertion) -> Result<ScramChange, Fault> {
    let (mechanism, allowed) =
        (mechanism(&it.name, it.mechanism)?, SCRAM_ITERATIONS..=ITERATIONS_MAX);
    if it.salted_password.is_empty() {
        return Err(Fault::new(code::UNACCEPTABLE_CREDENTIAL, "the salted password is empty"));
    }
    let iterations = u32::try_from(it.iterations).ok().filter(|count| allowed.contains(count));
    let iterations = iterations.filter(|_| it.salt.len() <= SALT_BYTES_MAX).ok_or_else(|| {
        let message =
            format!("expected {allowed:?} iterations, and at most {SALT_BYTES_MAX} bytes of salt");
        Fault::new(code::UNACCEPTABLE_CREDENTIAL, message)
    })?;
    Ok((mechanism, Some(mechanism.keys(&it.salted_password, it.salt.to_vec(), iterations))))
}

/// As in Kafka, the last part of a kind counts.
fn entity(parts: &[EntityPart]) -> QuotaEntity {
    let parts: BTreeMap<_, _> = parts.iter().map(|it| (it.kind.clone(), it.name.clone())).collect();
    parts.into_iter().collect()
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

fn quota(change: &QuotaChange, is_ip: bool) -> Result<(String, Option<u64>), String> {
    let (name, bits) = (quoted(&change.name), change.value_bits.cast_unsigned());
    let known = QUOTAS.iter().find(|(known, of_ip, _)| *known == change.name && *of_ip == is_ip);
    let value = f64::from_bits(bits);
    match known {
        _ if change.removes => Ok((change.name.clone(), None)),
        None => Err(format!("there is no quota {name} for this kind of entity")),
        Some(_) if !value.is_finite() || value <= 0.0 => Err(format!("{name} must be above 0")),
        Some((.., Some(max))) if value > *max || value.fract() > 1e-6 => {
            Err(format!("{name} must be an integer of at most {max}"))
        }
        Some(_) => Ok((change.name.clone(), Some(bits))),
    }
}

fn quota_change(entry: &QuotaEntry) -> Result<KafkaChange, String> {
    if let Some(name) = repeated(entry.changes.iter().map(|it| &it.name)).first() {
        return Err(format!("the request names the quota {} twice", quoted(name)));
    }
    let entity = entity(&entry.entity);
    let is_ip = is_ip(&entity)?;
    let changes = entry.changes.iter().map(|it| quota(it, is_ip)).collect::<Result<_, _>>()?;
    Ok(KafkaChange::AlterQuotas { entity, changes })
}

impl<E: Env> Front<E> {
    pub(super) async fn alter_scram(
        &self,
        request: AlterUserScramCredentialsRequest,
        call: &Call<'_>,
    ) -> AlterUserScramCredentialsResponse {
        let admitted = &self.lead_for(call, acl::ALTER).map(drop);
        let deletions = request.deletions.iter();
        let deletions =
            deletions.map(|it| (&it.name, mechanism(&it.name, it.mechanism).map(|it| (it, None))));
        let mut users = BTreeMap::<String, Result<ScramChange, Fault>>::new();
        for (user, change) in
            deletions.chain(request.upsertions.iter().map(|it| (&it.name, upsertion(it))))
        {
            let twice = Fault::new(code::DUPLICATE_RESOURCE, "the request names this user twice");
            let change = users.remove(user).map_or(change, |first| first.and(Err(twice)));
            users.insert(user.clone(), change);
        }
        let users = each(
            users.into_iter().collect(),
            |(name, change): (String, Result<_, _>)| async move {
                let altered = async {
                    admitted.clone()?;
                    self.write(
                        KafkaChange::AlterScram { user: name.clone(), changes: vec![change?] },
                        false,
                    )
                    .await
                };
                let (error, message) = verdict(&altered.await);
                NamedResult { name, error, message }
            },
        );
        AlterUserScramCredentialsResponse { throttle_ms: 0, users: users.await }
    }

    pub(super) async fn alter_quotas(
        &self,
        request: AlterClientQuotasRequest,
        call: &Call<'_>,
    ) -> AlterClientQuotasResponse {
        let admitted = &self.lead_for(call, acl::ALTER_CONFIGS).map(drop);
        let AlterClientQuotasRequest { mut entries, validate_only } = request;
        let (twice, mut seen) =
            (&repeated(entries.iter().map(|it| entity(&it.entity))), BTreeSet::new());
        entries.retain(|it| seen.insert(entity(&it.entity)));
        let entries = each(entries, |entry: QuotaEntry| async move {
            let altered = async {
                admitted.clone()?;
                let is_twice = twice.contains(&entity(&entry.entity));
                let change = if is_twice {
                    Err("the request names this entity twice".into())
                } else {
                    quota_change(&entry)
                };
                self.write(
                    change.map_err(|it| Fault::new(code::INVALID_REQUEST, it))?,
                    validate_only,
                )
                .await
            };
            let (error, message) = verdict(&altered.await);
            QuotaResult { error, message, entity: entry.entity }
        });
        AlterClientQuotasResponse { throttle_ms: 0, entries: entries.await }
    }
}
