//! Tests of the metadata's rules. They apply commands and read the state.

use std::collections::BTreeMap;

use yakt_base::machine::Machine;

use super::feature::{FEATURES, Feature};
use super::{
    AlterPartition, BrokerId, BrokerRef, BrokerStatus, Command, CreateTopic, ElectLeaders,
    Election, FeatureName, FeatureRange, Incarnation, IsrMember, Layout, PartitionId,
    PartitionRecord, RackId, ReassignPartition, Record, RegisterBroker, RejectionCode, Reply,
    SecurityProtocol, Session, State, Submission, Timestamp, UpdateBroker, Uuid,
};

mod brokers;
mod comparisons;
mod configs;
mod crashes;
mod healing;
mod history;
mod jobs;
mod kafka;
mod large;
mod levels;
mod losses;
mod notes;
mod partitions;
mod placement;
mod recorded_logs;
mod replay;
mod safe_configs;
mod settings;
mod snapshots;
mod stops;
mod stored;
mod topics;
mod upgrades;
mod versions;

fn id(id: u32) -> BrokerId {
    BrokerId::try_from(id).unwrap()
}

fn nth(partition: u32) -> PartitionId {
    PartitionId::try_from(partition).unwrap()
}

fn numbers(ids: &[BrokerId]) -> Vec<u32> {
    ids.iter().map(|id| id.get()).collect()
}

fn refs(ids: &[u32]) -> Vec<BrokerRef> {
    ids.iter().map(|broker| id(*broker).into()).collect()
}

/// The UUID of the topic that [`Cluster::topic`] creates as `name`.
fn topic(name: &str) -> Uuid {
    let letters = name.bytes().fold(0, |sum, letter| sum << 8 | u128::from(letter));
    Uuid::from_u128(1 << 100 | letters)
}

/// The features of a broker that supports only the levels of a new cluster.
fn features() -> BTreeMap<FeatureName, FeatureRange> {
    let level = |feature: &Feature| FeatureRange::new(feature.level_initial, feature.level_initial);
    FEATURES.iter().map(|f| (f.name.parse().unwrap(), level(f).unwrap())).collect()
}

/// Applies commands to a state, and checks the invariants after each command.
#[derive(Clone, Default)]
struct Cluster {
    state: State,
    clock: u64,
}

impl Cluster {
    /// Brokers 1 to `brokers` without sessions.
    fn of(brokers: u32) -> Self {
        let mut cluster = Self::default();
        (1..=brokers).for_each(|broker| drop(cluster.register(broker, broker.into())));
        cluster
    }

    /// This cluster under the rules of `version`.
    fn at_version(mut self, version: u32) -> Self {
        self.state.upgrade_to(Timestamp::from_micros(self.clock), version);
        self
    }

    /// Applies a command that answers with a record.
    fn run(&mut self, change: Command) -> Result<Record, RejectionCode> {
        self.submit(&change.into()).map(|reply| reply.into_record().unwrap())
    }

    fn submit(&mut self, change: &Submission) -> Result<Reply, RejectionCode> {
        let before = self.state.next_offset();
        self.clock += 1;
        let now = Timestamp::from_micros(self.clock);
        let outcome = self.state.apply(now, change);
        self.state.check_invariants(now).unwrap();
        let is_unchanged = self.state.next_offset() == before;
        assert!(outcome.is_ok() || is_unchanged, "a refused command wrote records: {change:?}");
        outcome.map_err(|rejection| rejection.code)
    }

    fn register(&mut self, broker: u32, uuid: u128) -> Record {
        self.run(Command::RegisterBroker(registration(broker, uuid))).unwrap()
    }

    /// Registers a broker with a session. Returns the session.
    fn register_session(&mut self, broker: u32, uuid: u128) -> Result<Incarnation, RejectionCode> {
        let session = Session {
            timeout: 9_000_u32.try_into().unwrap(),
            listeners: vec![],
            log_dirs: vec![Uuid::from_u128(1_000 + u128::from(broker))],
            features: features(),
            replaces: self.state.broker(&id(broker).into()).map(|last| last.fields.broker_epoch),
        };
        let change = RegisterBroker { session: Some(session), ..registration(broker, uuid) };
        self.run(Command::RegisterBroker(change))?;
        let broker_epoch = self.state.broker(&id(broker).into()).unwrap().fields.broker_epoch;
        Ok(Incarnation { broker_id: id(broker), broker_epoch })
    }

