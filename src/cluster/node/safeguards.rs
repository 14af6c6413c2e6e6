//! Keeps the security of a node in line with that of its cluster.
//!
//! - The cluster remembers every revocation that one node has read beside the key.
//! - The tokens of restored data do not work until an operator resumes them.
//!
//! A founder and a restored node first have their checks and the suspension only in their
//! directories. They put them into the log before they admit a member. So a node that has applied its
//! own admission knows them.

use std::sync::Arc;

use yakt_base::machine::command::encode_tokens;
use yakt_base::machine::tokens::{CERTIFICATES_MAX, Checks, TokenChange, Tokens};
use yakt_base::machine::{Machine, Version};
use yakt_base::program_name::PROGRAM;

use super::member::Member;
use super::protection::{Posture, Protection, SignIn};
use super::read::Reads;
use super::timing::REQUEST_DEADLINE;
use super::writes::Writes;
use super::{Node, ProposeError};
use crate::env::{Env, rt};
use crate::raft::storage::{OpenError, Safeguards};
use crate::transport::Transport;

/// Largest number of revoked certificates in one command.
const REVOCATIONS_PER_COMMAND: usize = 1_000;

subject! {
    /// Copies the facts about security between this node's directory and the log.
    struct SafeguardKeeper(member: Member, writes: Writes, reads: Reads) {}
}

impl<E: Env> SafeguardKeeper<E> {
    fn checks(&self) -> Checks {
        self.member.images.borrow().state().tokens().checks()
    }

    /// Makes `change`, whose format must be active. Returns the tokens afterwards.
    pub(super) async fn change_tokens(
        &self,
        change: &TokenChange,
        deadline: rt::Instant<E>,
    ) -> Result<Tokens, ProposeError> {
        let image = self.writes.change_library_state(encode_tokens(change), deadline).await?;
        Ok(image.state().tokens().clone())
    }

    /// Whether the log lacks a fact that only the directory has.
    fn has_own_safeguards(&self) -> bool {
        let own = self.member.setup.protection.safeguards();
        own.suspends_tokens || own.checks > self.checks()
    }

    /// Puts the facts into the log that only the directory has.
    pub(super) async fn replicate_safeguards(
        &self,
        deadline: rt::Instant<E>,
    ) -> Result<(), ProposeError> {
        if !self.has_own_safeguards() {
            return Ok(());
        }
        let protection = &self.member.setup.protection;
        let mut stored = protection.stored.lock().await;
        let (own, format) =
            (protection.safeguards(), self.reads.current_version(deadline).await?.format);
        let (tokens, is_stored) =
            (self.member.image().state().tokens().clone(), format >= Version::FORMAT_SECURED);
        let mut changes = Vec::new();
        if own.checks > tokens.checks() && is_stored {
            changes.push(TokenChange::Enforce(own.checks));
        }
        // Release 0.5.0 must still read the log, and it knows no suspension.
        match tokens.unrevoked().next().filter(|_| own.suspends_tokens) {
            Some(_) if is_stored => changes.push(TokenChange::Suspend),
            Some(_) => changes.extend(tokens.unrevoked().map(TokenChange::Revoke)),
            None => {}
        }
        let changing = changes.iter().map(|change| self.change_tokens(change, deadline));
        futures_util::future::try_join_all(changing).await?;
        // Otherwise a restart would suspend the tokens that an operator has resumed meanwhile.
        if let Some((saved, saver)) = stored.as_mut().filter(|_| own.suspends_tokens) {
            let done = Safeguards { suspends_tokens: false, ..*saved };
            saver.save(&self.member.setup.env, done).await.map_err(|error| {
                tracing::error!(%error, "cannot note in the directory that its tokens are suspended");
                ProposeError::NoLeader
            })?;
            *saved = done;
        }
        protection.describe(|posture| posture.remembered.suspends_tokens = false);
        Ok(())
    }

    /// Like [`replicate_safeguards`](Self::replicate_safeguards). Returns whether the log has them.
    pub(super) async fn has_replicated_safeguards(&self) -> bool {
        let deadline = rt::now::<E>() + self.member.stretch(REQUEST_DEADLINE);
        !self.has_own_safeguards() || Box::pin(self.replicate_safeguards(deadline)).await.is_ok()
    }

