//! The operations of Kafka mode.

use yakt_cluster::env::Env;
use yakt_cluster::http::sharing::step_aside;
use yakt_cluster::node::{Consistency, REQUEST_DEADLINE, ReadError};
use yakt_metadata::{
    BrokerId, Command, Incarnation, KafkaClusterId, KafkaMode, RecordOffset, RegisterBroker,
    Rejection, RejectionCode, Reply, State, Switch, Uuid, kafka_obstacles, level,
};

use super::deadline::Deadline;
use super::migration::status;
use super::{Service, ServiceError, WriteOptions};
use crate::api::{HeartbeatAnswer, HeartbeatRequest, KafkaStatus};
use crate::leader;

/// Largest number of obstacles in a [`KafkaStatus`].
const OBSTACLES_MAX: usize = 100;

/// Whether `broker` registered before the last restore or recovery. Such a process may know records
/// that are lost.
fn is_from_lost_history(state: &State, broker: Incarnation) -> bool {
    state.kafka().is_some_and(|kafka| kafka.is_lost(broker.broker_epoch))
}

impl<E: Env> Service<E> {
    pub(crate) async fn kafka_status(
        &self,
        consistency: Consistency,
    ) -> Result<KafkaStatus, ReadError> {
        let deadline = Deadline::from_now();
        let state = &self.read(consistency).await?.state;
        let migration = status::migration(
            state,
            self.leaders_report(state, consistency, &deadline).await.as_ref(),
        );
        step_aside(state.kafka().is_none()).await;
        Ok(KafkaStatus {
            migration,
            cluster_id: state.kafka().map(KafkaMode::cluster_id),
            cluster_id_text: state.kafka().map(|it| it.cluster_id_text().to_owned()),
            controllers: state.kafka().iter().flat_map(|it| it.controllers()).cloned().collect(),
            registered_controllers: state
                .kafka()
                .into_iter()
                .flat_map(KafkaMode::registered_controllers)
                .cloned()
                .collect(),
            obstacles: kafka_obstacles(state).take(OBSTACLES_MAX).collect(),
        })
    }

    /// Turns Kafka mode on for good, with the cluster id of this node's Kafka listener. Changes
    /// nothing if the mode is on.
    ///
    /// # Errors
    ///
    /// [`RejectionCode::KafkaModeOff`] if this node has no such listener, or if the metadata has
    /// [obstacles](kafka_obstacles). See also [`ServiceError`].
    pub(crate) async fn enable_kafka(&self, options: WriteOptions) -> Result<Reply, ServiceError> {
        self.write(self.founding(false)?, options).await
    }

    /// Notes that this node has a Kafka listener. Its operator may have chosen the cluster id, and
    /// the first `level` of `metadata.version`.
    pub(crate) fn note_kafka_listener(&self, cluster_id: Option<String>, level: Option<u16>) {
        *self.0.kafka_listener.lock() = Some(KafkaListener { cluster_id, level });
    }

    /// The command by which this node would turn Kafka mode on.
    pub(crate) fn founding(&self, only_if_unused: bool) -> Result<Command, ServiceError> {
        let Some(KafkaListener { cluster_id, level }) = self.0.kafka_listener.lock().clone() else {
            let message = "this node has no listener for brokers; start every node with --kafka";
            return Err(Rejection::new(RejectionCode::KafkaModeOff, message).into());
        };
        // A new cluster has no permanent id before its first command, and then takes its own id.
        let status = self.node().status();
        let chosen = status.permanent_id.or(status.cluster_id).map(KafkaClusterId::of);
        let cluster_id =
            cluster_id.or(chosen.map(|id| id.to_string())).ok_or(ReadError::Starting)?;
        Ok(Command::Found { cluster_id, level, only_if_unused })
    }

    /// Registers a Kafka broker. It replaces an incarnation whose session is over, or that is from
    /// before a restore.
    pub(crate) async fn register_kafka_broker(
        &self,
        mut broker: RegisterBroker,
        previous_epoch: Option<RecordOffset>,
    ) -> Result<Reply, ServiceError> {
        let (deadline, broker_id) = (Deadline::from_now(), broker.broker_id);
        let state = &self.read(Consistency::Linearizable).await?.state;
        let live = state.broker(&broker_id.into()).filter(|live| !live.fields.is_closed());
        // Two processes cannot share a directory or a port. So the one that a takeover has cut off is gone.
        let directories = broker.session.as_ref().map_or(&[][..], |it| &it.log_dirs);
        if live.map(|it| &it.fields).is_some_and(|it| {
            (&it.broker_host, it.broker_port) == (&broker.host, broker.port)
                || it.log_dirs.iter().any(|own| directories.contains(own))
        }) {
            self.note_arrival(state, broker_id).await?;
        }
        let live = live.map(|it| Incarnation { broker_id, broker_epoch: it.fields.broker_epoch });
        let replaces = match live.filter(|live| is_from_lost_history(state, *live)) {
            Some(lost) => {
                self.write_by(
                    &deadline,
                    Command::FenceBroker(lost).into(),
                    WriteOptions::default(),
                )
                .await?;
                Some(lost.broker_epoch)
            }
            None => leader::expired_session(self.node(), broker_id, deadline.left()).await?,
        };
        if let Some(session) = &mut broker.session {
            session.replaces = replaces;
        }
        let change = Command::Register { broker, previous_epoch };
        self.write(change, WriteOptions::default()).await
    }

