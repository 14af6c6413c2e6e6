//! `POST /propose`.

use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::response::Response;
use xxhash_rust::xxh3::xxh3_64;
use yakt_base::caught::catch_bug;
use yakt_base::machine::Version;

use super::protocol::{VERSION_HEADER, oldest_form};
use super::trace::Trace;
use super::{App, exact};
use crate::env::Env;
use crate::http::access::Principal;
use crate::http::body::{json_answer, read_json};
use crate::http::fields::Reading;
use crate::http::idempotency::{IDEMPOTENCY_KEY, key_of, number};
use crate::http::{Code, Problem, validation, warn_of_ignored};
use crate::node::attribution::as_caller;
use crate::node::{Consistency, Node, ProposeError, REQUEST_DEADLINE};

pub(super) async fn propose<E: Env, A: App>(
    State(node): State<Node<E, A>>,
    caller: Principal,
    request: Request,
) -> Result<Response, Problem> {
    // A layer may have set the caller before the gate. A command without one would count as the
    // service's own.
    as_caller(caller.stored(), answer(node, caller, request)).await
}

async fn answer<E: Env, A: App>(
    node: Node<E, A>,
    caller: Principal,
    request: Request,
) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let body = read_json::<E>(&head.headers, body).await?;
    let mut reading = reading_of(&head, A::VERSION)?;
    let (command, has_effect_id) =
        Trace::IdRead.is_left_by(|| unless_panic(|| reading.read(&body)));
    let command = command??;
    caller.require(unless_panic(|| A::command_needs(&command))?)?;
    refuse_checks(&head, &reading)?;
    warn_of_ignored(&head.extensions, reading.ignored());
    let is_keyed = head.headers.contains_key(IDEMPOTENCY_KEY);
    let key = key_of(&head, &is_keyed.then(|| hash::<A>(&command)).transpose()?.into())?;
    refuse_results(&node, &caller, &command, has_effect_id).await?;
    let output = node.propose(&command, key, REQUEST_DEADLINE).await.map_err(problem_of)?;
    // Any other error would tell the caller that nothing was changed.
    let is_exact = head.headers.contains_key(exact::HEADER);
    catch_bug(|| exact::write(&output, is_exact)).flatten().map(json_answer).map_err(|error| {
        let detail = format!("the command was applied, but JSON cannot hold its output: {error}");
        Problem::new(Code::OUTCOME_UNKNOWN, detail)
    })
}

/// Runs `work`, in which the service's code reads a request.
pub(super) fn unless_panic<T>(work: impl FnOnce() -> T) -> Result<T, Problem> {
    catch_bug(work).map_err(|panic| {
        tracing::error!(panic, "the service has panicked while it read a request");
        Problem::internal()
    })
}

/// Identifies `command` for a retry. Clients of two versions write different JSON for one command,
/// and a hash map has other bytes in each attempt.
fn hash<A: App>(command: &A::Command) -> Result<u64, Problem> {
    let (_, stored) =
        oldest_form::<A>(command).map_err(|it| problem_of(ProposeError::Invalid(it)))?;
    Ok(if stored.walk.has_hash_order {
        stored.walk.fingerprint.order
    } else {
        xxh3_64(&stored.bytes)
    })
}

fn problem_of(error: ProposeError) -> Problem {
    let ProposeError::Invalid(reason) = error else { return error.into() };
    Problem::new(Code::INVALID_BODY, format!("the command cannot be stored: {reason}"))
}

/// Keeps all but admins from finishing an effect that may never have run. Only a command that names
/// an effect can do that, so only such a command is tried on a copy of the state.
async fn refuse_results<E: Env, A: App>(
    node: &Node<E, A>,
    caller: &Principal,
    command: &A::Command,
    has_effect_id: bool,
) -> Result<(), Problem> {
    if !has_effect_id || caller.is_admin() {
        return Ok(());
    }
    let view = node.read(Consistency::Linearizable, REQUEST_DEADLINE).await?;
    let (now, id) = (view.state.last_stamp().next(), caller.stored().into());
    let active = view.state.active_version();
    let reads_caller = A::CALLER_SINCE.is_some_and(|it| active.includes(Version::with_callers(it)));
    let (tried, finishes) = Trace::Finished.is_left_by(|| {
        unless_panic(|| {
            let mut copy = A::clone(&view.state);
            if reads_caller { copy.apply_as(now, &id, command) } else { copy.apply(now, command) }
        })
    });
    tried?;
    if finishes { Err(caller.forbidden("send the result of an effect")) } else { Ok(()) }
}

/// The way to read the command, in a program whose machine has the version `newest`.
fn reading_of(head: &Parts, newest: u32) -> Result<Reading, Problem> {
    let Some(needed) = number(head, VERSION_HEADER)? else { return Ok(Reading::default()) };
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
