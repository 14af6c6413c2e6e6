//! Tests of Kafka mode.

use yakt_base::codec::{Parts, encode_versioned};
use yakt_base::machine::Snapshot;

use super::*;
use crate::{AllocateProducerIds, Command, KafkaClusterId, KafkaController, ReplicaDirectory};

/// Directory `number` of a broker.
pub(super) fn directory(broker: u32, number: u64) -> Uuid {
    Uuid::from_u64_pair(broker.into(), number)
}

impl Cluster {
    /// Kafka mode with the active brokers 1 and 2. Each has two directories.
    pub(super) fn for_kafka() -> Self {
        Self::default().with_kafka_brokers(2)
    }

    fn with_kafka_brokers(mut self, count: u32) -> Self {
        let cluster_id = KafkaClusterId::of(Uuid::from_u128(7)).to_string();
        self.extend(&Command::Found { cluster_id, level: None, only_if_unused: true }).unwrap();
        for broker in 1..=count {
            self.register_for_kafka(broker, broker.into()).unwrap();
            self.run(Command::UnfenceBroker(self.session(broker))).unwrap();
        }
        self
    }

    /// Applies any command, and checks that the state survives a snapshot.
    pub(super) fn extend(&mut self, change: &Command) -> Result<Reply, RejectionCode> {
        self.submit_and_restart(&change.clone().into())
    }

    /// Like [`extend`](Self::extend), through Kafka's protocol.
    pub(super) fn trust(&mut self, change: Command) -> Result<Reply, RejectionCode> {
        self.submit_and_restart(&Submission::trusted(change))
    }

    fn submit_and_restart(&mut self, change: &Submission) -> Result<Reply, RejectionCode> {
        let outcome = self.submit(change);
        let now = Timestamp::from_micros(self.clock);
        let bytes = encode_versioned(&self.state.written());
        let read = State::read(&mut Parts::of(&bytes).unwrap(), now).unwrap();
        assert_eq!(encode_versioned(&read.written()), bytes);
        outcome
    }

    pub(super) fn register_for_kafka(
        &mut self,
        broker: u32,
        uuid: u128,
    ) -> Result<Reply, RejectionCode> {
        let any = FeatureRange::new(0, 29).unwrap();
        let session = Session {
            timeout: 9_000_u32.try_into().unwrap(),
            listeners: vec![],
            log_dirs: vec![directory(broker, 0), directory(broker, 1)],
            features: self
                .state
                .known_features()
                .iter()
                .map(|f| (f.name.parse().unwrap(), any))
                .collect(),
            replaces: self.state.broker(&id(broker).into()).map(|last| last.fields.broker_epoch),
        };
        let change = RegisterBroker { session: Some(session), ..registration(broker, uuid) };
        self.trust(Command::RegisterBroker(change))
    }

    pub(super) fn create_assigned(&mut self, name: &str, lists: Vec<Vec<BrokerRef>>) {
        let empty = CreateTopic::empty(topic(name), name.parse().unwrap());
        let layout = Some(Layout::Assignments(lists));
        self.run(Command::CreateTopic(CreateTopic { layout, ..empty })).unwrap();
    }

    /// Moves the replica of broker 1 of a partition of `t` to its directory `number`.
    pub(super) fn assign(&mut self, partition: u32, number: u64) {
        let replica = ReplicaDirectory {
            topic: topic("t"),
            partition_id: nth(partition),
            directory: directory(1, number),
        };
        let change =
            Command::AssignDirectories { broker: self.session(1), replicas: vec![replica; 2] };
        self.extend(&change).unwrap();
    }

    /// The ISR of a partition of `t`, and whether it has a leader.
    pub(super) fn led(&self, partition: u32) -> (Vec<u32>, bool) {
        let partition = self.state.partition(&topic("t"), nth(partition)).unwrap().fields;
        (numbers(&partition.isr), partition.leader.is_some())
    }
}

#[test]
fn replicas_in_a_failed_directory_leave_the_isr_and_are_not_elected() {
    let mut cluster = Cluster::for_kafka();
    cluster.create_assigned("t", vec![refs(&[1, 2]); 3]);
    cluster.run(Command::FenceBroker(cluster.session(2))).unwrap();
    cluster.assign(0, 0);
    cluster.assign(1, 1);
    let failure =
        Command::FailDirectories { broker: cluster.session(1), directories: vec![directory(1, 1)] };
    cluster.extend(&failure).unwrap();
    assert_eq!(
        [0, 1, 2].map(|it| cluster.led(it)),
        [(vec![1], true), (vec![1], false), (vec![1], true)]
    );

    // A late assignment to the failed directory counts, and a return of the broker elects nobody.
    cluster.assign(2, 1);
    cluster.run(Command::FenceBroker(cluster.session(1))).unwrap();
    cluster.run(Command::UnfenceBroker(cluster.session(1))).unwrap();
    assert_eq!([0, 1, 2].map(|it| cluster.led(it).1), [true, false, false]);
    cluster.assign(2, 0);
    assert_eq!(cluster.led(2), (vec![], false));
    let unassigned = Uuid::from_u128(1);
    let slot = cluster.state.slot_of(&topic("t"), nth(1)).unwrap();
    let directories = cluster.state.moved_directories(cluster.state.partition_table().row(slot));
    assert_eq!(directories.as_deref(), Some(&[directory(1, 1), unassigned][..]));
}

