//! Executes the operations of a fleet's clients.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use yakt_base::machine::Timestamp;
use yakt_cluster::env::rt;
use yakt_controller::api::{
    AlterConfigsRequest, ConfigAlteration, ConfigOperationType, CreateTopicRequest,
    ElectLeadersRequest, ElectionType, PartitionName, ReassignPartitionRequest, Replicas,
};
use yakt_controller::client::{Client, ClientError};
use yakt_metadata::{
    BrokerId, ConfigResource, PartitionId, Record, RecordOffset, State, TopicName, Uuid,
};
use yakt_sim_engine::check::judge::machine;
use yakt_sim_engine::cluster::service::Pinned;
use yakt_sim_engine::load::operation::Operation;
use yakt_sim_engine::load::{self, Session};
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::hosts::{host, http};
use yakt_sim_engine::world::disk::CrashMode;
use yakt_sim_engine::world::env::SimEnv;

use super::plan::{Action, PARTITIONS, Planned, SCRATCH};
use super::wire::{self, Answer, Key, Request};
use super::{BROKERS, Fleet, Seen, Topic, broker, calls, disruptions, manners, tap};
use crate::check::oracle::Belief;

/// The number of replicas of each partition.
const REPLICAS: u32 = 3;

/// Longest time of a request to the nodes. A client whose host is cut off must not wait longer.
const LIMIT: Duration = Duration::from_secs(8);

/// How long an operator waits until enough brokers are active for a new topic.
const CREATE_LIMIT: Duration = Duration::from_secs(10);

/// Pause between two attempts to create a topic.
const CREATE_PAUSE: Duration = Duration::from_millis(100);

/// How long a tool follows a topic.
const WATCH_LIMIT: Duration = Duration::from_secs(2);

/// The values of `kinds` in the watches of tools.
const KINDS: [&str; 4] = [
    "PartitionRecord",
    "TopicRecord,RemoveTopicRecord,ConfigRecord",
    "RegisterBrokerRecord,RegistrationChangeBrokerRecord",
    "ConfigRecord,FeatureLevelRecord,ProducerIdsRecord,ProducerIdBlockRecord",
];

/// The config that operators change.
pub(super) const RETENTION: &str = "retention.ms";

/// One client.
pub(crate) struct Player {
    env: SimEnv,
    client: Client<SimEnv>,
    /// Sends requests that the library's client never sends.
    raw: load::client::Client,
    fleet: Arc<Fleet>,
}

pub(super) fn name(topic: u32) -> TopicName {
    format!("fleet-{topic}").parse().expect("a legal name")
}

impl Player {
    pub(crate) fn new(raw: load::client::Client, fleet: Arc<Fleet>) -> Self {
        let nodes = (1..=fleet.cluster.size()).map(http);
        let env = raw.env().clone();
        let client = Client::new(env.clone(), nodes).with_limit(LIMIT);

        Self { env, client, raw, fleet }
    }

    fn key(&self, topic: u32, partition: u32) -> Option<Key> {
        Some((self.fleet.topics.lock().get(&topic)?.uuid, partition))
    }

    /// Tries each broker in turn, and returns the first answer that is not a refusal.
    async fn ask(&self, request: &Request) -> Option<Answer> {
        for id in 1..=BROKERS {
            match wire::ask(&self.env, &format!("{}:9092", broker::host(id)), request).await {
                // An unanswered request may have taken effect, so a retry can duplicate a record.
                None | Some(Answer::Refused) => {}
                answer => return answer,
            }
        }
        None
    }

    async fn produce(&self, key: Key) {
        let value = self.fleet.next_value.fetch_add(1, Ordering::Relaxed);
        let answer = self.ask(&Request::Produce { key, value }).await;
        if let Some(Answer::Appended { offset, epoch }) = answer {
            self.fleet.seen.lock().push(Seen { key, offset, value, epoch });
        }
    }

