//! The interface of a service's own checkers.

use std::any::Any;
use std::fmt::Debug;

use yakt_base::machine::{Inspect, Machine, Timestamp};
use yakt_cluster::node::NodeId;
use yakt_cluster::raft::observe::Step;
use yakt_cluster::raft::{LogEntry, Reply};

use super::facts::Facts;
use crate::record::Violation;
use crate::record::exchanges::Exchange;

/// Checks one run with rules that depend on the service's state machine and requests.
///
/// The default methods accept everything.
pub trait Judge: Any + Debug + Send {
    /// A hash of everything that changed after `since`, or `None` if the state has no such hash.
    /// The hashes of all nodes are compared at every index, so this method must be cheap.
    fn change(&self, _state: &dyn Inspect, _since: Timestamp) -> Option<u64> {
        None
    }

    /// A node applied the entry at `index`, and is now in `state`.
    ///
    /// # Errors
    ///
    /// The rule that is broken.
    fn applied(&mut self, _index: u64, _state: &dyn Inspect) -> Result<(), String> {
        Ok(())
    }

    /// A node applied `entry` at the virtual time `nanos`, answered `reply`, and is now in `state`.
    ///
    /// # Errors
    ///
    /// The rule that is broken.
    fn answered(
        &mut self,
        _nanos: u64,
        _entry: &LogEntry,
        _reply: &Reply,
        _state: &dyn Inspect,
    ) -> Result<(), String> {
        Ok(())
    }

    /// `node` took `step`, which no other checker has seen yet. Not called after a violation.
    ///
    /// # Errors
    ///
    /// The rule that is broken.
    fn observe(&mut self, _nanos: u64, _node: NodeId, _step: Step<'_>) -> Result<(), String> {
        Ok(())
    }

    /// A node's `reply` to the entry at `index`, for the text of a violation.
    fn show_reply(&self, _index: u64, reply: &Reply) -> String {
        reply.to_string()
    }

    /// A mistake of the service that explains the first violation of a run, and replaces it.
    fn cause(&mut self) -> Option<String> {
        None
    }

    /// The index of the committed command for which a leader must write `line` to its log, if any.
    /// One command may need more lines than the check for loops allows. Each leader may write each
    /// of them once.
    fn command_behind(&self, _line: &str) -> Option<u64> {
        None
    }

    /// Whether the service must not activate a version by itself in `state`, the newest one.
    fn is_switching(&self, _state: &dyn Inspect) -> bool {
        false
    }

    /// A node installed a snapshot that ends at `index`.
    fn installed(&mut self, _index: u64, _state: &dyn Inspect) {}

    /// Checks a single state. This may cost as much as a snapshot.
    ///
    /// # Errors
    ///
    /// The rule that is broken.
    fn check(&self, _state: &dyn Inspect) -> Result<(), String> {
        Ok(())
    }

    /// Checks all answers to all clients at the end of a run. Returns how many writes took effect
    /// although their clients never learned the outcome.
    ///
    /// If the history may fork, the call comes at that moment instead, while some clients still wait.
    /// A judge that collects its violations must return them here.
    ///
    /// # Errors
    ///
    /// The first contradiction. If there is none, a check that
    /// [gave up](Violation::is_undecided).
    fn finish(&self, _exchanges: &[Exchange], _facts: &Facts) -> Result<usize, Violation> {
        Ok(0)
    }

    /// Checks the last state of a run against all exchanges.
    ///
    /// # Errors
    ///
    /// The rule that is broken.
    fn rest(&self, _exchanges: &[Exchange], _state: &dyn Inspect) -> Result<(), Violation> {
        Ok(())
    }
}

/// A judge that accepts everything.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Lenient;

impl Judge for Lenient {}

/// Casts `state` to the replicated machine `M`.
///
/// # Panics
///
/// If the nodes replicate another machine.
#[must_use]
pub fn machine<M: Machine>(state: &dyn Inspect) -> &yakt_base::machine::Replicated<M> {
    let state: &dyn Any = state;
    state.downcast_ref().expect("every node replicates the same machine")
}
