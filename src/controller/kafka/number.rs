//! Converts between Kafka's signed numbers and the metadata's checked ones.

use yakt_base::machine::Timestamp;
use yakt_metadata::{BrokerId, BrokerRef, Incarnation, RecordOffset};

use super::fault::Fault;
use super::protocol::code;

/// An id or epoch for Kafka. The metadata limits them to 31 bits.
pub(super) fn int(number: impl Into<u32>) -> i32 {
    i32::try_from(number.into()).unwrap_or(i32::MAX)
}

/// An offset or producer id for Kafka. The metadata limits them to 53 bits.
pub(super) fn long(number: impl Into<u64>) -> i64 {
    i64::try_from(number.into()).unwrap_or(i64::MAX)
}

pub(super) fn ints(brokers: &[BrokerId]) -> Vec<i32> {
    brokers.iter().copied().map(int).collect()
}

pub(super) fn millis(stamp: Timestamp) -> i64 {
    long(stamp.micros() / 1_000)
}

/// The id or epoch `number`. `None` if it is negative.
pub(super) fn checked<T: TryFrom<u32>>(number: i32) -> Option<T> {
    u32::try_from(number).ok()?.try_into().ok()
}

/// The offset `number`. `None` if it is negative or too large.
pub(super) fn offset(number: i64) -> Option<RecordOffset> {
    u64::try_from(number).ok()?.try_into().ok()
}

/// The replicas of an assignment.
pub(super) fn replicas(ids: &[i32]) -> Result<Vec<BrokerRef>, Fault> {
    let unknown =
        |id| Fault::new(code::INVALID_REPLICA_ASSIGNMENT, format!("there is no broker {id}"));
    ids.iter().map(|id| checked(*id).map(BrokerRef::Id).ok_or_else(|| unknown(id))).collect()
}

/// The sender of a broker's request.
pub(super) fn incarnation(id: i32, epoch: i64) -> Result<Incarnation, Fault> {
    let sender = checked(id).zip(offset(epoch));
    let sender = sender.map(|(broker_id, broker_epoch)| Incarnation { broker_id, broker_epoch });
    sender.ok_or_else(|| {
        Fault::new(code::STALE_BROKER_EPOCH, format!("broker {id} has no epoch {epoch}"))
    })
}
