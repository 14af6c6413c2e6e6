//! Record batches of version 2, without compression and headers. Timestamps of records are not kept.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::records::LogRecord;
use super::wire::{FIXED, Field, Malformed, Reader, Writer};

/// The size of a batch without its records.
pub(crate) const HEADER_BYTES: usize = 61;

/// A batch's length counts its bytes from this position on.
const LENGTH_END: usize = 12;

/// A batch's checksum covers its bytes from this position on.
const CHECKSUM_END: usize = 21;

const MAGIC: i8 = 2;

/// The attribute of a batch of control records.
const CONTROL: i16 = 0x20;

/// The attributes that name a compression.
const COMPRESSION: i16 = 0x07;

/// Largest size of a batch that is read. Kafka writes at most 8 MiB.
const BATCH_BYTES_MAX: usize = 16 << 20;

/// A batch takes no further record from this size on. Brokers accept 8 MiB.
const BATCH_BYTES: usize = 4 << 20;

/// A record in Kafka's bytes, outside of a batch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EncodedRecord {
    /// The type, if it is a control record.
    pub(crate) control: Option<i16>,
    pub(crate) value: Bytes,
    /// Whether it is the last record of its batch.
    pub(crate) ends_batch: bool,
}

impl EncodedRecord {
    pub(crate) fn of(record: &LogRecord) -> Self {
        let mut value = Vec::new();
        record.write_value(&mut value);
        Self { control: record.control_type(), value: value.into(), ends_batch: false }
    }

    pub(crate) fn decode(&self) -> Result<LogRecord, Malformed> {
        LogRecord::read_value(self.control, &self.value)
    }
}

/// Writes records with consecutive offsets as batches.
#[derive(Debug)]
pub struct BatchWriter {
    bytes: Vec<u8>,
    epoch: i32,
    /// The offset of the open batch, and its position in `bytes`.
    start: (i64, usize),
    /// The number of records in the open batch.
    count: i32,
    is_control: bool,
    timestamp_ms: i64,
    /// Holds the header of a batch.
    scratch: Vec<u8>,
    /// Holds one record while its length is unknown.
    value: Vec<u8>,
}

/// Writes a signed varint that is not negative.
#[inline]
fn zigzag(to: &mut Vec<u8>, number: usize) {
    Writer { bytes: to, form: FIXED }.varint(number as u64 * 2);
}

const fn zigzag_size(number: usize) -> usize {
    (number * 2 + 1).ilog2() as usize / 7 + 1
}

/// The size of a data record after its length. `index` is its place in the batch.
const fn body_size(index: usize, value_size: usize) -> usize {
    2 + zigzag_size(index) + 1 + zigzag_size(value_size) + value_size + 1
}

/// The bytes that a data record takes at the place `index` of a batch.
#[inline]
pub(crate) const fn framed_size(index: usize, value_size: usize) -> usize {
    let body = body_size(index, value_size);
    zigzag_size(body) + body
}

impl BatchWriter {
    pub const fn new(offset: i64, epoch: i32) -> Self {
        Self {
            bytes: Vec::new(),
            epoch,
            start: (offset, 0),
            count: 0,
            is_control: false,
            timestamp_ms: 0,
            scratch: Vec::new(),
            value: Vec::new(),
        }
    }

    /// A writer that uses the memory of `bytes`.
    pub(crate) fn reusing(mut bytes: Vec<u8>, offset: i64, epoch: i32) -> Self {
        bytes.clear();
        Self { bytes, ..Self::new(offset, epoch) }
    }

    /// The number of bytes so far.
    pub const fn size(&self) -> usize {
        self.bytes.len()
    }

    pub(crate) fn next_offset(&self) -> i64 {
        self.start.0 + i64::from(self.count)
    }

    /// Appends a record. A batch has the timestamp of its last record.
    pub fn push(&mut self, record: &LogRecord, timestamp_ms: i64) {
        if self.bytes.len() - self.start.1 >= BATCH_BYTES {
            self.close();
        }
        let mut value = std::mem::take(&mut self.value);
        record.write_value(&mut value);
        self.push_with(record.control_type(), timestamp_ms, value.len(), |to| {
            to.append(&mut value);
        });
        self.value = value;
    }

