//! The log on the disk: an append-only journal in a few files, which are reused.
//!
//! Each write is a [record](record) with a batch of changes, followed by one sync. A file grows in
//! large steps, which are filled with zeros, and is reused when all its entries are purged. Most
//! syncs therefore write only the record itself, and no metadata of the file system. (For an entry
//! of 300 bytes, redb writes three to four pages, and takes about three times the processor time.)
//!
//! - Records have consecutive numbers, and each record is synced before the next one is written. A
//!   power loss can therefore tear only the last record. If an intact record follows a damaged one,
//!   the cause was not a power loss, and the journal is refused.
//! - Each file begins with a [`Head`]: the state of the log at that point, without the entries.
//! - A file is free when all entries in it and in earlier files are purged, and the purge itself is
//!   on the disk. New records overwrite the old ones from the beginning of the file. Old records
//!   after them are recognised by their lower numbers.
//! - A record's checksum is seeded with a per-directory secret. At a start, the journal looks for
//!   intact records at every sector of its files. Entries contain bytes that clients choose, but
//!   clients do not know the secret, so they cannot forge a record. Because of the secret, the
//!   journal also ignores log files that remain from a former database in the same directory.
//!
//! The journal opens a spare file before it needs one, because a process can run out of file
//! descriptors at any time. Idle connections, for example, may use them up on most nodes.
//!
//! 1. After each record, the journal opens a spare file if there is none. If this fails, the write
//!    still succeeds. The journal logs a warning, and tries again after [`SPARE_RETRY_INTERVAL`].
//! 2. If the active file is full and there is still no spare, the active file grows beyond its
//!    normal size, up to [`LOG_OVERFLOW_BYTES_MAX`].
//! 3. If the active file would exceed this limit, the write fails.
//!
//! Limit: a last record that was corrupted on the disk looks like a torn write. The journal drops
//! it, although its changes may have been acknowledged. To distinguish the two cases, every write
//! would need a second sync. [`guard`](crate::raft::guard) detects the loss when the leader names
//! an acknowledged entry.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use redb::StorageBackend;
use yakt_base::codec::{self, Parts, Version};

use crate::quiet::Quiet;
use crate::raft::config::LOG_OVERFLOW_BYTES_MAX;
use crate::raft::log::replay::{Head, Op, Replay};
use crate::raft::open_error::{OpenError, decode};
use crate::raft::results::Note;

mod record;
mod segment;
#[cfg(test)]
mod tests;

pub(super) use record::Secret;
use segment::{Scanned, Segment};

/// Opens the journal's `n`-th file, and creates it if it is missing.
pub(super) type OpenFile<D> = Box<dyn Fn(usize) -> io::Result<D> + Send + Sync>;

/// The monotonic time since some origin.
pub(super) type Clock = Box<dyn Fn() -> Duration + Send + Sync>;

/// The files and the clock of a journal.
pub(super) struct JournalEnv<D> {
    pub(super) open: OpenFile<D>,
    pub(super) clock: Clock,
}

/// Pause between two attempts to open a spare file. A shortage of file descriptors may end after a
/// few seconds, and one attempt a second costs almost nothing.
const SPARE_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The newest entries stay decoded in memory, up to this fraction of a file's size: 1/32 of 16 MiB,
/// or 512 KiB. The files of a simulation are small, so simulated nodes often read entries that are
/// not decoded.
const DECODED_PART: u64 = 32;

/// The name of the journal's `n`-th file.
pub(super) fn file_name(n: usize) -> String {
    format!("yakt.log.{n}")
}

pub(super) struct Journal<D> {
    env: JournalEnv<D>,
    secret: Secret,
    /// The size of a file. A single record may be larger.
    segment_bytes: u64,
    segments: Vec<Segment<D>>,
    /// The file for the next record. `None` in a new journal.
    active: Option<usize>,
    /// The next record's number.
    number: u64,
    head: Head,
    /// The last [`Note::Differs`]. Like the head, it is repeated at the beginning of each file.
    differs: Option<u64>,
    /// The time of the last attempt to open a spare file, if it failed.
    spare_failed_at: Option<Duration>,
    warnings: Quiet<Duration>,
}

