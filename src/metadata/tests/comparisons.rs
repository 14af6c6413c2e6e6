//! The elections that wait for a comparison of logs, and the brokers of another history.

use super::losses::{LEVELS, Start};
use super::*;
use crate::state::unfinished_rescue;
use crate::{
    ChosenLeader, ChosenLeaders, Command, CreatePartitions, DivergentFetch, ElectionCause, LogEnd,
    Mandate, UnregisterBroker, Vacancy, has_leapt_since,
};

const UNCLEAN: &str = "unclean.leader.election.enable";

impl Cluster {
    pub(super) fn vacancy(&self) -> Vacancy {
        Vacancy::of(&self.state, &topic("t"), nth(0)).unwrap()
    }

    fn choice(&self, leader: u32, is_proven: bool) -> ChosenLeaders {
        let choice =
            ChosenLeader { repair: self.vacancy().led_by(id(leader)), logs: vec![], is_proven };
        let asked = Timestamp::from_micros(self.clock);
        ChosenLeaders { cause: ElectionCause::Automatic, asked, choices: vec![choice] }
    }

    fn install(&mut self, choice: ChosenLeaders) -> bool {
        self.extend(&Command::InstallLeaders(choice)).is_ok()
    }

    /// Holds the election of a controller that gets no answers, if `t` has no leader.
    pub(super) fn guess(&mut self) {
        if self.leader().is_none() {
            assert!(self.install(self.choice(self.vacancy().candidates[0].get(), false)));
        }
    }

    fn rescued(mut self) -> Self {
        self.state.declare_rescue(9);
        self.restore();
        self
    }

    fn diverge(&mut self, broker: u32, fetch: DivergentFetch) {
        self.extend(&Command::NoteDivergence(self.session(broker), fetch)).unwrap();
    }
}

#[test]
fn an_unfencing_elects_no_outdated_replica_from_version_4() {
    for (version, leader) in [(3, Some(2)), (4, None)] {
        let mut cluster = Cluster::founded(25, &[1, 2]).at_version(version);
        cluster.set_config(UNCLEAN, "true");
        cluster.stop(&[2, 1]);
        cluster.start(2, Start::Clean);
        assert_eq!(cluster.leader(), leader);
    }
}

#[test]
fn a_choice_is_void_after_a_change_of_the_partition_its_brokers_or_its_config() {
    let mut cluster = Cluster::founded(25, &[1, 2, 3]);
    cluster.set_config(UNCLEAN, "true");
    cluster.stop(&[3, 2, 1]);
    cluster.start(2, Start::Clean);
    let choice = cluster.choice(2, false);
    let changes: [fn(&mut Cluster); 3] = [
        |it| it.enrol(3, Start::Clean),
        |it| it.set_config(UNCLEAN, "false"),
        |it| drop(it.reassign("t", Some(&[3, 2, 1]))),
    ];
    for change in changes {
        let mut changed = cluster.clone();
        change(&mut changed);
        assert!(!changed.install(choice.clone()));
    }
    assert!(cluster.install(choice));
}

#[test]
fn a_displaced_replica_regains_its_claim_only_by_a_proof() {
    for level in LEVELS {
        let mut cluster = Cluster::founded(level, &[1, 2]).at_version(4);
        cluster.stop(&[2, 1]);
        cluster.start(1, Start::NewDisk);
        cluster.assign(0, 1);
        assert_eq!(cluster.vacancy().mandate, None);
        cluster.start(2, Start::Unclean);
        assert_eq!(cluster.vacancy().mandate, Some(Mandate::LostClaim));
        for (leader, is_proven) in [(1, false), (2, true), (1, true)] {
            assert_eq!(
                cluster.install(cluster.choice(leader, is_proven)),
                leader == 1 && is_proven
            );
        }
        // With eligible replicas, its unclean start has left it only the last known leader.
        assert_eq!(cluster.first("t").recovering, level == 33);
        assert_eq!(cluster.state.partition_table().marks.len(), 0);
    }
}

