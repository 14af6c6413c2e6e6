//! Adds, revokes and checks tokens.
//!
//! A node checks a token against its own state. For a change, that state must be confirmed. A
//! revocation waits longer than a [`CONFIRMATION`] before it returns. So no node begins a change for
//! the token afterwards, and the common request costs no round trip.

use std::fmt::Write;
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use yakt_base::access::{AccessRole, Secret, TOKEN_PREFIX};
use yakt_base::machine::tokens::{Checks, Digest, TokenChange};
use yakt_base::machine::{Machine, TOKENS_MAX, Timestamp, Token, Version};
use yakt_base::program_name::PROGRAM;
use yakt_base::quote::quoted;

use super::error::{ProposeError, ReadError};
use super::timing::REQUEST_DEADLINE;
use super::warrant::CONFIRMATION;
use super::{Consistency, Node};
use crate::env::{Env, rt};

/// Longest name of a token. A secret is longer, so it is never taken for a name.
const NAME_CHARS_MAX: usize = 64;

/// Longest lifetime of a token that has one: a hundred years.
const LIFETIME_MAX: Duration = Duration::from_hours(100 * 366 * 24);

/// The wait of a revocation. The surplus covers clocks that run at different speeds.
const REVOCATION_WAIT: Duration = Duration::from_millis(600);

const _: () = assert!(
    REVOCATION_WAIT.as_millis() > CONFIRMATION.as_millis(),
    "every confirmation from before a revocation must end before the revocation returns"
);

/// The reason why a token was not added or revoked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The name or the lifetime is illegal.
    #[error("{0}")]
    Invalid(String),
    /// A token that is not revoked has this name.
    #[error("there is a token {}; revoke it first, or choose another name", quoted(.0))]
    Taken(String),
    /// There are too many tokens.
    #[error("the cluster has {TOKENS_MAX} tokens; revoke some first")]
    Full,
    /// A revoked token cannot be resumed.
    #[error("the token is revoked for good; create a new one")]
    Revoked,
    /// No token has this name.
    #[error("no token has this name")]
    Unknown,
    /// The change needs this format.
    #[error("this needs format {0}; run `{PROGRAM} upgrade` first")]
    UpgradeNeeded(u8),
    /// The tokens could not be read. Nothing was changed.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The change was not confirmed.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

/// The reason why a secret signs nobody in.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TokenRefusal {
    #[error("the token is not one of this cluster")]
    Unknown,
    #[error("the token {0:?} is revoked")]
    Revoked(String),
    #[error("the token {0:?} has expired")]
    Expired(String),
    #[error(
        "the token {0:?} is suspended, because the cluster was restored; an admin can run \
         `{PROGRAM} tokens resume`"
    )]
    Suspended(String),
}

pub(crate) fn digest_of(secret: &str) -> Digest {
    Sha256::digest(secret).into()
}

/// A new secret of 256 random bits.
pub fn random_token<E: Env>() -> Secret {
    let mut secret = TOKEN_PREFIX.to_owned();
    for _ in 0..4 {
        let _ = write!(secret, "{:016x}", rt::random::<E>());
    }
    Secret::new(secret)
}

fn check_request(name: &str, lifetime: Option<Duration>) -> Result<(), TokenError> {
    let is_legal = |c: char| c.is_ascii_alphanumeric() || "-_.@".contains(c);
    let begins_well = name.starts_with(|c: char| c.is_ascii_alphanumeric());
    if !begins_well || name.len() > NAME_CHARS_MAX || !name.chars().all(is_legal) {
        return Err(TokenError::Invalid(format!(
            "name: expected 1 to {NAME_CHARS_MAX} of a-z A-Z 0-9 - _ . @, beginning with a letter or digit"
        )));
    }
    if ["anonymous", "unknown"].contains(&name) {
        return Err(TokenError::Invalid(format!(
            "name: the audit log uses {name} for callers who have not signed in"
        )));
    }
    if lifetime.is_some_and(|lifetime| lifetime.is_zero() || lifetime > LIFETIME_MAX) {
        return Err(TokenError::Invalid("a lifetime is above 0, and at most 100 years".into()));
    }
    Ok(())
}

