//! The seal, and the proof that no former voter can lead again.
//!
//! A seal is one control batch that makes YAKt's nodes the voters. After a cut of its log, a running
//! server of Kafka ignores each control batch that ends within its former log. Such a *deaf* voter stores
//! the seal and can still stand, and the others would vote for it. So one invariant holds from the
//! moment at which YAKt leads:
//!
//! > Each former voter has read a seal, or its log is shorter than those of a majority.
//!
//! The [gate](super::gate) gives an unproven voter no record after a seal.
//!
//! | file | job |
//! |---|---|
//! | `probe` | asks a voter whether it has read the seal at the end of its log |
//! | `late` | proves the voters that the takeover has not reached, and appends further seals |

mod late;
mod probe;

/// The nodes stop lengthening after this many records, and ask for the restart of a deaf voter. They
/// take 20 MiB.
pub(super) const LENGTH_MAX: u64 = 1 << 20;
