//! A state of a service, without its type.

use std::any::{Any, type_name};
use std::sync::Arc;

use serde_json::Value;
use yakt_base::codec::encode_versioned;
use yakt_base::codec::tagged::shown;
use yakt_base::machine::{Applied, DecodeError, Inspect, Proposal, Replicated, Timestamp};
use yakt_cluster::app::App;
use yakt_cluster::recovery::Backup;

use super::callers::{id_of, meeting};
use super::mistake::{Cause, Checked, Mistake, guarded};
use super::values::{command_json, parse, received, sent};
use crate::check::linear::brief;

pub(super) type Shared = Arc<dyn Replica>;

/// An immutable state. Commands, outputs, queries and answers are JSON.
pub(super) trait Replica: Inspect {
    /// The state after `proposal`, and its result.
    fn after(&self, proposal: &Proposal) -> Checked<Result<(Shared, Applied), DecodeError>>;
    fn snapshot(&self) -> Vec<u8>;
    /// The state of a node that starts from a snapshot of this one.
    fn reloaded(&self) -> Result<Shared, DecodeError>;

    /// The state of this service in `backup`, and the backup from which runs start.
    fn of_backup(&self, backup: &Backup) -> Result<(Shared, Backup), String>;
    /// The machine's own part of a snapshot.
    fn bytes(&self) -> Vec<u8>;
    /// Whether `other` has a machine of this type in another state.
    fn differs_from(&self, other: &dyn Inspect) -> bool;
    /// The machine, for a message.
    fn show(&self) -> String;
    /// The machine, for a comparison in a message.
    fn tree(&self) -> Value;
    /// `other`, if it has a machine of this type.
    fn same_type<'a>(&self, other: &'a dyn Inspect) -> Option<&'a dyn Replica>;
    fn command(&self, proposal: &Proposal) -> Checked<Option<Value>>;
    fn output(&self, applied: &Applied) -> Checked<Option<Value>>;
    /// Checks only that `query` does not panic, which costs less than its answer.
    fn survives(&self, query: &Value) -> Checked;
    fn answer(&self, caller: &str, query: &Value) -> Checked<Value>;
    fn timer(&self) -> Checked<Option<(Timestamp, Value)>>;
}

/// The state of `A` before the first entry.
pub(super) fn empty<A: App>() -> Shared {
    Arc::new(Replicated::<A>::at_version(A::OLDEST_VERSION))
}

impl<A: App> Replica for Replicated<A> {
    fn after(&self, proposal: &Proposal) -> Checked<Result<(Shared, Applied), DecodeError>> {
        let mut next = self.clone();
        let applied = guarded("`apply`", || next.apply(proposal))?;
        Ok(applied.map(|applied| -> (Shared, _) { (Arc::new(next), applied) }))
    }

    fn snapshot(&self) -> Vec<u8> {
        self.encode()
    }

    fn of_backup(&self, backup: &Backup) -> Result<(Shared, Backup), String> {
        let backup = backup.without_credentials::<A>(|_| ())?;
        Ok((Arc::new(backup.state::<A>().map_err(|error| error.to_string())?), backup))
    }

    fn reloaded(&self) -> Result<Shared, DecodeError> {
        Ok(Arc::new(Self::decode(&self.encode())?))
    }

    fn bytes(&self) -> Vec<u8> {
        encode_versioned(&A::written(self))
    }

    fn differs_from(&self, other: &dyn Inspect) -> bool {
        let other: &dyn Any = other;
        other.downcast_ref::<Self>().is_some_and(|other| other.bytes() != self.bytes())
    }

    fn show(&self) -> String {
        let json = serde_json::to_string(&A::written(self));
        json.unwrap_or_else(|_| self.tree().to_string())
    }

    fn tree(&self) -> Value {
        shown(&A::written(self)).unwrap_or_else(|| "a state that cannot be shown".into())
    }

    fn same_type<'a>(&self, other: &'a dyn Inspect) -> Option<&'a dyn Replica> {
        let other: &dyn Any = other;
        Some(other.downcast_ref::<Self>()?)
    }

    fn command(&self, proposal: &Proposal) -> Checked<Option<Value>> {
        let command = proposal.decode::<A>().map_err(unreadable(type_name::<A::Command>()))?;
        command.as_ref().map(sent).transpose()
    }

    fn output(&self, applied: &Applied) -> Checked<Option<Value>> {
        let output = applied.output::<A>().map_err(unreadable(type_name::<A::Output>()))?;
        output.as_ref().map(received).transpose()
    }

    fn survives(&self, query: &Value) -> Checked {
        let parsed = parse(query)?;
        let mut callers = meeting::<A>(A::query_needs(&parsed));
        callers.try_for_each(|caller| ask::<A>(self, caller, (&parsed, query)).map(drop))
    }

    fn answer(&self, caller: &str, query: &Value) -> Checked<Value> {
        received(&ask::<A>(self, caller, (&parse(query)?, query))?)
    }

    fn timer(&self) -> Checked<Option<(Timestamp, Value)>> {
        let Some((at, command)) = guarded("`due`", || A::due(self))? else { return Ok(None) };
        Ok(Some((at, command_json::<A>(&command)?)))
    }
}

pub(super) fn ask<A: App>(
    state: &A,
    caller: &str,
    (query, json): (&A::Query, &Value),
) -> Checked<A::Answer> {
    guarded("`query`", || state.query_as(&id_of(caller), query)).map_err(
        |Mistake { cause, evidence }| {
            cause.shown_by(format!("{evidence}\nfor the query {}", brief(json)))
        },
    )
}

/// The mistake of a stored type with this name.
pub(super) fn unreadable(name: &str) -> impl Fn(DecodeError) -> Mistake {
    move |error| Cause::Postcard.shown_by(format!("a stored {name} cannot be read: {error}"))
}
