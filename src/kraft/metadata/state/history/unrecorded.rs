//! The old and new values of the objects that no record describes: jobs, cordons and guard rails.

use std::collections::BTreeSet;
use std::fmt::Display;

use super::Draft;
use crate::kraft::metadata::state::jobs::Jobs;
use crate::kraft::metadata::{GuardRails, JobGoal};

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
            let Some(old) = old else { continue };
            self.compare("maxMoves", Some(old.max_moves), Some(job.max_moves));
            self.compare("replanAfterMs", Some(old.replan_after_ms), Some(job.replan_after_ms));
            if old.state != job.state {
                self.compare("reason", None, job.outlook.reason.as_ref());
            }
        }
        self.note_members("cordoned broker", &before.cordons, &after.cordons);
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
