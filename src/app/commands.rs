//! `POST /propose`.

use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::response::Response;

use super::App;
use super::protocol::VERSION_HEADER;
use crate::env::Env;
use crate::http::access::Principal;
use crate::http::body::{json_answer, read_json};
use crate::http::fields::Reading;
use crate::http::idempotency::key_of;
use crate::http::{Code, Problem, validation, warn_of_ignored};
use crate::node::{Node, ProposeError, REQUEST_DEADLINE};

pub(super) async fn propose<E: Env, A: App>(
    State(node): State<Node<E, A>>,
    caller: Principal,
    request: Request,
) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let body = read_json::<E>(&head.headers, body).await?;
    let mut reading = reading_of(&head, A::VERSION)?;
    let command = reading.read(&body)?;
    caller.require(A::command_needs(&command))?;
    refuse_checks(&head, &reading)?;
    warn_of_ignored(&head.extensions, reading.ignored());
    let output = node.propose(&command, key_of(&head, &body)?, REQUEST_DEADLINE).await;
    let output = output.map_err(|error| match error {
        ProposeError::Invalid(reason) => {
            Problem::new(Code::INVALID_BODY, format!("the command cannot be stored: {reason}"))
        }
        error => error.into(),
    })?;
    // Any other error would tell the caller that nothing was changed.
    serde_json::to_string(&output).map(json_answer).map_err(|error| {
        let detail = format!("the command was applied, but JSON cannot hold its output: {error}");
        Problem::new(Code::OUTCOME_UNKNOWN, detail)
    })
}

/// The way to read the command, in a program whose machine has the version `newest`.
fn reading_of(head: &Parts, newest: u32) -> Result<Reading, Problem> {
    let Some(needed) = head.headers.get(VERSION_HEADER) else { return Ok(Reading::default()) };
    let needed: u32 = needed.to_str().ok().and_then(|it| it.parse().ok()).ok_or_else(|| {
        Problem::new(
            Code::MALFORMED_HEAD,
            format!("{VERSION_HEADER}: expected a number, such as 2"),
        )
    })?;
    if needed > newest {
        let detail = format!(
            "the command needs version {needed}, and this node's program has version {newest}; \
             nothing was changed"
        );
        return Err(Problem::new(Code::UPGRADE_NEEDED, detail));
    }
    // An unknown field is of a later version, and has its default. It is no typo.
    Ok(Reading::literal())
}

/// Refuses `validateOnly`, because the change would be made.
fn refuse_checks(head: &Parts, reading: &Reading) -> Result<(), Problem> {
    let code = if validation::in_query(head, &[], reading)? {
        Code::INVALID_QUERY
    } else if reading.ignored().iter().any(|name| validation::is_its_name(name)) {
        Code::INVALID_FIELD
    } else {
        return Ok(());
    };
    Err(Problem::new(code, "validateOnly: a command cannot be checked without being applied"))
}
