//! The requests that change the SCRAM credentials and the quotas of clients. Brokers answer the
//! requests that show them.

use std::collections::BTreeMap;

use yakt_cluster::env::Env;
use yakt_metadata::security::clients::{check_quotas, scram_keys};
use yakt_metadata::{Command, QuotaEntity, ScramKeys, ScramMechanism};

use super::AdminRequests;
use crate::kafka::fault::{Fault, verdict};
use crate::kafka::items::{each, remove_repeats};
use crate::kafka::protocol::admin::NamedResult;
use crate::kafka::protocol::code;
use crate::kafka::protocol::security::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse, EntityPart, QuotaChange, QuotaEntry, QuotaResult,
    ScramUpsertion, acl,
};
use crate::kafka::session::Call;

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
    let mechanism = mechanism(&it.name, it.mechanism)?;
    let keys = scram_keys(mechanism, &it.salted_password, &it.salt, it.iterations);
    Ok((mechanism, Some(keys.map_err(|why| Fault::new(code::UNACCEPTABLE_CREDENTIAL, why))?)))
}

/// As in Kafka, the last part of a kind counts.
fn entity(parts: &[EntityPart]) -> QuotaEntity {
    let parts: BTreeMap<_, _> = parts.iter().map(|it| (it.kind.clone(), it.name.clone())).collect();
    parts.into_iter().collect()
}

fn quota_change(entry: &QuotaEntry) -> Result<Command, String> {
    let entity = entity(&entry.entity);
    let change = |it: &QuotaChange| {
        (it.name.clone(), (!it.removes).then_some(it.value_bits.cast_unsigned()))
    };
    let changes: Vec<_> = entry.changes.iter().map(change).collect();
    check_quotas(&entity, &changes)?;
    Ok(Command::AlterQuotas { entity, changes })
}

impl<E: Env> AdminRequests<E> {
    pub(in crate::kafka) async fn alter_scram(
        &self,
        request: AlterUserScramCredentialsRequest,
        call: &Call<'_>,
    ) -> AlterUserScramCredentialsResponse {
        let admitted = &self.access.lead_for(call, acl::ALTER).map(drop);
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
        let users = users.into_iter().collect();
        let users = each(users, |(name, change): (String, Result<_, _>)| async move {
            let altered = async {
                admitted.clone()?;
                let change = Command::AlterScram { user: name.clone(), changes: vec![change?] };
                self.local.write(change, false).await
            };
            let (error, message) = verdict(&altered.await);
            NamedResult { name, error, message }
        });
        AlterUserScramCredentialsResponse { throttle_ms: 0, users: users.await }
    }

    pub(in crate::kafka) async fn alter_quotas(
        &self,
        request: AlterClientQuotasRequest,
        call: &Call<'_>,
    ) -> AlterClientQuotasResponse {
        let admitted = &self.access.lead_for(call, acl::ALTER_CONFIGS).map(drop);
        let AlterClientQuotasRequest { mut entries, validate_only } = request;
        let twice = &remove_repeats(&mut entries, |it| entity(&it.entity));
        let entries = each(entries, |entry: QuotaEntry| async move {
            let altered = async {
                admitted.clone()?;
                let is_twice = twice.contains(&entity(&entry.entity));
                let change = if is_twice {
                    Err("the request names this entity twice".into())
                } else {
                    quota_change(&entry)
                };
                self.local
                    .write(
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
