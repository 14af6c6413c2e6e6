//! `Fetch` and `FetchSnapshot`: every record and every snapshot that a broker gets is the model's.

use std::cmp::Ordering;

use yakt_controller::kafka::protocol::batch::Batch;
use yakt_controller::kafka::protocol::quorum::{
    Chunk, FetchRequest, FetchSnapshotRequest, FetchedPartition, Leader, SnapshotPartition,
};
use yakt_controller::kafka::protocol::security::acl;
use yakt_metadata::Uuid;

use super::case::{Case, Checked, Read, Scene, Step, ensure};
use super::points::error;
use super::writes::require;

/// Within a command, a batch ends before each multiple of this offset.
const BATCH_RECORDS: i64 = 64;

const fn only<T>(all: &[T]) -> Option<&T> {
    if let [one] = all { Some(one) } else { None }
}

impl Case<'_> {
    /// Checks the error of a whole request.
    fn check_admission(
        &self,
        code: i16,
        cluster_id: Option<&String>,
        is_well_formed: bool,
    ) -> Checked {
        self.expect_local(&require(code == error::NONE, code), |at| {
            at.may(acl::CLUSTER_ACTION)
                .and(at.check_cluster(cluster_id))
                .and(require(is_well_formed, error::INVALID_REQUEST))
        })
    }

    /// Checks the error `code` of a request in `epoch`, by the `leader` that the answer names.
    fn check_epoch(&mut self, code: i16, epoch: i32, leader: &Leader) -> Checked {
        let is_right = match (epoch.cmp(&leader.epoch), code) {
            (Ordering::Equal, error::NONE) => leader.id == self.node,
            (_, error::BROKER_NOT_AVAILABLE) => (leader.id, leader.epoch) == (-1, epoch.max(0)),
            // A starting node repeats the epoch of the request, but names no negative one.
            (Ordering::Less, error::NOT_LEADER_OR_FOLLOWER) => (leader.id, leader.epoch) == (-1, 0),
            (Ordering::Equal, error::NOT_LEADER_OR_FOLLOWER)
            | (Ordering::Less, error::FENCED_LEADER_EPOCH)
            | (Ordering::Greater, error::UNKNOWN_LEADER_EPOCH) => true,
            _ => false,
        };
        ensure(is_right, "its error does not fit its leader")?;
        self.note_leader(leader.epoch, leader.id)
    }

    fn check_endpoints(&self, leader: &Leader, told: &Vec<(i32, String)>) -> Checked {
        self.expect_local(told, |at| {
            at.image.voters.clone().into_iter().filter(|it| it.0 == leader.id).collect()
        })
    }

    /// The step that wrote the record at `offset`.
    fn writer(&self, offset: i64) -> Option<&Step> {
        self.steps.get(self.steps.partition_point(|step| step.end() <= offset))
    }

    fn ending_at(&self, end: i64) -> Result<&Step, &'static str> {
        self.writer(end - 1).filter(|step| step.end() == end).ok_or("it ends inside a command")
    }

    fn check_epoch_at(&self, offset: i64, epoch: i32) -> Checked {
        let written = self.writer(offset).and_then(|step| step.epoch);
        ensure(written.is_none_or(|it| it == epoch), "an offset lacks the epoch that wrote it")
    }

    fn check_records(&self, from: i64, told: &FetchedPartition) -> Checked {
        let mut offset = from;
        let batches = Batch::read_all(told.records.as_deref().unwrap_or_default())
            .map_err(|it| it.to_string())?;
        for batch in &batches {
            ensure(
                batch.offset == offset && batch.epoch <= told.leader.epoch,
                "a batch has a wrong offset or epoch",
            )?;
            for record in &batch.records {
                let expected = self.writer(offset).and_then(|it| {
                    it.records.iter().nth_back((it.end() - 1 - offset).try_into().ok()?)
                });
                if expected != Some(record) {
                    return Err(format!(
                        "offset {offset} has {record:?}\nand must have {expected:?}"
                    ));
                }
                self.check_epoch_at(offset, batch.epoch)?;
                offset += 1;
            }
        }
        // A broker publishes its metadata after each answer. Only `buggify!` cuts a small command,
        // after the first batch.
        let is_one_batch = batches.len() == 1 && offset % BATCH_RECORDS == 0;
        if offset > from + 1 && !is_one_batch {
            self.ending_at(offset)?;
        }
        let snapshot = told.snapshot.end_offset;
        if snapshot >= 0 || from == 0 {
            ensure(
                from.max(told.log_start_offset) < snapshot,
                "it has no snapshot that is ahead of the broker",
            )?;
            self.ending_at(snapshot)?;
            self.check_epoch_at(snapshot - 1, told.snapshot.epoch)?;
        }
        if offset == from && snapshot < 0 {
            // A broker takes its log for current as soon as it knows any high watermark.
            return ensure(
                [-1, from].contains(&told.high_watermark),
                "it lacks records below its high watermark",
            );
        }
        ensure(offset.max(snapshot) <= told.high_watermark, "it goes beyond its high watermark")
    }

    fn check_chunk(
        &mut self,
        request: &FetchSnapshotRequest,
        asked: &SnapshotPartition,
        told: &Chunk,
    ) -> Checked {
        let (end, [position, size]) = (
            asked.snapshot.end_offset,
            [asked.position, told.size].map(|it| usize::try_from(it).ok()),
        );
        let fits =
            (1..=request.max_bytes.max(1).unsigned_abs() as usize).contains(&told.bytes.len());
        let is_inside = position.is_some_and(|it| Some(it + told.bytes.len()) <= size);
        ensure(fits && is_inside && told.position == asked.position, "it has another part")?;
        let mut bytes =
            self.memory.downloads.remove(&(request.replica_id, end)).unwrap_or_default();
        bytes.truncate(position.unwrap_or_default());
        if position == Some(bytes.len()) {
            bytes.extend_from_slice(&told.bytes);
        }
        if size == Some(bytes.len()) {
            return self.ending_at(end)?.model.check_snapshot(&bytes);
        }
        self.memory.downloads.insert((request.replica_id, end), bytes);
        Ok(())
    }
}

