//! The unclean elections that operators ask for.

use std::collections::{BTreeMap, BTreeSet};

use yakt_base::machine::Timestamp;
use yakt_cluster::env::Env;
use yakt_cluster::node::{Consistency, ProposeError, ReadError};
use yakt_metadata::{
    BrokerId, ChosenLeaders, Command, ElectionCause, PartitionKey, Rejection, RejectionCode, Reply,
    State, Vacancy,
};

use super::deadline::Deadline;
use super::plans::BRIEF_PATIENCE;
use super::{Service, ServiceError, View, WriteOptions};
use crate::api::{ELECTIONS_MAX, ElectedLeader, UncleanElectionAnswer, UncleanElectionRequest};
use crate::leader::{Comparer, Comparison};

const CHANGED: &str = "the partition or one of its brokers has just changed; try again";

/// The logs of some offline partitions.
pub(crate) struct ComparedPartitions {
    asked: Timestamp,
    all: BTreeMap<PartitionKey, Comparison>,
}

impl ComparedPartitions {
    /// The command that elects the newest logs of `partitions`.
    pub(crate) fn election(&self, partitions: Vec<PartitionKey>) -> Command {
        let choices = partitions.iter().filter_map(|key| self.all.get(key)?.choice()).collect();
        Command::InstallLeaders(ChosenLeaders {
            cause: ElectionCause::Request(partitions),
            asked: self.asked,
            choices,
        })
    }
}

impl<E: Env> Service<E> {
    pub(crate) fn comparer(&self) -> &Comparer {
        self.0.leader.controller().comparer()
    }

    /// Compares the logs of those `partitions` that are offline in `view`, which has the cluster time.
    pub(crate) async fn compare_partitions(
        &self,
        view: &View<E>,
        partitions: &[PartitionKey],
    ) -> Result<ComparedPartitions, ReadError> {
        let (state, mut all) = (&view.state, BTreeMap::new());
        let distinct = Vec::from_iter(BTreeSet::from_iter(partitions));
        for some in distinct.chunks(ELECTIONS_MAX) {
            let vacancies =
                some.iter().filter_map(|(topic, id)| Vacancy::of(state, topic, *id)).collect();
            let compared =
                self.comparer().compare(self.node(), state, vacancies, BRIEF_PATIENCE).await?;
            all.extend(compared.into_iter().map(|it| (it.vacancy.key(), it)));
        }
        Ok(ComparedPartitions { asked: state.last_stamp(), all })
    }

    /// Elects the newest logs. `None` outside Kafka mode, where no logs are compared.
    pub(super) async fn elect_newest(
        &self,
        partitions: &[PartitionKey],
        options: &WriteOptions,
    ) -> Result<Option<Reply>, ServiceError> {
        // A node without a listener for Kafka could ask no broker anyway.
        if self.0.kafka_listener.lock().is_none()
            && self.node().image().is_none_or(|it| it.state.kafka().is_none())
        {
            return Ok(None);
        }
        let deadline = Deadline::from_now();
        let view = self.read_with_time(Consistency::Linearizable).await?;
        if view.state.kafka().is_none() {
            return Ok(None);
        }
        let change =
            self.compare_partitions(&view, partitions).await?.election(partitions.to_vec());
        self.install(view, change, options.clone(), &deadline).await.map(Some)
    }

    async fn install(
        &self,
        view: View<E>,
        change: Command,
        options: WriteOptions,
        deadline: &Deadline<E>,
    ) -> Result<Reply, ServiceError> {
        if options.validate_only {
            return self.dry_run(&view.state, &change.into());
        }
        drop(view);
        self.propose(change.into(), options.idempotency, deadline).await
    }

