//! Changes of ACLs, SCRAM credentials and client quotas. The proposer has checked their form.
//!
//! A broker fails on the removal of an object that it lacks, so no such record is written.
//!
//! # SCRAM users
//!
//! A broker merges many records into one `ScramDelta`, at its start those of its whole log. It
//! applies the delta in the order of a hash map. If a removal leaves a mechanism without users, it
//! drops the rest of the delta. So "add a, b and c; remove a" leaves no user, because a comes first.
//!
//! The beginning of a transaction ends a delta. So an empty transaction precedes each removal, and
//! the first user of a mechanism. A delta then removes at most one user, and adds none if that user
//! was the last one.

use std::collections::BTreeSet;

use yakt_base::quote::quoted;

use super::step::Step;
use super::{Decider, Decision};
use crate::migrate::rules::Rule;
use crate::state::Entry;
use crate::{
    Acl, QuotaEntity, Rejection, RejectionCode, ScramKeys, ScramMechanism, SecurityRecord, Uuid,
};

fn secure(records: impl Iterator<Item = SecurityRecord>) -> Decision {
    Decision::records(records.map(|record| Entry::Security(record.into())))
}

fn in_new_delta(mut decision: Decision) -> Decision {
    decision.steps.push_front(Step::Replay(Entry::End));
    decision.steps.push_front(Step::Replay(Entry::Begin));
    decision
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
        let is_unused = |kind| kafka.security.scram.keys().all(|(_, used)| *used != kind);
        let is_delicate = self.state.rules().has(Rule::SeparatedUsers)
            && due.clone().any(|(kind, keys)| keys.is_none() || is_unused(*kind));
        let decision =
            secure(due.map(|(kind, keys)| SecurityRecord::Scram(user.into(), *kind, keys.clone())));
        Ok(if is_delicate { in_new_delta(decision) } else { decision })
    }

    /// A no-op. The first one after a takeover or an upgrade restores the users that brokers drop.
    pub(super) fn idle(&self) -> Decision {
        let Some(kafka) = self.state.kafka().filter(|it| it.security.repeats_users) else {
            return Decision::record(Entry::Idle);
        };
        let users = kafka.security.scram.clone().into_iter();
        let mut decision =
            secure(users.map(|((user, kind), keys)| SecurityRecord::Scram(user, kind, Some(keys))));
        decision.steps.push_back(Step::UsersRepeated);
        in_new_delta(decision)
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
