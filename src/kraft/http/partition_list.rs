//! The list of the partitions of all topics.

use std::collections::BTreeMap;

use axum::Extension;
use axum::extract::State;
use axum::response::Response;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::Node;
use super::extract::{Consistency, PageLimit, Query};
use super::pages::Pages;
use super::render_queue::RenderQueue;
use super::schema::{PartitionPage, READ};
use crate::env::Env;
use crate::http::Problem;
use crate::http::description::refusals;
use crate::kraft::metadata::{
    Fields, PartitionHealth, PartitionId, PartitionRecord, Record, Records, TopicRecord,
};
use crate::quote::quoted;

/// Largest number of partitions that one request examines. This takes some milliseconds.
const EXAMINED_MAX: usize = 100_000;

/// Number of partitions that are examined before other tasks run.
const EXAMINED_AT_ONCE: usize = 5_000;

refusals! {
    ListRefusals: READ;
}

/// The partitions to list.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct ListQuery {
    /// Lists only partitions of topics whose names begin with this text.
    prefix: Option<String>,
    /// Lists only partitions in this condition.
    #[param(inline)]
    health: Option<PartitionHealth>,
    /// Lists only partitions after this one: the `next` of the last answer, such as `orders/11`.
    #[param(value_type = Option<String>, pattern = "^[a-zA-Z0-9._-]+/[0-9]{1,9}$")]
    #[serde(default, deserialize_with = "after")]
    after: Option<(String, PartitionId)>,
}

fn after<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<(String, PartitionId)>, D::Error> {
    let text = String::deserialize(deserializer)?;
    let parts = text.split_once('/').and_then(|(topic, id)| {
        let id: u32 = id.parse().ok()?;
        Some((topic.to_owned(), id.try_into().ok()?))
    });
    parts.map(Some).ok_or_else(|| {
        D::Error::custom(format!("{} is not TOPIC/PARTITION, such as orders/11", quoted(&text)))
    })
}

/// List the partitions of all topics
///
/// With `health`, this finds the partitions that need attention. An answer has at most `limit`
/// partitions. It has fewer, or even none, if the node had to examine very many partitions. If the
/// answer contains `next`, there may be more partitions. Pass that value as `after` to continue.
#[utoipa::path(
    get,
    path = "/get_partitions",
    operation_id = "getPartitions",
    tag = "partitions",
    params(ListQuery, PageLimit, Consistency),
    responses(
        (status = 200, description = "The partitions and their topics.", body = PartitionPage),
        ListRefusals,
    )
)]
pub(super) async fn list<E: Env>(
    State(node): State<Node<E>>,
    Extension(queue): Extension<RenderQueue>,
    Query(ListQuery { prefix, health, after }): Query<ListQuery>,
    Query(PageLimit { limit }): Query<PageLimit>,
    Query(query): Query<Consistency>,
) -> Result<Response, Problem> {
    let image = query.read_with_time(&node).await?;
    let prefix = prefix.unwrap_or_default();
    let after = after.as_ref().map(|(topic, id)| (topic.as_str(), *id));
    let mut listed = image.state.partitions_after(after, &prefix, health).peekable();
    let (mut topics, mut page) = (BTreeMap::new(), Vec::new());
    let (mut last, mut examined) = (None, 0);
    while page.len() < limit && examined < EXAMINED_MAX && listed.peek().is_some() {
        let examine = || {
            for partition in listed.by_ref().take(EXAMINED_AT_ONCE) {
                let name = partition.topic.fields.name.as_str();
                last = Some((name, partition.id));
                if let Some(record) = partition.record {
                    topics.insert(name, partition.topic.clone());
                    page.push(record);
                }
                if page.len() == limit {
                    return;
                }
            }
        };
        queue.run(examine).await;
        examined += EXAMINED_AT_ONCE;
    }
    let last = last.filter(|_| listed.peek().is_some());
    let next = last.map_or(Value::Null, |(name, id)| format!("{name}/{}", id.get()).into());
    let lists: Vec<(_, Records)> = vec![
        (
            TopicRecord::NAME,
            Box::new(topics.into_values().map(Record::from).collect::<Vec<_>>().into_iter()),
        ),
        (PartitionRecord::NAME, Box::new(page.into_iter().map(Record::from))),
    ];
    let pages = Pages::of_lists(image.state.last_stamp(), next, lists);
    pages.map_err(|_| Problem::internal())?.respond(queue).await
}
