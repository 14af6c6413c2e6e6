//! A broker's process. It stores no messages, but asks its controller what a real one asks.

use std::sync::Arc;
use std::time::Duration;

use yakt::env::rt;
use yakt::kraft::kafka::protocol::brokers::{
    AllocateProducerIdsRequest, AlterPartitionRequest, AssignReplicasToDirsRequest,
    BrokerHeartbeatRequest, BrokerListener, BrokerRegistrationRequest, BrokerState, Directory,
    DirectoryTopic, IsrChange, IsrTopic,
};
use yakt::kraft::kafka::protocol::quorum::{FeatureLevels, PartitionIndex};
use yakt::kraft::kafka::protocol::{Request, code};
use yakt::metadata::Uuid;

use super::follower::Follower;
use super::link::Link;
use super::site::{CLUSTER_ID, Site, directory, host};
use crate::world::env::SimEnv;

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(400);

/// The errors after which a broker sends a request again.
const TRANSIENT: [i16; 2] = [code::NOT_CONTROLLER, code::REQUEST_TIMED_OUT];

/// The directory of a replica whose broker has not chosen one.
const UNASSIGNED: Uuid = Uuid::from_u128(1);

/// Starts broker `id`, unless it runs.
pub(super) fn start(site: &Arc<Site>, id: i32) {
    let (world, site) = (site.cluster.world().clone(), Arc::clone(site));
    if world.is_running(&host(id)) {
        return;
    }
    {
        let mut disk = site.disk(id).lock();
        // The operator has repaired the directory.
        (disk.has_failed, disk.wants_to_stop, disk.broker_epoch) = (false, false, None);
    }
    drop(world.start(&host(id), move |env| async move {
        let follower = Follower { site: &site, id, link: Link::new(env.clone()) };
        let broker = Broker { site: &site, id, link: Link::new(env) };
        rt::race::<SimEnv, _, _>(follower.run(), broker.run()).await;
    }));
}

struct Broker<'a> {
    site: &'a Site,
    id: i32,
    link: Link,
}

