//! The requests about a broker's registration, session, directories and producer ids.

use std::sync::Arc;

use yakt_cluster::env::{Env, rt};
use yakt_metadata::{
    AllocateProducerIds, BrokerId, BrokerRef, Command, Incarnation, KafkaMode, PartitionId, Record,
    RecordOffset, RegisterBroker, ReplicaDirectory, Reply, Session, SessionTimeout, State,
    UnregisterBroker, Uuid,
};

use self::expiries::Expiries;
use self::lags::Lags;
use super::access::AccessControl;
use super::fault::{Fault, verdict};
use super::local::{LocalController, Trouble};
use super::migration::ReaderGate;
use super::number::{checked, incarnation, long, offset};
use super::protocol::admin::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use super::protocol::brokers::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse, AssignReplicasToDirsRequest,
    AssignReplicasToDirsResponse, BrokerHeartbeatRequest, BrokerHeartbeatResponse,
    BrokerRegistrationRequest, BrokerRegistrationResponse, DirectoryResult, DirectoryResults,
    DirectoryTopicResults,
};
use super::protocol::code;
use super::protocol::security::acl;
use super::reach::Reachability;
use super::readers::Readers;
use super::registration::{feature, invalid, listener};
use super::session::Call;
use crate::api::HeartbeatRequest;

mod controllers;
mod expiries;
mod isr;
mod laggards;
mod lags;

/// Largest number of replicas in one command. A broker sends up to 2,250 in one request.
const ASSIGNED_MAX: usize = 2_500;

/// The command for `request`. The broker's address is that of its first listener.
fn registration(
    request: BrokerRegistrationRequest,
    timeout: SessionTimeout,
) -> Result<RegisterBroker, Fault> {
    if request.is_migrating {
        return Err(Fault::new(code::BROKER_ID_NOT_REGISTERED, "ZooKeeper brokers cannot migrate"));
    }
    let listeners: Vec<_> = request.listeners.iter().map(listener).collect::<Result<_, _>>()?;
    let first = listeners.first().ok_or_else(|| invalid("a broker needs a listener"))?.clone();
    let features = request.features.iter().map(feature).collect::<Result<_, _>>()?;
    Ok(RegisterBroker {
        uuid: request.incarnation,
        broker_id: checked(request.broker_id).ok_or_else(|| invalid("its id is negative"))?,
        host: first.host,
        port: first.port,
        security_protocol: first.security_protocol,
        rack_id: request.rack.unwrap_or_default().parse().map_err(invalid)?,
        session: Some(Session {
            timeout,
            listeners,
            log_dirs: request.log_dirs,
            features,
            replaces: None,
        }),
    })
}

/// The partition of which `broker` has a replica, or Kafka's error code.
fn replica(state: &State, broker: BrokerId, topic: Uuid, index: i32) -> Result<PartitionId, i16> {
    state.topic(&topic).ok_or(code::UNKNOWN_TOPIC_ID)?;
    let partition = checked(index).and_then(|id| state.partition(&topic, id));
    let partition = partition.ok_or(code::UNKNOWN_TOPIC_OR_PARTITION)?.fields;
    let is_replica = partition.replicas.contains(&broker);
    is_replica.then_some(partition.partition_id).ok_or(code::NOT_LEADER_OR_FOLLOWER)
}

fn unexpected() -> Fault {
    Fault::new(code::UNKNOWN_SERVER_ERROR, "the answer is of another kind")
}

/// The handlers of the requests that Kafka's servers send about themselves.
pub(super) struct BrokerRequests<E: Env> {
    local: Arc<LocalController<E>>,
    access: AccessControl<E>,
    readers: Arc<Readers<E>>,
    reach: Arc<Reachability<E>>,
    gate: ReaderGate<E>,
    expiries: Expiries<E>,
    lags: Arc<Lags<rt::Instant<E>>>,
}

impl<E: Env> BrokerRequests<E> {
    pub(super) fn new(
        local: &Arc<LocalController<E>>,
        readers: Arc<Readers<E>>,
        reach: Arc<Reachability<E>>,
        gate: ReaderGate<E>,
    ) -> Self {
        Self {
            local: Arc::clone(local),
            access: AccessControl::new(local),
            readers,
            reach,
            gate,
            expiries: Arc::default(),
            lags: Arc::default(),
        }
    }

