//! Compares `/metrics` with the events of the run.
//!
//! - The reported applied index lies between the index that readers saw at the start of the request,
//!   and the node's real applied index at its end.
//! - The numbers of objects and the cluster time are those of the state at the reported index.

use std::collections::BTreeMap;

use hyper::StatusCode;
use yakt_metadata::BrokerStatus;
use yakt_sim_engine::check::facts::Facts;
use yakt_sim_engine::check::operators::SLACK_NANOS;
use yakt_sim_engine::record::Blame;
use yakt_sim_engine::record::exchanges::Exchange;
use yakt_sim_engine::record::hosts::node_of;

use crate::Metadata;

/// Longest time that a process on a slow disk needs to replay its log.
const START_NANOS: u64 = 10_000_000_000;

/// Largest rounding error of the cluster time in an answer, in seconds.
const TIME_PRECISION: f64 = 2e-6;

/// The numbers of objects at an index, and its cluster time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Amounts {
    /// Topics, partitions and producers.
    pub counts: [usize; 3],
    /// The number of brokers with each status, excluding closed brokers.
    pub brokers: BTreeMap<BrokerStatus, usize>,
    /// Cluster time, in microseconds.
    pub time: u64,
}

impl Amounts {
    /// The numbers of objects in `state`.
    #[must_use]
    pub(crate) fn of(state: &Metadata) -> Self {
        let mut brokers = BTreeMap::new();
        for broker in state.brokers() {
            *brokers.entry(broker.fields.broker_status).or_default() += 1;
        }
        let counts = [state.topic_count(), state.partition_count(), state.producer_count()];
        Self { counts, brokers, time: state.last_stamp().micros() }
    }
}

fn judge(
    text: &str,
    exchange: &Exchange,
    until: u64,
    facts: &Facts,
    amounts: &BTreeMap<u64, Amounts>,
) -> Result<(), String> {
    let samples = text.lines().filter(|line| !line.starts_with('#'));
    let samples: BTreeMap<&str, f64> = samples
        .filter_map(|line| line.rsplit_once(' '))
        .filter_map(|(name, value)| Some((name, value.parse().ok()?)))
        .collect();
    let sample = |name: &str| samples.get(name).copied().unwrap_or(-1.0);
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "an index of a run is small"
    )]
    let applied = sample("yakt_raft_applied_index").max(0.0) as u64;
    let life = node_of(&exchange.addr).and_then(|node| facts.lives.get(&node));
    if let Some(life) = life {
        let begun = exchange.begun.saturating_sub(SLACK_NANOS);
        // A process reports index 0 until it has replayed its log.
        let is_starting =
            applied == 0 && life.is_started_between(begun.saturating_sub(START_NANOS), until);
        let is_new = is_starting || life.is_started_between(begun, until);
        let before = life.published_at(begun).filter(|_| !is_new);
        if before.is_some_and(|before| applied < before) {
            return Err(format!(
                "it reports the applied index {applied}, but had shown {before:?} before"
            ));
        }
        let most = life.applied_until(until);
        if applied > most {
            return Err(format!(
                "it reports the applied index {applied}, but had applied only {most} by then"
            ));
        }
    }
    let Some(amounts) = amounts.get(&applied) else { return Ok(()) };
    #[expect(clippy::cast_precision_loss, reason = "a run's numbers are small")]
    let float = |count: usize| count as f64;
    let mut expected: Vec<(String, f64)> = Vec::new();
    for (name, count) in
        ["yakt_topics", "yakt_partitions", "yakt_producers"].iter().zip(amounts.counts)
    {
        expected.push(((*name).to_owned(), float(count)));
    }
    for status in ["FENCED", "UNFENCED", "ALIVE"] {
        let known = amounts.brokers.iter().find(|(known, _)| known.to_string() == status);
        let count = known.map_or(0, |(_, count)| *count);
        expected.push((format!("yakt_brokers{{status=\"{status}\"}}"), float(count)));
    }
    for (name, count) in expected {
        let shown = sample(&name);
        if (shown - count).abs() > f64::EPSILON {
            return Err(format!("{name} is {shown} at index {applied}, but should be {count}"));
        }
    }
    #[expect(clippy::cast_precision_loss, reason = "microseconds since 1970 are exact")]
    let time = amounts.time as f64 / 1e6;
    let shown = sample("yakt_cluster_time_seconds");
    if (shown - time).abs() > TIME_PRECISION {
        return Err(format!("cluster time is {shown} at index {applied}, but should be {time}"));
    }
    Ok(())
}

