//! Questions to the idempotency table, before a retry enters the log.

use std::time::Duration;

use super::command::Instruction;
use super::idempotency::Recall;
use super::{
    Applicant, Applied, IDEMPOTENCY_RETENTION, IdempotencyKey, Machine, Outcome, Proposal,
    Replicated, Timestamp,
};

/// The fate of the earlier attempts of a retry.
#[derive(Debug, PartialEq, Eq)]
pub enum EarlierAttempt {
    Answered(Applied),
    /// None was applied so far.
    NotApplied,
    /// The table may have forgotten one.
    Forgotten,
}

impl<M> Replicated<M> {
    /// The remembered outcome of any caller's command with `key`, at the time `now`.
    #[doc(hidden)]
    pub fn recall(&self, now: Timestamp, key: &IdempotencyKey) -> Option<Outcome> {
        let anyone = Applicant { name: None, deletes: false };
        match self.answered.recall_for(now.max(self.last_stamp), anyone, key) {
            Recall::Known(output) => Some(Outcome::Output(output)),
            Recall::Reused => Some(Outcome::KeyReused),
            Recall::Unknown => None,
        }
    }

    /// Whether `proposal` repeats a remembered command. This decodes nothing, so the command may be
    /// that of another [`Applicant`].
    #[doc(hidden)]
    pub fn is_retry(&self, proposal: &Proposal) -> bool {
        let (now, source) = (proposal.clock.max(self.last_stamp), proposal.source());
        proposal.key.as_ref().is_some_and(|key| {
            !matches!(self.recall_from(now, source.as_ref(), key), Recall::Unknown)
                || (source.is_none() && matches!(self.recall(now, key), Some(Outcome::Output(_))))
        })
    }
}

impl<M: Machine> Replicated<M> {
    /// The fate of the attempts of the last `age` to apply the encoded `command` with `key`.
    #[doc(hidden)]
    pub fn earlier_attempt(
        &self,
        command: &[u8],
        key: &IdempotencyKey,
        age: Duration,
    ) -> EarlierAttempt {
        let stamp = self.last_stamp;
        let recalled = Instruction::decode(command).map(|it| self.recall_of(stamp, &it, key));
        if let Ok(Recall::Known(output)) = recalled {
            return EarlierAttempt::Answered(Applied { stamp, outcome: Outcome::Output(output) });
        }
        let had_room = self.answered.horizon().is_none_or(|oldest| oldest + age < stamp);
        if had_room && age < IDEMPOTENCY_RETENTION {
            EarlierAttempt::NotApplied
        } else {
            EarlierAttempt::Forgotten
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::IDEMPOTENCY_ENTRIES_MAX;

    #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
    struct Echo;

    impl Machine for Echo {
        type Command = u64;
        type Output = u64;

        fn apply(&mut self, _: Timestamp, number: &u64) -> u64 {
            *number
        }
    }

    #[test]
    fn a_table_that_has_displaced_a_key_does_not_vouch_for_its_time() {
        let key = |number: u64| IdempotencyKey::new(number.to_string(), 0).unwrap();
        let mut state = Replicated::<Echo>::default();
        let fate = |state: &Replicated<Echo>, number, seconds| {
            let command = Proposal::new::<Echo>(Timestamp::ZERO, None, &number).command.unwrap();
            state.earlier_attempt(&command, &key(number), Duration::from_secs(seconds))
        };
        assert_eq!(fate(&state, 0, 10), EarlierAttempt::NotApplied);
        assert_eq!(fate(&state, 0, 600), EarlierAttempt::Forgotten);
        for number in 0..=IDEMPOTENCY_ENTRIES_MAX as u64 {
            let now = Timestamp::from_micros(100 * number);
            state.apply(&Proposal::new::<Echo>(now, Some(key(number)), &number)).unwrap();
        }
        assert!(matches!(fate(&state, 1, 10), EarlierAttempt::Answered(_)));
        assert_eq!(fate(&state, 0, 9), EarlierAttempt::NotApplied);
        assert_eq!(fate(&state, 0, 10), EarlierAttempt::Forgotten);
    }
}
