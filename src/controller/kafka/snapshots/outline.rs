//! The bytes of a snapshot, in pieces that are encoded when a reader needs them.
//!
//! Five million partitions take 600 MB, which is more than the state. The protocol names the whole
//! size in the first answer, so one quick pass measures the topics and cuts them into batches.

use std::ops::Range;

use bytes::Bytes;
use uuid::Uuid;
use yakt_base::probe::buggify;
use yakt_metadata::{Entry, PartitionId, Row, State, TopicEntry};

use crate::kafka::encoder::{Encoder, plain_size};
use crate::kafka::number::{long, millis};
use crate::kafka::protocol::batch::{BatchWriter, EncodedRecord, HEADER_BYTES, framed_size};
use crate::kafka::protocol::records::{LogRecord, SnapshotFooterRecord, SnapshotHeaderRecord};
use crate::kafka::render;

/// A batch of topics takes no further record from this size on. So it fits into the mebibyte for
/// which a broker asks.
const PIECE_BYTES: usize = 1_000 << 10;

/// The same on a simulated node, in some runs.
const TINY_PIECE_BYTES: usize = 300;

/// One batch of topics and partitions.
struct Span {
    /// The object of the first record.
    from: (Uuid, Option<PartitionId>),
    offset: i64,
    records: usize,
    bytes: usize,
}

impl Span {
    fn write(&self, state: &State, writer: &mut BatchWriter) {
        let (mut encoder, has_elr_fields) = (Encoder::new(state), state.has_elr_fields());
        let time = millis(state.last_change());
        state.kafka_topics_from(self.from).take(self.records).for_each(|(topic, row)| {
            match row.zip(row.and_then(plain_size)) {
                Some((row, size)) => writer.push_with(None, time, size, |to| {
                    let (topic, moved) = (topic.fields.uuid, state.moved_directories(row));
                    encoder.write_plain(row, topic, moved.as_deref(), has_elr_fields, to);
                }),
                None => writer.push(&record(state, topic, row), time),
            }
        });
    }
}

enum Piece {
    Encoded(Bytes),
    Topics(Span),
}

/// The pieces of one snapshot.
pub(super) struct Outline {
    state: State,
    epoch: i32,
    /// Each piece with its positions, without gaps.
    pieces: Vec<(Range<usize>, Piece)>,
}

impl Outline {
    /// A snapshot with the control records `head`. `keep` chooses among the entries after the topics.
    pub(super) fn new(
        state: &State,
        epoch: i32,
        head: &[EncodedRecord],
        keep: impl Fn(&Entry) -> bool,
    ) -> Self {
        let mut outline = Self { state: state.clone(), epoch, pieces: Vec::new() };
        let (mut writer, time) = (BatchWriter::new(0, epoch), millis(state.last_change()));
        let header = SnapshotHeaderRecord { version: 0, last_timestamp_ms: time };
        writer.push(&LogRecord::SnapshotHeader(header), time);
        for record in head {
            writer.push_encoded(record, time);
        }
        state.kafka_snapshot_head().for_each(|it| writer.push(&render::record(state, it), time));
        match spans(state) {
            // A small snapshot is one piece, with the batches that earlier releases serve.
            spans if spans.len() <= 1 => {
                for span in &spans {
                    span.write(state, &mut writer);
                }
            }
            spans => {
                let mut offset = writer.next_offset();
                outline.push(Piece::Encoded(writer.finish().into()));
                for span in spans {
                    outline.push(Piece::Topics(Span { offset, ..span }));
                    offset += long(span.records as u64);
                }
                writer = BatchWriter::new(offset, epoch);
            }
        }
        for entry in state.kafka_snapshot_tail().filter(keep) {
            writer.push(&render::record(state, entry), time);
        }
        writer.push(&LogRecord::SnapshotFooter(SnapshotFooterRecord { version: 0 }), time);
        outline.push(Piece::Encoded(writer.finish().into()));
        outline
    }

    fn push(&mut self, piece: Piece) {
        let bytes = match &piece {
            Piece::Encoded(bytes) => bytes.len(),
            Piece::Topics(span) => span.bytes,
        };
        self.pieces.push((self.size()..self.size() + bytes, piece));
    }

    pub(super) fn size(&self) -> usize {
        self.pieces.last().map_or(0, |(positions, _)| positions.end)
    }

    /// The numbers and positions of the pieces that end after `position`.
    pub(super) fn pieces_from(
        &self,
        position: usize,
    ) -> impl Iterator<Item = (usize, Range<usize>)> {
        let first = self.pieces.partition_point(|(positions, _)| positions.end <= position);
        (first..self.pieces.len()).map(|number| (number, self.pieces[number].0.clone()))
    }

    /// The bytes of one piece. They may take the memory of `spare`.
    pub(super) fn encode(&self, number: usize, mut spare: Vec<u8>) -> Bytes {
        let span = match &self.pieces[number].1 {
            Piece::Encoded(bytes) => return bytes.clone(),
            Piece::Topics(span) => span,
        };
        if spare.capacity() < span.bytes {
            spare = Vec::with_capacity(span.bytes.next_power_of_two());
        }
        let mut writer = BatchWriter::reusing(spare, span.offset, self.epoch);
        span.write(&self.state, &mut writer);
        assert_eq!(writer.size(), span.bytes, "a piece of a snapshot must have its measured size");
        writer.finish().into()
    }

    pub(super) fn encode_all(&self) -> Bytes {
        let mut all = Vec::with_capacity(self.size());
        (0..self.pieces.len())
            .for_each(|number| all.extend_from_slice(&self.encode(number, Vec::new())));
        all.into()
    }
}

fn record(state: &State, topic: &TopicEntry, row: Option<&Row>) -> LogRecord {
    let entry = row.map_or_else(|| topic.clone().into(), |row| state.partition_entry(row.clone()));
    render::record(state, entry)
}

/// The batches of all topics, without their offsets.
fn spans(state: &State) -> Vec<Span> {
    let is_tiny = buggify!("always: a snapshot for Kafka has tiny pieces");
    let (mut all, limit) =
        (Vec::<Span>::new(), if is_tiny { TINY_PIECE_BYTES } else { PIECE_BYTES });
    state.kafka_topics_from((Uuid::nil(), None)).for_each(|(topic, row)| {
        let size = row.and_then(plain_size);
        let size =
            size.unwrap_or_else(|| EncodedRecord::of(&record(state, topic, row)).value.len());
        match all.last_mut() {
            Some(span) if span.bytes < limit => {
                span.bytes += framed_size(span.records, size);
                span.records += 1;
            }
            _ => all.push(Span {
                from: (topic.fields.uuid, row.map(Row::partition_id)),
                offset: 0,
                records: 1,
                bytes: HEADER_BYTES + framed_size(0, size),
            }),
        }
    });
    all
}
