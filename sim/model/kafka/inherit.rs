//! The model continues from records that it has not written: those of Kafka's controllers, or of an
//! import.
//!
//! It loads them from the nodes, because Kafka's records have no stamps and no former incarnations.
//! The caller must then compare [`Model::snapshot`] with the original records.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use yakt_controller::kafka::inspect::{self, Proposed};
use yakt_controller::kafka::protocol::batch::Batch;
use yakt_controller::kafka::protocol::records::{LogRecord, PartitionRecord};
use yakt_metadata::{
    Audience, Command, Finding, RegisterBroker, ResourceName, Session, SnapshotKind, State, Switch,
    Unrecorded,
};

use super::super::features::Feature;
use super::super::marks::FormerPlace;
use super::super::partitions::Partition;
use super::super::settings::Config;
use super::super::{Answer, Input, Model, micros};
use super::records::key;

#[derive(Clone, Debug, Default)]
pub(super) struct Heritage {
    /// Whether the nodes are a shadow, are frozen, or are in the middle of a switch.
    pub(super) is_passive: bool,
    pub(super) is_frozen: bool,
    /// The settings from the files of Kafka's controllers.
    pub(super) fallbacks: BTreeMap<String, String>,
}

/// The nodes' result of a command that the model does not predict.
#[derive(Debug)]
pub struct Inheritance {
    pub state: State,
    pub stamp: u64,
    pub answer: Answer,
}

fn field<T: serde::de::DeserializeOwned>(record: &Value, name: &str) -> T {
    serde_json::from_value(record["fields"][name].clone()).expect("a record has its fields")
}

impl Model {
    fn heritage(&self) -> Option<&Heritage> {
        self.kafka.as_ref()?.heritage.as_ref()
    }

    pub fn has_inherited(&self) -> bool {
        self.heritage().is_some()
    }

    pub fn is_passive(&self) -> bool {
        self.heritage().is_some_and(|it| it.is_passive)
    }

    pub(super) fn is_frozen(&self) -> bool {
        self.heritage().is_some_and(|it| it.is_frozen)
    }

