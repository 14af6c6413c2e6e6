//! The nodes that a client knows, the one that it asks, and its idle connections.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use uuid::Uuid;
use yakt_base::probe::buggify;

use super::connection::Connection;
use super::{Credentials, Remote};
use crate::env::{Env, rt};

/// Largest number of idle connections that a client keeps open.
const IDLE_MAX: usize = 64;

/// A client asks for the members again after this time, and after each change of nodes.
const MEMBERS_AGE_MAX: Duration = Duration::from_secs(30);

/// The part of a client that its clones share.
pub(super) struct Pool<E: Env> {
    /// The caller's addresses. They are never forgotten, because the addresses that the members
    /// advertise may be out of the client's reach.
    given: Vec<String>,
    learns: bool,
    credentials: Credentials,
    state: Mutex<PoolState<E>>,
    /// Notified when the client chooses another address.
    moved: watch::Sender<()>,
    /// Notified when a node answers a call over a new connection.
    pub(super) reconnected: watch::Sender<()>,
}

/// The index of the address that a request went to.
#[derive(Clone, Copy, Debug)]
pub struct Asked(usize);

struct PoolState<E: Env> {
    /// The given addresses, and then those of the other members.
    addrs: Vec<String>,
    /// The ids of the cluster that has these members.
    ids: Vec<Uuid>,
    /// The index of the address to ask.
    current: usize,
    /// When the current node was last asked for the members.
    inquired: Option<rt::Instant<E>>,
    idle: Vec<Connection<E>>,
}

impl<E: Env> Pool<E> {
    pub(super) fn new(given: Vec<String>) -> Self {
        assert!(!given.is_empty(), "a client needs the address of a node");
        let state = PoolState {
            addrs: given.clone(),
            ids: Vec::new(),
            current: 0,
            inquired: None,
            idle: Vec::new(),
        };
        Self {
            given,
            learns: false,
            credentials: Credentials::default(),
            state: Mutex::new(state),
            moved: watch::Sender::new(()),
            reconnected: watch::Sender::new(()),
        }
    }

    pub(super) fn learning(self) -> Self {
        Self { learns: true, ..self }
    }

    pub(super) fn with_credentials(&self, credentials: Credentials) -> Self {
        Self { credentials, learns: self.learns, ..Self::new(self.given.clone()) }
    }

    pub(super) fn without_discovery(&self) -> Self {
        Self { learns: false, ..self.with_credentials(self.credentials.clone()) }
    }

    pub(super) fn addrs(&self) -> Vec<String> {
        self.state.lock().addrs.clone()
    }

    /// Whether the caller should ask for the members now. Only one of several callers should.
    pub(super) fn begins_inquiry(&self) -> bool {
        let (mut state, now) = (self.state.lock(), rt::now::<E>());
        let is_due = self.learns && state.inquired.is_none_or(|at| now - at >= MEMBERS_AGE_MAX);
        if is_due {
            state.inquired = Some(now);
        }
        is_due
    }

    /// Replaces the learned addresses. The client stays with its node.
    pub(super) fn learn(&self, ids: Vec<Uuid>, members: impl Iterator<Item = String>) {
        let mut state = self.state.lock();
        state.ids = ids;
        let (mut addrs, current) = (self.given.clone(), state.addrs[state.current].clone());
        for addr in members.chain([current.clone()]) {
            if !addr.is_empty() && !addrs.contains(&addr) {
                addrs.push(addr);
            }
        }
        if addrs.get(state.current) != Some(&current) {
            state.current = addrs.iter().position(|addr| *addr == current).unwrap_or_default();
        }
        state.addrs = addrs;
    }

    /// Whether the client may use the node at `addr`, whose cluster has these `ids`.
    pub(super) fn accepts(&self, addr: &str, ids: &[Uuid]) -> bool {
        self.given.iter().any(|given| given == addr)
            || self.state.lock().ids.iter().any(|id| ids.contains(id))
    }

    /// Keeps `connection` for a later request.
    pub(super) fn keep(&self, connection: Connection<E>) {
        let mut state = self.state.lock();
        if state.idle.len() < IDLE_MAX && !buggify!("a client closes an idle connection") {
            state.idle.push(connection);
        }
    }
}

impl<A, E: Env> Remote<A, E> {
    /// Returns a connection to the current node, with `limit` as its request timeout. Reuses an
    /// idle connection if possible. Also returns the node, for [`leave`](Self::leave).
    pub(crate) fn connection(&self, limit: Duration) -> (Asked, Connection<E>) {
        let mut state = self.pool.state.lock();
        let asked = Asked(state.current);
        let PoolState { addrs, idle, .. } = &mut *state;
        let addr = &addrs[asked.0];
        idle.retain(Connection::is_open);
        let connection = match idle.iter().position(|idle| idle.addr() == addr) {
            Some(place) => idle.swap_remove(place),
            None => self.connection_to(addr),
        };
        (asked, connection.with_limit(limit))
    }

    /// Like [`connection`](Self::connection), but leaves the idle connections to the calls.
    #[doc(hidden)]
    pub fn new_connection(&self) -> (Asked, Connection<E>) {
        let state = self.pool.state.lock();
        (Asked(state.current), self.connection_to(&state.addrs[state.current]))
    }

    fn connection_to(&self, addr: &str) -> Connection<E> {
        Connection::new(self.env.clone(), addr).with_credentials(self.pool.credentials.clone())
    }

    /// Switches to the next address after a request to the node `failed` went unserved. Does
    /// nothing if the client has already switched, so concurrent failures cause only one switch.
    #[doc(hidden)]
    pub fn leave(&self, failed: Asked) {
        let mut state = self.pool.state.lock();
        if state.current != failed.0 {
            return;
        }
        state.current = (state.current + 1) % state.addrs.len();
        state.inquired = None;
        drop(state);
        self.pool.moved.send_replace(());
    }

    /// Notified when the client chooses another address.
    #[doc(hidden)]
    pub fn moves(&self) -> watch::Receiver<()> {
        self.pool.moved.subscribe()
    }

    /// Notified when a node answers a call over a new connection. Such a call succeeds even if the
    /// node's machine has restarted, and has forgotten the older connections.
    #[doc(hidden)]
    pub fn reconnections(&self) -> watch::Receiver<()> {
        self.pool.reconnected.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::TokioEnv;
    use crate::remote::ANSWER_LIMIT;

    #[test]
    fn requests_that_fail_together_move_the_client_once() {
        let client = Remote::<()>::fixed(TokioEnv, ["a:1", "b:1"]);
        let ask = || client.connection(ANSWER_LIMIT);
        let ((first, _), (second, _)) = (ask(), ask());
        client.leave(first);
        client.leave(second);
        let (third, connection) = ask();
        assert_eq!(connection.addr(), "b:1");
        client.leave(third);
        assert_eq!(ask().1.addr(), "a:1");
    }

    #[test]
    fn a_client_forgets_removed_members_but_not_its_given_address() {
        let client = Remote::<()>::new(["proxy:1"]);
        let learn =
            |addrs: [&str; 2]| client.pool.learn(Vec::new(), addrs.into_iter().map(str::to_owned));
        learn(["a:1", "b:1"]);
        client.leave(client.connection(ANSWER_LIMIT).0);
        learn(["c:1", "a:1"]);
        assert_eq!(client.pool.addrs(), ["proxy:1", "c:1", "a:1"]);
        assert_eq!(client.connection(ANSWER_LIMIT).1.addr(), "a:1");
    }
}