    /// Holds unclean elections, or only shows their choices.
    pub(crate) async fn elect_unclean_leaders(
        &self,
        request: UncleanElectionRequest,
        validate_only: bool,
    ) -> Result<UncleanElectionAnswer, ServiceError> {
        let deadline = Deadline::from_now();
        let named: BTreeMap<_, _> =
            request.partitions.iter().map(|it| ((it.topic, it.partition_id), it.leader)).collect();
        if !(1..=ELECTIONS_MAX).contains(&named.len()) || named.len() < request.partitions.len() {
            return Err(ServiceError::Invalid(format!(
                "partitions: name 1 to {ELECTIONS_MAX} different ones"
            )));
        }
        let (view, keys) = (
            self.read_with_time(Consistency::Linearizable).await?,
            named.keys().copied().collect::<Vec<_>>(),
        );
        view.state.check_arrivals()?;
        keys.iter().try_for_each(|key| check_known(&view.state, key))?;
        let ComparedPartitions { asked, all } = self.compare_partitions(&view, &keys).await?;
        let confirmed = request.offset.map_or(asked, |offset| offset.min(asked));
        let (mut partitions, mut choices) = (Vec::new(), Vec::new());
        for (key, it) in &all {
            let mut result = forecast(it, named[key]);
            if it.vacancy.last_change > confirmed {
                (result.leader, result.detail) = (None, CHANGED.to_owned());
            }
            choices.extend(result.leader.map(|leader| it.naming(leader)));
            partitions.push(result);
        }
        if !choices.is_empty() {
            let cause = ElectionCause::Request(all.keys().copied().collect());
            let change = Command::InstallLeaders(ChosenLeaders { cause, asked, choices });
            self.install(view, change, WriteOptions::new(None, validate_only), &deadline).await?;
            if !validate_only {
                self.note_skipped(&mut partitions, &deadline).await?;
            }
        }
        Ok(UncleanElectionAnswer { offset: asked, partitions })
    }

    /// Corrects the results of the partitions that the command has skipped.
    async fn note_skipped(
        &self,
        results: &mut [ElectedLeader],
        deadline: &Deadline<E>,
    ) -> Result<(), ProposeError> {
        let view = self.node().read(Consistency::Linearizable, deadline.left()).await;
        let state = &view.map_err(|_| ProposeError::Unknown)?.state;
        for it in results.iter_mut().filter(|it| it.leader.is_some()) {
            let leader = state
                .partition(&it.topic, it.partition_id)
                .and_then(|it| state.broker(&it.fields.leader?.into()));
            let leader = leader.map(|it| it.fields.broker_id);
            if leader != it.leader {
                (it.leader, it.detail) = (leader, CHANGED.to_owned());
            }
        }
        Ok(())
    }
}

fn check_known(state: &State, (topic, id): &PartitionKey) -> Result<(), Rejection> {
    let (code, message) = match state.topic(topic) {
        Some(_) if state.partition(topic, *id).is_some() => return Ok(()),
        Some(it) => (
            RejectionCode::UnknownPartition,
            format!("topic {} has no partition {id}", it.fields.name),
        ),
        None => {
            (RejectionCode::UnknownTopic, format!("there is no topic with the topicUUID {topic}"))
        }
    };
    Err(Rejection::new(code, message))
}

/// The result of one election. A `named` leader waits for no other replica.
fn forecast(it: &Comparison, named: Option<BrokerId>) -> ElectedLeader {
    let ((topic, partition_id), newest) = (it.vacancy.key(), it.leader());
    let starting = it.starting.filter(|_| named.is_none());
    let (leader, detail) = match (named.or(newest), starting) {
        (_, Some(id)) => {
            (None, format!("broker {id} is starting or busy, and may have the newest log"))
        }
        _ if let (None, Some(reason)) = (named, it.vacancy.obstacle()) => (None, reason),
        (None, _) => (None, "no replica is active with a working log directory".to_owned()),
        (Some(id), _) if !it.vacancy.candidates.contains(&id) => {
            let all: Vec<_> = it.vacancy.candidates.iter().map(BrokerId::to_string).collect();
            (
                None,
                format!(
                    "broker {id} is no active replica with a working log directory; those are [{}]",
                    all.join(",")
                ),
            )
        }
        (Some(id), _) => {
            let better = newest
                .filter(|_| it.is_outdated(id))
                .map(|best| format!("broker {best} has a NEWER log"));
            let absent =
                it.vacancy.absent.iter().map(|id| format!("the replica on broker {id} is offline"));
            (
                Some(id),
                better
                    .into_iter()
                    .chain(it.vacancy.obstacle())
                    .chain([it.answers()])
                    .chain(absent)
                    .collect::<Vec<_>>()
                    .join("; "),
            )
        }
    };
    ElectedLeader {
        topic,
        partition_id,
        leader,
        guessed: it.is_guess(),
        waiting: starting.is_some(),
        detail,
    }
}
