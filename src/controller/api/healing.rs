//! Healing, and the disks of the brokers.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_base::machine::Timestamp;
use yakt_metadata::{BrokerId, JobScope};

/// Shortest and longest wait for a broker that is down, in milliseconds: one second, and one week.
pub const HEAL_AFTER_MS: std::ops::RangeInclusive<u32> = 1_000..=604_800_000;

/// The settings of healing, and the harms that it sees now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "enabled": true, "afterMs": 900_000, "throttle": 50_000_000, "maxMoves": 10, "maxDown": null,
    "maintenance": [], "hold": null, "findings": [], "unchecked": null
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct HealingStatus {
    /// Whether the leader starts jobs by itself.
    pub enabled: bool,
    /// The time for which a broker must be down before its replicas are replaced.
    pub after_ms: u32,
    /// The throttle of new jobs, in bytes per second.
    pub throttle: Option<u64>,
    /// The `maxMoves` of new jobs.
    pub max_moves: u16,
    /// Healing holds back if more brokers are down. `null` allows one, or fewer than a quarter.
    pub max_down: Option<u16>,
    /// The brokers that healing leaves alone.
    pub maintenance: Vec<BrokerId>,
    /// The reason why healing begins no move now.
    pub hold: Option<String>,
    /// The harms. While healing is off, they show what it would do.
    pub findings: Vec<HealingFinding>,
    /// The reason why some disks are unknown.
    pub unchecked: Option<String>,
}

/// A harm, and the decision of healing about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "scope": "down_broker", "brokers": [3], "reason": "broker 3 is down, with 18 replicas",
    "decision": "start", "detail": "18 moves", "moves": 18, "bytes": 1_048_576
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct HealingFinding {
    /// The kind of harm.
    pub scope: JobScope,
    /// The brokers that have it. Empty for `racks`.
    pub brokers: Vec<BrokerId>,
    /// The harm, for people.
    pub reason: String,
    /// `start`, `wait`, `job`, `hold`, `maintenance`, `cancelled` or `impossible`. Releases may add
    /// decisions.
    pub decision: String,
    /// The decision, for people.
    pub detail: String,
    /// The moves of the job that would start.
    pub moves: usize,
    /// The bytes that they would copy.
    pub bytes: u64,
}

/// A request to change healing. An absent field keeps its value.
///
/// ```
/// # use yakt_controller::yakt;
/// let mut request = yakt::api::AlterHealingRequest::default();
/// request.enabled = Some(true);
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(
    description = "A request to change healing. An absent field keeps its value.",
    examples(json!({ "enabled": true, "afterMs": 900_000 }), json!({ "beginMaintenance": [3] }))
)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct AlterHealingRequest {
    /// Whether the leader starts jobs by itself. `false` also cancels those that it has started.
    pub enabled: Option<bool>,
    /// The time for which a broker must be down before its replicas are replaced.
    #[schema(minimum = 1_000, maximum = 604_800_000)]
    pub after_ms: Option<u32>,
    /// Bytes per second for each broker: at least 1000, or 0 for no throttle.
    #[schema(maximum = 9_007_199_254_740_991_i64)]
    pub throttle: Option<u64>,
    /// A job begins a move only while the cluster has fewer in flight.
    #[schema(minimum = 1, maximum = 65_535)]
    pub max_moves: Option<u16>,
    /// Healing holds back if more brokers are down. 0 restores the default.
    #[schema(maximum = 65_535)]
    pub max_down: Option<u16>,
    /// Brokers that healing leaves alone from now on.
    #[schema(max_items = 1_000)]
    pub begin_maintenance: Option<Vec<BrokerId>>,
    /// Brokers whose maintenance is over.
    #[schema(max_items = 1_000)]
    pub end_maintenance: Option<Vec<BrokerId>>,
    /// Whether healing may start the jobs again that operators have cancelled.
    pub retry_cancelled: Option<bool>,
}

/// The disks of the active brokers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "offset": 1_766_016_000.25, "directories": [], "unchecked": null })))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct DiskList {
    /// The cluster time of the answer.
    pub offset: Timestamp,
    /// The log directories of the brokers that have answered.
    pub directories: Vec<LogDirectory>,
    /// The reason why some or all brokers are missing.
    pub unchecked: Option<String>,
    /// The brokers that would have less than 5% of a disk free with a copy of the partition in the
    /// request, beside the running moves. Absent if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub too_full: Vec<BrokerId>,
}

/// A log directory, as its broker has reported it within the last seconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "brokerId": 1, "path": "/var/lib/kafka", "failed": false, "totalBytes": 1_000_000_000,
    "usableBytes": 400_000_000
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct LogDirectory {
    /// The broker.
    pub broker_id: BrokerId,
    /// The path on the broker's machine.
    pub path: String,
    /// Whether the broker has taken it offline.
    pub failed: bool,
    /// The size of its volume. 0 if it is unknown.
    pub total_bytes: u64,
    /// The free part of that volume.
    pub usable_bytes: u64,
}
