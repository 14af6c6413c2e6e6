//! Sends a reader elsewhere when this node keeps refusing it.
//!
//! From Kafka 4.2 on, a broker stays with its last leader for as long as that one answers. A node
//! without a majority cannot name the next leader, which would fence the broker. After
//! `BROKER_NOT_AVAILABLE`, a broker asks the addresses in its file.

use std::time::Duration;

use crate::kafka::protocol::code;
use crate::kafka::protocol::quorum::Leader;

/// A reader gets Kafka's usual refusals until it has waited this long, enough for an election.
const PATIENCE: Duration = Duration::from_secs(1);

/// The refusals in a row that one connection has got.
#[derive(Default)]
pub(in crate::kafka) struct DeadEnd {
    epoch: i32,
    waited: Duration,
}

impl DeadEnd {
    /// Notes the answer of the controller `own` to a request in `epoch`, and may replace it.
    pub(in crate::kafka) fn review(
        &mut self,
        own: i32,
        epoch: i32,
        wait: Duration,
        (error, leader): (&mut i16, &mut Leader),
    ) {
        let is_useless = *error == code::UNKNOWN_LEADER_EPOCH
            || (*error == code::NOT_LEADER_OR_FOLLOWER && [-1, own].contains(&leader.id));
        if !is_useless || epoch != self.epoch {
            *self = Self { epoch, waited: Duration::ZERO };
        }
        if self.waited >= PATIENCE {
            (*error, *leader) =
                (code::BROKER_NOT_AVAILABLE, Leader { id: -1, epoch: epoch.max(0) });
        } else if is_useless {
            self.waited += wait;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_refusals_without_another_leader_are_replaced() {
        let mut end = DeadEnd::default();
        let mut thrice = |epoch, error, id| {
            [error; 3].map(|mut error| {
                end.review(1, epoch, PATIENCE / 2, (&mut error, &mut Leader { id, epoch: 4 }));
                error
            })
        };
        assert_eq!(thrice(4, 6, -1), [6, 6, 8]);
        assert_eq!(thrice(4, 6, 1), [8; 3]);
        assert_eq!(thrice(4, 6, 2), [6; 3]);
        assert_eq!(thrice(4, 6, 1), [6, 6, 8]);
        assert_eq!(thrice(5, 75, 2), [75, 75, 8]);
        assert_eq!(thrice(5, 0, 1), [0; 3]);
    }
}
