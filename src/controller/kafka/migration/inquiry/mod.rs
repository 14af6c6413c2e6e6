//! The leader reads the settings of Kafka's controllers and brokers, and adopts the former.
//!
//! A check has little time, and a busy process may answer late. So the leader also asks in the
//! background, and an answer counts until its process restarts.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use parking_lot::Mutex;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::{REQUEST_DEADLINE, Term};
use yakt_metadata::{BrokerId, Command, Fallbacks, KafkaMode, Phase, State, Uuid};

use self::settings::Settings;
use super::calls::{KafkaQuorum, Peer};
use crate::kafka::items::each;
use crate::kafka::local::LocalController;
use crate::kafka::options::KafkaOptions;
use crate::kafka::protocol::admin::{ConfigQuery, DescribeConfigsRequest};
use crate::kafka::protocol::{code, resource};
use crate::service::preflight::SETTLING;

pub(super) mod settings;

/// Shortest time between the starts of two checks. Each connects to every controller and node, and a
/// follower that does not hear its leader repeats its question 50 times a second.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Pause between two looks at the state.
const INTERVAL: Duration = Duration::from_millis(250);

/// The longest wait for an answer in the background, and the first pause after a failure.
const PATIENCE: Duration = Duration::from_secs(5);

/// The pause doubles with each failure, up to this time.
const PAUSE_MAX: Duration = Duration::from_mins(5);

/// The settings with the addresses at which a broker looks for the leader, by precedence.
pub(super) const ADDRESS_LISTS: [&str; 2] =
    ["controller.quorum.bootstrap.servers", "controller.quorum.voters"];

/// Whether the nodes have controlled this cluster, so that brokers may have their addresses.
pub(super) fn has_led(state: &State) -> bool {
    state.kafka().is_some_and(|it| it.epochs.is_raised() || it.first_offset().get() > 0)
}

/// The settings of a process, or `None` if its authorizer denies them.
pub(super) type Answer = Result<Option<Settings>, String>;

/// A combined node is asked in both roles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Controller,
    Broker,
}

/// One process of Kafka.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Process {
    pub(super) id: BrokerId,
    pub(super) incarnation: Option<Uuid>,
    pub(super) addrs: Vec<String>,
    pub(super) role: Role,
}

/// The leader's memory for one term and phase. `I` is a monotonic clock's instant.
struct Memory<I> {
    begun: Option<((Term, u64), I)>,
    /// Each with its time, and the pause before a failure is repeated.
    answers: BTreeMap<Process, (Answer, I, Duration)>,
    /// The earliest start of the next check.
    next_check: Option<I>,
}

impl<I> Default for Memory<I> {
    fn default() -> Self {
        Self { begun: None, answers: BTreeMap::new(), next_check: None }
    }
}

/// Asks Kafka's processes for their settings, and keeps the answers.
pub(super) struct SettingsInquiry<E: Env> {
    local: Arc<LocalController<E>>,
    quorum: KafkaQuorum<E>,
    memory: Mutex<Memory<rt::Instant<E>>>,
}

impl<E: Env> SettingsInquiry<E> {
    pub(super) fn new(local: &Arc<LocalController<E>>) -> Self {
        Self { local: Arc::clone(local), quorum: KafkaQuorum::new(local), memory: Mutex::default() }
    }

    pub(super) async fn keep_inquiring(&self) -> Infallible {
        let adopting = async {
            loop {
                rt::sleep::<E>(INTERVAL).await;
                self.age();
                self.adopt_settings().await;
            }
        };
        let asking = async {
            loop {
                rt::sleep::<E>(INTERVAL).await;
                self.inquire(self.due_processes(), PATIENCE).await;
            }
        };
        let never: (Infallible, Infallible) = join(adopting, asking).await;
        never.0
    }

    /// The time for which this node has led in the present phase.
    pub(super) fn age(&self) -> Duration {
        let (node, now) = (self.local.node(), rt::now::<E>());
        let turn = node.image().and_then(|it| match it.state.phase() {
            // A switch without progress keeps claiming new epochs, each in a new turn.
            Phase::Sealing(_) | Phase::Returning(_) => Some(u64::MAX),
            _ => Some(it.state.kafka()?.succession.turn),
        });
        let (key, mut inquiry) = (node.leading_term().zip(turn), self.memory.lock());
        if inquiry.begun.map(|it| it.0) != key {
            *inquiry = Memory { begun: key.map(|key| (key, now)), ..Memory::default() };
        }
        inquiry.begun.map_or(Duration::ZERO, |it| now - it.1)
    }

    /// Whether every running process of Kafka has had the time to find this leader.
    pub(super) fn has_settled(&self) -> bool {
        self.age() >= SETTLING
    }

    /// The voters of a shadow, and the brokers of a cluster that has led beside Kafka's controllers.
    pub(super) fn processes(&self, state: &State) -> Vec<Process> {
        let has_controllers = |it: &&KafkaMode| {
            !it.succession.voters.is_empty() || it.registered_controllers().next().is_some()
        };
        let Some(kafka) = state.kafka().filter(has_controllers) else {
            return Vec::new();
        };
        let voters = kafka.succession.voters.iter().map(|voter| Process {
            id: voter.id,
            incarnation: kafka
                .registered_controllers()
                .find(|it| it.id == voter.id)
                .map(|it| it.incarnation),
            addrs: vec![voter.addr()],
            role: Role::Controller,
        });
        // The password for the controllers is not for the brokers' listeners.
        let protocols = self.local.admission().protocols;
        let protocol = protocols.first().filter(|it| !it.has_sasl()).map(ToString::to_string);
        let brokers = state.brokers().map(|it| &it.fields).map(|broker| {
            let usable = broker.listeners.iter().filter(|it| {
                broker.is_active() && Some(it.security_protocol.as_str()) == protocol.as_deref()
            });
            let addrs = usable.map(|it| it.host.with_port(it.port)).collect();
            Process {
                id: broker.broker_id,
                incarnation: Some(broker.uuid),
                addrs,
                role: Role::Broker,
            }
        });
        let brokers = brokers.filter(|it| !it.addrs.is_empty());
        match state.phase() {
            Phase::Shadow => voters.chain(brokers.filter(|_| has_led(state))).collect(),
            Phase::Leading => brokers.collect(),
            _ => Vec::new(),
        }
    }

