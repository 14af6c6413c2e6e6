//! `POST /follow`: the answer to a query, and each change of it, as Server-Sent Events.
//!
//! The first answer is linearizable, so a client that changes nodes never goes back in time. The
//! next answer is made only when the connection can take it. So a slow client holds no more
//! than the buffers of its connection.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use futures_util::{StreamExt, stream};
use xxhash_rust::xxh3::xxh3_128;
use yakt_base::machine::{CallerId, Replicated, Timestamp};

use super::protocol::{ANSWER_EVENT, PROOF, PROOF_PAUSE};
use super::queries::{Queries, parse};
use super::{App, exact};
use crate::env::{Env, rt};
use crate::http::access::Principal;
use crate::http::fields::Reading;
use crate::http::query::Parameters;
use crate::http::{Problem, events};
use crate::node::{Consistency, REQUEST_DEADLINE};

/// Shortest time between two runs of one client's query. A busy node has a new state every
/// millisecond.
const QUERY_PAUSE: Duration = Duration::from_millis(20);

struct Feed<E: Env, A: App> {
    queries: Arc<Queries<E, A>>,
    caller: CallerId<A>,
    query: A::Query,
    is_exact: bool,
    /// The time of the last state that was asked.
    stamp: Timestamp,
    /// The hash of the last answer.
    sent: Option<u128>,
    proved: rt::Instant<E>,
}

pub(super) async fn follow<E: Env, A: App>(
    State(queries): State<Arc<Queries<E, A>>>,
    caller: Principal,
    request: Request,
) -> Result<Response, Problem> {
    let (head, query) = parse::<E, A>(&caller, request).await?;
    Parameters::of(&head, &[], &Reading::default())?;
    let state = queries.node.read(Consistency::Linearizable, REQUEST_DEADLINE).await?;
    let mut feed = Feed {
        queries,
        caller: caller.stored().into(),
        query,
        is_exact: head.headers.contains_key(exact::HEADER),
        stamp: Timestamp::ZERO,
        sent: None,
        proved: rt::now::<E>(),
    };
    let first = feed.change_in(&state).await?;
    let later = stream::unfold(feed, |mut feed| async { Some((feed.next().await?, feed)) });
    Ok(events::stream(Body::from_stream(stream::iter(first).chain(later).map(Ok::<_, Infallible>))))
}

impl<E: Env, A: App> Feed<E, A> {
    /// The next event. `None` if this node cannot go on. The client learns the cause when it asks
    /// again.
    async fn next(&mut self) -> Option<String> {
        loop {
            let (node, stamp) = (&self.queries.node, self.stamp);
            let left = PROOF_PAUSE.saturating_sub(rt::now::<E>() - self.proved);
            if left.is_zero() {
                node.read(Consistency::Linearizable, REQUEST_DEADLINE).await.ok()?;
                self.proved = rt::now::<E>();
                return Some(PROOF.to_owned());
            }
            rt::sleep::<E>(QUERY_PAUSE).await;
            let changed = node.wait_for(|state| state.last_stamp() != stamp);
            let Some(state) = rt::timeout::<E, _>(left, changed).await else { continue };
            if let Some(event) = self.change_in(&state?.state).await.ok()? {
                return Some(event);
            }
        }
    }

    /// The event with the answer of `state`, unless the client has that answer.
    async fn change_in(&mut self, state: &Replicated<A>) -> Result<Option<String>, Problem> {
        let answer = self.queries.answer(state, &self.caller, &self.query, self.is_exact).await?;
        let hash = xxh3_128(answer.as_bytes());
        self.stamp = state.last_stamp();
        let is_new = self.sent.replace(hash) != Some(hash);
        Ok(is_new.then(|| format!("event: {ANSWER_EVENT}\ndata: {answer}\n\n")))
    }
}
