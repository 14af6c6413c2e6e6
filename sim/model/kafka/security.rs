//! ACLs, SCRAM users, quotas and delegation tokens. The model keeps them as Kafka's records.

use std::collections::{BTreeMap, BTreeSet};

use yakt_controller::kafka::protocol::records::{
    AclRecord, LogRecord, QuotaRecord, RemoveAclRecord, RemoveScramRecord, RemoveTokenRecord,
    ScramRecord, TokenRecord,
};
use yakt_controller::kafka::protocol::security::EntityPart;
use yakt_metadata::{
    Acl, DelegationToken, QuotaEntity, ScramKeys, ScramMechanism, TokenPeriod, Uuid,
};

type Records = Vec<LogRecord>;

#[derive(Clone, Debug, Default)]
pub(super) struct Security {
    acls: Vec<AclRecord>,
    users: BTreeMap<(String, i8), ScramRecord>,
    quotas: Vec<QuotaRecord>,
    tokens: BTreeMap<String, TokenRecord>,
}

impl Security {
    pub(super) fn records(&self) -> impl Iterator<Item = LogRecord> {
        (self.acls.iter().cloned().map(LogRecord::Acl))
            .chain(self.users.values().cloned().map(LogRecord::Scram))
            .chain(self.quotas.iter().cloned().map(LogRecord::Quota))
            .chain(self.tokens.values().cloned().map(LogRecord::Token))
    }

    /// Adds the object of a snapshot's `record`, if it is of one of these kinds.
    pub(super) fn inherit(&mut self, record: LogRecord) {
        match record {
            LogRecord::Acl(it) => self.acls.push(it),
            LogRecord::Scram(it) => _ = self.users.insert((it.name.clone(), it.mechanism), it),
            LogRecord::Quota(it) => self.quotas.push(it),
            LogRecord::Token(it) => _ = self.tokens.insert(it.id.clone(), it),
            _ => {}
        }
    }

    pub(super) fn users(&self) -> impl Iterator<Item = &ScramRecord> {
        self.users.values()
    }

    /// The id of a new ACL consists of the command's `stamp` and the ACL's place in the command.
    pub(super) fn alter_acls(&mut self, acls: &[Acl], exist: bool, stamp: u64) -> Records {
        let mut records = vec![];
        for (place, it) in (1..).zip(BTreeSet::from_iter(acls)) {
            let record = |id| AclRecord {
                id,
                resource_type: it.resource_type,
                name: it.name.clone(),
                pattern: 3 + i8::from(it.is_prefix),
                principal: it.principal.clone(),
                host: it.host.clone(),
                operation: it.operation,
                permission: 2 + i8::from(it.allows),
            };
            match self.acls.iter().position(|known| *known == record(known.id)) {
                None if exist => {
                    let new = record(Uuid::from_u64_pair(stamp, place));
                    self.acls.push(new.clone());
                    records.push(LogRecord::Acl(new));
                }
                Some(at) if !exist => records
                    .push(LogRecord::RemoveAcl(RemoveAclRecord { id: self.acls.remove(at).id })),
                _ => {}
            }
        }
        records
    }

    pub(super) fn alter_user(
        &mut self,
        user: &str,
        changes: &[(ScramMechanism, Option<ScramKeys>)],
    ) -> Result<Records, &'static str> {
        let mut records = vec![];
        for (mechanism, keys) in changes {
            let (name, mechanism) =
                (user.to_owned(), 1 + i8::from(*mechanism == ScramMechanism::Sha512));
            let known = self.users.remove(&(name.clone(), mechanism));
            let Some(keys) = keys else {
                records.extend(
                    known.map(|_| LogRecord::RemoveScram(RemoveScramRecord { name, mechanism })),
                );
                continue;
            };
            let record = ScramRecord {
                name: name.clone(),
                mechanism,
                salt: keys.salt.clone().into(),
                stored_key: keys.stored_key.expose().clone().into(),
                server_key: keys.server_key.expose().clone().into(),
                iterations: keys.iterations.cast_signed(),
            };
            self.users.insert((name, mechanism), record.clone());
            records.push(LogRecord::Scram(record));
        }
        if records.is_empty() { Err("unknown_credential") } else { Ok(records) }
    }

    pub(super) fn alter_quotas(
        &mut self,
        entity: &QuotaEntity,
        changes: &[(String, Option<u64>)],
    ) -> Records {
        let mut records = vec![];
        for (name, bits) in changes {
            let record = QuotaRecord {
                entity: entity
                    .iter()
                    .cloned()
                    .map(|(kind, name)| EntityPart { kind, name })
                    .collect(),
                name: name.clone(),
                value_bits: bits.unwrap_or(0).cast_signed(),
                removes: bits.is_none(),
            };
            let at =
                self.quotas.iter().position(|it| it.entity == record.entity && it.name == *name);
            let (before, after) =
                (at.map(|at| self.quotas.remove(at)), bits.map(|_| record.clone()));
            records.extend((before != after).then_some(LogRecord::Quota(record)));
            self.quotas.extend(after);
        }
        records
    }

    pub(super) fn create_token(&mut self, token: &DelegationToken) -> Records {
        let DelegationToken {
            id,
            owner,
            requester,
            renewers,
            issued_ms,
            expires_ms,
            expires_max_ms,
            ..
        } = token.clone();
        let record =
            TokenRecord { owner, requester, renewers, issued_ms, expires_max_ms, expires_ms, id };
        self.tokens.insert(token.id.clone(), record.clone());
        vec![LogRecord::Token(record)]
    }

    /// Kafka checks the expiry before the caller for a renewal, and after it otherwise.
    pub(super) fn alter_token(
        &mut self,
        id: &str,
        caller: &str,
        now_ms: i64,
        change: TokenPeriod,
    ) -> Result<Records, &'static str> {
        let token = self.tokens.get_mut(id).ok_or("unknown_delegation_token")?;
        let is_entitled = token.owner == caller || token.renewers.iter().any(|it| it == caller);
        let has_expired = token.expires_ms < now_ms;
        match change {
            TokenPeriod::Renew(_) if has_expired => Err("expired_delegation_token"),
            _ if !is_entitled => Err("not_token_renewer"),
            TokenPeriod::Expire(..0) => Ok(self.remove_tokens(|it| it.id == id)),
            _ if has_expired => Err("expired_delegation_token"),
            TokenPeriod::Renew(period_ms) | TokenPeriod::Expire(period_ms) => {
                token.expires_ms = token.expires_max_ms.min(now_ms.saturating_add(period_ms));
                Ok(vec![LogRecord::Token(token.clone())])
            }
        }
    }

    pub(super) fn sweep_tokens(&mut self, now_ms: i64) -> Records {
        self.remove_tokens(|it| it.expires_ms < now_ms)
    }

    fn remove_tokens(&mut self, is_due: impl Fn(&TokenRecord) -> bool) -> Records {
        let removed = self.tokens.extract_if(.., |_, it| is_due(it));
        removed.map(|(id, _)| LogRecord::RemoveToken(RemoveTokenRecord { id })).collect()
    }
}
