//! Compares the logs of replicas, before an election that may lose messages.
//!
//! Followers cut their logs to their leader's. Say that broker 1 has died as leader of epoch 0 with 100
//! unacknowledged messages, and that broker 3 has acknowledged 10 others in epoch 1. The longer log
//! would destroy those 10. So the highest epoch of a last batch wins, and then the highest offset.
//!
//! | file | job |
//! |---|---|
//! | `mod` | asks the brokers, and finds those for which an election should wait |
//! | `choice` | chooses the leader from the answers |
//! | `forks` | finds the logs of two histories that contradict each other |
//! | `known`, `misses` | remember the answers, and the brokers that have not answered |
//! | `automatic` | the controller's own elections |

use std::collections::BTreeMap;
use std::sync::{OnceLock, Weak};
use std::time::Duration;

use futures_util::future::join_all;

pub(super) use self::automatic::AutomaticElections;
pub(crate) use self::choice::Comparison;
use yakt_base::machine::{Replicated, Timestamp};
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::{Node, ReadError, ServiceFuture};
use yakt_metadata::{BrokerId, BrokerStatus, ElectionRule, LogEnd, State, Vacancy};

use self::known::KnownLogs;
use self::misses::Misses;

mod automatic;
mod choice;
mod forks;
mod known;
mod misses;

/// Longest wait for a broker that recovers its logs, or that is slow to answer.
const START_LIMIT: Duration = Duration::from_secs(30);

/// The time in which an unfenced broker opens its port, and names the directories of its replicas.
pub(crate) const OPENING_LIMIT: Duration = Duration::from_secs(10);

/// A running broker that does not answer is asked for this long, before an election may guess.
const STALL_LIMIT: Duration = Duration::from_secs(30);

/// A broker that has registered sends its first heartbeat within this time.
const FIRST_BEAT_LIMIT: Duration = Duration::from_secs(3);

/// The pauses before a broker is asked again for its missing logs.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_millis(400)];

/// The reason why the end of a log is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Gap {
    /// The broker has not answered in time, or has not heard of the partition's last change.
    Late,
    /// The broker has spent the time on other logs.
    Unread,
    /// A sentence for the operator.
    Failed(String),
}

/// The question for one log of a broker, and its answer so far.
pub(crate) struct LogQuestion<'a> {
    pub(crate) vacancy: &'a Vacancy,
    /// The answer ignores the messages from this offset on.
    pub(crate) limit: u64,
    pub(crate) answer: Result<LogEnd, Gap>,
}

/// The way to the logs of Kafka's brokers.
pub(crate) trait LogReader: Send + Sync {
    /// Answers the open `questions` in place, so that a cancelled call keeps its progress.
    fn read_ends<'a>(
        &'a self,
        broker: BrokerId,
        questions: &'a mut [LogQuestion<'_>],
    ) -> ServiceFuture<'a, Result<(), String>>;
}

/// Compares logs for one node.
#[derive(Default)]
pub(crate) struct Comparer {
    reader: OnceLock<Weak<dyn LogReader>>,
    known: KnownLogs,
    misses: Misses,
}

impl Comparer {
    pub(crate) fn read_by(&self, reader: Weak<dyn LogReader>) {
        self.reader.get_or_init(|| reader);
    }

    /// Asks the candidates of the `vacancies` of `state`, for at most `patience`. Disputed partitions
    /// may take half as long again.
    pub(crate) async fn compare<E: Env>(
        &self,
        node: &Node<E, State>,
        state: &Replicated<State>,
        vacancies: Vec<Vacancy>,
        patience: Duration,
    ) -> Result<Vec<Comparison>, ReadError> {
        if state.kafka().is_none() || vacancies.iter().all(|it| it.candidates.is_empty()) {
            return Ok(vacancies.into_iter().map(Comparison::unasked).collect());
        }
        let mut questions = BTreeMap::<_, Vec<_>>::new();
        let known: Vec<_> = vacancies.iter().map(|it| self.known.of(it)).collect();
        for (vacancy, known) in vacancies.iter().zip(&known) {
            for (id, _) in vacancy.candidates.iter().zip(known).filter(|it| it.1.is_none()) {
                questions.entry(*id).or_default().push(LogQuestion {
                    vacancy,
                    limit: u64::MAX,
                    answer: Err(Gap::Late),
                });
            }
        }
        self.misses.forget_old(state);
        join_all(questions.iter_mut().map(|(id, all)| self.ask::<E>(*id, all, patience))).await;
        for (id, all) in &questions {
            self.misses.note(*id, state.last_stamp(), all.iter().any(|it| it.answer.is_err()));
        }
        let silences = super::silences(node, patience).await?;
        let mut answers: BTreeMap<_, _> =
            questions.into_iter().map(|(id, all)| (id, all.into_iter())).collect();
        let compared = vacancies.iter().zip(known).map(|(vacancy, known)| {
            let logs = vacancy.candidates.iter().zip(known).filter_map(|(id, known)| {
                Some((*id, known.map(Ok).or_else(|| Some(answers.get_mut(id)?.next()?.answer))?))
            });
            let mut it =
                Comparison { logs: logs.collect(), ..Comparison::unasked(vacancy.clone()) };
            it.starting = starting_replica(state, &silences, &self.misses, &it);
            it
        });
        let mut compared: Vec<_> = compared.collect();
        self.known.note(state.last_stamp(), &compared);
        self.find_forks::<E>(&mut compared, patience / 2).await;
        Ok(compared)
    }

