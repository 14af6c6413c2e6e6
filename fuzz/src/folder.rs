//! Reads one of Kafka's folders, rescues its metadata, exports it, and reads the export.
//!
//! If the first byte of the input is even, the checksums of its batches are repaired. Each file
//! follows as [`MARK`], its name, a line break, and its content.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use yakt::machine::{Machine, Timestamp};
use yakt_controller::kafka::folder::{BadFile, Export, Rescue, Source};
use yakt_controller::kafka::protocol::batch::Batch;
use yakt_controller::kafka::protocol::records::LogRecord;
use yakt_controller::kafka::{KafkaOptions, inspect};
use yakt_metadata::State;

const MARK: &[u8] = b"\n==> ";

/// A time after that of the seeds.
const NOW: Timestamp = Timestamp::from_micros(2_000_000_000_000_000);

/// The content of each file, by its name.
pub type Files = BTreeMap<String, Vec<u8>>;

/// The input that makes [`run`] read `files`.
pub fn input(files: &Files) -> Vec<u8> {
    let files =
        files.iter().flat_map(|(name, bytes)| [MARK, name.as_bytes(), b"\n", bytes].concat());
    [0].into_iter().chain(files).collect()
}

/// Runs the target.
///
/// # Panics
///
/// When an accepted state breaks an invariant, or changes in a snapshot or an export.
pub fn run(data: &[u8]) {
    let Ok(sources) = read(&files(data)).map(|source| [source]) else { return };
    sources[0].state.check_invariants(NOW).expect("the state of a folder is sound");
    let Ok(rescue) = Rescue::of(&sources, NOW) else { return };
    // Decoding also compares the bytes with the state's own encoding.
    let stored = rescue.backup().expect("a backup").state::<State>().expect("a state");
    let (mut resumed, now) = (State::clone(&stored), NOW.max(stored.last_stamp()));
    resumed.resume_after_loss(now);
    resumed.check_invariants(now).expect("a rescued state is sound");

    let controllers = ["100@localhost:9093".parse().expect("legal")];
    let name = "CONTROLLER".parse().expect("legal");
    let Ok(export) = Export::plan(&resumed, &controllers, &name, false) else { return };
    let files = export.of_rescue(&rescue).into_iter();
    let files = files.map(|(path, bytes)| (path.rsplit('/').take(1).collect(), bytes.into()));
    let again = read(&files.collect()).expect("an export can be read");
    let (before, after) = (sources[0].position(), again.position());
    assert!(before.0 < after.0 && before.1 < after.1, "{after:?} is not beyond {before:?}");
    assert_eq!(again.cluster_id(), sources[0].cluster_id());
    assert_eq!(records(&again.state), records(&resumed));
}

fn read(files: &Files) -> Result<Source, BadFile> {
    let (names, mut options) = (Vec::from_iter(files.keys().cloned()), KafkaOptions::new(""));
    options.cluster_id_text = Some("fuzz".to_owned());
    let read = |name: &str| Ok(files.get(name).ok_or(ErrorKind::NotFound)?.clone().into());
    Source::of_folder(&names, &read, &options, NOW)
}

/// The data records of a snapshot for brokers.
fn records(state: &State) -> Vec<LogRecord> {
    let batches = Batch::read_all(&inspect::snapshot(state)).expect("a snapshot can be read");
    let mut all: Vec<_> = batches.into_iter().flat_map(|it| it.records).collect();
    all.retain(|it| it.control_type().is_none());
    for record in &mut all {
        // The owner of the last block may be unregistered. Kafka's own snapshots never name it.
        if let LogRecord::ProducerIds(block) = record {
            block.broker_id = -1;
        }
    }
    all
}

fn files(data: &[u8]) -> Files {
    let (mut files, mut rest) = (Files::new(), data);
    while let Some(start) = rest.windows(MARK.len()).rposition(|it| it == MARK) {
        let mut parts = rest[start + MARK.len()..].splitn(2, |byte| *byte == b'\n');
        let [name, mut bytes] = [(); 2].map(|()| parts.next().unwrap_or_default().to_vec());
        if data[0].is_multiple_of(2) {
            repair_checksums(&mut bytes);
        }
        files.insert(String::from_utf8_lossy(&name).into_owned(), bytes);
        rest = &rest[..start];
    }
    files
}

/// A batch has its length at byte 8, and at byte 17 the checksum of its remaining bytes.
fn repair_checksums(mut bytes: &mut [u8]) {
    while let Some(&length) = bytes.get(8..).and_then(<[u8]>::first_chunk)
        && let Some((batch, rest)) =
            bytes.split_at_mut_checked(12 + u32::from_be_bytes(length) as usize)
        && let Some(checksum) = batch.get(21..).map(crc32c::crc32c)
    {
        batch[17..21].copy_from_slice(&checksum.to_be_bytes());
        bytes = rest;
    }
}
