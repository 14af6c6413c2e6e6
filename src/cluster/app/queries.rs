//! `POST /query`, and the calls of [`App::query`].

use std::mem::{Discriminant, discriminant};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::response::Response;
use parking_lot::Mutex;
use serde::Deserialize;
use yakt_base::caught::catch_bug;
use yakt_base::machine::CallerId;

use super::commands::unless_panic;
use super::{App, exact};
use crate::env::{Env, rt};
use crate::http::access::Principal;
use crate::http::body::{json_answer, read_json};
use crate::http::fields::{Reading, names_of};
use crate::http::query::{Level, Parameters};
use crate::http::sharing::step_aside;
use crate::http::{Problem, warn_of_ignored};
use crate::node::{Node, REQUEST_DEADLINE};

/// A longer query delays the heartbeats of Raft noticeably.
const BRIEF_MAX: Duration = Duration::from_millis(10);

/// Queries use the node's thread after this many brief ones in a row. Until then they use another
/// thread, which costs two context switches each.
const BRIEF_STREAK: u32 = 1_000;

/// Answers the queries of one node.
pub(super) struct Queries<E: Env, A: App> {
    pub(super) node: Node<E, A>,
    /// The streak of each variant, if the query is an enum.
    streaks: Mutex<Vec<(Discriminant<A::Query>, u32)>>,
}

#[derive(Deserialize)]
struct Options {
    #[serde(default)]
    consistency: Level,
}

impl<E: Env, A: App> Queries<E, A> {
    pub(super) fn new(node: Node<E, A>) -> Arc<Self> {
        Arc::new(Self { node, streaks: Mutex::default() })
    }

    fn note(&self, variant: Discriminant<A::Query>, took: Duration) {
        let mut streaks = self.streaks.lock();
        match streaks.iter_mut().find(|(other, _)| *other == variant) {
            Some((_, streak)) if took > BRIEF_MAX => *streak = 0,
            Some((_, streak)) => *streak = BRIEF_STREAK.min(*streak + 1),
            None => streaks.push((variant, 0)),
        }
    }

    /// The answer as JSON. A panic fails only this query, because the state is unchanged.
    pub(super) async fn answer(
        &self,
        state: &A,
        caller: &CallerId<A>,
        query: &A::Query,
        is_exact: bool,
    ) -> Result<String, Problem> {
        let variant = discriminant(query);
        let is_trusted = self.streaks.lock().contains(&(variant, BRIEF_STREAK));
        step_aside(!is_trusted).await;
        let begun = rt::now::<E>();
        let answer = catch_bug(|| exact::write(&state.query_as(caller, query), is_exact));
        self.note(variant, rt::now::<E>() - begun);
        answer.flatten().map_err(|reason| {
            tracing::error!(reason, "a query panicked, or JSON cannot hold its answer");
            Problem::internal()
        })
    }
}

/// The query in `request`, if `caller` may ask it.
pub(super) async fn parse<E: Env, A: App>(
    caller: &Principal,
    request: Request,
) -> Result<(Parts, A::Query), Problem> {
    let (head, body) = request.into_parts();
    let mut reading = Reading::default();
    let body = read_json::<E>(&head.headers, body).await?;
    let query = unless_panic(|| reading.read(&body))??;
    caller.require(unless_panic(|| A::query_needs(&query))?)?;
    warn_of_ignored(&head.extensions, reading.ignored());
    Ok((head, query))
}

pub(super) async fn query<E: Env, A: App>(
    State(queries): State<Arc<Queries<E, A>>>,
    caller: Principal,
    request: Request,
) -> Result<Response, Problem> {
    let (head, query) = parse::<E, A>(&caller, request).await?;
    let options: Options =
        Parameters::of(&head, names_of::<Options>(), &Reading::default())?.take()?;
    let state = queries.node.read(options.consistency.into(), REQUEST_DEADLINE).await?;
    let (caller, is_exact) = (caller.stored().into(), head.headers.contains_key(exact::HEADER));
    queries.answer(&state, &caller, &query, is_exact).await.map(json_answer)
}
