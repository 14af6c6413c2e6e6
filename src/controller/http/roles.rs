//! The roles that may call the metadata's routes. Every other route needs `admin`.

use axum::http::Method;
use yakt_base::access::Need;

const OPEN: &[&str] = &["/", "/console/{file}"];

const READS: &[&str] = &[
    "/broker_mgmt/{previous_offset}",
    "/can_stop_brokers",
    "/client_mgmt/{previous_offset}",
    "/describe_brokers",
    "/describe_configs",
    "/describe_disks",
    "/describe_guard_rails",
    "/describe_healing",
    "/describe_health",
    "/describe_kafka",
    "/describe_topic/{topic}",
    "/docs",
    "/get_active_brokers",
    "/get_broker_by_id/{broker_id}",
    "/get_brokers",
    "/get_features",
    "/get_history",
    "/get_jobs",
    "/get_partitions",
    "/get_producers",
    "/get_reassignments",
    "/get_topic_by_name/{topic_name}",
    "/get_topics",
    "/openapi.json",
    "/plan_moves",
    "/plan_repair",
    "/watch/{offset}",
];

/// Each holds for every method that makes a change.
const CHANGES: &[(&str, Need)] = &[
    ("/allocate_producer_ids", Need::Broker),
    // The handler asks for `admin` if the configs are those of brokers.
    ("/alter_configs", Need::Write),
    ("/alter_healing", Need::Write),
    ("/alter_job", Need::Write),
    ("/alter_partition", Need::Broker),
    ("/broker_heartbeat", Need::Broker),
    ("/cordon_brokers", Need::Write),
    ("/create_partition", Need::Write),
    ("/create_partitions", Need::Write),
    ("/create_topic", Need::Write),
    ("/delete_topic/{topic}", Need::Write),
    ("/elect_leaders", Need::Write),
    ("/reassign_partition", Need::Write),
    ("/register_broker", Need::Broker),
    ("/register_producer", Need::WriteOrBroker),
    ("/repair_partitions", Need::Write),
    ("/elect_unclean_leaders", Need::Write),
    ("/start_job", Need::Write),
    ("/unregister_broker/{broker_id}", Need::Broker),
    ("/update_broker", Need::Broker),
];

pub(super) fn all() -> impl Iterator<Item = (Method, &'static str, Need)> {
    let open = OPEN.iter().map(|path| (Method::GET, *path, Need::Nothing));
    let reads = READS.iter().map(|path| (Method::GET, *path, Need::Read));
    let changes = CHANGES.iter().flat_map(|(path, need)| {
        [Method::POST, Method::PUT, Method::DELETE].map(|method| (method, *path, *need))
    });
    open.chain(reads).chain(changes)
}
