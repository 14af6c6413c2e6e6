//! The load in Kafka mode.
//!
//! There, a topic needs partitions, and brokers keep files open for each. Thousands of new topics a
//! second would soon stop them. So the topics are created before the measurement, and each write
//! changes a config of the first one.

use futures_util::{StreamExt, TryStreamExt, stream};
use yakt_cli::Failure;
use yakt_cli::remote::Endpoints;
use yakt_controller::api::CreateTopicRequest;
use yakt_controller::client::Client;

use super::load::Load;

/// Whether the cluster serves Kafka's brokers.
pub(super) async fn is_on(remote: &Endpoints) -> Result<bool, Failure> {
    Ok(Client::of(remote.any_node()).with_stale_reads().kafka_status().await?.cluster_id.is_some())
}

/// Creates `count` topics with one partition each.
pub(super) async fn create_topics(load: &Load, count: u64, parallel: u32) -> Result<(), Failure> {
    let client = Client::of(load.remote.any_node());
    let replication_factor = client.guard_rails().await?.min_replication_factor;
    let create = async |_| -> Result<(), Failure> {
        let number = load.next_number();
        let mut request = CreateTopicRequest::new(load.name(number).parse()?);
        (request.partitions, request.replication_factor) = (Some(1), replication_factor);
        client.create_topic(&request).await.map_err(|error| {
            format!("in Kafka mode, the load needs a topic with a partition: {error}")
        })?;
        load.note_created(number);
        Ok(())
    };
    stream::iter(0..count).map(create).buffer_unordered(parallel as usize).try_collect().await
}
