//! A client of a replicated service, for any [`Env`].
//!
//! [`Remote`] asks one node of a cluster, and another one if that node does not serve it. It learns
//! the addresses of the other members from the nodes. Every command has an idempotency key, so a
//! retry does not apply it twice.
//!
//! ```no_run
//! # use yakt_cluster::yakt;
//! use yakt::remote::ClientError;
//! use yakt::{App, Remote};
//!
//! async fn ask<A: App>(command: A::Command, query: A::Query) -> Result<(), ClientError> {
//!     let service = Remote::<A>::new(["10.0.0.1:5011"]);
//!     let output = service.propose(&command).await?;
//!     let answer = service.query(&query).await?;
//!     let mut answers = service.follow(&query);
//!     loop {
//!         let changed = answers.next().await?;
//!     }
//! }
//! ```

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use crate::env::{Env, TokioEnv};
use crate::node::REQUEST_DEADLINE;

pub mod address;
mod backup;
mod calls;
mod cluster;
pub mod connection;
mod credentials;
mod discovery;
mod error;
pub mod events;
mod following;
mod pool;
mod probes;
mod service;
#[cfg(feature = "tls")]
pub mod settings;
mod streams;
mod subscription;

pub use self::calls::build;
pub use self::credentials::Credentials;
pub use self::error::ClientError;
pub use self::following::Following;
pub use self::pool::Asked;
use self::pool::Pool;
pub use self::subscription::Subscription;

/// How long a call waits for an answer by default. It outlasts several elections.
pub const CALL_LIMIT: Duration = Duration::from_secs(10);

/// A longer limit, such as `Duration::MAX`, could overflow the clock.
const LIMIT_MAX: Duration = Duration::from_hours(10 * 365 * 24);

/// How long a connection may take to open.
const CONNECT_LIMIT: Duration = Duration::from_secs(1);

/// How long a request to one node may take, including the time to connect. It exceeds the node's
/// own request deadline, so that the node has time to report why a request failed.
pub(crate) const ANSWER_LIMIT: Duration =
    REQUEST_DEADLINE.saturating_add(CONNECT_LIMIT).saturating_add(Duration::from_millis(500));

/// Pause before another attempt.
pub const RETRY_PAUSE: Duration = Duration::from_millis(50);

const _: () = assert!(
    CALL_LIMIT.as_millis() > 2 * ANSWER_LIMIT.as_millis(),
    "a call must have time for a second node"
);

/// A client of a cluster that runs the [`App`](crate::app::App) `A`. Clones share their connections.
///
/// See the [module documentation](self).
pub struct Remote<A, E: Env = TokioEnv> {
    env: E,
    pool: Arc<Pool<E>>,
    options: Options,
    app: PhantomData<fn() -> A>,
}

#[derive(Clone, Copy, Debug)]
struct Options {
    limit: Duration,
    answer_limit: Duration,
    retries: bool,
    reads_stale: bool,
    only_validates: bool,
    /// The silence after which a stream probes its node. `None` without probes.
    probe_pause: Option<Duration>,
}

impl<A> Remote<A> {
    /// A client that begins with the nodes at `addrs`, each a `HOST:PORT` of a node's HTTP API.
    /// It may begin with `http://`, and end with the [prefix](crate::http#a-prefix) of the routes.
    /// For TLS, add [credentials](Self::with_credentials). An address with `https://` needs them.
    /// Without TLS, a token is sent only to loopback, or to an address that begins with `http://`.
    ///
    /// # Panics
    ///
    /// When `addrs` is empty.
    pub fn new(addrs: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self::in_env(TokioEnv, addrs)
    }

    /// A client with the variables of the command line: `YAKT_ADDR`, `YAKT_TOKEN` or
    /// `YAKT_TOKEN_FILE`, `YAKT_CLUSTER_KEY`, `YAKT_TLS_CA`, `YAKT_TLS_CERT` and `YAKT_TLS_KEY`. Without them, it asks
    /// the first node of `up`.
    ///
    /// # Errors
    ///
    /// When a variable is malformed, or names a file that cannot be used.
    #[cfg(feature = "tls")]
    pub fn from_env() -> Result<Self, ClientError> {
        let opened = settings::Settings::default().open();
        let opened = opened.map_err(|error| ClientError::InvalidRequest(error.to_string()))?;
        Ok(Self::new(opened.addrs).with_credentials(opened.credentials))
    }
}

