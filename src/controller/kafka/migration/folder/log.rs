//! Finds the newest checkpoint of a folder, and the batches that continue it.
//!
//! A folder stores no high watermark, so every whole batch counts. Batches are slices of their file,
//! so no size in a file decides an allocation.

use std::ops::Range;

use bytes::Bytes;
use yakt_base::machine::Timestamp;
use yakt_metadata::{Position, State};

use super::{BadFile, QUORUM_STATE, ReadFile};
use crate::kafka::migration::fold::Fold;
use crate::kafka::number::long;
use crate::kafka::protocol::batch::RawBatch;

/// Fields in the header of a batch. The checksum covers only the bytes after itself.
const MAGIC: usize = 16;
const CHECKSUM: Range<usize> = 17..21;
const LAST_TIMESTAMP: usize = 35;
const PRODUCER: Range<usize> = 43..57;

/// No batch ends with this many zeros. A file does if it grew just before a loss of power.
const UNWRITTEN_BYTES_MIN: usize = 64;

/// The records of a folder, each with the name of its file.
#[derive(Default)]
pub(super) struct Log<'a> {
    checkpoint: Option<(&'a str, Position, Bytes)>,
    batches: Vec<(&'a str, RawBatch)>,
    /// The offset after the last record.
    end: i64,
    /// The time of the last batch.
    pub(super) time: Option<Timestamp>,
    /// The file that ends inside a batch.
    pub(super) torn: Option<&'a str>,
}

impl<'a> Log<'a> {
    pub(super) fn read(names: &'a [String], read: ReadFile<'_>) -> Result<Self, BadFile> {
        let load = |name| read(name).map_err(|error| BadFile::new(name, error));
        let (mut log, names) = (Self::default(), names.iter().map(String::as_str));
        let checkpoints = names.clone().filter_map(|name| Some((checkpoint_end(name)?, name)));
        // The checkpoint at offset 0 is only the proposal of `kafka-storage.sh format`.
        if let Some((position, name)) = checkpoints.filter(|it| it.0.end > 0).max() {
            let bytes = load(name)?;
            (log.end, log.time) = (long(position.end), time_of(&bytes));
            log.checkpoint = Some((name, position, bytes));
        }
        let mut segments: Vec<_> = names
            .filter_map(|name| Some((number(name.strip_suffix(".log")?, 20)?, name)))
            .collect();
        segments.sort_unstable();
        let first = segments.iter().rposition(|(start, _)| *start <= log.end).unwrap_or(0);
        for &(start, name) in &segments[first..] {
            if let Some(torn) = log.torn {
                return Err(BadFile::new(
                    torn,
                    format_args!("it is truncated: it ends inside a batch, but {name} follows"),
                ));
            }
            log.add_segment(name, start, load(name)?).map_err(|why| BadFile::new(name, why))?;
        }
        if log.end == 0 {
            return Err(BadFile::new(
                "",
                "it contains no metadata; its node has never reached a leader",
            ));
        }
        Ok(log)
    }

    fn add_segment(&mut self, name: &'a str, start: i64, mut rest: Bytes) -> Result<(), String> {
        if start > self.end {
            return Err(format!(
                "there is a gap before it: the offsets {} to {} are missing",
                self.end,
                start - 1
            ));
        }
        let (size, mut next) = (rest.len(), start);
        while !rest.is_empty() {
            let bytes = rest.clone();
            let damaged = |why: &dyn std::fmt::Display| {
                format!("it is damaged at byte {}: {why}", size - bytes.len())
            };
            let batch = match RawBatch::split(&mut rest) {
                Ok(Some(batch)) => batch,
                _ if is_torn(&bytes, next) => {
                    self.torn = Some(name);
                    break;
                }
                Ok(None) => return Err(damaged(&"a batch has a wrong length or offset")),
                Err(why) => return Err(damaged(&why)),
            };
            if batch.offset != next {
                let fault = if batch.offset > next { "a gap" } else { "an overlap" };
                return Err(damaged(&format_args!(
                    "there is {fault}: offset {} is in place of {next}",
                    batch.offset
                )));
            }
            next = batch.end();
            if !self.is_replaced(&batch) {
                (self.end, self.time) = (next, time_of(&bytes));
                self.batches.push((name, batch));
            }
        }
        Ok(())
    }

    /// Whether the checkpoint replaces `batch`. A node that stops right after a
    /// download still has its former log, which may even be longer.
    fn is_replaced(&self, batch: &RawBatch) -> bool {
        let Some((_, position, _)) = &self.checkpoint else { return false };
        self.batches.is_empty() && (batch.end() <= self.end || batch.epoch < position.epoch)
    }

    /// No checksum covers the epoch of the last batch, which decides among the copies. A new epoch
    /// needs a control record of its leader, or a node that has `heard` of it.
    pub(super) fn check_last_epoch(&self, heard: i32) -> Result<(), BadFile> {
        let Some(((name, last), earlier)) = self.batches.split_last() else { return Ok(()) };
        let before =
            earlier.last().map(|it| it.1.epoch).or(self.checkpoint.as_ref().map(|it| it.1.epoch));
        let is_new = before.is_some_and(|it| last.epoch > it.max(heard));
        if is_new && last.records.iter().all(|it| it.control.is_none()) {
            let why = format!(
                "it is damaged: its last batch has epoch {}, but {QUORUM_STATE} has only {heard}; \
                 copy the folder again",
                last.epoch
            );
            return Err(BadFile::new(name, why));
        }
        Ok(())
    }

    /// The state after all records, and its omissions.
    pub(super) fn fold(self, mut fold: Fold) -> Result<(State, Vec<String>), BadFile> {
        let mut last = "";
        if let Some((name, position, bytes)) = self.checkpoint {
            last = name;
            fold.snapshot(position, bytes).map_err(|why| BadFile::new(name, why))?;
        }
        for (name, batch) in self.batches {
            last = name;
            fold.batch(batch).map_err(|why| BadFile::new(name, why))?;
        }
        fold.finish().map_err(|why| BadFile::new(last, why))
    }
}

/// The name of the checkpoint that ends at a position.
pub(super) fn checkpoint_name(Position { epoch, end }: Position) -> String {
    format!("{end:020}-{epoch:010}.checkpoint")
}

fn checkpoint_end(name: &str) -> Option<Position> {
    let (end, epoch) = name.strip_suffix(".checkpoint")?.split_once('-')?;
    let epoch = number(epoch, 10)?.try_into().unwrap_or(i32::MAX);
    Some(Position { epoch, end: number(end, 20)?.unsigned_abs() })
}

/// A number in the name of a file. One that is too large is not ignored, but fails later.
fn number(text: &str, digits: usize) -> Option<i64> {
    let is_number = text.len() == digits && text.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| text.parse().unwrap_or(i64::MAX))
}

