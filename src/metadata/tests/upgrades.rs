//! Tests of the entry that activates a version, and of the hashes of refusals.

use yakt_base::codec::encode_versioned;
use yakt_base::machine::{IdempotencyKey, Proposal, Replicated};

use super::*;
use crate::migrate::rules::Rules;
use crate::{DeleteTopic, HistoryQuery, Outcome, Rejection};

/// The action and the values of each entry in the history of `state`.
fn history(state: &State) -> Vec<String> {
    let entries = state.history().page(&HistoryQuery::default(), true).unwrap().entries;
    let values = entries.iter().flat_map(|entry| entry.changes.iter().map(move |it| (entry, it)));
    values
        .map(|(entry, it)| format!("{} {} {:?} {:?}", entry.action, it.field, it.before, it.after))
        .collect()
}

#[test]
fn the_history_records_an_upgrade_from_version_5_on() {
    let mut state = Replicated::<State>::at_version(3);
    state.upgrade(Timestamp::ZERO, 4);
    assert_eq!(history(&state), [""; 0], "version 4 is closed");
    state.upgrade(Timestamp::ZERO, 5);
    state.upgrade(Timestamp::ZERO, 5);
    let state = Replicated::<State>::decode(&state.encode()).unwrap();
    assert_eq!(history(&state), [r#"upgrade machine Some("4") Some("5")"#]);
    assert_eq!(history(&Replicated::<State>::at_version(5)), [""; 0], "the cluster is new");
}

#[test]
fn an_upgrade_gives_no_epoch_to_a_shadow_without_records() {
    let mut shadow = State::shadow_of("MkU3OEVBNTcwNTJENDM2Qg", Timestamp::ZERO);
    shadow.replace_rules(Rules(4));
    shadow.note_command_term(3);
    shadow.upgrade_to(Timestamp::ZERO, 5);
    assert!(shadow.kafka().is_some_and(|kafka| !kafka.epochs.are_kept()));
}

#[test]
fn only_the_code_of_a_refusal_is_hashed_from_version_5_on() {
    let hashed = |version, outcome: &Outcome| {
        Replicated::<State>::at_version(version).hashed_refusal(&encode_versioned(outcome))
    };
    let refusal = |code, text| Err(Rejection::new(code, text));
    let unknown = refusal(RejectionCode::UnknownTopic, "there is no such topic");
    assert!(hashed(5, &unknown).is_some());
    assert_eq!(hashed(5, &unknown), hashed(5, &refusal(RejectionCode::UnknownTopic, "reworded")));
    assert_ne!(hashed(5, &unknown), hashed(5, &refusal(RejectionCode::UnknownBroker, "")));
    assert_eq!(hashed(5, &Ok(Reply::Record(Cluster::default().register(1, 1)))), None);
    assert_eq!(hashed(4, &unknown), None);
}

/// The two commands differ only in a UUID, which their refusals name. So their texts differ as
/// those of two programs would.
#[test]
fn nodes_agree_although_the_texts_of_a_refusal_differ() {
    let refused = |version, name| {
        let mut state = Replicated::<State>::at_version(version);
        let key = IdempotencyKey::new("key", 7).ok();
        let change = Command::DeleteTopic(DeleteTopic { topic: topic(name) });
        let applied =
            state.apply(&Proposal::new::<State>(Timestamp::ZERO, key, &change.into())).unwrap();
        ((state.effect, state.fingerprint().unwrap()), applied.outcome)
    };
    for (version, agree) in [(4, false), (5, true)] {
        let (one, other) = (refused(version, "a"), refused(version, "b"));
        assert_ne!(one.1, other.1);
        assert_eq!(one.0 == other.0, agree, "version {version}");
    }
}
