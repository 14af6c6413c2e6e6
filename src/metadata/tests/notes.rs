//! Tests of the epochs of Kafka mode, and of the notes of leaders.

use std::time::Duration;

use bytes::Bytes;
use yakt_base::machine::command::encode_command;
use yakt_base::machine::{Proposal, Replicated};

use super::*;

/// Applies `change` in `term`, and continues from a snapshot. Returns the last offset.
fn write(state: &mut Replicated<State>, term: u64, change: &Command) -> u64 {
    let active = state.active_version().machine;
    write_bytes(state, term, encode_command::<State>(&change.clone().into(), active).unwrap())
}

fn write_bytes(state: &mut Replicated<State>, term: u64, command: Bytes) -> u64 {
    state.enter_term(term);
    state.apply(&Proposal { clock: Timestamp::ZERO, key: None, command: Some(command) }).unwrap();
    state.check_invariants().unwrap();
    *state = Replicated::decode(&state.encode()).unwrap();
    state.next_offset().get() - 1
}

#[test]
fn offsets_keep_their_epochs_from_the_activation_on() {
    let state = &mut Replicated::<State>::at_version(2);
    let old = write_bytes(state, 2, stored::enabling_of_version_2());
    assert!(!state.kafka().unwrap().epochs.are_kept());
    state.enter_term(4);
    state.upgrade(Timestamp::ZERO, 3);
    let new = write(state, 6, &Command::Idle);
    assert_eq!(write(state, 6, &Command::RaiseEpoch), new);
    let raised = write(state, 6, &Command::Idle);
    let epochs = [old, new, raised].map(|offset| state.kafka().unwrap().epochs.at(offset));
    assert_eq!(epochs, [4, 6, 6 + (1 << 20)].map(Some));
}

#[test]
fn a_noted_silence_ends_when_it_is_cleared_or_restored() {
    let cluster = Cluster::of(2);
    let ([one, two], mut state) = ([1, 2].map(|it| cluster.session(it)), cluster.state);
    let (now, end) = (state.last_change(), state.next_offset());
    state.apply(now, &Command::NoteSilences(vec![(one, 5), (two, 7)]).into()).unwrap();
    state.apply(now, &Command::NoteSilences(vec![(one, 0)]).into()).unwrap();
    assert_eq!(state.noted_silences().collect::<Vec<_>>(), [(two, Duration::from_millis(7))]);
    assert_eq!(state.next_offset(), end);
    state.resume_after_loss(now);
    assert_eq!(state.noted_silences().count(), 0);
}
