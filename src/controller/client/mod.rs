//! A client of the metadata's HTTP API, for any [`Env`].
//!
//! [`Client`] has methods for the endpoints. It asks one node of a cluster, and another one if
//! that node does not answer. Every change has an idempotency key, so a retry does not apply it
//! twice.
//!
//! ```no_run
//! # use yakt_controller::yakt;
//! use yakt::api::CreateTopicRequest;
//! use yakt::client::Client;
//! use yakt::env::TokioEnv;
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::new(TokioEnv, ["10.0.0.1:5011", "10.0.0.2:5011"]);
//! let mut request = CreateTopicRequest::new("orders".parse()?);
//! (request.partitions, request.replication_factor) = (Some(12), Some(3));
//! let topic = client.create_topic(&request).await?;
//! println!("{}", topic.fields.uuid);
//! # Ok(())
//! # }
//! ```
//!
//! | type | purpose |
//! |---|---|
//! | [`Client`] | single requests |
//! | [`Watch`] | the stream of all records, across lost connections |
//! | [`BrokerSession`] | a broker's registration, heartbeats and controlled shutdown |
//! | [`Credentials`] | a token, and certificates for TLS |
//! | [`Connection`] | raw requests to one node, without retries |

use std::ops::Deref;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use yakt_cluster::env::Env;
use yakt_cluster::remote::Remote;

mod broker_session;
mod calls;
mod history;
mod jobs;
mod migration;
mod overview;
mod safety;
mod watch;

pub use self::broker_session::{BrokerSession, SessionState};
pub use self::calls::TopicDescription;
pub use self::watch::{Event, Watch};
pub use yakt_cluster::remote::connection::{Connection, SendError};
pub use yakt_cluster::remote::{ClientError, Credentials};

/// How long a call waits for an answer by default. It outlasts several elections.
pub const CALL_LIMIT: Duration = yakt_cluster::remote::CALL_LIMIT;

/// A client of one cluster. Clones share their connections.
///
/// It dereferences to a [`Remote`], which has the calls about members, tokens and backups. See the
/// [module documentation](self).
#[derive(Clone, Debug)]
pub struct Client<E: Env> {
    pub(crate) remote: Remote<(), E>,
}

impl<E: Env> Client<E> {
    /// A client that asks the nodes at `addrs`, each a `HOST:PORT` of a node's HTTP API. It begins
    /// with the first one.
    ///
    /// # Panics
    ///
    /// When `addrs` is empty.
    pub fn new(env: E, addrs: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self::of(Remote::fixed(env, addrs))
    }

    #[doc(hidden)]
    pub const fn of(remote: Remote<(), E>) -> Self {
        Self { remote }
    }

    /// Signs in with `credentials`. The result shares no connections with earlier clones.
    #[must_use]
    pub fn with_credentials(self, credentials: Credentials) -> Self {
        Self::of(self.remote.with_credentials(credentials))
    }

    /// Sets the timeout of each call, including its retries. The default is [`CALL_LIMIT`].
    #[must_use]
    pub fn with_limit(self, limit: Duration) -> Self {
        Self::of(self.remote.with_limit(limit))
    }

    /// Disables retries. Each request is sent once, and the first error ends the call.
    #[must_use]
    pub fn without_retries(self) -> Self {
        Self::of(self.remote.without_retries())
    }

    /// Reads the asked node's own copy of the metadata. This needs no leader, but may be out of date.
    #[must_use]
    pub fn with_stale_reads(self) -> Self {
        Self::of(self.remote.with_stale_reads())
    }

    /// Lets each [`Watch`] leave a silent node after 3 s: see [`Remote::with_probes`].
    #[must_use]
    pub fn with_probes(self) -> Self {
        Self::of(self.remote.with_probes())
    }

    /// Only checks each change, and answers as if it had been made.
    #[must_use]
    pub fn validating_only(self) -> Self {
        Self::of(self.remote.validating_only())
    }

    /// Sends a change with a new idempotency key, and reads the answer as a `T`.
    pub async fn change<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, ClientError> {
        self.remote.post(path, body).await
    }
}

impl<E: Env> Deref for Client<E> {
    type Target = Remote<(), E>;

    fn deref(&self) -> &Self::Target {
        &self.remote
    }
}
