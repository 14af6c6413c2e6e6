//! The settings of healing, and the reasons for which it leaves a harm alone.
//!
//! All of this is replicated. So every node can say what the leader would do, and a new leader
//! respects the cancels and the waits of the earlier ones.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use yakt_base::machine::Timestamp;

use super::{Jobs, State};
use crate::{BrokerId, Harm, HealSettings, JobPace, named};

/// A restart for an upgrade, or of a whole machine, is shorter than this.
const AFTER_MS: u32 = 15 * 60_000;

/// In bytes per second. It leaves more than half of a gigabit link to the clients.
const THROTTLE: u64 = 50_000_000;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Healing {
    pub is_on: bool,
    /// Whether a restore has happened since an operator last turned healing on. The lost commands
    /// may have turned it off, marked a broker, or cancelled a job.
    pub(crate) is_suspended: bool,
    pub after_ms: u32,
    /// 0 is no throttle.
    pub throttle: u64,
    pub max_moves: u16,
    pub max_down: Option<u16>,
    pub maintenance: BTreeSet<BrokerId>,
    /// The harms whose jobs an operator has cancelled.
    pub cancelled: BTreeSet<Harm>,
    /// The reason to hold back that the leader has noted last.
    pub hold: Option<String>,
    /// The end of the last hold or maintenance. Every wait counts from then at the earliest.
    pub calm_since: Timestamp,
    pub obstacles: BTreeMap<Harm, String>,
}

impl Default for Healing {
    fn default() -> Self {
        Self {
            is_on: false,
            is_suspended: false,
            after_ms: AFTER_MS,
            throttle: THROTTLE,
            max_moves: JobPace::MAX_MOVES,
            max_down: None,
            maintenance: BTreeSet::new(),
            cancelled: BTreeSet::new(),
            hold: None,
            calm_since: Timestamp::ZERO,
            obstacles: BTreeMap::new(),
        }
    }
}

/// The reason why healing starts no job for a harm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restraint {
    /// This unfinished job has the harm in its goal.
    Job(u64),
    Maintenance,
    Cancelled,
}

impl Healing {
    pub fn after(&self) -> Duration {
        Duration::from_millis(self.after_ms.into())
    }

    pub fn alter(&mut self, change: &HealSettings, now: Timestamp) {
        if let Some(is_on) = change.is_on {
            (self.is_on, self.is_suspended) = (is_on, false);
        }
        if !self.is_on {
            (self.hold, self.obstacles) = Default::default();
        }
        self.after_ms = change.after_ms.unwrap_or(self.after_ms);
        self.throttle = change.throttle.unwrap_or(self.throttle);
        self.max_moves = change.max_moves.unwrap_or(self.max_moves);
        self.max_down = change.max_down.or(self.max_down).filter(|count| *count > 0);
        if !self.maintenance.is_disjoint(&change.end_maintenance) {
            self.calm_since = now;
        }
        self.maintenance =
            &(&self.maintenance - &change.end_maintenance) | &change.begin_maintenance;
        self.cancelled.retain(|_| !change.forgets_cancels);
    }

    /// The reason why healing with these settings must begin no move now. Costs O(brokers).
    ///
    /// Several brokers that are down together most likely share a cause, such as a switch, and will
    /// return with their data. Copies of all their replicas would only overload the others.
    pub fn reason_to_hold(&self, state: &State) -> Option<String> {
        let brokers = || state.brokers().map(|it| &it.fields);
        let down = || brokers().filter(|it| !it.is_active()).map(|it| it.broker_id);
        let is_unsettled = |id| state.is_awaited(id) || state.has_diverged(id);
        let unsettled = || brokers().map(|it| it.broker_id).filter(|id| is_unsettled(*id));
        let down_max =
            self.max_down.map_or((brokers().count().saturating_sub(1) / 4).max(1), usize::from);
        Some(if state.check_arrivals().is_err() {
            "Kafka's controllers have the cluster, or a switch is under way".to_owned()
        } else if self.is_suspended {
            "the cluster was restored or recovered; check it, and run `yakt heal on`".to_owned()
        } else if unsettled().next().is_some() {
            let awaited = named("broker", unsettled());
            format!("the cluster has waited for {awaited} since a restore or an import")
        } else if state.disputes().0 > 0 {
            "partitions wait for a comparison of their logs since an import".to_owned()
        } else if down().count() > down_max {
            format!(
                "{} are down, and --max-down allows {down_max}; start them, or remove those that \
                 are gone",
                named("broker", down())
            )
        } else {
            return None;
        })
    }
}

impl Jobs {
    pub fn restraint(&self, harm: Harm) -> Option<Restraint> {
        let mut unfinished = self.all.iter().filter(|(_, job)| !job.state.has_ended());
        if harm.1.is_some_and(|id| self.healing.maintenance.contains(&id)) {
            Some(Restraint::Maintenance)
        } else if let Some((id, _)) = unfinished.find(|it| it.1.goal.harms().contains(&harm)) {
            Some(Restraint::Job(*id))
        } else {
            self.healing.cancelled.contains(&harm).then_some(Restraint::Cancelled)
        }
    }
}
