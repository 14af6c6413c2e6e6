//! The names that Kafka and its tools have for the fields and parameters of this API.

use crate::http::fields::{Reading, Synonyms};

/// The reading of one request.
pub(super) const fn reading() -> Reading {
    Reading::new(SYNONYMS).doubting(DOUBTS)
}

/// A synonym applies only where the request has its field, and no field with the synonym's name.
const SYNONYMS: Synonyms = &[
    ("nodeId", "brokerId"),
    ("host", "brokerHost"),
    ("hostname", "brokerHost"),
    ("port", "brokerPort"),
    ("rack", "rackId"),
    ("brokerRack", "rackId"),
    ("incarnationId", "internalUUID"),
    ("endPoints", "listeners"),
    ("topic", "name"),
    ("topicName", "name"),
    ("topicId", "topicUUID"),
    ("numPartitions", "partitions"),
    ("partitionCount", "partitions"),
    ("count", "partitions"),
    ("totalCount", "partitions"),
    ("replicas", "replicationFactor"),
    ("defaultReplicationFactor", "replicationFactor"),
    ("numReplicas", "replicationFactor"),
    ("replicaCount", "replicationFactor"),
    ("rf", "replicationFactor"),
    ("replicaAssignment", "assignments"),
    ("replicasAssignments", "assignments"),
    ("config", "configs"),
    ("partition", "partitionId"),
    ("partitionIndex", "partitionId"),
    ("newIsr", "ISR"),
    ("isrNodes", "ISR"),
    ("inSyncReplicas", "ISR"),
    ("replicaNodes", "replicas"),
    ("leaderId", "leader"),
    ("configOperation", "operation"),
    ("opType", "operation"),
    ("entityName", "resourceName"),
    ("feature", "name"),
    ("maxVersionLevel", "featureLevel"),
];

/// Names that are meant as a field, but whose values may mean something else. They are refused.
const DOUBTS: Synonyms = &[
    ("after", "first"),
    ("broker", "drain"),
    ("brokerId", "drain"),
    ("brokerId", "resourceName"),
    ("cancel", "replicas"),
    ("configEntries", "configs"),
    ("fenced", "brokerStatus"),
    ("id", "producerId"),
    ("leaderRecoveryState", "recovering"),
    ("leaderless", "health"),
    ("name", "prefix"),
    ("next", "after"),
    ("next", "first"),
    ("offline", "health"),
    ("properties", "configs"),
    ("replicas", "assignments"),
    ("replicationFactor", "assignments"),
    ("settings", "configs"),
    ("shutDown", "wantShutDown"),
    ("stale", "consistency"),
    ("state", "brokerStatus"),
    ("state", "health"),
    ("status", "health"),
    ("topic", "prefix"),
    ("topic", "resourceName"),
    ("unavailable", "health"),
    ("underReplicated", "health"),
    ("upgradeType", "allowDowngrade"),
];
