//! The requests of the metadata's HTTP API, and the answers that are not records.
//!
//! The server reads these types from JSON, and [`client`](crate::client) writes them. The API's
//! description is also generated from them. In JSON, an absent field and `null` have the same
//! meaning.
//!
//! A field with a default is an `Option`. Build a request with `new`, not as a literal. Then your
//! code still compiles when a release adds such a field:
//!
//! ```
//! # use yakt_controller::yakt;
//! use yakt::api::CreateTopicRequest;
//!
//! let mut request = CreateTopicRequest::new("orders".parse()?);
//! request.partitions = Some(12);
//! assert_eq!(serde_json::to_value(&request).unwrap()["partitions"], 12);
//! # Ok::<(), yakt::metadata::InvalidValue>(())
//! ```

mod broker;
mod election;
mod healing;
mod job;
mod kafka;
mod migration;
mod overview;
mod page;
mod partition;
mod repair;
mod replicas;
mod scalars;
mod setting;
mod stop;
mod topic;
pub(crate) mod uuids;

pub use self::broker::{
    BrokerWork, HeartbeatAnswer, HeartbeatRequest, RegisterBrokerRequest, UpdateBrokerRequest, Work,
};
pub use self::election::{
    AlterElectionRuleRequest, DismissBrokerRequest, ElectedLeader, UncleanElectionAnswer,
    UncleanElectionRequest, WantedLeader,
};
pub use self::healing::{
    AlterHealingRequest, DiskList, HEAL_AFTER_MS, HealingFinding, HealingStatus, LogDirectory,
};
pub use self::job::{
    AlterJobRequest, CordonBrokersRequest, Job, JobKind, JobList, REPLAN_AFTER_MS_MAX,
    StartJobRequest, THROTTLE_MIN,
};
pub use self::kafka::{AlterScramUserRequest, KafkaStatus, ScramUser};
pub use self::migration::{ExportedController, ForeignController, KafkaMigration, MigrationPhase};
pub use self::overview::{
    Health, HealthWarning, KafkaProblem, MovePlan, PLANNED_MAX, PlanTotal, PlannedLoad,
    PlannedMove, StuckPartition,
};
pub use self::page::Page;
pub use self::partition::{
    AlterPartitionRequest, CreatePartitionRequest, ELECTIONS_MAX, ElectLeadersRequest,
    ElectionType, PartitionName, ReassignPartitionRequest,
};
pub use self::repair::{PlannedRepair, RecordLoss, RepairAnswer, RepairPlan, RepairRequest};
pub use self::replicas::Replicas;
pub use self::setting::{
    AllocateProducerIdsRequest, AlterConfigsRequest, ConfigAlteration, ConfigOperationType,
    FeatureDescription, RegisterProducerRequest, UpdateFeatureRequest,
};
pub(crate) use self::stop::ROLL_CALL_LIMIT;
pub use self::stop::{StopAnswer, StopQuestion};
pub use self::topic::{CreatePartitionsRequest, CreateTopicRequest};
pub use yakt_metadata::{
    ChangedValue, ElectionRule, HistoryEntry, HistoryPage, HistoryQuery, JobAction, JobScope,
    JobState,
};

fn is_zero<T: Default + PartialEq>(number: &T) -> bool {
    *number == T::default()
}
