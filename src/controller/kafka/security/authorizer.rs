//! The settings of Kafka's `StandardAuthorizer`.

use std::collections::BTreeSet;

/// The settings of the authorizer. Every node needs the same ones.
#[derive(Clone, Debug, Default)]
pub struct Authorizer {
    /// Kafka's `super.users`: principals such as `User:broker-1`, which may do everything.
    pub super_users: BTreeSet<String>,
    /// Kafka's `allow.everyone.if.no.acl.found`.
    pub allows_without_acl: bool,
}
