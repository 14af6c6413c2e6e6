//! The operator's steps between Kafka's controllers and YAKt.
//!
//! The leader checks a step, and the asked node proposes it for the turn that was checked. The
//! leader then completes the switch by itself. A step that is under way, or done, succeeds again
//! without a change.

use std::sync::Weak;
use std::time::Duration;

use yakt_base::machine::{self, Applied, Replicated};
use yakt_cluster::env::Env;
use yakt_cluster::node::{Consistency, ProposeError, ReadError};
use yakt_metadata::{
    BrokerId, Command, Incarnation, KafkaMode, KafkaVoter, Phase, Rejection, RejectionCode, State,
    Switch,
};

use self::preflight::{MigrationRequest, Preflight, Report, Verdict};
use super::deadline::Deadline;
use super::{Service, ServiceError, View, WriteOptions};
use crate::api::{ExportedController, KafkaMigration};
use crate::leader::FencingGuard;

mod advice;
pub mod preflight;
pub(super) mod problems;
pub(super) mod status;

/// Largest number of controllers in a request.
const CONTROLLERS_MAX: usize = 64;

/// Longest wait of a stale read for the leader's report. It must also work without a leader.
const STALE_LIMIT: Duration = Duration::from_millis(500);

type Outcome = Result<KafkaMigration, ServiceError>;

fn mode(state: &State) -> Result<&KafkaMode, Rejection> {
    let off =
        "Kafka mode is off; to follow Kafka's controllers, start new nodes with --kafka-shadow";
    state.kafka().ok_or_else(|| Rejection::new(RejectionCode::KafkaModeOff, off))
}

fn obstacle(text: impl Into<String>) -> Rejection {
    Rejection::new(RejectionCode::HarmsKafka, text)
}

fn check_ids(field: &str, ids: &[BrokerId], min: usize) -> Result<(), ServiceError> {
    if !(min..=CONTROLLERS_MAX).contains(&ids.len())
        || (1..ids.len()).any(|n| ids[..n].contains(&ids[n]))
    {
        let text = format!("{field}: expected 1 to {CONTROLLERS_MAX} different ids");
        return Err(ServiceError::Invalid(text));
    }
    Ok(())
}

/// Whether an earlier attempt with this key has taken its step. The checks of a later phase must not
/// refuse its retry.
fn is_repeated(state: &Replicated<State>, options: &WriteOptions) -> Result<bool, ProposeError> {
    let key = options.idempotency.as_ref().filter(|_| !options.validate_only);
    let stamp = state.last_stamp();
    match key.and_then(|key| state.recall(stamp, key)) {
        None => Ok(false),
        Some(machine::Outcome::KeyReused) => Err(ProposeError::KeyReused),
        Some(outcome) => {
            Ok(matches!(Applied { stamp, outcome }.output::<State>(), Ok(Some(Ok(_)))))
        }
    }
}

/// Whether `request` needs no further step. Fails if the phase does not allow it.
fn is_granted(state: &State, request: &MigrationRequest) -> Result<bool, Rejection> {
    let kafka = mode(state)?;
    let own = &kafka.succession;
    let is_voter = |id: &BrokerId| own.voters.iter().any(|it| it.id == *id);
    match (request, own.phase) {
        (MigrationRequest::TakeOver, Phase::Leading) if !own.has_inherited => Err(obstacle(
            "this cluster has never been a shadow; start new nodes with --kafka-shadow",
        )),
        (MigrationRequest::TakeOver, Phase::Leading) => Ok(!own.is_muted),
        (MigrationRequest::HandBack(_), Phase::Leading) if own.is_muted => {
            Err(obstacle("this cluster was restored; confirm it with `yakt kafka takeover` first"))
        }
        (MigrationRequest::HandBack(ids), Phase::Returning(_) | Phase::Shadow)
            if ids.is_empty() || (ids.len() == own.voters.len() && ids.iter().all(is_voter)) =>
        {
            Ok(true)
        }
        (MigrationRequest::TakeOver, Phase::Standing | Phase::Sealing(_))
        | (MigrationRequest::Thaw, Phase::Leading) => Ok(true),
        (MigrationRequest::TakeOver, Phase::Shadow)
        | (MigrationRequest::Thaw, Phase::Frozen(_)) => Ok(false),
        (MigrationRequest::Retire(ids), Phase::Leading) => state.check_arrivals().map(|()| {
            !ids.iter().any(is_voter)
                && kafka.registered_controllers().all(|it| !ids.contains(&it.id))
        }),
        _ => state.check_control().map(|()| false),
    }
}

impl<E: Env> Service<E> {
    /// Begins a takeover, or confirms a restored cluster.
    ///
    /// # Errors
    ///
    /// [`RejectionCode::HarmsKafka`] with one obstacle per line. See also [`ServiceError`].
    pub(crate) async fn take_over_kafka(&self, options: WriteOptions) -> Outcome {
        self.grant(MigrationRequest::TakeOver, options).await
    }