fn check_format(change: &TokenChange, active: Version) -> Result<(), TokenError> {
    let needed = change.format();
    if active.format < needed { Err(TokenError::UpgradeNeeded(needed)) } else { Ok(()) }
}

/// The tokens of HTTP clients: see [`NodeOptions::authenticates`](super::NodeOptions::authenticates).
impl<E: Env, M: Machine> Node<E, M> {
    /// The tokens by name, also those that were revoked lately.
    #[doc(hidden)]
    pub async fn tokens(&self) -> Result<Vec<Token>, ReadError> {
        let image = self.read_any(Consistency::Linearizable, REQUEST_DEADLINE).await?;
        let mut tokens: Vec<_> = image.state().tokens().all().collect();
        tokens.sort_by(|a, b| (&a.name, a.created).cmp(&(&b.name, b.created)));
        Ok(tokens)
    }

    /// Creates a token, and returns it with its secret. The secret cannot be read again. Works on
    /// every node.
    #[doc(hidden)]
    pub async fn add_token(
        &self,
        name: &str,
        role: AccessRole,
        lifetime: Option<Duration>,
    ) -> Result<(Token, Secret), TokenError> {
        let deadline = rt::now::<E>() + REQUEST_DEADLINE;
        self.preview_token(name, role, lifetime).await?;
        let secret = random_token::<E>();
        let (digest, name) = (digest_of(secret.expose()), name.to_owned());
        let lifetime_micros = lifetime.and_then(|it| u64::try_from(it.as_micros()).ok());
        let change = TokenChange::Add { digest, name: name.clone(), role, lifetime_micros };
        match self.change_token(&change, &digest, deadline).await? {
            Some(token) => Ok((token, secret)),
            None if self.any_image().is_some_and(|it| it.state().tokens().is_full()) => {
                Err(TokenError::Full)
            }
            None => Err(TokenError::Taken(name)),
        }
    }

    /// The token that [`add_token`](Self::add_token) would create.
    pub(crate) async fn preview_token(
        &self,
        name: &str,
        role: AccessRole,
        lifetime: Option<Duration>,
    ) -> Result<Token, TokenError> {
        check_request(name, lifetime)?;
        // A state with a recent time contains the first command of a new cluster.
        let image = self
            .read_any_at(Consistency::Linearizable, REQUEST_DEADLINE, Timestamp::ZERO, &|_, _| true)
            .await?;
        let (tokens, created) = (image.state().tokens(), image.state().last_stamp());
        if image.state().active().version.format <= Version::FIRST.format {
            return Err(TokenError::UpgradeNeeded(Version::FIRST.format + 1));
        }
        if tokens.is_taken(name) {
            return Err(TokenError::Taken(name.to_owned()));
        }
        if tokens.is_full() {
            return Err(TokenError::Full);
        }
        let expires = lifetime.map(|lifetime| created + lifetime);
        Ok(Token { name: name.to_owned(), role, created, expires, revoked: None, suspended: false })
    }

    /// Revokes the token `name`, or confirms that it is revoked. After this returns, the token
    /// changes nothing on any node, and reads nothing that is newer than its revocation.
    #[doc(hidden)]
    pub async fn revoke_token(&self, name: &str) -> Result<Token, TokenError> {
        let deadline = rt::now::<E>() + REQUEST_DEADLINE;
        let image = self.read_any(Consistency::Linearizable, REQUEST_DEADLINE).await?;
        let digest = image.state().tokens().named(name).ok_or(TokenError::Unknown)?;
        drop(image);
        let token = self.change_token(&TokenChange::Revoke(digest), &digest, deadline).await?;
        rt::sleep::<E>(self.options().raft.stretch(REVOCATION_WAIT)).await;
        token.ok_or(TokenError::Unknown)
    }

