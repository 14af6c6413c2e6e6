//! The elections that decide whether messages survive: after unclean stops, lost disks and restores.

use super::kafka::directory;
use super::*;
use crate::{
    AlterConfigs, BrokerFile, Command, ConfigChange, ConfigOperation, ConfigResource, Finding,
    UnregisterBroker, Vacancy,
};

/// The levels of `metadata.version` of a new cluster without and with eligible leader replicas.
pub(super) const LEVELS: [u16; 2] = [25, 33];

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Start {
    Clean,
    Unclean,
    NewDisk,
}

impl Cluster {
    /// Three active brokers, and the topic `t` with the minimum ISR 2.
    pub(super) fn founded(level: u16, replicas: &[u32]) -> Self {
        let mut cluster = Self::default();
        cluster
            .extend(&Command::Found {
                cluster_id: "c".into(),
                level: Some(level),
                only_if_unused: true,
            })
            .unwrap();
        (1..=3).for_each(|broker| cluster.start(broker, Start::Unclean));
        if cluster.state.wants_eligible() {
            (1..=3).for_each(|broker| cluster.read_file(broker, 1));
            cluster.extend(&Command::TurnOnEligible).unwrap();
        }
        cluster.topic("t", &[replicas]);
        cluster.set_config("min.insync.replicas", "2");
        cluster
    }

    pub(super) fn read_file(&mut self, broker: u32, min_isr: u32) {
        let file = Some(BrokerFile { min_isr, replication_factor: min_isr, partitions: 1 });
        let finding = Finding::Called { file, obstacle: None };
        self.extend(&Command::NoteBroker(self.session(broker), finding)).unwrap();
    }

    pub(super) fn set_config(&mut self, name: &str, value: &str) {
        let operation = ConfigOperation::Set(value.parse().unwrap());
        let changes = vec![ConfigChange { name: name.parse().unwrap(), operation }];
        let resource = ConfigResource::Topic("t".parse().unwrap());
        self.run(Command::AlterConfigs(AlterConfigs { resource, changes })).unwrap();
    }

    pub(super) fn stop(&mut self, brokers: &[u32]) {
        for broker in brokers {
            self.run(Command::FenceBroker(self.session(*broker))).unwrap();
        }
    }

    pub(super) fn enrolment(&self, broker: u32, start: Start) -> RegisterBroker {
        let any = FeatureRange::new(0, 33).unwrap();
        let features = self.state.known_features().iter().map(|it| (it.name.parse().unwrap(), any));
        let replaces = self.state.broker(&id(broker).into()).map(|last| last.fields.broker_epoch);
        let session = Session {
            timeout: 9_000_u32.try_into().unwrap(),
            listeners: vec![],
            log_dirs: vec![directory(broker, (start == Start::NewDisk).into())],
            features: features.collect(),
            replaces,
        };
        RegisterBroker { session: Some(session), ..registration(broker, (self.clock + 1).into()) }
    }

    pub(super) fn enrol(&mut self, broker: u32, start: Start) {
        let broker = self.enrolment(broker, start);
        let previous_epoch =
            broker.session.as_ref().unwrap().replaces.filter(|_| start == Start::Clean);
        match self.state.kafka() {
            Some(_) => self.extend(&Command::Register { broker, previous_epoch }).unwrap(),
            None => self.extend(&Command::RegisterBroker(broker)).unwrap(),
        };
    }

    pub(super) fn start(&mut self, broker: u32, start: Start) {
        self.enrol(broker, start);
        self.run(Command::UnfenceBroker(self.session(broker))).unwrap();
    }

    pub(super) fn report_isr(&mut self, isr: &[u32]) {
        let change = Command::AlterPartition(self.alteration("t", isr));
        self.trust(change).unwrap();
    }

    pub(super) fn leader(&self) -> Option<u32> {
        self.seen("t").1
    }

    /// The ISR, the ELR and the last known leader of `t`.
    pub(super) fn claims(&self) -> String {
        let partition = self.first("t");
        format!(
            "{:?} {:?} {:?}",
            self.seen("t").0,
            numbers(&partition.eligible_leader_replicas),
            numbers(partition.last_known_leader.as_slice())
        )
    }

    pub(super) fn restore(&mut self) {
        self.clock += 1_000_000;
        self.state.resume_after_loss(Timestamp::from_micros(self.clock));
    }
}

