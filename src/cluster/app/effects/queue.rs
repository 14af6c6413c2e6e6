//! The order in which a leader attempts effects. The next leader begins with an empty queue.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::outbox::{EffectId, Outbox};

/// The pause after the first failure.
pub(super) const PAUSE_MIN: Duration = Duration::from_millis(250);

/// New effects and retries take turns, so that neither kind can starve the other.
///
/// Times count from the start of the leadership. The queue has at most one entry for each effect
/// that was pending at its last attempt.
#[derive(Default)]
pub(super) struct Queue {
    /// The newest effect that was taken.
    pub(super) newest: EffectId,
    retries: BTreeSet<(Duration, EffectId)>,
    /// The number of failed attempts, and the reason of the last one.
    failures: BTreeMap<EffectId, (u32, String)>,
    is_turn_of_retry: bool,
}

impl Queue {
    /// Takes the next effect, until it has [failed](Self::failed) or [ended](Self::ended).
    pub(super) fn take<T>(&mut self, outbox: &Outbox<T>, now: Duration) -> Option<EffectId> {
        let new = outbox.after(self.newest);
        let is_retry_due = self.retries.first().is_some_and(|(at, _)| *at <= now);
        if is_retry_due && (self.is_turn_of_retry || new.is_none()) {
            self.is_turn_of_retry = false;
            return self.retries.pop_first().map(|(_, id)| id);
        }
        (self.newest, self.is_turn_of_retry) = (new?, true);
        new
    }

    /// Plans another attempt.
    pub(super) fn failed(&mut self, id: EffectId, reason: String, now: Duration, max: Duration) {
        let count = self.note_failure(id, reason);
        self.retries.insert((now.saturating_add(pause(count, max)), id));
    }

    /// Returns the number of failures so far.
    pub(super) fn note_failure(&mut self, id: EffectId, reason: String) -> u32 {
        let failure = self.failures.entry(id).or_default();
        *failure = (failure.0.saturating_add(1), reason);
        failure.0
    }

    pub(super) fn ended(&mut self, id: EffectId) {
        self.failures.remove(&id);
    }

    pub(super) fn failure(&self, id: EffectId) -> Option<&(u32, String)> {
        self.failures.get(&id)
    }
}

/// The pause after `count` failures. It is at most `max`, and at least [`PAUSE_MIN`].
pub(super) fn pause(count: u32, max: Duration) -> Duration {
    PAUSE_MIN.saturating_mul(2_u32.saturating_pow(count.saturating_sub(1))).min(max).max(PAUSE_MIN)
}

#[cfg(test)]
mod tests {
    use yakt_base::machine::Timestamp;

    use super::*;

    const MAX: Duration = Duration::from_secs(1);

    #[test]
    fn retries_wait_longer_each_time_and_take_turns_with_new_effects() {
        let (mut outbox, mut queue) = (Outbox::default(), Queue::default());
        let [a, b, c, d] = [(); 4].map(|()| outbox.push(Timestamp::ZERO, ()));
        for id in [a, b] {
            assert_eq!(queue.take(&outbox, Duration::ZERO), Some(id));
        }
        for id in [a, b] {
            queue.failed(id, String::new(), Duration::ZERO, MAX);
        }
        let taken = [(); 5].map(|()| queue.take(&outbox, PAUSE_MIN));
        assert_eq!(taken, [Some(a), Some(c), Some(b), Some(d), None]);

        queue.failed(a, String::new(), Duration::ZERO, MAX);
        assert_eq!([1, 2].map(|it| queue.take(&outbox, it * PAUSE_MIN)), [None, Some(a)]);
        assert_eq!([3, u32::MAX].map(|count| pause(count, MAX)), [MAX; 2]);
    }
}