/// Where to write a record that does not fit into the active file.
enum Next {
    /// The beginning of another file.
    Other(usize),
    /// The active file, because no other file can be opened.
    Overflow(usize),
}

impl<D: StorageBackend> Journal<D> {
    /// Reads the journal. Checks all files before it writes anything.
    pub(super) fn open(
        env: JournalEnv<D>,
        secret: Secret,
        segment_bytes: u64,
    ) -> Result<(Self, Replay), OpenError> {
        let mut segments = Vec::new();
        let mut files = Vec::new();
        loop {
            let segment = Segment::free((env.open)(segments.len())?)?;
            let is_new = segment.is_new();
            if !is_new {
                files.push(segment.scan(secret)?);
            }
            segments.push(segment);
            // Files are used in order, so no file follows one that was never used.
            if is_new {
                break;
            }
        }
        let chain = chain(&files)?;
        let decoded_bytes_max = usize::try_from(segment_bytes / DECODED_PART).unwrap_or(usize::MAX);
        let mut replay = Replay::new(decoded_bytes_max);
        for n in &chain {
            for record in files[*n].records(secret) {
                for op in decode_ops(record.body)? {
                    segments[*n].note(&op, &replay.head);
                    replay.apply(&op)?;
                }
            }
        }
        let replay = replay.finish()?;
        let (active, mut number) = (chain.back().copied(), 1);
        if let Some(n) = active {
            segments[n].resume(&files[n])?;
            number = files[n].numbers.map_or(1, |(_, last)| last + 1);
        }
        let mut journal = Self {
            env,
            secret,
            segment_bytes,
            segments,
            active,
            number,
            head: replay.head,
            differs: replay.results.differs,
            spare_failed_at: None,
            warnings: Quiet::default(),
        };
        journal.keep_spare();
        Ok((journal, replay))
    }

    /// Whether the journal has never been written to.
    pub(super) fn is_new(&self) -> bool {
        self.active.is_none()
    }

    /// Writes `ops` in one record, and returns the size of the record. On return, the record is
    /// durable.
    ///
    /// After an error, no further call is allowed: the content of the disk is unknown.
    pub(super) fn write(&mut self, ops: &[Op]) -> io::Result<usize> {
        let (secret, number) = (self.secret, self.number);
        let body = |ops: &[Op]| {
            // An earlier release must report a newer format, and not damage.
            let has_notes = ops.iter().any(|op| matches!(op, Op::Notes(_)));
            let format = if has_notes { Version::FORMAT_GUARDED } else { codec::FORMAT_VERSION };
            let append = |bytes| codec::append(bytes, format, ops);
            record::encode(secret, number, codec::encoded_len(ops), append)
        };
        let mut record = body(ops);
        let fits = |segment: &Segment<D>| segment.used + record.len() as u64 <= self.segment_bytes;
        let active = match self.active.filter(|n| fits(&self.segments[*n])) {
            Some(active) => active,
            None => match self.next_segment(record.len())? {
                Next::Other(next) => {
                    let differs = self.differs.map(|at| Op::Notes(vec![Note::Differs(Some(at))]));
                    record = body(&[&[Op::Head(self.head)], differs.as_slice(), ops].concat());
                    self.begin_segment(next);
                    next
                }
                Next::Overflow(active) => active,
            },
        };
        self.segments[active].write(&record)?;
        self.active = Some(active);
        self.number += 1;
        for op in ops {
            self.segments[active].note(op, &self.head);
            self.head.note(op);
            let Op::Notes(notes) = op else { continue };
            for note in notes {
                if let Note::Differs(index) = note {
                    self.differs = *index;
                }
            }
        }
        self.keep_spare();
        Ok(record.len())
    }

