//! A [`Subject`](super::Subject) in a run that starts from a report or a backup.

use std::marker::PhantomData;

use crate::check::linear::{Model, Timed};
use crate::record::exemptions::table;

table! {
    UNKNOWN_START = excuse("linearizability", "a start from a file that the model cannot follow",
        "`Subject::model_of` gives no model of its state, or its recorded commands are no operations");
    END_OF_FILE = excuse("last state", "a start from a file", "the calls of the run do not explain its state");
}

/// The model `M`, whose history begins with its state.
pub(super) struct Started<M>(PhantomData<M>);

#[derive(Debug, PartialEq)]
pub(super) enum StartOrCall<S, O> {
    Start(S),
    Call(O),
}

impl<M: Model> Started<M> {
    /// `calls`, after an operation that sets `state`.
    pub(super) fn history(
        state: M::State,
        calls: Vec<Timed<M::Operation>>,
    ) -> Vec<Timed<StartOrCall<M::State, M::Operation>>> {
        let id = calls.first().map_or(0, |first| first.id);
        let start = Timed { id, operation: StartOrCall::Start(state), begun: 0, ended: Some(0) };
        let calls = calls.into_iter().map(|Timed { id, operation, begun, ended }| Timed {
            id,
            operation: StartOrCall::Call(operation),
            begun,
            ended,
        });
        std::iter::once(start).chain(calls).collect()
    }
}

impl<M: Model> Model for Started<M> {
    type State = M::State;
    type Operation = StartOrCall<M::State, M::Operation>;

    fn step(state: &Self::State, operation: &Self::Operation) -> Option<Self::State> {
        match operation {
            StartOrCall::Start(start) => Some(start.clone()),
            StartOrCall::Call(call) => M::step(state, call),
        }
    }

    fn height(state: &Self::State) -> u64 {
        M::height(state)
    }

    fn height_before(operation: &Self::Operation) -> Option<u64> {
        if let StartOrCall::Call(call) = operation { M::height_before(call) } else { None }
    }

    fn describe(operation: &Self::Operation) -> String {
        match operation {
            StartOrCall::Start(state) => format!("the start from {state:?}"),
            StartOrCall::Call(call) => M::describe(call),
        }
    }
}
