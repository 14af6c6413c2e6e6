//! The brokers and the partitions, in `yakt health`.

use std::collections::BTreeSet;

use hyper::{Request, StatusCode};
use yakt_cli::health::{Extension, Findings};
use yakt_cli::remote::Endpoints;
use yakt_cli::{Failure, print};
use yakt_controller::api::Health;
use yakt_controller::client::Client;
use yakt_controller::http::brokers::GET_ACTIVE_BROKERS;

use super::metadata::{ids, migration};
use super::{Yakt, counted};

impl Extension for Yakt {
    async fn examine(remote: &Endpoints, addr: &str) -> Result<Findings, Failure> {
        let node = Client::of(remote.node(addr));
        let (health, outage) = match node.health().await {
            Ok(health) => (Some(health), None),
            Err(error) if matches!(error.code(), Some("unknown_endpoint" | "forbidden") | None) => {
                if !lacks_metadata(remote, addr).await {
                    return Err(error.into());
                }
                return Ok(Findings {
                    lines: vec!["metadata:   none; this cluster runs another service".to_owned()],
                    json: Some(("metadata", serde_json::Value::Null)),
                    ..Findings::of_quorum(remote, addr).await?
                });
            }
            Err(error) => (
                node.with_stale_reads().health().await.ok(),
                Some(format!("the quorum does not serve, so the numbers may be old: {error}")),
            ),
        };
        Ok(Findings {
            outage,
            problems: health.iter().flat_map(troubles).collect(),
            warnings: health
                .iter()
                .flat_map(|it| &it.warnings)
                .map(|it| print::line(&it.message))
                .collect(),
            lines: health.iter().flat_map(lines).collect(),
            json: Some(("metadata", serde_json::to_value(health)?)),
        })
    }
}

/// Whether the node at `addr` runs another service. Every release of the metadata has this route, for
/// every role. An unknown route is forbidden to all but admins.
async fn lacks_metadata(remote: &Endpoints, addr: &str) -> bool {
    let Ok(request) = Request::get(GET_ACTIVE_BROKERS.path).body([].as_slice().into()) else {
        return false;
    };
    let answer = remote.connection(addr).send(request).await;
    answer.is_ok_and(|answer| {
        matches!(answer.status(), StatusCode::NOT_FOUND | StatusCode::FORBIDDEN)
    })
}

fn lines(it: &Health) -> Vec<String> {
    let absent: BTreeSet<_> = it.fenced_brokers.iter().chain(&it.awaited_brokers).collect();
    let active = it.brokers.saturating_sub(absent.len());
    let below = match it.below_min_isr {
        0 => String::new(),
        count => format!("{count} below the minimum ISR, "),
    };
    let mut lines = vec![
        format!("brokers:    {active} of {} active", it.brokers),
        format!(
            "partitions: {} in {}; {} offline, {below}{} under-replicated, {} moving",
            it.partitions,
            counted(it.topics, "topic"),
            it.offline,
            it.under_replicated,
            it.moving
        ),
    ];
    lines.extend(it.assumed_min_isr.filter(|_| it.under_replicated > 0).map(|minimum| {
        format!("min ISR:    assumed to be {minimum}; the brokers' files may have another value")
    }));
    lines.extend(it.migration.iter().map(|now| format!("kafka:      {}", migration::summary(now))));
    lines
}

fn troubles(health: &Health) -> impl Iterator<Item = String> {
    let partitions = |count| counted(count, "partition");
    [
        (
            health.fenced_brokers.len(),
            format!("fenced brokers: {}; see `yakt brokers list`", ids(&health.fenced_brokers)),
        ),
        (
            health.offline,
            format!(
                "{} offline; see `yakt partitions list --unavailable`",
                partitions(health.offline)
            ),
        ),
        (
            health.below_min_isr,
            format!(
                "{} below the minimum ISR, refusing writes; see `yakt partitions list \
                 --below-min-isr`",
                partitions(health.below_min_isr)
            ),
        ),
        (
            health.under_replicated,
            format!(
                "{} under-replicated; see `yakt partitions list --under-replicated`",
                partitions(health.under_replicated)
            ),
        ),
    ]
    .into_iter()
    .filter_map(|(count, text)| (count > 0).then_some(text))
    .chain(health.problems.iter().map(|problem| print::line(&problem.message)))
}
