//! The answers of Kafka's processes about their settings.

use std::collections::BTreeMap;
use std::time::Duration;

use yakt_cluster::node::Term;
use yakt_metadata::{BrokerId, Uuid};

use super::settings::Settings;

/// The settings of a process, or `None` if its authorizer denies them.
pub(in crate::kafka) type Answer = Result<Option<Settings>, String>;

/// A combined node is asked in both roles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::kafka) enum Role {
    Controller,
    Broker,
}

/// One process of Kafka.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::kafka) struct Process {
    pub(in crate::kafka) id: BrokerId,
    pub(in crate::kafka) incarnation: Option<Uuid>,
    pub(in crate::kafka) addrs: Vec<String>,
    pub(in crate::kafka) role: Role,
}

/// The leader's memory for one term and phase. `I` is a monotonic clock's instant.
pub(in crate::kafka) struct Inquiry<I> {
    pub(in crate::kafka) begun: Option<((Term, u64), I)>,
    /// Each with its time, and the pause before a failure is repeated.
    pub(in crate::kafka) answers: BTreeMap<Process, (Answer, I, Duration)>,
    /// The earliest start of the next check.
    pub(in crate::kafka) next_check: Option<I>,
}

impl<I> Default for Inquiry<I> {
    fn default() -> Self {
        Self { begun: None, answers: BTreeMap::new(), next_check: None }
    }
}
