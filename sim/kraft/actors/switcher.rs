//! An operator who changes the quorum every few seconds, and faults that wait for those moments.
//! It needs [`Controllers`](super::Controllers).

use yakt_sim_engine::faults::Schedule;

use super::Actor;
use crate::kafka::takeover::plan;
use crate::participants::Participants;

pub(crate) struct Switcher;

impl Actor for Switcher {
    fn join(&self, participants: &mut Participants) {
        participants.has_switcher = true;
    }

    fn extend(&self, schedule: &mut Schedule, _: Participants) {
        plan::add_switches(schedule);
    }
}
