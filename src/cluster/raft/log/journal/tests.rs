//! A journal returns all written records, except a torn last one, and refuses damage.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use yakt_base::machine::{Proposal, Timestamp};

use super::record::SECTOR_BYTES;
use super::*;
use crate::raft::memory_file::MemoryFile;
use crate::raft::types::{Ballot, EntryId, LogEntry, Payload, SharedProposal};

const SECRET: Secret = 42;

/// A directory of files in memory.
#[derive(Clone, Default)]
struct Directory {
    files: Arc<Mutex<BTreeMap<usize, MemoryFile>>>,
    /// The number of the first file that cannot be opened. `None` if there is no limit.
    descriptors: Arc<Mutex<Option<usize>>>,
    /// The clock of the journal, in seconds.
    time: Arc<Mutex<u64>>,
}

impl Directory {
    fn file(&self, n: usize) -> MemoryFile {
        self.files.lock().entry(n).or_default().clone()
    }

    fn open(&self) -> Result<(Journal<MemoryFile>, Replay), OpenError> {
        self.open_sized(16 << 20)
    }

    fn open_sized(&self, segment_bytes: u64) -> Result<(Journal<MemoryFile>, Replay), OpenError> {
        Journal::open(self.env(), SECRET, segment_bytes)
    }

    fn env(&self) -> JournalEnv<MemoryFile> {
        let (directory, clock) = (self.clone(), self.clone());
        let open = move |n| match *directory.descriptors.lock() {
            Some(limit) if n >= limit => Err(io::Error::other("too many open files")),
            _ => Ok(directory.file(n)),
        };
        let clock = move || Duration::from_secs(*clock.time.lock());
        JournalEnv { open: Box::new(open), clock: Box::new(clock) }
    }

    /// Allows only the files before number `limit` to be opened. `None` allows all. Advances the
    /// clock.
    fn limit(&self, limit: Option<usize>) {
        *self.descriptors.lock() = limit;
        *self.time.lock() += SPARE_RETRY_INTERVAL.as_secs();
    }

    /// A copy of all files.
    fn copy(&self) -> Self {
        let files = self.files.lock();
        let copy = files.iter().map(|(n, file)| (*n, MemoryFile::from(file.bytes().clone())));
        Self { files: Arc::new(Mutex::new(copy.collect())), ..Self::default() }
    }

    fn used(&self) -> usize {
        let files = self.files.lock();
        files.values().filter(|file| !file.bytes().is_empty()).count()
    }
}

fn id(index: u64) -> EntryId {
    EntryId::new_term_index(1, index)
}

fn entry(index: u64) -> LogEntry {
    let command = Some(Bytes::from(format!("a command of number {index}")));
    let proposal = Proposal { command, ..Proposal::tick(Timestamp::from_micros(index)) };
    let payload = Payload::Normal(SharedProposal(Arc::new(proposal)));
    LogEntry { log_id: id(index), payload }
}

fn append(index: u64) -> Op {
    Op::Append(Bytes::from(crate::raft::wire::encode(&entry(index))))
}

fn seen(replay: &Replay) -> (Head, Vec<u64>) {
    let entries = replay.entries.read(&.., usize::MAX).expect("entries that can be decoded");
    (replay.head, entries.iter().map(|entry| entry.log_id.index()).collect())
}

/// Eight records, and the log after each of them. The last record has several sectors.
fn history() -> (Directory, Vec<(Head, Vec<u64>)>) {
    let directory = Directory::default();
    let (mut journal, _) = directory.open().expect("new");
    let mut states = Vec::new();
    let records: [&[Op]; 8] = [
        &[],
        &[Op::Vote(Ballot::new_committed(1, 1)), append(0), append(1)],
        &[append(2)],
        &[append(3), append(4), Op::Committed(id(2))],
        &[Op::TruncateFrom(4)],
        &[append(4), append(5), Op::Committed(id(4))],
        &[Op::Purge(id(2))],
        &(6..90).map(append).collect::<Vec<_>>(),
    ];
    for ops in records {
        journal.write(ops).expect("write");
        states.push(seen(&directory.copy().open().expect("sound").1));
    }
    let (head, entries) = states.last().expect("written");
    assert_eq!((head.next, head.purged, head.committed), (90, Some(id(2)), Some(id(4))));
    assert_eq!((entries.first(), entries.len()), (Some(&3), 87));
    (directory, states)
}

