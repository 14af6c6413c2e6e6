//! The names under which clients call a service that reads its callers.
//!
//! Real tokens would have to survive every fault and restore, and other scenarios test them. Here, a
//! client sends its name as its token, and a layer believes it.

use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::http::header::AUTHORIZATION;
use axum::middleware::map_request;
use yakt::access::{AccessRole, Secret};
use yakt::http::access::Principal;
use yakt::machine::CallerId;
use yakt::remote::Credentials;
use yakt::{App, Remote};

use crate::world::env::SimEnv;

/// The time limit of a call. It allows retries, and leaves some outcomes unknown.
const CALL_LIMIT: Duration = Duration::from_secs(8);

/// The caller of a request without a token.
pub(super) const ANONYMOUS: &str = "anonymous";

pub(super) const WRITERS: [&str; 3] = ["alice", "bob", "carol"];

pub(super) fn role_of(name: &str) -> AccessRole {
    if name == ANONYMOUS { AccessRole::Admin } else { AccessRole::Write }
}

pub(super) fn id_of<A: App>(name: &str) -> CallerId<A> {
    CallerId::new(name, role_of(name))
}

/// A client of the nodes at `addrs`, with this name.
pub(super) fn remote<A>(env: SimEnv, addrs: Vec<String>, name: &str) -> Remote<A, SimEnv> {
    let token = (name != ANONYMOUS).then(|| Secret::new(name.to_owned()));
    let credentials = Credentials::new(&env, token, None).expect("a name is a legal token");
    Remote::in_env(env, addrs).with_limit(CALL_LIMIT).with_credentials(credentials)
}

pub(super) fn believe_names(router: Router) -> Router {
    router.layer(map_request(async |mut request: Request| {
        let token = request.headers().get(AUTHORIZATION).and_then(|it| it.to_str().ok());
        if let Some(name) = token.and_then(|it| it.strip_prefix("Bearer ")) {
            let caller = Principal::simulated(name, role_of(name));
            request.extensions_mut().insert(caller);
        }
        request
    }))
}
