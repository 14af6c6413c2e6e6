//! The start of a connection to the HTTP port, with or without TLS.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::code::Code;
use super::farewell::farewell;
use super::problem::Problem;
use crate::env::{Env, rt};
use crate::quiet::Quiet;
use crate::transport::{Caller, Scrutiny, TlsMode, Transport, Wire};

/// The checks of one HTTP port. Clones share the rate limit of their log lines.
#[derive(Clone)]
pub(super) struct Door<E: Env> {
    transport: Transport,
    refusals: Arc<Mutex<Quiet<rt::Instant<E>>>>,
}

impl<E: Env> Door<E> {
    pub(super) fn new(transport: Transport) -> Self {
        Self { transport, refusals: Arc::default() }
    }

    pub(super) fn has_tls(&self) -> bool {
        self.transport.http_mode().is_some()
    }

    /// The stream to use, and its caller. `None` if the caller is refused, or takes longer than
    /// `limit`.
    pub(super) async fn admit(
        &self,
        stream: E::Stream,
        address: &str,
        limit: Duration,
    ) -> Option<(Wire<E::Stream>, Caller)> {
        let is_required = self.transport.http_mode() == Some(TlsMode::Require);
        match self.transport.accept::<E, _>(stream, address, Scrutiny::PerRequest, limit).await {
            Ok((stream, caller)) if is_required && !caller.is_encrypted() => {
                self.log(address, "it does not speak TLS");
                let problem = Problem::new(Code::TLS_REQUIRED, "this port needs TLS; use https://");
                Box::pin(farewell::<E>(stream, problem)).await;
                None
            }
            Ok(accepted) => Some(accepted),
            Err(error) if error.kind() == ErrorKind::InvalidData => {
                self.log(address, &format!("the TLS handshake failed: {error}"));
                None
            }
            Err(_) => None,
        }
    }

    fn log(&self, address: &str, reason: &str) {
        let noted = self.refusals.lock().note(rt::now::<E>());
        if let Some(omitted_lines) = noted {
            tracing::warn!(target: "yakt::audit", address, reason, omitted_lines, "refused an HTTP connection");
        }
    }
}
