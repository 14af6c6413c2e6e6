//! Ends a request in progress when its caller loses its certificate, user or permission.

use std::sync::Arc;

use yakt_cluster::env::Env;
use yakt_cluster::node::warrant::Warrant;

use super::front::Front;
use super::grants::{Grant, Grants};
use super::session::{Call, Session};

impl<E: Env> Front<E> {
    /// Like [`answer`](Self::answer), but changes are made only while the caller has its rights. The
    /// others get `NOT_CONTROLLER`, so the client asks again, and then gets the reason.
    pub(super) async fn answer_while_entitled(
        self: &Arc<Self>,
        session: &Arc<Session>,
        frame: &[u8],
        answer: &mut Vec<u8>,
    ) -> Result<(), String> {
        let (front, own) = (Arc::clone(self), Arc::clone(session));
        let is_replicated = self.authorizes() || session.has_password();
        let warrant = Warrant::new(is_replicated, move || {
            front.principal(&own).is_ok() && front.keeps_grants(&own)
        });
        warrant.cover(self.answer(session, frame, answer)).await?;
        *session.grants.lock() = Grants::default();
        // A fetch waits for records. The stream itself checks a certificate.
        if session.has_password() && !warrant.is_used() {
            self.principal(session)?;
        }
        Ok(())
    }

    fn keeps_grants(&self, session: &Session) -> bool {
        if !self.authorizes() {
            return true;
        }
        let Some(view) = self.service.node().image() else { return false };
        let Grants { all, checked: (acls, count) } = &mut *session.grants.lock();
        if let Some(kafka) = view.state.kafka().filter(|it| !it.security.acls.ptr_eq(acls)) {
            (*acls, *count) = (kafka.security.acls.clone(), 0);
        }
        let holds = |Grant { principal, host, operation, resource: (kind, name) }: &Grant| {
            let call = Call::new(principal, host, session);
            self.options.authorizer.allows(&view.state, &call, *operation, (*kind, name))
        };
        *count += all[*count..].iter().take_while(|it| holds(it)).count();
        *count == all.len()
    }
}
