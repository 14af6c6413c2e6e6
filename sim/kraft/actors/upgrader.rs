//! The nodes begin with the previous release. An operator raises the levels of Kafka's features
//! after the upgrade.

use yakt_sim_engine::faults::Schedule;

use super::Actor;
use crate::kafka::plan;
use crate::participants::Participants;

pub(crate) struct Upgrader;

impl Actor for Upgrader {
    fn join(&self, participants: &mut Participants) {
        participants.has_upgrader = true;
    }

    fn extend(&self, schedule: &mut Schedule, _: Participants) {
        plan::add_levels(schedule);
    }
}
