//! The elections with a possible loss that the controller holds by itself in Kafka mode.

use std::collections::BTreeMap;
use std::time::Duration;

use yakt_base::machine::Timestamp;
use yakt_base::probe::sometimes;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::{Consistency, Node, Term};
use yakt_cluster::quiet::Quiet;
use yakt_metadata::{
    ChosenLeader, ChosenLeaders, Command, ElectionCause, ElectionRule, Mandate, PartitionKey,
    State, Vacancy,
};

use super::{Comparer, Comparison, FIRST_BEAT_LIMIT, STALL_LIMIT, START_LIMIT};
use crate::api::ELECTIONS_MAX;
use crate::leader::CHANGE_LIMIT;

/// Longest wait for the answers of one round.
const PATIENCE: Duration = Duration::from_secs(3);

/// Longest wait of one partition, even if a broker keeps starting anew.
const WAIT_LIMIT: Duration = START_LIMIT.saturating_mul(2);

/// Pause before a partition that waits is compared again.
const WAITING_PAUSE: Duration = Duration::from_millis(500);

/// Pause before brokers are asked again for answers without which no replica may lead.
const FAILURE_PAUSE: Duration = Duration::from_secs(2);

/// Pause before logs that contradict each other are compared again.
const FORK_PAUSE: Duration = Duration::from_secs(10);

/// The last attempt for a partition that is still offline.
struct Attempt<I> {
    /// The time of the first attempt under the present mandate.
    begun: I,
    /// The mandate, and the last change of the partition or of its brokers.
    basis: (Option<Mandate>, Timestamp),
    /// The time of the next attempt. `None` if only another basis can give another result.
    due: Option<I>,
}

/// The memory of one leader.
pub(in crate::leader) struct AutomaticElections<'a, E: Env> {
    node: &'a Node<E, State>,
    term: Term,
    comparer: &'a Comparer,
    elected: rt::Instant<E>,
    attempts: BTreeMap<PartitionKey, Attempt<rt::Instant<E>>>,
    failures: Quiet<rt::Instant<E>>,
}

impl<'a, E: Env> AutomaticElections<'a, E> {
    pub(in crate::leader) fn new(
        node: &'a Node<E, State>,
        term: Term,
        comparer: &'a Comparer,
    ) -> Self {
        Self {
            node,
            term,
            comparer,
            elected: rt::now::<E>(),
            attempts: BTreeMap::new(),
            failures: Quiet::default(),
        }
    }

    /// Tries each election that `state` calls for. Returns whether only a change of the metadata can
    /// lead to further ones.
    pub(in crate::leader) async fn hold(&mut self, state: &State) -> bool {
        let mut earlier = std::mem::take(&mut self.attempts);
        let (mut round, mut is_done) = (Vec::new(), true);
        for (examined, key) in (1_usize..).zip(Vacancy::unclean_candidates(state)) {
            if examined.is_multiple_of(ELECTIONS_MAX) {
                rt::yield_now().await;
            }
            let Some(it) = key.and_then(|(topic, id)| Vacancy::of(state, &topic, id)) else {
                continue;
            };
            let (now, basis) = (rt::now::<E>(), (it.mandate, it.last_change));
            let known = earlier.remove(&it.key()).filter(|known| known.basis.0 == basis.0);
            let begun = known.as_ref().map_or(now, |known| known.begun);
            let due =
                known.filter(|known| known.basis == basis).map_or(Some(now), |known| known.due);
            self.attempts.insert(it.key(), Attempt { begun, basis, due });
            is_done &= due.is_none();
            round.extend(due.filter(|due| *due <= now).map(|_| it.key()));
            if round.len() == ELECTIONS_MAX {
                self.hold_round(&std::mem::take(&mut round)).await;
            }
        }
        self.hold_round(&round).await;
        is_done
    }

    /// The next search repeats a round that has failed.
    async fn hold_round(&mut self, keys: &[PartitionKey]) -> Option<()> {
        keys.first()?;
        let view = self.node.read_with_time(Consistency::Linearizable, CHANGE_LIMIT).await.ok()?;
        let vacancies =
            keys.iter().filter_map(|(topic, id)| Vacancy::of(&view.state, topic, *id)).collect();
        let compared =
            self.comparer.compare(self.node, &view.state, vacancies, PATIENCE).await.ok()?;
        let (asked, rule) = (view.state.last_stamp(), view.state.election_rule());
        drop(view);
        let choices: Vec<_> = compared.iter().filter_map(|it| self.choose(it, rule)).collect();
        let name =
            |it: &Comparison| format!("{}-{}", it.vacancy.topic.fields.name, it.vacancy.key().1);
        if let Some(it) = compared.iter().find(|it| it.is_guess() && it.starting.is_none())
            && let Some(omitted_lines) = self.failures.note(rt::now::<E>())
        {
            tracing::warn!(
                omitted_lines,
                partition = name(it),
                reason = it.answers(),
                "cannot compare the logs of replicas"
            );
        }
        if let Some(it) = compared.iter().find(|it| !it.forks.is_empty()) {
            tracing::warn!(
                partition = name(it),
                reason = it.answers(),
                "only an operator can choose between these logs"
            );
        }
        let partitions = Some(choices.len()).filter(|count| *count > 0)?;
        let change = Command::InstallLeaders(ChosenLeaders {
            cause: ElectionCause::Automatic,
            asked,
            choices,
        });
        self.node.propose_in(self.term, &change.into(), CHANGE_LIMIT).await.ok()?.ok()?;
        tracing::info!(partitions, "elected leaders after a comparison of logs");
        Some(())
    }

    /// The choice for one partition, if its mandate allows one now. Plans the next attempt.
    fn choose(&mut self, it: &Comparison, rule: ElectionRule) -> Option<ChosenLeader> {
        let (now, attempt) = (rt::now::<E>(), self.attempts.get_mut(&it.vacancy.key())?);
        let (mandate, leader) = (it.vacancy.mandate?, it.leader()?);
        // A new leader does not know yet which fenced brokers are starting.
        let is_early = now - self.elected < FIRST_BEAT_LIMIT && !it.vacancy.absent.is_empty();
        let waits = (it.starting.is_some() || is_early) && now - attempt.begun < WAIT_LIMIT;
        sometimes!("an election waits for a starting replica", waits);
        let choice = it.naming(leader);
        let regains = choice.is_proven && it.vacancy.claimants.contains(&leader);
        let asks_again = rule == ElectionRule::Safe && now - attempt.begun < STALL_LIMIT;
        attempt.due = match mandate {
            _ if waits || it.is_unread() => Some(now + WAITING_PAUSE),
            Mandate::Crash | Mandate::LostClaim | Mandate::Dispute if it.is_guess() => {
                sometimes!("an election waits for a replica that does not answer", true);
                Some(now + FAILURE_PAUSE)
            }
            Mandate::AcceptedLoss if it.is_guess() && asks_again => Some(now + WAITING_PAUSE),
            Mandate::Dispute if !it.forks.is_empty() => Some(now + FORK_PAUSE),
            Mandate::LostClaim if !regains => None,
            _ => return Some(choice),
        };
        None
    }
}
