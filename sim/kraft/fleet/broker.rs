//! A simulated broker: it registers, sends heartbeats, follows the metadata, and leads and follows
//! partitions.
//!
//! It uses the library's own client, so the run also tests the client. Only the producers' records
//! are simulated. They are numbers in memory, and they survive a kill of the process, as data in a
//! page cache does.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use yakt_base::machine::Timestamp;
use yakt_cluster::env::{Env, Listener, rt};
use yakt_controller::api::{AlterPartitionRequest, RegisterBrokerRequest, Replicas};
use yakt_controller::client::{BrokerSession, Client, ClientError, Event, SessionState};
use yakt_metadata::{
    BrokerId, BrokerRef, ConfigResource, Record, RecordOffset, RegisterBrokerRecord, Uuid,
};
use yakt_sim_engine::record::hosts::http;
use yakt_sim_engine::world::env::SimEnv;
use yakt_sim_model::jobs::LISTS;

use super::log::{Entry, Log};
use super::partition::{Leading, Roles};
use super::polls::{Partitions, Polled};
use super::tap;
use super::wire::{self, Answer, Key, Request};
use crate::check::oracle::Belief;
use crate::jobs::is_held_back;

/// The session timeout of the brokers, in milliseconds.
pub(super) const SESSION_MILLIS: u32 = 3_000;

/// The config `min.insync.replicas` of every broker.
const ISR_MIN: usize = 2;

/// Pause between two rounds of fetches.
const FETCH_PAUSE: Duration = Duration::from_millis(50);

/// Longest time that a leader holds a fetch when it has no new records: Kafka's default of
/// `replica.fetch.wait.max.ms`. Unlike in Kafka, the delayed answer stays empty. The follower gets
/// the new records with its next fetch.
const FETCH_WAIT_MAX: Duration = Duration::from_millis(500);

/// Pause between two checks of the ISRs.
const ISR_PAUSE: Duration = Duration::from_millis(250);

/// Pause between two checks whether a record is committed.
const COMMIT_PAUSE: Duration = Duration::from_millis(10);

/// Pause before a failed registration or poll is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The host of a broker.
pub(super) fn host(id: u32) -> String {
    format!("b{id}")
}

fn addr(id: u32) -> String {
    format!("b{id}:9092")
}

/// The broker state that survives a restart. It also holds some facts about the current process,
/// which the checkers read.
#[derive(Debug, Default)]
pub(super) struct Disk {
    /// The id of the log directory. Another disk has another id.
    pub(super) directory: Uuid,
    /// The logs.
    pub(super) logs: BTreeMap<Key, Log>,
    /// The registration of the process.
    pub(super) registration: Option<Uuid>,
    /// Whether the process believes that the broker is active, and may lead partitions.
    pub(super) is_active: bool,
    /// The partitions as the process knows them from the metadata.
    pub(super) partitions: Partitions,
    /// Whether the broker polls for diffs. Otherwise, it watches the records.
    pub(super) is_poller: bool,
    /// The offset of each answer to a poll, and the partitions after that answer.
    pub(super) copies: Vec<(Timestamp, Partitions)>,
    /// Every record that was ever below this broker's high watermark, with its offset.
    pub(super) committed: BTreeSet<(Key, usize, Entry)>,
    /// The registrations that ended with a controlled shutdown.
    pub(super) shut_down: Vec<Uuid>,
    /// The first violation that any process of this broker detected.
    pub(super) complaint: Option<String>,
}

impl Disk {
    /// Prepares the disk for the next process.
    pub(super) fn begin_process(&mut self) {
        self.registration = None;
        self.is_active = false;
        self.partitions.clear();
    }

    /// Replaces the disk by an empty one. Returns the id of the lost log directory.
    pub(super) fn lose(&mut self, directory: Uuid) -> Uuid {
        self.logs.clear();
        std::mem::replace(&mut self.directory, directory)
    }