#[test]
fn a_new_disk_counts_against_a_replica_until_that_is_in_sync() {
    for (version, catches_up, guess) in [(3, true, 1), (4, true, 1), (3, false, 3), (4, false, 3)] {
        let mut cluster = Cluster::founded(25, &[2, 1]).at_version(version);
        cluster.stop(&[1]);
        cluster.start(1, Start::NewDisk);
        cluster.assign(0, 1);
        if catches_up {
            cluster.report_isr(&[2, 1]);
        }
        cluster = cluster.at_version(4);
        cluster.reassign("t", Some(&[3, 1])).unwrap();
        cluster.report_isr(&[2]);
        cluster.stop(&[2]);
        assert_eq!(cluster.vacancy().candidates[0], id(guess));
    }
}

#[test]
fn a_complete_replica_whose_directory_is_back_is_the_only_candidate() {
    for level in [25, 33] {
        let mut cluster = Cluster::founded(level, &[2, 1]);
        cluster.set_config("min.insync.replicas", "1");
        cluster.stop(&[1]);
        let mut broker = cluster.enrolment(1, Start::Clean);
        let own = broker.session.as_ref().unwrap().log_dirs.clone();
        broker.session.as_mut().unwrap().log_dirs.push(Uuid::from_u128(777));
        let register = Command::Register { broker, previous_epoch: None };
        cluster.extend(&register).unwrap();
        cluster.run(Command::UnfenceBroker(cluster.session(1))).unwrap();
        cluster.assign(0, 0);
        cluster.report_isr(&[2, 1]);
        cluster.stop(&[2]);
        cluster.start(2, Start::Unclean);
        let failure = Command::FailDirectories { broker: cluster.session(1), directories: own };
        cluster.extend(&failure).unwrap();
        assert_eq!(cluster.vacancy().candidates, [id(2)]);
        cluster.extend(&register).unwrap();
        assert_eq!(cluster.vacancy().candidates, [id(1)]);
        let cause = ElectionCause::Request(vec![cluster.vacancy().key()]);
        assert!(cluster.install(ChosenLeaders { cause, ..cluster.choice(1, false) }));
        assert_eq!((cluster.leader(), cluster.first("t").recovering), (Some(1), false));
    }
}

/// A partition moves from brokers 1 and 2 to 3 and 2. Only broker 3 is in sync.
fn moving_after_an_unclean_election() -> Cluster {
    let mut cluster = Cluster::founded(25, &[1, 2]);
    cluster.set_config(UNCLEAN, "true");
    cluster.reassign("t", Some(&[3, 2])).unwrap();
    cluster.report_isr(&[1]);
    cluster.stop(&[1]);
    assert!(cluster.install(cluster.choice(3, false)));
    cluster.start(1, Start::Clean);
    cluster
}

#[test]
fn an_unclean_cancel_leaves_the_choice_to_a_comparison() {
    let mut cluster = moving_after_an_unclean_election();
    cluster.reassign("t", None).unwrap();
    assert_eq!(cluster.claims(), "[] [] []");
    assert_eq!(cluster.vacancy().mandate, Some(Mandate::IntactMember));
}

#[test]
fn no_cancel_drops_the_messages_that_only_an_earlier_target_has() {
    let mut cluster = moving_after_an_unclean_election();
    cluster.reassign("t", Some(&[1, 2])).unwrap();
    assert_eq!(cluster.reassign("t", None).unwrap_err(), RejectionCode::InvalidAssignment);
    assert_eq!(cluster.leader(), Some(3));
}

#[test]
fn a_refused_broker_neither_gains_nor_loses_a_leadership() {
    for level in LEVELS {
        let mut cluster = Cluster::founded(level, &[1, 2]).rescued();
        let mut leading = cluster.clone();
        cluster.diverge(2, DivergentFetch::Ahead);
        cluster.topic("new", &[&[2, 3]]);
        cluster.stop(&[1]);
        assert_eq!((cluster.leader(), cluster.seen("new").1), (None, Some(3)));
        assert!(cluster.elect("t", Election::Unclean).is_err());

        leading.reassign("t", Some(&[2, 1])).unwrap();
        leading.diverge(1, DivergentFetch::Ahead);
        assert!(leading.elect("t", Election::Preferred).is_err());
        assert!(leading.reassign("t", Some(&[2])).is_err());
        assert!(leading.leader() == Some(1) && unfinished_rescue(&leading.state).is_some());
        leading.stop(&[1]);
        assert_eq!(leading.leader(), Some(2));
    }
}

