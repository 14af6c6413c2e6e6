//! Planned commands, which do not depend on a state.
//!
//! A plan names "the third broker that was ever registered", not a UUID. The model finds the object
//! when the plan is executed. So most commands refer to existing objects, even after shrinking has
//! removed earlier commands.

use std::collections::BTreeMap;

use yakt::machine::{IdempotencyKey, Timestamp};
use yakt::metadata::{
    BrokerId, BrokerRef, BrokerStatus, ConfigResource, Epoch, FeatureName, FeatureRange,
    Incarnation, LeaderChoice, LeaderEpoch, PartitionEpoch, PartitionId, ProducerId, RackId,
    RecordOffset, SecurityProtocol, Uuid,
};
use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::{
    AllocateProducerIds, AlterConfigs, AlterPartition, Command, ConfigChange, ConfigOperation,
    CreatePartition, CreatePartitions, CreateTopic, DeleteTopic, ElectLeaders, Election, IsrMember,
    Layout, ReassignPartition, RegisterBroker, RegisterProducer, Session, UnregisterBroker,
    UpdateBroker, UpdateFeature,
};
use yakt_sim_model::{Input, Model};

/// One step of a case.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    Apply(Plan),
    /// A command of Kafka mode. The kind is one of [`kafka::KINDS`](super::kafka::KINDS), and the
    /// number decides its details.
    Kafka(&'static str, u64),
    /// Activates the newest version of the machine.
    Upgrade,
    /// Compares the results of all queries with the model.
    Check,
    /// Encodes the state as a snapshot, decodes it, and continues with the result.
    Restore,
}

/// A planned command.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) clock: Clock,
    pub(crate) idempotency: Option<(u8, u64)>,
    pub(crate) change: PlannedChange,
}

/// The clock of the proposer, relative to the last stamp.
#[derive(Clone, Debug)]
pub(crate) enum Clock {
    Ahead(u64),
    Behind(u64),
    Absurd,
}

#[derive(Clone, Debug)]
pub(crate) enum Broker {
    Id(u32),
    /// The n-th broker incarnation in order of registration, across all ids. The number wraps
    /// around.
    Nth(usize),
    Unknown,
}

#[derive(Clone, Debug)]
pub(crate) enum PlannedChange {
    Tick,
    Register {
        id: u32,
        rack: bool,
        reuse_uuid: Option<usize>,
        session: bool,
    },
    Update {
        broker: Broker,
        port: Option<u16>,
        status: Option<BrokerStatus>,
        epoch: Option<u64>,
    },
    Unregister {
        broker: Broker,
        epoch: Option<u64>,
    },
    Heartbeat {
        id: u32,
        wish: Wish,
        late: bool,
    },
    Topic {
        name: u8,
        reuse_uuid: Option<usize>,
        layout: Option<PlannedLayout>,
        unclean: bool,
    },
    Grow {
        topic: usize,
        more: u32,
        replicas: Option<Vec<Broker>>,
    },
    Delete {
        topic: usize,
    },
    Partition(PlannedPartition),
    /// If `late` is 1, the leader epoch is off by one. If it is 2, the partition epoch is off by
    /// one. If it is 0, both are correct.
    Alter {
        partition: usize,
        isr: Vec<u32>,
        recovering: bool,
        late: u8,
    },
    Elect {
        partition: usize,
        unclean: bool,
    },
    Reassign {
        partition: usize,
        replicas: Option<Vec<Broker>>,
    },
    Producer {
        broker: Broker,
        id: Option<u32>,
    },
    Block {
        id: u32,
        late: bool,
    },
    /// `topic` is the index of a topic. `None` stands for the defaults of all brokers.
    Config {
        topic: Option<usize>,
        config: u8,
        value: Option<u8>,
    },
    Feature {
        level: u16,
        allow_downgrade: bool,
    },
}

/// The effect of a broker's heartbeat.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Wish {
    Fence,
    Unfence,
    ShutDown,
}

