//! Brokers that keep their sessions during a measurement. They show whether the load makes the
//! cluster fence live brokers.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::try_join_all;
use serde::Serialize;
use yakt_cli::Failure;
use yakt_cli::remote::Endpoints;
use yakt_cluster::env::TokioEnv;
use yakt_controller::api::RegisterBrokerRequest;
use yakt_controller::client::{BrokerSession, Client, SessionState};
use yakt_metadata::{BrokerId, Epoch};

/// The id of the first broker. A broker inherits the partitions of earlier brokers with its id, so
/// the ids must be far from those of real brokers.
const FIRST_ID: u32 = 2_000_000_000;

/// With this session timeout, a [`BrokerSession`] sends a heartbeat every 2 s, as Kafka's brokers
/// do.
const SESSION_TIMEOUT_MS: u32 = 8_000;

/// Longest time from a registration until the broker is active.
const ACTIVATION_LIMIT: Duration = Duration::from_secs(30);

/// The brokers of a run, and how many of them the cluster fenced.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Sessions {
    pub(super) brokers: usize,
    pub(super) fenced: usize,
}

/// Active brokers. Each has its own connection.
pub(super) struct Fleet {
    client: Client<TokioEnv>,
    sessions: Vec<BrokerSession>,
    /// The epoch of each broker's record when the measurement began. Fencing raises the epoch.
    epochs: BTreeMap<BrokerId, Epoch>,
}

impl Fleet {
    /// Registers `count` brokers, and waits until they are active.
    pub(super) async fn register(remote: &Endpoints, count: u32) -> Result<Self, Failure> {
        let client = Client::of(remote.any_node());
        let mut remote = remote.clone();
        let sessions = (FIRST_ID..FIRST_ID + count).map(|id| {
            remote.addrs.rotate_left(1);
            activate(Client::of(remote.any_node()), id)
        });
        let sessions = try_join_all(sessions).await?;
        Ok(Self { epochs: epochs(&client).await?, client, sessions })
    }

    /// Counts the brokers that were fenced since [`register`](Self::register).
    pub(super) async fn count(&self) -> Result<Sessions, Failure> {
        let epochs = epochs(&self.client).await?;
        let ids = self.sessions.iter().map(|session| session.incarnation().broker_id);
        let fenced = ids.filter(|id| epochs.get(id) != self.epochs.get(id)).count();
        Ok(Sessions { brokers: self.sessions.len(), fenced })
    }

    /// Unregisters all brokers. Without this call, the brokers are fenced when their sessions
    /// expire, and stay registered.
    pub(super) async fn unregister(self) -> Result<(), Failure> {
        for session in self.sessions {
            self.client.unregister_broker(session.record().fields.uuid.into()).await?;
        }
        Ok(())
    }
}

async fn activate(client: Client<TokioEnv>, id: u32) -> Result<BrokerSession, Failure> {
    let mut request =
        RegisterBrokerRequest::new(id.try_into()?, "bench.invalid".parse()?, "9092".parse()?);
    request.session_timeout_ms = Some(SESSION_TIMEOUT_MS.try_into()?);
    let mut session = BrokerSession::begin(client, request, None).await?;
    match tokio::time::timeout(ACTIVATION_LIMIT, session.wait_for(SessionState::Active)).await {
        Ok(SessionState::Active) => Ok(session),
        _ => Err(format!("broker {id} did not become active within {ACTIVATION_LIMIT:?}").into()),
    }
}

/// The record epoch of each registered broker, including fenced ones.
async fn epochs(client: &Client<TokioEnv>) -> Result<BTreeMap<BrokerId, Epoch>, Failure> {
    let brokers = client.brokers().await?.into_iter();
    Ok(brokers.map(|broker| (broker.fields.broker_id, broker.fields.epoch)).collect())
}
