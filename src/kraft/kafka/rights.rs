//! Ends a request in progress when its caller loses its certificate, password or permission.

use std::sync::Arc;

use imbl::OrdMap;

use super::authorizer::Resource;
use super::front::Front;
use super::session::{Call, Session};
use crate::env::Env;
use crate::kraft::metadata::{Acl, Uuid};
use crate::node::warrant::Warrant;

/// The permissions that ACLs have given to the present request of a connection.
#[derive(Default)]
pub(super) struct Grants {
    all: Vec<Grant>,
    /// The ACLs of the last check, and the number of first grants that they give. Without this, a
    /// request with many items would check all of them for each one.
    checked: (OrdMap<i8, OrdMap<String, OrdMap<Acl, Uuid>>>, usize),
}

struct Grant {
    principal: String,
    host: String,
    operation: i8,
    resource: (i8, String),
}

impl Grants {
    pub(super) fn note(&mut self, call: &Call<'_>, operation: i8, (kind, name): Resource<'_>) {
        let (principal, host) = (call.principal.to_owned(), call.host.to_owned());
        self.all.push(Grant { principal, host, operation, resource: (kind, name.to_owned()) });
    }
}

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
        let is_replicated = self.options.authorizer.is_some() || session.has_password();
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
        let Some(authorizer) = &self.options.authorizer else { return true };
        let Some(view) = self.service.node().image() else { return false };
        let Grants { all, checked: (acls, count) } = &mut *session.grants.lock();
        if let Some(kafka) = view.state.kafka().filter(|it| !it.security.acls.ptr_eq(acls)) {
            (*acls, *count) = (kafka.security.acls.clone(), 0);
        }
        let holds = |Grant { principal, host, operation, resource: (kind, name) }: &Grant| {
            let call = Call { version: 0, principal, host, session };
            authorizer.allows(&view.state, &call, *operation, (*kind, name))
        };
        *count += all[*count..].iter().take_while(|it| holds(it)).count();
        *count == all.len()
    }
}
