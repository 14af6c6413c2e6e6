//! The ACLs, SCRAM credentials, client quotas, secret configs and delegation tokens that brokers need.

use std::sync::Arc;

use imbl::OrdMap;
use serde::Serialize;
use yakt_base::access::Secret;

use crate::{
    Acl, BrokerId, ConfigName, ConfigValue, DelegationToken, QuotaEntity, ScramKeys,
    ScramMechanism, SecurityRecord, Uuid,
};

#[derive(Clone, Debug, Default)]
pub struct Security {
    /// By the type and the name of their resource.
    pub acls: OrdMap<i8, OrdMap<String, OrdMap<Acl, Uuid>>>,
    /// Inherited rules that `acls` has under another id. A takeover removes them.
    pub(crate) twins: OrdMap<Uuid, Acl>,
    pub scram: OrdMap<(String, ScramMechanism), ScramKeys>,
    /// A marker for each key of `scram`. A new password keeps it, but a deletion does not. Not part
    /// of snapshots and digests.
    pub accounts: OrdMap<(String, ScramMechanism), Arc<()>>,
    /// Whether the next no-op writes all of `scram` again.
    pub repeats_users: bool,
    pub quotas: OrdMap<(QuotaEntity, String), u64>,
    pub(crate) passwords: OrdMap<(Option<BrokerId>, ConfigName), Secret<ConfigValue>>,
    pub(crate) tokens: OrdMap<String, Arc<DelegationToken>>,
    /// A rough estimate of the memory of all objects.
    pub bytes: usize,
}

/// Sets or removes one object, and keeps `bytes` current.
fn put<K, V>(map: &mut OrdMap<K, V>, bytes: &mut usize, key: K, value: Option<V>)
where
    K: Ord + Clone + Serialize,
    V: Clone + Serialize,
{
    let size = |value: &V| SecurityRecord::bytes_of(&(&key, value));
    *bytes += value.as_ref().map_or(0, size);
    *bytes -= map.remove(&key).as_ref().map_or(0, size);
    map.extend(value.map(|value| (key, value)));
}

impl Security {
    pub(super) fn replay(&mut self, record: SecurityRecord) {
        let Self { acls, twins, scram, accounts, quotas, passwords, bytes, .. } = self;
        match record {
            SecurityRecord::Acl(acl, id, exists) => {
                let (named, name) = (acls.entry(acl.resource_type).or_default(), acl.name.clone());
                let mut rules = named.remove(&name).unwrap_or_default();
                if rules.get(&acl).is_some_and(|known| *known != id) {
                    put(twins, bytes, id, exists.then_some(acl));
                } else if let Some(twin) =
                    twins.iter().find(|it| !exists && *it.1 == acl).map(|it| *it.0)
                {
                    put(twins, bytes, twin, None);
                    put(&mut rules, bytes, acl, Some(twin));
                } else {
                    put(&mut rules, bytes, acl, exists.then_some(id));
                }
                named.extend((!rules.is_empty()).then_some((name, rules)));
            }
            SecurityRecord::Scram(user, mechanism, keys) => {
                let key = (user, mechanism);
                let account = accounts.remove(&key).unwrap_or_default();
                accounts.extend(keys.is_some().then(|| (key.clone(), account)));
                put(scram, bytes, key, keys);
            }
            SecurityRecord::Quota(entity, name, bits) => put(quotas, bytes, (entity, name), bits),
            SecurityRecord::Password(of, name, value) => put(passwords, bytes, (of, name), value),
        }
    }

    pub(super) fn replay_token(&mut self, token: Arc<DelegationToken>, exists: bool) {
        put(&mut self.tokens, &mut self.bytes, token.id.clone(), exists.then_some(token));
    }

    /// All rules with their ids, sorted by resource.
    pub fn acls(&self) -> impl Iterator<Item = (&Acl, &Uuid)> {
        self.acls.values().flat_map(OrdMap::values).flatten()
    }

    fn acls_and_twins(&self) -> impl Iterator<Item = (&Acl, &Uuid)> {
        self.acls().chain(self.twins.iter().map(|(id, acl)| (acl, id)))
    }

    pub(super) fn acl_with_id(&self, id: Uuid) -> Option<&Acl> {
        self.acls_and_twins().find(|it| *it.1 == id).map(|it| it.0)
    }

    /// The rules that have exactly this `name`.
    pub(crate) fn acls_named(&self, resource_type: i8, name: &str) -> Option<&OrdMap<Acl, Uuid>> {
        self.acls.get(&resource_type)?.get(name)
    }

    /// The names of the secret configs of one broker, or of all.
    pub fn password_names(&self, of: Option<BrokerId>) -> impl Iterator<Item = &ConfigName> {
        self.passwords.keys().filter(move |(owner, _)| *owner == of).map(|(_, name)| name)
    }

    /// The records that lead to this state.
    pub(crate) fn records(&self) -> impl Iterator<Item = SecurityRecord> {
        let acls =
            self.acls_and_twins().map(|(acl, id)| SecurityRecord::Acl(acl.clone(), *id, true));
        let scram = self.scram.clone().into_iter();
        let quotas = self.quotas.clone().into_iter();
        let passwords = self.passwords.clone().into_iter();
        acls.chain(scram.map(|((user, kind), keys)| SecurityRecord::Scram(user, kind, Some(keys))))
            .chain(quotas.map(|((of, name), bits)| SecurityRecord::Quota(of, name, Some(bits))))
            .chain(passwords.map(|((of, name), it)| SecurityRecord::Password(of, name, Some(it))))
    }
}