impl<A, E: Env> Remote<A, E> {
    /// Like [`new`](Remote::new), in another environment, such as the simulator's.
    ///
    /// # Panics
    ///
    /// When `addrs` is empty.
    pub fn in_env(env: E, addrs: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let addrs = addrs.into_iter().map(|it| it.into().trim().trim_end_matches('/').to_owned());
        Self::with_pool(env, Pool::new(addrs.collect()).learning())
    }

    /// A client that asks only the nodes at `addrs`.
    #[doc(hidden)]
    pub fn fixed(env: E, addrs: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self::with_pool(env, Pool::new(addrs.into_iter().map(Into::into).collect()))
    }

    fn with_pool(env: E, pool: Pool<E>) -> Self {
        let options = Options {
            limit: CALL_LIMIT,
            answer_limit: ANSWER_LIMIT,
            retries: true,
            reads_stale: false,
            only_validates: false,
            probe_pause: None,
        };
        Self { env, pool: Arc::new(pool), options, app: PhantomData }
    }

    /// A clone for the service `B`.
    pub(crate) fn typed<B>(&self) -> Remote<B, E> {
        let (env, pool) = (self.env.clone(), Arc::clone(&self.pool));
        Remote { env, pool, options: self.options, app: PhantomData }
    }

    /// Signs in with `credentials`. The result shares no connections with earlier clones.
    #[must_use]
    pub fn with_credentials(self, credentials: Credentials) -> Self {
        Self { pool: Arc::new(self.pool.with_credentials(credentials)), ..self }
    }

    /// Asks only the given addresses. Use this if the members' own addresses are out of reach, for
    /// example behind a proxy. The result shares no connections with earlier clones.
    #[must_use]
    pub fn without_discovery(self) -> Self {
        Self { pool: Arc::new(self.pool.without_discovery()), ..self }
    }

    /// Sets the timeout of each call, including its retries. The default is 10 s.
    #[must_use]
    pub fn with_limit(mut self, limit: Duration) -> Self {
        self.options.limit = limit.min(LIMIT_MAX);
        self
    }

    /// Makes [`query`](Self::query) read the asked node's own copy of the state. This needs no
    /// leader, but may be out of date.
    #[must_use]
    pub fn with_stale_reads(mut self) -> Self {
        self.options.reads_stale = true;
        self
    }

    /// Each request is sent once, and the first error ends the call.
    #[doc(hidden)]
    #[must_use]
    pub fn without_retries(mut self) -> Self {
        self.options.retries = false;
        self
    }

    /// Adds `validateOnly` to each change.
    #[doc(hidden)]
    #[must_use]
    pub fn validating_only(mut self) -> Self {
        self.options.only_validates = true;
        self
    }

    /// For a request that a node may hold for `wait`. The call keeps the time for a second node.
    #[doc(hidden)]
    #[must_use]
    pub fn waiting_longer(mut self, wait: Duration) -> Self {
        self.options.answer_limit += wait;
        self.options.limit += 2 * wait;
        self
    }

    /// Sets how long to wait for one node before trying the next. `limit` is capped at the default.
    #[doc(hidden)]
    #[must_use]
    pub fn with_answer_limit(mut self, limit: Duration) -> Self {
        self.options.answer_limit = limit.min(ANSWER_LIMIT);
        self
    }
}

impl<A, E: Env> Clone for Remote<A, E> {
    fn clone(&self) -> Self {
        self.typed()
    }
}

impl<A, E: Env> std::fmt::Debug for Remote<A, E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut fields = f.debug_struct("Remote");
        fields
            .field("addrs", &self.pool.addrs())
            .field("options", &self.options)
            .finish_non_exhaustive()
    }
}
