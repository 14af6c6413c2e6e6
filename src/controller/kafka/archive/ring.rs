//! The files of the archive. When the newest is full, the oldest is emptied and used again.

use std::io;

use super::frame::Frame;
use super::segment::Segment;

/// Its methods block on the disk.
pub(super) struct Ring {
    /// Oldest first, once they are loaded. Never empty.
    segments: Vec<Segment>,
    segment_bytes: u64,
    is_loaded: bool,
}

/// A read ends with the command that reaches `soft` bytes, or inside a command at `hard` bytes.
#[derive(Clone, Copy)]
pub(in crate::kafka) struct Budget {
    pub(in crate::kafka) soft: usize,
    pub(in crate::kafka) hard: usize,
}

impl Budget {
    /// Whether a read that has `bytes` ends before the next record.
    pub(in crate::kafka) fn is_spent(self, bytes: usize, begins_command: bool) -> bool {
        bytes >= self.hard || (begins_command && bytes >= self.soft)
    }
}

impl Ring {
    pub(super) const fn new(segments: Vec<Segment>, segment_bytes: u64) -> Self {
        Self { segments, segment_bytes, is_loaded: false }
    }

    /// Drops the frames that end after `limit`. The first call reads the files.
    fn cut(&mut self, limit: u64) -> io::Result<()> {
        for segment in self.segments.iter_mut().filter(|it| !self.is_loaded || it.end > limit) {
            segment.flush()?;
            segment.load(limit)?;
        }
        self.segments.sort_by_key(|segment| segment.end);
        self.is_loaded = true;
        Ok(())
    }

    /// Appends `frames`. Each replaces all frames from its offset on: a restarted node applies the
    /// entries after its snapshot again, and their earlier frames may never have reached the disk.
    pub(super) fn extend(&mut self, frames: impl Iterator<Item = Frame>) -> io::Result<()> {
        let newest = self.segments.len() - 1;
        for frame in frames {
            self.cut(frame.first)?;
            if self.segments[newest].size() >= self.segment_bytes {
                self.segments[newest].flush()?;
                self.segments.rotate_left(1);
                self.segments[newest].load(0)?;
            }
            self.segments[newest].append(&frame)?;
        }
        self.cut(u64::MAX)?;
        self.segments.iter_mut().try_for_each(Segment::flush)
    }

    pub(super) fn sync(&mut self) -> io::Result<()> {
        self.segments.iter_mut().try_for_each(Segment::sync)
    }

    /// Frames without a gap, of which the first contains `offset`. None if no intact frame does.
    pub(super) fn read(&self, mut offset: u64, budget: Budget) -> io::Result<Vec<Frame>> {
        let (mut frames, mut bytes) = (Vec::<Frame>::new(), 0);
        for segment in &self.segments {
            segment.read(offset, |stored| {
                let Some(frame) = stored.decode().filter(|it| it.first <= offset) else {
                    return false;
                };
                if frames.last().is_some_and(|last| {
                    frame.first != offset || budget.is_spent(bytes, last.stamp != frame.stamp)
                }) {
                    return false;
                }
                (offset, bytes) = (frame.end(), bytes + stored.size());
                frames.push(frame);
                true
            })?;
        }
        Ok(frames)
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use yakt_base::machine::Timestamp;
    use yakt_cluster::raft::memory_file::MemoryFile;

    use super::*;
    use crate::kafka::protocol::batch::EncodedRecord;

    const ALL: Budget = Budget { soft: usize::MAX, hard: usize::MAX };

    fn open(files: &[MemoryFile; 3], seed: u64) -> Ring {
        let segments = files.iter().map(|file| Segment::new(Box::new(file.clone()), seed));
        let mut ring = Ring::new(segments.collect(), 1_000_000);
        ring.extend(std::iter::empty()).unwrap();
        ring
    }

    /// Frames of two records and 10 kB. A command has ten records.
    fn frames(offsets: Range<u64>, byte: u8) -> impl Iterator<Item = Frame> {
        let record =
            EncodedRecord { control: None, value: vec![byte; 5_000].into(), ends_batch: true };
        offsets.step_by(2).map(move |first| Frame {
            first,
            stamp: Timestamp::from_micros(first / 10),
            records: vec![record.clone(); 2],
        })
    }

    fn found(ring: &Ring, offset: u64, budget: Budget) -> Option<Range<u64>> {
        let frames = ring.read(offset, budget).unwrap();
        Some(frames.first()?.first..frames.last()?.end())
    }

    #[test]
    fn all_files_but_one_stay_full_across_restarts() {
        let files = Default::default();
        for end in (50..1_500).step_by(50) {
            open(&files, 1).extend(frames(end - 50..end, 7)).unwrap();
            let oldest = end.saturating_sub(400);
            let read = open(&files, 1).read(oldest + 1, ALL).unwrap();
            assert!(read.into_iter().eq(frames(oldest..end, 7)), "at {end}");
            assert!(files.iter().all(|file| file.bytes().len() < 1_011_000));
        }
        assert_eq!(found(&open(&files, 1), 800, ALL), None);
    }

    #[test]
    fn a_read_ends_at_a_gap_and_between_commands_if_it_can() {
        let mut ring = open(&Default::default(), 1);
        ring.extend(frames(0..40, 7).chain(frames(50..60, 7))).unwrap();
        assert_eq!(
            [3, 40, 50, 60].map(|at| found(&ring, at, ALL)),
            [Some(2..40), None, Some(50..60), None]
        );
        assert_eq!(found(&ring, 3, Budget { soft: 0, ..ALL }), Some(2..10));
        assert_eq!(found(&ring, 3, Budget { soft: 0, hard: 15_000 }), Some(2..6));
    }

    #[test]
    fn repeated_offsets_replace_everything_after_them() {
        let files = Default::default();
        open(&files, 1).extend(frames(0..500, 7)).unwrap();
        open(&files, 1).extend(frames(100..120, 8)).unwrap();
        let ring = open(&files, 1);
        assert!(
            ring.read(0, ALL).unwrap().into_iter().eq(frames(0..100, 7).chain(frames(100..120, 8)))
        );
        assert_eq!(found(&ring, 450, ALL), None);
    }

    #[test]
    fn torn_damaged_and_foreign_frames_are_never_read() {
        let files = Default::default();
        open(&files, 1).extend(frames(0..20, 7)).unwrap();
        let file = files.iter().find(|file| !file.bytes().is_empty()).unwrap();
        file.bytes().pop();
        let ring = open(&files, 1);
        assert_eq!(found(&ring, 0, ALL), Some(0..18));
        file.bytes()[25_000] ^= 1;
        assert_eq!([0, 4].map(|at| found(&ring, at, ALL)), [Some(0..4), None]);
        assert_eq!(found(&open(&files, 2), 0, ALL), None);
        assert!(file.bytes().is_empty());
    }
}
