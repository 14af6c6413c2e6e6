//! The requests and errors that a sweep must reach. The requests come from the product's table, so a
//! new one is due from its first day.

use yakt_controller::kafka::protocol::{APIS, Api};

/// A sweep of this many seeds must reach every point.
const SEEDS: u64 = 100;

/// The keys of the requests that are always refused: those that change the voters.
const ALWAYS_REFUSED: [i16; 2] = [80, 81];

/// Kafka's error codes, each with the refusals of the model that lead to it.
pub(super) mod error {
    macro_rules! errors {
        ($($name:ident = $code:literal $(, $refusal:literal)*;)*) => {
            $(pub(crate) const $name: i16 = $code;)*

            pub(super) const DUE: &[(i16, &[&str])] = &[$(($name, &[$($refusal),*])),*];
        };
    }

    pub(crate) const NONE: i16 = 0;
    pub(crate) const REQUEST_TIMED_OUT: i16 = 7;
    pub(crate) const BROKER_NOT_AVAILABLE: i16 = 8;

    errors! {
        OFFSET_OUT_OF_RANGE = 1;
        UNKNOWN_TOPIC_OR_PARTITION = 3, "unknown_partition";
        NOT_LEADER_OR_FOLLOWER = 6;
        INVALID_TOPIC = 17, "colliding_topic_name";
        TOPIC_AUTHORIZATION_FAILED = 29;
        GROUP_AUTHORIZATION_FAILED = 30;
        CLUSTER_AUTHORIZATION_FAILED = 31;
        UNSUPPORTED_SASL_MECHANISM = 33;
        ILLEGAL_SASL_STATE = 34;
        UNSUPPORTED_VERSION = 35, "unsupported_version";
        TOPIC_ALREADY_EXISTS = 36, "duplicate_topic";
        INVALID_PARTITIONS = 37, "invalid_partition_count";
        INVALID_REPLICATION_FACTOR = 38, "invalid_replication_factor";
        INVALID_REPLICA_ASSIGNMENT = 39, "invalid_assignment";
        INVALID_CONFIG = 40, "invalid_config";
        NOT_CONTROLLER = 41, "future_epoch";
        INVALID_REQUEST = 42, "duplicate_uuid", "invalid_isr", "not_leader";
        POLICY_VIOLATION = 44, "too_many_partitions", "policy_violation";
        SECURITY_DISABLED = 54;
        SASL_AUTHENTICATION_FAILED = 58;
        DELEGATION_TOKEN_AUTH_DISABLED = 61;
        DELEGATION_TOKEN_NOT_FOUND = 62, "unknown_delegation_token";
        DELEGATION_TOKEN_OWNER_MISMATCH = 63, "not_token_renewer";
        DELEGATION_TOKEN_REQUEST_NOT_ALLOWED = 64;
        DELEGATION_TOKEN_AUTHORIZATION_FAILED = 65;
        DELEGATION_TOKEN_EXPIRED = 66, "expired_delegation_token";
        INVALID_PRINCIPAL_TYPE = 67;
        TOPIC_DELETION_DISABLED = 73, "topic_deletion_disabled";
        FENCED_LEADER_EPOCH = 74, "fenced_leader_epoch";
        UNKNOWN_LEADER_EPOCH = 75;
        STALE_BROKER_EPOCH = 77, "stale_broker_epoch";
        PREFERRED_LEADER_NOT_AVAILABLE = 80, "preferred_leader_unavailable";
        ELIGIBLE_LEADERS_NOT_AVAILABLE = 83, "eligible_leader_unavailable";
        ELECTION_NOT_NEEDED = 84, "election_not_needed";
        NO_REASSIGNMENT_IN_PROGRESS = 85, "no_reassignment";
        THROTTLING_QUOTA_EXCEEDED = 89;
        RESOURCE_NOT_FOUND = 91, "unknown_credential";
        DUPLICATE_RESOURCE = 92;
        UNACCEPTABLE_CREDENTIAL = 93;
        INVALID_UPDATE_VERSION = 95, "lossy_downgrade", "stale_partition_epoch";
        PRINCIPAL_DESERIALIZATION_FAILURE = 97;
        SNAPSHOT_NOT_FOUND = 98;
        POSITION_OUT_OF_RANGE = 99;
        UNKNOWN_TOPIC_ID = 100, "unknown_topic";
        DUPLICATE_BROKER_REGISTRATION = 101, "duplicate_broker";
        BROKER_ID_NOT_REGISTERED = 102, "unknown_broker", "broker_closed";
        INCONSISTENT_CLUSTER_ID = 104;
        INELIGIBLE_REPLICA = 107, "ineligible_replica";
        NEW_LEADER_ELECTED = 108;
        MISMATCHED_ENDPOINT_TYPE = 114;
        UNSUPPORTED_ENDPOINT_TYPE = 115;
        INVALID_REGISTRATION = 119, "invalid_registration";
        CONTROLLER_ID_NOT_REGISTERED = 136, "unknown_controller";
    }

    pub(crate) fn of(refusal: &str) -> i16 {
        DUE.iter().find(|it| it.1.contains(&refusal)).map_or(i16::MIN, |it| it.0)
    }

    /// Whether `code` says nothing about the request itself.
    pub(crate) const fn is_transient(code: i16) -> bool {
        matches!(code, NOT_CONTROLLER | REQUEST_TIMED_OUT)
    }
}

fn point(api: &Api, what: &str) -> String {
    format!("Kafka's {} {what}", api.name)
}

fn of_version(api: &Api, version: i16) -> String {
    point(api, &format!("in version {version}"))
}

fn of_error(code: i16) -> String {
    format!("Kafka's error {code}")
}

pub(super) fn of_route(api: &Api, is_forwarded: bool) -> String {
    point(api, if is_forwarded { "in an envelope" } else { "without an envelope" })
}

/// The points of an answer with these error `codes`.
pub(super) fn reached(api: &Api, version: i16, is_forwarded: bool, codes: &[i16]) -> Vec<String> {
    let mut points: Vec<_> = codes.iter().copied().filter(|it| *it != 0).map(of_error).collect();
    if !codes.iter().copied().any(error::is_transient) {
        let outcome = point(api, if points.is_empty() { "succeeds" } else { "is refused" });
        points.extend([outcome, of_version(api, version), of_route(api, is_forwarded)]);
    }
    points
}

pub(crate) fn due(seeds: u64) -> Vec<String> {
    let mut points: Vec<_> = error::DUE.iter().map(|it| of_error(it.0)).collect();
    for api in APIS {
        points.extend(api.versions.clone().map(|version| of_version(api, version)));
        points.extend([of_route(api, false), of_route(api, true), point(api, "is refused")]);
        points.extend((!ALWAYS_REFUSED.contains(&api.key)).then(|| point(api, "succeeds")));
    }
    if seeds < SEEDS { vec![] } else { points }
}
