//! A model of Kafka's own replicas of the metadata log, after `KafkaRaftClient` (KIP-595, 853, 996).
//!
//! The types here do no I/O. An error is a condition on which Kafka's process exits. The model lacks
//! `EndQuorumEpoch` and the requests that change voters. It shares the wire codec with the nodes.
//!
//! | module | content |
//! |---|---|
//! | `setup` | the settings of a run's Kafka cluster |
//! | `log` | the snapshot and the batches on a disk |
//! | `replica` | the roles and the votes |
//! | `leader`, `follower` | the two sides of a fetch |
//! | `controller`, `partitions`, `objects` | the records that a leader writes |

mod controller;
mod follower;
mod leader;
mod log;
mod objects;
mod partitions;
mod replica;
mod setup;

pub(super) use self::log::{Position, Stored};
pub(super) use self::objects::Object;
pub(super) use self::replica::{Replica, Role, now};
pub(super) use self::setup::{Setup, addr, address, directory, endpoint, host, is_node};
