//! One file of the archive: frames with rising offsets. Gaps between them are allowed.

use std::io;

use redb::StorageBackend;
use yakt_base::machine::COMMAND_BYTES_MAX;

use super::frame::{FRAME_BYTES, Frame, Stored};

/// Size of one read or write.
const PIECE_BYTES: usize = 512 << 10;

const _: () = assert!(
    FRAME_BYTES + 2 * COMMAND_BYTES_MAX <= PIECE_BYTES,
    "one read must hold a full frame whose last record is as large as a command can make it"
);

/// The index has one entry for this many bytes.
const INDEX_BYTES: u64 = 64 << 10;

pub(super) struct Segment {
    disk: Box<dyn StorageBackend>,
    seed: u64,
    /// The first offset and the position of some frames, among them the first.
    index: Vec<(u64, u64)>,
    /// The offset after the last record. 0 in an empty file.
    pub(super) end: u64,
    /// The length of the file, without `unwritten`.
    length: u64,
    unwritten: Vec<u8>,
    is_synced: bool,
}

fn note(index: &mut Vec<(u64, u64)>, offset: u64, position: u64) {
    if index.last().is_none_or(|(_, last)| position >= last + INDEX_BYTES) {
        index.push((offset, position));
    }
}

impl Segment {
    /// Reads nothing before [`load`](Self::load).
    pub(super) fn new(disk: Box<dyn StorageBackend>, seed: u64) -> Self {
        let (index, unwritten) = Default::default();
        Self { disk, seed, index, end: 0, length: 0, unwritten, is_synced: true }
    }

    pub(super) const fn size(&self) -> u64 {
        self.length + self.unwritten.len() as u64
    }

    /// Reads the file, and keeps the intact frames at its start that end at `limit` or earlier.
    pub(super) fn load(&mut self, limit: u64) -> io::Result<()> {
        self.unwritten.clear();
        let (length, mut index, mut end) = (self.disk.len()?, Vec::new(), 0);
        self.length = length;
        let kept = self.walk(0, |position, Stored { offsets, .. }| {
            let is_kept = end <= offsets.start && offsets.end <= limit;
            if is_kept {
                note(&mut index, offsets.start, position);
                end = offsets.end;
            }
            is_kept
        })?;
        // A killed process may have left writes in the kernel's cache.
        (self.index, self.end, self.length) = (index, end, kept);
        self.is_synced &= length == 0;
        if kept < length { self.disk.set_len(kept) } else { Ok(()) }
    }

    /// Passes each frame from `position` on to `visit`, while it returns true. Returns the position
    /// after the last accepted frame.
    fn walk(
        &self,
        mut position: u64,
        mut visit: impl FnMut(u64, &Stored<'_>) -> bool,
    ) -> io::Result<u64> {
        let mut piece = Vec::new();
        while position < self.length {
            let left = usize::try_from(self.length - position).unwrap_or(usize::MAX);
            piece.resize(left.min(PIECE_BYTES), 0);
            self.disk.read(position, &mut piece)?;
            let mut rest = &piece[..];
            while let Some(frame) = Stored::read(self.seed, rest) {
                if !visit(position, &frame) {
                    return Ok(position);
                }
                position += frame.size() as u64;
                rest = &rest[frame.size()..];
            }
            if rest.len() == piece.len() {
                break;
            }
        }
        Ok(position)
    }

    /// Passes the frames that end after `offset` to `visit`, while it returns true.
    pub(super) fn read(
        &self,
        offset: u64,
        mut visit: impl FnMut(&Stored<'_>) -> bool,
    ) -> io::Result<()> {
        let before = &self.index[..self.index.partition_point(|(first, _)| *first <= offset)];
        let Some((_, position)) = before.last().filter(|_| offset < self.end) else {
            return Ok(());
        };
        self.walk(*position, |_, frame| frame.offsets.end <= offset || visit(frame)).map(drop)
    }

    /// Readers see the frame after [`flush`](Self::flush).
    pub(super) fn append(&mut self, frame: &Frame) -> io::Result<()> {
        let position = self.size();
        note(&mut self.index, frame.first, position);
        self.end = frame.end();
        frame.write(self.seed, &mut self.unwritten);
        if self.unwritten.len() >= PIECE_BYTES { self.flush() } else { Ok(()) }
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        if !self.unwritten.is_empty() {
            self.disk.set_len(self.size())?;
            self.disk.write(self.length, &self.unwritten)?;
            (self.length, self.unwritten, self.is_synced) = (self.size(), Vec::new(), false);
        }
        Ok(())
    }

    pub(super) fn sync(&mut self) -> io::Result<()> {
        self.flush()?;
        if !self.is_synced {
            self.disk.sync_data()?;
            self.is_synced = true;
        }
        Ok(())
    }
}
