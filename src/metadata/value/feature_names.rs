//! The names of the features that the state itself reads.

/// The feature that selects the formats of Kafka's records.
pub const METADATA_VERSION: &str = "metadata.version";

/// The feature of eligible leader replicas (KIP-966).
pub const ELR_VERSION: &str = "eligible.leader.replicas.version";