    /// Remembers the records of a partition that are below `high_watermark`.
    fn note_committed(&mut self, key: Key, high_watermark: usize) {
        let Some(log) = self.logs.get(&key) else { return };
        for offset in (0..high_watermark.min(log.end())).rev() {
            // If an earlier call noted this record, it also noted all records before it.
            if log.get(offset).is_some_and(|entry| !self.committed.insert((key, offset, entry))) {
                return;
            }
        }
    }

    fn complain(&mut self, what: impl FnOnce() -> String) {
        self.complaint.get_or_insert_with(what);
    }
}

/// A process of a broker.
pub(super) struct Broker {
    id: u32,
    env: SimEnv,
    client: Client<SimEnv>,
    disk: Arc<Mutex<Disk>>,
    state: Mutex<Memory>,
    /// Wakes the waiting fetches after a producer has appended a record.
    appended: Notify,
}

#[derive(Default)]
struct Memory {
    /// The registration. `None` before the first one.
    uuid: Option<Uuid>,
    /// The offset after the last metadata record that the broker has applied.
    applied: RecordOffset,
    /// The largest value that `applied` has had. At the beginning of a snapshot, `applied` is 0.
    reached: RecordOffset,
    /// The ids of the registered brokers.
    brokers: BTreeMap<Uuid, u32>,
    /// The id of the latest topic with each name.
    topics: BTreeMap<ConfigResource, Uuid>,
    /// The throttled followers of each topic.
    throttled: BTreeMap<Uuid, String>,
    roles: Roles,
    /// The partition and the leader epoch of each fetch that waits for its answer.
    fetching: BTreeSet<(Key, u32)>,
}

/// Runs broker `id` until it has shut down. When `stops` becomes true, the broker begins its
/// shutdown.
pub(super) async fn run(
    env: SimEnv,
    id: u32,
    nodes: u64,
    disk: Arc<Mutex<Disk>>,
    stops: watch::Receiver<bool>,
) {
    let client = Client::new(env.clone(), (1..=nodes).map(http));
    let broker = Arc::new(Broker {
        id,
        env,
        client,
        disk,
        state: Mutex::default(),
        appended: Notify::new(),
    });
    rt::detach::<SimEnv>(Arc::clone(&broker).serve());
    let is_poller = broker.disk.lock().is_poller;
    if is_poller {
        rt::detach::<SimEnv>(Arc::clone(&broker).poll_metadata());
    } else {
        rt::detach::<SimEnv>(Arc::clone(&broker).watch_metadata());
    }
    rt::detach::<SimEnv>(Arc::clone(&broker).replicate());
    loop {
        // A diff has no record offset, so a poller cannot report its progress.
        let applied = (!is_poller).then(|| broker.state.lock().applied);
        let begun = BrokerSession::begin(broker.client.clone(), broker.request(), applied).await;
        let Ok(mut session) = begun else {
            rt::sleep::<SimEnv>(RETRY_PAUSE).await;
            continue;
        };
        let uuid = session.record().fields.uuid;
        broker.state.lock().uuid = Some(uuid);
        broker.disk.lock().registration = Some(uuid);
        let ended = broker.live(&mut session, stops.clone()).await;
        broker.step_down();
        if ended == SessionState::ShutDown {
            broker.disk.lock().shut_down.push(uuid);
            return;
        }
    }
}

impl Broker {
    fn request(&self) -> RegisterBrokerRequest {
        let id = BrokerId::try_from(self.id).expect("a small number");
        let host = host(self.id).parse().expect("a host name");
        let mut request = RegisterBrokerRequest::new(id, host, "9092".parse().expect("a port"));
        request.session_timeout_ms = Some(SESSION_MILLIS.try_into().expect("a legal timeout"));
        request.log_dirs = Some(vec![self.disk.lock().directory]);
        request
    }

