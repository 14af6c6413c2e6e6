//! Moves a running cluster between Kafka's controllers and YAKt.
//!
//! `docs/decisions/0014-one-log-two-quorums.md` has the phases and their argument. The replicated
//! part is the command `Switch` of the metadata.
//!
//! | file | job |
//! |---|---|
//! | `machine` | the leader's decisions in each phase, and their safety argument |
//! | `drive`, `steps` | runs the machine, and does its I/O; the way into the log |
//! | `shadow` | follows Kafka's leader |
//! | `seal_records`, `probe` | the records of a seal; the proof that a voter has read them |
//! | `gate`, `fit` | lets readers reach the machine; compares their logs with this one |
//! | `checks`, `inquiry` | the obstacles to each step of the operator; the settings of Kafka's processes |
//! | `folder`, `fold` | import and export; a state from files |
//! | `salvage`, `wide` | the records in those files that exceed YAKt's limits |
//! | `pending`, `parse` | Kafka's batches, transactions and records |
//! | `calls` | the requests to Kafka's controllers |

pub mod folder;

mod calls;
mod checks;
mod drive;
mod fit;
mod fold;
mod gate;
mod inquiry;
mod machine;
mod parse;
mod pending;
mod probe;
mod salvage;
mod seal_records;
mod shadow;
mod steps;
#[cfg(test)]
mod tests;
mod wide;

pub(super) use self::drive::Migration;
pub(super) use self::fit::{Fit, fit, high_watermark, is_rescued, tail_of};
pub(super) use self::gate::ReaderGate;
pub(super) use self::machine::{Admission, Fetch};
