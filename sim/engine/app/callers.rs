//! The names and the roles under which clients call a service.
//!
//! Real tokens would have to survive every fault and restore, and other scenarios test them. Here, a
//! client sends its role and its name as its token, and a layer believes them.

use std::time::Duration;

use hyper::HeaderMap;
use hyper::header::AUTHORIZATION;
use rand::RngExt;
use yakt_base::access::{AccessRole, Need, Secret};
use yakt_base::machine::CallerId;
use yakt_cluster::app::App;
use yakt_cluster::http::access::Principal;
use yakt_cluster::remote::{Credentials, Remote};

use crate::world::env::SimEnv;
use crate::world::rng::SeededRng;

/// The time limit of a call. It allows retries, and leaves some outcomes unknown.
const CALL_LIMIT: Duration = Duration::from_secs(8);

/// The caller of a request without a token. It is an admin.
pub(super) const ANONYMOUS: &str = "anonymous";

pub(super) const WRITERS: [&str; 3] = ["alice", "bob", "carol"];

const READER: &str = "dave";

/// The callers of a service that reads them.
pub(super) const ALL: [&str; 5] = [WRITERS[0], WRITERS[1], WRITERS[2], READER, ANONYMOUS];

pub(super) fn role_of(name: &str) -> AccessRole {
    match name {
        ANONYMOUS => AccessRole::Admin,
        READER => AccessRole::Read,
        _ => AccessRole::Write,
    }
}

pub(super) fn id_of<A: App>(name: &str) -> CallerId<A> {
    CallerId::new(name, role_of(name))
}

/// The callers of `A` whose roles meet `need`.
pub(super) fn meeting<A: App>(need: Need) -> impl Iterator<Item = &'static str> {
    let is_used = |name| name == ANONYMOUS || A::CALLER_SINCE.is_some();
    ALL.into_iter().filter(move |name| is_used(*name) && role_of(name).meets(need))
}

/// The caller of a request with `need`. `None` stands for the client's usual writer. Most requests
/// are allowed, and every role tries every request.
pub(super) fn draw(rng: &mut SeededRng, need: Need) -> Option<&'static str> {
    let admins = if AccessRole::Write.meets(need) { 1 } else { 12 };
    match rng.random_range(0..20) {
        0 => Some(READER),
        share if share <= admins => Some(ANONYMOUS),
        _ => None,
    }
}

/// A client of the nodes at `addrs`, with this name.
pub(super) fn remote<A>(env: SimEnv, addrs: Vec<String>, name: &str) -> Remote<A, SimEnv> {
    let token = (name != ANONYMOUS).then(|| token(name, role_of(name)));
    let credentials = credentials(&env, token);
    Remote::in_env(env, addrs).with_limit(CALL_LIMIT).with_credentials(credentials)
}

pub(crate) fn token(name: &str, role: AccessRole) -> String {
    format!("{role} {name}")
}

#[track_caller]
pub(crate) fn credentials(env: &SimEnv, token: Option<String>) -> Credentials {
    let credentials = Credentials::new(env, token.map(Secret::new), None);
    credentials.expect("the name of a caller has no control characters")
}

/// The caller that the [`token`] in `headers` names.
pub(super) fn named_in(headers: &HeaderMap) -> Option<Principal> {
    let header = str::from_utf8(headers.get(AUTHORIZATION)?.as_bytes()).ok()?;
    let (role, name) = header.strip_prefix("Bearer ")?.split_once(' ')?;
    Some(Principal::simulated(name, role.parse().ok()?))
}
