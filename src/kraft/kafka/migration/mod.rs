//! Moves a running cluster between Kafka's controllers and YAKt.
//!
//! `docs/decisions/0014-one-log-two-quorums.md` has the phases and their argument.

pub(super) mod link;