#[derive(Clone, Debug)]
pub(crate) enum PlannedLayout {
    Counts { partitions: Option<u32>, replicas: Option<u16>, seed: u64 },
    Assigned(Vec<Vec<Broker>>),
}

#[derive(Clone, Debug)]
pub(crate) enum Leader {
    Preferred,
    Nobody,
    Broker(Broker),
}

#[derive(Clone, Debug)]
pub(crate) struct PlannedPartition {
    pub(crate) topic: usize,
    pub(crate) id: u32,
    pub(crate) replicas: Vec<Broker>,
    pub(crate) isr: Option<Vec<Broker>>,
    pub(crate) removing: Vec<Broker>,
    pub(crate) adding: Vec<Broker>,
    pub(crate) leader: Leader,
}

impl Plan {
    /// The command for the present state of `model`.
    pub(crate) fn command(&self, model: &Model) -> Input {
        let clock = match self.clock {
            Clock::Ahead(micros) => model.now.saturating_add(micros),
            Clock::Behind(micros) => model.now.saturating_sub(micros),
            Clock::Absurd => u64::MAX,
        };
        Input {
            clock: Timestamp::from_micros(clock),
            key: self
                .idempotency
                .map(|(key, print)| IdempotencyKey::new(format!("key-{key}"), print).unwrap()),
            content: self.change.change(model).map_or(Proposed::Tick, Proposed::Plain),
        }
    }
}

