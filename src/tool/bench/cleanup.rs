//! Deletes the topics of a run.

use futures_util::{StreamExt, TryStreamExt, stream};
use yakt_cli::{Failure, print};
use yakt_controller::client::Client;

use super::load::Load;
use crate::tool::counted;

/// Fewest deletions in flight. They share the syncs of the log.
const DELETIONS_MIN: u32 = 64;

/// Finds the topics by their names, because a request without an answer may have created one.
pub(super) async fn delete_topics(load: &Load, connections: u32) -> Result<(), Failure> {
    if !load.has_written() {
        return Ok(());
    }
    let client = Client::of(load.remote.any_node());
    let topics = client.topics(&load.prefix).await?;
    print::progress(&format!("deleting {}", counted(topics.len(), "topic")));
    let deletions = stream::iter(&topics).map(|topic| client.delete_topic(&topic.fields.name));
    let deletions =
        deletions.buffer_unordered(connections.clamp(DELETIONS_MIN, 4 * DELETIONS_MIN) as usize);
    let deleted = deletions.try_for_each(async |_| Ok(())).await;
    print::progress("");
    Ok(deleted?)
}
