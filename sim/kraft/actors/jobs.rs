//! An operator who starts, steers and disturbs jobs. It needs either kind of brokers.

use std::sync::Arc;

use yakt_sim_engine::faults::Schedule;

use super::{Actor, NewClient, Part};
use crate::fleet::Fleet;
use crate::jobs;
use crate::participants::Participants;

pub(crate) struct Jobs;

impl Actor for Jobs {
    fn extend(&self, schedule: &mut Schedule, _: Participants) {
        jobs::extend(schedule);
    }

    fn part(&self, client: &mut NewClient<'_>) -> Option<Part> {
        let brokers: Arc<dyn jobs::Brokers> = if client.others.has_kafka() {
            client.broker_driver()
        } else {
            client.cluster.attached::<Fleet>()
        };
        let session = Box::new(jobs::Operator::new(client.http(), brokers));
        Some(Part { keys: &["job", "kill-mover"], session })
    }

    fn points_due(&self, seeds: u64, others: Participants) -> Vec<String> {
        if others.has_upgrader || others.has_healer || others.has_controllers {
            return Vec::new();
        }
        jobs::points_due(seeds)
    }
}
