//! The way from a goal to its plan.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::join;
use parking_lot::Mutex;
use yakt_base::machine::Timestamp;
use yakt_cluster::env::Env;
use yakt_cluster::node::{Consistency, REQUEST_DEADLINE, ReadError};
use yakt_metadata::{BrokerId, Command, JobGoal, State};

use super::inspection::{BRIEF_PARTITIONS, CensusTaker, Inspection, is_large};
use super::plan::plan;
use super::room::Room;
use super::sizes::Sizes;
use super::survey::{ANSWER_LIMIT, Depth, Reach, Survey};
use crate::api::MovePlan;
use crate::service::{Node, Service, ServiceError, find_topic};

/// The wait for the brokers within a request.
pub(crate) const BRIEF_PATIENCE: Duration = Duration::from_millis(1_500);

const _: () = assert!(2 * BRIEF_PATIENCE.as_millis() <= REQUEST_DEADLINE.as_millis());

/// A wait that outlasts a broker's answer.
pub(crate) const FULL_PATIENCE: Duration = ANSWER_LIMIT.saturating_add(Duration::from_secs(1));

/// A broker that is slow to answer counts with its last answer, up to this age.
const AGE_MAX: Duration = Duration::from_secs(10);

/// Makes the plans of one node.
pub(crate) struct Planner<E: Env> {
    pub(super) survey: Arc<Survey<E>>,
    /// For the health, which needs no sizes of replicas.
    pub(in crate::service) volumes: Arc<Survey<E>>,
    pub(super) census: Arc<CensusTaker<E>>,
    turn: Arc<tokio::sync::Mutex<()>>,
    /// The requests for manual moves that are under way at this node, oldest first.
    pub(in crate::service) requests: Mutex<Vec<Weak<[Command]>>>,
}

impl<E: Env> Default for Planner<E> {
    fn default() -> Self {
        let [survey, volumes] = [Depth::Replicas, Depth::Volumes].map(Survey::new);
        let (turn, requests) = Default::default();
        Self { survey, volumes, census: CensusTaker::new(), turn, requests }
    }
}

impl<E: Env> Planner<E> {
    pub(crate) fn reach_brokers_by(&self, reach: Weak<dyn Reach>) {
        self.survey.reach.get_or_init(|| Weak::clone(&reach));
        self.volumes.reach.get_or_init(|| reach);
    }

    /// Waits at most `patience` for the brokers and for the census.
    pub(in crate::service) async fn inspect(
        &self,
        state: &State,
        patience: Duration,
    ) -> Inspection {
        let survey = &self.volumes;
        let ((), census) =
            join(survey.refresh(state, patience), self.census.fresh(state, patience)).await;
        Inspection { volumes: survey.sizes_within(state, AGE_MAX), census }
    }

    /// The results of earlier questions. It asks again for the next call.
    pub(in crate::service) fn glance(&self, state: &State) -> Inspection {
        self.volumes.ask_all(state);
        let census = self.census.latest(state, is_large(state));
        Inspection { volumes: self.volumes.sizes(state), census }
    }

    /// The latest sizes. Waits at most `patience` for the brokers.
    pub(crate) async fn sizes(&self, node: &Node<E>, patience: Duration) -> Sizes {
        let Some(view) = node.image() else { return Sizes::default() };
        self.survey.refresh(&view.state, patience).await;
        self.survey.sizes(&view.state)
    }

    /// The room beside the running moves. Waits at most `patience` for the brokers.
    pub(in crate::service) async fn room(
        &self,
        node: &Node<E>,
        patience: Duration,
    ) -> Result<Room, ReadError> {
        let sizes = self.sizes(node, patience).await;
        let view = node.image().ok_or(ReadError::Stopping)?;
        if !sizes.are_known() || view.state.partition_count() <= BRIEF_PARTITIONS {
            return Ok(Room::new(&view.state, sizes));
        }
        let working = node.env().blocking(move || Room::new(&view.state, sizes));
        working.await.map_err(|_| ReadError::Stopping)
    }

    /// Plans the moves to `goal`. Waits at most `patience` for the brokers.
    pub(crate) async fn plan(
        &self,
        node: &Node<E>,
        goal: JobGoal,
        consistency: Consistency,
        patience: Duration,
    ) -> Result<MovePlan, ServiceError> {
        let view = node.read_with_time(consistency, REQUEST_DEADLINE).await?;
        view.state.dry_run().check_goal(&goal)?;
        self.survey.refresh(&view.state, patience).await;
        drop(view);
        let survey = Arc::clone(&self.survey);
        Ok(self
            .examine(node, move |state, now| plan(state, now, &goal, &survey.sizes(state)))
            .await?)
    }

    /// Runs `work` on another thread, with the node's latest state and time. It may copy all replica
    /// lists, so only one runs at a time, even if its caller has given up.
    pub(super) async fn examine<T: Send + 'static>(
        &self,
        node: &Node<E>,
        work: impl FnOnce(&State, Timestamp) -> T + Send + 'static,
    ) -> Result<T, ReadError> {
        let turn = Arc::clone(&self.turn).lock_owned().await;
        let view = node.image().ok_or(ReadError::Stopping)?;
        let working = node.env().blocking(move || {
            let _turn = turn;
            work(&view.state, view.state.last_stamp())
        });
        working.await.map_err(|_| ReadError::Stopping)
    }
}

impl<E: Env> Service<E> {
    pub(crate) fn planner(&self) -> &Arc<Planner<E>> {
        self.0.leader.planner()
    }

    /// Plans the moves that empty the brokers `drain`. Without any, it evens out the active
    /// brokers. Changes nothing.
    pub(crate) async fn plan_moves(
        &self,
        drain: &[BrokerId],
        consistency: Consistency,
    ) -> Result<MovePlan, ServiceError> {
        let goal = match drain {
            [] => JobGoal::Rebalance,
            _ => JobGoal::Drain(drain.iter().copied().collect()),
        };
        self.planner().plan(self.node(), goal, consistency, BRIEF_PATIENCE).await
    }

    /// Plans the moves that give each partition of `topic` `factor` replicas.
    pub(crate) async fn plan_replication(
        &self,
        topic: &str,
        factor: u16,
        consistency: Consistency,
    ) -> Result<MovePlan, ServiceError> {
        let topic = find_topic(&self.read(consistency).await?.state, topic)?.fields.uuid;
        let goal = JobGoal::Replicate { topic, factor };
        self.planner().plan(self.node(), goal, Consistency::Stale, BRIEF_PATIENCE).await
    }
}
