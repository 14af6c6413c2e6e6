//! An operator who takes over, drains a broker, replaces a disk, and hands back. It needs
//! [`Controllers`](super::Controllers).

use yakt_sim_engine::faults::Schedule;

use super::Actor;
use crate::kafka::takeover::plan;
use crate::participants::Participants;

pub(crate) struct Migrator;

impl Actor for Migrator {
    fn extend(&self, schedule: &mut Schedule, _: Participants) {
        plan::add_round_trip(schedule);
    }
}
