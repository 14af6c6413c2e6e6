//! The question whether brokers can stop, and its answer.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_base::machine::Timestamp;
use yakt_metadata::{BrokerId, EndangeredPartition};

/// Longest wait for the other brokers' heartbeats. It outlasts Kafka's default session of 9 s.
pub(crate) const ROLL_CALL_LIMIT: Duration = Duration::from_secs(10);

/// The question whether some brokers can be down at the same time.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StopQuestion {
    /// The brokers.
    pub brokers: Vec<BrokerId>,
    /// Whether to accept the harm that the stop also does when all replicas are in sync.
    pub accept_unavoidable: bool,
}

impl StopQuestion {
    /// A question that accepts no harm.
    pub fn new(brokers: impl IntoIterator<Item = BrokerId>) -> Self {
        Self { brokers: brokers.into_iter().collect(), accept_unavoidable: false }
    }
}

/// The effects that a stop of some brokers would have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "offset": 1_766_016_000.25, "canStop": true, "offline": 0, "belowMinIsr": 0, "unavoidable": 0,
    "partitions": [], "silentBrokers": [], "warnings": []
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct StopAnswer {
    /// The cluster time of the answer.
    pub offset: Timestamp,
    /// Whether the stop harms no partition, apart from the accepted ones.
    pub can_stop: bool,
    /// The number of partitions that would lose their last in-sync replica.
    pub offline: usize,
    /// The number of further partitions that would refuse writes with `acks=all`.
    pub below_min_isr: usize,
    /// The number of those of both kinds for which waiting cannot help.
    pub unavoidable: usize,
    /// At most 100 of the partitions, the avoidable ones first.
    pub partitions: Vec<EndangeredPartition>,
    /// The active brokers that count as dead, because they sent no heartbeat after the question.
    pub silent_brokers: Vec<BrokerId>,
    /// The `min.insync.replicas` that was used where the cluster stores none. The files of Kafka's
    /// brokers may have another. Absent if the answer does not depend on it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assumed_min_isr: Option<usize>,
    /// The assumptions of the answer, for people.
    pub warnings: Vec<String>,
}
