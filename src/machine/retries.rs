//! Questions to the idempotency table, before a retry enters the log.

use std::time::Duration;

use super::caller::Source;
use super::idempotency::Recall;
use super::{Applied, IdempotencyKey, Machine, Outcome, Replicated};

impl<M: Machine> Replicated<M> {
    /// The output that a command from `source` with `key` has had.
    pub(crate) fn remembered_output(
        &self,
        source: Option<&Source>,
        key: &IdempotencyKey,
    ) -> Option<M::Output> {
        let stamp = self.last_stamp;
        let Recall::Known(output) = self.recall_from(stamp, source, key) else { return None };
        Applied { stamp, outcome: Outcome::Output(output) }.output::<M>().ok()?
    }

    /// Whether the table has had room for all keys of the last `time`.
    pub(crate) fn remembers_keys_for(&self, time: Duration) -> bool {
        self.answered.horizon().is_none_or(|oldest| oldest + time < self.last_stamp)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::{IDEMPOTENCY_ENTRIES_MAX, Proposal, Timestamp};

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
        assert!(state.remembers_keys_for(Duration::from_secs(10)));
        for number in 0..=IDEMPOTENCY_ENTRIES_MAX as u64 {
            let now = Timestamp::from_micros(100 * number);
            state.apply(&Proposal::new::<Echo>(now, Some(key(number)), &number)).unwrap();
        }
        assert_eq!([0, 1].map(|it| state.remembered_output(None, &key(it))), [None, Some(1)]);
        assert_eq!(
            [9, 10].map(|it| state.remembers_keys_for(Duration::from_secs(it))),
            [true, false]
        );
    }
}