    /// Like [`push`](Self::push), for a record that was encoded earlier, and says where its batch ends.
    pub(crate) fn push_encoded(&mut self, record: &EncodedRecord, timestamp_ms: i64) {
        self.push_with(record.control, timestamp_ms, record.value.len(), |value| {
            value.extend_from_slice(&record.value);
        });
        if record.ends_batch {
            self.close();
        }
    }

    /// Gives the following records this epoch.
    pub(crate) fn enter_epoch(&mut self, epoch: i32) {
        if epoch != self.epoch {
            self.close();
            self.epoch = epoch;
        }
    }

    /// Appends a record whose value has `size` bytes.
    #[inline]
    pub(crate) fn push_with(
        &mut self,
        control: Option<i16>,
        timestamp_ms: i64,
        size: usize,
        write_value: impl FnOnce(&mut Vec<u8>),
    ) {
        if control.is_some() != self.is_control {
            self.close();
        }
        if self.count == 0 {
            self.bytes.resize(self.bytes.len() + HEADER_BYTES, 0);
        }
        (self.is_control, self.timestamp_ms) = (control.is_some(), timestamp_ms);
        let (bytes, index) = (&mut self.bytes, self.count.unsigned_abs() as usize);
        zigzag(bytes, body_size(index, size) + control.map_or(0, |_| 4));
        // No attributes, and the timestamp of the batch.
        bytes.extend_from_slice(&[0, 0]);
        zigzag(bytes, index);
        match control.map(i16::to_be_bytes) {
            // A key of four bytes: version 0, and the type.
            Some([high, low]) => bytes.extend([8, 0, 0, high, low]),
            // The length -1: no key.
            None => bytes.push(1),
        }
        zigzag(bytes, size);
        write_value(bytes);
        // No headers.
        bytes.push(0);
        self.count += 1;
    }

    /// Fills in the header of the open batch.
    fn close(&mut self) {
        if self.count == 0 {
            return;
        }
        let (offset, position) = self.start;
        let batch = &mut self.bytes[position..];
        self.scratch.clear();
        let to = &mut Writer { bytes: &mut self.scratch, form: FIXED };
        offset.write(to);
        i32::try_from(batch.len() - LENGTH_END).unwrap_or(i32::MAX).write(to);
        self.epoch.write(to);
        MAGIC.write(to);
        0_u32.write(to);
        (if self.is_control { CONTROL } else { 0 }).write(to);
        (self.count - 1).write(to);
        self.timestamp_ms.write(to);
        self.timestamp_ms.write(to);
        // No producer id, producer epoch and sequence number.
        to.bytes.extend([0xff; 8 + 2 + 4]);
        self.count.write(to);
        batch[..HEADER_BYTES].copy_from_slice(&self.scratch);
        let checksum = crc32c::crc32c(&batch[CHECKSUM_END..]);
        batch[CHECKSUM_END - 4..CHECKSUM_END].copy_from_slice(&checksum.to_be_bytes());
        (self.start, self.count) = ((self.next_offset(), self.bytes.len()), 0);
    }

    pub fn finish(mut self) -> Vec<u8> {
        self.close();
        self.bytes
    }
}

/// A decoded batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    pub offset: i64,
    pub epoch: i32,
    pub records: Vec<LogRecord>,
}

impl Batch {
    /// Reads the batches that a [`BatchWriter`] wrote, as a broker does.
    pub fn read_all(bytes: &[u8]) -> Result<Vec<Self>, Malformed> {
        let (mut all, mut rest) = (Vec::new(), Bytes::copy_from_slice(bytes));
        while let Some(RawBatch { offset, epoch, records }) = RawBatch::split(&mut rest)? {
            let records = records.iter().map(EncodedRecord::decode).collect::<Result<_, _>>()?;
            all.push(Self { offset, epoch, records });
        }
        if rest.is_empty() { Ok(all) } else { Err(Malformed("it ends inside a field")) }
    }
}