fn time_of(batch: &[u8]) -> Option<Timestamp> {
    let millis = i64::from_be_bytes(*batch.get(LAST_TIMESTAMP..)?.first_chunk()?);
    (millis > 0).then(|| Timestamp::from_micros(millis.unsigned_abs().saturating_mul(1_000)))
}

/// Whether the `rest` of a file is an unfinished write of the batch at `offset`.
///
/// A damaged length also points beyond the end of the file. But then another batch follows, or the
/// checksum is right.
fn is_torn(rest: &Bytes, offset: i64) -> bool {
    let written = rest.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    let has_hole = written == 0 || rest.len() - written >= UNWRITTEN_BYTES_MIN;
    let rest = if has_hole { rest.slice(..written) } else { rest.clone() };
    let is_header = |it: &[u8]| it[MAGIC] == 2 && it[PRODUCER].iter().all(|byte| *byte == 0xff);
    let is_whole = |sum: &[u8]| {
        rest.len() > PRODUCER.end && sum == crc32c::crc32c(&rest[CHECKSUM.end..]).to_be_bytes()
    };
    rest.iter().zip(offset.to_be_bytes()).all(|(found, expected)| *found == expected)
        && matches!(RawBatch::split(&mut rest.clone()), Ok(None))
        && !rest.windows(PRODUCER.end).skip(PRODUCER.end).any(is_header)
        && !rest.get(CHECKSUM).is_some_and(is_whole)
}
