//! The rules that the user passes to [`check!`](crate::check_app), without their types.

use std::sync::Arc;

use serde_json::Value;
use yakt_base::machine::{Applied, Inspect, Proposal, Timestamp};

use super::difference;
use super::mistake::{Cause, Checked, guarded};
use super::replica::Shared;
use crate::check::linear::brief;

pub(super) type OfStep = dyn Fn(&Transition<'_>) -> bool + Send + Sync;
pub(super) type OfMoment = dyn Fn(&dyn Inspect, Timestamp) -> bool + Send + Sync;
pub(super) type OfRestore = dyn Fn(&dyn Inspect, &dyn Inspect) -> bool + Send + Sync;

/// These two return the description of the first answer or event that breaks the rule.
pub(super) type OfAnswer = dyn Fn(&dyn Inspect, &Value) -> Checked<Option<String>> + Send + Sync;
pub(super) type OfEvent = dyn Fn(&Transition<'_>) -> Checked<Option<String>> + Send + Sync;

/// A rule of the user, and its source text.
pub(super) struct Rule<F: ?Sized> {
    pub(super) text: &'static str,
    pub(super) holds: Arc<F>,
}

/// The argument of a rule for steps.
pub(super) struct Transition<'a> {
    pub(super) before: &'a dyn Inspect,
    pub(super) proposal: &'a Proposal,
    pub(super) applied: &'a Applied,
    pub(super) after: &'a dyn Inspect,
}

#[derive(Clone, Default)]
pub struct Rules {
    /// The options `always` and `step`.
    pub(super) steps: Vec<Rule<OfStep>>,
    pub(super) answers: Vec<Rule<OfAnswer>>,
    pub(super) events: Vec<Rule<OfEvent>>,
    pub(super) eventually: Vec<Rule<OfMoment>>,
    pub(super) restored: Vec<Rule<OfRestore>>,
}

impl Rules {
    /// Judges the entry that leads from `before` to `after`.
    pub(super) fn check_step(
        &self,
        before: &Shared,
        (proposal, applied): (&Proposal, &Applied),
        after: &Shared,
    ) -> Checked {
        let transition = Transition { before: &**before, proposal, applied, after: &**after };
        for Rule { text, holds } in &self.steps {
            if !guarded("a rule", || holds(&transition))? {
                let states = difference::of_states(["before", "after"], [&**before, &**after]);
                return Err(Cause::Rule(text).shown_by(states));
            }
        }
        for Rule { text, holds } in &self.events {
            if let Some(event) = guarded("a rule", || holds(&transition))?? {
                return Err(Cause::Rule(text).shown_by(event));
            }
        }
        Ok(())
    }

    /// Judges the answers of `state` to `query`, for every caller that may ask it.
    pub(super) fn check_answers(&self, state: &Shared, query: &Value) -> Checked {
        state.survives(query)?;
        for Rule { text, holds } in &self.answers {
            if let Some(answer) = guarded("a rule", || holds(&**state, query))?? {
                let evidence = format!("{answer}\nstate: {}", brief(state.show()));
                return Err(Cause::Rule(text).shown_by(evidence));
            }
        }
        Ok(())
    }

    /// Judges the state `after` a restore. `lost` is the last state before the loss.
    pub(super) fn check_restore(&self, lost: &Shared, after: &Shared) -> Checked {
        for Rule { text, holds } in &self.restored {
            if !guarded("a rule", || holds(&**lost, &**after))? {
                let evidence = difference::of_states(["lost", "after"], [&**lost, &**after]);
                return Err(Cause::Restore(text).shown_by(evidence));
            }
        }
        Ok(())
    }
}

impl Rule<OfMoment> {
    pub(super) fn holds_at(&self, state: &Shared, now: Timestamp) -> Checked<bool> {
        guarded("a rule", || (self.holds)(&**state, now))
    }
}

impl<F: ?Sized> Clone for Rule<F> {
    fn clone(&self) -> Self {
        Self { text: self.text, holds: Arc::clone(&self.holds) }
    }
}