impl Read for FetchRequest {
    fn judge(&self, answer: &Self::Response, case: &mut Case<'_>) -> Result<Vec<i16>, String> {
        let topic = only(&self.topics).filter(|it| it.id == Uuid::from_u128(1));
        let asked = topic.and_then(|it| only(&it.partitions)).filter(|it| it.index == 0);
        case.check_admission(answer.error, self.cluster_id.as_ref(), asked.is_some())?;
        let Some(asked) = asked.filter(|_| answer.error == error::NONE) else {
            return ensure(answer.topics.is_empty(), "a refusal has records")
                .and(Ok(vec![answer.error]));
        };
        let told = only(&answer.topics)
            .and_then(|it| only(&it.partitions))
            .ok_or("it has no partition")?;
        case.check_endpoints(
            &told.leader,
            &answer
                .endpoints
                .iter()
                .map(|it| (it.id, format!("{}:{}", it.host, it.port)))
                .collect(),
        )?;
        let served = |at: &Scene<'_>| {
            require(!at.image.voters.contains_key(&self.replica.id), error::INVALID_REGISTRATION)?;
            let is_own =
                asked.offset == 0 || (at.first_offset() + 1..=at.end()).contains(&asked.offset);
            let is_refused =
                at.model.refuses_fetch(self.replica.id.cast_unsigned(), asked.offset == 0);
            require(is_own && !is_refused, error::OFFSET_OUT_OF_RANGE)
                .and(Ok((at.first_offset(), at.end())))
        };
        if let error::INVALID_REGISTRATION | error::OFFSET_OUT_OF_RANGE = told.error {
            ensure(told.leader.id < 0, "it names a leader to a stranger")?;
            return case.expect_local(&Err(told.error), served).and(Ok(vec![told.error]));
        }
        case.check_epoch(told.error, asked.leader_epoch, &told.leader)?;
        if told.error == error::NONE {
            // The ACLs may change while a fetch waits.
            let shown = Ok((told.log_start_offset, told.high_watermark));
            case.expect_local(&shown, |at| {
                let (first, end) = at.may(acl::CLUSTER_ACTION).and(served(at))?;
                let is_searching = told.high_watermark < 0 && asked.offset < end;
                Ok::<_, i16>((first, if is_searching { -1 } else { end }))
            })?;
            case.check_records(asked.offset, told)?;
        }
        Ok(vec![told.error])
    }
}

impl Read for FetchSnapshotRequest {
    fn judge(&self, answer: &Self::Response, case: &mut Case<'_>) -> Result<Vec<i16>, String> {
        let asked = only(&self.topics).and_then(|it| only(&it.partitions));
        case.check_admission(answer.error, self.cluster_id.as_ref(), asked.is_some())?;
        let Some(asked) = asked.filter(|_| answer.error == error::NONE) else {
            return ensure(answer.topics.is_empty(), "a refusal has a chunk")
                .and(Ok(vec![answer.error]));
        };
        let told =
            only(&answer.topics).and_then(|it| only(&it.partitions)).ok_or("it has no chunk")?;
        ensure(
            (told.index, &told.snapshot) == (asked.index, &asked.snapshot),
            "it names another snapshot",
        )?;
        if case.version > 0 {
            case.check_endpoints(
                &told.leader,
                &answer
                    .endpoints
                    .iter()
                    .map(|it| (it.id, format!("{}:{}", it.host, it.port)))
                    .collect(),
            )?;
        }
        if self.topics[0].name != "__cluster_metadata" || asked.index != 0 {
            return ensure(told.error == error::UNKNOWN_TOPIC_OR_PARTITION, "there is no such log")
                .and(Ok(vec![told.error]));
        }
        let is_missed = told.error == error::SNAPSHOT_NOT_FOUND
            || (told.error == error::POSITION_OUT_OF_RANGE && asked.position != 0);
        case.check_epoch(
            if is_missed { error::NONE } else { told.error },
            asked.leader_epoch,
            &told.leader,
        )?;
        if told.error == error::NONE {
            case.check_chunk(self, asked, told)?;
        }
        Ok(vec![told.error])
    }
}
