//! One file of the journal. After its records, it contains zeros or, if the file was reused, old
//! records.

use std::io;

use redb::StorageBackend;
use yakt_base::probe::buggify;

use super::record::{self, Record, SECTOR_BYTES, Secret};
use crate::raft::log::replay::{Head, Op};

/// Number of bytes by which a file grows. The new bytes are filled with zeros immediately.
/// Otherwise the sync of a later record would also have to allocate blocks and write the file
/// system's journal, which takes nearly twice as long.
const GROWTH_BYTES: usize = 256 << 10;

pub(super) struct Segment<D> {
    disk: D,
    length: u64,
    /// The offset of the next record.
    pub(super) used: u64,
    /// The largest index of an entry in this file or in an earlier one. The file may be overwritten
    /// after that entry is purged.
    pub(super) last_index: Option<u64>,
}

/// The content of a file.
#[derive(Debug, Default)]
pub(super) struct Scanned {
    /// The numbers of the first and the last record. There is no gap between them.
    pub(super) numbers: Option<(u64, u64)>,
    /// The offset of each record, and the end of the last one.
    pub(super) offsets: Vec<usize>,
    /// The highest number of any intact record in the file.
    pub(super) highest: Option<u64>,
    pub(super) bytes: Vec<u8>,
}

impl Scanned {
    pub(super) fn new(secret: Secret, bytes: Vec<u8>) -> Self {
        let mut scanned = Self::default();
        let mut at = 0;
        while let Some(Record { number, bytes: length, .. }) = record::decode(secret, &bytes[at..])
        {
            match &mut scanned.numbers {
                None => scanned.numbers = Some((number, number)),
                Some((_, last)) if number == *last + 1 => *last = number,
                // This record was written before the file was reused.
                Some(_) => break,
            }
            scanned.offsets.push(at);
            at = (at + length).min(bytes.len());
        }
        scanned.highest = scanned.numbers.map(|(_, last)| last);
        scanned.offsets.push(at);
        while at < bytes.len() {
            if let Some(Record { number, .. }) = record::decode(secret, &bytes[at..]) {
                scanned.highest = scanned.highest.max(Some(number));
            }
            at += SECTOR_BYTES;
        }
        scanned.bytes = bytes;
        scanned
    }

    /// The records, in order.
    pub(super) fn records(&self, secret: Secret) -> impl Iterator<Item = Record<'_>> {
        let count = self.offsets.len() - 1;
        self.offsets[..count]
            .iter()
            .filter_map(move |at| record::decode(secret, &self.bytes[*at..]))
    }
}

impl<D: StorageBackend> Segment<D> {
    /// A file that may be overwritten from its beginning.
    pub(super) fn free(disk: D) -> io::Result<Self> {
        let length = disk.len()?;
        Ok(Self { disk, length, used: 0, last_index: None })
    }

    pub(super) fn is_new(&self) -> bool {
        self.length == 0
    }

    /// Records that `op` is written to this file. `head` is the state of the log before `op`.
    pub(super) fn note(&mut self, op: &Op, head: &Head) {
        let last = match op {
            // The files must form a chain without a gap. A file without entries must therefore be
            // kept as long as the previous file, and inherits the last index of that file.
            Op::Head(head) => head.next.checked_sub(1),
            Op::Append(_) => Some(head.next),
            Op::TruncateFrom(_) | Op::Purge(_) | Op::Vote(_) | Op::Committed(_) | Op::Notes(_) => {
                None
            }
        };
        self.last_index = self.last_index.max(last);
    }

    pub(super) fn scan(&self, secret: Secret) -> io::Result<Scanned> {
        let length = usize::try_from(self.length).map_err(io::Error::other)?;
        let mut bytes = vec![0; length];
        self.disk.read(0, &mut bytes)?;
        Ok(Scanned::new(secret, bytes))
    }

    /// Prepares the file for appending after the records in `scanned`. Rewrites the last record,
    /// and overwrites the rest of the file with zeros.
    ///
    /// After a failed sync, a process can read data that is not on the disk. The kernel keeps the
    /// unwritten pages in its cache, but marks them as clean, and never writes them (`PostgreSQL`
    /// learned this in 2018). Without this function:
    ///
    /// 1. A sync fails, and the node stops, as it must.
    /// 2. Its supervisor starts it again. The node finds entries in the kernel's cache that are not
    ///    on the disk, and a leader counts them as stored.
    /// 3. The power fails, and the entries are gone.
    ///
    /// Only the last record can be affected, because each record is synced before the next one is
    /// written.
    pub(super) fn resume(&mut self, scanned: &Scanned) -> io::Result<()> {
        let [.., begin, end] = scanned.offsets[..] else { return Ok(()) };
        self.used = end as u64;
        self.disk.write(begin as u64, &scanned.bytes[begin..end])?;
        let rest = &scanned.bytes[end..];
        if rest.iter().any(|byte| *byte != 0) {
            self.disk.write(self.used, &vec![0; rest.len()])?;
        }
        self.disk.sync_data()
    }

    /// Appends a record and syncs it.
    pub(super) fn write(&mut self, record: &[u8]) -> io::Result<()> {
        let end = self.used + record.len() as u64;
        if end > self.length {
            let growth = if buggify!("always: a segment grows in small steps") {
                4 << 10
            } else {
                GROWTH_BYTES
            };
            let length = end.next_multiple_of(growth as u64);
            self.disk.set_len(length)?;
            let zeros = vec![0; growth];
            let mut at = end;
            while at < length {
                let count = zeros.len().min(usize::try_from(length - at).unwrap_or(usize::MAX));
                self.disk.write(at, &zeros[..count])?;
                at += count as u64;
            }
            self.length = length;
        }
        self.disk.write(self.used, record)?;
        self.disk.sync_data()?;
        self.used = end;
        Ok(())
    }
}
