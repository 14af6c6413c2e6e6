//! A broker's copy of the metadata log, kept by the rules of Kafka's `KafkaRaftClient`.
//!
//! An error in this module is an answer that would stop a real broker.

use std::time::Duration;

use yakt::env::rt;
use yakt::kraft::kafka::protocol::batch::Batch;
use yakt::kraft::kafka::protocol::quorum::{
    FetchPartition, FetchRequest, FetchSnapshotRequest, FetchTopic, Leader, ReplicaState,
    SnapshotId, SnapshotPartition, SnapshotTopic,
};
use yakt::kraft::kafka::protocol::records::LogRecord;
use yakt::kraft::kafka::protocol::{METADATA_TOPIC, METADATA_TOPIC_ID, code};

use super::disk::Disk;
use super::image::Image;
use super::link::Link;
use super::site::{CLUSTER_ID, Site, listener};
use crate::world::env::SimEnv;

/// Pause after a failed request.
const BACKOFF: Duration = Duration::from_millis(50);

/// The errors by which a broker finds the leader.
const REDIRECTS: [i16; 4] = [
    code::BROKER_NOT_AVAILABLE,
    code::FENCED_LEADER_EPOCH,
    code::UNKNOWN_LEADER_EPOCH,
    code::NOT_LEADER_OR_FOLLOWER,
];

pub(super) struct Follower<'a> {
    pub(super) site: &'a Site,
    pub(super) id: i32,
    pub(super) link: Link,
    /// The number of snapshots that had passed between nodes when this process was last up to date.
    pub(super) installs: Option<u64>,
}

