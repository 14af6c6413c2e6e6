//! Guards against bugs in the machine. `raft::machine_health` says what each fault prevents.
//!
//! | file | subject |
//! |---|---|
//! | `examinations` | the state is read back and hashed; members that differ save it |
//! | `comparison` | members compare their results, and a starting node does so before it serves |
//! | `effects` | a majority confirms each effect before the leader runs it |
//! | `faults` | a faulty node serves nothing, hands over its leadership, and reports its faults |
//! | `skip` | an operator skips an entry at which the machine panics |

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::barrier::ReadBarrier;
use super::leadership::Leadership;
use super::member::Member;
use super::membership::MemberChanges;
use super::writes::Writes;
use crate::env::Env;

mod comparison;
mod effects;
mod examinations;
mod faults;
mod skip;

pub(super) use comparison::{Readiness, Report};

subject! {
    /// The guards of one node.
    struct Guards(
        member: Member, leadership: Leadership, barrier: ReadBarrier, writes: Writes,
        changes: MemberChanges
    ) {
        compared: Mutex<Comparisons>,
        /// Signals each comparison that shows a difference: see `examinations`.
        difference: Notify,
    }
}

/// The results of this node's comparisons with the other members.
#[derive(Default)]
struct Comparisons {
    /// A difference from another node, which no majority has decided.
    dispute: Option<String>,
    /// Whether the last comparison has shown a difference between this node and another one.
    has_difference: bool,
    /// The last index at which a majority is known to have had this node's state.
    agreed: Option<u64>,
    /// The last index at which this node has served as the leader. `u64::MAX` while it does.
    led: Option<u64>,
    /// The index of the state that this process has saved last.
    saved: Option<u64>,
    /// The number of its saves.
    saves: usize,
}

impl<E: Env> Guards<E> {
    /// Notes that this node has served as the leader up to `index`. `u64::MAX` while it does.
    pub(super) fn note_led(&self, index: u64) {
        self.compared.lock().led = Some(index);
    }
}
