//! Applies one entry, and looks for mistakes by experiments.
//!
//! The examiner's own state never passes through a snapshot. A twin does, and sees another clock. If
//! the two behave differently, the examiner varies one condition at a time to name the cause.

use std::time::Duration;

use madsim::runtime::Runtime;
use serde_json::Value;
use yakt_base::machine::{Applied, DecodeError, Outcome, Proposal, Timestamp};

use super::answers::QUERY;
use super::callers::ANONYMOUS;
use super::mistake::{Cause, Checked, guarded};
use super::program::Program;
use super::replica::{Shared, unreadable};
use super::rules::Rules;
use super::{difference, effects};
use crate::check::linear::brief;

/// The repetitions that reveal a random order. Two entries keep their order in every second one.
pub(super) const ROUNDS_THOROUGH: usize = 24;

/// The lead of the twin's clock: about 13 years, and no whole number of any usual unit.
const CLOCK_LEAD: Duration = Duration::new(412_345_679, 123_456_789);

/// A command that is due for this long must change the state.
pub(super) const OVERDUE: Duration = Duration::from_secs(2);

/// A part of the library's message for a new field that was set too early.
const SET_EARLY: &str = "a snapshot would lose the value";

thread_local! {
    /// madsim answers the clocks of `std` with the time of the innermost runtime. It is never
    /// dropped, because that needs other thread-local variables.
    static LATER: &'static Runtime = {
        let runtime = Box::leak(Box::new(Runtime::new()));
        runtime.block_on(async { madsim::time::advance(CLOCK_LEAD) });
        runtime
    };
}

/// The state at one entry, in both programs.
#[derive(Clone)]
pub(super) struct States {
    pub(super) present: Shared,
    /// `None` if there is no previous program, or if it does not support the active version.
    pub(super) previous: Option<Shared>,
}

impl States {
    /// Whether one of the programs names `command` as due at `now`.
    pub(super) fn is_due(&self, command: &Value, now: Timestamp, program: &Program) -> bool {
        let states = std::iter::once(&self.present).chain(&self.previous);
        let mut timers = states.filter_map(|state| state.timer().ok().flatten());
        // The log contains a command of the previous program with the defaults of later fields.
        timers.any(|(at, due)| {
            at <= now && (program.read_command)(&due).ok().is_none_or(|due| due == *command)
        })
    }
}

/// An applied entry. An upgrade or a restore has neither command nor output.
pub(super) struct Stepped {
    pub(super) states: States,
    pub(super) command: Option<Value>,
    pub(super) output: Option<Value>,
    pub(super) outcome: Outcome,
}

/// The result of an experiment: a description, and bytes that it may not show.
type Observed = (String, Vec<u8>);

pub(super) struct Examiner {
    pub(super) present: Program,
    pub(super) previous: Option<Program>,
    pub(super) rules: Rules,
    /// The queries that clients have asked so far.
    pub(super) queries: Vec<Value>,
}

impl Examiner {
    /// The states before the first entry.
    pub(super) fn start(&self) -> Checked<States> {
        let make = |program: &Program| guarded("`default`", program.empty);
        let present = make(&self.present)?;
        guarded("the service", || {
            compare("`default`", &present, 1, &|_| {
                make(&self.present).map(|state| (state.show(), state.bytes()))
            })?;
            self.look(&present, 1)
        })??;
        Ok(States { present, previous: self.previous.as_ref().map(make).transpose()? })
    }

    /// Applies `proposal`, which has no key, and checks the rules. Each experiment runs `rounds`
    /// times.
    pub(super) fn step(
        &self,
        before: &States,
        proposal: &Proposal,
        rounds: usize,
    ) -> Checked<Stepped> {
        guarded("the service", || {
            let (stepped, applied) = apply(before, proposal)?;
            let (before, after) = (&before.present, &stepped.states.present);
            self.look(after, rounds)?;
            compare_apply(before, proposal, rounds)?;
            let has_changed = before.differs_from(&**after);
            if stepped.command.is_some() || has_changed {
                self.rules.check_step(before, (proposal, &applied), after)?;
            }
            if let Some(view) = self.present.effects {
                let service = (view, self.present.proposal);
                effects::check_step(service, (before, after), stepped.command.as_ref())?;
            }
            match after.timer()? {
                // A service may refuse a client's copy of its due command.
                Some((at, due))
                    if !has_changed
                        && proposal.caller().is_none()
                        && Some(&due) == stepped.command.as_ref()
                        && at + OVERDUE <= applied.stamp =>
                {
                    Err(Cause::StaysDue.shown_by(format!("{} changes nothing", brief(due))))
                }
                _ => Ok(stepped),
            }
        })?
    }

