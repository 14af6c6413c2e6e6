//! Judges every exchange in Kafka's protocol by the [model](yakt_sim_model).
//!
//! The oracle applies each committed command to the model, and this judge keeps the model's states.
//! Two rules then tie requests to them:
//!
//! - An answer is the model's, in one of the states during its request.
//! - A command that writes records has a cause: a request that may have succeeded, or a timer.
//!
//! | module | content |
//! |---|---|
//! | `case` | one request, its caller's rights, and the states during it |
//! | `dispatch` | envelopes, and the rule for each key |
//! | `writes` | how the items of a request become commands, and get their answers |
//! | `topics`, `partitions`, `brokers`, `settings`, `access`, `tokens`, `log`, `cluster` | the rules of the requests |
//! | `causes` | the second rule |
//! | `points` | the requests and errors that a sweep must reach |

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use yakt_cluster::node::NodeId;
use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::{Command, State};

use self::case::{Call, Case, Memory, Step};
pub(in crate::kafka) use self::case::{Caller, Sasl};
pub(in crate::kafka) use self::dispatch::{CLIENT_ID_AT, is_forwardable};
pub(crate) use self::points::due as points_due;
use yakt_sim_engine::check::nanos;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::exchanges::Exchange;
use yakt_sim_model::Model;

use crate::check::oracle::Oracle;
use crate::exemptions;
use crate::kafka::image::Image;
use crate::kafka::security::Setup;

mod access;
mod brokers;
mod case;
mod causes;
mod cluster;
mod dispatch;
mod log;
mod partitions;
mod points;
mod settings;
#[cfg(test)]
mod tests;
mod tokens;
mod topics;
mod writes;

#[derive(Debug)]
pub(in crate::kafka) struct KafkaJudge {
    setup: Setup,
    /// The model at the start, and after each change of its records, jobs, findings, guard rails or version.
    steps: Vec<Step>,
    /// The nodes' newest state.
    latest: Option<State>,
    /// The requests that may still take effect, by their numbers.
    open: BTreeMap<u64, Call>,
    calls: u64,
    memory: Memory,
    producer_ids: Vec<Range<i64>>,
    points: BTreeSet<String>,
    /// The first one that the run has not reported yet.
    pub(in crate::kafka) contradiction: Option<String>,
}

impl KafkaJudge {
    pub(in crate::kafka) fn new(setup: Setup) -> Self {
        let (latest, open, calls, memory, producer_ids, points, contradiction) = Default::default();
        let steps = vec![Step::first()];
        Self { setup, steps, latest, open, calls, memory, producer_ids, points, contradiction }
    }

    /// Allows the repair of the partitions for which `plan` shows a loss.
    pub(in crate::kafka) fn confirm_repair(&mut self, plan: &yakt_controller::api::RepairPlan) {
        let confirmed = plan.partitions.iter().filter(|it| it.loss.is_some()).filter_map(|it| {
            let topic = self.image()?.topics.iter().find(|(_, name)| *name == it.topic.as_str())?;
            Some((*topic.0, it.partition_id.get()))
        });
        let confirmed: Vec<_> = confirmed.collect();
        self.memory.repairs.extend(confirmed);
    }

    /// Allows an unclean election for the library's client.
    pub(in crate::kafka) fn confirm_election(&mut self, topic: yakt_metadata::Uuid) {
        self.memory.repairs.push((topic, 0));
    }

    /// Notes a contradiction unless `holds`.
    pub(in crate::kafka) fn demand(&mut self, holds: bool, what: impl FnOnce() -> String) {
        if !holds {
            self.contradiction.get_or_insert_with(what);
        }
    }

    /// The nodes' newest state in Kafka mode, and its next offset.
    pub(in crate::kafka) fn latest(&self) -> Option<(i64, &State)> {
        let state = self.latest.as_ref().filter(|state| state.kafka().is_some())?;
        Some((state.next_offset().get().cast_signed(), state))
    }

    /// The model's newest metadata in Kafka mode.
    pub(in crate::kafka) fn image(&self) -> Option<&Image> {
        self.latest()
            .and(self.steps.last())
            .filter(|step| step.model.kafka.is_some())
            .map(|step| &step.image)
    }

    /// The model after its last change.
    pub(in crate::kafka) fn model(&self) -> &Model {
        &self.steps[self.steps.len() - 1].model
    }

    /// The model's first offset since the last restore, and its next offset.
    pub(in crate::kafka) fn offsets(&self) -> (i64, i64) {
        let kafka = self.steps.last().and_then(|step| step.model.kafka.as_ref());
        (
            kafka.map_or(0, |it| it.first_offset.cast_signed()),
            self.steps.last().map_or(0, Step::end),
        )
    }

    /// A broker has replayed the records before `offset`, and now has `image`.
    pub(in crate::kafka) fn replayed(&mut self, offset: i64, image: &Image) {
        let step = self.steps.iter().rfind(|step| step.end() == offset && !step.model.is_passive());
        if let Some(Step { image: expected, .. }) = step.filter(|step| step.image != *image) {
            let what = format!(
                "a broker has other metadata than the model\nat {offset}: {image:?}\nnot {expected:?}"
            );
            self.contradiction.get_or_insert(what);
        }
    }

