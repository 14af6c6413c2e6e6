//! The questions that any node asks the leader's listener for Kafka.
//!
//! Only that listener talks to Kafka's controllers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use yakt_base::codec::{decode_versioned, encode_versioned};
use yakt_cluster::env::Env;
use yakt_cluster::node::{Node, ReadError, ServiceFuture};
use yakt_metadata::{BrokerId, State, Switch};

/// The start of a question. No request of the leader's `Controller` begins so.
const MARK: &[u8] = b"\0migration";

/// The nodes hand back when they have listened this long for a broker that has not arrived.
pub(crate) const ARRIVAL_LIMIT: Duration = Duration::from_secs(15);

const _: () = assert!(SETTLING.as_secs() < ARRIVAL_LIMIT.as_secs(), "a handback needs its checks");

/// Kafka's controllers elect a leader, or find a new one of YAKt, well within this time.
pub(crate) const SETTLING: Duration = Duration::from_secs(10);

/// Begins a line that is no obstacle, in the refusal of a handback that `--stopped` can end.
pub const WARNING_MARK: &str = "warning: ";

/// The fault and the repair of a controller whose log shows this `sign` of another history.
pub(crate) fn foreign_log(sign: &str) -> String {
    format!(
        "its log may begin with records that this cluster never had, as after a format with \
         --standalone ({sign}); stop it, move its folder __cluster_metadata-0 aside, and start it"
    )
}

/// A step that the operator asks for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum MigrationRequest {
    TakeOver,
    HandBack(Vec<BrokerId>),
    Thaw,
    Retire(Vec<BrokerId>),
    ConfirmStopped(Vec<BrokerId>),
}

/// The result of the checks before a step.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Verdict {
    /// Only the leader of a cluster below version 4 answers so. The variant keeps its number.
    Take(Switch),
    /// Each names its repair.
    Obstacles(Vec<String>),
    /// The phase has changed, or the leader is too new to judge.
    Later,
    /// The step, with the dangers that the operator should know.
    Warn(Switch, Vec<String>),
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
    /// They travel beside the report, whose bytes are closed.
    #[serde(skip)]
    pub(crate) details: Details,
}

/// Further observations of the leader. Each text names its repair.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Details {
    /// The signposts that answer, but fetch nothing.
    pub(crate) idle: Vec<BrokerId>,
    /// The unproven voters whose addresses a node has taken.
    pub(crate) dead: BTreeSet<BrokerId>,
    /// The voters whose proof of the seal is overdue.
    pub(crate) unproven: Vec<String>,
    /// The obstacles to the handback that absent brokers call for.
    pub(crate) stranded: Option<String>,
    pub(crate) wrong_addresses: Vec<String>,
    pub(crate) bad_settings: BTreeSet<String>,
    pub(crate) warnings: Vec<String>,
}

#[derive(Serialize, Deserialize)]
enum Question {
    /// Only a node below version 4 asks so. The variant keeps its number.
    Report,
    Verdict(u64, MigrationRequest),
    /// The report, and its details.
    Details,
}

/// The listener for Kafka, as the service knows it.
pub(crate) trait Preflight: Send + Sync {
    fn report(&self, state: &State) -> Report;

    /// Checks `request`, which the phase of `turn` allows.
    fn examine(&self, turn: u64, request: MigrationRequest) -> ServiceFuture<'_, Verdict>;
}

/// The leader's side of the questions: its [`Preflight`], if it has one.
#[derive(Default)]
pub(in crate::service) struct PreflightSlot(OnceLock<Weak<dyn Preflight>>);

fn without_listener() -> String {
    "YAKt's leader has no listener for Kafka; start every node with --kafka".to_owned()
}

impl PreflightSlot {
    pub(super) fn fill(&self, preflight: Weak<dyn Preflight>) {
        self.0.get_or_init(|| preflight);
    }

    fn preflight(&self) -> Option<Arc<dyn Preflight>> {
        self.0.get()?.upgrade()
    }

    /// This node's own observations. `None` outside Kafka mode.
    pub(in crate::service) fn report(&self, state: &State) -> Option<Report> {
        let turn = state.kafka()?.succession.turn;
        let blind = || Report {
            turn,
            age: SETTLING,
            trouble: state.check_control().is_err().then(without_listener),
            ..Report::default()
        };
        Some(self.preflight().map_or_else(blind, |it| it.report(state)))
    }

    /// `None` if `request` is no question about a migration.
    pub(in crate::service) fn answer<'a, E: Env>(
        &'a self,
        node: &'a Node<E, State>,
        request: &[u8],
    ) -> Option<ServiceFuture<'a, Bytes>> {
        let question = decode_versioned(request.strip_prefix(MARK)?).ok()?;
        Some(Box::pin(async move {
            Bytes::from(match (question, self.preflight()) {
                (Question::Report, _) => {
                    encode_versioned(&node.image().and_then(|it| self.report(&it.state)))
                }
                (Question::Details, _) => {
                    let report = node.image().and_then(|it| self.report(&it.state));
                    encode_versioned(&report.as_ref().map(|it| (it, &it.details)))
                }
                (Question::Verdict(turn, request), Some(it)) => {
                    encode_versioned(&it.examine(turn, request).await)
                }
                (Question::Verdict(..), None) => {
                    encode_versioned(&Verdict::Obstacles(vec![without_listener()]))
                }
            })
        }))
    }
}

impl Question {
    fn encoded(&self) -> Bytes {
        [MARK, &encode_versioned(self)].concat().into()
    }
}

/// `None` if no leader answers within `limit`.
pub(super) async fn report<E: Env>(node: &Node<E, State>, limit: Duration) -> Option<Report> {
    let answer = node.ask_leader(Question::Details.encoded(), limit).await.ok()?;
    let (report, details) = decode_versioned::<Option<(Report, Details)>>(&answer).ok()??;
    Some(Report { details, ..report })
}

pub(super) async fn verdict<E: Env>(
    node: &Node<E, State>,
    turn: u64,
    request: MigrationRequest,
    limit: Duration,
) -> Result<Verdict, ReadError> {
    let answer = node.ask_leader(Question::Verdict(turn, request).encoded(), limit).await?;
    decode_versioned(&answer).map_err(|_| ReadError::NoLeader)
}
