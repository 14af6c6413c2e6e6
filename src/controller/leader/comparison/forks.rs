//! Finds the disputed partitions whose logs contradict each other.
//!
//! Say that broker 2 has acknowledged the offsets 7 to 26 in epoch 1, and that an import has left it
//! out. Broker 1 then writes offset 7 in epoch 1017, if only to abort a transaction. Its log is the
//! newest, and its election would delete 20 messages. No operator has accepted that loss. So the winner
//! must also have the last batch of every other log: the same epoch at the same offset.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use yakt_cluster::env::{Env, rt};
use yakt_metadata::{BrokerId, LogEnd};

use super::{Comparer, Comparison, Gap, LogQuestion};

impl Comparer {
    /// Notes the replicas whose messages a winner lacks, or has not shown within `patience`.
    pub(super) async fn find_forks<E: Env>(&self, all: &mut [Comparison], patience: Duration) {
        let deadline = rt::now::<E>() + patience;
        for it in all.iter_mut().filter(|it| it.vacancy.is_disputed) {
            it.forks = it.unconfirmed_logs();
        }
        // A request names a partition only once, so each further replica takes another round.
        for round in (0..all.iter().map(|it| it.forks.len()).max().unwrap_or(0)).rev() {
            let left = deadline - rt::now::<E>().min(deadline);
            for place in self.confirm::<E>(all, round, left).await {
                all[place].forks.remove(round);
            }
        }
    }

    /// The places of the comparisons whose winners have the last batch of their fork number `round`.
    async fn confirm<E: Env>(
        &self,
        all: &[Comparison],
        round: usize,
        patience: Duration,
    ) -> Vec<usize> {
        let mut asked = BTreeMap::<BrokerId, (Vec<(usize, LogEnd)>, Vec<LogQuestion<'_>>)>::new();
        for (place, it) in all.iter().enumerate() {
            let Some((winner, (_, end))) = it.leader().zip(it.forks.get(round)) else { continue };
            let (expected, questions) = asked.entry(winner).or_default();
            expected.push((place, *end));
            questions.push(LogQuestion {
                vacancy: &it.vacancy,
                limit: end.offset,
                answer: Err(Gap::Late),
            });
        }
        join_all(asked.iter_mut().map(|(id, it)| self.ask::<E>(*id, &mut it.1, patience))).await;
        let answers = asked
            .into_values()
            .flat_map(|(expected, questions)| expected.into_iter().zip(questions));
        answers
            .filter(|((_, end), it)| it.answer == Ok(*end))
            .map(|((place, _), _)| place)
            .collect()
    }
}