    /// Maintains ISRs and reports progress until the session ends. Returns the session's final
    /// state.
    async fn live(
        &self,
        session: &mut BrokerSession,
        mut stops: watch::Receiver<bool>,
    ) -> SessionState {
        loop {
            let state = session.state();
            self.note(state, session);
            if state.is_over() {
                return state;
            }
            if *stops.borrow_and_update() {
                return session.shut_down().await;
            }
            // A shutdown interrupts the ISR changes below, because a node might never answer them.
            let work = async {
                // Keep reporting the applied offset while the changes are pending, because another
                // broker's shutdown may be waiting for that report. (Found by simulation: fleet,
                // seed 122600001727.)
                let mut changes = Box::pin(self.change_isrs(session));
                while rt::timeout::<SimEnv, _>(ISR_PAUSE, &mut changes).await.is_none() {
                    self.note(session.state(), session);
                }
                rt::sleep::<SimEnv>(ISR_PAUSE).await;
            };
            rt::race::<SimEnv, _, _>(Box::pin(work), Box::pin(stops.changed())).await;
        }
    }

    /// Notes the state of the session, and reports the progress of this broker.
    fn note(&self, state: SessionState, session: &BrokerSession) {
        let Memory { applied, reached, .. } = *self.state.lock();
        let mut disk = self.disk.lock();
        if !disk.is_poller {
            session.report_applied(applied);
        }
        let is_active = matches!(state, SessionState::Active | SessionState::ShuttingDown);
        let RegisterBrokerRecord { uuid, broker_epoch: epoch, .. } = session.record().fields;
        match state {
            SessionState::Active => tap::believe(Belief::Active(uuid)),
            SessionState::Replaced => tap::believe(Belief::Replaced(uuid)),
            _ => {}
        }
        if is_active && !disk.is_active && !disk.is_poller && reached <= epoch {
            disk.complain(|| {
                let id = self.id;
                format!("sessions: broker {id} with the epoch {epoch} is active at {reached}")
            });
        }
        disk.is_active = is_active;
    }

    fn step_down(&self) {
        self.disk.lock().is_active = false;
        self.state.lock().roles.leading.clear();
    }

    /// Applies the records of the metadata. Never returns.
    async fn watch_metadata(self: Arc<Self>) {
        let mut watch = self.client.watch(RecordOffset::ZERO, "");
        loop {
            let next = watch.offset();
            // The stream ends only if a node refuses the request, which is a bug.
            match watch.next().await.expect("a watch is never refused") {
                Event::Batch { offset, records, .. } => {
                    if offset != next {
                        let what = || format!("watch: the batch at {offset} came after {next}");
                        self.disk.lock().complain(what);
                    }
                    // After an incomplete snapshot, the node may send all records again.
                    let is_repeated = offset < self.state.lock().reached;
                    for record in &records {
                        self.apply(record, is_repeated);
                    }
                }
                Event::Objects(records) => {
                    for record in &records {
                        self.apply(record, false);
                    }
                }
                Event::Snapshot => self.disk.lock().partitions.clear(),
                Event::Ready => self.resign_from_deleted(),
                _ => {}
            }
            let mut state = self.state.lock();
            state.applied = watch.offset();
            state.reached = state.reached.max(state.applied);
        }
    }

    /// Applies a snapshot of the metadata, and then diffs. Never returns.
    async fn poll_metadata(self: Arc<Self>) {
        let (mut path, mut previous) = (Polled::FIRST_PATH.to_owned(), Timestamp::default());
        loop {
            let polled = match self.client.get::<Polled>(&path).await {
                Ok(polled) => polled,
                Err(error) => {
                    // The client has retried all transient errors. Any other error is a bug.
                    if !matches!(error, ClientError::NoAnswer(_)) {
                        self.disk.lock().complain(|| format!("polls: GET {path} failed: {error}"));
                    }
                    rt::sleep::<SimEnv>(RETRY_PAUSE).await;
                    continue;
                }
            };
            polled.delete_from(&mut self.disk.lock().partitions);
            polled.records().for_each(|record| self.apply(record, false));
            self.resign_from_deleted();
            let disk = &mut *self.disk.lock();
            if let Err(what) = polled.check_new(previous) {
                disk.complain(|| what);
            }
            disk.copies.push((polled.offset, disk.partitions.clone()));
            (path, previous) = (polled.next_path(), polled.offset);
        }
    }

