//! The requests in the schedules of release 0.3.0.

use serde_json::Value;
use yakt::kraft::kafka::protocol::quorum::EnvelopeRequest;
use yakt::kraft::kafka::protocol::{admin, resource};

use super::super::requests;
use super::super::site::BROKERS;
use super::drills::newest;

/// The envelope for the operation `kind`, if its `fields` are the values of a request.
pub(super) fn frame(kind: &str, fields: &Value) -> Option<Vec<u8>> {
    let number = |name: &str| i16::try_from(fields[name].as_i64()?).ok();
    let name = format!("kafka-{}", fields["topic"]);
    let request = match kind {
        "create" => {
            let mut it = requests::create(name, vec![], [("segment.ms".into(), "1000".into())]);
            (it.topics[0].partitions, it.topics[0].replication_factor) = (2, number("replicas")?);
            newest(&it)
        }
        "delete" | "trespass" => newest(&requests::delete(name)),
        "grow" => {
            let topics =
                vec![admin::Growth { name, count: number("count")?.into(), assignments: None }];
            newest(&admin::CreatePartitionsRequest { topics, ..Default::default() })
        }
        "move" => {
            let replicas = number("first").map(i32::from).map(|it| vec![it, it % BROKERS + 1]);
            newest(&requests::reassign(name, 0, replicas))
        }
        "elect" => newest(&admin::ElectLeadersRequest {
            election_type: fields["is_unclean"].as_bool()?.into(),
            ..Default::default()
        }),
        "configure" => {
            let number = i32::from(number("number")?);
            let (kind, owner, config) = match number % 5 {
                0 => (resource::TOPIC, name.as_str(), "retention.ms"),
                1 => (resource::BROKER, "", "listener.name.main.max.connections"),
                2 => (resource::GROUP, "readers", "consumer.session.timeout.ms"),
                3 => (resource::BROKER, "1", "listener.name.main.ssl.key.password"),
                _ => (resource::CLIENT_METRICS, "all", "interval.ms"),
            };
            let value = (number % 3 != 0).then(|| (50_000 + number).to_string());
            newest(&requests::configure(kind, owner, config, value.as_deref()))
        }
        "set-feature" => {
            let (name, level) = ("share.version".to_owned(), number("level")?);
            let upgrade_type = if level == 0 { 2 } else { 1 };
            let updates =
                vec![admin::FeatureUpdate { name, level, upgrade_type, ..Default::default() }];
            newest(&admin::UpdateFeaturesRequest { updates, ..Default::default() })
        }
        "unregister" => {
            newest(&admin::UnregisterBrokerRequest { broker_id: number("broker")?.into() })
        }
        _ => return None,
    };
    let user = if kind == "trespass" { "\x06guest" } else { "\x05root" };
    let (principal, client_address) =
        (Some(format!("\0\0\x05User{user}\0\0").into()), vec![10, 0, 0, 9].into());
    Some(newest(&EnvelopeRequest { request: request.into(), principal, client_address }))
}
