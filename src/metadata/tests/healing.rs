//! Tests of the rules for healing.

use super::jobs::{Answer, CONFLICT};
use super::*;
use crate::{HealChange, HealSettings, JobAction, JobChange, JobGoal, JobScope, JobState};

impl Cluster {
    fn alter_healing(&mut self, settings: HealSettings) {
        self.order(JobChange::Heal(HealChange::Alter(settings))).unwrap();
    }

    fn switch_healing(&mut self, is_on: bool) {
        self.alter_healing(HealSettings { is_on: Some(is_on), ..HealSettings::default() });
    }

    fn mark(&mut self, broker: u32) {
        self.alter_healing(HealSettings {
            begin_maintenance: [id(broker)].into(),
            ..HealSettings::default()
        });
    }

    fn heal(&mut self) -> Answer {
        let (scope, brokers) = (JobScope::DownBroker, [id(1)].into());
        self.order(JobChange::Heal(HealChange::Start { scope, brokers, reason: "down".into() }))
    }

    fn lose_commands(&mut self) {
        self.clock += 1_000;
        self.state.resume_after_loss(Timestamp::from_micros(self.clock));
    }
}

/// Five brokers, of which the first is down, with the topic `t` on the first three. Healing is on.
fn harmed() -> Cluster {
    let mut cluster = Cluster::of(5);
    cluster.topic("t", &[&[1, 2, 3]]);
    cluster.set(1, BrokerStatus::Fenced);
    cluster.switch_healing(true);
    cluster
}

#[test]
fn healing_starts_no_job_against_the_latest_word_or_state() {
    let events: [fn(&mut Cluster); 6] = [
        |it| it.switch_healing(false),
        |it| it.mark(1),
        |it| it.set(5, BrokerStatus::Fenced),
        |it| it.start_job(JobGoal::Drain([id(1)].into())).unwrap(),
        |it| it.heal().map(|()| it.act(1, JobAction::Cancel)).unwrap(),
        Cluster::lose_commands,
    ];
    assert_eq!(harmed().heal(), Ok(()));
    for (number, event) in events.into_iter().enumerate() {
        let mut cluster = harmed();
        event(&mut cluster);
        assert_eq!(cluster.heal(), CONFLICT, "{number}");
    }
}

#[test]
fn a_job_of_healing_begins_no_move_against_the_latest_word_or_state() {
    let events: [fn(&mut Cluster); 4] = [
        |it| it.mark(1),
        |it| it.mark(4),
        |it| it.set(5, BrokerStatus::Fenced),
        |it| it.set(1, BrokerStatus::Alive),
    ];
    let mut started = harmed();
    started.heal().unwrap();
    assert_eq!(started.clone().advance(&[4, 2, 3]), Ok(()));
    assert_eq!(started.clone().advance(&[2, 3]), CONFLICT);
    for (number, event) in events.into_iter().enumerate() {
        let mut cluster = started.clone();
        event(&mut cluster);
        assert_eq!(cluster.advance(&[4, 2, 3]), CONFLICT, "{number}");
    }
}

#[test]
fn turning_healing_off_undoes_its_moves_and_is_no_cancel_of_an_operator() {
    let mut cluster = harmed();
    cluster.heal().unwrap();
    cluster.advance(&[4, 2, 3]).unwrap();
    cluster.switch_healing(false);
    assert_eq!((cluster.job().state, cluster.holders()), (JobState::Cancelled, vec![1, 2, 3]));
    cluster.switch_healing(true);
    assert_eq!(cluster.heal(), Ok(()));
}

#[test]
fn a_restore_suspends_healing_until_it_is_turned_on_again() {
    let mut cluster = harmed();
    cluster.lose_commands();
    cluster.mark(4);
    assert_eq!(cluster.heal(), CONFLICT);
    cluster.switch_healing(true);
    assert_eq!(cluster.heal(), Ok(()));
}