/// Judges all metrics that nodes reported in a run. `amounts` has the numbers of objects at each
/// index.
///
/// # Errors
///
/// The first wrong answer.
pub(crate) fn check(
    exchanges: &[Exchange],
    facts: &Facts,
    amounts: &BTreeMap<u64, Amounts>,
) -> Result<(), Blame> {
    for (number, exchange) in exchanges.iter().enumerate() {
        let (Some(Ok(answer)), Some(ended)) = (&exchange.answer, exchange.ended) else { continue };
        if exchange.path() != "/metrics"
            || answer.status != StatusCode::OK
            || exchange.request.refusal.is_some()
        {
            continue;
        }
        let text = answer.body.as_str().unwrap_or_default();
        judge(text, exchange, ended + SLACK_NANOS, facts, amounts)
            .map_err(|what| (number, format!("{} answers /metrics: {what}", exchange.addr)))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use yakt_sim_engine::check::facts::Life;

    use super::*;

    const MS: u64 = 1_000_000;

    /// Checks a `/metrics` answer that node 1 gives between 20 and 30 ms, after `change` has
    /// altered the values. Returns the violation, or an empty string. The node applies index 5 at
    /// 10 ms. A batch with the indexes 6 and 7 lasts from 15 to 100 ms.
    fn shown(change: impl Fn(&str, f64) -> f64) -> String {
        let lines = [
            ("yakt_raft_applied_index", 5.0),
            ("yakt_topics", 3.0),
            ("yakt_partitions", 4.0),
            ("yakt_producers", 5.0),
            ("yakt_brokers{status=\"FENCED\"}", 0.0),
            ("yakt_brokers{status=\"UNFENCED\"}", 0.0),
            ("yakt_brokers{status=\"ALIVE\"}", 2.0),
            ("yakt_cluster_time_seconds", 1.5),
        ];
        let text = lines.map(|(name, value)| format!("{name} {}\n", change(name, value))).concat();
        let answered = Exchange::answered(1, "/metrics", 200, text.into());
        let look = Exchange { begun: 20 * MS, ended: Some(30 * MS), ..answered };
        let applied = vec![(10 * MS, 5), (15 * MS, 6), (100 * MS, 7)];
        let published = vec![applied[0], applied[2]];
        let life = Life { starts: vec![0], applied, published, ..Life::default() };
        let facts = Facts { lives: [(1, life)].into(), ..Facts::default() };
        let brokers = [(BrokerStatus::Alive, 2)].into();
        let amounts = [(5, Amounts { counts: [3, 4, 5], brokers, time: 1_500_000 })].into();
        check(&[look], &facts, &amounts).err().map(|(_, what)| what).unwrap_or_default()
    }

    #[test]
    fn metrics_that_do_not_match_their_index_are_caught() {
        assert_eq!(shown(|_, value| value), "");
        for wrong in [
            "yakt_topics",
            "yakt_partitions",
            "yakt_producers",
            "yakt_cluster_time_seconds",
            "yakt_brokers{status=\"ALIVE\"}",
            "yakt_brokers{status=\"FENCED\"}",
        ] {
            let off = shown(|name, value| if name == wrong { value + 1.0 } else { value });
            assert!(!off.is_empty(), "{wrong}");
        }
        for applied in [4.0, 7.0] {
            let off = shown(|name, value| if name.contains("applied") { applied } else { value });
            assert!(off.contains("it reports the applied index"), "{applied}");
        }
    }
}
