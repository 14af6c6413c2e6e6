//! Writes long silences to the replicated state, and clears them: see [`sessions`](super::sessions).

use std::time::Duration;

use yakt_base::machine::COMMAND_BYTES_MAX;
use yakt_base::probe::sometimes;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::{Node, Term};
use yakt_metadata::{Command, Incarnation, State};

use super::patience::patiently;
use super::{CHANGE_LIMIT, Controller, SEARCH_INTERVAL, expiring};

/// Largest number of notes in one command. Each takes less than 32 bytes.
const NOTES_MAX: usize = COMMAND_BYTES_MAX / 32;

impl<E: Env> Controller<E> {
    /// Must precede every other use of the sessions of `term`.
    pub(super) fn inherit_notes(&self, node: &Node<E, State>, term: Term) {
        if let Some(image) = node.image() {
            self.sessions(term, |sessions| sessions.inherit(image.state.noted_silences()));
        }
    }

    /// Notes the silences that are due. Never returns.
    pub(super) async fn keep_notes(&self, node: &Node<E, State>, term: Term) {
        loop {
            rt::sleep::<E>(SEARCH_INTERVAL).await;
            let _turn = self.noting.write().await;
            let notes = node.image().map(|image| {
                self.sessions(term, |all| {
                    all.take_notes(expiring(&image.state), rt::now::<E>(), NOTES_MAX)
                })
            });
            if let Some(notes) = notes.filter(|notes| !notes.is_empty()) {
                // The next note makes up for a failed one.
                propose(node, term, &notes).await;
            }
        }
    }

    /// Clears the note of a broker that has sent a heartbeat. Returns whether that has succeeded.
    pub(super) async fn clear_note(
        &self,
        node: &Node<E, State>,
        term: Term,
        broker: Incarnation,
    ) -> bool {
        let _turn = self.noting.read().await;
        let is_cleared = propose(node, term, &[(broker, Duration::ZERO)]).await;
        sometimes!("a heartbeat ends a noted silence", is_cleared);
        if is_cleared {
            self.sessions(term, |sessions| sessions.clear_note(broker));
        }
        is_cleared
    }
}

async fn propose<E: Env>(
    node: &Node<E, State>,
    term: Term,
    notes: &[(Incarnation, Duration)],
) -> bool {
    let millis = |silence: &Duration| u32::try_from(silence.as_millis()).unwrap_or(u32::MAX);
    let notes = notes.iter().map(|(broker, silence)| (*broker, millis(silence)));
    let change = Command::NoteSilences(notes.collect()).into();
    let proposing = |limit| node.propose_in(term, &change, limit);
    matches!(patiently(node, CHANGE_LIMIT, || (), proposing).await, Some(Ok(Ok(_))))
}
