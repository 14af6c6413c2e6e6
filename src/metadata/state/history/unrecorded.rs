//! The old and new values of the objects that no record describes: jobs, cordons, healing and guard
//! rails.

use std::collections::BTreeSet;
use std::fmt::Display;

use super::Draft;
use crate::state::jobs::Jobs;
use crate::{GuardRails, Harm, Healing, JobGoal, JobScope};

fn name_of((scope, broker): &Harm) -> String {
    broker.map_or_else(|| scope.as_str().to_owned(), |id| format!("{} {id}", scope.as_str()))
}

impl Draft {
    pub(super) fn note_guard_rails(&mut self, before: &GuardRails, after: &GuardRails) {
        self.compare(
            "minReplicationFactor",
            before.min_replication_factor,
            after.min_replication_factor,
        );
        self.compare("maxPartitions", before.max_partitions, after.max_partitions);
        self.note_members("protected topic", &before.protected_topics, &after.protected_topics);
    }

    pub(super) fn note_jobs(&mut self, before: &Jobs, after: &Jobs) {
        for (id, job) in &after.all {
            let old = before.all.get(id);
            self.compare(
                format_args!("job {id}"),
                old.map(|it| it.state.as_str()),
                Some(job.state.as_str()),
            );
            self.compare("throttle", old.and_then(|it| it.throttle), job.throttle);
            if let (None, JobGoal::Replicate { factor, .. }) = (old, &job.goal) {
                self.compare("wanted replicas", None, Some(factor));
            }
            let Some(old) = old else {
                self.compare("scope", None, job.goal.scope().map(JobScope::as_str));
                self.compare("reason", None, job.cause.as_ref());
                continue;
            };
            self.compare("maxMoves", Some(old.max_moves), Some(job.max_moves));
            self.compare("replanAfterMs", Some(old.replan_after_ms), Some(job.replan_after_ms));
            if old.state != job.state {
                self.compare("reason", None, job.outlook.reason.as_ref());
                let crowded = Some(job.outlook.fewer_racks).filter(|count| *count > 0);
                self.compare("moves into fewer racks", None, crowded);
            }
        }
        self.note_members("cordoned broker", &before.cordons, &after.cordons);
        self.note_healing(&before.healing, &after.healing);
    }

    fn note_healing(&mut self, before: &Healing, after: &Healing) {
        let state = |it: &Healing| match (it.is_on, it.is_suspended) {
            (false, _) => Some("off"),
            (true, false) => Some("on"),
            (true, true) => Some("suspended"),
        };
        self.compare("healing", state(before), state(after));
        self.compare("healing afterMs", Some(before.after_ms), Some(after.after_ms));
        self.compare("healing throttle", Some(before.throttle), Some(after.throttle));
        self.compare("healing maxMoves", Some(before.max_moves), Some(after.max_moves));
        self.compare("healing maxDown", before.max_down, after.max_down);
        self.note_members("broker in maintenance", &before.maintenance, &after.maintenance);
        self.compare("healing holds back", before.hold.as_ref(), after.hold.as_ref());
        let cancelled = |it: &Healing| it.cancelled.iter().map(name_of).collect();
        self.note_members::<String>("not to be healed", &cancelled(before), &cancelled(after));
        for harm in before.obstacles.keys().chain(after.obstacles.keys()).collect::<BTreeSet<_>>() {
            let name = format!("cannot heal {}", name_of(harm));
            self.compare(name, before.obstacles.get(harm), after.obstacles.get(harm));
        }
    }

    fn note_members<T: Display + Ord>(
        &mut self,
        name: &str,
        before: &BTreeSet<T>,
        after: &BTreeSet<T>,
    ) {
        for member in before.symmetric_difference(after) {
            self.compare(name, before.get(member), after.get(member));
        }
    }
}
