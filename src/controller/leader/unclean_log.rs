//! Writes each unclean election to the audit log, whichever command has caused it.
//!
//! A new leader repeats the recent ones, because its predecessor may have stopped before it wrote
//! them. The repeated lines have the same `id`.

use std::time::Duration;

use yakt_base::machine::Timestamp;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::Node;
use yakt_metadata::{BrokerId, HistoryEntry, HistoryQuery, State};

const INTERVAL: Duration = Duration::from_millis(500);

/// The lines between two pauses, in which the node works and the log's queue empties.
const BURST_LINES: usize = 500;
const BURST_PAUSE: Duration = Duration::from_millis(10);

/// The history's entry for the command with `stamp`.
fn cause(state: &State, stamp: Timestamp) -> Option<HistoryEntry> {
    let (since, before) = (Some(stamp), Some(stamp.next().micros()));
    let query = HistoryQuery { since, before, ..HistoryQuery::default() };
    state.history().page(&query, true).ok()?.entries.pop()
}

/// Never returns.
pub(super) async fn keep<E: Env>(node: &Node<E, State>) {
    let (mut logged, mut entry) = (Timestamp::ZERO, None);
    loop {
        let news = node.image().map(|it| it.state.unclean_elections().after(logged));
        for (count, election) in (1..).zip(news.into_iter().flatten()) {
            if election.stamp != logged {
                logged = election.stamp;
                entry = node.image().and_then(|it| cause(&it.state, logged));
            }
            tracing::warn!(
                target: "yakt::audit",
                partition = format!("{}-{}", election.topic.fields.name, election.partition),
                leader = election.leader.map(BrokerId::get),
                caller = entry.as_ref().and_then(|it| it.caller.as_deref()),
                via = entry.as_ref().map(|it| it.via.as_str()),
                action = entry.as_ref().map(|it| it.action.as_str()),
                id = logged.micros(),
                "unclean election"
            );
            if usize::is_multiple_of(count, BURST_LINES) {
                rt::sleep::<E>(BURST_PAUSE).await;
            }
        }
        rt::sleep::<E>(INTERVAL).await;
    }
}