    /// Checks that the last record is a no-op.
    pub(in crate::kafka) fn check_idle(&self) -> Result<(), String> {
        let last = self.steps.last();
        case::ensure(
            last.is_none_or(|step| step.content == Proposed::Plain(Command::Idle)),
            "a silent log gets no no-op",
        )
    }

    /// The newest epoch whose leader an answer has named.
    pub(in crate::kafka) fn epoch(&self) -> i32 {
        self.memory.leaders.last_key_value().map_or(0, |(epoch, _)| *epoch)
    }

    /// The nodes are about to start from a backup that ends at `index`.
    pub(in crate::kafka) fn restored(&mut self, index: u64) {
        self.steps.retain(|step| step.index <= index);
        self.steps.iter().for_each(|step| step.has_cause.set(true));
        (self.latest, self.open, self.memory) = Default::default();
    }

    /// A broker has got these producer ids. They must be new even after a restore.
    pub(in crate::kafka) fn issued(&mut self, ids: Range<i64>) {
        let is_new = self.producer_ids.iter().all(|it| it.end <= ids.start || ids.end <= it.start);
        self.demand(is_new && !ids.is_empty(), || format!("the producer ids {ids:?} are not new"));
        self.producer_ids.push(ids);
    }

    /// `caller` sends `frame` to `node`, which has `applied` the log up to that index. Returns the
    /// number of the request.
    pub(in crate::kafka) fn sent(
        &mut self,
        caller: &Caller,
        node: NodeId,
        applied: u64,
        frame: &[u8],
    ) -> u64 {
        let own = self.steps.partition_point(|step| step.index <= applied).saturating_sub(1);
        self.calls += 1;
        let (caller, frame, first) = (caller.clone(), frame.to_vec(), self.steps.len() - 1);
        self.open.insert(
            self.calls,
            Call {
                setup: self.setup,
                caller,
                node,
                frame,
                nanos: nanos(),
                own,
                first,
                answer: None,
            },
        );
        self.calls
    }

    /// The request with this `number` gets `answer`, which may sign its `caller` in. Returns the
    /// points of coverage that the run has not reached before.
    pub(in crate::kafka) fn received(
        &mut self,
        number: u64,
        caller: &mut Caller,
        answer: &[u8],
    ) -> Vec<String> {
        let Some(mut call) = self.open.remove(&number) else { return vec![] };
        let is_fetch = matches!(call.frame[..], [0, 1 | 59, ..]);
        if exemptions::INHERITED_FETCH.excuses(is_fetch && self.model().has_inherited()) {
            return vec![];
        }
        let during = &self.steps[call.own..];
        if exemptions::PASSIVE.excuses(during.iter().any(|it| it.model.is_passive())) {
            // It may still be the cause of a command.
            self.open.insert(number, call);
            return vec![];
        }
        call.answer = Some(answer.to_vec());
        let mut case = Case::new(&call, &self.steps, &mut self.memory);
        let judged = dispatch::judge(&mut case, &call.frame, Some(answer));
        let Case { caller: after, is_open, mut points, .. } = case;
        if !after.is_forwarded {
            *caller = after;
        }
        self.contradiction = self.contradiction.take().or(judged.err());
        self.open.extend(is_open.then_some((number, call)));
        points.retain(|point| self.points.insert(point.clone()));
        points
    }

    /// The first node has applied the entry at `index`. Keeps the model's state, if that has changed.
    pub(in crate::kafka) fn applied(
        &mut self,
        oracle: &mut Oracle,
        nanos: u64,
        index: u64,
        state: &State,
    ) -> Result<(), String> {
        self.latest = Some(state.clone());
        let unwritten = self.steps.last().map(|Step { model, .. }| {
            (model.version, &model.jobs, &model.rescue, &model.findings, model.guard_rails())
        });
        let Some((logged, model)) = oracle.newest() else { return Ok(()) };
        if logged.index != index
            || (logged.fetched.is_empty()
                && logged.inheritance.is_none()
                && unwritten
                    == Some((
                        model.version,
                        &model.jobs,
                        &model.rescue,
                        &model.findings,
                        model.guard_rails(),
                    )))
        {
            return Ok(());
        }
        let step = Step::after(logged, model.copy())?;
        let expired = nanos.checked_sub(u64::from(self.setup.session_millis) * 1_000_000);
        step.has_cause.set(
            logged.inheritance.is_some()
                || causes::needs_no_request(&step, &self.steps, &self.memory, expired),
        );
        self.steps.push(step);
        Ok(())
    }

    pub(in crate::kafka) fn finish(&self, exchanges: &[Exchange]) -> Result<usize, Violation> {
        causes::check(&self.steps, &self.open, exchanges)
            .map_err(|what| Violation::safety(format!("kafka: {what}")))
    }
}
