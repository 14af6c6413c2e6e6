//! The questions that any node asks the leader's listener for Kafka.
//!
//! Only that listener talks to Kafka's controllers. Nodes ask only while version 3 is active, so no
//! earlier release gets a question.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join;
use serde::{Deserialize, Serialize};

use crate::codec::{decode_versioned, encode_versioned};
use crate::env::Env;
use crate::kraft::controller::Controller;
use crate::kraft::metadata::{BrokerId, State, Switch};
use crate::kraft::service::jobs;
use crate::kraft::service::plans::Planner;
use crate::node::{LeaderService, Node, ReadError, ServiceFuture};
use crate::raft::Term;

/// The start of a question. No request of the [`Controller`] begins so.
const MARK: &[u8] = b"\0migration";

/// Kafka's controllers elect a leader, or find a new one of YAKt, well within this time.
pub(crate) const SETTLING: Duration = Duration::from_secs(10);

/// A step that the operator asks for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Wish {
    TakeOver,
    HandBack(Vec<BrokerId>),
    Thaw,
    Retire(Vec<BrokerId>),
}

/// The result of the checks before a step.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Verdict {
    Take(Switch),
    /// Each names its repair.
    Obstacles(Vec<String>),
    /// The phase has changed, or the leader is too new to judge.
    Later,
}

/// The leader's observations.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) turn: u64,
    /// The time for which the leader has led in this phase.
    pub(crate) age: Duration,
    pub(crate) lag: Option<u64>,
    pub(crate) behind: Option<Duration>,
    pub(crate) trouble: Option<String>,
    /// The signposts that have answered recently.
    pub(crate) running: Vec<BrokerId>,
    /// The signposts that each broker needs, if its settings are known.
    pub(crate) needs: BTreeMap<BrokerId, Vec<BrokerId>>,
}

#[derive(Serialize, Deserialize)]
enum Question {
    Report,
    Verdict(u64, Wish),
}

/// The listener for Kafka, as the service knows it.
pub(crate) trait Examiner: Send + Sync {
    fn report(&self, state: &State) -> Report;

    /// Checks `wish`, which the phase of `turn` allows.
    fn examine(&self, turn: u64, wish: Wish) -> ServiceFuture<'_, Verdict>;
}

/// The [`Controller`] of a node, and its [`Examiner`] if it has one.
pub(in crate::kraft::service) struct Duties<E: Env> {
    pub(in crate::kraft::service) controller: Controller<E>,
    pub(in crate::kraft::service) planner: Arc<Planner<E>>,
    pub(super) examiner: OnceLock<Weak<dyn Examiner>>,
}

fn without_listener() -> String {
    "YAKt's leader has no listener for Kafka; start every node with --kafka".to_owned()
}

impl<E: Env> Duties<E> {
    pub(in crate::kraft::service) fn new() -> Arc<Self> {
        Arc::new(Self {
            controller: Controller::default(),
            planner: Arc::default(),
            examiner: OnceLock::new(),
        })
    }

    fn examiner(&self) -> Option<Arc<dyn Examiner>> {
        self.examiner.get()?.upgrade()
    }

    /// This node's own observations. `None` if the cluster has never moved.
    pub(in crate::kraft::service) fn report(&self, state: &State) -> Option<Report> {
        let turn = Some(state.kafka()?.succession.turn).filter(|turn| *turn > 0)?;
        let blind = || Report {
            turn,
            age: SETTLING,
            trouble: state.check_control().is_err().then(without_listener),
            ..Report::default()
        };
        Some(self.examiner().map_or_else(blind, |it| it.report(state)))
    }
}

impl<E: Env> LeaderService<E, State> for Duties<E> {
    fn is_panic_fatal(&self) -> bool {
        true
    }

    fn answer<'a>(
        &'a self,
        node: &'a Node<E, State>,
        term: Term,
        request: Bytes,
    ) -> ServiceFuture<'a, Bytes> {
        let Some(question) = request.strip_prefix(MARK).and_then(|it| decode_versioned(it).ok())
        else {
            return self.controller.answer(node, term, request);
        };
        Box::pin(async move {
            Bytes::from(match (question, self.examiner()) {
                (Question::Report, _) => {
                    encode_versioned(&node.image().and_then(|it| self.report(&it.state)))
                }
                (Question::Verdict(turn, wish), Some(it)) => {
                    encode_versioned(&it.examine(turn, wish).await)
                }
                (Question::Verdict(..), None) => {
                    encode_versioned(&Verdict::Obstacles(vec![without_listener()]))
                }
            })
        })
    }

    fn lead<'a>(&'a self, node: &'a Node<E, State>, term: Term) -> ServiceFuture<'a, ()> {
        Box::pin(async move {
            join(self.controller.lead(node, term), jobs::drive::lead(node, term, &self.planner))
                .await;
        })
    }
}

impl Question {
    fn encoded(&self) -> Bytes {
        [MARK, &encode_versioned(self)].concat().into()
    }
}

/// `None` if no leader answers within `limit`.
pub(super) async fn report<E: Env>(node: &Node<E, State>, limit: Duration) -> Option<Report> {
    decode_versioned(&node.ask_leader(Question::Report.encoded(), limit).await.ok()?).ok()?
}

pub(super) async fn verdict<E: Env>(
    node: &Node<E, State>,
    turn: u64,
    wish: Wish,
    limit: Duration,
) -> Result<Verdict, ReadError> {
    let answer = node.ask_leader(Question::Verdict(turn, wish).encoded(), limit).await?;
    decode_versioned(&answer).map_err(|_| ReadError::NoLeader)
}
