//! The commands and queries of an [`App`].

use hyper::Request;
use hyper::body::Bytes;
use hyper::http::request::Builder;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::calls::{Kind, build, from_json, to_json};
use super::{ClientError, Remote};
use crate::app::protocol::{PROPOSE, QUERY, VERSION_HEADER, oldest_form};
use crate::app::{App, exact};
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
    /// [remember](yakt_base::machine::IDEMPOTENCY_RETENTION) the key, a further call returns the first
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
        let (needed, stored) = oldest_form::<A>(command).map_err(ClientError::InvalidRequest)?;
        let body = to_json(command)?;
        let read = from_json(&body).ok().and_then(|read| oldest_form::<A>(&read).ok());
        if read.is_none_or(|(_, read)| read.bytes.len() != stored.bytes.len()) {
            return Err(ClientError::InvalidRequest(format!(
                "JSON would change the command; {}",
                exact::LOSS
            )));
        }
        let head = post(PROPOSE).header(IDEMPOTENCY_KEY, key).header(VERSION_HEADER, needed);
        read_exact(&self.call(&build(head, body)?, Kind::Command).await?)
    }

    /// The answer to `query`, from a state with every command that was acknowledged before the call.
    pub async fn query(&self, query: &A::Query) -> Result<A::Answer, ClientError> {
        let option = if self.options.reads_stale { "?consistency=stale" } else { "" };
        let request = build(post(&format!("{QUERY}{option}")), query_json::<A>(query)?)?;
        read_exact(&self.call(&request, Kind::Read).await?)
    }
}

/// A request whose answer needs [`read_exact`].
pub(super) fn post(path: &str) -> Builder {
    Request::post(path).header(exact::HEADER, "1")
}

pub(super) fn read_exact<T: Serialize + DeserializeOwned>(answer: &[u8]) -> Result<T, ClientError> {
    exact::read(answer).map_err(ClientError::Invalid)
}

pub(super) fn query_json<A: App>(query: &A::Query) -> Result<Bytes, ClientError> {
    let body = to_json(query)?;
    if exact::is_lossy(query, &String::from_utf8_lossy(&body)) {
        return Err(ClientError::InvalidRequest(format!(
            "JSON would change the query; {}",
            exact::LOSS
        )));
    }
    Ok(body)
}