    /// Ends the wait of a takeover for `broker`, if there is one.
    async fn note_arrival(&self, state: &State, broker: BrokerId) -> Result<(), ServiceError> {
        let Some(kafka) =
            state.kafka().filter(|_| state.unarrived_brokers().any(|id| id == broker))
        else {
            return Ok(());
        };
        let (turn, step) = (kafka.succession.turn, Switch::Arrive(broker));
        self.write(Command::Switch { turn, step }, WriteOptions::default()).await.map(drop)
    }

    /// Renews the session of a Kafka broker, and notes its `failed` and `cordoned` log directories.
    pub(crate) async fn kafka_heartbeat(
        &self,
        request: HeartbeatRequest,
        failed: Vec<Uuid>,
        cordoned: Option<Vec<Uuid>>,
    ) -> Result<HeartbeatAnswer, ServiceError> {
        let broker = request.session();
        let state = &self.read(Consistency::Stale).await?.state;
        check_history(state, broker)?;
        if state.has_diverged(broker.broker_id) {
            return self.diverged_heartbeat(&request).await;
        }
        let registered = state.broker(&broker.broker_id.into());
        // A broker takes the address for its heartbeats from its log, so it has fetched the seal.
        if registered.is_some_and(|it| it.fields.broker_epoch == broker.broker_epoch) {
            self.note_arrival(state, broker.broker_id).await?;
        }
        let is_news = |it: &Uuid| registered.is_some_and(|b| b.fields.log_dirs.contains(it));
        let directories: Vec<_> = failed.into_iter().filter(is_news).collect();
        // The directories fail first, so that an unfenced broker is not elected in them.
        if !directories.is_empty() {
            let change = Command::FailDirectories { broker, directories };
            self.write(change, WriteOptions::default()).await?;
            tracing::warn!(broker = %broker.broker_id, "a log directory of a broker has failed");
        }
        if let Some(mut directories) = cordoned.filter(|_| state.has_level(level::CORDONS)) {
            directories.sort_unstable();
            directories.dedup();
            if state.kafka().and_then(|it| it.cordoned_directories(broker.broker_id))
                != Some(&directories)
            {
                let change = Command::Cordon { broker, directories };
                self.write(change, WriteOptions::default()).await?;
            }
        }
        Ok(leader::kafka_heartbeat(self.node(), request, REQUEST_DEADLINE).await?)
    }

    /// Only renews the session. The broker leads until its process ends, so its partitions must not
    /// move during its shutdown.
    async fn diverged_heartbeat(
        &self,
        request: &HeartbeatRequest,
    ) -> Result<HeartbeatAnswer, ServiceError> {
        let mut plain = HeartbeatRequest::new(request.session());
        plain.metadata_offset = Some(RecordOffset::ZERO);
        let answer = leader::kafka_heartbeat(self.node(), plain, REQUEST_DEADLINE).await?;
        Ok(HeartbeatAnswer { should_shut_down: request.want_shut_down == Some(true), ..answer })
    }

    /// Checks that `broker` is a registered process of this history.
    pub(crate) async fn check_kafka_broker(&self, broker: Incarnation) -> Result<(), ServiceError> {
        let state = &self.read(Consistency::Linearizable).await?.state;
        state.preview(state.last_stamp(), &Command::FenceBroker(broker).into())?;
        Ok(check_history(state, broker)?)
    }
}

fn check_history(state: &State, broker: Incarnation) -> Result<(), Rejection> {
    if !is_from_lost_history(state, broker) {
        return Ok(());
    }
    let message = format!("broker {} registered before a restore or a recovery", broker.broker_id);
    Err(Rejection::new(RejectionCode::StaleBrokerEpoch, message))
}

/// The settings of the node's listener for Kafka's brokers that the service needs.
#[derive(Clone)]
pub(super) struct KafkaListener {
    cluster_id: Option<String>,
    level: Option<u16>,
}