    async fn consume(&self, key: Key) {
        let last = |fleet: &Fleet| {
            let seen = fleet.seen.lock();
            seen.iter().rev().find(|record| record.key == key).map(|record| record.offset)
        };
        let offset = last(&self.fleet).unwrap_or_default().saturating_sub(10);
        if let Some(Answer::Records { entries, .. }) =
            self.ask(&Request::Consume { key, offset }).await
        {
            let seen = (offset..).zip(entries).map(|(offset, entry)| Seen {
                key,
                offset,
                value: entry.value,
                epoch: entry.epoch,
            });
            self.fleet.seen.lock().extend(seen);
        }
    }

    /// Creates a topic. Tries again while too few brokers are active, as at the beginning of a run.
    async fn create(&self, request: &CreateTopicRequest) -> Result<Uuid, ClientError> {
        let deadline = rt::now::<SimEnv>() + CREATE_LIMIT;
        loop {
            match self.client.create_topic(request).await {
                Err(error)
                    if error.code() == Some("invalid_replication_factor")
                        && rt::now::<SimEnv>() < deadline =>
                {
                    rt::sleep::<SimEnv>(CREATE_PAUSE).await;
                }
                created => return Ok(created?.fields.uuid),
            }
        }
    }

    async fn operate(&self, action: Action) -> Result<(), ClientError> {
        match action {
            Action::Create { topic } => {
                if self.fleet.topics.lock().contains_key(&topic) {
                    return Ok(());
                }
                let mut request = CreateTopicRequest::new(name(topic));
                request.partitions = Some(PARTITIONS);
                request.replication_factor = Some(REPLICAS.try_into().expect("a small number"));
                let uuid = self.create(&request).await?;
                self.fleet.topics.lock().insert(topic, Topic { uuid, retention: None });
            }
            Action::Delete { topic } => {
                // From now on, no client expects the topic.
                let Some(known) = self.fleet.topics.lock().remove(&topic) else { return Ok(()) };
                self.client.delete_topic(&name(topic)).await?;
                self.fleet.deleted.lock().insert(known.uuid);
            }
            Action::Configure { topic, millis } => self.configure(topic, millis).await?,
            Action::Move { topic, partition, first } => {
                let Some((topic, partition)) = self.key(topic, partition) else { return Ok(()) };
                let brokers = (0..REPLICAS).map(|n| (first - 1 + n) % BROKERS + 1);
                let ids = brokers.map(|id| BrokerId::try_from(id).expect("a small number"));
                let partition_id = PartitionId::try_from(partition).expect("a small number");
                let replicas = Some(ids.collect::<Replicas>());
                let request = ReassignPartitionRequest { topic, partition_id, replicas };
                self.client.reassign_partition(&request).await?;
            }
            Action::Cancel { topic, partition } => {
                let Some((topic, partition)) = self.key(topic, partition) else { return Ok(()) };
                let partition_id = PartitionId::try_from(partition).expect("a small number");
                let request = ReassignPartitionRequest { topic, partition_id, replicas: None };
                self.client.reassign_partition(&request).await?;
            }
            Action::Elect { topic } => {
                let Some((topic, _)) = self.key(topic, 0) else { return Ok(()) };
                let partition = |number| PartitionName {
                    topic,
                    partition_id: PartitionId::try_from(number).expect("a small number"),
                };
                let request = ElectLeadersRequest {
                    election_type: ElectionType::Preferred,
                    partitions: (0..PARTITIONS).map(partition).collect(),
                };
                self.client.elect_leaders(&request).await?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Sets the retention time of a topic.
    async fn configure(&self, topic: u32, millis: u32) -> Result<(), ClientError> {
        if !self.fleet.topics.lock().contains_key(&topic) {
            return Ok(());
        }
        let value = millis.to_string();
        let config = ConfigAlteration {
            name: RETENTION.parse().expect("a config"),
            operation: ConfigOperationType::Set,
            value: Some(value.parse().expect("a short value")),
        };
        let resource = ConfigResource::Topic(name(topic));
        self.fleet.unknown.lock().insert(value.clone());
        self.client.alter_configs(&AlterConfigsRequest::new(resource, vec![config])).await?;
        self.fleet.unknown.lock().remove(&value);
        if let Some(topic) = self.fleet.topics.lock().get_mut(&topic) {
            topic.retention = Some(value);
        }
        Ok(())
    }

    /// Sends one of the [`calls`], and checks the answer.
    async fn call(&mut self, number: u32) {
        let call = {
            let Some(state) = self.fleet.cluster.latest_state() else { return };
            let state = machine::<State>(state.as_ref());
            let disrupts = self.fleet.is_mixed && number >> 31 == 1;
            let manner = (number >> 24) % 16;
            let mut calls = match manner {
                1 | 2 => manners::only_to_validate(state),
                _ if disrupts => disruptions::of(state),
                _ => calls::of(state),
            };
            let mut call = calls.swap_remove(number as usize % calls.len());
            match manner {
                1..=4 => manners::validate_only(&mut call.request),
                5 | 6 => manners::respell(&mut call.request),
                _ => {}
            }
            call
        };
        let node = u64::from(number >> 16) % self.fleet.cluster.size() + 1;
        let Ok(answer) = self.raw.send(&http(node), &call.request).await else { return };
        // The clients of `swarm` can make any refusal obsolete. The oracle still judges the answer.
        if let Err(what) = call.check(&answer)
            && !self.fleet.is_mixed
        {
            self.fleet.cluster.watch().report(Violation::safety(what));
        }
    }

    /// Watches a topic since some time. `number` selects the topic and the time.
    async fn watch(&self, number: u32) {
        let Some((topic, _)) = self.key(number, 0) else { return };
        let recent =
            self.fleet.cluster.latest_state().map_or(0.0, |state| state.last_stamp().seconds_f64());
        let since = match rt::random_uuid::<SimEnv>().as_bytes()[0] % 8 {
            0 => "0.5".to_owned(),
            1 => "0.5&allowGap=true".to_owned(),
            back => format!("{:.6}&fullIds=true", (recent - f64::from(back - 2)).max(0.0)),
        };
        let filter = format!("kinds=PartitionRecord&topicUUID={topic}&since={since}");
        let mut watch = self.client.watch(RecordOffset::ZERO, &filter);
        rt::timeout::<SimEnv, _>(WATCH_LIMIT, watch.next()).await;
    }

    /// Watches from a recent offset. `number` selects the offset, the filter and the node.
    async fn follow(&self, number: u32) {
        let [kinds, topic, back, node] = number.to_le_bytes().map(usize::from);
        let (offset, filter) = {
            let Some(state) = self.fleet.cluster.latest_state() else { return };
            let state = machine::<State>(state.as_ref());
            let batches = state.batches_from(state.offset_after(Timestamp::ZERO));
            let batches: Vec<_> = batches.into_iter().flatten().collect();
            let starts: Vec<_> = batches.iter().map(|batch| batch.offset).collect();
            let deleted = batches.iter().rev().filter_map(|batch| match batch.records().next() {
                Some(Record::RemoveTopic(removal)) => Some(removal.fields.uuid),
                _ => None,
            });
            let mut topics = deleted.take(2).chain(state.topics().map(|it| it.fields.uuid));
            let topic = topics.nth(topic % 10).map(|uuid| format!("topicUUID={uuid}"));
            let filter = KINDS.get(kinds % 6).map(|kinds| format!("kinds={kinds}"));
            // Outside Kafka mode, `complete` must change nothing.
            let complete = (kinds >= 224).then(|| "complete=true".to_owned());
            let filter: Vec<_> = filter.into_iter().chain(topic).chain(complete).collect();
            (starts.iter().rev().nth(back).copied().unwrap_or_default(), filter.join("&"))
        };
        let node = http(node as u64 % self.fleet.cluster.size() + 1);
        let mut watch = Client::new(self.env.clone(), [node]).watch(offset, &filter);
        rt::timeout::<SimEnv, _>(WATCH_LIMIT, async { while watch.next().await.is_ok() {} }).await;
    }

    /// Creates a topic that no other call names, and records what the client says about it.
    /// `number` selects the client's time limit, and whether it retries.
    async fn mark(&self, number: u32) {
        let serial = self.fleet.next_value.fetch_add(1, Ordering::Relaxed);
        let name = format!("{SCRATCH}mark-{serial}");
        let client = self.client.clone().with_limit(Duration::from_millis(1 << (number % 14)));
        let client = if number.is_multiple_of(3) { client.without_retries() } else { client };
        let request = CreateTopicRequest::new(name.parse().expect("a legal name"));
        match client.create_topic(&request).await {
            Ok(_) => tap::believe(Belief::Created(name)),
            Err(ClientError::Unknown(_)) => {}
            Err(_) => tap::believe(Belief::NotCreated(name)),
        }
    }

    /// Cuts a broker off from `others` for a while.
    async fn cut(&self, id: u32, others: impl Iterator<Item = String>, pause: Duration) {
        let others: Vec<_> = others.collect();
        self.fleet.cut(id, &others, true);
        rt::sleep::<SimEnv>(pause).await;
        self.fleet.cut(id, &others, false);
    }

    async fn disturb(&self, action: Action) {
        let (fleet, world) = (&self.fleet, self.fleet.cluster.world());
        let pause = Duration::from_millis;
        match action {
            Action::Kill { broker, millis } => {
                world.kill(&broker::host(broker));
                rt::sleep::<SimEnv>(pause(millis)).await;
                fleet.start(broker);
            }
            Action::LoseDisk { broker, millis } => {
                world.crash(&broker::host(broker), CrashMode::LoseUnsynced);
                fleet.lose_disk(broker);
                rt::sleep::<SimEnv>(pause(millis)).await;
                fleet.start(broker);
            }
            Action::Pause { broker, millis } => {
                world.pause(&broker::host(broker));
                rt::sleep::<SimEnv>(pause(millis)).await;
                world.resume(&broker::host(broker));
            }
            Action::CutFromNodes { broker, millis } => {
                let nodes = (1..=fleet.cluster.size()).map(host);
                self.cut(broker, nodes, pause(millis)).await;
            }
            Action::CutFromBrokers { broker, millis } => {
                let others = (1..=BROKERS).filter(|id| *id != broker).map(broker::host);
                self.cut(broker, others, pause(millis)).await;
            }
            Action::ShiftClock { broker, seconds } => {
                let clock = world.clock(&broker::host(broker));
                let by = Duration::from_secs(seconds.unsigned_abs().into());
                clock.correct();
                if seconds < 0 { clock.jump_back(by) } else { clock.jump_forward(by) }
            }
            Action::Stop { broker, millis } => {
                fleet.stops[(broker - 1) as usize].send_replace(true);
                rt::sleep::<SimEnv>(pause(millis)).await;
                // A broker that could not shut down in this time is killed, as operators do.
                world.kill(&broker::host(broker));
                fleet.start(broker);
            }
            _ => {}
        }
    }
}

impl Session for Player {
    fn play<'a>(&'a mut self, operation: &'a Operation) -> Pinned<'a, ()> {
        Box::pin(async move {
            let Planned { fleet: action } = operation.request();
            match action {
                Action::Produce { topic, partition } => {
                    if let Some(key) = self.key(topic, partition) {
                        self.produce(key).await;
                    }
                }
                Action::Consume { topic, partition } => {
                    if let Some(key) = self.key(topic, partition) {
                        self.consume(key).await;
                    }
                }
                Action::Create { .. }
                | Action::Delete { .. }
                | Action::Move { .. }
                | Action::Cancel { .. }
                | Action::Elect { .. }
                | Action::Configure { .. } => {
                    // Errors are expected during faults. The final checks verify the resulting
                    // state.
                    drop(self.operate(action).await);
                }
                Action::Call { number } => self.call(number).await,
                Action::Mark { number } => self.mark(number).await,
                Action::Follow { number } => self.follow(number).await,
                Action::Watch { topic } => self.watch(topic).await,
                _ => self.disturb(action).await,
            }
        })
    }
}
