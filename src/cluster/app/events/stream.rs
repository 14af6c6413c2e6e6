//! `GET /events`: the events after a position, as Server-Sent Events.
//!
//! A stream begins with a linearizable read. So the node knows every position that another node has
//! sent. The next events are written only when the connection can take them.

use std::convert::Infallible;
use std::fmt::Write;

use axum::body::Body;
use axum::extract::State;
use axum::http::request::Parts;
use axum::response::Response;
use futures_util::{StreamExt, stream};
use serde::Deserialize;
use yakt_base::machine::{CallerId, Replicated};
use yakt_base::probe::buggify;

use super::log::Gap;
use super::{EventPosition, Events};
use crate::app::commands::unless_panic;
use crate::app::exact;
use crate::app::protocol::{LAST_EVENT_HEADER, OTHER_HISTORY, PROOF, PROOF_PAUSE, TOO_OLD};
use crate::env::{Env, rt};
use crate::http::access::Principal;
use crate::http::fields::{Reading, names_of};
use crate::http::query::Parameters;
use crate::http::{self, Code, Problem};
use crate::node::{Consistency, Node, REQUEST_DEADLINE};

/// Limits of one piece of a stream. The node's thread does other work between two pieces.
const PIECE_EVENTS_MAX: usize = 256;
const PIECE_BYTES_MAX: usize = 64 << 10;

const NO_RULE: &str = "only admins get events, because the service reads its callers, but does not \
                       implement `Events::may_see`";

#[derive(Deserialize)]
struct Options {
    #[serde(default)]
    after: Option<String>,
}

struct Feed<E: Env, A: Events> {
    node: Node<E, A>,
    caller: CallerId<A>,
    is_exact: bool,
    sent: EventPosition,
    proved: rt::Instant<E>,
}

pub(super) async fn events<E: Env, A: Events>(
    State(node): State<Node<E, A>>,
    caller: Principal,
    head: Parts,
) -> Response {
    let opened = open(node, &caller, &head).await;
    opened.unwrap_or_else(|problem| http::events::refusal(&head.headers, problem))
}

async fn open<E: Env, A: Events>(
    node: Node<E, A>,
    caller: &Principal,
    head: &Parts,
) -> Result<Response, Problem> {
    let after = position_in(head)?;
    let state = node.read(Consistency::Linearizable, REQUEST_DEADLINE).await?;
    let mut feed = Feed {
        node,
        caller: caller.stored().into(),
        is_exact: head.headers.contains_key(exact::HEADER),
        sent: after.unwrap_or_else(|| state.events().position()),
        proved: rt::now::<E>(),
    };
    // With the first id, a client can resume even if it has seen no event.
    let first = format!("id: {}\n\n", feed.sent) + &feed.piece(&state)?;
    let later = stream::unfold(Some(feed), |feed| async {
        let mut feed = feed?;
        Some(match feed.next().await {
            Ok(piece) => (piece, Some(feed)),
            Err(problem) => (http::events::end(&problem), None),
        })
    });
    let pieces = stream::iter([first]).chain(later).map(Ok::<_, Infallible>);
    Ok(http::events::stream(Body::from_stream(pieces)))
}

/// A browser repeats its first URL when it connects again, so the header has priority.
fn position_in(head: &Parts) -> Result<Option<EventPosition>, Problem> {
    let options: Options =
        Parameters::of(head, names_of::<Options>(), &Reading::default())?.take()?;
    let header = head.headers.get(LAST_EVENT_HEADER).filter(|value| !value.is_empty());
    let (code, name, text) = match (header, &options.after) {
        (Some(value), _) => {
            (Code::MALFORMED_HEAD, "Last-Event-ID", String::from_utf8_lossy(value.as_bytes()))
        }
        (None, Some(after)) => (Code::INVALID_QUERY, "after", after.into()),
        (None, None) => return Ok(None),
    };
    text.parse().map(Some).map_err(|why| Problem::new(code, format!("{name}: {why}")))
}

impl<E: Env, A: Events> Feed<E, A> {
    async fn next(&mut self) -> Result<String, Problem> {
        rt::yield_now().await;
        loop {
            let (left, sent) =
                (PROOF_PAUSE.saturating_sub(rt::now::<E>() - self.proved), self.sent);
            if left.is_zero() {
                self.node.read(Consistency::Linearizable, REQUEST_DEADLINE).await?;
                self.proved = rt::now::<E>();
                return Ok(PROOF.to_owned());
            }
            let added = self.node.wait_for(|state| state.events().position() != sent);
            if let Some(state) = rt::timeout::<E, _>(left, added).await {
                return self.piece(&state.ok_or_else(Problem::stopping)?.state);
            }
        }
    }

    /// The next events of `state`.
    fn piece(&mut self, state: &Replicated<A>) -> Result<String, Problem> {
        let events = state.events().after(self.sent).map_err(|gap| self.refusal(gap, state))?;
        let (mut text, mut is_hidden) = (String::new(), false);
        let count =
            if buggify!("a piece of a stream has one event") { 1 } else { PIECE_EVENTS_MAX };
        for (position, event) in events.take(count) {
            let is_shown = unless_panic(|| super::is_shown(&self.caller, event))?;
            // A client must not take a service without a rule for one without events.
            is_hidden = !is_shown.ok_or_else(|| Problem::new(Code::FORBIDDEN, NO_RULE))?;
            if !is_hidden {
                let json = unless_panic(|| exact::write(event, self.is_exact))?;
                let json = json.map_err(|reason| {
                    tracing::error!(reason, %position, "JSON cannot hold an event");
                    Problem::internal()
                })?;
                _ = write!(text, "id: {position}\ndata: {json}\n\n");
            }
            self.sent = position;
            if text.len() >= PIECE_BYTES_MAX {
                break;
            }
        }
        // Otherwise the events of other callers would make this client's position too old.
        if is_hidden {
            _ = write!(text, "id: {}\n\n", self.sent);
        }
        Ok(text)
    }

    fn refusal(&self, gap: Gap, state: &Replicated<A>) -> Problem {
        let (position, stamp) = (self.sent, self.sent.stamp());
        let is_lost = state.earliest_stamp().is_some_and(|earliest| earliest <= stamp)
            && !state.has_issued(stamp, None);
        let remedy = "read the state again, and continue from its position";
        match gap {
            Gap::Dropped(oldest) if !is_lost => Problem::new(
                TOO_OLD,
                format!(
                    "the events after {position} are dropped, and the oldest position is now {oldest}; {remedy}"
                ),
            ),
            _ => Problem::new(
                OTHER_HISTORY,
                format!(
                    "the position {position} is from another cluster, or a restore has lost it; \
                     {remedy}"
                ),
            ),
        }
    }
}
