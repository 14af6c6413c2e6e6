//! Judges the answers to the clients of a subject.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use yakt_base::machine::{Inspect, Replicated};

use super::incident::{END_OF_FILE, Started, UNKNOWN_START};
use super::{Call, PLAY_PATH, Subject};
use crate::check::facts::Facts;
use crate::check::judge::{Judge, machine};
use crate::check::linear::{Model, Searches, Timed, brief};
use crate::record::Violation;
use crate::record::exchanges::{Effect, Exchange};

pub(super) struct SubjectJudge<S>(pub(super) Arc<S>);

impl<S> Debug for SubjectJudge<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SubjectJudge")
    }
}

/// Adapts [`Subject::step`] to the search for a linearizable order.
struct Steps<S>(PhantomData<S>);

impl<S: Subject> Model for Steps<S> {
    type State = S::Model;
    type Operation = Judged<S::Operation>;

    fn step(state: &Self::State, Judged(call): &Self::Operation) -> Option<Self::State> {
        S::step(state, call)
    }

    fn height(state: &Self::State) -> u64 {
        S::progress(state)
    }

    fn height_before(Judged(call): &Self::Operation) -> Option<u64> {
        S::progress_before(call)
    }

    fn describe(Judged(call): &Self::Operation) -> String {
        let Call { operation, request, answer, sent, answered } = call;
        let mut lines = vec![format!("operation: {operation:?}")];
        if request.path != PLAY_PATH || request.body != request.operation {
            let body = request.body.as_ref().map(ToString::to_string).unwrap_or_default();
            lines.push(format!("request:   {} {} {body}", request.method, request.path));
        }
        if let Some((answer, answered)) = answer.as_ref().zip(*answered) {
            lines.push(format!(
                "answer:    {} (status {})",
                brief(&answer.body),
                answer.status.as_u16()
            ));
            let (sent, answered) = (sent.as_secs_f64(), answered.as_secs_f64());
            lines.push(format!("time:      sent at {sent:.3} s, answered at {answered:.3} s"));
        }
        lines.into_iter().map(brief).collect::<Vec<_>>().join("\n")
    }
}

/// Wraps a call so that equality compares its operation, request and answer, but not its times. The
/// linearizability search can then skip orders that merely swap equal calls.
#[derive(Debug)]
struct Judged<O>(Call<O>);

impl<O: PartialEq> PartialEq for Judged<O> {
    fn eq(&self, Self(other): &Self) -> bool {
        let Self(call) = self;
        call.operation == other.operation
            && call.request == other.request
            && call.answer == other.answer
    }
}

/// The calls that may have had an effect, each with the index of its exchange.
fn calls<S: Subject>(
    subject: &S,
    exchanges: &[Exchange],
) -> Result<Vec<(usize, Call<S::Operation>)>, Violation> {
    let mut calls = Vec::new();
    for (number, exchange) in exchanges.iter().enumerate() {
        let Some(operation) = exchange.request.operation.clone() else { continue };
        let effect = match &exchange.answer {
            Some(Ok(answer)) => subject.effect(answer),
            _ => exchange.effect(),
        };
        let (answer, ended) = match effect {
            Effect::Decided(answer) => (Some(answer.clone()), exchange.ended),
            Effect::Unknown => (None, None),
            Effect::None => continue,
        };
        let operation = serde_json::from_value(operation).map_err(|error| {
            Violation::safety(format!(
                "serialization: an operation cannot be deserialized from its own JSON: {error}"
            ))
        })?;
        let call = Call {
            operation,
            request: exchange.request.clone(),
            answer,
            sent: Duration::from_nanos(exchange.begun),
            answered: ended.map(Duration::from_nanos),
        };
        calls.push((number, call));
    }
    Ok(calls)
}

impl<S: Subject> Judge for SubjectJudge<S> {
    fn applied(&mut self, index: u64, state: &dyn Inspect) -> Result<(), String> {
        // A node of the previous program has another machine.
        let state = (state as &dyn Any).downcast_ref::<Replicated<S::Machine>>();
        let checked = state.map_or(Ok(()), |state| self.0.check_state(state));
        checked.map_err(|broken| format!("at index {index}: {broken}"))
    }

    fn finish(&self, exchanges: &[Exchange], _facts: &Facts) -> Result<usize, Violation> {
        let mut histories: BTreeMap<String, Vec<Timed<Judged<S::Operation>>>> = BTreeMap::new();
        for (number, call) in calls(&*self.0, exchanges)? {
            let checked = self.0.check_call(&call);
            checked.map_err(|broken| Violation::blaming("answers", (number, broken)))?;
            let object = self.0.object(&call.operation);
            let Exchange { begun, ended, .. } = exchanges[number];
            let ended = ended.filter(|_| call.answer.is_some());
            let timed = Timed { id: number, operation: Judged(call), begun, ended };
            histories.entry(object).or_default().push(timed);
        }
        let mut searches = Searches::default();
        let start = crate::incident::state().and_then(|it| it.state::<S::Machine>().ok());
        let has_commands = crate::incident::current().is_some_and(|it| !it.commands.is_empty());
        for (object, history) in histories {
            let Some(start) = &start else {
                searches.explain::<Steps<S>>(&object, &history)?;
                continue;
            };
            match self.0.model_of(start, &object).filter(|_| !has_commands) {
                Some(model) => {
                    let history = Started::<Steps<S>>::history(model, history);
                    searches.explain::<Started<Steps<S>>>(&object, &history)?;
                }
                None => UNKNOWN_START.count(),
            }
        }
        searches.finish()?;
        Ok(0)
    }

    fn rest(&self, exchanges: &[Exchange], state: &dyn Inspect) -> Result<(), Violation> {
        if END_OF_FILE.excuses(crate::incident::state().is_some()) {
            return Ok(());
        }
        let calls = calls(&*self.0, exchanges)?.into_iter().map(|(_, call)| call);
        let checked = self.0.check_end(machine::<S::Machine>(state), &calls.collect::<Vec<_>>());
        checked.map_err(|broken| Violation::safety(format!("last state: {broken}")))
    }
}