#[test]
fn a_late_report_ends_no_move_into_a_failed_directory() {
    let mut cluster = Cluster::for_kafka();
    cluster.create_assigned("t", vec![refs(&[2])]);
    cluster.reassign("t", Some(&[1])).unwrap();
    cluster.assign(0, 1);
    let report = |it: &Cluster| Command::AlterPartition(it.alteration("t", &[1, 2]));
    let late = report(&cluster);
    let directories = vec![directory(1, 1)];
    cluster.extend(&Command::FailDirectories { broker: cluster.session(1), directories }).unwrap();
    assert_eq!(cluster.trust(late.clone()), Err(RejectionCode::IneligibleReplica));
    assert_eq!(cluster.led(0), (vec![2], true));

    // The broker copies the partition again, into its other directory.
    cluster.assign(0, 0);
    cluster.trust(report(&cluster)).unwrap();
    assert_eq!(cluster.led(0), (vec![1], true));
}

#[test]
fn an_inherited_isr_with_a_failed_directory_keeps_its_good_copy() {
    let report = |cluster: &mut Cluster, isr: &[u32]| {
        let change = Command::AlterPartition(cluster.alteration("t", isr));
        cluster.trust(change).unwrap();
    };
    let mut old = Cluster::default().at_version(2).with_kafka_brokers(3);
    old.create_assigned("t", vec![refs(&[1])]);
    old.assign(0, 1);
    old.reassign("t", Some(&[2, 3])).unwrap();
    report(&mut old, &[1, 2]);
    let directories = vec![directory(1, 1)];
    old.extend(&Command::FailDirectories { broker: old.session(1), directories }).unwrap();
    report(&mut old, &[1, 2]);

    let mut cluster = old.clone().at_version(3);
    assert_eq!(cluster.reassign("t", None), Err(RejectionCode::InvalidAssignment));
    cluster.reassign("t", Some(&[1])).unwrap();
    report(&mut cluster, &[1, 2]);
    assert_eq!(cluster.led(0), (vec![1, 2], true));

    // The broker copies the partition again, into its other directory.
    report(&mut cluster, &[2]);
    cluster.assign(0, 0);
    report(&mut cluster, &[1, 2]);
    assert_eq!(cluster.led(0), (vec![1], true));

    // A log of version 2 replays as it was decided.
    for target in [None, Some(&[1][..])] {
        let mut old = old.clone();
        old.reassign("t", target).unwrap();
        assert_eq!(old.led(0), (vec![1], false));
    }
}

#[test]
fn brokers_and_controllers_share_no_id() {
    let mut cluster = Cluster::for_kafka();
    let controller = |kafka_id| {
        Command::Announce(KafkaController {
            node: 1,
            id: id(kafka_id),
            listener_name: "C".parse().unwrap(),
            host: "h".parse().unwrap(),
            port: "1".parse().unwrap(),
        })
    };
    assert_eq!(cluster.extend(&controller(2)), Err(RejectionCode::InvalidRegistration));
    cluster.extend(&controller(3)).unwrap();
    assert_eq!(cluster.extend(&controller(4)), Err(RejectionCode::InvalidRegistration));
    assert_eq!(cluster.register_for_kafka(3, 3), Err(RejectionCode::InvalidRegistration));
}

#[test]
fn brokers_get_the_records_of_a_change_that_is_too_large_for_watchers() {
    let mut cluster = Cluster::for_kafka();
    for name in ["t", "u", "v"] {
        cluster.create_assigned(name, vec![refs(&[1, 2]); 8_000]);
    }
    let before = cluster.state.next_offset();
    cluster.run(Command::FenceBroker(cluster.session(1))).unwrap();
    assert!(cluster.state.batches_from(before).is_none());
    assert_eq!(cluster.state.kafka_records_from(before).unwrap().count(), 24_002);
}

#[test]
fn two_restores_of_one_state_use_no_epoch_and_no_producer_id_twice() {
    let mut backup = Cluster::for_kafka();
    backup.create_assigned("t", vec![refs(&[1, 2])]);
    let counters = |cluster: &mut Cluster| {
        let broker = cluster.session(1);
        cluster.run(Command::FenceBroker(broker)).unwrap();
        cluster.run(Command::AllocateProducerIds(AllocateProducerIds { broker })).unwrap();
        let block = &cluster.state.producer_id_block().unwrap().fields;
        let epoch = cluster.state.partition(&topic("t"), nth(0)).unwrap().fields.leader_epoch;
        (epoch, block.first_producer_id..block.next_producer_id, cluster.state.next_offset())
    };
    let mut lost = counters(&mut backup.clone());
    for seconds in [1, 10] {
        let mut restored = Cluster { clock: seconds * 1_000_000, ..backup.clone() };
        restored.state.resume_after_loss(Timestamp::from_micros(restored.clock));
        assert!(restored.state.kafka().unwrap().first_offset() > lost.2);
        let next = counters(&mut restored);
        assert!(next.0.get() > lost.0.get() + 1 && next.1.start >= lost.1.end, "{lost:?} {next:?}");
        lost = next;
    }
}
