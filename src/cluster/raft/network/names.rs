//! Connects to peers by name, even while the name service is down.
//!
//! A cluster whose nodes know each other by name needs the name service for each new connection,
//! and an election opens many connections. [`Names`] keeps the cluster independent of the name
//! service:
//!
//! - Each name has at most one lookup in progress, and all callers share its result.
//! - The resolver remembers the result of the last successful lookup, and the address that last
//!   accepted a connection. It uses these addresses when a lookup fails, or takes longer than
//!   [`LOOKUP_PATIENCE`].
//! - Every new connection asks the name service again, unless the last lookup ended less than
//!   [`LOOKUP_INTERVAL`] ago. A peer that moved is found as soon as the name service knows its new
//!   address.
//! - [`prepare`](Names::prepare) looks a name up before a connection is needed. Followers seldom
//!   call each other. Without this preparation, they would know no addresses when their leader
//!   dies.
//!
//! The addresses are remembered only until the process ends. A node that starts while the name
//! service is down cannot resolve any name.

use std::collections::BTreeMap;
use std::io;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::env::{Env, rt};
use crate::raft::config::{
    ADDRESS_PATIENCE, ADDRESSES_MAX, LOOKUP_INTERVAL, LOOKUP_PATIENCE, RaftOptions,
};
use crate::transport::{Transport, Wire};

/// Largest number of remembered names. A cluster has far fewer members. The other names are former
/// addresses.
const NAMES_MAX: usize = 256;

/// Resolves names and connects to them. Clones share the remembered addresses. All channels of a
/// node use clones of one `Names`.
#[derive(Clone)]
pub struct Names<E: Env> {
    env: E,
    transport: Transport,
    options: Arc<RaftOptions>,
    known: Arc<Mutex<Known<E>>>,
}

struct Known<E: Env> {
    names: BTreeMap<String, Name<E>>,
    /// A logical clock that advances on every use of a name. It serves to find the least recently
    /// used name.
    uses: u64,
}

/// The cached state of one name.
struct Name<E: Env> {
    /// The address that last accepted a connection.
    worked: Option<E::Address>,
    /// The addresses of the last successful lookup.
    found: Vec<E::Address>,
    /// When the last lookup ended, and its error if it failed.
    looked_up: Option<(rt::Instant<E>, Option<Failure>)>,
    /// The lookup that is in progress.
    lookup: Option<Pending>,
    used: u64,
}

/// Yields `Some` when a lookup ends.
type Pending = watch::Receiver<Option<()>>;

/// An error that several callers receive. [`io::Error`] cannot be cloned.
#[derive(Clone, Debug)]
pub(super) struct Failure {
    kind: io::ErrorKind,
    message: String,
}

impl Failure {
    pub(super) fn new(kind: io::ErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }

    pub(super) fn message(&self) -> &str {
        &self.message
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::new(error.kind(), error.to_string())
    }
}

impl From<Failure> for io::Error {
    fn from(Failure { kind, message }: Failure) -> Self {
        Self::new(kind, message)
    }
}

impl<E: Env> Name<E> {
    fn new() -> Self {
        Self { worked: None, found: Vec::new(), looked_up: None, lookup: None, used: 0 }
    }

    /// The addresses to try, in order. The address that last accepted a connection comes first,
    /// unless the last lookup succeeded and did not return it.
    fn candidates(&self) -> Vec<E::Address> {
        let failed = self.looked_up.as_ref().is_none_or(|(_, failure)| failure.is_some());
        let first = self.worked.iter().filter(|address| failed || self.found.contains(address));
        let mut candidates: Vec<E::Address> = Vec::new();
        for address in first.chain(&self.found).chain(&self.worked) {
            if !candidates.contains(address) {
                candidates.push(address.clone());
            }
        }
        candidates.truncate(ADDRESSES_MAX);
        candidates
    }
}

impl<E: Env> Names<E> {
    /// A resolver that remembers no addresses yet.
    pub fn new(env: E) -> Self {
        let known = Known { names: BTreeMap::new(), uses: 0 };
        let (transport, options) = Default::default();
        Self { env, transport, options, known: Arc::new(Mutex::new(known)) }
    }

    /// The resolver of a node with this transport and these options.
    #[must_use]
    pub fn of_node(self, transport: Transport, options: RaftOptions) -> Self {
        Self { transport, options: Arc::new(options), ..self }
    }

    /// See [`RaftOptions::stretch`].
    pub(super) fn stretch(&self, limit: Duration) -> Duration {
        self.options.stretch(limit)
    }

    pub fn env(&self) -> &E {
        &self.env
    }

    /// Opens a connection to `addr`, a `HOST:PORT`. May hang, so callers need their own deadline.
    ///
    /// # Errors
    ///
    /// The error of the lookup, if no address is remembered; otherwise the error of the last
    /// address tried.
    pub async fn connect(&self, addr: &str) -> io::Result<Wire<E::Stream>> {
        self.connect_patiently(addr, self.stretch(ADDRESS_PATIENCE)).await
    }

    /// Like [`connect`](Self::connect), but waits for up to `patience` at each address except the
    /// last one.
    pub(super) async fn connect_patiently(
        &self,
        addr: &str,
        patience: Duration,
    ) -> io::Result<Wire<E::Stream>> {
        self.transport.open(self.reach(addr, patience).await?, addr).await
    }

