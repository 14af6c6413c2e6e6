//! Brokers with sessions (KIP-631).

use super::*;
use crate::BrokerStatus::{Alive, Closed, Fenced, Unfenced};

#[test]
fn a_broker_with_a_session_is_fenced_until_it_has_caught_up() {
    let mut cluster = Cluster::default();
    let session = cluster.register_session(1, 7).unwrap();
    assert_eq!((cluster.status(1), session.broker_epoch.get()), (Fenced, 0));
    cluster.run(Command::UnfenceBroker(session)).unwrap();
    assert_eq!(cluster.status(1), Alive);
    cluster.run(Command::FenceBroker(session)).unwrap();
    assert_eq!(cluster.status(1), Fenced);
}

#[test]
fn a_command_whose_change_was_already_made_writes_nothing() {
    let mut cluster = Cluster::default();
    let session = cluster.register_session(1, 7).unwrap();
    let offset = cluster.state.next_offset();
    assert_eq!(cluster.register_session(1, 7), Ok(session));
    cluster.run(Command::FenceBroker(session)).unwrap();
    cluster.run(Command::BeginShutdown(session)).unwrap();
    assert_eq!(cluster.state.next_offset(), offset);
}

#[test]
fn a_new_incarnation_waits_for_the_fencing_of_the_old_one() {
    let mut cluster = Cluster::default();
    let old = cluster.register_session(1, 7).unwrap();
    cluster.run(Command::UnfenceBroker(old)).unwrap();
    assert_eq!(cluster.register_session(1, 8), Err(RejectionCode::DuplicateBroker));
    cluster.run(Command::FenceBroker(old)).unwrap();
    let new = cluster.register_session(1, 8).unwrap();
    // The registration is the last record. Two records that close the old incarnation come before
    // it.
    let offset = cluster.state.next_offset().get();
    assert_eq!(new.broker_epoch.get(), offset - 1);
    let old_uuid = Uuid::from_u128(7).into();
    assert_eq!(cluster.state.broker(&old_uuid).unwrap().fields.broker_status, Closed);
    for change in [Command::UnfenceBroker(old), Command::FenceBroker(old)] {
        assert_eq!(cluster.run(change), Err(RejectionCode::StaleBrokerEpoch));
    }
    cluster.run(Command::UnfenceBroker(new)).unwrap();
}

#[test]
fn a_broker_without_a_session_is_never_replaced_while_it_lives() {
    let mut cluster = Cluster::of(1);
    cluster.set(1, Fenced);
    assert_eq!(cluster.register_session(1, 8), Err(RejectionCode::DuplicateBroker));
    cluster.set(1, Closed);
    cluster.register_session(1, 8).unwrap();
}

#[test]
fn a_broker_that_shuts_down_hands_over_its_partitions() {
    let mut cluster = Cluster::of(2);
    let session = cluster.register_session(3, 3).unwrap();
    cluster.run(Command::UnfenceBroker(session)).unwrap();
    cluster.topic("shared", &[&[3, 1, 2]]);
    cluster.topic("alone", &[&[3]]);
    assert_eq!(cluster.state.partitions_led_by(id(3)), 2);
    cluster.run(Command::BeginShutdown(session)).unwrap();
    assert_eq!(cluster.status(3), Unfenced);
    assert_eq!(cluster.seen("shared"), (vec![1, 2], Some(1), [1, 1]));
    assert_eq!(cluster.seen("alone"), (vec![3], None, [1, 1]));
    assert_eq!(cluster.state.partitions_led_by(id(3)), 0);
    cluster.topic("new", &[&[3, 2]]);
    assert_eq!(cluster.seen("new"), (vec![2], Some(2), [0, 0]));
    assert_eq!(cluster.alter("new", &[2, 3]), Err(RejectionCode::IneligibleReplica));
}

#[test]
fn a_log_directory_has_one_owner() {
    let mut cluster = Cluster::default();
    let dir = |dir| vec![Uuid::from_u128(dir)];
    let mut register = |broker, log_dirs| {
        let timeout = 9_000_u32.try_into().unwrap();
        let (listeners, features) = (vec![], features());
        let session = Session { timeout, listeners, log_dirs, features, replaces: None };
        let registration = registration(broker, broker.into());
        let change = RegisterBroker { session: Some(session), ..registration };
        cluster.run(Command::RegisterBroker(change)).map(drop)
    };
    assert_eq!(register(1, dir(500)), Ok(()));
    for bad in [vec![], dir(500), dir(1), [dir(501), dir(501)].concat()] {
        assert_eq!(register(2, bad), Err(RejectionCode::InvalidRegistration));
    }
    assert_eq!(register(2, dir(501)), Ok(()));
}

/// The bug was: a duplicate `UnfenceBroker` arrived after the shutdown had begun. It made the
/// broker `ALIVE` again, so the broker was given partitions while it was stopping.
#[test]
fn a_late_heartbeat_does_not_cancel_a_shutdown() {
    let mut cluster = Cluster::of(1);
    let session = cluster.register_session(3, 3).unwrap();
    cluster.run(Command::UnfenceBroker(session)).unwrap();
    cluster.run(Command::BeginShutdown(session)).unwrap();
    cluster.run(Command::UnfenceBroker(session)).unwrap();
    cluster.set(3, Unfenced);
    cluster.topic("new", &[&[3, 1]]);
    assert_eq!(cluster.seen("new"), (vec![1], Some(1), [0, 0]));
}

/// The bug was: two processes with one broker id registered at the same time, and the second one
/// replaced the first.
#[test]
fn a_session_that_has_not_expired_is_not_replaced() {
    let mut cluster = Cluster::default();
    let first = cluster.register_session(1, 7).unwrap();
    let session = |replaces| Session {
        timeout: 9_000_u32.try_into().unwrap(),
        listeners: vec![],
        log_dirs: vec![Uuid::from_u128(1_001)],
        features: features(),
        replaces,
    };
    for (session, outcome) in [
        (None, Err(RejectionCode::DuplicateBroker)),
        (Some(session(None)), Err(RejectionCode::DuplicateBroker)),
        (Some(session(Some(first.broker_epoch.next()))), Err(RejectionCode::DuplicateBroker)),
        (Some(session(Some(first.broker_epoch))), Ok(())),
    ] {
        let change = RegisterBroker { session, ..registration(1, 8) };
        assert_eq!(cluster.run(Command::RegisterBroker(change)).map(drop), outcome);
    }
}
