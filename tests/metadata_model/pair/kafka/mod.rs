//! The commands of Kafka mode, from a kind, a number and the present state.

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use yakt::machine::{Proposal, Timestamp};
use yakt::metadata::{
    BrokerRef, ConfigResource, ElectionRule, FeatureRange, Incarnation, ScramMechanism, Uuid,
};
use yakt_controller::kafka::inspect::Proposed;
use yakt_controller::kafka::protocol::records::{LogRecord, PartitionRecord, RegisterBrokerRecord};
use yakt_metadata::{
    AllocateProducerIds, AlterConfigs, AlterPartition, BrokerFile, ChosenLeader, ChosenLeaders,
    ClientResource, Command, ConfigChange, ConfigOperation, CreateTopic, DeleteTopic, ElectLeaders,
    Election, ElectionCause, Finding, IsrMember, KafkaResource, Layout, PartitionRepair,
    ReassignPartition, RegisterBroker, ReplicaDirectory, Session, State, Submission, TokenPeriod,
    UnregisterBroker, UpdateFeature,
};
use yakt_sim_model::kafka::known_configs::{
    OF_BROKERS, OF_GROUPS, OF_SUBSCRIPTIONS, OF_TOPICS, Sample,
};
use yakt_sim_model::{Input, Model};

use super::plan::session;

pub(crate) mod jobs;

#[rustfmt::skip]
pub(crate) const KINDS: &[&str] = &[
    "found", "enable", "voter", "resume", "idle", "controller", "levels", "elr",
    "register", "unfence", "fence", "shut down", "unregister", "fail", "assign", "cordon", "block",
    "finding", "create", "delete", "isr", "elect", "install", "move", "cancel",
    "topic config", "broker config", "client config", "main config", "acl", "user", "quota", "token",
];

const FEATURES: [&str; 7] =
    ["eligible.leader.replicas", "group", "kraft", "metadata", "share", "streams", "transaction"];

/// The way to build a type that is not exhaustive, or that checks its value.
fn of<T: DeserializeOwned>(value: impl Into<Value>) -> T {
    serde_json::from_value(value.into()).unwrap()
}

struct Draw<'a> {
    number: u64,
    model: &'a Model,
    brokers: Vec<RegisterBrokerRecord>,
    partitions: Vec<PartitionRecord>,
}

pub(crate) fn command(kind: &str, number: u64, model: &Model) -> Input {
    let mut draw = Draw { number, model, brokers: vec![], partitions: vec![] };
    for record in model.snapshot() {
        match record {
            LogRecord::RegisterBroker(it) | LogRecord::BrokerWithCordons(it) => {
                draw.brokers.push(it);
            }
            LogRecord::Partition(it) | LogRecord::PartitionWithoutElr(it) => {
                draw.partitions.push(it);
            }
            _ => {}
        }
    }
    let content = match kind {
        "resume" if model.kafka.is_some() && draw.one_in(3) => Proposed::Resume,
        _ if jobs::KINDS.contains(&kind) => draw.of_jobs(kind).unwrap_or(Proposed::Tick),
        _ if kind.ends_with("config") => draw.configs(kind),
        _ => {
            let change = draw.of_cluster(kind).or_else(|| draw.of_broker(kind));
            let change =
                change.or_else(|| draw.of_partition(kind)).or_else(|| draw.of_security(kind));
            change.map_or(Proposed::Tick, through_kafka)
        }
    };
    Input { clock: Timestamp::from_micros(model.now + 700_000), key: None, content }
}

/// `command` as the log has it if it has come through Kafka's protocol.
fn through_kafka(command: Command) -> Proposed {
    let proposal = Proposal::new::<State>(Timestamp::ZERO, None, &Submission::trusted(command));
    Proposed::of(&proposal).unwrap()
}