impl PlannedChange {
    #[expect(clippy::too_many_lines, reason = "a table: each plan, and its command")]
    fn change(&self, model: &Model) -> Option<Command> {
        // `model.now` increases with every command, so a UUID derived from it is unused.
        let fresh = Uuid::from_u128(0x1_0000_0000 + u128::from(model.now));
        let uuid = |reuse: Option<usize>, taken: Vec<Uuid>| {
            reuse.and_then(|n| nth(&taken, n)).unwrap_or(fresh)
        };
        let resolve =
            |brokers: &Vec<Broker>| brokers.iter().map(|broker| broker.resolve(model)).collect();
        let topic = |n: usize| nth(&model.topic_uuids(), n).unwrap_or(Uuid::max());
        let partition = |n: usize| {
            let (topic, id, ..) = model.nth_partition(n).unwrap_or_default();
            (topic, PartitionId::try_from(id).unwrap())
        };
        Some(match self {
            Self::Tick => return None,
            Self::Register { id, rack, reuse_uuid, session } => {
                Command::RegisterBroker(RegisterBroker {
                    uuid: uuid(*reuse_uuid, model.broker_uuids()),
                    broker_id: BrokerId::try_from(*id).unwrap(),
                    host: "host".parse().unwrap(),
                    port: "9092".parse().unwrap(),
                    security_protocol: SecurityProtocol::default(),
                    rack_id: if *rack { "rack".parse().unwrap() } else { RackId::default() },
                    session: session.then(|| Session {
                        timeout: 9_000_u32.try_into().unwrap(),
                        listeners: vec![],
                        // Brokers with an id of 2 or more claim the same log directory. Disks get replaced.
                        log_dirs: vec![Uuid::from_u64_pair(
                            model.now % 2,
                            (100 + (*id).min(2)).into(),
                        )],
                        features: features(*id),
                        replaces: model.broker_epoch(*id).filter(|_| !rack).map(offset),
                    }),
                })
            }
            Self::Update { broker, port, status, epoch } => Command::UpdateBroker(UpdateBroker {
                broker: broker.resolve(model),
                host: port.map(|port| format!("host-{port}").parse().unwrap()),
                port: port.map(|port| port.to_string().parse().unwrap()),
                security_protocol: port.filter(|port| *port == 1).map(|_| "SSL".parse().unwrap()),
                status: *status,
                epoch: epoch.map(|epoch| Epoch::try_from(epoch).unwrap()),
            }),
            Self::Unregister { broker, epoch } => Command::UnregisterBroker(UnregisterBroker {
                broker: broker.resolve(model),
                epoch: epoch.map(|epoch| Epoch::try_from(epoch).unwrap()),
            }),
            Self::Heartbeat { id, wish, late } => {
                let session = session(model, *id, *late);
                match wish {
                    Wish::Fence => Command::FenceBroker(session),
                    Wish::Unfence => Command::UnfenceBroker(session),
                    Wish::ShutDown => Command::BeginShutdown(session),
                }
            }
            Self::Topic { name, reuse_uuid, layout, unclean } => {
                Command::CreateTopic(CreateTopic {
                    uuid: uuid(*reuse_uuid, model.topic_uuids()),
                    name: format!("topic{}{}", if name % 2 == 0 { '.' } else { '_' }, name / 2)
                        .parse()
                        .unwrap(),
                    layout: layout.as_ref().map(|layout| match layout {
                        PlannedLayout::Counts { partitions, replicas, seed } => Layout::Counts {
                            partitions: *partitions,
                            replication_factor: *replicas,
                            seed: *seed,
                        },
                        PlannedLayout::Assigned(lists) => {
                            Layout::Assignments(lists.iter().map(resolve).collect())
                        }
                    }),
                    configs: unclean
                        .then(|| (config_name(0), "true".parse().unwrap()))
                        .into_iter()
                        .collect(),
                })
            }
            Self::Grow { topic: n, more, replicas } => {
                let topic = topic(*n);
                let present = model.partition_count(topic);
                Command::CreatePartitions(CreatePartitions {
                    topic,
                    count: present + more,
                    assignments: replicas
                        .as_ref()
                        .map(|replicas| vec![resolve(replicas); *more as usize]),
                    seed: u64::from(*more),
                })
            }
            Self::Delete { topic: n } => Command::DeleteTopic(DeleteTopic { topic: topic(*n) }),
            Self::Partition(partition) => Command::CreatePartition(partition.change(model)),
            Self::Alter { partition, isr, recovering, late } => {
                Command::AlterPartition(alteration(model, *partition, isr, *recovering, *late))
            }
            Self::Elect { partition: n, unclean } => Command::ElectLeaders(ElectLeaders {
                partitions: vec![partition(*n)],
                election: if *unclean { Election::Unclean } else { Election::Preferred },
            }),
            Self::Reassign { partition: n, replicas } => {
                let (topic, partition_id) = partition(*n);
                let replicas = replicas.as_ref().map(resolve);
                Command::ReassignPartition(ReassignPartition { topic, partition_id, replicas })
            }
            Self::Producer { broker, id } => Command::RegisterProducer(RegisterProducer {
                broker: broker.resolve(model),
                producer_id: id.map(|id| ProducerId::try_from(u64::from(id)).unwrap()),
            }),
            Self::Block { id, late } => Command::AllocateProducerIds(AllocateProducerIds {
                broker: session(model, *id, *late),
            }),
            Self::Config { topic, config, value } => {
                let name = topic.and_then(|n| model.topic_names().get(n).cloned());
                let resource = match name {
                    Some(name) => ConfigResource::Topic(name.parse().unwrap()),
                    None if topic.is_some() => ConfigResource::Topic("unknown".parse().unwrap()),
                    None => ConfigResource::Broker(None),
                };
                let value = value.map(|value| match (config, value) {
                    (0, 0) => "true".parse().unwrap(),
                    (_, value) => value.to_string().parse().unwrap(),
                });
                let operation = value.map_or(ConfigOperation::Delete, ConfigOperation::Set);
                let changes = vec![ConfigChange { name: config_name(*config), operation }];
                Command::AlterConfigs(AlterConfigs { resource, changes })
            }
            Self::Feature { level, allow_downgrade } => Command::UpdateFeature(UpdateFeature {
                name: "transaction.version".parse().unwrap(),
                level: *level,
                allow_downgrade: *allow_downgrade,
            }),
        })
    }
}

