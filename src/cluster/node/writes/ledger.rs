//! The leader's account of the size of the state, for the quota.
//!
//! The leader keeps an upper bound of the size: its last measurement, plus the growth of each
//! command that the measurement does not contain. A command has one of three verdicts:
//!
//! | the command's growth fits | verdict |
//! |---|---|
//! | beside the state and the commands under way | it enters the log |
//! | beside the state alone | it waits, because those commands may need less than they reserved |
//! | not even beside the state | it is refused |

use std::collections::VecDeque;

use crate::node::error::ProposeError;
use crate::raft::Term;

/// A measurement is repeated after this many log entries, so that it includes the growth that
/// commands do not declare.
const MEASUREMENT_ENTRIES: u64 = 4_096;

/// The start of the text in which a leader reports an [`Excess`] to another node.
const EXCESS_PREFIX: &str = "quota exceeded: ";

/// A command does not fit: `size + growth > quota`, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Excess {
    pub(super) size: u64,
    pub(super) growth: u64,
    pub(super) quota: u64,
}

impl Excess {
    /// The reason of a `Response::Refused`. A release without quotas treats it like any refusal.
    pub(super) fn to_reason(self) -> String {
        format!("{EXCESS_PREFIX}{} {} {}", self.size, self.growth, self.quota)
    }

    /// Reads [`to_reason`](Self::to_reason). `None` for any other reason.
    pub(super) fn from_reason(reason: &str) -> Option<Self> {
        let mut numbers = reason.strip_prefix(EXCESS_PREFIX)?.split(' ');
        let mut next = || numbers.next()?.parse().ok();
        Some(Self { size: next()?, growth: next()?, quota: next()? })
    }
}

impl From<Excess> for ProposeError {
    fn from(Excess { size, growth, quota }: Excess) -> Self {
        Self::QuotaExceeded { size, growth, quota }
    }
}

/// The place of a proposal among those that this node has passed to Raft.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket(u64);

/// See the table of this module.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Fits(Ticket),
    Wait,
    Exceeds(Excess),
}

/// The size of the state after one log entry.
#[derive(Clone, Copy, Debug)]
struct Measurement {
    term: Term,
    index: u64,
    bytes: u64,
}

/// The leader's account of the state's size.
///
/// Invariant: after all proposals with tickets are applied, the state has grown by at most
/// `unmeasured` bytes since the measurement, apart from growth that commands do not declare.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    last: Ticket,
    measurement: Option<Measurement>,
    unmeasured: u64,
    /// The growth of the proposals that may still be applied, in the order of the log. A proposal
    /// stays here after its caller has given up.
    reserved: VecDeque<(Ticket, u64)>,
}

impl Ledger {
    /// The ticket of a proposal that needs no room.
    pub(super) fn issue(&mut self) -> Ticket {
        self.last.0 += 1;
        self.last
    }

    /// Reserves `growth` bytes if they fit. The state has applied the entry `index` of this
    /// leader's `term`, and `measure` returns its size.
    pub(super) fn reserve(
        &mut self,
        (term, index): (Term, u64),
        measure: impl FnOnce() -> u64,
        growth: u64,
        quota: u64,
    ) -> Verdict {
        let fits =
            |size: u64, other: u64| size.saturating_add(other).saturating_add(growth) <= quota;
        let size = match self.measurement {
            Some(last)
                if last.term == term
                    && index < last.index + MEASUREMENT_ENTRIES
                    && fits(last.bytes, self.unmeasured) =>
            {
                last.bytes
            }
            last => {
                let same = last.filter(|last| (last.term, last.index) == (term, index));
                let bytes = same.map_or_else(measure, |last| last.bytes);
                self.measurement = Some(Measurement { term, index, bytes });
                self.unmeasured = self.reserved.iter().map(|(_, bytes)| bytes).sum();
                // The proposals of an earlier term are applied or lost.
                if last.is_some_and(|last| last.term != term) {
                    self.reserved.clear();
                    self.unmeasured = 0;
                }
                bytes
            }
        };
        if !fits(size, 0) {
            return Verdict::Exceeds(Excess { size, growth, quota });
        }
        if !fits(size, self.unmeasured) {
            return Verdict::Wait;
        }
        let ticket = self.issue();
        self.unmeasured += growth;
        self.reserved.push_back((ticket, growth));
        Verdict::Fits(ticket)
    }

    /// The proposal was applied, and so was every earlier one that entered the log.
    pub(super) fn settle(&mut self, ticket: Ticket) {
        while self.reserved.pop_front_if(|(earlier, _)| *earlier <= ticket).is_some() {}
    }

    /// The proposal did not enter the log.
    pub(super) fn cancel(&mut self, ticket: Ticket) {
        self.reserved.retain(|(other, _)| *other != ticket);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUOTA: u64 = 100;

    #[expect(clippy::needless_pass_by_value, reason = "callers pass a result")]
    fn ticket(verdict: Verdict) -> Ticket {
        let Verdict::Fits(ticket) = verdict else { panic!("{verdict:?}") };
        ticket
    }

    #[test]
    fn a_command_waits_for_those_under_way_and_is_refused_only_by_the_state() {
        let mut ledger = Ledger::default();
        let first = ticket(ledger.reserve((1, 1), || 20, 60, QUOTA));
        assert_eq!(ledger.reserve((1, 1), || 20, 30, QUOTA), Verdict::Wait);
        ledger.settle(first);
        let excess = Excess { size: 75, growth: 30, quota: QUOTA };
        assert_eq!(ledger.reserve((1, 2), || 75, 30, QUOTA), Verdict::Exceeds(excess));
        ticket(ledger.reserve((1, 2), || 75, 25, QUOTA));
    }

    #[test]
    fn a_reservation_ends_with_a_later_proposal_a_cancellation_or_its_term() {
        let ends: [fn(&mut Ledger, Ticket) -> Term; 3] = [
            |ledger, _| {
                let later = ledger.issue();
                ledger.settle(later);
                1
            },
            |ledger, ticket| {
                ledger.cancel(ticket);
                1
            },
            |_, _| 2,
        ];
        for end in ends {
            let mut ledger = Ledger::default();
            let abandoned = ticket(ledger.reserve((1, 1), || 0, QUOTA, QUOTA));
            assert_eq!(ledger.reserve((1, 2), || 0, 1, QUOTA), Verdict::Wait);
            let term = end(&mut ledger, abandoned);
            ticket(ledger.reserve((term, 3), || 0, QUOTA, QUOTA));
        }
    }

    #[test]
    fn a_state_with_plenty_of_room_is_seldom_measured() {
        let (mut ledger, mut measurements) = (Ledger::default(), 0);
        for index in 0..3 * MEASUREMENT_ENTRIES {
            let measure = || {
                measurements += 1;
                index
            };
            let ticket = ticket(ledger.reserve((1, index), measure, 1, u64::MAX));
            ledger.settle(ticket);
        }
        assert_eq!(measurements, 3);
    }

    #[test]
    fn an_excess_reaches_another_node() {
        let excess = Excess { size: 1, growth: u64::MAX, quota: 3 };
        assert_eq!(Excess::from_reason(&excess.to_reason()), Some(excess));
        assert_eq!(Excess::from_reason("unexpected request"), None);
    }
}