/// A batch with a correct checksum, whose records are not decoded. It has at least one.
pub(crate) struct RawBatch {
    pub(crate) offset: i64,
    pub(crate) epoch: i32,
    pub(crate) records: Vec<EncodedRecord>,
}

impl RawBatch {
    /// Takes the first batch from `bytes`. `None` if they end before or inside it.
    pub(crate) fn split(bytes: &mut Bytes) -> Result<Option<Self>, Malformed> {
        let from = &mut Reader::new(bytes, FIXED);
        let Ok((offset, length)) =
            i64::read(from).and_then(|it| Ok((it, u32::read(from)? as usize)))
        else {
            return Ok(None);
        };
        if !(HEADER_BYTES - LENGTH_END..=BATCH_BYTES_MAX).contains(&length) {
            return Err(Malformed("a batch has an impossible length"));
        }
        let Ok(body) = from.take(length) else { return Ok(None) };
        let batch = Self::read(offset, &bytes.slice_ref(body))?;
        *bytes = bytes.slice(LENGTH_END + length..);
        Ok(Some(batch))
    }

    /// The offset after the last record.
    pub(crate) fn end(&self) -> i64 {
        self.offset.saturating_add_unsigned(self.records.len() as u64)
    }

    fn read(offset: i64, body: &Bytes) -> Result<Self, Malformed> {
        let from = &mut Reader::new(body, FIXED);
        let (epoch, magic, checksum) = (i32::read(from)?, i8::read(from)?, u32::read(from)?);
        if magic != MAGIC || checksum != crc32c::crc32c(from.rest) {
            return Err(Malformed("a batch has a wrong version or checksum"));
        }
        let (attributes, last) = (i16::read(from)?, u32::read(from)?);
        if attributes & COMPRESSION != 0 {
            return Err(Malformed("a batch is compressed"));
        }
        from.take(8 + 8 + 8 + 2 + 4)?;
        let (mut records, is_control) = (Vec::new(), attributes & CONTROL != 0);
        for place in 0..u32::read(from)? {
            let length = from.varint()? / 2;
            let record = &mut Reader::new(from.take(length as usize)?, FIXED);
            // The attributes, and a timestamp of up to 64 bits.
            record.take(1)?;
            while i8::read(record)? < 0 {}
            let (delta, key_length) = (record.varint()? / 2, record.varint()?);
            if delta != place || key_length != if is_control { 8 } else { 1 } {
                return Err(Malformed("a record has a wrong offset or key"));
            }
            let control =
                is_control.then(|| record.take(2).and_then(|_| i16::read(record))).transpose()?;
            let length = record.varint()? / 2;
            let value = body.slice_ref(record.take(length as usize)?);
            records.push(EncodedRecord { control, value, ends_batch: place == last });
        }
        if !from.rest.is_empty() || records.len().checked_sub(1) != Some(last as usize) {
            return Err(Malformed("a batch has a wrong number of records"));
        }
        Ok(Self { offset, epoch, records })
    }
}

#[cfg(test)]
mod tests {
    use super::super::records::{ConfigRecord, NoOpRecord, VotersRecord};
    use super::*;

    #[test]
    fn a_control_record_and_a_full_batch_begin_a_new_batch() {
        let long = ConfigRecord { value: Some("v".repeat(30_000)), ..ConfigRecord::default() };
        let mut records =
            vec![LogRecord::NoOp(NoOpRecord {}), LogRecord::Voters(VotersRecord::default())];
        records.extend(std::iter::repeat_n(LogRecord::Config(long), 150));
        let mut writer = BatchWriter::new(70, 3);
        for record in &records {
            writer.push(record, 5);
        }
        let mut bytes = writer.finish();
        let batches = Batch::read_all(&bytes).unwrap();
        let starts: Vec<_> = batches.iter().map(|batch| (batch.offset, batch.epoch)).collect();
        assert_eq!(starts, [(70, 3), (71, 3), (72, 3), (212, 3)]);
        assert!(batches.into_iter().flat_map(|batch| batch.records).eq(records));
        bytes[30] ^= 1;
        assert!(Batch::read_all(&bytes).is_err());
    }
}
