//! A client of the metadata's HTTP API, for any [`Env`](crate::env::Env).
//!
//! [`Client`] has a method for each endpoint. It asks one node of a cluster, and another one if
//! that node does not answer. Every change has an idempotency key, so a retry does not apply it
//! twice.
//!
//! ```no_run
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

use std::time::Duration;

use crate::node::REQUEST_DEADLINE;

mod backup;
mod broker_session;
mod calls;
mod connection;
mod credentials;
mod error;
mod events;
mod migration;
mod overview;
mod pool;
mod tokens;
mod watch;

pub use self::broker_session::{BrokerSession, SessionState};
pub use self::calls::TopicDescription;
pub use self::connection::{Connection, SendError};
pub use self::credentials::Credentials;
pub use self::error::ClientError;
pub use self::pool::Client;
pub use self::watch::{Event, Watch};

/// How long a call waits for an answer by default. It outlasts several elections.
pub const CALL_LIMIT: Duration = Duration::from_secs(10);

/// How long a connection may take to open.
const CONNECT_LIMIT: Duration = Duration::from_secs(1);

/// How long a request to one node may take, including the time to connect. It exceeds the node's
/// own request deadline, so that the node has time to report why a request failed.
const ANSWER_LIMIT: Duration =
    REQUEST_DEADLINE.saturating_add(CONNECT_LIMIT).saturating_add(Duration::from_millis(500));

/// Pause before another attempt.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

const _: () = assert!(
    CALL_LIMIT.as_millis() > 2 * ANSWER_LIMIT.as_millis(),
    "a call must have time for a second node"
);
