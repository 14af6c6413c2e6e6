//! The lock service: its state machine and its HTTP routes.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::extract::State;
use axum::routing::get;
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use yakt::env::Env;
use yakt::http::Problem;
use yakt::machine::{Machine, Timestamp};
use yakt::node::{Consistency, Node, REQUEST_DEADLINE};

/// Longest time for which a lock is held.
const LEASE: Duration = Duration::from_secs(5);

/// The lease of each lock, and the last fencing token. A node clones the state for each batch of
/// commands, which is cheap enough for a few hundred locks. For more locks, use a map that shares
/// its structure, such as `imbl::OrdMap`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Locks {
    held: BTreeMap<String, Lease>,
    last_token: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Lease {
    owner: u32,
    token: u64,
    until: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Command {
    Acquire { name: String, owner: u32 },
    Release { name: String, token: u64 },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Output {
    Granted { token: u64 },
    HeldBy { owner: u32 },
    Released,
    Stale,
}

impl Machine for Locks {
    type Command = Command;
    type Output = Output;

    fn apply(&mut self, now: Timestamp, command: &Command) -> Output {
        match command {
            Command::Acquire { name, owner } => match self.held.get(name) {
                Some(lease) if lease.until > now => Output::HeldBy { owner: lease.owner },
                _ => {
                    yakt::sometimes!("a lease expired", self.held.contains_key(name));
                    self.last_token += 1;
                    let (token, until) = (self.last_token, now + LEASE);
                    self.held.insert(name.clone(), Lease { owner: *owner, token, until });
                    Output::Granted { token }
                }
            },
            Command::Release { name, token } => match self.held.get(name) {
                Some(lease) if lease.token == *token => {
                    self.held.remove(name);
                    Output::Released
                }
                _ => Output::Stale,
            },
        }
    }
}

/// The routes of the service.
pub(crate) fn routes<E: Env>(node: Node<E, Locks>) -> Router {
    yakt::http::protect(node, Router::new().route("/locks", get(list::<E>).post(change::<E>)))
}

type LockNode<E> = State<Node<E, Locks>>;

/// Applies a command. An error becomes 503 if nothing was changed, and 504 if that is unknown.
async fn change<E: Env>(node: LockNode<E>, body: Json<Command>) -> Result<Json<Output>, Problem> {
    Ok(Json(node.propose(&body, None, REQUEST_DEADLINE).await?))
}

/// Returns the last lease of each lock that was not released. The read is linearizable.
async fn list<E: Env>(node: LockNode<E>) -> Result<Json<BTreeMap<String, Lease>>, Problem> {
    Ok(Json(node.read(Consistency::Linearizable, REQUEST_DEADLINE).await?.held.clone()))
}
