//! The list of the partitions of all topics.

use axum::extract::State;
use axum::response::Response;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use yakt_base::access::Need;
use yakt_base::quote::quoted;
use yakt_cluster::env::Env;
use yakt_cluster::http::Problem;
use yakt_cluster::http::operation::{Api, Operation, Route};
use yakt_metadata::{Fields, PartitionHealth, PartitionId, PartitionRecord, Records, TopicRecord};

use super::extract::{Consistency, PageLimit, Query};
use super::pages::Pages;
use super::schema::{PartitionPage, READ};
use crate::service::{PartitionQuery, Service};

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(GET_PARTITIONS, list::<E>);
}

/// The condition of a partition.
#[derive(Clone, Copy, PartialEq, Deserialize, utoipa::ToSchema)]
#[schema(examples("leaderless"))]
#[serde(rename_all = "camelCase")]
enum Condition {
    Leaderless,
    UnderReplicated,
    Healthy,
    BelowMinIsr,
}

/// The partitions to list.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ListQuery {
    /// Lists only partitions of topics whose names begin with this text.
    prefix: Option<String>,
    /// Lists only partitions in this condition. `belowMinIsr` selects those of `underReplicated` that
    /// refuse writes with `acks=all`.
    #[param(inline)]
    health: Option<Condition>,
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

pub const GET_PARTITIONS: Operation<Query<ListQuery, PageLimit, Consistency>, PartitionPage> =
    Operation::new(Route {
        path: "/get_partitions",
        role: Need::Read,
        tag: "partitions",
        summary: "List the partitions of all topics",
        details: "\
    With `health`, this finds the partitions that need attention. An answer has at most `limit`
    partitions. It has fewer, or even none, if the node had to examine very many partitions. If the
    answer contains `next`, there may be more partitions. Pass that value as `after` to continue.",
        answer: "The partitions and their topics.",
        ..READ
    });

async fn list<E: Env>(
    State(service): State<Service<E>>,
    Query(asked, PageLimit { limit }, consistency): Query<ListQuery, PageLimit, Consistency>,
) -> Result<Response, Problem> {
    let query = PartitionQuery {
        prefix: asked.prefix.unwrap_or_default(),
        health: asked.health.map(|condition| match condition {
            Condition::Leaderless => PartitionHealth::Leaderless,
            Condition::UnderReplicated | Condition::BelowMinIsr => PartitionHealth::UnderReplicated,
            Condition::Healthy => PartitionHealth::Healthy,
        }),
        only_below_min_isr: asked.health == Some(Condition::BelowMinIsr),
        after: asked.after,
    };
    let view = consistency.read_with_time(&service).await?;
    let page = service.partitions_in(&view, &query, limit).await;
    let next = page.next.map_or(Value::Null, |(name, id)| format!("{name}/{id}").into());
    let lists: Vec<(_, Records)> = vec![
        (TopicRecord::NAME, Box::new(page.topics.into_iter())),
        (PartitionRecord::NAME, Box::new(page.partitions.into_iter())),
    ];
    Pages::of_lists(view.state.last_stamp(), next, lists)?.respond(service.queue()).await
}
