//! The answers from comparisons that lack other answers.
//!
//! A broker with a small quota answers for only some partitions in each round. The log of an offline
//! partition does not change until the partition or one of its brokers does.
//!
//! Say that a broker answers for 8 of 14 partitions in a round. A plan elects nothing, so the next one
//! asks about the same 14. Unless the 8 complete comparisons are kept too, no round reaches the rest.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use yakt_base::machine::Timestamp;
use yakt_metadata::{BrokerId, LogEnd, PartitionKey, Vacancy};

use super::Comparison;

/// All answers are dropped after this time without a comparison.
const MEMORY: Duration = Duration::from_mins(2);

#[derive(Default)]
struct Answers {
    used: Option<Timestamp>,
    /// The last change of each partition, and its known logs.
    logs: BTreeMap<PartitionKey, (Timestamp, Vec<(BrokerId, LogEnd)>)>,
}

#[derive(Default)]
pub(super) struct KnownLogs(Mutex<Answers>);

impl KnownLogs {
    /// The log of each candidate of `vacancy`, if it is known.
    pub(super) fn of(&self, vacancy: &Vacancy) -> Vec<Option<LogEnd>> {
        let all = self.0.lock();
        let own = all.logs.get(&vacancy.key()).filter(|it| it.0 == vacancy.last_change);
        let end = |id| own?.1.iter().find(|it| it.0 == id).map(|it| it.1);
        vacancy.candidates.iter().copied().map(end).collect()
    }

    pub(super) fn note(&self, now: Timestamp, compared: &[Comparison]) {
        let mut all = self.0.lock();
        if all.used.replace(now).is_some_and(|used| used + MEMORY < now) {
            all.logs.clear();
        }
        let is_cut_short = compared.iter().any(Comparison::is_unread);
        for it in compared {
            let known = it.logs.iter().filter_map(|(id, answer)| Some((*id, answer.clone().ok()?)));
            if is_cut_short || it.is_guess() {
                all.logs.insert(it.vacancy.key(), (it.vacancy.last_change, known.collect()));
            } else {
                all.logs.remove(&it.vacancy.key());
            }
        }
    }
}
