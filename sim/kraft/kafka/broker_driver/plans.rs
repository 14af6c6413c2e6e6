//! Judges plans and a repair against the disks of the brokers, once the cluster is at rest.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use yakt_cluster::env::rt;
use yakt_controller::api::{
    MovePlan, PartitionName, RecordLoss, RepairAnswer, RepairPlan, RepairRequest,
    UncleanElectionRequest,
};
use yakt_controller::client::{Client, ClientError};
use yakt_metadata::{BrokerId, PartitionId, Uuid};
use yakt_sim_engine::record::request::Request;
use yakt_sim_engine::record::{Violation, hosts};
use yakt_sim_engine::world::env::SimEnv;

use super::super::check::healing::{is_crowded, is_open};
use super::super::disk::below;
use super::super::image::DATA;
use super::super::site::BROKERS;
use super::super::volumes::{MESSAGE_BYTES, VOLUME_BYTES};
use super::super::{process, requests};
use super::{BrokerDriver, RETURN_LIMIT};
use crate::jobs::{self, Brokers};

/// The part of a volume that no plan may use.
const HEADROOM: u64 = VOLUME_BYTES / 10;

/// Longest time for each request of a repair among faults.
const REPAIR_LIMIT: Duration = Duration::from_secs(15);

fn broker_id(id: i32) -> BrokerId {
    id.cast_unsigned().try_into().expect("a legal id")
}

/// Plans again while a replica is starting.
async fn plan_repair(
    client: &Client<SimEnv>,
    lost: &[BrokerId],
) -> Result<RepairPlan, ClientError> {
    let deadline = rt::now::<SimEnv>() + REPAIR_LIMIT;
    loop {
        let plan = client.plan_repair(lost).await?;
        if plan.waiting == 0 || rt::now::<SimEnv>() > deadline {
            return Ok(plan);
        }
        rt::sleep::<SimEnv>(Duration::from_millis(500)).await;
    }
}

/// Sends the request again while the answer has `more`, as the command line does.
async fn repair(
    client: &Client<SimEnv>,
    request: &RepairRequest,
) -> Result<RepairAnswer, ClientError> {
    let deadline = rt::now::<SimEnv>() + REPAIR_LIMIT;
    let mut total = client.repair_partitions(request).await?;
    while total.more && rt::now::<SimEnv>() < deadline {
        let step = client.repair_partitions(request).await?;
        total.repaired += step.repaired;
        total.guessed += step.guessed;
        total.more = step.more;
    }
    Ok(total)
}

/// `size` is that of a partition on its leader's disk, and `free` has each volume of each broker.
fn judge(
    plan: &MovePlan,
    size: impl Fn(Uuid, u32) -> u64,
    free: &[(BrokerId, u64)],
) -> Result<(), String> {
    let (mut copied, mut copies) = (BTreeMap::new(), 0);
    for it in &plan.moves {
        for id in it.target.iter().filter(|id| !it.replicas.contains(id)) {
            *copied.entry(*id).or_insert(0) += size(it.topic_uuid, it.partition_id.get());
            copies += 1;
        }
    }
    // A broker may put all new replicas into any one of its directories.
    if let Some(it) =
        free.iter().find(|(id, free)| copied.get(id).is_some_and(|it| it + HEADROOM > *free))
    {
        return Err(format!("it fills the volume {it:?}"));
    }
    let counted = (plan.moves.len(), copies, Some(copied.values().sum()));
    if counted != (plan.total.moves, plan.total.copies, plan.total.bytes) {
        return Err(format!("its total is really {counted:?}"));
    }
    Ok(())
}

impl BrokerDriver {
    /// One run in four has full disks. One in eight loses a broker, and one in four all followers.
    pub(super) async fn check_plans(&self) -> Result<(), Violation> {
        match madsim::runtime::Handle::current().seed() / 8 % 8 {
            0 | 4 => self.check_full_disks().await,
            1 => self.check_repair().await,
            2 | 6 => self.check_outage().await,
            _ => Ok(()),
        }
    }