    /// Ends the suspension of the token `name`. Nothing is changed if it `only_validates`.
    pub(crate) async fn resume_token(
        &self,
        name: &str,
        only_validates: bool,
    ) -> Result<Token, TokenError> {
        let deadline = rt::now::<E>() + REQUEST_DEADLINE;
        let image = self.read_any(Consistency::Linearizable, REQUEST_DEADLINE).await?;
        let digest = image.state().tokens().named(name).ok_or(TokenError::Unknown)?;
        let token = image.state().tokens().get(&digest).ok_or(TokenError::Unknown)?;
        let (change, active) = (TokenChange::Resume(digest), image.state().active().version);
        drop(image);
        if token.revoked.is_some() {
            return Err(TokenError::Revoked);
        }
        check_format(&change, active)?;
        if only_validates {
            return Ok(token);
        }
        let token =
            self.change_token(&change, &digest, deadline).await?.ok_or(TokenError::Unknown)?;
        if token.revoked.is_some() { Err(TokenError::Revoked) } else { Ok(token) }
    }

    /// Makes every node with TLS check its callers, for good. Nothing is changed if it `only_validates`.
    pub(crate) async fn enforce_checks(&self, only_validates: bool) -> Result<(), TokenError> {
        let (deadline, change) =
            (rt::now::<E>() + REQUEST_DEADLINE, TokenChange::Enforce(Checks::All));
        let image = self.read_any(Consistency::Linearizable, REQUEST_DEADLINE).await?;
        check_format(&change, image.state().active().version)?;
        drop(image);
        if only_validates {
            return Ok(());
        }
        let _request = self.parts.setup.take_request().ok_or(ProposeError::Stopping)?;
        let started = self.started().ok_or(ProposeError::NoLeader)?;
        started.safeguards.change_tokens(&change, deadline).await?;
        Ok(())
    }

    /// Makes `change`, and returns the token with `digest` afterwards.
    async fn change_token(
        &self,
        change: &TokenChange,
        digest: &Digest,
        deadline: rt::Instant<E>,
    ) -> Result<Option<Token>, TokenError> {
        let _request = self.parts.setup.take_request().ok_or(ProposeError::Stopping)?;
        let started = self.started().ok_or(ProposeError::NoLeader)?;
        check_format(change, started.member.active_version())?;
        // A suspension that came later would undo the change.
        started.safeguards.replicate_safeguards(deadline).await?;
        Ok(started.safeguards.change_tokens(change, deadline).await?.get(digest))
    }

    /// The token with `digest`, by this node's own state.
    pub(crate) fn known_token(&self, digest: &Digest) -> Result<Token, TokenRefusal> {
        let image = self.member().ok_or(TokenRefusal::Unknown)?.images.borrow();
        let token = image.state().tokens().get(digest).ok_or(TokenRefusal::Unknown)?;
        let is_suspended = token.suspended || self.protection().safeguards().suspends_tokens;
        let is_over = |end: Timestamp| end <= image.clock().reading(rt::now::<E>());
        match token.revoked {
            Some(_) => Err(TokenRefusal::Revoked(token.name)),
            None if token.expires.is_some_and(is_over) => Err(TokenRefusal::Expired(token.name)),
            None if is_suspended => Err(TokenRefusal::Suspended(token.name)),
            None => Ok(token),
        }
    }

    /// Brings the state up to date if the token with `digest` is unknown or suspended here, or if it
    /// is used for a change and the state is not confirmed.
    pub(crate) async fn confirm_token(
        &self,
        digest: &Digest,
        is_change: bool,
    ) -> Result<(), ReadError> {
        let barrier = &self.started().ok_or(ReadError::Starting)?.barrier;
        match self.known_token(digest) {
            Err(TokenRefusal::Unknown | TokenRefusal::Suspended(_)) => {}
            Ok(_) if is_change && !barrier.is_confirmed() => {}
            _ => return Ok(()),
        }
        let _request = self.parts.setup.take_request().ok_or(ReadError::Stopping)?;
        let confirming = rt::timeout::<E, _>(REQUEST_DEADLINE, barrier.confirm_credentials());
        Box::pin(confirming).await.ok_or(ReadError::NoLeader)?;
        Ok(())
    }
}
