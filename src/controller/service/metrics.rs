//! The metrics of the metadata. A scrape costs O(brokers + configs + ACLs).

use std::collections::BTreeSet;

use yakt_cluster::metrics::Scrape;
use yakt_metadata::{BrokerStatus, State};

use super::health::problems;
use super::jobs;
use super::migration::preflight::Report;
use super::migration::status;

/// The statuses of a live broker.
const LIVE: [BrokerStatus; 3] = [BrokerStatus::Fenced, BrokerStatus::Unfenced, BrokerStatus::Alive];

pub(super) fn add(to: &mut Scrape, state: &State, report: Option<&Report>) {
    let count = |status| state.brokers().filter(|it| it.fields.broker_status == status).count();
    let brokers = LIVE.map(|status| (vec![("status", status.to_string())], count(status) as u64));
    to.gauges("yakt_brokers", "Brokers that are not closed, by status", brokers.into_iter());
    to.gauge("yakt_topics", "Topics", state.topic_count());
    to.gauge("yakt_partitions", "Partitions", state.partition_count());
    to.gauge("yakt_producers", "Producers", state.producer_count());
    let (troubles, elections) = (state.partition_troubles(), state.election_counts());
    to.gauge("yakt_offline_partitions", "Partitions without a leader", troubles.offline);
    let help = "Partitions with a leader, and fewer in-sync replicas than their replication factor";
    to.gauge("yakt_under_replicated_partitions", help, troubles.under_replicated);
    let help = "Partitions whose leaders refuse writes, because too few replicas are in sync";
    to.gauge("yakt_below_min_isr_partitions", help, state.min_isr().below_count());
    let help = "Elections of a replica that was not in sync, in the whole cluster";
    to.counter("yakt_unclean_elections", help, elections.unclean);
    let help = "Leaderships returned to the preferred leader, in the whole cluster";
    to.counter("yakt_preferred_elections", help, elections.preferred);
    let counts = problems::counts(state, report)
        .map(|(kind, count)| (vec![("kind", kind.to_owned())], count as u64));
    to.gauges("yakt_kafka_problems", "Problems of Kafka mode that `yakt health` names", counts);
    status::add_metrics(to, state, report);
    jobs::status::add_metrics(to, state);

    // The names that Prometheus' JMX exporter gives to the metrics of Kafka's controller.
    let awaited: BTreeSet<_> = problems::awaited_brokers(state).collect();
    let absent = state
        .brokers()
        .map(|it| &it.fields)
        .filter(|it| it.broker_status == BrokerStatus::Fenced || awaited.contains(&it.broker_id));
    let fenced = absent.count();
    // Alerts expect one active controller among the nodes and Kafka's own controllers.
    let is_active = to.leads() && state.check_control().is_ok();
    for (name, help, value) in [
        ("activecontrollercount", "Whether this node controls the cluster", usize::from(is_active)),
        ("activebrokercount", "Brokers that are not fenced", state.brokers().count() - fenced),
        ("fencedbrokercount", "Fenced brokers", fenced),
        ("globaltopiccount", "Topics", state.topic_count()),
        ("globalpartitioncount", "Partitions", state.partition_count()),
        ("offlinepartitionscount", "Partitions without a leader", troubles.offline),
        (
            "preferredreplicaimbalancecount",
            "Partitions without their preferred leader",
            troubles.unbalanced,
        ),
    ] {
        to.gauge(&format!("kafka_controller_kafkacontroller_{name}"), help, value);
    }
    let name = "kafka_controller_controllerstats_uncleanleaderelections";
    to.counter(name, "Elections of a replica that was not in sync", elections.unclean);
}