    /// Checks the snapshot, the invariants, the timer and the answers of `state`.
    fn look(&self, state: &Shared, rounds: usize) -> Checked {
        guarded("`check_invariants`", || state.check_invariants())?.map_err(|why| {
            if why.contains(SET_EARLY) { Cause::MissingSince } else { Cause::Invariant }
                .shown_by(why)
        })?;
        self.queries.iter().try_for_each(|query| self.rules.check_answers(state, query))?;
        compare("`due`", state, rounds, &|state| {
            let timer = state.timer()?.map(|(at, command)| format!("{command} at {at}"));
            Ok((timer.unwrap_or_else(|| "nothing".to_owned()), Vec::new()))
        })?;
        compare("`query`", state, rounds, &|state| {
            let line = |query| {
                let writer = Some(self.present.caller(0));
                let caller = writer.filter(|it| self.present.allows(it, QUERY, query));
                Ok(format!("{} for {query}\n", state.answer(caller.unwrap_or(ANONYMOUS), query)?))
            };
            Ok((self.queries.iter().map(line).collect::<Checked<_>>()?, Vec::new()))
        })
    }
}

/// Applies `proposal` in both programs, which must agree.
pub(super) fn apply(before: &States, proposal: &Proposal) -> Checked<(Stepped, Applied)> {
    let since = |evidence: String| Err(Cause::MissingSince.shown_by(evidence));
    let new = before.present.after(proposal)?;
    let old = before.previous.as_ref().map(|state| state.after(proposal)).transpose()?;
    let ((present, applied), old) = match (new, old) {
        (Ok(new), None | Some(Err(DecodeError::Unsupported(_)))) => (new, None),
        (Ok(new), Some(Ok(old))) => (new, Some(old)),
        (Ok(_), Some(Err(error))) => {
            return since(format!("the previous program cannot read a command: {error}"));
        }
        (Err(error), Some(Ok(_))) => {
            return since(format!("a command of the previous program cannot be read: {error}"));
        }
        (Err(error), _) => return Err(unreadable("command")(error)),
    };
    if let Some((previous, result)) = &old
        && (result.outcome != applied.outcome || previous.snapshot() != present.snapshot())
    {
        compare_apply(&before.present, proposal, ROUNDS_THOROUGH)?;
        let (old, new) = (observe(previous, result)?, observe(&present, &applied)?);
        let [old, new] =
            difference::of_texts(&old.0.replace('\n', ", "), &new.0.replace('\n', ", "));
        return since(format!(
            "at version {}, the programs store different bytes\nprevious: {old}\npresent:  {new}",
            present.active_version().machine,
        ));
    }
    let (command, output) = (present.command(proposal)?, present.output(&applied)?);
    let states = States { present, previous: old.map(|(state, _)| state) };
    Ok((Stepped { states, command, output, outcome: applied.outcome.clone() }, applied))
}

fn observe(state: &Shared, applied: &Applied) -> Checked<Observed> {
    let output = state.output(applied)?.map(|output| format!("the output {output}\n"));
    let mut bytes = state.bytes();
    if let Outcome::Output(output) = &applied.outcome {
        bytes.extend_from_slice(output);
    }
    Ok((format!("{}the state {}", output.unwrap_or_default(), state.show()), bytes))
}

fn compare_apply(before: &Shared, proposal: &Proposal, rounds: usize) -> Checked {
    compare("`apply`", before, rounds, &|state| {
        let (after, applied) = state.after(proposal)?.map_err(unreadable("command"))?;
        observe(&after, &applied)
    })
}

/// Checks that `experiment`, which calls `function`, has the same result for `state` and its twin.
fn compare(
    function: &'static str,
    state: &Shared,
    rounds: usize,
    experiment: &dyn Fn(&Shared) -> Checked<Observed>,
) -> Checked {
    // A panic of only the twin is a difference, too.
    let at_twin = || {
        let result = experiment(&reload(state)?);
        Ok(result
            .unwrap_or_else(|it| (brief(format!("{}: {}", it.cause, it.evidence)), Vec::new())))
    };
    for _ in 0..rounds {
        let own = experiment(state)?;
        let later = LATER.with(|runtime| runtime.block_on(async { at_twin() }))?;
        if own == later {
            continue;
        }
        let twin = at_twin()?;
        for _ in 0..ROUNDS_THOROUGH {
            let again = at_twin()?;
            if again != twin {
                let both = contrast(function, &twin, "when it is repeated", &again);
                return Err(Cause::HashOrder.shown_by(both));
            }
        }
        return Err(if twin == later {
            Cause::LostField.shown_by(contrast(function, &own, "after a snapshot", &twin))
        } else {
            Cause::Clock(function).shown_by(contrast(function, &twin, "at a later time", &later))
        });
    }
    Ok(())
}

/// The first lines in which two results differ.
fn contrast(function: &str, (one, _): &Observed, condition: &str, (other, _): &Observed) -> String {
    match one.lines().zip(other.lines()).find(|(one, other)| one != other) {
        Some((one, other)) => {
            let [one, other] = difference::of_texts(one, other);
            format!("{function} gives {one}\n{condition}, it gives {other}")
        }
        None => format!("{function} gives {}\n{condition}, the stored bytes differ", brief(one)),
    }
}

fn reload(state: &Shared) -> Checked<Shared> {
    let shown = || brief(state.show());
    let snapshot = state.snapshot();
    let again = state.reloaded().map_err(|error| {
        Cause::Postcard.shown_by(format!("the snapshot of {} cannot be read: {error}", shown()))
    })?;
    if again.snapshot() != snapshot {
        return Err(Cause::HashOrder
            .shown_by(format!("a snapshot changes the bytes of the state {}", shown())));
    }
    Ok(again)
}
