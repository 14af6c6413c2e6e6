//! The [exemptions](crate::record::exemptions) of the checkers that every system has.

use crate::record::exemptions::{Exemption, table};

/// The checker in `play::run::quiet`.
pub const QUIET_END: &str = "quiet end";

/// The checker in `app::clients::failover`.
pub(crate) const FAILOVER: &str = "failover";

/// The scenarios of `check!`.
const SHORT_RUNS: &[&str] = &["check", "check_upgrade"];

/// Each unrecoverable run uses one of these rows.
pub(crate) const UNRECOVERABLE: [Exemption; 4] =
    [LOST_MAJORITY, LOST_ENTRY, LOST_VOTE, ASSERTION_AFTER_FORK];

table! {
    LOST_MAJORITY = excuse(
        "liveness",
        "a majority lost its disks",
        "Raft cannot continue; all answers are judged, and a rescue follows",
    );
    LOST_ENTRY = excuse(
        "all but history",
        "a rollback took a committed entry from a majority",
        "the history may fork; earlier answers are judged, and a rescue follows",
    );
    LOST_VOTE = excuse(
        "all but history",
        "a rollback took a vote of the last term",
        "a term may get two leaders; earlier answers are judged, and a rescue follows",
    );
    ASSERTION_AFTER_FORK = excuse(
        "crash",
        "an assertion of openraft failed after a rollback",
        "a release build has no such assertion; earlier answers are judged",
    );
    BROKEN_AFTER_FORK = excuse(
        "all but history",
        "a rule is broken after such a rollback",
        "the rule assumes that disks keep their data",
    );
    NO_SURVIVOR = excuse("rescue", "no directory is left", "only a backup can help");
    DAMAGED_SURVIVOR = excuse(
        "rescue",
        "a damaged directory lacks entries",
        "the operator recovers another one",
    );

    SHORT_END = skip(QUIET_END, SHORT_RUNS, "it tests only the library, and `check!` must be quick");
    SHORT_FAILOVER = skip(FAILOVER, SHORT_RUNS, "it tests only the library");
    SCRIPTED_END = excuse(QUIET_END, "the run has no schedule", "a script has its own end");
    ROT_AT_THE_END = excuse(
        QUIET_END,
        "a disk still has damaged data",
        "its node may stop at any time",
    );
    LATE_CLOCK = excuse(
        QUIET_END,
        "cluster time jumps just after the faults, and clocks are a minute apart",
        "a returning voter's clock can complete a later majority; it is measured again",
    );
    SLOW_DRILL = excuse(
        "drills",
        "heartbeats are very rare",
        "a client gives up before a node refuses",
    );
    CLOSED_DRILL = excuse("drills", "/cluster is closed", "a service chooses its routes");
    DISTURBED_FAILOVER = excuse(
        FAILOVER,
        "a disk has damaged data, or the leader changes",
        "the other nodes may be unable to serve",
    );

    FAULTY_HOST = excuse(
        "endurance",
        "a node stops on a faulty disk, or starts without descriptors",
        "it must not continue after an I/O error",
    );
    LATE_STOP = excuse("endurance", "a slow node stops late", "its disk or a pause delays it");
    BREACH = excuse(
        "endurance",
        "a node stops after its own rollback, or is contradicted after any",
        "in a contradiction, it cannot tell whose directory has lost entries",
    );
    SECOND_DIRECTORY = excuse(
        "endurance",
        "a node with a new disk is refused",
        "its former directory is still a member, or is one again",
    );
    ROLLED_BACK = excuse(
        "durability",
        "a node starts on a directory that was rolled back",
        "the fault has taken its data",
    );
    LOST_COPY = excuse(
        "commitment",
        "a majority includes a lost disk",
        "its acknowledgement may arrive after the loss",
    );
    TRUNCATED_FOR_SNAPSHOT = excuse(
        "immutability",
        "a follower truncates a committed entry",
        "a majority keeps it, and a snapshot must replace it",
    );
    LARGE_STATE = excuse(
        "state",
        "a large state gets no digest at an index",
        "a digest costs as much as a snapshot; the answers are still compared",
    );
    SOLE_VOTER = excuse("addresses", "the only voter has a wrong one", "no peer can confirm it");
    UNSEEN_ORIGINAL = excuse(
        "identity",
        "a copy does not find its original",
        "a fault hides the original; the copy still must not vote",
    );
    BRIEFLY_READY = excuse(
        "readiness",
        "a ready node refuses up to three reads in a row",
        "it may lose its leader between two requests",
    );
    SCRIPTED_ORDER = excuse(
        "members",
        "a script changes the members",
        "not all of its requests are recorded",
    );
    RESTARTED_SNAPSHOT = excuse(
        "answers to operators",
        "a restarted node takes an older snapshot",
        "the new process may have applied fewer entries",
    );
    LONG_SEARCH = excuse(
        "linearizability",
        "the search gives up",
        "it could take hours; the run counts as undecided",
    );
    OLD_PROGRAM = excuse(
        "refusals",
        "an app's request or answer is not understood during an upgrade",
        "the previous program may not know it",
    );
}
