//! A broker keeps all SCRAM users, however it groups their records, and a session follows its user.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use yakt_metadata::ScramMechanism;

use super::*;
use crate::kafka::session::SignedIn;

/// Gives `user` new keys, or deletes it.
fn alter(leader: &mut Shadow, user: &str, exists: bool) -> Result<(), String> {
    let kind = ScramMechanism::Sha256;
    let changes =
        vec![(kind, exists.then(|| kind.derive(b"p", leader.clock.to_be_bytes().into(), 1)))];
    leader.run(&Command::AlterScram { user: user.into(), changes })
}

/// The users of a broker that reads the whole log, if each delta has its removals first.
fn replayed(leader: &Shadow) -> BTreeSet<String> {
    let log: Vec<_> = leader.log(0).iter().map(|it| it.decode().unwrap()).collect();
    let mut users = BTreeSet::new();
    for delta in log.split(|it| matches!(it, LogRecord::BeginTransaction(_))) {
        let changes = delta.iter().filter_map(|record| match record {
            LogRecord::Scram(it) => Some((it.name.clone(), true)),
            LogRecord::RemoveScram(it) => Some((it.name.clone(), false)),
            _ => None,
        });
        let changes: BTreeMap<_, _> = changes.collect();
        users.retain(|user| changes.get(user) != Some(&false));
        if !users.is_empty() || changes.values().all(|exists| *exists) {
            users.extend(changes.into_iter().filter_map(|(user, exists)| exists.then_some(user)));
        }
    }
    users
}

/// The first no-op must restore the user b, and the second one must be plain.
fn assert_restored(mut leader: Shadow) {
    assert_eq!(replayed(&leader), [].into());
    leader.run(&Command::Idle).unwrap();
    assert_eq!(replayed(&leader), ["b".to_owned()].into());
    let end = leader.state.next_offset().get();
    leader.run(&Command::Idle).unwrap();
    assert_eq!(leader.log(end).len(), 1);
}

#[test]
fn the_users_are_written_again_after_a_takeover() {
    let mut shadow = Shadow::new();
    let add = |name: &str| {
        LogRecord::Scram(records::ScramRecord {
            name: name.into(),
            mechanism: 1,
            ..Default::default()
        })
    };
    let removal =
        LogRecord::RemoveScram(records::RemoveScramRecord { name: "a".into(), mechanism: 1 });
    shadow.commit(&[add("a"), add("b"), removal]).unwrap();
    shadow.take_over();
    assert_restored(shadow);
}

#[test]
fn the_users_are_written_again_after_an_upgrade() {
    let mut leader = Shadow::new();
    leader.activate(3);
    leader.take_over();
    for (user, exists) in [("a", true), ("b", true), ("a", false)] {
        alter(&mut leader, user, exists).unwrap();
    }
    leader.activate(4);
    assert_restored(leader);
}

#[test]
fn a_session_outlasts_new_passwords_and_snapshots_but_no_deletion() {
    let mut leader = Shadow::new();
    leader.take_over();
    alter(&mut leader, "a", true).unwrap();
    let first = leader.state.kafka().unwrap().security.scram.get_min().unwrap().clone();
    let mut session = SignedIn::new(first.clone(), &leader.state).unwrap();
    for _ in 0..2 {
        alter(&mut leader, "a", true).unwrap();
        assert!(session.follow(&leader.state));
        let bytes = encode_versioned(&leader.state.written());
        leader.state = State::read(&mut Parts::of(&bytes).unwrap(), leader.tick()).unwrap();
        assert!(session.follow(&leader.state));
    }
    assert!(SignedIn::new(first, &leader.state).is_none(), "an old password opens no session");
    for exists in [false, true] {
        alter(&mut leader, "a", exists).unwrap();
        assert!(!session.follow(&leader.state));
    }
}

proptest! {
    #[test]
    fn no_changes_make_a_broker_drop_a_user(all in proptest::collection::vec(("[abc]", any::<bool>()), 0..12)) {
        let (mut leader, mut users) = (Shadow::new(), BTreeSet::new());
        leader.take_over();
        for (user, exists) in all {
            prop_assert_eq!(alter(&mut leader, &user, exists).is_ok(), users.remove(&user) || exists);
            users.extend(exists.then_some(user));
            prop_assert_eq!(&replayed(&leader), &users);
        }
    }
}
