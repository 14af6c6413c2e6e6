//! The [exemptions](crate::record::exemptions) of the checkers that every system has.

use crate::record::exemptions::table;

/// The checker in `play::run::quiet`.
pub(crate) const QUIET_END: &str = "quiet end";

table! {
    SHORT_RUNS = skip(
        QUIET_END,
        &["check", "check_upgrade"],
        "it tests only the library, and `check!` must be quick",
    );
    ROT_AT_THE_END = excuse(
        QUIET_END,
        "a disk still has damaged data",
        "its node may stop at any time",
    );
}
