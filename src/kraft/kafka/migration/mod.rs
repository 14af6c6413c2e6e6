//! Moves a running cluster between Kafka's controllers and YAKt.
//!
//! `docs/decisions/0014-one-log-two-quorums.md` has the phases and their argument.

pub mod folder;
pub(super) mod link;

mod announce;
mod calls;
pub(super) mod checks;
mod drive;
mod election;
mod fold;
mod parse;
mod pending;
mod serve;
mod shadow;
#[cfg(test)]
mod tests;
mod turn;

pub(super) use self::serve::{Fit, fit, is_rescued, tail_from};