    async fn reach(&self, addr: &str, patience: Duration) -> io::Result<E::Stream> {
        let mut candidates = self.resolve(addr).await?;
        let Some(last) = candidates.pop() else {
            let message = format!("the name in {addr} has no address");
            return Err(io::Error::new(io::ErrorKind::NotFound, message));
        };
        for address in candidates {
            let connected = rt::timeout::<E, _>(patience, self.env.connect(&address)).await;
            if let Some(Ok(stream)) = connected {
                self.remember(addr, address);
                return Ok(stream);
            }
        }
        let stream = self.env.connect(&last).await?;
        self.remember(addr, last);
        Ok(stream)
    }

    /// Looks `addr` up in the background, unless a lookup succeeded less than `age` ago. A later
    /// connection can then use the result even if the name service is down. After a failed lookup,
    /// [`LOOKUP_INTERVAL`] applies instead of `age`.
    pub fn prepare(&self, addr: &str, age: Duration) {
        let failed = self.with(addr, |name| matches!(name.looked_up, Some((_, Some(_)))));
        let interval = if failed { LOOKUP_INTERVAL } else { age.max(LOOKUP_INTERVAL) };
        drop(self.look_up(addr, interval));
    }

    /// The addresses to try for `addr`, in order.
    async fn resolve(&self, addr: &str) -> io::Result<Vec<E::Address>> {
        if let Some(mut lookup) = self.look_up(addr, LOOKUP_INTERVAL) {
            // Fails only if the task of the lookup was dropped, because the runtime is shutting
            // down.
            let ended = async move { drop(lookup.wait_for(Option::is_some).await.map(drop)) };
            if self.with(addr, |name| name.candidates().is_empty()) {
                ended.await;
            } else {
                rt::timeout::<E, _>(LOOKUP_PATIENCE, ended).await;
            }
        }
        self.with(addr, |name| {
            let candidates = name.candidates();
            match &name.looked_up {
                Some((_, Some(failure))) if candidates.is_empty() => Err(failure.clone().into()),
                _ => Ok(candidates),
            }
        })
    }

    /// Starts a lookup of `addr`, or joins the one that is in progress. Returns `None` if the last
    /// lookup ended less than `interval` ago, or if the new lookup completed immediately.
    fn look_up(&self, addr: &str, interval: Duration) -> Option<Pending> {
        let (ended, pending) = watch::channel(None);
        let joined = self.with(addr, |name| {
            if let Some(lookup) = &name.lookup {
                return Some(Some(lookup.clone()));
            }
            let last = name.looked_up.as_ref().map(|(at, _)| *at);
            if last.is_some_and(|at| rt::now::<E>() < at + interval) {
                return Some(None);
            }
            name.lookup = Some(pending.clone());
            None
        });
        if let Some(joined) = joined {
            return joined;
        }
        let (env, name) = (self.env.clone(), addr.to_owned());
        let mut lookup: BoxFuture<'static, io::Result<Vec<E::Address>>> =
            Box::pin(async move { env.lookup(&name).await });
        if let Some(result) = (&mut lookup).now_or_never() {
            self.end(addr, result);
            return None;
        }
        // The lookup runs in its own task, so that it continues if its callers give up. Later
        // callers receive its result.
        let (names, addr) = (self.clone(), addr.to_owned());
        rt::detach::<E>(async move {
            // A lookup that panics counts as failed, so the next caller starts another one.
            let result = AssertUnwindSafe(lookup).catch_unwind().await;
            let result = result.unwrap_or_else(|_| Err(io::Error::other("the lookup panicked")));
            names.end(&addr, result);
            ended.send_replace(Some(()));
        });
        Some(pending)
    }

    /// Records the end of a lookup of `addr`.
    fn end(&self, addr: &str, result: io::Result<Vec<E::Address>>) {
        self.with(addr, |name| {
            let failure = match result {
                Ok(found) => {
                    name.found = found;
                    None
                }
                Err(error) => Some(Failure::new(
                    error.kind(),
                    format!("the name in {addr} cannot be resolved: {error}"),
                )),
            };
            name.lookup = None;
            name.looked_up = Some((rt::now::<E>(), failure));
        });
    }

    fn remember(&self, addr: &str, address: E::Address) {
        self.with(addr, |name| name.worked = Some(address));
    }

    fn with<T>(&self, addr: &str, act: impl FnOnce(&mut Name<E>) -> T) -> T {
        let mut known = self.known.lock();
        known.uses += 1;
        let uses = known.uses;
        if !known.names.contains_key(addr) {
            known.make_room();
        }
        let name = known.names.entry(addr.to_owned()).or_insert_with(Name::new);
        name.used = uses;
        act(name)
    }
}

impl<E: Env> Known<E> {
    /// Evicts the least recently used name if the cache is full.
    fn make_room(&mut self) {
        if self.names.len() < NAMES_MAX {
            return;
        }
        let idle = self.names.iter().min_by_key(|(_, name)| (name.lookup.is_some(), name.used));
        if let Some(addr) = idle.map(|(addr, _)| addr.clone()) {
            self.names.remove(&addr);
        }
    }
}