    /// Refuses the certificates that the state has as revoked. Returns those that it lacks.
    pub(super) fn exchange_revocations(&self) -> Vec<[u8; 32]> {
        let known = Arc::clone(self.member.images.borrow().state().tokens().revoked_certificates());
        let mut new = self.member.setup.transport.exchange_revocations(&known);
        new.truncate(REVOCATIONS_PER_COMMAND.min(CERTIFICATES_MAX.saturating_sub(known.len())));
        new
    }

    /// Brings the log and the directory in line. A node whose new options keep it from serving
    /// remembers nothing, so that its operator can take them back.
    pub(super) async fn keep_safeguards(&self) -> Result<(), OpenError> {
        let revoked = self.exchange_revocations();
        let is_stored = || self.member.active_version().format >= Version::FORMAT_SECURED;
        if !revoked.is_empty() && self.member.is_ready() && is_stored() {
            let deadline = rt::now::<E>() + self.member.stretch(REQUEST_DEADLINE);
            let change = TokenChange::RevokeCertificates(revoked);
            if let Err(error) = self.change_tokens(&change, deadline).await {
                tracing::debug!(%error, "the next round shares the revocations");
            }
        }
        if self.member.is_ready() && self.has_replicated_safeguards().await {
            self.member.setup.protection.remember(&self.member.setup.env, self.checks()).await?;
        }
        Ok(())
    }

    /// Whether this node has applied its own admission.
    fn knows_checks(&self) -> bool {
        let image = self.member.images.borrow();
        let own = image.membership().membership().get_node(&self.member.id());
        own.is_some_and(|peer| peer.directory == self.member.identity.directory)
    }
}

impl<E: Env, M: Machine> Node<E, M> {
    #[doc(hidden)]
    pub fn protection(&self) -> &Protection {
        &self.parts.setup.protection
    }

    /// The security of this node now.
    #[doc(hidden)]
    pub fn posture(&self) -> Posture {
        self.protection().with(self.started().map_or(Checks::None, |it| it.safeguards.checks()))
    }

    pub(crate) fn sign_in(&self) -> SignIn {
        let own = self.protection().with(Checks::None);
        if own.authenticates() {
            SignIn::Required
        } else if !own.leaves_sign_in_to_cluster() {
            SignIn::Off
        } else if own.is_wary() && !self.started().is_some_and(|it| it.safeguards.knows_checks()) {
            SignIn::Undecided
        } else if self.posture().authenticates() {
            SignIn::Required
        } else {
            SignIn::Rehearsed
        }
    }

    /// The gaps in this node's security, and the certificates that end soon.
    pub(super) fn security_warnings(&self) -> Vec<String> {
        let (posture, mut all) = (self.posture(), self.transport().warnings());
        let ports = posture.exposures();
        if !ports.is_empty() {
            all.push(format!(
                "strangers can use {}; see \"Secure a running cluster\" in docs/operations/secure.md",
                ports.join(" and ")
            ));
        }
        let unchecked = [
            (self.sign_in() == SignIn::Rehearsed).then_some("every HTTP client is an admin"),
            posture
                .kafka
                .filter(|it| !it.admits_strangers && !posture.authorizes())
                .map(|_| "every Kafka client that signs in may do everything"),
        ];
        let unchecked = unchecked.into_iter().flatten().collect::<Vec<_>>().join(", and ");
        if posture.raft_tls.is_some()
            && !unchecked.is_empty()
            && self.started().is_some_and(|it| it.safeguards.knows_checks())
        {
            all.push(format!("{unchecked}; see `{PROGRAM} enforce --dry-run`"));
        }
        if posture.is_needlessly_insecure() {
            let text = "it is secured, but a start without its key would open it; remove --insecure, or YAKT_NODE_INSECURE";
            all.push(text.to_owned());
        }
        all.extend(self.kafka_transport().get().into_iter().flat_map(Transport::warnings));
        all.extend(self.protection().further_warnings.get().into_iter().flat_map(|it| it()));
        all
    }
}
