//! Changes of ACLs, SCRAM credentials and client quotas. The proposer has checked their form.
//!
//! A broker fails on the removal of an object that it lacks, so no such record is written.

use std::collections::BTreeSet;

use super::{Decider, Decision};
use crate::kraft::metadata::state::Entry;
use crate::kraft::metadata::{
    Acl, QuotaEntity, Rejection, RejectionCode, ScramKeys, ScramMechanism, SecurityRecord, Uuid,
};
use crate::quote::quoted;

fn secure(records: impl Iterator<Item = SecurityRecord>) -> Decision {
    Decision::records(records.map(|record| Entry::Security(record.into())))
}

impl Decider<'_> {
    pub(super) fn alter_acls(&self, acls: &[Acl], exist: bool) -> Result<Decision, Rejection> {
        let kafka = self.kafka()?;
        let records = BTreeSet::from_iter(acls).into_iter().zip(1..).filter_map(|(acl, number)| {
            let known = kafka.security.acls_named(acl.resource_type, &acl.name);
            let known = known.and_then(|rules| rules.get(acl).copied());
            // No two commands have the same stamp.
            let id = known.unwrap_or(Uuid::from_u64_pair(self.now.micros(), number));
            (known.is_some() != exist).then(|| SecurityRecord::Acl(acl.clone(), id, exist))
        });
        Ok(secure(records))
    }

    pub(super) fn alter_scram(
        &self,

        user: &str,
        changes: &[(ScramMechanism, Option<ScramKeys>)],
    ) -> Result<Decision, Rejection> {
        let kafka = self.kafka()?;
        let has = |mechanism| kafka.security.scram.contains_key(&(user.to_owned(), mechanism));
        let due = changes.iter().filter(|(mechanism, keys)| keys.is_some() || has(*mechanism));
        if due.clone().next().is_none() {
            let message = format!("the user {} has no such credential", quoted(user));
            return Err(Rejection::new(RejectionCode::UnknownCredential, message));
        }
        Ok(secure(due.map(|(kind, keys)| SecurityRecord::Scram(user.into(), *kind, keys.clone()))))
    }

    pub(super) fn alter_quotas(
        &self,

        entity: &QuotaEntity,
        changes: &[(String, Option<u64>)],
    ) -> Result<Decision, Rejection> {
        let kafka = self.kafka()?;
        let known = |name: &String| kafka.security.quotas.get(&(entity.clone(), name.clone()));
        let due = changes.iter().filter(|(name, bits)| known(name) != bits.as_ref());
        Ok(secure(
            due.map(|(name, bits)| SecurityRecord::Quota(entity.clone(), name.clone(), *bits)),
        ))
    }
}
