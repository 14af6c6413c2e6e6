//! Follows Kafka's leader as an observer, and stores the committed records. It sends only reads.

use std::convert::Infallible;
use std::time::Duration;

use yakt_cluster::env::{Env, rt};
use yakt_cluster::http::sharing::aside;
use yakt_metadata::{BrokerId, Position, Switch};

use super::calls::{ANONYMOUS, KafkaQuorum, Peer};
use super::gate::ReaderGate;
use super::machine::{CopyNews, Drained, Halt};
use super::parse::Parser;
use super::pending::{Pending, SnapshotReader};
use super::steps::{Packer, StepWriter};
use crate::kafka::local::{LocalController, Trouble};
use crate::kafka::number::{checked, int, long};
use crate::kafka::protocol::METADATA_TOPIC;
use crate::kafka::protocol::quorum::{
    FetchSnapshotRequest, FetchedPartition, SnapshotId, SnapshotPartition, SnapshotTopic,
};

/// The time for which a fetch waits for records.
const IDLE_WAIT_MS: i32 = 500;

/// The same while records are uncommitted. Kafka 3.9 ends no wait for a new high watermark.
const COMMIT_WAIT_MS: i32 = 10;

/// The size of a snapshot's chunk. Kafka's batches have up to 8 MiB.
const CHUNK_BYTES: i32 = 4 << 20;

/// The node's thread reads answers up to this size.
const BRIEF_BYTES: usize = 16 << 10;

/// The node's thread packs up to this many records.
const BRIEF_RECORDS: usize = 256;

/// Pause between two looks for a snapshot beyond a record that YAKt cannot hold.
const DETOUR_INTERVAL: Duration = Duration::from_secs(2);

/// Longest time, and largest number of fetches, for the last records of a leader that keeps
/// writing.
const DRAIN_LIMIT: Duration = Duration::from_millis(500);
const DRAINS_MAX: usize = 16;

/// A connection to Kafka's leader of one epoch. It must be dropped after an error.
pub(super) struct Follower<'a, E: Env> {
    local: &'a LocalController<E>,
    quorum: &'a KafkaQuorum<E>,
    steps: &'a StepWriter<'a, E>,
    gate: &'a ReaderGate<E>,
    peer: Peer<'a, E>,
    /// The id in the fetches.
    reader: i32,
    pub(super) leader: (BrokerId, i32),
    pub(super) pending: Pending,
    high_watermark: Option<u64>,
}

/// The result of one fetch.
enum Fetched {
    /// The leader has no further record.
    Nothing,
    /// The pending records have changed.
    Records,
    Snapshot(Position),
}

/// The end of the stored log. The default stands in while the node has no state.
fn stored_end<E: Env>(local: &LocalController<E>) -> Position {
    local.node().image().map(|view| view.state.sealed_position()).unwrap_or_default()
}

fn offered(answer: &FetchedPartition) -> Option<Position> {
    Some(Position {
        epoch: answer.snapshot.epoch,
        end: answer.snapshot.end_offset.try_into().ok()?,
    })
}

impl<'a, E: Env> Follower<'a, E> {
    /// Finds the leader, and stores it, so that every node can name it to brokers.
    pub(super) async fn meet(
        local: &'a LocalController<E>,
        quorum: &'a KafkaQuorum<E>,
        steps: &'a StepWriter<'a, E>,
        gate: &'a ReaderGate<E>,
    ) -> Result<Self, Halt> {
        let mut peer = quorum.find_old_leader().await?;
        let (described, voters) = peer.describe().await?;
        let cluster_id = match quorum.known_cluster_id() {
            Some(id) => id,
            None => peer.cluster_id().await?,
        };
        let leader = (peer.only(checked(described.leader_id).into_iter())?, described.leader_epoch);
        if leader.1 < stored_end(local).epoch {
            return Err(format!(
                "{} leads in epoch {}, but the shadow has later records",
                peer.addr, leader.1
            )
            .into());
        }
        // A static quorum would count a fetch under a voter's id as that voter's copy.
        let is_taken = voters.iter().any(|voter| voter.id == local.own().id);
        let reader = if is_taken { ANONYMOUS } else { int(local.own().id) };
        let is_known = local.with_kafka(|kafka| {
            let own = &kafka.succession;
            own.leader == Some(leader) && (own.is_dynamic || own.voters == voters)
        });
        if is_known != Some(true) {
            steps.take(Switch::Meet { cluster_id, voters, leader }).await?;
        }
        let pending = Pending::new(Parser::new(local.options()), stored_end(local));
        Ok(Self { local, quorum, steps, gate, peer, reader, leader, pending, high_watermark: None })
    }

    /// Copies the log for as long as this controller leads.
    pub(super) async fn follow(mut self) -> Result<Infallible, Halt> {
        loop {
            let is_idle = self.pending.start() == self.pending.end();
            match self.advance(if is_idle { IDLE_WAIT_MS } else { COMMIT_WAIT_MS }).await {
                Ok(_) => {}
                Err(unfit @ Halt::Unfit(_)) => self.detour(unfit).await?,
                Err(passing) => return Err(passing),
            }
        }
    }

    /// Fetches once, and stores the committed records. Returns whether the shadow has all of them.
    pub(super) async fn advance(&mut self, wait_ms: i32) -> Result<bool, Halt> {
        let fetched = self.fetch(wait_ms).await;
        let (asked, from) = (self.gate.now(), self.pending.start());
        // The batches before a bad record are stored too.
        let records = self.pending.take(self.high_watermark.unwrap_or(0));
        if !records.is_empty() {
            let packer = Packer::new::<E>();
            let packer =
                aside(records.len() > BRIEF_RECORDS, async { packer.with(records) }).await?;
            self.steps
                .deliver(packer, |transfer| Switch::Inherit { from, snapshot: None, transfer })
                .await?;
        }
        if let Fetched::Snapshot(end) = fetched? {
            self.load(end).await?;
        }
        let is_current = self.high_watermark.is_some_and(|it| it <= self.pending.end().end);
        self.note(CopyNews::Stored(is_current.then_some(asked)));
        Ok(is_current)
    }

