//! Moves a running cluster between Kafka's controllers and YAKt.
//!
//! `docs/decisions/0014-one-log-two-quorums.md` has the phases and their argument. The replicated
//! part is the command `Switch` of the metadata.
//!
//! | file | job |
//! |---|---|
//! | `drive`, `phase_driver` | the leader's work in each phase; its way into the log |
//! | `shadow`, `election`, `announce` | follows Kafka's leader; wins the votes; calls the voters |
//! | `claim` | brings a seal, or the voters of a handback, to a majority |
//! | `seal_records`, `seal` | the records of a seal; the proof that each voter has read them |
//! | `arrivals` | waits for the brokers after a takeover, or hands back |
//! | `formatted` | notes which signposts have a log of another quorum |
//! | `gate` | answers readers whose logs Kafka has written |
//! | `checks`, `inquiry` | the obstacles to each step of the operator; the settings of Kafka's processes |
//! | `news` | the leader's memory of Kafka's controllers |
//! | `folder`, `fold` | import and export; a state from files |
//! | `salvage`, `wide` | the records in those files that exceed YAKt's limits |
//! | `pending`, `parse` | Kafka's batches, transactions and records |
//! | `calls` | the requests to Kafka's controllers |

pub mod folder;

mod announce;
mod arrivals;
mod calls;
mod checks;
mod claim;
mod drive;
mod election;
mod fold;
mod formatted;
mod gate;
mod inquiry;
mod news;
mod parse;
mod pending;
mod phase_driver;
mod salvage;
mod seal;
mod seal_records;
mod shadow;
#[cfg(test)]
mod tests;
mod wide;

pub(super) use self::drive::Migration;
pub(super) use self::gate::{Fit, ReaderGate, fit, high_watermark, is_rescued, tail_of};
pub(super) use self::news::seal::Stop;