impl Follower<'_> {
    /// Fetches until an answer would stop a broker.
    pub(super) async fn run(mut self) {
        let mut next = self.site.disk(self.id).lock().controller();
        loop {
            if next.is_none() {
                rt::sleep::<SimEnv>(BACKOFF).await;
            }
            match self.fetch(&next.unwrap_or_else(|| self.site.any_listener())).await {
                Ok(leader) => next = leader,
                Err(what) => {
                    let what = || format!("broker {} would stop: {what}", self.id);
                    return self.site.judged(|judge| judge.demand(false, what));
                }
            }
        }
    }

    /// Sends one fetch. Returns the address for the next one, if the answer names a leader.
    async fn fetch(&mut self, addr: &str) -> Result<Option<String>, String> {
        let disk = self.site.disk(self.id);
        let ((offset, last_epoch), (leader_epoch, _)) = {
            let disk = disk.lock();
            (disk.end, disk.epoch)
        };
        let asked = FetchPartition {
            leader_epoch,
            offset,
            last_epoch,
            high_watermark: offset,
            ..Default::default()
        };
        let request = FetchRequest {
            cluster_id: Some(CLUSTER_ID.to_owned()),
            replica: ReplicaState { id: self.id, epoch: -1 },
            max_wait_ms: 500,
            max_bytes: 100 << (self.id * 2),
            topics: vec![FetchTopic { id: METADATA_TOPIC_ID, partitions: vec![asked] }],
            ..Default::default()
        };
        let (version, installs) =
            (disk.lock().release.fetch_version(), self.site.cluster.watch().installs());
        let was_outdated = disk.lock().process.is_outdated;
        let Some(response) = self.link.call_in(version, addr, &request).await else {
            return Ok(None);
        };
        let answer = response.topics.first().and_then(|topic| topic.partitions.first());
        if was_outdated {
            let served = answer.filter(|it| it.error == code::NONE);
            return served.map_or(Ok(None), |it| Err(format!("after a restore, it gets {it:?}")));
        }
        let answer = answer.filter(|it| it.error == code::NONE || REDIRECTS.contains(&it.error));
        let answer = answer.ok_or_else(|| format!("a fetch from {offset} fails: {response:?}"))?;
        let leader = response.endpoints.iter().find(|it| it.id == answer.leader.id);
        let leader = leader.map(|leader| format!("{}:{}", leader.host, leader.port));
        if !self.learn(&answer.leader, leader.is_some())? {
            return Ok(None);
        }
        if answer.error != code::NONE {
            return Ok(leader.filter(|leader| leader != addr || answer.leader.epoch > leader_epoch));
        }
        if leader.as_deref() != Some(addr) || answer.leader.epoch != leader_epoch {
            return Err(format!(
                "{addr} serves epoch {leader_epoch}, but names {:?}",
                answer.leader
            ));
        }
        if answer.snapshot.end_offset >= 0 {
            self.check_offer(addr);
            return Ok(self.download(addr, &answer.snapshot).await?.and(leader));
        }
        // The node still looks for the records.
        if answer.high_watermark < 0 {
            return Ok(leader);
        }
        let disk = &mut *disk.lock();
        let batches = Batch::read_all(answer.records.as_deref().unwrap_or_default());
        let before = disk.end;
        disk.end = append(before, batches.map_err(|it| it.to_string())?, |place, record| {
            // Version 2 does not reset the configs of a removed topic.
            if self.saw(place)? {
                disk.configs.replay(&record, &disk.image);
            }
            disk.image.replay(record)
        })?;
        if disk.end.1 > leader_epoch || disk.end.0 > answer.high_watermark {
            return Err(format!("its log ends at {:?}, beyond the leader's", disk.end));
        }
        if disk.end != before {
            self.site.judged(|judge| judge.replayed(disk.end.0, &disk.image));
            self.site.audit(|ledger| disk.publish(false, ledger));
        }
        if disk.end.0 == answer.high_watermark {
            self.installs = Some(installs);
        }
        Ok(leader)
    }

    /// Checks the epoch of an offset. Returns whether the offset follows the rules of version 3.
    fn saw(&self, (offset, epoch): (i64, i32)) -> Result<bool, String> {
        self.site.with_judges(|judges| {
            let is_promised = judges.ledger.is_promised(offset);
            if is_promised {
                judges.epochs.saw(offset, epoch)?;
            }
            Ok(is_promised)
        })
    }

    /// The node at `addr` has offered a snapshot. A running broker must get records from a node that
    /// has applied them itself, and has had room for them.
    fn check_offer(&self, addr: &str) {
        let (cluster, disk) = (&self.site.cluster, self.site.disk(self.id).lock());
        let has_records = self.installs == Some(cluster.watch().installs())
            && (1..=cluster.size())
                .any(|id| listener(id) == addr && cluster.has_faultless_disk(id))
            && !yakt::buggify!("always: the archive of records is tiny");
        self.site.audit(|ledger| {
            if has_records && disk.process.is_serving && ledger.is_promised(disk.end.0) {
                return Err(format!(
                    "the running broker {} gets a snapshot, in which it would miss a move",
                    self.id
                ));
            }
            Ok(())
        });
    }

    /// The broker has replaced its log, which ended at `offset`, by a snapshot.
    fn publish_snapshot(&self, disk: &mut Disk, offset: i64) {
        let is_named = self.site.judged(|judge| {
            let mut named =
                judge.latest().into_iter().flat_map(|(_, state)| state.brokers_to_restart());
            named.any(|it| it.get().cast_signed() == self.id)
        });
        let known = self.site.look(|image| Some(image.brokers.get(&self.id)?.broker_epoch));
        let is_running = disk.process.is_serving && known == disk.process.broker_epoch;
        disk.process.needs_restart |= is_named;
        disk.configs.load_snapshot();
        self.site.audit(|ledger| {
            if is_running && !is_named && ledger.is_promised(offset) {
                return Err(format!("the running broker {} gets a snapshot, but the cluster does not ask for its restart", self.id));
            }
            disk.publish(true, ledger)
        });
    }

    /// Notes the leader that an answer names. Returns whether the answer is from the latest epoch.
    fn learn(&self, leader: &Leader, has_endpoint: bool) -> Result<bool, String> {
        let named = (leader.id >= 0).then_some(leader.id);
        if named.is_some() && !has_endpoint {
            return Err(format!("{leader:?} has no endpoint"));
        }
        let mut disk = self.site.disk(self.id).lock();
        disk.epoch = disk.epoch.max((leader.epoch, named));
        Ok(disk.epoch.0 == leader.epoch)
    }

    /// Replaces the log by a snapshot. `None` if the download must begin again.
    async fn download(&mut self, addr: &str, id: &SnapshotId) -> Result<Option<()>, String> {
        let disk = self.site.disk(self.id);
        let ((offset, last_epoch), (leader_epoch, _)) = {
            let disk = disk.lock();
            (disk.end, disk.epoch)
        };
        if id.end_offset <= offset || !(last_epoch..=leader_epoch).contains(&id.epoch) {
            return Err(format!("{id:?} is not ahead of its log, which ends at {offset}"));
        }
        let (mut bytes, mut size) = (Vec::new(), None);
        while size != Some(bytes.len()) {
            let position = i64::try_from(bytes.len()).unwrap_or_default();
            let asked = SnapshotPartition {
                leader_epoch,
                snapshot: id.clone(),
                position,
                ..Default::default()
            };
            let topics =
                vec![SnapshotTopic { name: METADATA_TOPIC.to_owned(), partitions: vec![asked] }];
            let request =
                FetchSnapshotRequest { topics, replica_id: self.id, ..Default::default() };
            let Some(mut response) = self.link.call(addr, &request).await else { return Ok(None) };
            let chunk = response.topics.pop().and_then(|mut topic| topic.partitions.pop());
            let chunk = chunk.ok_or("an answer has no chunk")?;
            self.learn(&chunk.leader, !response.endpoints.is_empty())?;
            if chunk.error == code::SNAPSHOT_NOT_FOUND || REDIRECTS.contains(&chunk.error) {
                return Ok(None);
            }
            let whole = usize::try_from(chunk.size).unwrap_or_default();
            if (chunk.error, &chunk.snapshot, chunk.position, whole)
                != (0, id, position, *size.get_or_insert(whole))
            {
                return Err(format!("it asked for {position} of {id:?}, and got {chunk:?}"));
            }
            bytes.extend_from_slice(&chunk.bytes);
        }
        let batches = Batch::read_all(&bytes).map_err(|it| it.to_string())?;
        let mut records = batches.iter().flat_map(|batch| &batch.records);
        if !matches!(
            (records.next(), records.next(), records.last()),
            (
                Some(LogRecord::SnapshotHeader(_)),
                Some(LogRecord::KRaftVersion(_)),
                Some(LogRecord::SnapshotFooter(_))
            )
        ) {
            return Err(format!("{id:?} lacks its header or its footer"));
        }
        let mut disk = disk.lock();
        (disk.image, disk.end) = (Image::default(), (id.end_offset, id.epoch));
        append((0, 0), batches, |_, record| disk.image.replay(record))?;
        self.saw((id.end_offset - 1, id.epoch))?;
        self.site.judged(|judge| judge.replayed(id.end_offset, &disk.image));
        self.publish_snapshot(&mut disk, offset);
        Ok(Some(()))
    }
}

/// Replays `batches` after a log that has this `end`, and returns the new end.
fn append(
    mut end: (i64, i32),
    batches: Vec<Batch>,
    mut replay: impl FnMut((i64, i32), LogRecord) -> Result<(), String>,
) -> Result<(i64, i32), String> {
    for batch in batches {
        if batch.offset != end.0 || batch.epoch < end.1 {
            return Err(format!("its log ends at {end:?}, and it gets {batch:?}"));
        }
        for record in batch.records {
            replay((end.0, batch.epoch), record)?;
            end = (end.0 + 1, batch.epoch);
        }
    }
    Ok(end)
}