#[test]
fn a_broker_of_another_history_returns_to_partitions_without_a_leader() {
    let mut cluster = Cluster::founded(33, &[1, 2, 3]).rescued();
    cluster.set_config(UNCLEAN, "true");
    cluster.diverge(2, DivergentFetch::Ahead);
    cluster.stop(&[2, 3]);
    cluster.diverge(2, DivergentFetch::Follows);
    assert!(cluster.state.has_diverged(id(2)));
    // A start on the refused metadata causes no outage.
    cluster.enrol(2, Start::Clean);
    assert_eq!(cluster.leader(), Some(1));
    cluster.diverge(2, DivergentFetch::Reset);
    assert_eq!(cluster.leader(), None, "the broker follows a leader before it registers");
    cluster.start(2, Start::Clean);
    assert_eq!((cluster.vacancy().mandate, cluster.state.disputes().1), (None, [id(3)].into()));
    cluster.start(3, Start::Clean);
    assert_eq!(cluster.vacancy().mandate, Some(Mandate::Dispute));
    let mut choice = cluster.choice(2, true);
    choice.choices[0].logs.push((id(2), Some(LogEnd { epoch: Some(7_000), offset: 1 })));
    assert!(cluster.install(choice));
    assert_eq!(cluster.first("t").leader_epoch.get(), 7_001);
    assert_eq!(unfinished_rescue(&cluster.state), None);
}

#[test]
fn the_partitions_of_a_refused_broker_wait_for_it_even_after_its_unregistration() {
    let mut cluster = Cluster::founded(33, &[1, 2]).rescued();
    cluster.diverge(2, DivergentFetch::Ahead);
    let former = cluster.session(2);
    cluster.stop(&[2]);
    let unregister = UnregisterBroker { broker: id(2).into(), epoch: None };
    cluster.run(Command::UnregisterBroker(unregister)).unwrap();
    assert_eq!(cluster.leader(), Some(1));
    assert!(cluster.extend(&Command::NoteDivergence(former, DivergentFetch::Ahead)).is_err());
    cluster.extend(&Command::NoteDivergence(former, DivergentFetch::Reset)).unwrap();
    assert_eq!((cluster.vacancy().mandate, cluster.state.disputes().1), (None, [id(2)].into()));
    cluster.start(2, Start::Clean);
    assert_eq!(cluster.vacancy().mandate, Some(Mandate::Dispute));
}

#[test]
fn a_partition_that_both_histories_add_has_other_leader_epochs_in_each() {
    for (version, skips) in [(3, false), (4, true)] {
        let mut ahead = Cluster::founded(25, &[1, 2]).at_version(version);
        let mut first = ahead.clone().rescued();
        let epochs = [&mut ahead, &mut first].map(|it| {
            let (topic, assignments) = (topic("t"), Some(vec![refs(&[1, 2])]));
            let change = CreatePartitions { topic, count: 2, assignments, seed: 0 };
            it.run(Command::CreatePartitions(change)).unwrap();
            it.state.partition(&topic, nth(1)).unwrap().fields.leader_epoch.get()
        });
        assert_eq!((epochs[0], epochs[1] >= 1_000), (0, skips));
        assert!(has_leapt_since(&first.state, &ahead.state));
    }
}

#[test]
fn a_second_import_has_the_topics_and_replicas_of_both_histories_and_no_isr() {
    let mut ahead = Cluster::founded(33, &[1, 2]);
    let mut first = ahead.clone().rescued();
    ahead.topic("late", &[&[2]]);
    first.topic("new", &[&[1]]);
    first.reassign("t", Some(&[3, 2])).unwrap();
    first.report_isr(&[1, 2, 3]);
    assert!(
        has_leapt_since(&first.state, &ahead.state) && !has_leapt_since(&ahead.state, &first.state)
    );
    ahead.state.inheritor().join_history(&first.state).unwrap();
    let second = ahead.rescued();
    second.state.check_invariants(Timestamp::from_micros(second.clock)).unwrap();
    assert_eq!((second.seen("late").1, second.seen("new").1), (Some(2), Some(1)));
    assert_eq!(
        (second.claims(), numbers(&second.vacancy().claimants)),
        ("[] [] []".into(), vec![1, 2, 3])
    );
    assert!(second.first("t").leader_epoch > first.first("t").leader_epoch);
}
