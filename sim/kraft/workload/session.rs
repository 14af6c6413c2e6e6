//! One client. It executes its plan, and remembers the answers that it needs.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};
use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::cluster::service::Pinned;
use yakt_sim_engine::load::client::Client;
use yakt_sim_engine::load::operation;
use yakt_sim_engine::record::coverage::Site;
use yakt_sim_engine::record::exchanges::is_without_effect;
use yakt_sim_engine::record::hosts::http;
use yakt_sim_engine::record::request::{Answer, NoAnswer, Request};
use yakt_sim_engine::world::env::SimEnv;

use super::bad::{bad, misrouted, reuse, revive};
use super::plan::{Action, Form, Look, Operation};
use super::request::{self, Known, elsewhere, in_form, long_name};

/// Maximum number of attempts for a keyed write, which is a write with an idempotency key. All
/// attempts together take far less than the ten minutes for which the cluster remembers a key.
const KEYED_TRIES_MAX: usize = 8;

/// A keyed write is repeated only up to this age. Keys are remembered for ten minutes of cluster
/// time, and wrong clocks may move cluster time ahead by minutes.
const REPEAT_AGE_MAX: Duration = Duration::from_mins(1);

/// After this time, the cluster has certainly forgotten a write's key. Keys are remembered for ten
/// minutes of cluster time. The margin is necessary because cluster time does not advance without a
/// leader.
const FORGOTTEN_AGE_MIN: Duration = Duration::from_mins(14);

/// How far the offset of [`Form::Foreign`] is in the future, in seconds.
const FOREIGN_AHEAD_SECONDS: f64 = 3_600.0;

/// Number of requests of a bulk operation that are in progress at the same time.
const BULK_WIDTH: u32 = 24;

/// A state is large if its topic names have at least this many bytes.
const LARGE_BYTES: usize = 900_000;

/// Pause before a keyed write is sent again, at another node.
const RETRY_PAUSE: Duration = Duration::from_millis(25);

/// A keyed write that was answered.
struct Answered {
    request: Request,
    begun: rt::Instant<SimEnv>,
    /// Whether the cluster decided the write, and therefore remembers the key.
    is_remembered: bool,
}

pub(crate) struct Session {
    number: usize,
    client: Client,
    cluster: Cluster,
    serial: u64,
    /// The offset of the last poll of each kind, in seconds.
    offsets: [f64; 2],
    /// The history id of each of these offsets, if an answer contained it.
    histories: [Option<String>; 2],
    /// The UUID that the client has received for each topic.
    topics: BTreeMap<u32, String>,
    /// The last epoch that the client has received for each broker.
    epochs: BTreeMap<u32, u64>,
    /// The last internal UUID that the client has received for each broker.
    uuids: BTreeMap<u32, String>,
    answered: Vec<Answered>,
}

impl Session {
    pub(crate) fn new(number: usize, client: Client, cluster: Cluster) -> Self {
        Self {
            number,
            client,
            cluster,
            serial: 0,
            offsets: [0.0; 2],
            histories: [None, None],
            topics: BTreeMap::new(),
            epochs: BTreeMap::new(),
            uuids: BTreeMap::new(),
            answered: Vec::new(),
        }
    }

    async fn play_typed(&mut self, operation: &Operation) {
        let (mut action, mut forms) = (&operation.action, Vec::new());
        while let Action::Otherwise(form, same) = action {
            forms.push(*form);
            action = same;
        }
        self.ask(operation, action, &forms).await;
    }

    async fn ask(&mut self, operation: &Operation, action: &Action, forms: &[Form]) {
        let stale = if operation.stale { "?consistency=stale" } else { "" };
        match action {
            Action::ReadTopic(topic) => {
                let path = format!("/get_topic_by_name/t{topic}{stale}");
                let answer = self.read(operation.node, path, forms).await;
                self.note_topic(*topic, answer.as_ref());
            }
            Action::ReadBroker(broker) => {
                let name = Memory { session: self, by_uuid: is_by_uuid(forms) }.name(*broker);
                let path = format!("/get_broker_by_id/{name}{stale}");
                let answer = self.read(operation.node, path, forms).await;
                self.note_broker(*broker, answer.as_ref());
            }
            Action::ActiveBrokers => {
                self.read(operation.node, format!("/get_active_brokers{stale}"), forms).await;
            }
            Action::Poll { brokers, diff } => self.poll(operation, (*brokers, *diff), forms).await,
            Action::Repeat(back) => {
                if let Some(request) = self.recent(*back).map(|answered| answered.request.clone()) {
                    // An idempotency key is bound to the path and body, but not to the method. So
                    // the request still counts as a retry if only its method differs.
                    let is_other = forms.contains(&Form::Method);
                    let request = if is_other { in_form(request, Form::Method) } else { request };
                    self.send(operation.node, &request).await;
                }
            }
            Action::Reuse(back) => {
                let recent = self.recent(*back).filter(|answered| answered.is_remembered);
                if let Some(key) = recent.and_then(|answered| answered.request.key.clone()) {
                    self.send(operation.node, &reuse(key, *back)).await;
                }
            }
            Action::Misroute(back) => {
                let recent = self.recent(*back).filter(|answered| answered.is_remembered);
                if let Some(other) = recent.and_then(|answered| elsewhere(&answered.request)) {
                    self.send(operation.node, &misrouted(other)).await;
                }
            }
            Action::Revive => self.revive(operation.node).await,
            Action::Bulk { first, count } => self.bulk(operation.node, *first, *count).await,
            Action::Bad(number) => self.send(operation.node, &bad(*number)).await,
            Action::Look(look) => self.send(operation.node, &Request::get(path(*look))).await,
            action => self.change(operation, action, forms).await,
        }
    }

