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

use super::image::Image;
use super::link::Link;
use super::site::{CLUSTER_ID, Site};
use crate::world::env::SimEnv;

/// Pause after a failed request.
const BACKOFF: Duration = Duration::from_millis(50);

/// The errors by which a broker finds the leader.
const REDIRECTS: [i16; 3] =
    [code::FENCED_LEADER_EPOCH, code::UNKNOWN_LEADER_EPOCH, code::NOT_LEADER_OR_FOLLOWER];

pub(super) struct Follower<'a> {
    pub(super) site: &'a Site,
    pub(super) id: i32,
    pub(super) link: Link,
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
        let Some(response) = self.link.call(addr, &request).await else { return Ok(None) };
        let answer = response.topics.first().and_then(|topic| topic.partitions.first());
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
            return Ok(self.download(addr, &answer.snapshot).await?.and(leader));
        }
        let mut disk = disk.lock();
        let batches = Batch::read_all(answer.records.as_deref().unwrap_or_default());
        let before = disk.end;
        disk.end = append(&mut disk.image, before, batches.map_err(|it| it.to_string())?)?;
        if disk.end.1 > leader_epoch || disk.end.0 > answer.high_watermark {
            return Err(format!("its log ends at {:?}, beyond the leader's", disk.end));
        }
        if disk.end != before {
            self.site.judged(|judge| judge.replayed(disk.end.0, &disk.image, false));
        }
        Ok(leader)
    }

    /// Notes the leader that an answer names. Returns whether the answer is from the latest epoch.
    fn learn(&self, leader: &Leader, has_endpoint: bool) -> Result<bool, String> {
        let named = (leader.id >= 0).then_some(leader.id);
        if let Some(id) = named {
            self.site.judged(|judge| judge.named_leader(leader.epoch, id));
            if !has_endpoint {
                return Err(format!("{leader:?} has no endpoint"));
            }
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
        append(&mut disk.image, (0, 0), batches)?;
        self.site.judged(|judge| judge.replayed(id.end_offset, &disk.image, true));
        Ok(Some(()))
    }
}

/// Replays `batches` after a log that has this `end`, and returns the new end.
fn append(
    image: &mut Image,
    mut end: (i64, i32),
    batches: Vec<Batch>,
) -> Result<(i64, i32), String> {
    for batch in batches {
        if batch.offset != end.0 || batch.epoch < end.1 {
            return Err(format!("its log ends at {end:?}, and it gets {batch:?}"));
        }
        for record in batch.records {
            image.replay(record)?;
            end = (end.0 + 1, batch.epoch);
        }
    }
    Ok(end)
}