    /// The kinds of problem that depend on the leader's contact with controllers and nodes.
    pub fn possible_problems(&self) -> &'static [&'static str] {
        match self.heritage() {
            Some(it) if it.is_passive && !it.is_frozen => {
                &["lagging_shadow", "silent_signpost", "unfinished_switch", "wrong_address"]
            }
            Some(_) => &[
                "foreign_log",
                "idle_signpost",
                "silent_signpost",
                "unproven_seal",
                "wrong_address",
            ],
            None if self.compares_logs() => &["wrong_address"],
            None => &[],
        }
    }

    pub(crate) fn fallback(&self, name: &str) -> Option<String> {
        self.heritage()?.fallbacks.get(name).cloned()
    }

    /// Passive nodes accept only the commands that take no offset.
    pub(crate) fn lacks_control_for(&self, content: &Proposed) -> bool {
        let is_note = matches!(
            content,
            Proposed::Plain(
                Command::NoteSilences(_)
                    | Command::NoteSnapshot(_)
                    | Command::NoteUnreached(_)
                    | Command::RaiseEpoch
                    | Command::NoteBroker(_, Finding::Called { .. })
                    | Command::SetElectionRule(_)
                    | Command::AlterGuardRails(_)
            )
        );
        (self.is_passive() && !is_note) || self.awaits_arrival(content)
    }

    /// Whether `content` needs [`inherit`](Self::inherit).
    pub fn is_switch(&self, content: &Proposed) -> bool {
        matches!(content, Proposed::Plain(Command::Switch { .. } | Command::NoteSettings(_)))
            || (self.is_passive()
                && matches!(content, Proposed::Plain(Command::Announce(_) | Command::Retire(_))))
    }

    pub fn inherit(&mut self, command: &Input, result: &Inheritance) -> Answer {
        self.once(command, |model| {
            model.now = result.stamp;
            if command.content == Proposed::Tick {
                model.start_from(&result.state);
            } else if result.answer.is_ok() || model.kafka.is_none() {
                model.switch(&command.content);
                model.load_objects(&result.state);
                model.load_snapshot(&result.state);
                if let Proposed::Plain(Command::Switch { step, .. }) = &command.content {
                    model.follow_arrivals(step);
                }
                if matches!(
                    command.content,
                    Proposed::Plain(Command::Switch { step: Switch::Lead, .. })
                ) {
                    model.doubt_users();
                    // Every inherited throttle is an operator's.
                    model.promises = None;
                }
            }
            result.answer.clone().map(|_| None)
        })
    }

    /// The rules for ISRs that Kafka's controllers can leave broken, and that a takeover restores.
    pub fn check_inherited_isrs(&self) -> Result<(), String> {
        for it in self.partitions.iter().filter(|_| self.compares_logs()) {
            let has_others = it.isr.len() > 1 || (self.keeps_elr() && !it.elr.is_empty());
            let is_gone = |id: &&u32| !self.is_active(**id) || !self.is_online(it, **id);
            if let Some(id) = it.isr.iter().find(is_gone).filter(|_| has_others) {
                return Err(format!("broker {id} cannot lead, but stays in the ISR of {it:?}"));
            }
        }
        Ok(())
    }

    fn switch(&mut self, content: &Proposed) {
        let own = self.kafka.get_or_insert_default().heritage.get_or_insert_default();
        match content {
            Proposed::Plain(Command::NoteSettings(it)) => {
                own.fallbacks = it.adopted.clone().into_iter().chain(it.given.clone()).collect();
            }
            Proposed::Plain(Command::Switch { step, .. }) => match step {
                Switch::Lead | Switch::Thaw => (own.is_passive, own.is_frozen) = (false, false),
                Switch::Shadow => (own.is_passive, own.is_frozen) = (true, false),
                Switch::Freeze(_) => (own.is_passive, own.is_frozen) = (true, true),
                Switch::Yield { .. } | Switch::Retreat { .. } | Switch::Release { .. } => {
                    (own.is_passive, own.is_frozen) = (true, false);
                    self.give_up_jobs();
                }
                Switch::Inherit { snapshot: Some(_), .. } => self.partitions.clear(),
                _ => {}
            },
            _ => {}
        }
    }

    /// Loads everything but the partitions, and the objects of Kafka mode.
    pub(in super::super) fn load_objects(&mut self, state: &State) {
        self.load_brokers(state);
        let rest = Unrecorded::of(state);
        self.load_stamped(state, &json!(rest.resets));
        self.load_marks(rest);
    }

    fn load_brokers(&mut self, state: &State) {
        self.brokers.clear();
        let mut all: Vec<_> = state.all_brokers().collect();
        all.sort_by_key(|it| (it.timestamp, it.fields.epoch));
        for (stamp, it) in all.into_iter().map(|it| (it.timestamp.micros(), it.fields.clone())) {
            let (listeners, log_dirs, features) = (it.listeners, it.log_dirs, it.features);
            let mut next = self.new_broker(&RegisterBroker {
                uuid: it.uuid,
                broker_id: it.broker_id,
                host: it.broker_host,
                port: it.broker_port,
                security_protocol: it.security_protocol,
                rack_id: it.rack_id,
                session: it.session_timeout_ms.map(|timeout| Session {
                    timeout,
                    listeners,
                    log_dirs,
                    features,
                    replaces: None,
                }),
            });
            (next.status, next.shuts_down) =
                (it.broker_status.to_string(), it.in_controlled_shutdown);
            (next.epoch, next.registered_at, next.stamp) =
                (it.epoch.get(), it.broker_epoch.get(), stamp);
            next.cordoned =
                state.kafka().and_then(|own| own.cordoned_directories(it.broker_id)).map(Vec::from);
            self.brokers.push(next);
        }
    }

    fn load_marks(&mut self, all: Unrecorded) {
        let place = |is_complete| match is_complete {
            None => FormerPlace::Behind,
            Some(false) => FormerPlace::LastLeader,
            Some(true) => FormerPlace::Complete,
        };
        self.marks = all.displaced.into_iter().map(|(replica, it)| (replica, place(it))).collect();
        self.rescue.witnesses = all.disputed.into_iter().collect();
        (self.rescue.diverged, self.losses) = (all.diverged.into_iter().collect(), all.losses);
    }

    fn load_stamped(&mut self, state: &State, resets: &Value) {
        let image = json!(state.image(SnapshotKind::Complete, Audience::Broker));
        let all = |name: &str| image[name].as_array().into_iter().flatten();
        let stamp = |it: &Value| micros(&it["timestamp"]).unwrap_or_default();
        (self.records, self.last_change) =
            (state.next_offset().get(), state.last_change().micros());
        self.changes = all("RegistrationChangeBrokerRecord").map(|it| it.clone().into()).collect();
        self.topics = all("TopicRecord")
            .map(|it| (field(it, "topicUUID"), field(it, "name"), stamp(it)))
            .collect();
        self.producers =
            all("ProducerIdsRecord").map(|it| (field(it, "producerId"), it.clone())).collect();
        self.block =
            all("ProducerIdBlockRecord").next().map(|it| (field(it, "nextProducerId"), it.clone()));
        let feature = |it| Feature {
            name: field(it, "name"),
            level: field(it, "featureLevel"),
            stamp: stamp(it),
        };
        self.features = all("FeatureLevelRecord").map(feature).collect();
        self.configs.clear();
        for it in all("ConfigRecord").chain(resets.as_array().into_iter().flatten()) {
            let owner = ResourceName {
                resource_type: field(it, "resourceType"),
                resource_name: field(it, "resourceName"),
            };
            let (resource, name) = (owner.try_into().expect("a legal owner"), field(it, "name"));
            self.configs.push(Config {
                resource,
                name,
                value: field(it, "value"),
                stamp: stamp(it),
            });
        }
    }

    pub(super) fn load_snapshot(&mut self, state: &State) {
        let (theirs, own) = (state.kafka().expect("Kafka mode is on"), self.mode());
        theirs.cluster_id_text().clone_into(&mut own.cluster_id);
        own.voters = theirs.controllers().map(|it| (it.node, it.clone())).collect();
        own.controllers =
            theirs.registered_controllers().map(|it| (it.id.get(), it.clone())).collect();
        (own.hidden, own.security) = Default::default();
        let mut known: BTreeMap<_, _> =
            self.partitions.drain(..).map(|it| (it.key(), it)).collect();
        for it in state.partitions() {
            known.entry((it.fields.topic, it.fields.partition_id.get())).or_default().stamp =
                it.timestamp.micros();
        }
        let batches = Batch::read_all(&inspect::snapshot(state)).expect("a well-formed snapshot");
        for record in batches.into_iter().flat_map(|it| it.records) {
            match record {
                LogRecord::Partition(it) | LogRecord::PartitionWithoutElr(it) => {
                    let before = known.remove(&(it.topic, it.index.cast_unsigned()));
                    self.partitions.push(partition(it, before.unwrap_or_default()));
                }
                LogRecord::Config(it) => {
                    let name = (it.kind, it.resource, it.name);
                    if self.configs.iter().all(|open| key(&open.resource, &open.name) != name) {
                        self.mode().hidden.extend(it.value.map(|value| (name, value)));
                    }
                }
                other => self.mode().security.inherit(other),
            }
        }
    }
}

fn partition(it: PartitionRecord, before: Partition) -> Partition {
    let ids = |all: &[i32]| all.iter().map(|id| id.cast_unsigned()).collect::<Vec<_>>();
    let epoch = it.partition_epoch.cast_unsigned();
    Partition {
        topic: it.topic,
        id: it.index.cast_unsigned(),
        replicas: ids(&it.replicas),
        isr: ids(&it.isr),
        removing: ids(&it.removing),
        adding: ids(&it.adding),
        origin: before.origin.filter(|_| before.epoch == epoch),
        leader: it.leader.try_into().ok(),
        epoch,
        leader_epoch: it.leader_epoch.cast_unsigned(),
        recovering: it.recovery_state != 0,
        elr: ids(&it.elr.unwrap_or_default()),
        last_leader: ids(&it.last_known_elr.unwrap_or_default()).pop(),
        directories: ids(&it.replicas).into_iter().zip(it.directories).collect(),
        ..before
    }
}
