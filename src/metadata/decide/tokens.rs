//! The rules for delegation tokens, as in Kafka's `DelegationTokenControlManager`.
//!
//! Brokers compare an expiry with their clocks. So the commands carry the proposer's clock.

use std::sync::Arc;

use super::{Decider, Decision};
use crate::state::Entry;
use crate::{DelegationToken, Rejection, RejectionCode, TokenPeriod};

/// Largest number of tokens that one command removes, as in Kafka.
const SWEPT_MAX: usize = 1_000;

impl Decider<'_> {
    pub(super) fn alter_token(
        &self,
        id: &str,
        caller: &str,
        now_ms: i64,
        change: TokenPeriod,
    ) -> Result<Decision, Rejection> {
        let refused =
            |code: RejectionCode| Err(Rejection::new(code, code.as_str().replace('_', " ")));
        let Some(token) = self.kafka()?.security.tokens.get(id) else {
            return refused(RejectionCode::UnknownDelegationToken);
        };
        let is_renewer = token.owner == caller || token.renewers.iter().any(|it| it == caller);
        match change {
            TokenPeriod::Expire(_) if !is_renewer => refused(RejectionCode::NotTokenRenewer),
            TokenPeriod::Expire(..0) => {
                Ok(Decision::record(Entry::Token(Arc::clone(token), false)))
            }
            _ if token.has_expired(now_ms) => refused(RejectionCode::ExpiredDelegationToken),
            _ if !is_renewer => refused(RejectionCode::NotTokenRenewer),
            TokenPeriod::Renew(period_ms) | TokenPeriod::Expire(period_ms) => {
                let expires_ms = token.expiry_after(now_ms, period_ms);
                Ok(Decision::record(Entry::Token(
                    Arc::new(DelegationToken { expires_ms, ..(**token).clone() }),
                    true,
                )))
            }
        }
    }

    pub(super) fn sweep_tokens(&self, now_ms: i64) -> Result<Decision, Rejection> {
        let expired = self.kafka()?.security.tokens.values().filter(|it| it.has_expired(now_ms));
        Ok(Decision::records(expired.take(SWEPT_MAX).map(|it| Entry::Token(Arc::clone(it), false))))
    }
}
