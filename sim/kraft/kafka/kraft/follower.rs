//! A follower's side of the replication.

use yakt_base::probe::sometimes;
use yakt_controller::kafka::protocol::code;
use yakt_controller::kafka::protocol::quorum::{
    Chunk, Endpoint, EpochEnd, FetchPartition, FetchedPartition, SnapshotId, SnapshotPartition,
};

use super::log::Position;
use super::replica::{FETCH_TIMEOUT, Replica, Role, now};
use super::setup::is_node;

impl Replica {
    /// The leader to fetch from. Without one, the replica asks the addresses in its file.
    pub(crate) fn source(&self) -> Option<Endpoint> {
        let is_confined = self.setup.confines_observers() && now() >= self.deadline;
        self.leader_endpoint.clone().filter(|_| self.role == Role::Follower && !is_confined)
    }

    pub(crate) fn next_fetch(&self) -> FetchPartition {
        let Position { epoch: last_epoch, end: offset } = self.log.position();
        FetchPartition {
            leader_epoch: self.epoch,
            offset,
            last_epoch,
            directory: self.directory,
            high_watermark: self.high_watermark.unwrap_or(-1),
            ..Default::default()
        }
    }

    pub(crate) fn next_chunk(&self) -> Option<SnapshotPartition> {
        let (id, bytes) = self.tenure.download.as_ref()?;
        Some(SnapshotPartition {
            index: 0,
            leader_epoch: self.epoch,
            snapshot: SnapshotId { end_offset: id.end, epoch: id.epoch },
            position: (bytes.len() as u64).cast_signed(),
            directory: self.directory,
        })
    }

    /// Checks an answer of the current epoch that is no redirection, and restarts the timer.
    fn accept(&mut self, error: i16) -> Result<(), String> {
        if self.role != Role::Follower || error != code::NONE {
            return Err(format!(
                "as {:?} at {:?}, it gets an answer with the error {error}",
                self.role,
                self.log.position()
            ));
        }
        (self.deadline, self.tenure.has_fetched) = (now() + FETCH_TIMEOUT, true);
        Ok(())
    }

    pub(crate) fn take_records(&mut self, answer: FetchedPartition) -> Result<(), String> {
        self.accept(answer.error)?;
        if self.setup.has_ambushes && self.leader.is_some_and(is_node) {
            let is_snapshot = answer.snapshot.end_offset >= 0;
            sometimes!("YAKt cuts a replica of Kafka back", answer.diverging.epoch >= 0);
            sometimes!(
                "a voter of Kafka gets a snapshot from YAKt",
                is_snapshot && self.is_voter()
            );
        }
        if answer.diverging.epoch >= 0 {
            return self.diverge(&answer.diverging);
        }
        if let SnapshotId { end_offset: end @ 0.., epoch } = answer.snapshot {
            if epoch > self.epoch {
                return Err(format!("in epoch {}, it gets a snapshot of a later one", self.epoch));
            }
            self.tenure.download = Some((Position { epoch, end }, Vec::new()));
            return Ok(());
        }
        self.log.append(answer.records.unwrap_or_default())?;
        if self.setup.has_ambushes {
            sometimes!("a voter of Kafka stores a seal without reading it", self.has_missed_seal());
        }
        if self.log.position().epoch > self.epoch {
            return Err(format!("in epoch {}, it gets a batch of a later one", self.epoch));
        }
        if answer.high_watermark < 0 {
            Ok(())
        } else {
            self.raise_high_watermark(answer.high_watermark)
        }
    }

    fn diverge(&mut self, at: &EpochEnd) -> Result<(), String> {
        let (own, was_voter) = (self.log.end_of(at.epoch), self.is_voter());
        let end = if own.epoch == at.epoch { own.end.min(at.end_offset) } else { own.end };
        let floor = self.high_watermark.unwrap_or(self.log.snapshot.position.end);
        if end.min(at.end_offset) < floor {
            return Err(format!("it must truncate below its high watermark {floor}: {at:?}"));
        }
        self.log.truncate(end);
        if self.setup.has_ambushes {
            sometimes!("a seal is cut off", !was_voter && self.is_voter());
        }
        Ok(())
    }

    fn raise_high_watermark(&mut self, told: i64) -> Result<(), String> {
        let new = told.min(self.log.position().end);
        match self.high_watermark.replace(new) {
            Some(old) if old > new => Err(format!("its high watermark falls from {old} to {new}")),
            _ => Ok(()),
        }
    }

    pub(crate) fn take_chunk(&mut self, chunk: &Chunk) -> Result<(), String> {
        let (asked, download) =
            self.next_chunk().zip(self.tenure.download.take()).ok_or("it awaits no chunk")?;
        if chunk.error == code::SNAPSHOT_NOT_FOUND {
            return self.accept(code::NONE);
        }
        self.accept(chunk.error)?;
        if (&chunk.snapshot, chunk.position) != (&asked.snapshot, asked.position) {
            return Err(format!("it gets another chunk than {asked:?}"));
        }
        let (id, mut bytes) = download;
        bytes.extend_from_slice(&chunk.bytes);
        if usize::try_from(chunk.size) != Ok(bytes.len()) {
            self.tenure.download = Some((id, bytes));
            return Ok(());
        }
        // Kafka's own leader can cause this exit too, which is no fault of the nodes.
        if id <= self.log.position() && self.leader.is_some_and(is_node) {
            return Err(format!(
                "a snapshot is not ahead of its log: {id:?}, {:?}",
                self.log.position()
            ));
        }
        self.log.install(id, bytes.into())?;
        self.is_foreign = false;
        self.raise_high_watermark(id.end)
    }
}