impl Broker<'_> {
    /// Runs until the controller lets the broker stop, or has unregistered it.
    async fn run(mut self) {
        let broker_epoch = self.register().await;
        self.site.disk(self.id).lock().broker_epoch = Some(broker_epoch);
        while self.beat(broker_epoch).await {
            self.assign_directories(broker_epoch).await;
            self.expand_isrs(broker_epoch).await;
            if rt::random::<SimEnv>().is_multiple_of(16) {
                let request = AllocateProducerIdsRequest { broker_id: self.id, broker_epoch };
                if let Some(block) = self.call(&request).await.filter(|it| it.error == code::NONE) {
                    self.site.judged(|judge| {
                        judge.issued(block.first..block.first + i64::from(block.count));
                    });
                }
            }
            rt::sleep::<SimEnv>(HEARTBEAT_INTERVAL).await;
        }
    }

    async fn call<R: Request>(&mut self, request: &R) -> Option<R::Response> {
        let addr = self.site.disk(self.id).lock().controller()?;
        self.link.call(&addr, request).await
    }

    /// Notes a contradiction unless `error` is transient or one of the `expected`.
    fn expect(&self, request: &str, error: i16, expected: &[i16]) {
        let is_expected = TRANSIENT.contains(&error) || expected.contains(&error);
        self.site.judged(|judge| {
            judge.demand(is_expected, || format!("a {request} gets the error {error}"));
        });
    }

    /// The number of its directories.
    const fn directories(&self) -> u64 {
        if self.id % 2 == 0 { 2 } else { 1 }
    }

    async fn register(&mut self) -> i64 {
        let features = ["group", "kraft", "metadata", "share", "streams", "transaction"];
        let levels = |name| FeatureLevels { name: format!("{name}.version"), min: 0, max: 29 };
        let listener = BrokerListener {
            name: "MAIN".to_owned(),
            host: host(self.id),
            port: 9092,
            protocol: (self.id == 1).into(),
        };
        let request = BrokerRegistrationRequest {
            broker_id: self.id,
            cluster_id: CLUSTER_ID.to_owned(),
            incarnation: rt::random_uuid::<SimEnv>(),
            listeners: vec![listener],
            features: features.map(levels).into(),
            rack: (self.id > 2).then(|| "far".to_owned()),
            log_dirs: (0..self.directories()).map(|number| directory(self.id, number)).collect(),
            ..Default::default()
        };
        loop {
            match self.call(&request).await {
                Some(answer) if answer.error == code::NONE => return answer.broker_epoch,
                // An operator may have unregistered this process after a lost answer.
                Some(answer) if answer.error == code::INVALID_REQUEST => return 0,
                Some(answer) => self.expect(
                    "registration",
                    answer.error,
                    &[code::DUPLICATE_BROKER_REGISTRATION],
                ),
                None => {}
            }
            rt::sleep::<SimEnv>(HEARTBEAT_INTERVAL / 2).await;
        }
    }

    /// Sends a heartbeat. Returns whether the broker goes on.
    async fn beat(&mut self, broker_epoch: i64) -> bool {
        let request = {
            let disk = self.site.disk(self.id).lock();
            BrokerHeartbeatRequest {
                broker_id: self.id,
                broker_epoch,
                last_offset: disk.end.0 - 1,
                want_fence: false,
                want_shut_down: disk.wants_to_stop,
                offline_dirs: disk.has_failed.then(|| directory(self.id, 1)).into_iter().collect(),
            }
        };
        let Some(answer) = self.call(&request).await else { return true };
        self.expect("heartbeat", answer.error, &[code::NONE, code::STALE_BROKER_EPOCH]);
        if answer.error != code::NONE {
            return answer.error != code::STALE_BROKER_EPOCH;
        }
        self.site.judged(|judge| {
            let is_caught_up = request.last_offset >= broker_epoch;
            let is_right = answer.is_caught_up == is_caught_up
                && (is_caught_up || answer.is_fenced)
                && (request.want_shut_down || !answer.should_shut_down);
            judge.demand(is_right, || format!("{request:?} gets {answer:?}"));
            if answer.should_shut_down {
                judge.dismissed(self.id);
            }
        });
        !answer.should_shut_down
    }

    /// Names a directory for each replica that has none.
    async fn assign_directories(&mut self, broker_epoch: i64) {
        let directories: Vec<_> = {
            let disk = self.site.disk(self.id).lock();
            let unassigned = disk.image.partitions.values().filter(|it| {
                it.replicas.iter().zip(&it.directories).any(|pair| pair == (&self.id, &UNASSIGNED))
            });
            let assigned = unassigned.map(|it| Directory {
                id: directory(self.id, rt::random::<SimEnv>() % self.directories()),
                topics: vec![DirectoryTopic {
                    id: it.topic,
                    partitions: vec![PartitionIndex { index: it.index }],
                }],
            });
            assigned.collect()
        };
        if !directories.is_empty() {
            let request =
                AssignReplicasToDirsRequest { broker_id: self.id, broker_epoch, directories };
            if let Some(answer) = self.call(&request).await {
                self.expect(
                    "directory assignment",
                    answer.error,
                    &[code::NONE, code::STALE_BROKER_EPOCH],
                );
            }
        }
    }

    /// Asks to add the active replicas to the ISRs of the partitions that this broker leads.
    async fn expand_isrs(&mut self, broker_epoch: i64) {
        let topics: Vec<_> = {
            let image = &self.site.disk(self.id).lock().image;
            let led = image.partitions.values().filter(|it| it.leader == self.id);
            let changes = led.filter_map(|it| {
                let members =
                    it.replicas.iter().zip(&it.directories).filter_map(|(id, directory)| {
                        let broker = image.brokers.get(id)?;
                        let is_online =
                            *directory == UNASSIGNED || broker.log_dirs.contains(directory);
                        let is_active =
                            is_online && !broker.is_fenced && !broker.in_controlled_shutdown;
                        is_active.then_some(BrokerState { id: *id, epoch: broker.broker_epoch })
                    });
                let change = IsrChange {
                    index: it.index,
                    leader_epoch: it.leader_epoch,
                    partition_epoch: it.partition_epoch,
                    members: members.collect(),
                    ..Default::default()
                };
                (change.members.len() > it.isr.len())
                    .then(|| IsrTopic { id: it.topic, partitions: vec![change] })
            });
            changes.collect()
        };
        if topics.is_empty() {
            return;
        }
        let request = AlterPartitionRequest { broker_id: self.id, broker_epoch, topics };
        for topic in self.call(&request).await.into_iter().flat_map(|answer| answer.topics) {
            for result in topic.partitions.iter().filter(|result| result.error == code::NONE) {
                self.site.judged(|judge| judge.altered(topic.id, result));
            }
        }
    }
}
