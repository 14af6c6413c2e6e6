//! The events of a service, without their types. `publications` judges a stream of them.

use std::any::Any;
use std::marker::PhantomData;
use std::sync::Arc;

use axum::Router;
use serde_json::Value;
use yakt_base::machine::Inspect;
use yakt_cluster::app::events::is_shown;
use yakt_cluster::app::{EventPosition, Events, event_router};
use yakt_cluster::node::Node;
use yakt_cluster::remote::{ClientError, Subscription};

use super::callers::{ANONYMOUS, id_of, remote, role_of};
use super::mistake::{Checked, Mistake, guarded};
use super::values::{received, sent};
use crate::check::judge::machine;
use crate::cluster::service::Pinned;
use crate::world::env::SimEnv;

mod publications;

pub(super) use self::publications::Publications;

/// A service that implements [`Events`].
pub(super) trait EventView: Send + Sync {
    fn position(&self, state: &dyn Inspect) -> EventPosition;
    /// The number of events that the log has dropped.
    fn dropped(&self, state: &dyn Inspect) -> u64;
    /// The kept events after the first `count`. One that `caller` may not see has no value.
    fn after(&self, state: &dyn Inspect, count: u64, caller: &str) -> Checked<Vec<Published>>;
    /// The route for `node`, an `Arc` of a node of the service.
    fn router(&self, node: &dyn Any) -> Router;
    fn subscribe(&self, client: Subscriber<'_>, after: EventPosition) -> Box<dyn EventStream>;
}

pub(super) type Published = (EventPosition, Option<Value>);

/// The host of a client, the addresses of the nodes, and the client's name.
pub(super) type Subscriber<'a> = (SimEnv, Vec<String>, &'a str);

/// A [`Subscription`].
pub(super) trait EventStream: Send {
    fn next_json(&mut self) -> Pinned<'_, Result<(EventPosition, Value), ClientError>>;
}

pub(super) struct EventsOf<A>(pub(super) PhantomData<A>);

impl<A: Events> EventView for EventsOf<A> {
    fn position(&self, state: &dyn Inspect) -> EventPosition {
        machine::<A>(state).events().position()
    }

    fn dropped(&self, state: &dyn Inspect) -> u64 {
        let oldest = machine::<A>(state).events().iter().next();
        oldest.map_or(0, |(position, _)| position.number() - 1)
    }

    fn after(&self, state: &dyn Inspect, count: u64, caller: &str) -> Checked<Vec<Published>> {
        let new = machine::<A>(state).events().iter().filter(|(it, _)| it.number() > count);
        new.map(|(position, event)| {
            let is_shown =
                guarded("`may_see`", || is_shown::<A>(&id_of(allowed::<A>(caller)), event))?;
            // Without a rule, the subscriber becomes an admin.
            Ok((position, Some(received(event)?).filter(|_| is_shown != Some(false))))
        })
        .collect()
    }

    fn router(&self, node: &dyn Any) -> Router {
        let node = node.downcast_ref::<Arc<Node<SimEnv, A>>>().expect("a node of this service");
        event_router(Node::clone(node))
    }

    fn subscribe(&self, client: Subscriber<'_>, after: EventPosition) -> Box<dyn EventStream> {
        let (env, addrs, name) = client;
        let [own, of_admin] = [allowed::<A>(name), ANONYMOUS]
            .map(|name| remote::<A>(env.clone(), addrs.clone(), name).events(Some(after)));
        Box::new(Streams { own, of_admin: Some(of_admin) })
    }
}

/// `caller`, or an admin if it lacks the role for a stream.
fn allowed<A: Events>(caller: &str) -> &str {
    if role_of(caller).meets(A::EVENTS_NEED) { caller } else { ANONYMOUS }
}

/// A stream, and the one that replaces it if the service shows its events only to admins.
struct Streams<A: Events> {
    own: Subscription<A>,
    of_admin: Option<Subscription<A>>,
}

impl<A: Events> EventStream for Streams<A> {
    fn next_json(&mut self) -> Pinned<'_, Result<(EventPosition, Value), ClientError>> {
        Box::pin(async move {
            let mut next = self.own.next().await;
            let lacks_rule = next.as_ref().is_err_and(|it| it.to_string().contains("may_see"));
            if let Some(of_admin) = self.of_admin.take_if(|_| lacks_rule) {
                self.own = of_admin;
                next = self.own.next().await;
            }
            let (position, event) = next?;
            Ok((position, sent(&event).unwrap_or_else(Mistake::raise)))
        })
    }
}
