//! Disks of Kafka's brokers that fill up, and an operator who lets the leader heal them. It needs
//! [`Jobs`](super::Jobs).

use yakt_sim_engine::faults::Schedule;

use super::Actor;
use crate::participants::Participants;
use crate::{jobs, kafka};

pub(crate) struct Healer;

impl Actor for Healer {
    fn join(&self, participants: &mut Participants) {
        participants.has_healer = true;
    }

    fn extend(&self, schedule: &mut Schedule, _: Participants) {
        kafka::plan::add_disks(schedule);
        jobs::extend_for_healing(schedule);
    }
}
