//! The numbers in ACLs, which are those of Kafka's protocol. In a filter, `ANY` matches every value.

pub const ANY: i8 = 1;

pub const TOPIC: i8 = 2;
pub const GROUP: i8 = 3;
pub const CLUSTER: i8 = 4;
pub const USER: i8 = 7;
pub const LAST_RESOURCE_TYPE: i8 = 7;

pub const MATCH: i8 = 2;
pub const LITERAL: i8 = 3;
pub const PREFIXED: i8 = 4;

pub const DENY: i8 = 2;
pub const ALLOW: i8 = 3;

pub const ALL: i8 = 2;
pub const READ: i8 = 3;
pub const WRITE: i8 = 4;
pub const CREATE: i8 = 5;
pub const DELETE: i8 = 6;
pub const ALTER: i8 = 7;
pub const DESCRIBE: i8 = 8;
pub const CLUSTER_ACTION: i8 = 9;
pub const DESCRIBE_CONFIGS: i8 = 10;
pub const ALTER_CONFIGS: i8 = 11;
pub const CREATE_TOKENS: i8 = 13;
pub const LAST_OPERATION: i8 = 15;

/// The name of the only resource of the type [`CLUSTER`].
pub const CLUSTER_NAME: &str = "kafka-cluster";

/// The names of the operations from [`ALL`] on, as `kafka-acls.sh` takes them.
const OPERATIONS: &str = "All Read Write Create Delete Alter Describe ClusterAction \
    DescribeConfigs AlterConfigs IdempotentWrite CreateTokens DescribeTokens TwoPhaseCommit";

/// The names of the types of resources from [`TOPIC`] on.
const RESOURCE_TYPES: &str = "Topic Group Cluster TransactionalId DelegationToken User";

fn name_in(names: &'static str, first: i8, number: i8) -> &'static str {
    names.split(' ').zip(first..).find(|it| it.1 == number).map_or("Unknown", |it| it.0)
}

pub fn operation_name(operation: i8) -> &'static str {
    name_in(OPERATIONS, ALL, operation)
}

pub(crate) fn resource_type_name(resource_type: i8) -> &'static str {
    name_in(RESOURCE_TYPES, TOPIC, resource_type)
}
