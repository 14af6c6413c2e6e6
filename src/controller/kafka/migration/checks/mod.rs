//! The leader's checks before a step of the operator, and its report.
//!
//! A check sends Kafka only reads. It guards the service and the security of the cluster. The log
//! does not depend on it: the election of a takeover proves that no record is lost.
//!
//! | file | job |
//! |---|---|
//! | `takeover`, `handback`, `rivals`, `signposts`, `stopped` | the checks of each step |
//! | `profile` | compares the settings of Kafka's processes with the options of a node |
//! | `findings` | collects the obstacles |

use std::convert::Infallible;
use std::mem::discriminant;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use yakt_base::codec::encode_versioned;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::ServiceFuture;
use yakt_metadata::{KafkaMode, Phase, State, Switch};

use self::findings::{Culprit, Findings};
use self::signposts::{idle_signposts, overdue_proofs};
use super::calls::KafkaQuorum;
use super::gate::ReaderGate;
use super::inquiry::{SettingsInquiry, has_led};
use crate::kafka::access::AccessControl;
use crate::kafka::archive::{Archive, PROFILE_REQUEST};
use crate::kafka::local::LocalController;
use crate::kafka::reach::Reachability;
use crate::kafka::readers::Readers;
use crate::service::preflight::{
    Details, MigrationRequest, Preflight, Report, Verdict, WARNING_MARK,
};

mod findings;
mod handback;
mod profile;
mod rivals;
mod signposts;
mod stopped;
mod takeover;

/// Pause between two looks at a node that starts.
const START_INTERVAL: Duration = Duration::from_millis(20);

/// Delay before a new leader postpones its verdict, because a client asks again immediately.
const LATER_PAUSE: Duration = Duration::from_millis(250);

/// Judges the steps of the operator, and reports on the migration.
pub(super) struct MigrationChecks<E: Env> {
    local: Arc<LocalController<E>>,
    access: AccessControl<E>,
    quorum: KafkaQuorum<E>,
    inquiry: SettingsInquiry<E>,
    readers: Arc<Readers<E>>,
    reach: Arc<Reachability<E>>,
    gate: ReaderGate<E>,
}

impl<E: Env> MigrationChecks<E> {
    pub(super) fn new(
        local: &Arc<LocalController<E>>,
        readers: Arc<Readers<E>>,
        reach: Arc<Reachability<E>>,
        gate: ReaderGate<E>,
    ) -> Self {
        Self {
            local: Arc::clone(local),
            access: AccessControl::new(local),
            quorum: KafkaQuorum::new(local),
            inquiry: SettingsInquiry::new(local),
            readers,
            reach,
            gate,
        }
    }

    pub(super) const fn inquiry(&self) -> &SettingsInquiry<E> {
        &self.inquiry
    }

    /// Answers the questions of the service and of other nodes from now on.
    pub(super) async fn serve(self: &Arc<Self>, archive: &Archive<E>) -> Infallible {
        self.local
            .service()
            .consult(Arc::<Self>::downgrade(self), Arc::<Reachability<E>>::downgrade(&self.reach));
        // The profile depends on the addresses that the node has bound.
        while !self.local.node().is_ready() {
            rt::sleep::<E>(START_INTERVAL).await;
        }
        archive.publish(PROFILE_REQUEST, encode_versioned(&self.profile()).into());
        Box::pin(self.inquiry.keep_inquiring()).await
    }

    async fn check(
        &self,
        state: &State,
        kafka: &KafkaMode,
        request: MigrationRequest,
        found: &mut Findings,
    ) -> Switch {
        match request {
            MigrationRequest::TakeOver if state.phase() == Phase::Leading => {
                self.check_unrivalled(kafka, found).await;
                Switch::Confirm
            }
            MigrationRequest::TakeOver => {
                self.check_takeover(state, kafka, found).await;
                Switch::Stand
            }
            MigrationRequest::HandBack(ids) => {
                let (voters, ()) = join(
                    self.check_handback(state, kafka, &ids, found),
                    self.inquire_brokers(state),
                )
                .await;
                found.warnings.extend(self.dangers_under_kafka(state, &voters));
                found.warnings.extend(self.danger_of_stopped_voters(state));
                // A trial with `--stopped` gets only this refusal, and the operator decides by it.
                if !self.possibly_deaf(state, |_| true).is_empty() {
                    for text in found.warnings.clone() {
                        found.passing(Culprit::Cluster, format!("{WARNING_MARK}{text}"));
                    }
                }
                Switch::Yield { voters, node: self.local.own().node }
            }
            MigrationRequest::Thaw => {
                self.check_unrivalled(kafka, found).await;
                Switch::Thaw
            }
            MigrationRequest::Retire(ids) => {
                self.check_retirement(state, &ids, found).await;
                Switch::Forget(ids)
            }
            MigrationRequest::ConfirmStopped(ids) => {
                self.check_stopped(state, kafka, &ids, found).await;
                Switch::ConfirmStopped(ids)
            }
        }
    }
}

impl<E: Env> Preflight for MigrationChecks<E> {
    fn report(&self, state: &State) -> Report {
        // This comes first, because it also drops the inquiry's answers from an earlier turn.
        let age = self.inquiry.age();
        let needs = self.needs(state);
        let news = self.gate.observed();
        let under_kafka =
            state.kafka().filter(|_| state.phase() == Phase::Shadow && has_led(state));
        let details = Details {
            idle: idle_signposts(state, &news),
            unproven: overdue_proofs(state, &news),
            dead: news.dead,
            stranded: news.stranded,
            wrong_addresses: self.reach.wrong_addresses(),
            bad_settings: self.reach.bad_settings(),
            warnings: under_kafka
                .map(|it| self.dangers_under_kafka(state, &it.succession.voters))
                .unwrap_or_default(),
        };
        Report {
            turn: state.kafka().map_or(0, |it| it.succession.turn),
            age,
            lag: news.high_watermark.map(|it| it.saturating_sub(state.kafka_position().end)),
            behind: news.behind,
            // The work notices the end of its turn a moment later.
            trouble: news.trouble.filter(|_| {
                news.phase.as_ref().map(discriminant) == Some(discriminant(&state.phase()))
            }),
            running: news.running,
            needs,
            details,
        }
    }

    fn examine(&self, turn: u64, request: MigrationRequest) -> ServiceFuture<'_, Verdict> {
        Box::pin(async move {
            let wait = self.inquiry.book_check(LATER_PAUSE);
            rt::sleep::<E>(wait.unwrap_or(LATER_PAUSE)).await;
            if wait.is_none() {
                return Verdict::Later;
            }
            let is_in_turn =
                |state: &State| state.kafka().is_some_and(|it| it.succession.turn == turn);
            let current = || self.local.node().image().filter(|it| is_in_turn(&it.state));
            let (has_settled, mut found) = (self.inquiry.has_settled(), Findings::default());
            let Some(view) = current() else { return Verdict::Later };
            let Some(kafka) = view.state.kafka() else { return Verdict::Later };
            let step = self.check(&view.state, kafka, request, &mut found).await;
            let obstacles = found.lines();
            if obstacles.is_empty() {
                return Verdict::Warn(step, found.warnings);
            }
            if (found.are_lasting || has_settled) && current().is_some() {
                return Verdict::Obstacles(obstacles);
            }
            rt::sleep::<E>(LATER_PAUSE).await;
            Verdict::Later
        })
    }
}
