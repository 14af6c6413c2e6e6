//! Recorded logs pin the rules of each closed version.

use flate2::read::GzDecoder;
use yakt_base::codec::decode_versioned;
use yakt_base::machine::{EntryResult, Replicated};

use crate::State;

const RULES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/formats/rules");

fn bytes_of(digits: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap();
    (0..digits.len()).step_by(2).map(byte).collect()
}

/// Replays the logs in `tests/formats/rules` that begin at this `version` of the machine.
///
/// Release 0.5.0 has applied them. Together they take both sides of each branch on a rule, if a log
/// can reach it. An empty line separates two logs. Every other line is an entry: its term, its
/// proposal, the hash of its output, and the digest of the state after it.
#[expect(clippy::disallowed_methods, reason = "it reads the recorded files")]
fn replay_logs(version: u32) {
    let packed = std::fs::read(format!("{RULES}/version-{version}.txt.gz")).unwrap();
    let text = std::io::read_to_string(GzDecoder::new(&*packed)).unwrap();
    for (number, log) in text.split("\n\n").enumerate() {
        let mut state = Replicated::<State>::before_log();
        for (index, line) in (1..).zip(log.lines()) {
            let words: Vec<_> = line.split(' ').collect();
            state.note_entry(words[0].parse().unwrap(), index);
            state.apply(&decode_versioned(&bytes_of(words[1])).unwrap()).unwrap();
            let hash = match state.effect {
                EntryResult::Output(hash) => format!("{hash:08x}"),
                EntryResult::None | EntryResult::Incomparable => "-".to_owned(),
            };
            let place = format!("entry {index} of log {number}");
            assert_eq!([hash, format!("{:016x}", state.digest())], words[2..], "{place}");
            state.check_invariants().expect(&place);
        }
        assert_eq!(state.active_version().machine, 4, "each log ends at version 4");
    }
}

#[test]
fn the_logs_of_version_1_keep_their_outputs_and_states() {
    replay_logs(1);
}

#[test]
fn the_logs_of_version_2_keep_their_outputs_and_states() {
    replay_logs(2);
}

#[test]
fn the_logs_of_version_3_keep_their_outputs_and_states() {
    replay_logs(3);
}

#[test]
fn the_logs_of_version_4_keep_their_outputs_and_states() {
    replay_logs(4);
}
