//! Kafka's brokers as those of [jobs](crate::jobs), and the check of manual moves against
//! their true disks.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::json;
use yakt_cluster::env::rt;
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::cluster::service::Pinned;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::request::Request;
use yakt_sim_engine::world::env::SimEnv;

use super::super::capacity::Space;
use super::super::disk::below;
use super::super::image::DATA;
use super::super::plan::Fault;
use super::super::requests;
use super::super::site::BROKERS;
use super::super::space::{UNIT, size};
use super::BrokerDriver;
use crate::fleet::wire::Key;
use crate::jobs::{self, Brokers};

/// A manual move may fill a disk to this use, in percent.
const TOLERATED_PERCENT: u64 = 95;

/// The nodes' reports of the disks are renewed within this time.
const REPORT_AGE: Duration = Duration::from_secs(5);

/// Longest time until a new leader has cancelled a move that does not fit.
const REACTION_LIMIT: Duration = Duration::from_secs(30);

/// A manual move that gives the broker with the small disk a copy.
struct Wish {
    key: Key,
    topic: String,
    target: Vec<u32>,
}

impl Brokers for BrokerDriver {
    fn cluster(&self) -> &Cluster {
        &self.site.cluster
    }

    fn count(&self) -> u32 {
        BROKERS.cast_unsigned()
    }

    fn has_messages(&self, topic: &str) -> bool {
        topic.starts_with(DATA)
    }

    fn has_small_disks(&self) -> bool {
        self.site.participants.has_healer
    }

    fn is_stocked(&self) -> bool {
        !self.has_small_disks() || self.growth.lock().is_some()
    }

    fn set_down(&self, id: u32, is_down: bool) {
        match is_down {
            _ if self.is_reserved() => {}
            true => self.begin(id.cast_signed(), Fault::Kill),
            false => self.mend(id.cast_signed(), Some(Fault::Kill)),
        }
    }

    fn repair(&self) -> Pinned<'_, Result<(), String>> {
        Box::pin(async { self.repair_partitions(false).await.map(drop) })
    }
}

impl BrokerDriver {
    /// Several moves overflow a disk only together. Then they fit, until the disk fills up.
    pub(super) async fn check_manual_moves(&self) -> Result<(), Violation> {
        jobs::wind_up(self).await?;
        self.enlarge_disks();
        let all = (1..=self.count()).map(|id| (id, self.wishes_for(id)));
        let found = all.max_by_key(|it| it.1.len()).filter(|it| !it.1.is_empty());
        let Some((id, wishes)) = found else { return Ok(()) };
        let (cluster, broker) = (&self.site.cluster, id.cast_signed());
        let bytes: u64 = wishes.iter().map(|it| size(self.site.disks(), it.key)).sum();
        // On one volume, the moves that fit do not depend on the broker's choices.
        self.change_space(broker, Space::join);
        self.change_space(broker, |it| it.is_stalled = true);
        let had_cancel = self.reports_cancel(id).await;
        for room in [bytes - UNIT / 2, bytes + UNIT / 2] {
            self.leave_room(broker, room.cast_signed());
            rt::sleep::<SimEnv>(REPORT_AGE).await;
            self.ask_for(&wishes).await;
            self.check_fit(id, &wishes).map_err(Violation::safety)?;
        }
        rt::sleep::<SimEnv>(REPORT_AGE).await;
        self.check_fit(id, &wishes).map_err(Violation::safety)?;
        if !had_cancel && self.reports_cancel(id).await {
            return Err(Violation::safety("disks: a move that never fitted has begun"));
        }

        let leader = cluster.wait_for_leader().await?;
        self.leave_room(broker, -(UNIT / 2).cast_signed());
        if below(2) == 0 {
            cluster.kill(leader);
            cluster.start(leader);
        }
        cluster.wait_for(REACTION_LIMIT, || self.check_fit(id, &wishes)).await?;
        cluster.settle_under_load(cluster.size()).await?;
        rt::sleep::<SimEnv>(REPORT_AGE).await;
        self.check_fit(id, &wishes).map_err(Violation::safety)?;
        if !self.reports_cancel(id).await {
            return Err(Violation::safety("disks: the health does not name a cancelled move"));
        }
        yakt_base::probe::sometimes!("a manual move that no longer fits is cancelled", true);

        let forced: Vec<_> = wishes.iter().filter(|it| !self.has_replica(id, it.key)).collect();
        for wish in &forced {
            self.send(wish.request(true)).await;
        }
        rt::sleep::<SimEnv>(REPORT_AGE).await;
        if !forced.iter().all(|it| self.has_replica(id, it.key)) {
            return Err(Violation::safety("disks: a forced move is refused or cancelled"));
        }
        self.change_space(broker, |it| it.is_stalled = false);
        jobs::wind_up(self).await
    }

