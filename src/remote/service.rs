//! The commands and queries of an [`App`].

use hyper::Request;

use super::calls::{Kind, build, from_json, to_json};
use super::{ClientError, Remote};
use crate::app::App;
use crate::app::protocol::{PROPOSE, QUERY, VERSION_HEADER, oldest_form};
use crate::env::{Env, rt};
use crate::http::idempotency::IDEMPOTENCY_KEY;

impl<A: App, E: Env> Remote<A, E> {
    /// Applies `command` once, and returns its output. A majority then has the command on disk.
    ///
    /// # Errors
    ///
    /// After [`ClientError::Unknown`], the command may have been applied, or may still be. After
    /// [`ClientError::Invalid`], its output is unreadable. After other errors, it has no effect.
    pub async fn propose(&self, command: &A::Command) -> Result<A::Output, ClientError> {
        self.propose_with_key(command, &rt::random_uuid::<E>().to_string()).await
    }

    /// Like [`propose`](Self::propose), with your own idempotency key. While the nodes
    /// [remember](crate::machine::IDEMPOTENCY_RETENTION) the key, a further call returns the first
    /// output. So you can repeat a command whose outcome is unknown, even from another process.
    ///
    /// # Errors
    ///
    /// Also the code `idempotency_key_reused`, if the key was used with another command.
    pub async fn propose_with_key(
        &self,
        command: &A::Command,
        key: &str,
    ) -> Result<A::Output, ClientError> {
        if !key.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
            let reason = "an idempotency key must consist of printable ASCII characters";
            return Err(ClientError::InvalidRequest(reason.to_owned()));
        }
        let (needed, stored) = oldest_form::<A>(command);
        let body = to_json(command)?;
        if !from_json(&body).is_ok_and(|read| oldest_form::<A>(&read).1.len() == stored.len()) {
            let reason =
                "JSON would change the command; it cannot hold `Some(None)`, `Some(())` or NaN";
            return Err(ClientError::InvalidRequest(reason.to_owned()));
        }
        let head =
            Request::post(PROPOSE).header(IDEMPOTENCY_KEY, key).header(VERSION_HEADER, needed);
        from_json(&self.call(&build(head, body)?, Kind::Command).await?)
    }

    /// The answer to `query`, from a state with every command that was acknowledged before the call.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn query(&self, query: &A::Query) -> Result<A::Answer, ClientError> {
        let option = if self.options.reads_stale { "?consistency=stale" } else { "" };
        let request = build(Request::post(format!("{QUERY}{option}")), to_json(query)?)?;
        from_json(&self.call(&request, Kind::Read).await?)
    }
}
