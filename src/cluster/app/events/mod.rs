//! Every change that a service chooses to publish, in order.
//!
//! The events are a part of the replicated state. So every node has the same ones, also after it has
//! started from a snapshot.

use axum::Router;
use axum::http::Method;
use axum::routing::get;
use serde::Serialize;
use serde::de::DeserializeOwned;
use yakt_base::access::Need;
use yakt_base::machine::CallerId;

use super::App;
use super::protocol::EVENTS;
use super::trace::Trace;
use crate::env::Env;
use crate::http::access::declare_built_in;
use crate::http::{protect_library, with_method_fallback};
use crate::node::Node;

mod log;
mod stream;

pub use self::log::{EventLog, EventPosition};

/// A service that publishes events.
///
/// [`apply`](yakt_base::machine::Machine::apply) adds them to the [`EventLog`] in the state. Clients
/// stream them with `GET /events` or [`Remote::events`](crate::remote::Remote::events), and get each one
/// once, in order. `yakt::program!` adds the route. `docs/service/events.md` is the manual.
///
/// ```
/// # use yakt_cluster::yakt;
/// use yakt::app::{EventLog, Events};
/// use yakt::machine::{Machine, Timestamp};
///
/// #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
/// struct Chat(EventLog<String>);
///
/// impl Machine for Chat {
///     type Command = String;
///     type Output = ();
///
///     fn apply(&mut self, now: Timestamp, line: &String) {
///         self.0.push(now, line.clone());
///     }
/// }
/// # impl yakt::App for Chat {
/// #     type Query = ();
/// #     type Answer = ();
/// #     fn query(&self, (): &()) {}
/// # }
///
/// impl Events for Chat {
///     type Event = String;
///
///     fn events(&self) -> &EventLog<String> { &self.0 }
/// }
/// ```
pub trait Events: App {
    /// The roles that may stream events. [`Need::Nothing`] means [`Need::Read`].
    const EVENTS_NEED: Need = Need::Read;

    /// One change. It travels as JSON.
    type Event: Serialize + DeserializeOwned + Send + Sync + 'static;

    /// The latest events.
    fn events(&self) -> &EventLog<Self::Event>;

    /// Whether `caller` gets `event`. The other events are left out of its stream.
    ///
    /// An event may contain what [`query_as`](App::query_as) hides. So a service that reads its
    /// callers must implement this, or raise [`EVENTS_NEED`](Self::EVENTS_NEED). Otherwise only
    /// admins get events, and other streams end with 403.
    fn may_see(caller: &CallerId<Self>, event: &Self::Event) -> bool {
        let _ = event;
        let is_undecided =
            Self::CALLER_SINCE.is_some() && matches!(Self::EVENTS_NEED, Need::Nothing | Need::Read);
        let is_hidden = is_undecided && !caller.is_admin();
        if is_hidden {
            Trace::HiddenByDefault.leave();
        }
        !is_hidden
    }
}

/// The result of [`Events::may_see`]. `None` if the service has no rule for `caller`.
pub fn is_shown<A: Events>(caller: &CallerId<A>, event: &A::Event) -> Option<bool> {
    let (is_shown, lacks_rule) = Trace::HiddenByDefault.is_left_by(|| A::may_see(caller, event));
    (!lacks_rule).then_some(is_shown)
}

/// The route `GET /events`. Only a program with its own `main` needs this. Merge it into the
/// [`router`](super::router).
pub fn event_router<E: Env, A: Events>(node: Node<E, A>) -> Router {
    let need = if A::EVENTS_NEED == Need::Nothing { Need::Read } else { A::EVENTS_NEED };
    declare_built_in(&node, Method::GET, EVENTS, need);
    let routes = Router::new().route(EVENTS, get(stream::events::<E, A>));
    protect_library(node, with_method_fallback(routes))
}
