//! A leader's side of the replication.

use std::cmp::Ordering;

use yakt_base::probe::sometimes;
use yakt_controller::kafka::protocol::code;
use yakt_controller::kafka::protocol::quorum::{
    Chunk, EpochEnd, FetchPartition, FetchedPartition, Quorum, QuorumReplica, SnapshotId,
    SnapshotPartition,
};
use yakt_controller::kafka::protocol::records::{LeaderChangeRecord, LogRecord, Voter};

use super::log::{Position, quorum_records};
use super::replica::{FETCH_TIMEOUT, Replica, Role, now};
use super::setup::is_node;

/// Pause between two no-ops, in milliseconds.
const IDLE_INTERVAL: i64 = 500;

/// A leader resigns after this time without fetches from a majority.
const QUORUM_TIMEOUT: i64 = FETCH_TIMEOUT * 3 / 2;

impl Replica {
    pub(super) fn open_epoch(&mut self) {
        let mut records = vec![LogRecord::LeaderChange(LeaderChangeRecord {
            leader: self.id,
            ..Default::default()
        })];
        if self.setup.is_dynamic && self.log.last().voters.is_none() {
            records.extend(quorum_records(self.voters()));
        }
        self.write(&records);
    }

    pub(super) fn write(&mut self, records: &[LogRecord]) {
        self.log.write(self.epoch, records);
        self.commit();
    }

    /// A leader commits only with a record of its own epoch (Raft §5.4.2).
    fn commit(&mut self) {
        let end = self.of_majority(|it| it.end_offset);
        if end > self.tenure.start {
            self.high_watermark = self.high_watermark.max(Some(end));
        }
    }

    fn progress(&self, voter: &Voter) -> QuorumReplica {
        let known = match self.tenure.readers.get(&voter.id) {
            _ if voter.id == self.id => QuorumReplica {
                end_offset: self.log.position().end,
                fetched_ms: now(),
                caught_up_ms: now(),
                ..Default::default()
            },
            Some(it) if self.has_voter(it.id, it.directory) => it.clone(),
            _ => QuorumReplica { end_offset: -1, ..Default::default() },
        };
        QuorumReplica { id: voter.id, directory: voter.directory, ..known }
    }

    /// The highest value that a majority of the voters has reached.
    fn of_majority(&self, value: fn(QuorumReplica) -> i64) -> i64 {
        let mut all: Vec<_> = self.voters().iter().map(|it| value(self.progress(it))).collect();
        all.sort_unstable();
        all[(all.len() - 1) / 2]
    }

    pub(super) fn lead(&mut self) {
        self.deadline = now() + IDLE_INTERVAL;
        if now() - self.of_majority(|it| it.fetched_ms).max(self.tenure.since) > QUORUM_TIMEOUT {
            self.enter(Role::Resigned);
        } else if self.high_watermark.is_some() {
            self.do_chores();
        }
    }

    fn refusal(&self, epoch: i32) -> Option<i16> {
        match epoch.cmp(&self.epoch) {
            Ordering::Less => Some(code::FENCED_LEADER_EPOCH),
            Ordering::Greater => Some(code::UNKNOWN_LEADER_EPOCH),
            Ordering::Equal => (self.role != Role::Leader).then_some(code::NOT_LEADER_OR_FOLLOWER),
        }
    }

    /// Answers a fetch without a wait. Observers get uncommitted batches too.
    pub(crate) fn serve(&mut self, reader: i32, asked: &FetchPartition) -> FetchedPartition {
        let mut answer = FetchedPartition { leader: self.current(), ..Default::default() };
        let is_invalid = asked.offset < 0 || !(0..=asked.leader_epoch).contains(&asked.last_epoch);
        if let Some(error) =
            is_invalid.then_some(code::INVALID_REQUEST).or(self.refusal(asked.leader_epoch))
        {
            return FetchedPartition { error, ..answer };
        }
        let theirs = Position { epoch: asked.last_epoch, end: asked.offset };
        let (start, shared) = (self.log.snapshot.position, self.log.end_of(theirs.epoch));
        let is_too_old = start.end > 0
            && theirs != start
            && (theirs.end <= start.end || theirs.epoch < start.epoch);
        sometimes!(
            "a shadow with records gets a snapshot",
            is_too_old && is_node(reader) && theirs.end > 0
        );
        if is_too_old {
            answer.snapshot = SnapshotId { end_offset: start.end, epoch: start.epoch };
        } else if theirs.end > 0 && (shared.epoch != theirs.epoch || shared.end < theirs.end) {
            answer.diverging = EpochEnd { epoch: shared.epoch, end_offset: shared.end };
        } else {
            self.note_reader(reader, asked);
            answer.records = Some(self.read(theirs.end).into());
        }
        FetchedPartition {
            high_watermark: self.high_watermark.unwrap_or(-1),
            log_start_offset: start.end,
            ..answer
        }
    }

    fn note_reader(&mut self, id: i32, asked: &FetchPartition) {
        if id >= 0 {
            let it = self.tenure.readers.entry(id).or_default();
            (it.id, it.directory, it.end_offset, it.fetched_ms) =
                (id, asked.directory, asked.offset, now());
            if asked.offset == self.log.position().end {
                it.caught_up_ms = now();
            }
            self.commit();
        }
    }

    /// The first batch comes whole. The answer may end inside a later one.
    fn read(&self, offset: i64) -> Vec<u8> {
        let (batches, mut bytes) = (self.log.batches_from(offset), Vec::new());
        let limit = self.setup.answer_bytes.max(batches.first().map_or(0, |it| it.bytes.len()));
        for batch in batches {
            bytes.extend_from_slice(&batch.bytes[..batch.bytes.len().min(limit - bytes.len())]);
        }
        bytes
    }

    pub(crate) fn serve_snapshot(&mut self, reader: i32, asked: &SnapshotPartition) -> Chunk {
        let chunk = Chunk {
            leader: self.current(),
            snapshot: asked.snapshot.clone(),
            position: asked.position,
            ..Default::default()
        };
        let (own, from) =
            (&self.log.snapshot, usize::try_from(asked.position).unwrap_or(usize::MAX));
        let error = match self.refusal(asked.leader_epoch) {
            Some(error) => error,
            None if (own.position.epoch, own.position.end)
                != (asked.snapshot.epoch, asked.snapshot.end_offset) =>
            {
                code::SNAPSHOT_NOT_FOUND
            }
            None if from >= own.bytes.len() => code::POSITION_OUT_OF_RANGE,
            None => {
                self.tenure.readers.entry(reader).and_modify(|it| it.fetched_ms = now());
                let bytes =
                    own.bytes.slice(from..own.bytes.len().min(from + self.setup.answer_bytes));
                return Chunk { size: (own.bytes.len() as u64).cast_signed(), bytes, ..chunk };
            }
        };
        Chunk { error, ..chunk }
    }

    pub(crate) fn describe(&self) -> Quorum {
        if self.role != Role::Leader {
            return Quorum { error: code::NOT_LEADER_OR_FOLLOWER, ..Default::default() };
        }
        Quorum {
            leader_id: self.id,
            leader_epoch: self.epoch,
            high_watermark: self.high_watermark.unwrap_or(-1),
            voters: self.voters().iter().map(|it| self.progress(it)).collect(),
            observers: self
                .tenure
                .readers
                .values()
                .filter(|it| !self.has_voter(it.id, it.directory))
                .cloned()
                .collect(),
            ..Default::default()
        }
    }
}