    fn due_processes(&self) -> Vec<Process> {
        let node = self.local.node();
        let view = node.leading_term().and_then(|_| node.image());
        let mut all = view.map(|it| self.processes(&it.state)).unwrap_or_default();
        all.sort();
        let answers = &mut self.memory.lock().answers;
        answers.retain(|it, _| all.binary_search(it).is_ok());
        all.retain(|it| {
            answers
                .get(it)
                .is_none_or(|(answer, at, pause)| answer.is_err() && rt::now::<E>() - *at >= *pause)
        });
        all
    }

    /// Asks all `processes`, each for at most `limit`.
    pub(super) async fn inquire(&self, processes: Vec<Process>, limit: Duration) {
        let asking = each(processes, |process: Process| async move {
            let answer = self.settings_of(&process, limit).await;
            let answers = &mut self.memory.lock().answers;
            let before = answers.get(&process);
            if answer.is_ok() || before.is_none_or(|it| it.0.is_err()) {
                let pause = before.map_or(PATIENCE, |it| (2 * it.2).min(PAUSE_MAX));
                answers.insert(process, (answer, rt::now::<E>(), pause));
            }
        });
        asking.await;
    }

    pub(super) async fn settings_of(&self, process: &Process, limit: Duration) -> Answer {
        let keys = (process.role == Role::Broker).then(|| ADDRESS_LISTS.map(str::to_owned).into());
        let resources =
            vec![ConfigQuery { kind: resource::BROKER, name: process.id.to_string(), keys }];
        let request =
            DescribeConfigsRequest { resources, wants_synonyms: true, wants_documentation: false };
        let asking = async {
            let mut failure = String::new();
            for addr in &process.addrs {
                let answer = Peer::new(&self.quorum, addr.clone()).call(&request, 4).await;
                failure = match answer.map(|mut it| it.resources.pop()) {
                    Ok(Some(it)) if it.error == code::NONE => {
                        return Ok(Some(Settings::described(it.configs)));
                    }
                    Ok(Some(it)) if it.error == code::CLUSTER_AUTHORIZATION_FAILED => {
                        return Ok(None);
                    }
                    Ok(_) => {
                        format!("{addr} does not show the settings of the id {}", process.id)
                    }
                    Err(error) => error,
                };
            }
            Err(failure)
        };
        let late = || format!("{} did not answer within {limit:?}", process.addrs.join(","));
        rt::timeout::<E, _>(limit, Box::pin(asking)).await.ok_or_else(late)?
    }

    /// The answers of the present [`processes`](Self::processes) with this `role`.
    pub(super) fn answers(&self, state: &State, role: Role) -> BTreeMap<BrokerId, Answer> {
        let (processes, inquiry) = (self.processes(state), self.memory.lock());
        processes
            .iter()
            .filter(|it| it.role == role)
            .filter_map(|it| Some((it.id, inquiry.answers.get(it)?.0.clone())))
            .collect()
    }

    /// As in Kafka, the settings of the active controller count.
    fn fallbacks(&self, state: &State) -> Fallbacks {
        let mut given = Fallbacks::choose(&self.local.options().properties).0;
        // A slip in the file must not reset a setting, such as the one that protects topics.
        let stored = state.fallbacks().given.clone().into_iter();
        given.extend(stored.filter(|(name, _)| self.local.options().malformed.contains_key(name)));
        let timeout = self.local.options().session_timeout;
        if given.contains_key(Fallbacks::SESSION)
            || (state.has_inherited() && timeout != KafkaOptions::new("").session_timeout)
        {
            given.insert(Fallbacks::SESSION.to_owned(), u32::from(timeout).to_string());
        }
        let leader = state
            .kafka()
            .filter(|_| state.phase() == Phase::Shadow)
            .and_then(|it| it.succession.leader);
        let shown =
            leader.and_then(|(id, _)| self.answers(state, Role::Controller).remove(&id)?.ok()?);
        let adopted = shown
            .map_or_else(|| state.fallbacks().adopted.clone(), |it| Fallbacks::choose(&it.own).0);
        Fallbacks { given, adopted }
    }

    /// Stores the fallbacks if they have changed. Returns whether the state has them now.
    pub(super) async fn adopt_settings(&self) -> bool {
        let node = self.local.node();
        let Some((term, view)) = node.leading_term().zip(node.image()) else { return false };
        let fallbacks = self.fallbacks(&view.state);
        if fallbacks == *view.state.fallbacks() {
            return true;
        }
        drop(view);
        let change = Command::NoteSettings(fallbacks);
        matches!(node.propose_in(term, &change.into(), REQUEST_DEADLINE).await, Ok(Ok(_)))
    }

    /// The wait before the next check may begin. `None` if it would exceed `wait_max`.
    pub(super) fn book_check(&self, wait_max: Duration) -> Option<Duration> {
        let (mut inquiry, now) = (self.memory.lock(), rt::now::<E>());
        let start = inquiry.next_check.map_or(now, |next| next.max(now));
        (start - now <= wait_max).then(|| {
            inquiry.next_check = Some(start + CHECK_INTERVAL);
            start - now
        })
    }
}