#[test]
fn a_torn_last_record_is_dropped() {
    let (directory, states) = history();
    let scanned = Scanned::new(SECRET, directory.file(0).bytes().clone());
    let [.., begin, end] = scanned.offsets[..] else { panic!("records") };
    let sectors = (end - begin) / SECTOR_BYTES;
    assert!(sectors > 4);
    for lost in 0..sectors {
        let copy = directory.copy();
        let from = begin + lost * SECTOR_BYTES;
        copy.file(0).bytes()[from..from + SECTOR_BYTES].fill(0);
        let (mut journal, replay) = copy.open().expect("a torn end");
        assert_eq!(seen(&replay), states[states.len() - 2], "sector {lost}");
        // No part of the torn record reappears after a shorter record is written in its place.
        journal.write(&[append(6)]).expect("write");
        let (_, replay) = copy.open().expect("sound");
        assert_eq!(replay.head.next, 7);
    }
}

#[test]
fn a_flipped_bit_is_refused_or_drops_the_last_record_or_changes_nothing() {
    let (directory, states) = history();
    let (whole, without_last) = (&states[states.len() - 1], &states[states.len() - 2]);
    let scanned = Scanned::new(SECRET, directory.file(0).bytes().clone());
    let [.., begin, end] = scanned.offsets[..] else { panic!("records") };
    let mut refused = 0;
    for at in 0..end + SECTOR_BYTES {
        let copy = directory.copy();
        copy.file(0).bytes()[at] ^= 1 << (at % 8);
        match copy.open() {
            Ok((_, replay)) if at >= begin => {
                assert!([whole, without_last].contains(&&seen(&replay)), "byte {at}");
            }
            Ok((_, replay)) => assert_eq!(&seen(&replay), whole, "byte {at}"),
            Err(OpenError::Corrupt(_)) => {
                assert!(at < begin, "byte {at}");
                refused += 1;
            }
            Err(error) => panic!("byte {at}: {error}"),
        }
    }
    // Damage to the other bytes changes nothing, because they are padding up to the next sector.
    assert!(refused > 400, "{refused} of {begin}");
}

#[test]
fn entries_in_several_files_are_read_back_and_a_missing_file_is_refused() {
    let directory = Directory::default();
    let (mut journal, _) = directory.open().expect("new");
    let command = Bytes::from(vec![b'x'; 216]);
    let padded = |index: u64| {
        let mut entry = entry(index);
        let proposal =
            Proposal { command: Some(command.clone()), ..Proposal::tick(Timestamp::ZERO) };
        entry.payload = Payload::Normal(SharedProposal(Arc::new(proposal)));
        Op::Append(Bytes::from(crate::raft::wire::encode(&entry)))
    };
    let batch = 10_000;
    for round in 0..20 {
        let ops: Vec<_> = (round * batch..(round + 1) * batch).map(padded).collect();
        journal.write(&ops).expect("write");
    }
    assert!(directory.used() >= 3);
    let (_, replay) = directory.open().expect("sound");
    assert_eq!((replay.head.next, replay.entries.len()), (20 * batch, 200_000));

    for n in 0..directory.used() - 1 {
        let copy = directory.copy();
        let length = copy.file(n).bytes().len();
        copy.file(n).bytes()[..length].fill(0);
        assert!(matches!(copy.open(), Err(OpenError::Corrupt(_))), "file {n} is gone");
    }

    // After the purge, the first file is free, and is reused.
    journal.write(&[Op::Purge(id(199_990))]).expect("write");
    let before = directory.used();
    for round in 20..24 {
        let ops: Vec<_> = (round * batch..(round + 1) * batch).map(padded).collect();
        journal.write(&ops).expect("write");
    }
    assert_eq!(directory.used(), before);
    let (_, replay) = directory.open().expect("sound");
    assert_eq!((replay.head.next, replay.entries.len()), (24 * batch, 40_009));
}

#[test]
fn a_hole_or_an_entry_out_of_place_is_refused() {
    for ops in [vec![append(1)], vec![append(0), append(2)], vec![append(0), append(0)]] {
        let directory = Directory::default();
        let (mut journal, _) = directory.open().expect("new");
        journal.write(&ops).expect("write");
        assert!(matches!(directory.open(), Err(OpenError::Corrupt(_))), "{ops:?}");
    }
}