    /// Fetches up to the end of the leader's log, and stores nothing.
    pub(super) async fn drain(&mut self) -> Drained {
        let limit = self.gate.now() + DRAIN_LIMIT;
        let mut fetched = Ok(Fetched::Records);
        for _ in 0..DRAINS_MAX {
            fetched = self.fetch(0).await;
            if !matches!(fetched, Ok(Fetched::Records)) || self.gate.now() > limit {
                break;
            }
        }
        let changes_voters = self.pending.changes_voters();
        Drained { result: fetched.map(drop), end: self.pending.end(), changes_voters }
    }

    /// Fetches once, and stores nothing.
    async fn fetch(&mut self, wait_ms: i32) -> Result<Fetched, Halt> {
        let (start, end) = (self.pending.start(), self.pending.end());
        let answer = self.ask(self.reader, end, wait_ms).await?;
        if let Some(snapshot) = offered(&answer).filter(|it| it.end > start.end) {
            // The high watermark says nothing about records that the leader has not compared.
            self.begin_again();
            return Ok(Fetched::Snapshot(snapshot));
        }
        // Pending records end with their leader's epoch, so only stored ones can differ.
        if answer.diverging.epoch >= 0 || offered(&answer).is_some() {
            self.begin_again();
            return Err(format!("{} lacks records that the shadow has; if Kafka's metadata was replaced, start a new \
                 shadow", self.peer.addr).into());
        }
        let bytes = answer.records.unwrap_or_default();
        aside(bytes.len() > BRIEF_BYTES, async { self.pending.extend(bytes) })
            .await
            .map_err(Halt::Unfit)?;
        Ok(if self.pending.end() == end { Fetched::Nothing } else { Fetched::Records })
    }

    async fn ask(
        &mut self,
        reader: i32,
        from: Position,
        wait_ms: i32,
    ) -> Result<FetchedPartition, String> {
        let (answer, _) = self.peer.fetch(reader, self.leader.1, from, wait_ms).await?;
        self.peer.check(answer.error)?;
        self.high_watermark = answer.high_watermark.try_into().ok();
        if let Some(offset) = self.high_watermark {
            self.note(CopyNews::HighWatermark(offset));
        }
        Ok(answer)
    }

    fn note(&self, progress: CopyNews) {
        self.gate.consult(|machine, _| machine.note_copy(progress));
    }

    fn begin_again(&mut self) {
        self.pending = Pending::new(Parser::new(self.local.options()), stored_end(self.local));
    }

    /// Replaces the state by a snapshot, in one step.
    async fn load(&mut self, end: Position) -> Result<(), Halt> {
        let mut reader = SnapshotReader::new(Parser::new(self.local.options()));
        let (mut packer, from) = (Packer::new::<E>(), stored_end(self.local));
        let snapshot = SnapshotId { end_offset: long(end.end), epoch: end.epoch };
        let mut asked =
            SnapshotPartition { leader_epoch: self.leader.1, snapshot, ..Default::default() };
        loop {
            let request = FetchSnapshotRequest {
                cluster_id: self.quorum.known_cluster_id(),
                replica_id: self.reader,
                max_bytes: CHUNK_BYTES,
                topics: vec![SnapshotTopic {
                    name: METADATA_TOPIC.to_owned(),
                    partitions: vec![asked.clone()],
                }],
            };
            let response = self.peer.call(&request, 1).await?;
            self.peer.check(response.error)?;
            let chunk = self.peer.only(response.topics.into_iter().flat_map(|it| it.partitions))?;
            self.peer.check(chunk.error)?;
            let length = chunk.bytes.len();
            asked.position += long(length as u64);
            let reading = async { reader.feed(chunk.bytes, |record| packer.push(record)) };
            aside(length > BRIEF_BYTES, reading).await.map_err(Halt::Unfit)?;
            self.steps.send(&mut packer).await?;
            if length == 0 || asked.position >= chunk.size {
                break;
            }
        }
        reader.finish().map_err(Halt::Unfit)?;
        self.steps
            .deliver(packer, |transfer| Switch::Inherit { from, snapshot: Some(end), transfer })
            .await?;
        tracing::info!(offset = end.end, "loaded a snapshot of Kafka's metadata");
        self.begin_again();
        Ok(())
    }

    /// Waits for a later snapshot that YAKt can hold. A reader at offset 0 is offered the newest.
    async fn detour(&mut self, mut unfit: Halt) -> Result<(), Halt> {
        let mut tried = stored_end(self.local);
        loop {
            let trouble = format!(
                "{unfit}. Upgrade YAKt, or remove this from Kafka; the shadow then continues at \
                 Kafka's next snapshot"
            );
            self.local.warn(Trouble::Migration, format_args!("{trouble}"));
            self.note(CopyNews::Stuck(trouble));
            rt::sleep::<E>(DETOUR_INTERVAL).await;
            let answer = self.ask(ANONYMOUS, Position::default(), 0).await?;
            let Some(end) = offered(&answer).filter(|end| *end > tried) else { continue };
            match self.load(end).await {
                Err(again @ Halt::Unfit(_)) => (unfit, tried) = (again, end),
                other => return other,
            }
        }
    }
}