    pub(super) async fn register(
        &self,
        request: BrokerRegistrationRequest,
        call: &Call<'_>,
    ) -> BrokerRegistrationResponse {
        let id = request.broker_id;
        let registered = async {
            self.access.lead_for(call, acl::CLUSTER_ACTION)?;
            if self.local.is_foreign(id, Some(&request.cluster_id)) {
                return Err(Fault::new(code::INCONSISTENT_CLUSTER_ID, "it has another cluster id"));
            }
            self.gate.note_sealed(id);
            self.reach.note_contact(id);
            let previous_epoch = offset(request.previous_epoch);
            let timeout = self.local.lead()?.state.fallbacks().session_timeout();
            let broker =
                registration(request, timeout.unwrap_or(self.local.options().session_timeout))?;
            match self.local.service().register_kafka_broker(broker, previous_epoch).await? {
                Reply::Record(Record::RegisterBroker(broker)) => {
                    Ok(long(broker.fields.broker_epoch))
                }
                _ => Err(unexpected()),
            }
        };
        match registered.await {
            Ok(broker_epoch) => {
                self.local.rebuffs().forget(id);
                tracing::info!(broker = id, broker_epoch, "registered a Kafka broker");
                BrokerRegistrationResponse { broker_epoch, ..Default::default() }
            }
            Err(fault) => {
                // The answer has no room for the reason.
                if !fault.is_transient() {
                    let text = format_args!("refused to register broker {id}: {}", fault.message);
                    self.local.warn(Trouble::Registration, text);
                    self.local.note_refused_broker(id, &fault.message);
                }
                BrokerRegistrationResponse { error: fault.code, ..Default::default() }
            }
        }
    }

    pub(super) async fn heartbeat(
        &self,
        request: BrokerHeartbeatRequest,
        call: &Call<'_>,
    ) -> BrokerHeartbeatResponse {
        let answered = async {
            self.access.lead_for(call, acl::CLUSTER_ACTION)?;
            self.gate.note_sealed(request.broker_id);
            self.reach.note_contact(request.broker_id);
            let mut beat =
                HeartbeatRequest::new(incarnation(request.broker_id, request.broker_epoch)?);
            // Kafka names the last applied offset, and the service the next one.
            let next = offset(request.last_offset).map_or(RecordOffset::ZERO, RecordOffset::next);
            beat.metadata_offset = Some(next);
            (beat.want_fence, beat.want_shut_down) =
                (Some(request.want_fence), Some(request.want_shut_down));
            let broker = beat.session();
            let answer = self
                .local
                .service()
                .kafka_heartbeat(beat, request.offline_dirs, request.cordoned_dirs)
                .await?;
            Box::pin(self.note_lag(broker, next)).await;
            Ok::<_, Fault>(answer)
        };
        match answered.await {
            Ok(answer) => {
                self.note_certificate(request.broker_id, call);
                self.recall_stray(request.broker_id).await;
                BrokerHeartbeatResponse {
                    is_caught_up: answer.is_caught_up,
                    is_fenced: answer.is_fenced,
                    should_shut_down: answer.should_shut_down,
                    ..Default::default()
                }
            }
            Err(fault) => {
                if fault.code == code::STALE_BROKER_EPOCH {
                    let id = request.broker_id;
                    let first = self.local.with_kafka(KafkaMode::first_offset);
                    let remedy = if offset(request.broker_epoch) < first {
                        "follow docs/kafka/restore.md"
                    } else {
                        "restart it"
                    };
                    let text =
                        format_args!("broker {id} runs, but its registration has ended; {remedy}");
                    self.local.warn(Trouble::Heartbeat, text);
                    self.local
                        .note_refused_broker(id, &format!("its registration has ended; {remedy}"));
                } else if fault.code == code::CLUSTER_AUTHORIZATION_FAILED {
                    self.local.note_refused_broker(request.broker_id, &fault.message);
                }
                BrokerHeartbeatResponse { error: fault.code, ..Default::default() }
            }
        }
    }

