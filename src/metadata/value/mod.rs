//! Types whose values are checked when they are parsed, and are valid from then on.

mod broker;
mod cluster_id;
mod config_resource;
mod id;
mod limited;
mod session;
mod snapshot_kind;
mod text;

pub use self::broker::{BrokerRef, BrokerStatus};
pub use self::cluster_id::KafkaClusterId;
pub use self::config_resource::{ConfigResource, ResourceName, ResourceType};
pub use self::id::{
    BrokerId, Epoch, LeaderEpoch, PartitionEpoch, PartitionId, ProducerId, RecordOffset,
};
pub use self::limited::InvalidValue;
pub use self::session::{FeatureRange, Listener, SessionTimeout};
pub use self::snapshot_kind::{SnapshotKind, snapshot_kind};
pub use self::text::{
    ConfigName, ConfigValue, FeatureName, Host, ListenerName, Port, RackId, SecurityProtocol,
    TopicName, TopicPattern,
};

/// The text that replaces a value which the reader may not see.
pub(super) const HIDDEN: &str = "[hidden]";

/// For example `broker 5`, or `brokers 5,6`.
pub fn named(kind: &str, ids: impl IntoIterator<Item: ToString>) -> String {
    let ids: Vec<_> = ids.into_iter().map(|id| id.to_string()).collect();
    format!("{kind}{} {}", if ids.len() == 1 { "" } else { "s" }, ids.join(","))
}