    /// Decides where to write a record of `record_bytes` bytes that does not fit into the active
    /// file.
    fn next_segment(&mut self, record_bytes: usize) -> io::Result<Next> {
        if let Some(spare) = self.spare() {
            return Ok(Next::Other(spare));
        }
        let has_room =
            |n: &usize| self.segments[*n].used + record_bytes as u64 <= LOG_OVERFLOW_BYTES_MAX;
        match self.active.filter(has_room) {
            Some(active) if !self.is_spare_due() => Ok(Next::Overflow(active)),
            Some(active) => Ok(self.open_spare().map_or(Next::Overflow(active), Next::Other)),
            None => self.open_spare().map(Next::Other),
        }
    }

    /// A file that may be overwritten from its beginning. Never the active one.
    fn spare(&self) -> Option<usize> {
        let first = self.head.first();
        let free = |segment: &Segment<D>| segment.last_index.is_none_or(|last| last < first);
        (0..self.segments.len()).find(|n| self.active != Some(*n) && free(&self.segments[*n]))
    }

    fn open_spare(&mut self) -> io::Result<usize> {
        let number = self.segments.len();
        let opened = (self.env.open)(number).and_then(Segment::free);
        let now = (self.env.clock)();
        match opened {
            Ok(segment) => {
                self.spare_failed_at = None;
                self.segments.push(segment);
                Ok(number)
            }
            Err(error) => {
                self.spare_failed_at = Some(now);
                if let Some(omitted_lines) = self.warnings.note(now) {
                    let name = file_name(number);
                    tracing::warn!(%error, %name, omitted_lines, "cannot open the next file of the log; trying again");
                }
                Err(error)
            }
        }
    }

    /// Opens a spare file, unless there is one or the last attempt has just failed.
    fn keep_spare(&mut self) {
        if self.is_spare_due() && self.spare().is_none() {
            // `open_spare` logs any failure, which matters only once the active file is full.
            drop(self.open_spare());
        }
    }

    fn is_spare_due(&self) -> bool {
        let is_old = |at| (self.env.clock)().saturating_sub(at) >= SPARE_RETRY_INTERVAL;
        self.spare_failed_at.is_none_or(is_old)
    }

    /// Prepares file `n` for its first record.
    fn begin_segment(&mut self, n: usize) {
        self.segments[n].used = 0;
        self.segments[n].last_index = None;
        self.segments[n].note(&Op::Head(self.head), &self.head);
    }
}

fn decode_ops(body: &[u8]) -> Result<Vec<Op>, OpenError> {
    const NAME: &str = "journal record";
    let Some(mut parts) = Parts::of_format(Version::FORMAT_GUARDED, body) else {
        return decode(body, NAME);
    };
    let ops = parts.take().and_then(|ops| parts.end().map(|()| ops));
    ops.map_err(|error| OpenError::of(NAME, &error))
}

/// The files that make up the journal, oldest first. The last file contains the newest record, and
/// record numbers are consecutive across the files.
fn chain(files: &[Scanned]) -> Result<VecDeque<usize>, OpenError> {
    let ends = |n: &usize| files[*n].numbers.map(|(_, last)| last);
    let mut chain = VecDeque::new();
    let newest = (0..files.len()).filter(|n| ends(n).is_some()).max_by_key(ends);
    let highest = files.iter().filter_map(|file| file.highest).max();
    if highest > newest.and_then(|n| ends(&n)) {
        return Err(OpenError::Corrupt("a record in the middle of the log is damaged".to_owned()));
    }
    let mut next = newest;
    while let Some(n) = next {
        chain.push_front(n);
        let before = files[n].numbers.and_then(|(first, _)| first.checked_sub(1));
        next = (0..files.len()).find(|n| before.is_some() && ends(n) == before);
    }
    Ok(chain)
}