#[test]
fn a_replica_that_left_below_the_minimum_leads_after_a_clean_restart() {
    let mut cluster = Cluster::founded(33, &[1, 2, 3]);
    for (broker, claims) in [(3, "[1, 2] [] []"), (2, "[1] [2] []"), (1, "[] [1, 2] [1]")] {
        cluster.stop(&[broker]);
        assert_eq!(cluster.claims(), claims);
    }
    cluster.start(3, Start::Clean);
    cluster.start(1, Start::Unclean);
    assert_eq!(cluster.claims(), "[] [2] [1]");
    let mut unlucky = cluster.clone();
    cluster.start(2, Start::Clean);
    assert_eq!((cluster.leader(), cluster.first("t").recovering), (Some(2), false));
    assert_eq!(cluster.claims(), "[2] [] []");
    unlucky.start(2, Start::Unclean);
    unlucky.guess();
    assert_eq!((unlucky.leader(), unlucky.first("t").recovering), (Some(1), true));
    assert_eq!([cluster, unlucky].map(|it| it.state.election_counts().unclean), [0, 1]);
}

#[test]
fn the_elr_outlasts_isr_changes_below_the_minimum_but_no_other_minimum() {
    let mut cluster = Cluster::founded(33, &[1, 2, 3]);
    cluster.set_config("min.insync.replicas", "9");
    for (isr, claims) in [
        (&[1][..], "[1] [2, 3] []"),
        (&[1, 2, 3], "[1, 2, 3] [] []"),
        (&[1, 3], "[1, 3] [2] []"),
        (&[1], "[1] [2, 3] []"),
    ] {
        cluster.report_isr(isr);
        assert_eq!(cluster.claims(), claims);
    }
    cluster.set_config("retention.ms", "1");
    assert_eq!(cluster.claims(), "[1] [2, 3] []");
    cluster.set_config("min.insync.replicas", "1");
    assert_eq!(cluster.claims(), "[1] [] []");
}

#[test]
fn a_partition_without_an_isr_keeps_its_candidates_under_another_minimum() {
    for (minimum, claims) in [("1", "[2] [] []"), ("3", "[2] [1] []")] {
        let mut cluster = Cluster::founded(33, &[3, 1, 2]);
        cluster.stop(&[3, 2, 1]);
        cluster.set_config("min.insync.replicas", minimum);
        cluster.start(3, Start::Clean);
        assert_eq!(cluster.claims(), "[] [1, 2] [1]");
        cluster.start(2, Start::Clean);
        assert_eq!(cluster.claims(), claims);
    }
}

#[test]
fn a_crash_ends_an_eligibility_that_has_outlasted_its_feature() {
    for start in [Start::Clean, Start::Unclean] {
        let mut cluster = Cluster::founded(33, &[1, 2]);
        cluster.stop(&[2, 1]);
        cluster.set_levels(&[("eligible.leader.replicas.version", 0)]).unwrap();
        cluster.start(2, Start::Unclean);
        assert_eq!(cluster.claims(), "[] [1] [1]");
        cluster.start(1, start);
        cluster.guess();
        assert_eq!(cluster.leader(), Some(1));
    }
}

#[test]
fn an_active_broker_that_names_a_new_disk_over_http_loses_the_lead_from_version_3() {
    for (version, leader) in [(2, 1), (3, 2)] {
        let mut cluster = Cluster::default().at_version(version);
        (1..=2).for_each(|broker| cluster.start(broker, Start::Unclean));
        cluster.topic("t", &[&[1, 2]]);
        let uuid = cluster.state.broker(&id(1).into()).unwrap().fields.uuid;
        let again = RegisterBroker { uuid, ..cluster.enrolment(1, Start::NewDisk) };
        cluster.run(Command::RegisterBroker(again)).unwrap();
        assert_eq!(cluster.leader(), Some(leader));
    }
}

