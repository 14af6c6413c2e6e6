//! Snapshots that are damaged, or contain stamps from the future.

use yakt_base::codec::{DecodeError, Parts, encode_versioned};
use yakt_base::machine::Snapshot;

use super::*;

/// The state after it was written and read again.
pub(super) fn restored(state: &State, now: Timestamp) -> Result<State, DecodeError> {
    let bytes = encode_versioned(&state.written());
    let mut parts = Parts::of(&bytes)?;
    let restored = State::read(&mut parts, now)?;
    parts.end()?;
    assert!(encode_versioned(&restored.written()) == bytes, "the restored state has other bytes");
    Ok(restored)
}

/// If a node accepted such a state, the next command would have an earlier stamp than the last
/// record, and fail an assertion.
#[test]
fn a_state_with_changes_from_the_future_is_refused() {
    let mut cluster = Cluster::of(2);
    cluster.topic("t", &[&[1, 2], &[2, 1]]);
    let last = cluster.state.last_change();
    restored(&cluster.state, last).unwrap();
    restored(&cluster.state, Timestamp::from_micros(last.micros() - 1)).unwrap_err();
}

/// After a change of any single byte, decoding fails or returns a state that keeps all invariants.
#[test]
fn a_damaged_state_is_refused_or_keeps_its_invariants() {
    let mut cluster = Cluster::of(2);
    cluster.register_session(3, 3).unwrap();
    cluster.topic("t", &[&[1, 2], &[2, 1]]);
    cluster.topic("u", &[&[1]]);
    cluster.reassign("u", Some(&[2])).unwrap();
    cluster.run(Command::DeleteTopic(crate::DeleteTopic { topic: topic("t") })).unwrap();
    let now = cluster.state.last_change();
    let bytes = encode_versioned(&cluster.state.written());
    let mut refused = 0;
    for place in 1..bytes.len() {
        for damage in [1, 2, 0x80, 0xff] {
            let mut damaged = bytes.clone();
            damaged[place] ^= damage;
            let read = Parts::of(&damaged).and_then(|mut parts| State::read(&mut parts, now));
            match read {
                Ok(state) => state.check_invariants(now).unwrap(),
                Err(_) => refused += 1,
            }
        }
    }
    assert!(refused > bytes.len(), "{refused} of {} changes were refused", 4 * bytes.len());
}