    /// Sends a write, and remembers its answer.
    async fn change(&mut self, operation: &Operation, action: &Action, forms: &[Form]) {
        let memory = Memory { session: self, by_uuid: is_by_uuid(forms) };
        let Some(request) = request::of(action, &memory) else { return };
        let request = forms.iter().fold(request, |request, form| in_form(request, *form));
        let answer = self.write(operation, request).await;
        match action {
            Action::CreateTopic(topic) => self.note_topic(*topic, answer.as_ref()),
            Action::RegisterBroker { broker, .. }
            | Action::UpdateBroker { broker, .. }
            | Action::Enlist { broker, .. }
            | Action::Alter { broker, .. } => {
                self.note_broker(*broker, answer.as_ref());
            }
            _ => {}
        }
    }

    fn note_topic(&mut self, topic: u32, answer: Option<&Answer>) {
        if let Some(uuid) = answer.and_then(|answer| answer.body["fields"]["topicUUID"].as_str()) {
            self.topics.insert(topic, uuid.to_owned());
        }
    }

    fn note_broker(&mut self, broker: u32, answer: Option<&Answer>) {
        let Some(answer) = answer else { return };
        let fields = &answer.body["fields"];
        if let Some(epoch) = fields["epoch"].as_u64() {
            self.epochs.insert(broker, epoch);
        }
        if let Some(uuid) = fields["internalUUID"].as_str() {
            self.uuids.insert(broker, uuid.to_owned());
        }
    }

    /// Sends a write. A keyed write is repeated at one node after the other until it is answered.
    async fn write(&mut self, operation: &Operation, request: Request) -> Option<Answer> {
        self.serial += 1;
        if !operation.keyed {
            return self.client.send(&http(operation.node), &request).await.ok();
        }
        let begun = rt::now::<SimEnv>();
        let request = request.keyed(format!("c{}-{}", self.number, self.serial));
        let mut node = operation.node;
        let mut unknown = false;
        for _ in 0..KEYED_TRIES_MAX {
            match self.client.send(&http(node), &request).await {
                Ok(answer) if answer.status.is_success() || answer.status.is_client_error() => {
                    if unknown {
                        self.cluster
                            .watch()
                            .coverage()
                            .reach(Site::KeyedRetry, answer.status.is_success());
                    }
                    let is_remembered = !is_without_effect(answer.status);
                    self.answered.push(Answered { request, begun, is_remembered });
                    return Some(answer);
                }
                Ok(_) | Err(NoAnswer::NotSent) => {}
                Err(NoAnswer::Lost) => unknown = true,
            }
            if operation.once {
                break;
            }
            rt::sleep::<SimEnv>(RETRY_PAUSE).await;
            node = self.next_node(node);
        }
        None
    }

    fn next_node(&self, node: NodeId) -> NodeId {
        node % self.cluster.size() + 1
    }

    async fn read(&mut self, node: NodeId, path: String, forms: &[Form]) -> Option<Answer> {
        let request = Request::get(path);
        let request = forms.iter().fold(request, |request, form| in_form(request, *form));
        self.client.send(&http(node), &request).await.ok()
    }

    /// Sends a new request with the first key that is certainly forgotten. The cluster must treat
    /// the request as a new change.
    async fn revive(&mut self, node: NodeId) {
        let is_old = |answered: &Answered| {
            answered.is_remembered && rt::now::<SimEnv>() - answered.begun > FORGOTTEN_AGE_MIN
        };
        let Some(place) = self.answered.iter().position(is_old) else { return };
        let Answered { request, .. } = self.answered.remove(place);
        let Some(key) = request.key else { return };
        let answer = self.client.send(&http(node), &revive(key)).await;
        let revived = answer.is_ok_and(|answer| answer.status.is_success());
        self.cluster.watch().coverage().reach(Site::KeyRevived, revived);
    }

