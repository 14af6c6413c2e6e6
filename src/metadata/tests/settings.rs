//! Producer ids, configs and features.

use super::*;
use crate::{
    AllocateProducerIds, AlterConfigs, ConfigChange, ConfigOperation, ConfigResource, ConfigSource,
    ProducerId, RegisterProducer, UpdateFeature,
};

fn producer(cluster: &mut Cluster, id: Option<u64>) -> Result<u64, RejectionCode> {
    let producer_id = id.map(|id| ProducerId::try_from(id).unwrap());
    let change = RegisterProducer { broker: super::id(1).into(), producer_id };
    match cluster.run(Command::RegisterProducer(change))? {
        Record::ProducerIds(record) => Ok(record.fields.producer_id.get()),
        other => panic!("{other:?}"),
    }
}

fn block(cluster: &mut Cluster) -> [u64; 2] {
    let change = AllocateProducerIds { broker: cluster.session(1) };
    match cluster.run(Command::AllocateProducerIds(change)).unwrap() {
        Record::ProducerIdBlock(record) => {
            [record.fields.first_producer_id, record.fields.next_producer_id].map(ProducerId::get)
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_producer_id_is_issued_once() {
    let mut cluster = Cluster::of(1);
    assert_eq!(producer(&mut cluster, Some(1)), Ok(1));
    assert_eq!(producer(&mut cluster, None), Ok(0));
    assert_eq!(producer(&mut cluster, None), Ok(2));
    assert_eq!(producer(&mut cluster, Some(1_500)), Ok(1_500));
    assert_eq!(block(&mut cluster), [3, 1_003]);
    for issued in [2, 3, 1_002, 1_500] {
        assert_eq!(producer(&mut cluster, Some(issued)), Err(RejectionCode::DuplicateProducer));
    }
    // The next block begins after 1,500, because a client chose that id.
    assert_eq!(block(&mut cluster), [1_501, 2_501]);
    assert_eq!(producer(&mut cluster, None), Ok(2_501));
}

fn alter(
    cluster: &mut Cluster,
    resource: &ConfigResource,
    changes: &[(&str, ConfigOperation)],
) -> Result<Record, RejectionCode> {
    let changes = changes.iter().map(|(name, operation)| ConfigChange {
        name: name.parse().unwrap(),
        operation: operation.clone(),
    });
    let change = AlterConfigs { resource: resource.clone(), changes: changes.collect() };
    cluster.run(Command::AlterConfigs(change))
}

fn set(value: &str) -> ConfigOperation {
    ConfigOperation::Set(value.parse().unwrap())
}

#[test]
fn a_topic_without_its_own_config_uses_the_default_of_all_brokers() {
    let mut cluster = Cluster::of(1);
    cluster.topic("t", &[&[1]]);
    let topic = ConfigResource::Topic("t".parse().unwrap());
    let seen = |cluster: &Cluster| {
        let mut configs = cluster.state.configs_in_force().describe(&topic).unwrap();
        let config = configs.find(|config| config.name == "retention.ms").unwrap();
        (config.value.map(str::to_owned), config.source)
    };
    let value = |value: &str| Some(value.to_owned());
    assert_eq!(seen(&cluster), (value("604800000"), ConfigSource::BuiltIn));
    let all = ConfigResource::Broker(None);
    alter(&mut cluster, &all, &[("log.retention.ms", set("5"))]).unwrap();
    assert_eq!(seen(&cluster), (value("5"), ConfigSource::ClusterDefault));
    alter(&mut cluster, &topic, &[("retention.ms", set("7"))]).unwrap();
    assert_eq!(seen(&cluster), (value("7"), ConfigSource::Topic));
    alter(&mut cluster, &topic, &[("retention.ms", ConfigOperation::Delete)]).unwrap();
    assert_eq!(seen(&cluster), (value("5"), ConfigSource::ClusterDefault));
    assert_eq!(cluster.state.configs().count(), 1);
}

#[test]
fn either_all_configs_of_a_command_change_or_none() {
    let mut cluster = Cluster::of(1);
    cluster.topic("t", &[&[1]]);
    let topic = ConfigResource::Topic("t".parse().unwrap());
    let append = |items: &str| ConfigOperation::Append(items.parse().unwrap());
    let subtract = |items: &str| ConfigOperation::Subtract(items.parse().unwrap());
    let good = ("retention.ms", set("7"));
    for bad in [
        ("no.such.config", set("7")),
        ("retention.ms", set("8")),
        ("segment.bytes", set("0")),
        ("segment.bytes", append("9")),
        ("cleanup.policy", append("compact,burn")),
    ] {
        let refused = alter(&mut cluster, &topic, &[good.clone(), bad]);
        assert_eq!(refused, Err(RejectionCode::InvalidConfig));
    }
    assert_eq!(cluster.state.configs().count(), 0);
    let unknown = ConfigResource::Topic("u".parse().unwrap());
    assert_eq!(
        alter(&mut cluster, &unknown, std::slice::from_ref(&good)),
        Err(RejectionCode::UnknownTopic)
    );

    let policy = |cluster: &Cluster| {
        let config = cluster.state.configs().next().unwrap();
        config.fields.value.as_ref().unwrap().to_string()
    };
    alter(&mut cluster, &topic, &[("cleanup.policy", append("compact,delete"))]).unwrap();
    assert_eq!(policy(&cluster), "delete,compact");
    alter(&mut cluster, &topic, &[("cleanup.policy", subtract("delete"))]).unwrap();
    assert_eq!(policy(&cluster), "compact");
    let offset = cluster.state.next_offset();
    alter(&mut cluster, &topic, &[("cleanup.policy", set("compact"))]).unwrap();
    assert_eq!(cluster.state.next_offset(), offset);
}

#[test]
fn a_feature_level_needs_the_support_of_every_broker_with_a_session() {
    let mut cluster = Cluster::of(1);
    let mut update = |name: &str, level, allow_downgrade| {
        let change = UpdateFeature { name: name.parse().unwrap(), level, allow_downgrade };
        cluster.run(Command::UpdateFeature(change)).map(drop)
    };
    assert_eq!(update("no.such.feature", 1, false), Err(RejectionCode::UnsupportedVersion));
    assert_eq!(update("group.version", 2, false), Err(RejectionCode::UnsupportedVersion));
    assert_eq!(update("metadata.version", 7, true), Err(RejectionCode::LossyDowngrade));
    assert_eq!(update("group.version", 0, false), Err(RejectionCode::LossyDowngrade));
    assert_eq!(update("group.version", 0, true), Ok(()));
    assert_eq!(update("transaction.version", 0, true), Ok(()));
    // This broker supports only level 2.
    cluster.register_session(2, 2).unwrap();
    let lacked = Err(RejectionCode::UnsupportedVersion);
    for (level, outcome) in [(1, lacked), (2, Ok(())), (1, lacked), (0, Ok(()))] {
        let name = "transaction.version".parse().unwrap();
        let change = UpdateFeature { name, level, allow_downgrade: true };
        assert_eq!(cluster.run(Command::UpdateFeature(change)).map(drop), outcome, "level {level}");
    }
}
