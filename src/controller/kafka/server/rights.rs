//! Ends a request in progress when its caller loses its certificate, user or permission.

use std::sync::Arc;

use yakt_cluster::env::Env;
use yakt_cluster::node::warrant::Warrant;

use super::Server;
use crate::kafka::session::Session;
use crate::kafka::session::grants::Grants;

impl<E: Env> Server<E> {
    /// Like [`answer`](Self::answer), but changes are made only while the caller has its rights. The
    /// others get `NOT_CONTROLLER`, so the client asks again, and then gets the reason.
    pub(super) async fn answer_while_entitled(
        self: &Arc<Self>,
        session: &Arc<Session>,
        frame: &[u8],
        answer: &mut Vec<u8>,
    ) -> Result<(), String> {
        let (server, own) = (Arc::clone(self), Arc::clone(session));
        let is_replicated = self.access.authorizes() || session.has_password();
        let warrant = Warrant::new(is_replicated, move || {
            own.principal(server.local.node()).is_ok() && server.access.keeps_grants(&own)
        });
        warrant.cover(self.answer(session, frame, answer)).await?;
        *session.grants.lock() = Grants::default();
        // A fetch waits for records. The stream itself checks a certificate.
        if session.has_password() && !warrant.is_used() {
            session.principal(self.local.node())?;
        }
        Ok(())
    }
}