    /// Begins a handback to `controllers`. Without any, all that observe YAKt become voters.
    pub(crate) async fn hand_back_kafka(
        &self,
        controllers: Vec<BrokerId>,
        options: WriteOptions,
    ) -> Outcome {
        check_ids("controllers", &controllers, 0)?;
        self.grant(MigrationRequest::HandBack(controllers), options).await
    }

    /// Lifts the freeze, unless the export is seen in use.
    pub(crate) async fn thaw_kafka(&self, options: WriteOptions) -> Outcome {
        self.grant(MigrationRequest::Thaw, options).await
    }

    /// Stops telling `controllers` who leads, and drops their registrations.
    pub(crate) async fn retire_signposts(
        &self,
        controllers: Vec<BrokerId>,
        options: WriteOptions,
    ) -> Outcome {
        check_ids("controllers", &controllers, 1)?;
        self.grant(MigrationRequest::Retire(controllers), options).await
    }

    /// Takes the operator's word that the processes of these controllers and brokers have ended. The
    /// takeover then waits for none of them. Refuses if the leader finds one of them running.
    pub(crate) async fn confirm_stopped(
        &self,
        ids: Vec<BrokerId>,
        options: WriteOptions,
    ) -> Outcome {
        check_ids("ids", &ids, 1)?;
        let deadline = Deadline::from_now();
        let state = &self.read_for_switch(&options).await?.state;
        if is_repeated(state, &options)? {
            return self.take(state, None, options, &deadline).await;
        }
        let own = &mode(state)?.succession;
        let is_known = |id: &BrokerId| {
            own.voters.iter().any(|it| it.id == *id)
                || own.takeover.proofs.contains_key(id)
                || state.broker(&(*id).into()).is_some()
        };
        if let Some(id) = ids.iter().find(|id| !is_known(id)) {
            return Err(obstacle(format!(
                "{id} is the id of neither a voter of Kafka nor a broker"
            ))
            .into());
        }
        let open: Vec<_> =
            state.unproven_voters().into_iter().chain(state.unarrived_brokers()).collect();
        // A shadow stores no confirmation. But a false one must fail before the takeover begins.
        let is_coming =
            |id: BrokerId| own.phase == Phase::Shadow && state.broker(&id.into()).is_some();
        let mut doubtful = ids.clone();
        doubtful.retain(|id| open.contains(id) || is_coming(*id));
        if !doubtful.is_empty() {
            self.examine(state, MigrationRequest::ConfirmStopped(doubtful), &deadline).await?;
        }
        // The end of its absence would let a dead broker gain leaderships.
        let stopped =
            state.unarrived_brokers().filter(|id| ids.contains(id) && !options.validate_only);
        for it in stopped.filter_map(|id| state.broker(&id.into())).map(|it| &it.fields) {
            let broker = Incarnation { broker_id: it.broker_id, broker_epoch: it.broker_epoch };
            match self.propose(Command::FenceBroker(broker).into(), None, &deadline).await {
                // A new process has replaced it, or the phase is over.
                Ok(_) | Err(ServiceError::Rejected(_)) => {}
                Err(error) => return Err(error),
            }
        }
        let is_open = open.iter().any(|id| ids.contains(id));
        self.take(state, is_open.then_some(Switch::ConfirmStopped(ids)), options, &deadline).await
    }

    /// Stops all changes durably, for an export to `controllers`.
    ///
    /// # Errors
    ///
    /// [`RejectionCode::NotInControl`] unless YAKt leads or is frozen. See also [`ServiceError`].
    pub(crate) async fn freeze_kafka(
        &self,
        controllers: Vec<ExportedController>,
        options: WriteOptions,
    ) -> Outcome {
        check_ids("controllers", &controllers.iter().map(|it| it.id).collect::<Vec<_>>(), 1)?;
        let deadline = Deadline::from_now();
        let state = &self.read_for_switch(&options).await?.state;
        if is_repeated(state, &options)? {
            return self.take(state, None, options, &deadline).await;
        }
        let (kafka, is_frozen) = (mode(state)?, matches!(state.phase(), Phase::Frozen(_)));
        if !is_frozen {
            state.check_control()?;
        }
        let voters = controllers.into_iter().map(
            |ExportedController { id, directory, host, port, listener_name }| {
                let name = listener_name
                    .or_else(|| Some(kafka.controllers().next()?.listener_name.clone()));
                Some(KafkaVoter { id, directory, listener_name: name?, host, port })
            },
        );
        let voters: Option<Vec<_>> = voters.collect();
        let voters =
            voters.ok_or_else(|| obstacle("no node runs with --kafka; give each listenerName"))?;
        let step =
            (!is_frozen || voters != kafka.succession.voters).then_some(Switch::Freeze(voters));
        // Another export replaces the first one, which must be unused, as for a thaw.
        if is_frozen && step.is_some() {
            self.examine(state, MigrationRequest::Thaw, &deadline).await?;
        }
        self.take(state, step, options, &deadline).await
    }

