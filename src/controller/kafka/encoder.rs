//! Writes Kafka's bytes of many entries.
//!
//! Nearly all records of a large cluster are partitions without tagged fields. They are written from
//! their rows, without an allocation. The bytes are those of [`render::record`], which makes all
//! other records.

use bytes::BytesMut;
use uuid::Uuid;
use yakt_base::machine::Timestamp;
use yakt_base::probe::buggify;
use yakt_metadata::limits::REPLICAS_MAX;
use yakt_metadata::{BrokerId, Entry, RecordOffset, Row, State};

use super::number::int;
use super::protocol::batch::EncodedRecord;
use super::render;

/// The size of a partition's record whose five lists are empty.
const BARE_BYTES: usize = 3 + 4 + 16 + 5 + 3 * 4 + 1;

/// The number of brokers whose homes are remembered.
const HOMES: usize = 32;

const _: () = assert!(REPLICAS_MAX + 1 < 0x80, "the length of a list takes one byte");

/// A batch ends with its command, or before an offset that is a multiple of this. So all readers get
/// the same batches.
const BATCH_RECORDS: u64 = 64;

/// About the size of a partition with three replicas.
const USUAL_RECORD_BYTES: usize = 120;

const _: () = assert!(
    BATCH_RECORDS * yakt_base::machine::COMMAND_BYTES_MAX as u64 <= 8 << 20,
    "Kafka reads batches of at most 8 MiB"
);

/// The records in memory from `from` on, each with the stamp of its command.
pub(super) fn log(
    state: &State,
    from: RecordOffset,
) -> Option<impl Iterator<Item = (Timestamp, EncodedRecord)>> {
    let (mut entries, mut end) = (state.kafka_records_from(from)?.peekable(), from.get());
    let size = if buggify!("always: a batch for Kafka has one record") { 1 } else { BATCH_RECORDS };
    let (mut encoder, mut value) = (Encoder::new(state), Vec::new());
    let mut values = BytesMut::new();
    Some(std::iter::from_fn(move || {
        let &(stamp, ref entry) = entries.next()?;
        end += 1;
        if let Entry::Inherited(it) = entry {
            return Some((stamp, render::original(&it.1)));
        }
        let ends_batch =
            end.is_multiple_of(size) || entries.peek().is_none_or(|next| next.0 != stamp);
        value.clear();
        let control = encoder.write(entry, &mut value);
        if values.capacity() < value.len() {
            // The records of a batch share one allocation.
            let left = (state.next_offset().get() - end).min(BATCH_RECORDS);
            values = BytesMut::with_capacity(value.len() + (0..left).count() * USUAL_RECORD_BYTES);
        }
        values.extend_from_slice(&value);
        Some((stamp, EncodedRecord { control, value: values.split().freeze(), ends_batch }))
    }))
}

pub(super) struct Encoder<'a> {
    state: &'a State,
    homes: [Option<(BrokerId, Uuid)>; HOMES],
}

/// The size of the record of `row`. `None` if it may have a tagged field.
#[inline]
pub(super) fn plain_size(row: &Row) -> Option<usize> {
    let lists = row.lists();
    let ids = lists.all.len() + lists.isr.len() + lists.removing.len() + lists.adding.len();
    let size = BARE_BYTES + size_of::<i32>() * ids + size_of::<Uuid>() * lists.all.len();
    (!lists.recovering && !lists.has_eligible()).then_some(size)
}

const fn length(list: &[BrokerId]) -> u8 {
    (list.len() + 1).to_le_bytes()[0]
}

impl<'a> Encoder<'a> {
    /// `state` is in Kafka mode, and from the time of the entries or later.
    pub(super) const fn new(state: &'a State) -> Self {
        Self { state, homes: [None; HOMES] }
    }

    /// Appends the value of the record of `entry`. Returns the type of a control record.
    pub(super) fn write(&mut self, entry: &Entry, to: &mut Vec<u8>) -> Option<i16> {
        if let Entry::Partition(it) = entry
            && plain_size(&it.row).is_some()
        {
            let topic = it.topic.fields.uuid;
            self.write_plain(&it.row, topic, it.moved.as_deref(), it.has_elr_fields, to);
            return None;
        }
        let record = render::record(self.state, entry.clone());
        record.write_value(to);
        record.control_type()
    }

    /// Appends the value of a partition that has a [`plain_size`].
    #[inline]
    pub(super) fn write_plain(
        &mut self,
        row: &Row,
        topic: Uuid,
        moved: Option<&[Uuid]>,
        has_elr_fields: bool,
        to: &mut Vec<u8>,
    ) {
        let lists = row.lists();
        // The version of the frame, and the type and the version of the record.
        to.extend_from_slice(&[1, 3, 1 + u8::from(has_elr_fields)]);
        to.extend_from_slice(&int(row.partition_id()).to_be_bytes());
        to.extend_from_slice(topic.as_bytes());
        for list in [lists.all, &lists.isr, lists.removing, lists.adding] {
            to.push(length(list));
            for id in list {
                to.extend_from_slice(&int(*id).to_be_bytes());
            }
        }
        let leader = lists.leader.map_or(-1, int);
        let numbers = [leader, int(row.leader_epoch()), int(row.partition_epoch())];
        to.extend_from_slice(numbers.map(i32::to_be_bytes).as_flattened());
        to.push(length(lists.all));
        for (place, id) in lists.all.iter().enumerate() {
            let moved = moved.and_then(|all| all.get(place).copied());
            to.extend_from_slice(moved.unwrap_or_else(|| self.home(*id)).as_bytes());
        }
        // No tagged fields.
        to.push(0);
    }

    #[inline]
    fn home(&mut self, broker: BrokerId) -> Uuid {
        match &mut self.homes[broker.get() as usize % HOMES] {
            Some((id, home)) if *id == broker => *home,
            other => {
                let home = self.state.kafka().map(|kafka| kafka.home_directory(broker));
                other.insert((broker, home.unwrap_or_default())).1
            }
        }
    }
}
