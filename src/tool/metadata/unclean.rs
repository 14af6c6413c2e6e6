//! The part of `yakt partitions elect --unclean` that shows the choices before it elects.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use yakt_cluster::env::TokioEnv;
use yakt_controller::api::{
    ELECTIONS_MAX, ElectedLeader, PartitionName, UncleanElectionAnswer, UncleanElectionRequest,
};
use yakt_controller::client::{Client, ClientError};
use yakt_metadata::BrokerId;

use super::{Failure, counted, print};

/// Longest wait for replicas that are starting. The nodes wait 30 s for the recovery of logs, and then
/// 10 s for the broker's port.
const START_LIMIT: Duration = Duration::from_secs(45);

const PAUSE: Duration = Duration::from_millis(500);

/// Repeats `plan` while some of its partitions are `waiting`. Fails if a broker drops out meanwhile,
/// because the next plan would pass over the very replica for which it has waited.
pub(super) async fn when_started<T>(
    client: &Client<TokioEnv>,
    plan: impl AsyncFn() -> Result<T, ClientError>,
    waiting: impl Fn(&T) -> usize,
) -> Result<T, Failure> {
    let active = async || -> Result<BTreeSet<BrokerId>, ClientError> {
        Ok(client.active_brokers().await?.iter().map(|it| it.fields.broker_id).collect())
    };
    let (begun, mut before) = (Instant::now(), active().await?);
    loop {
        let (plan, now) = (plan().await?, active().await?);
        if let Some(id) = before.difference(&now).next() {
            print::progress("");
            return Err(format!(
                "broker {id} has just dropped out, and may have the newest logs; nothing was changed. \
                 Bring it back, or repeat the command to go on without it"
            )
            .into());
        }
        before = now;
        if waiting(&plan) == 0 || begun.elapsed() >= START_LIMIT {
            print::progress("");
            return Ok(plan);
        }
        print::progress(&format!(
            "waiting for starting or slow replicas of {}",
            counted(waiting(&plan), "partition")
        ));
        tokio::time::sleep(PAUSE).await;
    }
}

/// The leaders that the nodes would elect.
pub(super) struct Choices(Vec<UncleanElectionAnswer>);

impl Choices {
    pub(super) async fn plan(
        client: &Client<TokioEnv>,
        partitions: &[PartitionName],
        leader: Option<BrokerId>,
    ) -> Result<Self, Failure> {
        let (client, mut all) = (client.clone().validating_only(), Vec::new());
        for some in partitions.chunks(ELECTIONS_MAX) {
            let request = UncleanElectionRequest::new(some, leader);
            let plan = async || client.elect_unclean_leaders(&request).await;
            let waiting = |plan: &UncleanElectionAnswer| {
                plan.partitions.iter().filter(|it| it.waiting).count()
            };
            all.push(when_started(&client, plan, waiting).await?);
        }
        Ok(Self(all))
    }

    pub(super) fn by_partition(&self) -> BTreeMap<PartitionName, &ElectedLeader> {
        let all = self.0.iter().flat_map(|it| &it.partitions);
        all.map(|it| (PartitionName { topic: it.topic, partition_id: it.partition_id }, it))
            .collect()
    }

    /// Elects exactly these leaders, where nothing has changed since the plan.
    pub(super) async fn elect(&self, client: &Client<TokioEnv>) -> Result<(), ClientError> {
        let requests = self.0.iter().map(UncleanElectionRequest::confirming);
        for request in requests.filter(|it| !it.partitions.is_empty()) {
            match client.elect_unclean_leaders(&request).await {
                // After a 409, no partition of this request could change. The caller looks at each.
                Ok(_) | Err(ClientError::Refused { status: 409, .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}
