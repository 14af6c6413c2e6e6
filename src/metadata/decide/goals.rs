//! The rules that a plan shares with its job.

use yakt_base::machine::Timestamp;

use super::Decider;
use crate::{JobGoal, Rejection, State, Uuid};

impl State {
    /// Refuses a goal for which no job could start.
    pub fn check_goal(&self, goal: &JobGoal) -> Result<(), Rejection> {
        Decider { state: self, now: Timestamp::ZERO }.check_goal(goal).map(drop)
    }

    /// Whether a partition with `replicas` replicas refuses `acks=all` while it gets another one. A
    /// broker caps the minimum ISR by the number of replicas, and counts the new ones too.
    pub fn copy_blocks_writes(&self, topic: &Uuid, replicas: usize) -> bool {
        let own = self.topics.number(topic).and_then(|it| self.topic_min_isr(it));
        replicas < own.unwrap_or_else(|| self.default_min_isr())
    }
}