/// The features of a broker. Broker 1 supports levels 1 and 2 of `transaction.version`, and the
/// others only level 2.
fn features(id: u32) -> BTreeMap<FeatureName, FeatureRange> {
    let range = |min, max| FeatureRange::new(min, max).unwrap();
    let transactions = range(if id == 1 { 1 } else { 2 }, 2);
    [
        ("group.version", range(1, 1)),
        ("metadata.version", range(7, 25)),
        ("transaction.version", transactions),
    ]
    .map(|(name, range)| (name.parse().unwrap(), range))
    .into()
}

fn offset(epoch: u64) -> RecordOffset {
    RecordOffset::try_from(epoch).unwrap()
}

fn config_name(config: u8) -> yakt::metadata::ConfigName {
    const NAMES: [&str; 4] = [
        "unclean.leader.election.enable",
        "num.partitions",
        "default.replication.factor",
        "no.such.config",
    ];
    NAMES[usize::from(config) % NAMES.len()].parse().unwrap()
}

/// The session of the latest incarnation of broker `id`. If `late`, its broker epoch is wrong.
pub(super) fn session(model: &Model, id: u32, late: bool) -> Incarnation {
    let epoch = model.broker_epoch(id).unwrap_or(0) + u64::from(late);
    Incarnation { broker_id: BrokerId::try_from(id).unwrap(), broker_epoch: offset(epoch) }
}

fn alteration(model: &Model, n: usize, isr: &[u32], recovering: bool, late: u8) -> AlterPartition {
    let (topic, id, leader, leader_epoch, epoch, _) = model.nth_partition(n).unwrap_or_default();
    let session = session(model, leader, false);
    // 0 stands for the leader, because a valid ISR must contain the leader.
    let isr = isr.iter().map(|id| if *id == 0 { leader } else { *id });
    let member =
        |id| IsrMember { broker: BrokerId::try_from(id).unwrap().into(), broker_epoch: None };
    AlterPartition {
        topic,
        partition_id: PartitionId::try_from(id).unwrap(),
        leader: session.broker_id,
        broker_epoch: session.broker_epoch,
        leader_epoch: LeaderEpoch::try_from(leader_epoch.abs_diff(u32::from(late == 1))).unwrap(),
        partition_epoch: PartitionEpoch::try_from(epoch.abs_diff(u32::from(late == 2))).unwrap(),
        isr: isr.map(member).collect(),
        recovering,
    }
}

impl PlannedPartition {
    fn change(&self, model: &Model) -> CreatePartition {
        let resolve =
            |brokers: &Vec<Broker>| brokers.iter().map(|broker| broker.resolve(model)).collect();
        CreatePartition {
            topic: nth(&model.topic_uuids(), self.topic).unwrap_or(Uuid::max()),
            partition_id: PartitionId::try_from(self.id).unwrap(),
            replicas: resolve(&self.replicas),
            isr: self.isr.as_ref().map(resolve),
            removing: resolve(&self.removing),
            adding: resolve(&self.adding),
            leader: match &self.leader {
                Leader::Preferred => LeaderChoice::Preferred,
                Leader::Nobody => LeaderChoice::Nobody,
                Leader::Broker(broker) => LeaderChoice::Broker(broker.resolve(model)),
            },
        }
    }
}

impl Broker {
    fn resolve(&self, model: &Model) -> BrokerRef {
        match self {
            Self::Id(id) => BrokerId::try_from(*id).unwrap().into(),
            Self::Nth(n) => nth(&model.broker_uuids(), *n).unwrap_or(Uuid::max()).into(),
            Self::Unknown => Uuid::nil().into(),
        }
    }
}

fn nth(uuids: &[Uuid], n: usize) -> Option<Uuid> {
    (!uuids.is_empty()).then(|| uuids[n % uuids.len()])
}
