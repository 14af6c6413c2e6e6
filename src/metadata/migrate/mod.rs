//! The earlier versions of the machine, which a node replays but never serves.
//!
//! The log contains commands, not their results. So each entry must be applied by the rules that
//! were active at its index. A cluster below the [floor](rules::FLOOR) applies its old entries, and
//! activates the floor before it takes another command. Therefore no code outside the metadata asks
//! for a rule, which `sim/tests/layers.rs` checks.
//!
//! | module | contents |
//! |---|---|
//! | `upgrade` | the changes of the state when a version becomes active |
//! | `format_1` | the state and the rules of release 0.1.0, to read its directories |
//! | `striped` | the placement of version 1 |
//! | `rules` | the list of the rules that differ between versions |
//!
//! A rule's branches stay in `decide` and `state`. So `rules` and `striped` are below those modules,
//! and the other two are above them.

pub(super) mod format_1;
pub(super) mod rules;
pub(super) mod striped;
pub(super) mod upgrade;
