//! Judges the rules of the option `eventually`.
//!
//! A lease may last for days, and a simulated cluster cannot wait that long. So a [`Forecast`]
//! continues a copy of the state without clients, and applies each due command exactly on time. Each
//! effect succeeds immediately. A
//! rule can fail in two ways:
//!
//! - It never holds. `held.is_empty()` fails like this if `due` returns `None`.
//! - The passing of time makes it false, and it stays false for [`OVERDUE`]. Take the rule that no
//!   lease ends before `now`, and a lease that ends at 5 s. If `due` names 60 s, the rule is false
//!   from 5 s to 60 s. The same state satisfies the rule at an earlier time, so `due` is late.

use std::time::Duration;

use yakt_base::machine::{CLOCK_MAX_MICROS, Proposal, Timestamp};

use super::examiner::{Examiner, OVERDUE};
use super::mistake::{Cause, Checked, guarded};
use super::replica::{Shared, unreadable};
use super::rules::{OfMoment, Rule};
use crate::check::linear::brief;

const DAY: Duration = Duration::from_hours(24);

/// The length of a forecast.
const HORIZON: Duration = DAY.saturating_mul(365);

/// A periodic timer never ends. A forecast ends after this many commands if each rule has held, and
/// otherwise after the larger number.
const COMMANDS_ENOUGH: usize = 200;
const COMMANDS_MAX: usize = 20_000;

/// The future of a state that gets no further commands from clients.
pub(super) struct Forecast<'a> {
    examiner: &'a Examiner,
    state: Shared,
    begun: Timestamp,
    now: Timestamp,
    progress: Vec<Progress<'a>>,
    /// The number of commands that were applied.
    pub(super) commands: usize,
}

/// The results of one rule so far.
struct Progress<'a> {
    rule: &'a Rule<OfMoment>,
    has_held: bool,
    /// The time since which the rule is false only because time has passed.
    overdue_since: Option<Timestamp>,
}

impl<'a> Forecast<'a> {
    /// With `must_hold`, a rule that never holds is a mistake. Otherwise only a late command is.
    pub(super) fn new(
        examiner: &'a Examiner,
        state: Shared,
        now: Timestamp,
        must_hold: bool,
    ) -> Self {
        let rules = examiner.rules.eventually.iter();
        let progress =
            rules.map(|rule| Progress { rule, has_held: !must_hold, overdue_since: None });
        Self { examiner, state, begun: now, now, progress: progress.collect(), commands: 0 }
    }

    pub(super) fn judge(&mut self) -> Checked {
        // Cluster time ignores a later clock, so no command could be on time.
        if (self.begun + HORIZON).micros() > CLOCK_MAX_MICROS {
            return Ok(());
        }
        guarded("the service", || self.run())??;
        match self.progress.iter().find(|it| !it.has_held) {
            Some(it) => Err(Cause::Never(it.rule.text).shown_by(self.evidence(self.now)?)),
            None => Ok(()),
        }
    }

    fn run(&mut self) -> Checked {
        let end = self.begun + HORIZON;
        loop {
            let next = self.next_entry()?.filter(|it| it.clock <= end);
            self.wait_until(next.as_ref().map_or(end, |it| it.clock))?;
            let have_held = self.progress.iter().all(|it| it.has_held);
            let limit = if have_held { COMMANDS_ENOUGH } else { COMMANDS_MAX };
            let Some(proposal) = next.filter(|_| self.commands < limit) else { return Ok(()) };
            let (state, applied) = self.state.after(&proposal)?.map_err(unreadable("command"))?;
            (self.state, self.now) = (state, applied.stamp);
            self.commands += 1;
        }
    }

    /// The next entry that a leader proposes by itself. Its clock is the time of the proposal.
    fn next_entry(&self) -> Checked<Option<Proposal>> {
        let effects = self.examiner.present.effects;
        let result = effects.and_then(|it| Some(it.result(*it.pending(&*self.state).first()?)));
        let result = result.transpose()?.map(|command| (self.now, command));
        let Some((at, command)) = result.or(self.state.timer()?) else { return Ok(None) };
        Ok(Some(Proposal {
            clock: at.max(self.now),
            ..(self.examiner.present.proposal)(&command)?
        }))
    }

    /// Lets time pass without a command, and evaluates the rules on the way.
    fn wait_until(&mut self, until: Timestamp) -> Checked {
        let early = self.now + until.saturating_since(self.now).saturating_sub(OVERDUE);
        for now in [self.now, early, until] {
            for place in 0..self.progress.len() {
                let progress = &mut self.progress[place];
                if progress.is_late(&self.state, now)? {
                    let cause = Cause::Late(progress.rule.text);
                    return Err(cause.shown_by(self.evidence(now)?));
                }
            }
        }
        self.now = until;
        Ok(())
    }

    /// The state, in which a rule is false at `now`.
    fn evidence(&self, now: Timestamp) -> Checked<String> {
        let after = |time: Timestamp| match time.saturating_since(self.begun) {
            span if span < 2 * DAY => format!("{:.3} s after the last step", span.as_secs_f64()),
            span => format!("{} days after the last step", span.as_secs() / DAY.as_secs()),
        };
        let timer = self.state.timer()?;
        let due = timer.map(|(at, command)| format!("{}, {}", brief(command), after(at)));
        Ok(format!(
            "it is still false {}\nstate: {}\ndue:   {}",
            after(now),
            brief(self.state.show()),
            due.as_deref().unwrap_or("nothing")
        ))
    }
}

impl Progress<'_> {
    /// Evaluates the rule, and returns whether it has been overdue for too long.
    fn is_late(&mut self, state: &Shared, now: Timestamp) -> Checked<bool> {
        let holds = self.rule.holds_at(state, now)?;
        self.has_held |= holds;
        // A rule may panic at a time before its state. That is no mistake.
        let is_overdue = !holds && self.rule.holds_at(state, Timestamp::ZERO).unwrap_or(false);
        self.overdue_since = is_overdue.then(|| self.overdue_since.unwrap_or(now));
        Ok(self.overdue_since.is_some_and(|since| since + OVERDUE <= now))
    }
}
