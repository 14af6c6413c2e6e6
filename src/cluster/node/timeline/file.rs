//! The file of the timeline: two interleaved rings of slots, one for each lane.
//!
//! A slot has a checksum, and then the number of an event and the event in postcard. A torn or
//! unknown slot is skipped, so no content of the file keeps a node from starting.

use std::io;

use redb::StorageBackend;
use xxhash_rust::xxh3::xxh3_64;

use crate::node::rare_events::{LANE_EVENTS_MAX, Numbered, TEXT_BYTES_MAX};

/// The name of the file in the data directory.
pub(super) const NAME: &str = "yakt.events";

const SLOT_BYTES: usize = 128;
const CHECKSUM_BYTES: usize = 8;
const FILE_BYTES_MAX: usize = 2 * LANE_EVENTS_MAX * SLOT_BYTES;

const _: () = assert!(CHECKSUM_BYTES + 48 + TEXT_BYTES_MAX <= SLOT_BYTES, "numbers take 48 bytes");

pub(super) struct TimelineFile<D>(D);

impl<D: StorageBackend> TimelineFile<D> {
    /// Returns the file and its events, sorted by number.
    pub(super) fn open(disk: D) -> io::Result<(Self, Vec<Numbered>)> {
        let len = usize::try_from(disk.len()?).map_or(FILE_BYTES_MAX, |it| it.min(FILE_BYTES_MAX));
        let mut bytes = vec![0; len];
        disk.read(0, &mut bytes)?;
        let mut events: Vec<_> = bytes.chunks_exact(SLOT_BYTES).filter_map(read_slot).collect();
        events.sort_by_key(|(number, _)| *number);
        Ok((Self(disk), events))
    }

    pub(super) fn write(&self, events: &[Numbered], syncs: bool) -> io::Result<()> {
        for numbered in events {
            let mut slot = [0; SLOT_BYTES];
            let (checksum, content) = slot.split_at_mut(CHECKSUM_BYTES);
            postcard::to_slice(numbered, content).map_err(io::Error::other)?;
            checksum.copy_from_slice(&xxh3_64(content).to_le_bytes());
            let place = 2 * (numbered.0 % LANE_EVENTS_MAX as u64) + numbered.1.event.lane() as u64;
            let (start, end) = (place * SLOT_BYTES as u64, (place + 1) * SLOT_BYTES as u64);
            if self.0.len()? < end {
                self.0.set_len(end)?;
            }
            self.0.write(start, &slot)?;
        }
        if syncs { self.0.sync_data() } else { Ok(()) }
    }
}

fn read_slot(slot: &[u8]) -> Option<Numbered> {
    let (checksum, content) = slot.split_first_chunk::<CHECKSUM_BYTES>()?;
    (u64::from_le_bytes(*checksum) == xxh3_64(content))
        .then(|| postcard::from_bytes(content).ok())?
}

#[cfg(test)]
mod tests {
    use yakt_base::machine::Timestamp;

    use super::*;
    use crate::node::rare_events::{NodeEvent, TimedEvent};
    use crate::raft::memory_file::MemoryFile;

    #[test]
    fn the_file_keeps_the_last_whole_events() {
        let route = "x".repeat(TEXT_BYTES_MAX);
        let event = NodeEvent::Refusal { route, status: u16::MAX, count: u64::MAX };
        let largest = TimedEvent { time: Timestamp::from_micros(u64::MAX), event };
        let all: Vec<_> = (u64::MAX - 600..u64::MAX).map(|it| (it, largest.clone())).collect();
        let (file, none) = TimelineFile::open(MemoryFile::default()).unwrap();
        assert_eq!(none, []);
        file.write(&all, true).unwrap();

        let (file, kept) = TimelineFile::open(file.0).unwrap();
        assert_eq!(kept, all[600 - LANE_EVENTS_MAX..]);
        file.0.write(SLOT_BYTES as u64 + 20, b"torn").unwrap();
        assert_eq!(TimelineFile::open(file.0).unwrap().1.len(), LANE_EVENTS_MAX - 1);
    }
}
