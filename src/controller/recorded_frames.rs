//! The frames that `.ci/pin` has recorded between the nodes of each release, and their commands.

use std::collections::BTreeSet;
use std::fmt::Debug;

use bytes::Bytes;
use flate2::read::GzDecoder;
use serde::Serialize;
use serde::de::DeserializeOwned;
use yakt_base::machine::Version;
use yakt_base::machine::command::{Instruction, encode_command, encode_tokens};
use yakt_base::machine::tokens::{Checks, TokenChange};
use yakt_cluster::env::TokioEnv;
use yakt_cluster::raft::Payload;
use yakt_cluster::raft::network::frame;
use yakt_cluster::raft::network::message::{Call, Hello, Request, Return};
use yakt_metadata::{BrokerId, Command, ElectionRule, Finding, Incarnation, RecordOffset, State};

const FORMATS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/formats");

/// The start of the only command that nodes read but never write.
const ENABLE: [u8; 4] = [5, 4, 2, 0];

/// One example of each variant that the last release lacks.
fn unreleased() -> (Vec<Command>, Vec<TokenChange>) {
    let broker = Incarnation { broker_id: BrokerId::MIN, broker_epoch: RecordOffset::ZERO };
    (
        vec![
            Command::NoteBroker(broker, Finding::Ahead),
            Command::TurnOnEligible,
            Command::SetElectionRule(ElectionRule::Kafka),
            Command::DismissBroker(BrokerId::MIN),
        ],
        vec![
            TokenChange::Enforce(Checks::All),
            TokenChange::Suspend,
            TokenChange::RevokeCertificates(vec![]),
            TokenChange::Resume([0; 32]),
        ],
    )
}

#[expect(clippy::disallowed_methods, reason = "it reads the recorded files")]
fn read(path: &str) -> Vec<u8> {
    std::fs::read(format!("{FORMATS}/{path}")).expect(path)
}

fn unpack(path: &str) -> String {
    std::io::read_to_string(GzDecoder::new(&*read(path))).expect(path)
}

fn bytes_of(digits: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap();
    (0..digits.len()).step_by(2).map(byte).collect()
}

/// The newest version and the frames of each recorded release, oldest first.
fn releases() -> Vec<(Version, String)> {
    let release = |line: &str| {
        let words: Vec<_> = line.split(' ').collect();
        let version = Version::new(words[2].parse().unwrap(), words[3].parse().unwrap());
        (version.format > Version::FIRST.format)
            .then(|| (version, unpack(&format!("{}/{}/frames.txt.gz", version.format, words[0]))))
    };
    String::from_utf8(read("releases.txt")).unwrap().lines().filter_map(release).collect()
}

/// Decodes a frame, which must also be encoded as these hexadecimal `digits`.
fn message<T: Serialize + DeserializeOwned>(digits: &str) -> T {
    let bytes = bytes_of(digits);
    let message = frame::decode(&bytes[size_of::<u32>()..]).expect(digits);
    assert_eq!(frame::encode(&message).unwrap(), bytes);
    message
}

/// Checks all `frames`, and returns the commands that they append.
fn commands(frames: &str) -> Vec<Bytes> {
    let mut entries = Vec::new();
    for line in frames.lines() {
        match line.split_once(' ').unwrap() {
            ("hello", digits) => _ = message::<Hello>(digits),
            ("return", digits) => _ = message::<Return<TokioEnv>>(digits),
            (_, digits) => {
                if let Request::Append { request, .. } = message::<Call<TokioEnv>>(digits).request {
                    entries.extend(request.entries);
                }
            }
        }
    }
    let commands = entries.into_iter().filter_map(|entry| match entry.payload {
        Payload::Normal(proposal) => proposal.0.command.clone(),
        _ => None,
    });
    commands.collect()
}

/// Checks that `examples` has every variant of `T`. serde lists them when it meets another one.
fn assert_complete<T: DeserializeOwned + Debug>(examples: &[T]) {
    let refusal = serde_json::from_str::<T>("\"?\"").unwrap_err().to_string();
    let all: BTreeSet<String> = refusal.split('`').skip(3).step_by(2).map(str::to_owned).collect();
    let name = |it: &T| format!("{it:?}").chars().take_while(char::is_ascii_alphanumeric).collect();
    let found: BTreeSet<String> = examples.iter().map(name).collect();
    assert_eq!(found, all, "add an example to `unreleased`, and a request to `tests/formats`");
}

#[test]
fn every_recorded_frame_and_command_keeps_its_bytes_and_its_version() {
    for (version, frames) in releases() {
        for bytes in commands(&frames) {
            let again = match Instruction::<State>::decode(&bytes).unwrap() {
                Instruction::Command(it) if bytes.starts_with(&ENABLE) => {
                    assert!(matches!(it.command, Command::Found { level: None, .. }), "{it:?}");
                    continue;
                }
                Instruction::Command(it) => encode_command::<State>(&it, version.machine),
                Instruction::Tokens(change) => {
                    assert!(change.format() <= version.format);
                    Ok(encode_tokens(&change))
                }
                Instruction::Library(label) => Ok(label.encode()),
                Instruction::Tick => panic!("a tick has no bytes"),
                Instruction::Attributed(..) => panic!("the metadata reads no callers"),
            };
            assert_eq!(again, Ok(bytes));
        }
    }
}

#[test]
fn a_command_that_the_last_release_lacks_needs_a_later_version() {
    let (closed, frames) = releases().pop().unwrap();
    let (mut changes, mut tokens) = unreleased();
    assert!(changes.iter().all(|change| change.version() > closed.machine));
    assert!(tokens.iter().all(|change| change.format() > closed.format));
    for bytes in commands(&frames) {
        match Instruction::<State>::decode(&bytes).unwrap() {
            Instruction::Command(it) => changes.push(it.command),
            Instruction::Tokens(change) => tokens.push(change),
            _ => {}
        }
    }
    assert_complete(&changes);
    assert_complete(&tokens);
}
