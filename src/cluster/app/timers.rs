//! The leader proposes the commands of [`App::due`].

use std::time::Duration;

use yakt_base::caught::catch_bug;
use yakt_base::machine::Timestamp;
use yakt_base::machine::command::encode_command;

use super::App;
use crate::env::{Env, rt};
use crate::node::{
    Consistency, LeaderService, Node, ProposeError, REQUEST_DEADLINE, ServiceFuture,
};
use crate::quiet::Quiet;
use crate::raft::Term;

/// Shortest time between two calls of `due` that find nothing to do.
const LOOK_PAUSE: Duration = Duration::from_millis(20);

/// `due` may search the whole state. Such calls get at most this part of the leader's time.
const LOOK_SHARE: u32 = 20;

/// One command may be repeated this often without a pause. It may do a part of its work each time.
const REPEATS_MAX: u32 = 100;

/// Longest pause before a command is proposed again that has stayed due.
const REPEAT_PAUSE_MAX: Duration = Duration::from_secs(1);

/// Longest single wait. A time far ahead could overflow the clock.
const WAIT_MAX: Duration = Duration::from_hours(1);

pub(super) struct Timers;

impl<E: Env, A: App> LeaderService<E, A> for Timers {
    fn lead<'a>(&'a self, node: &'a Node<E, A>, term: Term) -> ServiceFuture<'a, ()> {
        Box::pin(async move {
            if node.image().is_some_and(|state| matches!(catch_bug(|| state.due()), Ok(Some(_)))) {
                // After an outage, the state's clock is behind. If this read fails to advance it,
                // the leader's next regular tick does.
                drop(node.read_with_time(Consistency::Linearizable, REQUEST_DEADLINE).await);
            }
            propose_all(node, term).await;
        })
    }
}

async fn propose_all<E: Env, A: App>(node: &Node<E, A>, term: Term) {
    let (mut last, mut pause, mut lines) = (None, Duration::ZERO, Quiet::default());
    let mut repeats = 0;
    while let Some((at, command)) = next_due(node).await {
        let due = Some((at, encode_command::<A>(&command, A::VERSION)));
        let error = node.propose_in(term, &command, REQUEST_DEADLINE).await.err();
        if let Some(ProposeError::Invalid(reason)) = &error {
            node.note_incident("the command of `App::due` is refused", reason);
        }
        repeats = if due == last { REPEATS_MAX.min(repeats + 1) } else { 0 };
        last = due;
        if error.is_none() && repeats < REPEATS_MAX {
            pause = Duration::ZERO;
            continue;
        }
        pause = (2 * pause).clamp(LOOK_PAUSE, REPEAT_PAUSE_MAX);
        let is_outage = matches!(error, Some(ProposeError::NoLeader | ProposeError::Unknown));
        if pause == REPEAT_PAUSE_MAX
            && !is_outage
            && let Some(omitted_lines) = lines.note(rt::now::<E>())
        {
            let cause = error.map_or("`apply` leaves it due".to_owned(), |it| it.to_string());
            tracing::warn!(due = %at, cause, omitted_lines, "the command of `App::due` is proposed again and again");
        }
        rt::sleep::<E>(pause).await;
    }
}

/// Waits until a command is due. `None` if the node stops.
async fn next_due<E: Env, A: App>(node: &Node<E, A>) -> Option<(Timestamp, A::Command)> {
    loop {
        let (state, begun) = (node.image()?, rt::now::<E>());
        // No later command of this node gets a stamp before `now`.
        let (now, stamp) = (state.clock.reading(begun), state.last_stamp());
        // The next leader would panic, too. Commands of clients may still repair the state.
        let due = catch_bug(|| state.due()).unwrap_or_else(|reason| {
            node.note_incident("`App::due` panicked, so nothing is due", &reason);
            None
        });
        let left = match due {
            Some(due) if due.0 <= now => return Some(due),
            due => due.map_or(WAIT_MAX, |(at, _)| at.saturating_since(now).min(WAIT_MAX)),
        };
        // The node would have to clone a state that is held.
        drop(state);
        let pause = LOOK_PAUSE.max((rt::now::<E>() - begun) * LOOK_SHARE);
        rt::sleep::<E>(pause).await;
        let changed = node.wait_for(|state| state.last_stamp() != stamp);
        if let Some(None) = rt::timeout::<E, _>(left.saturating_sub(pause), changed).await {
            return None;
        }
    }
}
