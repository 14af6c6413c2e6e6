//! An operator who loses all nodes, and restores a backup or imports the brokers' folders. These
//! steps are part of the stories of [`BrokerFaults`](super::BrokerFaults).

use super::Actor;
use crate::participants::Participants;

pub(crate) struct Rescuer;

impl Actor for Rescuer {
    fn join(&self, participants: &mut Participants) {
        participants.has_rescuer = true;
    }
}