    /// The session of the latest incarnation of `broker`.
    fn session(&self, broker: u32) -> Incarnation {
        let broker_epoch = self.state.broker(&id(broker).into()).unwrap().fields.broker_epoch;
        Incarnation { broker_id: id(broker), broker_epoch }
    }

    fn set(&mut self, broker: u32, status: BrokerStatus) {
        let change = UpdateBroker {
            broker: id(broker).into(),
            host: None,
            port: None,
            security_protocol: None,
            status: Some(status),
            epoch: None,
        };
        self.run(Command::UpdateBroker(change)).unwrap();
    }

    fn status(&self, broker: u32) -> BrokerStatus {
        self.state.broker(&id(broker).into()).unwrap().fields.broker_status
    }

    /// Creates a topic. `assignments` contains the replicas of each partition.
    fn topic(&mut self, name: &str, assignments: &[&[u32]]) {
        let assignments = assignments.iter().map(|replicas| refs(replicas)).collect();
        self.create(name, Layout::Assignments(assignments)).unwrap();
    }

    fn create(&mut self, name: &str, layout: Layout) -> Result<Record, RejectionCode> {
        let change = CreateTopic::empty(topic(name), name.parse().unwrap());
        self.run(Command::CreateTopic(CreateTopic { layout: Some(layout), ..change }))
    }

    /// Partition 0 of a topic.
    fn first(&self, name: &str) -> PartitionRecord {
        self.state.partition(&topic(name), nth(0)).unwrap().fields
    }

    /// The ISR, the leader's id, the partition epoch and the leader epoch of a topic's first
    /// partition.
    fn seen(&self, name: &str) -> (Vec<u32>, Option<u32>, [u32; 2]) {
        let partition = self.first(name);
        let leader = partition.leader.and_then(|leader| self.state.broker(&leader.into()));
        let isr = partition.isr.iter().map(|id| id.get()).collect();
        let epochs = [partition.partition_epoch.get(), partition.leader_epoch.get()];
        (isr, leader.map(|leader| leader.fields.broker_id.get()), epochs)
    }

    /// The leader of a topic's first partition reports a new ISR.
    fn alter(&mut self, name: &str, isr: &[u32]) -> Result<Record, RejectionCode> {
        let change = self.alteration(name, isr);
        self.run(Command::AlterPartition(change))
    }

    fn alteration(&self, name: &str, isr: &[u32]) -> AlterPartition {
        let partition = self.first(name);
        let leader = self.state.broker(&partition.leader.unwrap().into()).unwrap();
        let member = |broker: BrokerRef| IsrMember { broker, broker_epoch: None };
        AlterPartition {
            topic: topic(name),
            partition_id: nth(0),
            leader: leader.fields.broker_id,
            broker_epoch: leader.fields.broker_epoch,
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            isr: refs(isr).into_iter().map(member).collect(),
            recovering: false,
        }
    }

    fn elect(&mut self, name: &str, election: Election) -> Result<Record, RejectionCode> {
        let partitions = vec![(topic(name), nth(0))];
        self.run(Command::ElectLeaders(ElectLeaders { partitions, election }))
    }

    fn reassign(&mut self, name: &str, target: Option<&[u32]>) -> Result<Record, RejectionCode> {
        let replicas = target.map(refs);
        let change = ReassignPartition { topic: topic(name), partition_id: nth(0), replicas };
        self.run(Command::ReassignPartition(change))
    }
}

fn registration(broker: u32, uuid: u128) -> RegisterBroker {
    RegisterBroker {
        uuid: Uuid::from_u128(uuid),
        broker_id: id(broker),
        host: "host".parse().unwrap(),
        port: "1".parse().unwrap(),
        security_protocol: SecurityProtocol::default(),
        rack_id: RackId::default(),
        session: None,
    }
}