    async fn call<T: Send + 'static, F>(
        &self,
        work: impl FnOnce(Client<SimEnv>) -> F + Send + 'static,
    ) -> Result<T, Violation>
    where
        F: Future<Output = Result<T, ClientError>> + Send + 'static,
    {
        let nodes = (1..=self.site.cluster.size()).map(hosts::http);
        let answer = self.on_host(move |env| work(Client::new(env, nodes))).await;
        answer.map_err(|error| Violation::liveness(format!("plans: {error}")))
    }

    /// The step of a schedule. Faults may prevent it, and the ledger judges its result.
    pub(super) async fn repair_broker(&self, id: i32) {
        let (site, lost) = (Arc::clone(&self.site), [broker_id(id)]);
        let repair = self.call(move |client| async move {
            let client = client.with_limit(REPAIR_LIMIT);
            // The client waits a minute for the plan of a node that loses power. The operator does not.
            let planning = rt::timeout::<SimEnv, _>(2 * REPAIR_LIMIT, plan_repair(&client, &lost));
            let Some(plan) = planning.await.transpose()? else { return Ok(false) };
            site.judged(|judge| judge.confirm_repair(&plan));
            client.repair_partitions(&RepairRequest::new(&lost, &plan)).await.map(|_| true)
        });
        let is_done = repair.await.unwrap_or(false);
        yakt_base::probe::sometimes!("a broker is repaired among faults", is_done);
    }

    /// Shows the choice of an unclean election, and confirms it.
    pub(super) async fn elect_by_client(&self, name: &str) -> Option<()> {
        let topic = self.site.look(|image| image.topic_id(name))?;
        let first = PartitionName { topic, partition_id: PartitionId::MIN };
        let epoch =
            self.site.look(|image| Some(image.partitions.get(&(topic, 0))?.leader_epoch))?;
        let site = Arc::clone(&self.site);
        let election = self.call(move |client| async move {
            let (client, asked) =
                (client.with_limit(REPAIR_LIMIT), UncleanElectionRequest::new(&[first], None));
            let plan = client.clone().validating_only().elect_unclean_leaders(&asked).await?;
            site.judged(|judge| judge.confirm_election(topic));
            client.elect_unclean_leaders(&UncleanElectionRequest::confirming(&plan)).await
        });
        let leader = election.await.ok()?.partitions.first()?.leader?.get().cast_signed();
        self.site.audit(|ledger| ledger.check_elected((topic, 0), leader, epoch.cast_unsigned()));
        Some(())
    }

    async fn check_full_disks(&self) -> Result<(), Violation> {
        let (site, mut free) = (&self.site, Vec::new());
        for id in 1..=BROKERS {
            let disk = &mut *site.disk(id).lock();
            let draw =
                |it: &Uuid| (*it, HEADROOM + (1 << below(9)) * MESSAGE_BYTES - 2 * MESSAGE_BYTES);
            disk.free = disk.directories.iter().map(draw).collect();
            free.extend(disk.free.values().map(|it| (broker_id(id), *it)));
        }
        let size = |topic, index| {
            (1..=BROKERS).map(|id| site.disk(id).lock().bytes((topic, index))).max().unwrap_or(0)
        };
        let topics = site.look(|image| Some(image.topics.clone())).unwrap_or_default();
        let raised = topics.into_values().filter(|it| it.starts_with(DATA));
        let raised = raised.map(|it| format!("?topic={it}&replicationFactor={BROKERS}"));
        let drained = (1..=BROKERS).map(|id| format!("?drain={id}"));
        for query in drained.chain(raised).chain([String::new()]).collect::<Vec<_>>() {
            let plan = self.fresh_plan(&query).await?;
            yakt_base::probe::sometimes!("a plan copies bytes", plan.total.bytes > Some(0));
            yakt_base::probe::sometimes!(
                "a full disk holds a partition back",
                plan.stuck.iter().any(|it| it.reason.contains("room"))
            );
            judge(&plan, size, &free)
                .map_err(|what| Violation::safety(format!("plans: {what}: {plan:?}")))?;
        }
        Ok(())
    }

    /// Each rack has two working brokers, so no drain of one of them needs to give up a rack.
    pub(super) async fn check_racks(&self) -> Result<(), Violation> {
        let model = self.model();
        if !(1..=self.count()).all(|id| is_open(&model, id)) {
            return Ok(());
        }
        let crowds =
            |ids: &[BrokerId]| is_crowded(&ids.iter().map(|id| id.get()).collect::<Vec<_>>());
        for id in 1..=BROKERS {
            let path = format!("/plan_moves?drain={id}");
            let plan: MovePlan = self.call(|client| async move { client.get(&path).await }).await?;
            yakt_base::probe::sometimes!(
                "a drain's plan is compared with the racks",
                !plan.moves.is_empty()
            );
            if let Some(it) =
                plan.moves.iter().find(|it| crowds(&it.target) && !crowds(&it.replicas))
            {
                return Err(Violation::safety(format!("plans: a drain gives up a rack: {it:?}")));
            }
        }
        Ok(())
    }

    /// A node keeps the brokers' earlier answers for a while.
    async fn fresh_plan(&self, query: &str) -> Result<MovePlan, Violation> {
        let deadline = rt::now::<SimEnv>() + RETURN_LIMIT;
        loop {
            let path = format!("/plan_moves{query}");
            let plan: MovePlan = self.call(|client| async move { client.get(&path).await }).await?;
            let mut real = plan.brokers.iter().filter(|it| it.broker_id <= broker_id(BROKERS));
            if real.all(|it| it.room_bytes.is_some_and(|it| it < VOLUME_BYTES / 2)) {
                return Ok(plan);
            }
            if rt::now::<SimEnv>() > deadline {
                return Err(Violation::liveness(format!(
                    "plans: the full disks stay unknown: {plan:?}"
                )));
            }
            rt::sleep::<SimEnv>(Duration::from_secs(1)).await;
        }
    }

    /// The brokers 1, 2 and 3 die in this order, and the first two return. Returns the topic whose
    /// partitions have then lost their last in-sync replica, and their only one.
    async fn lose_broker(&self, name: &str) -> Result<Option<Uuid>, Violation> {
        let (site, cluster) = (&self.site, &self.site.cluster);
        let configs = [("min.insync.replicas", "1"), ("unclean.leader.election.enable", "false")];
        let configs = configs.map(|(name, value)| (name.to_owned(), value.to_owned()));
        self.create(name.to_owned(), vec![vec![3, 1, 2]; 2], configs.into()).await;
        self.ask(requests::reassign(name.to_owned(), 1, Some(vec![3]))).await;
        // The tools may have left a rule that refuses the topic.
        let topic = site.look(|image| image.topic_id(name));
        let Some(topic) = topic else { return Ok(None) };
        for id in 1..=3 {
            site.produce((topic, 0)).await;
            site.kill(id);
            let is_fenced = || site.look(|image| image.brokers.get(&id)?.is_fenced.then_some(()));
            cluster
                .wait_for(RETURN_LIMIT, || is_fenced().ok_or(format!("broker {id} is not fenced")))
                .await?;
        }
        (1..=2).for_each(|id| process::start(site, id));
        cluster
            .wait_for(RETURN_LIMIT, || (1..=2).try_for_each(|id| site.is_active(id, site.end())))
            .await?;
        Ok(Some(topic))
    }

    /// Only the dead broker 3 has all messages. If its disk is lost, the others are the best copies.
    async fn check_blind_removal(&self, topic: Uuid) -> Result<(), Violation> {
        let body = json!({ "topicUUID": topic, "partitionId": 0, "replicas": [3] });
        let tried = jobs::ask(self, Request::post("/reassign_partition?validateOnly=true", body));
        let left = tried.await.map(|it| it["fields"]["replicas"].clone());
        if left == Some(json!([3])) && self.model().version >= 5 {
            return Err(Violation::safety("plans: a move deletes the only readable replicas"));
        }
        Ok(())
    }

    async fn check_repair(&self) -> Result<(), Violation> {
        let (site, name, lost) = (&self.site, format!("{DATA}lost"), [broker_id(3)]);
        let Some(topic) = self.lose_broker(&name).await? else { return Ok(()) };
        self.check_blind_removal(topic).await?;
        let longest = (1..=2).map(|id| site.disk(id).lock().bytes((topic, 0))).max();
        let plan =
            self.call(move |client| async move { plan_repair(&client, &lost).await }).await?;
        // The replicas run, so each new plan must know more of their logs, even under a quota.
        let mut own = plan.partitions.iter().filter(|it| it.topic.as_str() == name);
        if let Some(waiting) = own.find(|it| it.detail.contains("it waits for broker")) {
            return Err(Violation::liveness(format!("plans: a repair still waits: {waiting:?}")));
        }
        let shown = |index| {
            let mut all = plan.partitions.iter();
            all.find(|it| it.topic.as_str() == name && it.partition_id.get() == index)?.loss
        };
        let record = |index| {
            site.look(|image| image.partitions.get(&(topic, index)).cloned()).unwrap_or_default()
        };
        let is_shown = shown(0) == Some(RecordLoss::Some)
            && (shown(1) == Some(RecordLoss::All)) == (record(1).replicas == [3]);
        let request = RepairRequest::new(&lost, &plan);
        site.judged(|judge| judge.confirm_repair(&plan));
        let answer = self.call(|client| async move { repair(&client, &request).await }).await?;
        let leaders = [0, 1].map(|index| record(index).leader);
        let is_right = is_shown
            && leaders.iter().all(|id| [1, 2, 4].contains(id))
            && answer.guessed == 0
            && Some(site.disk(leaders[0]).lock().bytes((topic, 0))) == longest;
        yakt_base::probe::sometimes!("a repair elects the longer log", leaders[0] == 2);
        if is_right {
            return Ok(());
        }
        Err(Violation::safety(format!("plans: {leaders:?} lead after {answer:?} of {plan:?}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_that_fills_a_volume_or_miscounts_is_caught() {
        let plan = serde_json::from_value(serde_json::json!({
            "offset": 1, "stuck": [], "brokers": [], "more": false,
            "moves": [{
                "topic": "t", "topicUUID": Uuid::max(), "partitionId": 0, "replicas": [1], "target": [2],
            }],
            "total": { "moves": 1, "copies": 1, "stuck": 0, "bytes": 5 },
        }));
        let (plan, free) =
            (plan.unwrap(), |all: [u64; 2]| all.map(|it| (broker_id(2), HEADROOM + it)));
        assert_eq!(judge(&plan, |_, _| 5, &free([9, 5])), Ok(()));
        assert!(judge(&plan, |_, _| 5, &free([9, 4])).is_err());
        assert!(judge(&plan, |_, _| 6, &free([9, 9])).is_err());
    }
}