impl Draw<'_> {
    /// Knuth's linear congruential generator.
    fn below(&mut self, end: usize) -> usize {
        self.number = self.number.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.number >> 33) as usize % end.max(1)
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())].clone()
    }

    fn some<T: Clone>(&mut self, all: &[T], count: usize) -> Vec<T> {
        let mut all = all.to_vec();
        (0..count.min(all.len())).map(|_| all.remove(self.below(all.len()))).collect()
    }

    fn fresh(&self) -> Uuid {
        Uuid::from_u64_pair(7, self.model.now)
    }

    fn replicas(&mut self) -> Vec<BrokerRef> {
        let (count, ids) =
            (self.pick(&[1, 2, 2, 3, 3]), self.brokers.iter().map(|it| of(it.broker_id)));
        self.some(&ids.collect::<Vec<_>>(), count)
    }

    fn directories(&mut self, id: u32, count: usize) -> Vec<Uuid> {
        let mut some =
            self.some(&[0, 1, 2].map(|it| Uuid::from_u64_pair(u64::from(id) + 1, it)), count);
        some.sort();
        some
    }

    fn features(&mut self) -> Value {
        let max = self.pick(&[33, 33, 33, 25]).max(self.model.feature_level("metadata.version"));
        FEATURES
            .iter()
            .map(|name| (format!("{name}.version"), json!(FeatureRange::new(0, max).unwrap())))
            .collect()
    }

    fn level(&mut self, name: &str) -> UpdateFeature {
        let levels: &[u16] = if name == "metadata" {
            &[0, 21, 22, 23, 25, 29, 30, 31, 32, 33, 34]
        } else {
            &[0, 0, 1, 1, 2]
        };
        let (name, level) = (format!("{name}.version"), self.pick(levels));
        let allow_downgrade = (level < self.model.feature_level(&name)) != self.one_in(8);
        UpdateFeature { name: of(name), level, allow_downgrade }
    }

    fn of_cluster(&mut self, kind: &str) -> Option<Command> {
        let (only_if_unused, node) = (self.one_in(2), self.pick(&[1, 1, 2]));
        Some(match kind {
            "found" => {
                let level = self.pick(&[None, Some(21), Some(27), Some(30), Some(33), Some(33)]);
                Command::Found { cluster_id: "any text".to_owned(), level, only_if_unused }
            }
            "enable" => Command::Found {
                cluster_id: of("dGhlLWZ1enplZC1rYWZrYQ"),
                level: None,
                only_if_unused,
            },
            "voter" if self.one_in(4) => Command::Retire(node),
            "voter" => {
                let (id, port) =
                    (self.pick(&[3_000 + node, 3_000 + node, 3_001, 3]), self.pick(&["1", "2"]));
                Command::Announce(of(
                    json!({ "node": node, "id": id, "listenerName": "C", "host": "h", "port": port }),
                ))
            }
            "idle" => self.pick(&[Command::Idle, Command::RaiseEpoch]),
            "controller" if self.one_in(2) => Command::UnregisterController(of(100 + node)),
            "controller" => Command::RegisterController(of(json!({
                "id": 100 + node, "incarnation": self.fresh(), "listeners": [], "features": self.features(),
            }))),
            "elr" if self.one_in(2) => Command::TurnOnEligible,
            "elr" => Command::UpdateFeature(self.level(FEATURES[0])),
            "levels" => {
                let mut names = self.some(&FEATURES, usize::from(only_if_unused));
                names.push("metadata");
                names.dedup();
                Command::UpdateFeatures(names.iter().map(|name| self.level(name)).collect())
            }
            _ => return None,
        })
    }

    /// A broker for which a command of this kind is likely to succeed.
    fn broker(&mut self, kind: &str) -> Incarnation {
        let fenced: Vec<_> =
            self.brokers.iter().filter(|it| it.is_fenced).map(|it| it.broker_id).collect();
        let missing = (0..3).find(|id| self.brokers.iter().all(|it| it.broker_id != *id));
        let id = match (kind, missing) {
            ("register", Some(id)) => id,
            ("register" | "unfence", _) if !fenced.is_empty() => self.pick(&fenced),
            _ => self.pick(&[0, 1, 2, 0, 1, 2, 3]),
        };
        session(self.model, id.cast_unsigned(), self.one_in(40))
    }

    fn registration(&mut self, Incarnation { broker_id, broker_epoch }: Incarnation) -> Command {
        let known =
            self.brokers.iter().find(|it| it.broker_id.cast_unsigned() == broker_id.get()).cloned();
        let (count, same) = (self.pick(&[1, 2]), known.clone().filter(|_| !self.one_in(3)));
        let session = Session {
            timeout: of(9_000),
            listeners: vec![],
            log_dirs: same
                .map_or_else(|| self.directories(broker_id.get(), count), |it| it.log_dirs),
            features: of(self.features()),
            replaces: Some(broker_epoch),
        };
        let broker = RegisterBroker {
            uuid: known.filter(|_| self.one_in(5)).map_or(self.fresh(), |it| it.incarnation),
            broker_id,
            host: of("h"),
            port: of("1"),
            security_protocol: of("SSL"),
            rack_id: of(self.pick(&["", "", "far"])),
            session: Some(session),
        };
        Command::Register {
            broker,
            previous_epoch: self.pick(&[None, Some(of(1)), Some(broker_epoch), Some(broker_epoch)]),
        }
    }

    fn finding(&mut self, broker: Incarnation) -> Command {
        let [min_isr, replication_factor, partitions] = [(); 3].map(|()| self.pick(&[1, 2]));
        let file = Some(BrokerFile { min_isr, replication_factor, partitions });
        let finding = match self.below(12) {
            0 => {
                return Command::SetElectionRule(
                    self.pick(&[ElectionRule::Safe, ElectionRule::Kafka]),
                );
            }
            1 => return Command::DismissBroker(broker.broker_id),
            2 => Finding::Ahead,
            3 => Finding::Lagging(String::new()),
            4 => Finding::CaughtUp,
            5 => Finding::Called { file: None, obstacle: Some(String::new()) },
            _ => Finding::Called { file, obstacle: None },
        };
        Command::NoteBroker(broker, finding)
    }

    /// The nodes' own election for an offline partition.
    fn installation(&mut self) -> Option<Command> {
        let offline: Vec<_> = self.partitions.iter().filter(|it| it.leader < 0).cloned().collect();
        let it = self.some(&offline, 1).pop()?;
        let repair = PartitionRepair {
            topic: it.topic,
            partition_id: of(it.index),
            partition_epoch: of(it.partition_epoch),
            leader: of(self.pick(&it.replicas)),
            replicas: None,
        };
        Some(Command::InstallLeaders(ChosenLeaders {
            cause: ElectionCause::Automatic,
            asked: Timestamp::from_micros(self.model.now),
            choices: vec![ChosenLeader { repair, logs: vec![], is_proven: self.one_in(2) }],
        }))
    }

    fn of_broker(&mut self, kind: &str) -> Option<Command> {
        let (broker, count) = (self.broker(kind), self.below(4));
        let id = broker.broker_id;
        Some(match kind {
            "register" => self.registration(broker),
            "finding" => self.finding(broker),
            "fail" => {
                Command::FailDirectories { broker, directories: self.directories(id.get(), 1) }
            }
            "cordon" if self.model.has_level(30) => {
                Command::Cordon { broker, directories: self.directories(id.get(), count) }
            }
            "assign" => {
                let choices =
                    [self.directories(id.get(), 3), vec![Uuid::from_u128(count as u128)]].concat();
                let replicas = self.some(&self.partitions.clone(), count).into_iter();
                let replicas = replicas.map(|it| ReplicaDirectory {
                    topic: it.topic,
                    partition_id: of(it.index),
                    directory: self.pick(&choices),
                });
                Command::AssignDirectories { broker, replicas: replicas.collect() }
            }
            "unfence" => Command::UnfenceBroker(broker),
            "fence" => Command::FenceBroker(broker),
            "shut down" => Command::BeginShutdown(broker),
            "unregister" => {
                Command::UnregisterBroker(UnregisterBroker { broker: id.into(), epoch: None })
            }
            "block" => Command::AllocateProducerIds(AllocateProducerIds { broker }),
            _ => return None,
        })
    }

    fn creation(&mut self) -> CreateTopic {
        let layout = match self.below(3) {
            0 => Layout::Counts {
                partitions: Some(2),
                replication_factor: self.pick(&[None, Some(3)]),
                seed: 0,
            },
            count => Layout::Assignments(vec![self.replicas(); count]),
        };
        let count = self.pick(&[0, 1, 1, 2]);
        let configs = OF_TOPICS[..count]
            .iter()
            .map(|(name, values)| (of(*name), of(self.pick(&values[..3]))))
            .collect();
        CreateTopic {
            uuid: self.fresh(),
            name: of(self.pick(&["a", "b", "c"])),
            layout: Some(layout),
            configs,
        }
    }

    fn of_partition(&mut self, kind: &str) -> Option<Command> {
        let it = self.some(&self.partitions.clone(), 1).pop().unwrap_or_default();
        let (topic, partition_id) = (it.topic, of(it.index));
        Some(match kind {
            "install" => return self.installation(),
            "create" => Command::CreateTopic(self.creation()),
            "delete" if self.one_in(3) => Command::DeleteTopic(DeleteTopic { topic }),
            "elect" => {
                let election = self.pick(&[Election::Preferred, Election::Unclean]);
                Command::ElectLeaders(ElectLeaders {
                    partitions: vec![(topic, partition_id)],
                    election,
                })
            }
            "move" | "cancel" => {
                let cancels = kind == "cancel" && !(it.adding.is_empty() && it.removing.is_empty());
                let change = ReassignPartition {
                    topic,
                    partition_id,
                    replicas: (!cancels).then(|| self.replicas()),
                };
                if self.one_in(4) {
                    return Some(Command::ReassignEqually(change));
                }
                Command::ReassignPartition(change)
            }
            "isr" => {
                let sender = session(self.model, it.leader.try_into().ok()?, false);
                let isr = it.replicas.iter().filter(|id| **id == it.leader || !self.one_in(3));
                Command::AlterPartition(AlterPartition {
                    topic,
                    partition_id,
                    leader: sender.broker_id,
                    broker_epoch: sender.broker_epoch,
                    leader_epoch: of(it.leader_epoch),
                    partition_epoch: of(it.partition_epoch),
                    isr: isr.map(|id| IsrMember { broker: of(*id), broker_epoch: None }).collect(),
                    recovering: false,
                })
            }
            _ => return None,
        })
    }

    fn configs(&mut self, kind: &str) -> Proposed {
        let topic = KafkaResource::Cluster(ConfigResource::Topic(of(self.pick(&["a", "b", "c"]))));
        let id = self.pick(&[None, None, None, Some(0), Some(0), Some(3), Some(3_001), Some(101)]);
        let broker = KafkaResource::Cluster(ConfigResource::Broker(id.map(of)));
        let (resource, samples): (_, &[Sample]) = match (kind, self.one_in(2)) {
            ("main config", true) => (topic, &OF_TOPICS[..4]),
            ("main config", false) => (broker, &OF_BROKERS[..4]),
            ("topic config", _) => (topic, OF_TOPICS),
            ("broker config", _) => (broker, OF_BROKERS),
            (_, true) => (KafkaResource::Client(ClientResource::Group("g".to_owned())), OF_GROUPS),
            (_, false) => {
                (KafkaResource::Client(ClientResource::Metrics("g".to_owned())), OF_SUBSCRIPTIONS)
            }
        };
        let (count, is_whole) = (self.pick(&[1, 1, 1, 2]), self.one_in(6));
        let changes = self.some(samples, count).into_iter().map(|(name, values)| {
            let value = of(self.pick(values));
            let operation = match self.below(10) {
                0 => ConfigOperation::Append(value),
                1 => ConfigOperation::Subtract(value),
                2 | 3 => ConfigOperation::Delete,
                _ => ConfigOperation::Set(value),
            };
            ConfigChange { name: of(name), operation }
        });
        let changes = changes.collect();
        match (self.below(3), resource) {
            _ if self.model.kafka.is_none() => Proposed::Tick,
            (0, KafkaResource::Cluster(resource)) => {
                Proposed::Plain(Command::AlterConfigs(AlterConfigs { resource, changes }))
            }
            (1, resource) => {
                Proposed::Plain(Command::AlterKafkaConfigs { resource, changes, is_whole })
            }
            (_, resource) => {
                Proposed::Plain(Command::ForwardConfigs { resource, changes, is_whole })
            }
        }
    }

    fn of_security(&mut self, kind: &str) -> Option<Command> {
        let (name, exist, now_ms) =
            (self.pick(&["a", "b"]).to_owned(), !self.one_in(3), self.pick(&[0, 5, 6, 9]));
        Some(match (kind, self.below(4)) {
            ("acl", count) => {
                let acls = (0..count).map(|_| {
                    of(json!({
                        "resource_type": 2, "name": name, "is_prefix": self.one_in(2),
                        "principal": "User:a", "host": "*", "operation": 2, "allows": self.one_in(2),
                    }))
                });
                Command::AlterAcls { acls: acls.collect(), exist }
            }
            ("user", count) => {
                let changes = self.some(&ScramMechanism::ALL, count).into_iter();
                let changes = changes
                    .map(|it| (it, exist.then(|| it.derive(b"password", vec![1; count], 1))));
                Command::AlterScram { user: name, changes: changes.collect() }
            }
            ("quota", value) => Command::AlterQuotas {
                entity: vec![("user".to_owned(), self.one_in(2).then_some(name))],
                changes: vec![("producer_byte_rate".to_owned(), exist.then_some(value as u64))],
            },
            ("token", 0) => Command::CreateToken(of(json!({
                "id": name, "owner": "owner", "requester": "requester", "renewers": ["renewer"],
                "issuedMs": 0, "expiresMs": 5, "expiresMaxMs": 8,
            }))),
            ("token", 1) => Command::SweepTokens { now_ms },
            ("token", _) => {
                let change = self.pick(&[
                    TokenPeriod::Renew(6),
                    TokenPeriod::Expire(-1),
                    TokenPeriod::Expire(0),
                ]);
                let caller = self.pick(&["owner", "requester", "renewer"]).to_owned();
                Command::AlterToken { id: name, caller, now_ms, change }
            }
            _ => return None,
        })
    }
}