    /// Creates many topics. [`BULK_WIDTH`] clients work at the same time.
    async fn bulk(&mut self, node: NodeId, first: u32, count: u16) {
        let owner = &self.client;
        let lanes = (0..BULK_WIDTH).map(|lane| {
            let exchanges = self.cluster.exchanges().clone();
            let mut client = Client::new(owner.env().clone()).noting(exchanges);
            let topics = (first..first + u32::from(count)).skip(lane as usize);
            let topics: Vec<_> = topics.step_by(BULK_WIDTH as usize).collect();
            async move {
                let mut bytes = 0;
                for topic in topics.into_iter().take_while(|_| !owner.should_stop()) {
                    let name = long_name(topic);
                    let length = name.len();
                    let request = Request::post("/create_topic", json!({ "name": name }));
                    let answer = client.send(&http(node), &request).await;
                    // A record is not much longer than its name.
                    bytes += if answer.is_ok_and(|it| it.status.is_success()) { length } else { 0 };
                }
                bytes
            }
        });
        let bytes: usize = join_all(lanes).await.into_iter().sum();
        self.cluster.watch().coverage().reach(Site::LargeState, bytes >= LARGE_BYTES);
    }

    /// Sends a request and ignores the answer. The exchange is still recorded for the checkers.
    async fn send(&mut self, node: NodeId, request: &Request) {
        drop(self.client.send(&http(node), request).await);
    }

    async fn poll(&mut self, operation: &Operation, (brokers, diff): (bool, bool), forms: &[Form]) {
        let (kind, name) = if brokers { (0, "broker_mgmt") } else { (1, "client_mgmt") };
        let mut query = Vec::new();
        if diff {
            query.push("mode=diff".to_owned());
            // The history id lets the node detect an offset from a diverged log, for example after
            // a restore from backup. A diff from that offset would be wrong.
            let history = self.histories[kind].as_ref();
            query.extend(history.map(|history| format!("history={history}")));
        }
        if operation.stale {
            query.push("consistency=stale".to_owned());
        }
        let ahead = if forms.contains(&Form::Foreign) { FOREIGN_AHEAD_SECONDS } else { 0.0 };
        let path = format!("/{name}/{}?{}", self.offsets[kind] + ahead, query.join("&"));
        let Some(answer) = self.read(operation.node, path, forms).await else { return };
        let Some(offset) = answer.body["offset"].as_f64() else { return };
        let complete = answer.body["snapshot"] == "complete";
        self.cluster
            .watch()
            .coverage()
            .reach(Site::CompletePoll, complete && self.offsets[kind] > 0.0);
        // A stale answer may have an older offset than the last answer. The client must keep the
        // later offset.
        if offset >= self.offsets[kind] {
            self.offsets[kind] = offset;
            self.histories[kind] = answer.body["history"].as_str().map(str::to_owned);
        }
    }

    /// An answered keyed write. `back` is 0 for the last one, 1 for the one before it, and so on.
    /// `None` if the cluster may have forgotten the key.
    fn recent(&self, back: u32) -> Option<&Answered> {
        let position = self.answered.len().checked_sub(back as usize + 1)?;
        let recent = |answered: &&Answered| rt::now::<SimEnv>() - answered.begun < REPEAT_AGE_MAX;
        self.answered.get(position).filter(recent)
    }
}

impl yakt_sim_engine::load::Session for Session {
    fn play<'a>(&'a mut self, operation: &'a operation::Operation) -> Pinned<'a, ()> {
        Box::pin(async move { self.play_typed(&operation.into()).await })
    }
}

/// The answers that a session remembers, and the way in which its requests refer to brokers.
struct Memory<'a> {
    session: &'a Session,
    by_uuid: bool,
}

fn is_by_uuid(forms: &[Form]) -> bool {
    forms.contains(&Form::Uuid) || forms.contains(&Form::InternalUuid)
}

impl Known for Memory<'_> {
    fn reference(&self, broker: u32) -> Value {
        let uuid = self.session.uuids.get(&broker).filter(|_| self.by_uuid);
        uuid.map_or_else(|| json!(broker), |uuid| json!(uuid))
    }

    fn name(&self, broker: u32) -> String {
        let uuid = self.session.uuids.get(&broker).filter(|_| self.by_uuid);
        uuid.cloned().unwrap_or_else(|| broker.to_string())
    }

    fn epoch(&self, broker: u32) -> Option<u64> {
        self.session.epochs.get(&broker).copied()
    }

    fn topic(&self, topic: u32) -> Option<String> {
        self.session.topics.get(&topic).cloned()
    }
}

const fn path(look: Look) -> &'static str {
    match look {
        Look::Cluster => "/cluster",
        Look::Healthy => "/healthz",
        Look::Ready => "/readyz",
        Look::Metrics => "/metrics",
        Look::Openapi => "/openapi.json",
    }
}
