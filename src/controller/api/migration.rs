//! The requests and answers about a move between Kafka's controllers and YAKt.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_metadata::{BrokerId, Host, ListenerName, Port, RecordOffset, Uuid};

/// The part that YAKt plays beside Kafka's own controllers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples("shadow"))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum MigrationPhase {
    /// It controls the cluster. Only this phase accepts changes.
    Leading,
    /// It copies the log of Kafka's controllers.
    Shadow,
    /// A takeover asks for their votes.
    Standing,
    /// A takeover has won their election, and waits until they can never elect again.
    Sealing,
    /// A handback waits until they are the voters.
    Returning,
    /// The cluster was exported.
    Frozen,
}

impl MigrationPhase {
    pub(crate) const ALL: [Self; 6] =
        [Self::Leading, Self::Shadow, Self::Standing, Self::Sealing, Self::Returning, Self::Frozen];
}

impl std::fmt::Display for MigrationPhase {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.serialize(f)
    }
}

/// The state of a move between Kafka's controllers and YAKt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "phase": "shadow", "turn": 1, "endOffset": 5120, "lag": 0, "behindMs": 210, "trouble": null,
    "setback": null, "muted": false, "kafkaLeader": 100, "controllers": []
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct KafkaMigration {
    /// The present phase.
    pub phase: MigrationPhase,
    /// The number of changes of the phase.
    pub turn: u64,
    /// The offset after the last applied record.
    pub end_offset: RecordOffset,
    /// The committed records that a shadow lacked at its last contact. `null` if that is unknown.
    pub lag: Option<u64>,
    /// The milliseconds since a shadow last had every committed record. `null` if that is unknown.
    pub behind_ms: Option<u64>,
    /// The reason why a shadow or a switch makes no progress.
    pub trouble: Option<String>,
    /// The reason why the last takeover fell back.
    pub setback: Option<String>,
    /// Whether the cluster was restored, and leaves its signposts alone until a takeover confirms it.
    pub muted: bool,
    /// The last leader of Kafka that a shadow knows.
    pub kafka_leader: Option<BrokerId>,
    /// Kafka's voters. While YAKt leads, they are its signposts.
    pub controllers: Vec<ForeignController>,
    /// The brokers that were active at the takeover, and have not reached the nodes since.
    #[serde(default)]
    pub absent_brokers: Vec<BrokerId>,
    /// The old controllers that could still elect a second leader, after a takeover by release 0.4.0.
    #[serde(default)]
    pub unproven_controllers: Vec<BrokerId>,
    /// The dangers that prevent no step, each with its remedy.
    #[serde(default)]
    pub warnings: Vec<String>,
}

/// One of Kafka's own controllers: a voter, or a signpost that sends brokers to YAKt's leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "id": 100, "address": "10.0.1.1:9093", "running": true, "neededBy": [1, 2], "assumedFor": [3]
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ForeignController {
    /// Its `node.id`.
    pub id: BrokerId,
    /// Its `HOST:PORT`.
    pub address: String,
    /// Whether a signpost answers. `null` for a voter, or if that is unknown.
    pub running: Option<bool>,
    /// Whether a signpost answers, but fetches nothing from YAKt's leader.
    #[serde(default)]
    pub idle: bool,
    /// Whether a signpost is known to have given up its vote.
    #[serde(default)]
    pub sealed: bool,
    /// The brokers whose settings show that they need this signpost.
    pub needed_by: Vec<BrokerId>,
    /// The brokers that are assumed to need it, because their settings could not be read.
    pub assumed_for: Vec<BrokerId>,
}

impl ForeignController {
    /// Whether a broker needs this signpost, or may need it.
    pub const fn is_needed(&self) -> bool {
        !self.needed_by.is_empty() || !self.assumed_for.is_empty()
    }
}

/// One of Kafka's controllers that will run on an export.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "id": 100, "directory": "3f2b1c9e-9d1f-4a53-8a0b-5c1d7b9f2e10", "host": "10.0.1.1", "port": "9093"
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ExportedController {
    /// Its `node.id`.
    pub id: BrokerId,
    /// The `directory.id` of its folder.
    pub directory: Uuid,
    /// The host of its listener.
    pub host: Host,
    /// The port of its listener.
    pub port: Port,
    /// The name of its listener. By default, that of the nodes.
    pub listener_name: Option<ListenerName>,
}

impl ExportedController {
    /// A controller whose listener has the same name as those of the nodes.
    pub const fn new(id: BrokerId, directory: Uuid, host: Host, port: Port) -> Self {
        Self { id, directory, host, port, listener_name: None }
    }
}