    async fn read_for_switch(&self, options: &WriteOptions) -> Result<View<E>, ServiceError> {
        // The cluster time decides whether a key has expired.
        let view = if options.idempotency.is_some() {
            self.read_with_time(Consistency::Linearizable).await?
        } else {
            self.read(Consistency::Linearizable).await?
        };
        mode(&view.state)?;
        Ok(view)
    }

    /// The step for `request` and its warnings, unless the leader finds an obstacle.
    async fn examine(
        &self,
        state: &State,
        request: MigrationRequest,
        deadline: &Deadline<E>,
    ) -> Result<(Switch, Vec<String>), ServiceError> {
        let turn = mode(state)?.succession.turn;
        match preflight::verdict(self.node(), turn, request, deadline.left()).await? {
            Verdict::Take(step) => Ok((step, Vec::new())),
            Verdict::Warn(step, warnings) => Ok((step, warnings)),
            Verdict::Obstacles(all) => Err(obstacle(all.join("\n")).into()),
            Verdict::Later => Err(ReadError::NoLeader.into()),
        }
    }

    async fn grant(&self, request: MigrationRequest, options: WriteOptions) -> Outcome {
        let deadline = Deadline::from_now();
        let state = &self.read_for_switch(&options).await?.state;
        if is_repeated(state, &options)? || is_granted(state, &request)? {
            return self.take(state, None, options, &deadline).await;
        }
        let (step, warnings) = self.examine(state, request.clone(), &deadline).await?;
        let outcome = self.take(state, Some(step), options.clone(), &deadline).await;
        if let Err(ServiceError::Rejected(_)) = outcome {
            // Another request may have taken the same step during the checks.
            let state = &self.node().read(Consistency::Linearizable, deadline.left()).await?.state;
            if is_granted(state, &request)? {
                return self.take(state, None, options, &deadline).await;
            }
        }
        outcome.map(|now| KafkaMigration { warnings, ..now })
    }

    /// Takes `step` in the turn of `state`, and describes the move afterwards.
    async fn take(
        &self,
        state: &Replicated<State>,
        step: Option<Switch>,
        options: WriteOptions,
        deadline: &Deadline<E>,
    ) -> Outcome {
        let (node, turn, mut after) = (self.node(), mode(state)?.succession.turn, None);
        match step.map(|step| Command::Switch { turn, step }) {
            None => {}
            Some(change) if options.validate_only => drop(self.dry_run(state, &change.into())?),
            Some(change) => {
                self.propose(change.into(), options.idempotency, deadline).await?;
                let view = node.read(Consistency::Linearizable, deadline.left()).await;
                after = Some(view.map_err(|_| ProposeError::Unknown)?);
            }
        }
        let state = after.as_ref().map_or(state, |view| &view.state);
        let report = self.leaders_report(state, Consistency::Stale, deadline).await;
        Ok(status::described(state, mode(state)?, report.as_ref()))
    }

    /// `None` if the cluster has never moved, or no leader reports on the turn of `state`.
    pub(super) async fn leaders_report(
        &self,
        state: &State,
        consistency: Consistency,
        deadline: &Deadline<E>,
    ) -> Option<Report> {
        state.kafka().filter(|it| it.succession.turn > 0)?;
        self.ask_for_report(state, consistency, deadline).await
    }

    /// Like [`leaders_report`](Self::leaders_report), also for a cluster that has never moved.
    pub(super) async fn report_for_health(
        &self,
        state: &State,
        consistency: Consistency,
        deadline: &Deadline<E>,
    ) -> Option<Report> {
        let mut report = self.ask_for_report(state, consistency, deadline).await;
        // The leader learns of this node's settings late.
        for line in self.0.leader.preflight().report(state)?.details.bad_settings {
            report.get_or_insert_default().details.bad_settings.insert(line);
        }
        report
    }

    async fn ask_for_report(
        &self,
        state: &State,
        consistency: Consistency,
        deadline: &Deadline<E>,
    ) -> Option<Report> {
        let turn = state.kafka()?.succession.turn;
        let limit = if consistency == Consistency::Stale { STALE_LIMIT } else { Duration::MAX };
        let asking = preflight::report(self.node(), deadline.left().min(limit));
        Box::pin(asking).await.filter(|it| it.turn == turn)
    }

    /// Lets the Kafka port answer questions and guard fencings, while this node leads.
    pub(crate) fn consult(&self, preflight: Weak<dyn Preflight>, guard: Weak<dyn FencingGuard>) {
        self.0.leader.controller().guard_by(guard);
        self.0.leader.preflight().fill(preflight);
    }
}
