//! Three brokers of the [fleet](super::Fleet) poll for diffs, in place of a watch.

use super::Actor;
use crate::participants::Participants;

pub(crate) struct Pollers;

impl Actor for Pollers {
    fn join(&self, participants: &mut Participants) {
        participants.has_pollers = true;
    }
}