    async fn ask<E: Env>(
        &self,
        broker: BrokerId,
        questions: &mut [LogQuestion<'_>],
        patience: Duration,
    ) {
        let asking = async {
            let reader = self
                .reader
                .get()
                .and_then(Weak::upgrade)
                .ok_or("the asking node runs without --kafka")?;
            let mut result = reader.read_ends(broker, questions).await;
            for pause in RETRY_PAUSES {
                // Otherwise a broker that cannot be asked would delay every round of a large outage.
                let fails_again = result.is_err() && self.misses.since(broker).is_some();
                if !fails_again && questions.iter().any(|it| it.answer == Err(Gap::Late)) {
                    rt::sleep::<E>(pause).await;
                    result = reader.read_ends(broker, questions).await;
                }
            }
            result
        };
        let gap = match rt::timeout::<E, _>(patience, asking).await {
            Some(Err(reason)) => Gap::Failed(reason),
            None if questions.iter().any(|it| it.answer.is_ok()) => Gap::Unread,
            _ => return,
        };
        for question in questions.iter_mut().filter(|it| it.answer == Err(Gap::Late)) {
            question.answer = Err(gap.clone());
        }
    }
}

/// A replica that will probably answer soon. Each wait counts from a fixed cluster time, so repeated
/// requests do not prolong it.
fn starting_replica(
    state: &Replicated<State>,
    silences: &BTreeMap<BrokerId, Duration>,
    misses: &Misses,
    it: &Comparison,
) -> Option<BrokerId> {
    let is_within = |since: Timestamp, limit: Duration| state.last_stamp() < since + limit;
    let is_starting = |id: &BrokerId| {
        let Some(broker) = state.broker(&(*id).into()).filter(|_| !state.has_diverged(*id)) else {
            return false;
        };
        let own = &broker.fields;
        let is_fenced = own.broker_status == BrokerStatus::Fenced && !own.in_controlled_shutdown;
        let limit = match silences.get(id).zip(own.session_timeout_ms) {
            _ if own.is_active() => OPENING_LIMIT,
            Some((silence, timeout)) if is_fenced && *silence < timeout.get() => START_LIMIT,
            None if is_fenced => FIRST_BEAT_LIMIT,
            _ => Duration::ZERO,
        };
        is_within(broker.timestamp, limit)
    };
    let is_stalling =
        |id: &BrokerId| misses.since(*id).is_some_and(|since| is_within(since, STALL_LIMIT));
    // Further questions are of no use to a broker that is known to refuse them.
    let may_relent = |id: &BrokerId| {
        state.election_rule() == ElectionRule::Safe
            && state.log_access(*id).is_none_or(|it| it.is_ok())
    };
    let slow = it.logs.iter().find(|(id, answer)| match answer {
        // A sole candidate wins with any log.
        _ if it.logs.len() == 1 => false,
        Ok(_) => false,
        Err(Gap::Unread) => true,
        Err(Gap::Late) => {
            is_starting(id) || is_within(it.vacancy.row.stamp(), START_LIMIT) || is_stalling(id)
        }
        Err(Gap::Failed(_)) => is_starting(id) || (may_relent(id) && is_stalling(id)),
    });
    it.vacancy.absent.iter().copied().find(is_starting).or(slow.map(|(id, _)| *id))
}
