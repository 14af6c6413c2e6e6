//! The tokens of a cluster's HTTP clients. The state has only their SHA-256 digests.
//!
//! Creations and revocations may be repeated in any order: a revoked token keeps its entry, so a
//! delayed copy of its creation cannot bring it back.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Timestamp, Version};
use crate::access::AccessRole;

/// Largest number of tokens that are not revoked. The state also remembers this many revoked ones.
pub const TOKENS_MAX: usize = 1_000;

/// The SHA-256 digest of a token's secret.
pub type Digest = [u8; 32];

/// Largest number of revoked certificates in the state.
pub const CERTIFICATES_MAX: usize = 100_000;

/// A token, without its secret. Its times are cluster time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemas", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "schemas", schema(examples(json!({
    "name": "prometheus",
    "role": "read",
    "created": 1_798_000_000.0,
    "expires": null,
    "revoked": null
}))))]
pub struct Token {
    /// The name of its user in logs. No other token that is not revoked has it.
    pub name: String,
    /// `read`, `write`, `broker:ID` or `admin`.
    #[cfg_attr(feature = "schemas", schema(value_type = String))]
    pub role: AccessRole,
    /// The time of its creation.
    #[cfg_attr(feature = "schemas", schema(value_type = f64))]
    pub created: Timestamp,
    /// The end of its validity, if it has one.
    #[cfg_attr(feature = "schemas", schema(required = true, value_type = Option<f64>))]
    pub expires: Option<Timestamp>,
    /// The time of its revocation, if it is revoked.
    #[cfg_attr(feature = "schemas", schema(required = true, value_type = Option<f64>))]
    pub revoked: Option<Timestamp>,
    /// Whether a restore or a recovery has suspended it. Absent if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suspended: bool,
}

/// The stored part of a [`Token`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename = "Token")]
struct Entry {
    name: String,
    role: AccessRole,
    created: Timestamp,
    expires: Option<Timestamp>,
    revoked: Option<Timestamp>,
}

/// The checks that every node with TLS makes, whatever its options say. They only ever grow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Checks {
    #[default]
    None,
    /// HTTP clients must sign in.
    SignIn,
    /// Kafka's clients also need ACLs.
    All,
}

/// The part of the [`Tokens`] that format 7 has added.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Restrictions {
    checks: Checks,
    suspended: Arc<BTreeSet<Digest>>,
    /// See [`TokenChange::RevokeCertificates`].
    certificates: Arc<BTreeSet<Digest>>,
}

impl Restrictions {
    pub(super) fn is_empty(&self) -> bool {
        self.checks == Checks::None && self.suspended.is_empty() && self.certificates.is_empty()
    }
}

/// A command of the library. Its sender reads the result from the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TokenChange {
    /// Has no effect if the name is in use, or if there is no room.
    Add {
        digest: Digest,
        name: String,
        role: AccessRole,
        lifetime_micros: Option<u64>,
    },
    Revoke(Digest),
    Enforce(Checks),
    /// Suspends every token that is not revoked.
    Suspend,
    /// Ends the suspension of one token.
    Resume(Digest),
    /// Remembers revoked certificates for good, up to [`CERTIFICATES_MAX`].
    RevokeCertificates(Vec<Digest>),
}

impl TokenChange {
    /// The format that must be active. Format 5 is released, so each pattern names every field and
    /// role. An addition then does not compile until it has its format here.
    pub const fn format(&self) -> u8 {
        use AccessRole::{Admin, Broker, Read, Write};
        match self {
            Self::Add {
                digest: _,
                name: _,
                role: Read | Write | Broker(_) | Admin,
                lifetime_micros: _,
            }
            | Self::Revoke(_) => 5,
            Self::Enforce(_) | Self::Suspend | Self::Resume(_) | Self::RevokeCertificates(_) => {
                Version::FORMAT_SECURED
            }
        }
    }
}

/// All tokens. Clones share them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Tokens {
    entries: Entries,
    /// A snapshot has them as a part of their own.
    #[serde(skip)]
    pub(super) restrictions: Restrictions,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename = "Tokens")]
struct Entries(Arc<BTreeMap<Digest, Entry>>);

impl Tokens {
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.0.is_empty() && self.restrictions.is_empty()
    }

    pub const fn checks(&self) -> Checks {
        self.restrictions.checks
    }

    pub const fn revoked_certificates(&self) -> &Arc<BTreeSet<Digest>> {
        &self.restrictions.certificates
    }

    pub fn get(&self, digest: &Digest) -> Option<Token> {
        let Entry { name, role, created, expires, revoked } = self.entries.0.get(digest)?.clone();
        let suspended = self.restrictions.suspended.contains(digest);
        Some(Token { name, role, created, expires, revoked, suspended })
    }

    pub fn all(&self) -> impl Iterator<Item = Token> {
        self.entries.0.keys().filter_map(|digest| self.get(digest))
    }

    /// The tokens that are not revoked.
    pub fn unrevoked(&self) -> impl Iterator<Item = Digest> {
        self.entries.0.iter().filter(|(_, it)| it.revoked.is_none()).map(|(digest, _)| *digest)
    }

    /// The newest token with this name.
    pub fn named(&self, name: &str) -> Option<Digest> {
        let all = self.entries.0.iter().filter(|(_, it)| it.name == name);
        all.max_by_key(|(_, it)| it.created).map(|(digest, _)| *digest)
    }

    pub fn is_taken(&self, name: &str) -> bool {
        self.named(name).is_some_and(|digest| self.entries.0[&digest].revoked.is_none())
    }

    pub fn is_full(&self) -> bool {
        self.unrevoked().count() >= TOKENS_MAX
    }

    pub(super) fn apply(&mut self, now: Timestamp, change: TokenChange) {
        match change {
            TokenChange::Add { digest, name, role, lifetime_micros } => {
                if self.entries.0.contains_key(&digest) || self.is_taken(&name) || self.is_full() {
                    return;
                }
                let end = |lifetime| Timestamp::from_micros(now.micros().saturating_add(lifetime));
                let expires = lifetime_micros.map(end);
                let token = Entry { name, role, created: now, expires, revoked: None };
                Arc::make_mut(&mut self.entries.0).insert(digest, token);
            }
            TokenChange::Enforce(checks) => self.restrictions.checks = self.checks().max(checks),
            TokenChange::Suspend => {
                self.restrictions.suspended = Arc::new(self.unrevoked().collect());
            }
            TokenChange::RevokeCertificates(digests) => {
                let all = Arc::make_mut(&mut self.restrictions.certificates);
                all.extend(digests.into_iter().take(CERTIFICATES_MAX.saturating_sub(all.len())));
            }
            TokenChange::Resume(digest) => {
                Arc::make_mut(&mut self.restrictions.suspended).remove(&digest);
            }
            TokenChange::Revoke(digest) => {
                Arc::make_mut(&mut self.restrictions.suspended).remove(&digest);
                let all = Arc::make_mut(&mut self.entries.0);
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