    fn resign_from_deleted(&self) {
        let (mut state, disk) = (self.state.lock(), self.disk.lock());
        state.roles.leading.retain(|key, _| disk.partitions.contains_key(key));
    }

    /// Applies a record. A repeated record may name this broker as leader in an old epoch, so
    /// repeated records never change its leadership.
    fn apply(&self, record: &Record, is_repeated: bool) {
        let (mut state, mut disk) = (self.state.lock(), self.disk.lock());
        let (state, disk) = (&mut *state, &mut *disk);
        match record {
            Record::RegisterBroker(broker) => {
                state.brokers.insert(broker.fields.uuid, broker.fields.broker_id.get());
            }
            Record::Topic(topic) => {
                state
                    .topics
                    .insert(ConfigResource::Topic(topic.fields.name.clone()), topic.fields.uuid);
            }
            Record::Config(config) if config.fields.name.as_str() == LISTS[1] => {
                let list =
                    config.fields.value.as_ref().map(ToString::to_string).unwrap_or_default();
                state
                    .throttled
                    .extend(state.topics.get(&config.fields.resource).map(|id| (*id, list)));
            }
            Record::RemoveTopic(topic) => {
                let is_other = |key: &Key| key.0 != topic.fields.uuid;
                disk.partitions.retain(|key, _| is_other(key));
                state.roles.leading.retain(|key, _| is_other(key));
            }
            Record::Partition(partition) => {
                let partition = &partition.fields;
                let key = (partition.topic, partition.partition_id.get());
                disk.partitions.insert(key, partition.clone());
                if is_repeated {
                    return;
                }
                let leads = partition.leader.is_some() && partition.leader == state.uuid;
                let empty = Log::default();
                let log = disk.logs.get(&key).unwrap_or(&empty);
                if leads {
                    state.roles.lead(self.id, partition.clone(), ISR_MIN, log);
                } else {
                    state.roles.resign(key);
                }
            }
            _ => {}
        }
    }

    /// Requests any ISR changes needed for the partitions that this broker leads.
    async fn change_isrs(&self, session: &BrokerSession) {
        let incarnation = session.incarnation();
        let changes: Vec<_> = {
            let (mut state, disk) = (self.state.lock(), self.disk.lock());
            let wanted = state.roles.leading.iter_mut().filter_map(|(key, leading)| {
                let empty = Log::default();
                let isr = leading.wanted_isr(disk.logs.get(key).unwrap_or(&empty), |_| true)?;
                let member = |(id, uuid): (u32, Option<Uuid>)| match uuid {
                    Some(uuid) => BrokerRef::Uuid(uuid),
                    None => BrokerRef::Id(BrokerId::try_from(id).expect("a small number")),
                };
                let isr: Replicas = isr.into_iter().map(member).collect();
                Some(AlterPartitionRequest::new(incarnation, &leading.record, isr))
            });
            wanted.collect()
        };
        // Errors are ignored, because the next round retries with the latest metadata.
        drop(join_all(changes.iter().map(|change| self.client.alter_partition(change))).await);
    }

    /// Fetches records from the leaders of the partitions that this broker follows. Never returns.
    async fn replicate(self: Arc<Self>) {
        loop {
            rt::sleep::<SimEnv>(FETCH_PAUSE).await;
            let followed: Vec<_> = {
                let (state, disk) = (self.state.lock(), self.disk.lock());
                let Some(uuid) = state.uuid else { continue };
                let followed = disk.partitions.iter().filter_map(|(key, partition)| {
                    let leader = partition.leader.filter(|leader| *leader != uuid)?;
                    let is_in = |ids: &[BrokerId]| ids.iter().any(|id| id.get() == self.id);
                    let is_new = is_in(&partition.adding) && !is_in(&partition.isr);
                    let list = state.throttled.get(&key.0).filter(|_| is_new);
                    let fetches = is_in(&partition.replicas)
                        && !list.is_some_and(|it| is_held_back(it, key.1, self.id));
                    let leader = *state.brokers.get(&leader).filter(|_| fetches)?;
                    Some((*key, leader, partition.leader_epoch.get(), uuid))
                });
                followed.collect()
            };
            for (key, leader, epoch, uuid) in followed {
                if self.state.lock().fetching.insert((key, epoch)) {
                    rt::detach::<SimEnv>(Arc::clone(&self).fetch(key, leader, epoch, uuid));
                }
            }
        }
    }