    pub(super) async fn unregister(
        &self,
        request: UnregisterBrokerRequest,
        call: &Call<'_>,
    ) -> UnregisterBrokerResponse {
        let id = request.broker_id;
        let unknown =
            || Fault::new(code::BROKER_ID_NOT_REGISTERED, format!("broker {id} is not registered"));
        let closed = async {
            self.access.lead_for(call, acl::ALTER)?;
            let broker = BrokerRef::Id(checked(id).ok_or_else(unknown)?);
            let change = Command::UnregisterBroker(UnregisterBroker { broker, epoch: None });
            let closed = self.local.write(change, false).await;
            closed.map_err(|it| if it.code == unknown().code { unknown() } else { it })?;
            tracing::info!(broker = id, "unregistered a Kafka broker");
            Ok(())
        };
        let (error, message) = verdict(&closed.await);
        UnregisterBrokerResponse { throttle_ms: 0, error, message }
    }

    pub(super) async fn allocate_producer_ids(
        &self,
        request: AllocateProducerIdsRequest,
        call: &Call<'_>,
    ) -> AllocateProducerIdsResponse {
        let allocated = async {
            let broker = self.sender(call, request.broker_id, request.broker_epoch).await?;
            let change = Command::AllocateProducerIds(AllocateProducerIds { broker });
            match self.local.write(change, false).await? {
                Reply::Record(Record::ProducerIdBlock(block)) => {
                    Ok((long(block.fields.first_producer_id), long(block.fields.next_producer_id)))
                }
                _ => Err(unexpected()),
            }
        };
        match allocated.await {
            Ok((first, next)) => {
                let count = i32::try_from(next - first).unwrap_or(i32::MAX);
                AllocateProducerIdsResponse { first, count, ..Default::default() }
            }
            Err(fault) => AllocateProducerIdsResponse { error: fault.code, ..Default::default() },
        }
    }

    /// The registered broker that sent a request.
    pub(super) async fn sender(
        &self,
        call: &Call<'_>,
        id: i32,
        epoch: i64,
    ) -> Result<Incarnation, Fault> {
        self.access.lead_for(call, acl::CLUSTER_ACTION)?;
        let broker = incarnation(id, epoch)?;
        self.local.service().check_kafka_broker(broker).await?;
        Ok(broker)
    }

    pub(super) async fn assign_directories(
        &self,
        request: AssignReplicasToDirsRequest,
        call: &Call<'_>,
    ) -> AssignReplicasToDirsResponse {
        match self.assigned(request, call).await {
            Ok(directories) => AssignReplicasToDirsResponse { directories, ..Default::default() },
            Err(fault) => AssignReplicasToDirsResponse { error: fault.code, ..Default::default() },
        }
    }

    async fn assigned(
        &self,
        request: AssignReplicasToDirsRequest,
        call: &Call<'_>,
    ) -> Result<Vec<DirectoryResults>, Fault> {
        let broker = self.sender(call, request.broker_id, request.broker_epoch).await?;
        let (view, mut replicas, mut results) = (self.local.lead()?, Vec::new(), Vec::new());
        for directory in request.directories {
            let topics = directory.topics.iter().map(|topic| {
                let partitions = topic.partitions.iter().map(|partition| {
                    let found = replica(&view.state, broker.broker_id, topic.id, partition.index);
                    replicas.extend(found.map(|partition_id| ReplicaDirectory {
                        topic: topic.id,
                        partition_id,
                        directory: directory.id,
                    }));
                    DirectoryResult {
                        index: partition.index,
                        error: found.err().unwrap_or(code::NONE),
                    }
                });
                DirectoryTopicResults { id: topic.id, partitions: partitions.collect() }
            });
            results.push(DirectoryResults { id: directory.id, topics: topics.collect() });
        }
        drop(view);
        for some in replicas.chunks(ASSIGNED_MAX) {
            self.local
                .write(Command::AssignDirectories { broker, replicas: some.to_vec() }, false)
                .await?;
        }
        Ok(results)
    }
}