/// This was a bug:
///
/// 1. A file contained an entry. The next three files contained only votes.
/// 2. The second file had no entries, so the journal considered it free and overwrote it.
/// 3. After a restart, there was a gap before the last record, and the entry was lost.
#[test]
fn a_file_without_entries_is_kept_as_long_as_the_one_before_it() {
    let directory = Directory::default();
    let (mut journal, _) = directory.open_sized(4 << 10).expect("new");
    journal.write(&[append(0)]).expect("write");
    for term in 1..60 {
        journal.write(&[Op::Vote(Ballot::new(term, 1))]).expect("write");
        let (_, replay) = directory.copy().open_sized(4 << 10).expect("sound");
        assert_eq!(seen(&replay).1, [0], "in term {term}");
    }
    // After the purge, the files are reused.
    journal.write(&[Op::Purge(id(0))]).expect("write");
    let used = directory.used();
    for term in 60..200 {
        journal.write(&[Op::Vote(Ballot::new(term, 1))]).expect("write");
        directory.copy().open_sized(4 << 10).expect("sound");
    }
    assert!(directory.used() <= used + 1, "{} files", directory.used());
}

/// Without a secret in the checksums, a client could stop a node:
///
/// 1. The client sends a command that contains a record with a high number, at a sector boundary.
/// 2. The journal reuses the file. The new records do not yet overwrite the forged one.
/// 3. After a restart, the forged record seems to follow damaged ones, and the journal is refused.
#[test]
fn a_record_that_a_client_forged_is_ignored() {
    let directory = Directory::default();
    let (mut journal, _) = directory.open().expect("new");
    journal.write(&[append(0)]).expect("write");
    let forged = |secret| record::encode(secret, 1_000_000, 0, |bytes| bytes);
    let at = 64 * SECTOR_BYTES;
    let plant = |record: Vec<u8>| {
        let copy = directory.copy();
        copy.file(0).bytes()[at..at + record.len()].copy_from_slice(&record);
        copy.open().map(|(_, replay)| seen(&replay).1)
    };
    assert_eq!(plant(forged(SECRET ^ 1)).expect("sound"), [0]);
    // A forged record with the right secret counts as a sign of damage.
    assert!(matches!(plant(forged(SECRET)), Err(OpenError::Corrupt(_))));
}

/// The database of a directory was deleted, and a new one created. The new node must not read its
/// vote and its log from the old files.
#[test]
fn log_files_of_a_former_database_are_overwritten() {
    let (directory, _) = history();
    let reopen = || Journal::open(directory.env(), SECRET + 1, 16 << 20);
    let (mut journal, replay) = reopen().expect("a new journal");
    assert!(journal.is_new());
    assert_eq!(seen(&replay), (Head::default(), vec![]));
    journal.write(&[append(0)]).expect("write");
    assert_eq!(seen(&reopen().expect("sound").1).1, [0]);
}

/// This was a bug:
///
/// 1. Idle connections used up the file descriptors of three nodes out of five.
/// 2. When the active file of the log was full, each of these nodes failed to open the next file.
/// 3. The nodes treated this as a failure of the disk, and stopped.
#[test]
fn a_journal_that_cannot_open_its_next_file_continues_in_the_active_one() {
    let directory = Directory::default();
    let (mut journal, _) = directory.open_sized(4 << 10).expect("new");
    journal.write(&[append(0)]).expect("write");
    // File 1 is already open as the spare. File 2 cannot be opened.
    directory.limit(Some(2));
    for index in 1..200 {
        journal.write(&[append(index)]).expect("write");
        directory.limit(Some(2));
        assert!(directory.used() <= 2);
        let (_, replay) = directory.copy().open_sized(4 << 10).expect("sound");
        assert_eq!(replay.head.next, index + 1);
    }
    assert!(directory.file(1).bytes().len() > 3 * (4 << 10));
    // The next file is used again once it can be opened.
    directory.limit(None);
    let used = directory.used();
    for index in 200..220 {
        journal.write(&[append(index)]).expect("write");
    }
    assert!(directory.used() > used);
    let (_, replay) = directory.open_sized(4 << 10).expect("sound");
    assert_eq!((replay.head.next, replay.entries.len()), (220, 220));
}

#[test]
fn a_journal_without_a_next_file_fails_when_the_active_one_reaches_its_largest_size() {
    let directory = Directory::default();
    let (mut journal, _) = directory.open_sized(4 << 10).expect("new");
    directory.limit(Some(1));
    let large = || Op::Append(Bytes::from(vec![0; 4 << 20]));
    let written = (0..1_000_000).take_while(|_| journal.write(&[large()]).is_ok()).count();
    let bytes = directory.file(0).bytes().len() as u64;
    assert!(bytes <= LOG_OVERFLOW_BYTES_MAX && written >= 12, "{written} writes, {bytes} bytes");
}