    async fn fetch(self: Arc<Self>, key: Key, leader: u32, epoch: u32, uuid: Uuid) {
        let end = {
            let mut disk = self.disk.lock();
            let log = disk.logs.entry(key).or_default();
            log.epoch_end(log.last_epoch())
        };
        let request = Request::Fetch { key, replica: (self.id, uuid), epoch, end };
        let answer = wire::ask(&self.env, &addr(leader), &request).await;
        let (mut state, mut disk) = (self.state.lock(), self.disk.lock());
        state.fetching.remove(&(key, epoch));
        // The leader epoch may have changed while the fetch was in flight.
        let is_current =
            disk.partitions.get(&key).is_some_and(|now| now.leader_epoch.get() == epoch);
        let log = disk.logs.entry(key).or_default();
        if !is_current || log.end() != end.offset {
            return;
        }
        if let Some(committed) = answer.and_then(|answer| state.roles.follow(key, answer, log)) {
            disk.note_committed(key, committed);
        }
    }

    /// Answers other brokers and clients. Never returns.
    async fn serve(self: Arc<Self>) {
        let listener = self.env.listen(&addr(self.id)).await.expect("a free port");
        loop {
            let Ok((mut stream, _)) = listener.accept().await else { continue };
            let broker = Arc::clone(&self);
            rt::detach::<SimEnv>(async move {
                if let Ok(request) = wire::read(&mut stream).await {
                    let answer = broker.answer(request).await;
                    // An error means that the caller is gone.
                    drop(wire::write(&mut stream, &answer).await);
                }
            });
        }
    }

    async fn answer(&self, request: Request) -> Answer {
        let answer = match request {
            Request::Fetch { key, replica, epoch, end } => {
                self.lead(key, |leading, log| leading.fetched(replica, epoch, end, log))
            }
            Request::Consume { key, offset } => {
                self.lead(key, |leading, log| leading.consume(offset, log))
            }
            Request::Produce { key, value } => return self.produce(key, value).await,
        };
        let is_empty =
            matches!(&answer, Some(Answer::Records { entries, .. }) if entries.is_empty());
        if is_empty && matches!(request, Request::Fetch { .. }) {
            rt::timeout::<SimEnv, _>(FETCH_WAIT_MAX, self.appended.notified()).await;
        }
        answer.unwrap_or(Answer::Refused)
    }

    /// Calls `work` if this broker leads the partition.
    fn lead<T>(&self, key: Key, work: impl FnOnce(&mut Leading, &mut Log) -> T) -> Option<T> {
        let (mut state, mut disk) = (self.state.lock(), self.disk.lock());
        let leading = state.roles.leading.get_mut(&key).filter(|_| disk.is_active)?;
        let done = work(leading, disk.logs.entry(key).or_default());
        disk.note_committed(key, leading.committed);
        Some(done)
    }

    /// Appends a record, and waits until it is committed (`acks=all`).
    async fn produce(&self, key: Key, value: u64) -> Answer {
        let append = |leading: &mut Leading, log: &mut Log| {
            let offset = leading.append(value, log)?;
            Some((offset, leading.record.leader_epoch))
        };
        let Some(Some((offset, epoch))) = self.lead(key, append) else { return Answer::Refused };
        self.appended.notify_waiters();
        let is_committed =
            |leading: &mut Leading, _: &mut Log| leading.has_committed(offset, epoch.get());
        while let Some(Some(committed)) = self.lead(key, is_committed) {
            if committed {
                return Answer::Appended { offset, epoch: epoch.get() };
            }
            rt::sleep::<SimEnv>(COMMIT_PAUSE).await;
        }
        Answer::Unknown
    }
}