    /// Whether the health warns of a move to broker `id` that the leader has cancelled.
    async fn reports_cancel(&self, id: u32) -> bool {
        let health = jobs::ask(self, Request::get("/describe_health")).await.unwrap_or_default();
        let mut warnings = health["warnings"].as_array().into_iter().flatten();
        warnings.any(|it| it["kind"] == "cancelled_move" && it["brokers"] == json!([id]))
    }

    /// Moves of large partitions to broker `id`. Some have a second new replica, which gets in sync.
    fn wishes_for(&self, id: u32) -> Vec<Wish> {
        let model = self.model();
        let large = model.partitions.iter().filter(|it| {
            !it.replicas.contains(&id) && size(self.site.disks(), (it.topic, it.id)) >= UNIT
        });
        // Otherwise, the cancel of any other move would make room for those that only add.
        let all_add = below(3) == 0;
        let wishes = large.filter_map(|it| {
            let second = (1..=self.count()).find(|new| *new != id && !it.replicas.contains(new));
            let mut target = it.replicas[usize::from(!all_add && below(3) > 0)..].to_vec();
            target.extend(second.filter(|_| below(2) == 0).into_iter().chain([id]));
            Some(Wish { key: (it.topic, it.id), topic: model.topic_name(it.topic)?, target })
        });
        wishes.collect()
    }

    /// Sends one request of Kafka's protocol, or several of both protocols at the same time.
    async fn ask_for(&self, wishes: &[Wish]) {
        let for_kafka = |it: &Wish| {
            let target = it.target.iter().map(|id| id.cast_signed()).collect();
            requests::reassign(it.topic.clone(), it.key.1.cast_signed(), Some(target))
        };
        if below(2) == 0 {
            let mut request = for_kafka(&wishes[0]);
            request.topics = wishes.iter().flat_map(|it| for_kafka(it).topics).collect();
            self.ask(request).await;
            return;
        }
        let asked = wishes.iter().map(|it| async move {
            if below(2) == 0 {
                self.ask(for_kafka(it)).await;
            } else {
                self.send(it.request(false)).await;
            }
        });
        join_all(asked).await;
    }

    fn has_replica(&self, id: u32, key: Key) -> bool {
        let all = self.model().partitions;
        all.iter().any(|it| (it.topic, it.id) == key && it.replicas.contains(&id))
    }

    /// The bytes that a disk may still get, once its replicas are complete.
    fn room(&self, broker: i32) -> i64 {
        self.site.committed(broker)[0].room(TOLERATED_PERCENT)
    }

    /// Changes the files of other programs, so that the disk has this room.
    fn leave_room(&self, broker: i32, bytes: i64) {
        self.change_space(broker, |it| it.volumes[0].trash.clear());
        let surplus = self.room(broker) - bytes;
        self.change_space(broker, |it| {
            it.volumes[0].foreign = it.volumes[0].foreign.saturating_add_signed(surplus);
        });
    }

    /// The running moves must fit the disk of broker `id`, and no other move may fit beside them.
    fn check_fit(&self, id: u32, wishes: &[Wish]) -> Result<(), String> {
        let room = self.room(id.cast_signed());
        let mut left_out = wishes.iter().filter(|it| !self.has_replica(id, it.key));
        match left_out.find(|it| size(self.site.disks(), it.key).cast_signed() < room) {
            _ if room < 0 => Err(format!("disks: manual moves go on that will fill broker {id}")),
            Some(it) => Err(format!("disks: {:?} does not move, but fits on broker {id}", it.key)),
            None => Ok(()),
        }
    }
}

impl Wish {
    fn request(&self, force: bool) -> Request {
        let (Self { key: (topic, id), target, .. }, path) = (self, "/reassign_partition");
        Request::post(
            path,
            json!({ "topicUUID": topic, "partitionId": id, "replicas": target, "force": force }),
        )
    }
}
