//! Sends requests in Kafka's protocol to the leader of a cluster of one.
//!
//! The input is a list of frames without their sizes, with [`SEPARATOR`] between them. [`TOPIC`] and
//! [`EPOCH`] stand for values that the node has chosen. These claims must hold:
//!
//! - The decoder can read what the encoder writes for a decoded request. libFuzzer's memory limit
//!   catches a decoder that trusts a length.
//! - A well-formed request of a served version gets an answer. Any other may end its connection.
//! - The node continues to run, and its state satisfies all invariants.
//! - A broker can read the records that the requests have caused.

use std::cell::RefCell;

use yakt::metadata::Uuid;
use yakt_controller::kafka::protocol::{APIS, Header, reencode};

use self::host::Host;

mod host;
pub mod requests;

/// The bytes between two frames.
pub const SEPARATOR: &[u8] = b"\n--\n";

/// The placeholder for the id of the only topic.
pub const TOPIC: Uuid = Uuid::from_bytes(*b"the-id-of-orders");

/// The placeholder for the broker epoch of broker 1, which leads that topic's partition.
pub const EPOCH: i64 = i64::from_be_bytes(*b"epoch-#1");

/// Largest number of frames of one input. It keeps an input within some milliseconds.
const FRAMES_MAX: usize = 16;

thread_local! {
    /// The node of the last input, if that input has caused no record. A start takes about 5 ms.
    static HOST: RefCell<Option<Host>> = const { RefCell::new(None) };
}

/// Runs one input.
///
/// # Panics
///
/// When a claim does not hold.
pub fn run(data: &[u8]) {
    let host = HOST.take().unwrap_or_else(Host::start);
    let data = split(data, TOPIC.as_bytes()).join(&host.topic.as_bytes()[..]);
    let data = split(&data, &EPOCH.to_be_bytes()).join(&host.epoch.to_be_bytes()[..]);
    let before = host.next_offset();
    for frame in split(&data, SEPARATOR).into_iter().take(FRAMES_MAX) {
        let answer = host.ask(frame);
        let (Ok(again), Ok((header, _))) = (reencode(frame), Header::read(frame)) else { continue };
        assert_eq!(reencode(&again).as_ref(), Ok(&again));
        if APIS.iter().any(|api| api.key == header.key && api.versions.contains(&header.version)) {
            let id = header.correlation_id.to_be_bytes();
            assert!(answer.is_some_and(|it| it.starts_with(&id)), "{header:?} gets no answer");
        }
    }
    if host.next_offset() == before {
        HOST.set(Some(host));
    } else {
        host.check_since(before);
    }
}

/// The parts of `bytes` between the occurrences of `mark`.
fn split<'a>(mut bytes: &'a [u8], mark: &[u8]) -> Vec<&'a [u8]> {
    let mut parts = Vec::new();
    while let Some(at) = bytes.windows(mark.len()).position(|window| window == mark) {
        parts.push(&bytes[..at]);
        bytes = &bytes[at + mark.len()..];
    }
    parts.push(bytes);
    parts
}