#[test]
fn a_replica_on_a_new_disk_does_not_lead_while_others_exist() {
    for level in LEVELS {
        let mut cluster = Cluster::founded(level, &[1, 2]);
        cluster.stop(&[2, 1]);
        cluster.start(2, Start::Unclean);
        cluster.start(1, Start::NewDisk);
        assert_eq!(cluster.leader(), None);
        let mut repaired = cluster.clone();
        cluster.assign(0, 1);
        assert_eq!(cluster.claims(), "[] [] []");
        assert!(cluster.elect("t", Election::Preferred).is_err());
        cluster.elect("t", Election::Unclean).unwrap();
        assert_eq!(cluster.leader(), Some(2));

        // The old disk returns before the broker has created the replica again.
        repaired.stop(&[1]);
        repaired.start(1, Start::Unclean);
        repaired.guess();
        assert_eq!(repaired.leader(), Some(1));

        let mut single = Cluster::founded(level, &[1]);
        single.stop(&[1]);
        single.start(1, Start::NewDisk);
        single.assign(0, 1);
        assert_eq!(single.leader(), Some(1));
    }
}

#[test]
fn a_move_onto_the_lost_last_leader_keeps_the_outdated_copy() {
    for level in LEVELS {
        let mut cluster = Cluster::founded(level, &[1, 2]);
        cluster.stop(&[2, 1]);
        cluster.start(2, Start::Unclean);
        cluster.start(1, Start::NewDisk);
        cluster.reassign("t", Some(&[1])).unwrap();
        assert_eq!(numbers(&cluster.first("t").replicas), [1, 2]);

        cluster.assign(0, 1);
        cluster.elect("t", Election::Unclean).unwrap();
        assert_eq!(cluster.leader(), Some(2));
        cluster.report_isr(&[2]);
        cluster.report_isr(&[1, 2]);
        assert_eq!(numbers(&cluster.first("t").replicas), [1]);
    }
}

#[test]
fn no_cancel_returns_to_a_lost_directory() {
    for level in LEVELS {
        for (stopped, is_unclean) in [(&[2, 1][..], "false"), (&[2, 1], "true"), (&[1], "true")] {
            let mut cluster = Cluster::founded(level, &[1]);
            cluster.set_config("unclean.leader.election.enable", is_unclean);
            cluster.stop(&[3]);
            cluster.reassign("t", Some(&[2, 3])).unwrap();
            cluster.report_isr(&[1, 2]);
            cluster.stop(stopped);
            cluster.start(1, Start::NewDisk);
            assert_eq!(cluster.reassign("t", None), Err(RejectionCode::InvalidAssignment));
        }
    }
}

#[test]
fn a_broker_that_registers_a_new_disk_over_http_leaves_the_isr_from_version_3() {
    for (version, start, leader) in
        [(2, Start::NewDisk, Some(1)), (3, Start::Unclean, Some(1)), (3, Start::NewDisk, None)]
    {
        let mut cluster = Cluster::default().at_version(version);
        (1..=2).for_each(|broker| cluster.start(broker, Start::Unclean));
        cluster.topic("t", &[&[1, 2]]);
        cluster.stop(&[2, 1]);
        cluster.start(2, Start::Unclean);
        cluster.start(1, start);
        assert_eq!(cluster.leader(), leader);
    }
}

#[test]
fn the_last_member_of_a_restored_isr_leads_although_unclean_elections_are_allowed() {
    for (level, version) in [(25, 3), (33, 3), (25, 2)] {
        let mut cluster = Cluster::founded(level, &[1, 2, 3]);
        cluster.set_config("unclean.leader.election.enable", "true");
        cluster = cluster.at_version(version);
        cluster.restore();
        if version < 3 {
            cluster = cluster.at_version(3);
        }
        for broker in [1, 2] {
            cluster.stop(&[broker]);
            cluster.start(broker, Start::Clean);
        }
        cluster.stop(&[3]);
        cluster.enrol(3, Start::Unclean);
        cluster = cluster.at_version(4);
        assert_eq!(
            (cluster.leader(), Vacancy::unclean_candidates(&cluster.state).flatten().count()),
            (None, 0)
        );

        let mut abandoned = cluster.clone();
        abandoned
            .run(Command::UnregisterBroker(UnregisterBroker { broker: id(3).into(), epoch: None }))
            .unwrap();
        assert_eq!(Vacancy::unclean_candidates(&abandoned.state).flatten().count(), 1);

        cluster.run(Command::UnfenceBroker(cluster.session(3))).unwrap();
        assert_eq!((cluster.leader(), cluster.state.election_counts().unclean), (Some(3), 0));
        cluster.stop(&[3]);
        cluster.guess();
        assert_eq!(cluster.leader(), Some(1));
    }
}
