//! The tokens of a cluster's HTTP clients. The state has only their SHA-256 digests.
//!
//! Both changes may be repeated in any order: a revoked token keeps its entry, so a delayed copy of
//! its creation cannot bring it back.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Timestamp;
use crate::access::AccessRole;

/// Largest number of tokens that are not revoked. The state also remembers this many revoked ones.
pub(crate) const TOKENS_MAX: usize = 1_000;

/// The SHA-256 digest of a token's secret.
pub(crate) type Digest = [u8; 32];

/// A token, without its secret. Its times are cluster time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "http", schema(examples(json!({
    "name": "prometheus",
    "role": "read",
    "created": 1_798_000_000.0,
    "expires": null,
    "revoked": null
}))))]
#[non_exhaustive]
pub struct Token {
    /// The name of its user in logs. No other token that is not revoked has it.
    pub name: String,
    /// `read`, `write`, `broker:ID` or `admin`.
    #[cfg_attr(feature = "http", schema(value_type = String))]
    pub role: AccessRole,
    /// The time of its creation.
    #[cfg_attr(feature = "http", schema(value_type = f64))]
    pub created: Timestamp,
    /// The end of its validity, if it has one.
    #[cfg_attr(feature = "http", schema(required = true, value_type = Option<f64>))]
    pub expires: Option<Timestamp>,
    /// The time of its revocation, if it is revoked.
    #[cfg_attr(feature = "http", schema(required = true, value_type = Option<f64>))]
    pub revoked: Option<Timestamp>,
}

/// A command of the library. Its sender reads the result from the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TokenChange {
    /// Has no effect if the name is in use, or if there is no room.
    Add {
        digest: Digest,
        name: String,
        role: AccessRole,
        lifetime_micros: Option<u64>,
    },
    Revoke(Digest),
}

impl TokenChange {
    /// The format that must be active. Format 5 is released, so each pattern names every field and
    /// role. An addition then does not compile until it has its format here.
    pub(crate) const fn format(&self) -> u8 {
        use AccessRole::{Admin, Broker, Read, Write};
        match self {
            Self::Add {
                digest: _,
                name: _,
                role: Read | Write | Broker(_) | Admin,
                lifetime_micros: _,
            }
            | Self::Revoke(_) => 5,
        }
    }
}

/// All tokens. Clones share them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tokens(Arc<BTreeMap<Digest, Token>>);

impl Tokens {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn get(&self, digest: &Digest) -> Option<&Token> {
        self.0.get(digest)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Token> {
        self.0.values()
    }

    /// The newest token with this name.
    pub(crate) fn named(&self, name: &str) -> Option<(&Digest, &Token)> {
        self.0.iter().filter(|(_, it)| it.name == name).max_by_key(|(_, it)| it.created)
    }

    pub(crate) fn is_taken(&self, name: &str) -> bool {
        self.named(name).is_some_and(|(_, token)| token.revoked.is_none())
    }

    pub(crate) fn is_full(&self) -> bool {
        self.all().filter(|token| token.revoked.is_none()).count() >= TOKENS_MAX
    }

    pub(super) fn apply(&mut self, now: Timestamp, change: TokenChange) {
        match change {
            TokenChange::Add { digest, name, role, lifetime_micros } => {
                if self.0.contains_key(&digest) || self.is_taken(&name) || self.is_full() {
                    return;
                }
                let end = |lifetime| Timestamp::from_micros(now.micros().saturating_add(lifetime));
                let expires = lifetime_micros.map(end);
                let token = Token { name, role, created: now, expires, revoked: None };
                Arc::make_mut(&mut self.0).insert(digest, token);
            }
            TokenChange::Revoke(digest) => {
                let all = Arc::make_mut(&mut self.0);
                if let Some(token) = all.get_mut(&digest) {
                    token.revoked.get_or_insert(now);
                }
                let revoked = all.iter().filter_map(|(digest, it)| Some((it.revoked?, *digest)));
                if revoked.clone().count() > TOKENS_MAX
                    && let Some((_, oldest)) = revoked.min()
                {
                    all.remove(&oldest);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::{Proposal, Replicated};

    fn add(number: usize, name: &str) -> TokenChange {
        let (name, role) = (name.to_owned(), AccessRole::Read);
        TokenChange::Add { digest: digest(number), name, role, lifetime_micros: Some(5) }
    }

    fn digest(number: usize) -> Digest {
        std::array::from_fn(|place| number.to_le_bytes()[place % 2])
    }

    #[test]
    fn a_delayed_creation_does_not_undo_a_revocation_and_snapshots_keep_both() {
        let mut state = Replicated::<Vec<u64>>::default();
        let revoke = TokenChange::Revoke(digest(1));
        for change in [add(1, "a"), add(2, "a"), revoke, add(1, "a"), add(3, "a")] {
            let command = Some(crate::machine::command::encode_tokens(&change));
            state.apply(&Proposal { clock: Timestamp::ZERO, key: None, command }).unwrap();
        }
        let restored = Replicated::<Vec<u64>>::decode(&state.encode()).unwrap();
        let revoked =
            |number| restored.tokens().get(&digest(number)).map(|it| it.revoked.is_some());
        assert_eq!([1, 2, 3].map(revoked), [Some(true), None, Some(false)]);
    }

    #[test]
    fn live_and_revoked_tokens_are_bounded() {
        let mut tokens = Tokens::default();
        for number in 0..=TOKENS_MAX {
            tokens.apply(Timestamp::ZERO, add(number, &number.to_string()));
        }
        assert_eq!(tokens.get(&digest(TOKENS_MAX)), None);
        for (number, now) in (0..=TOKENS_MAX).zip((1..).map(Timestamp::from_micros)) {
            tokens.apply(now, add(number, &number.to_string()));
            tokens.apply(now, TokenChange::Revoke(digest(number)));
        }
        assert_eq!((tokens.all().count(), tokens.get(&digest(0))), (TOKENS_MAX, None));
    }
}
