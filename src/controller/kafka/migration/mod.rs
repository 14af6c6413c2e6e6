//! Moves a running cluster between Kafka's controllers and YAKt.
//!
//! `docs/decisions/0014-one-log-two-quorums.md` has the phases and their argument. The replicated
//! part is the command `Switch` of the metadata.
//!
//! | file | job |
//! |---|---|
//! | `drive`, `turn` | the leader's work in each phase; its way into the log |
//! | `shadow`, `election`, `announce` | follows Kafka's leader; wins the votes; calls the voters |
//! | `claim` | brings a seal, or the voters of a handback, to a majority |
//! | `seal_records`, `seal` | the records of a seal; the proof that each voter has read them |
//! | `arrivals` | waits for the brokers after a takeover, or hands back |
//! | `formatted` | notes which signposts have a log of another quorum |
//! | `serve` | answers readers whose logs Kafka has written |
//! | `checks` | the obstacles to each step of the operator |
//! | `folder`, `fold` | import and export; a state from files |
//! | `salvage`, `wide` | the records in those files that exceed YAKt's limits |
//! | `pending`, `parse` | Kafka's batches, transactions and records |
//! | `calls`, `link` | the requests to Kafka's controllers; their connection |

pub mod folder;
pub(super) mod link;

mod announce;
mod arrivals;
mod calls;
mod checks;
mod claim;
mod drive;
mod election;
mod fold;
mod formatted;
mod parse;
mod pending;
mod salvage;
mod seal;
mod seal_records;
mod serve;
mod shadow;
#[cfg(test)]
mod tests;
mod turn;
mod wide;

pub(super) use self::seal::high_watermark;
pub(super) use self::serve::{Fit, fit, is_rescued, tail_of};
