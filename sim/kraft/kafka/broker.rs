//! A broker's requests. It asks the controller of either quorum what a real one asks.

use std::sync::Arc;
use std::time::Duration;

use yakt_cluster::env::rt;
use yakt_controller::kafka::protocol::brokers::{
    AllocateProducerIdsRequest, AlterPartitionRequest, AssignReplicasToDirsRequest,
    BrokerHeartbeatRequest, BrokerListener, BrokerRegistrationRequest, BrokerState, Directory,
    DirectoryTopic, IsrChange, IsrTopic,
};
use yakt_controller::kafka::protocol::quorum::PartitionIndex;
use yakt_controller::kafka::protocol::{Request, code};
use yakt_sim_engine::world::env::SimEnv;

use super::disk::{Disk, Process, stated_directory};
use super::image::key;
use super::kraft::{Replica, now};
use super::link::Link;
use super::release::Release;
use super::site::{CLUSTER_ID, Site, host};
use super::{messages, volumes};

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(400);

/// A broker exits if it cannot register within this time.
const REGISTRATION_LIMIT: Duration = Duration::from_mins(1);

/// The errors after which a broker sends a request again.
const TRANSIENT: [i16; 2] = [code::NOT_CONTROLLER, code::REQUEST_TIMED_OUT];

/// The first level of `metadata.version` with cordoned directories.
const CORDON_LEVEL: i16 = 30;

/// Runs broker `id` beside its copy of the metadata's log, until it may stop.
pub(super) async fn run(env: SimEnv, site: &Arc<Site>, id: i32) {
    Broker { site, id, link: Link::new(env.clone(), Arc::clone(site)), env }.run().await;
    site.disk(id).lock().process = Process::default();
}

struct Broker<'a> {
    site: &'a Site,
    id: i32,
    link: Link,
    env: SimEnv,
}

impl Broker<'_> {
    /// Runs until the controller lets the broker stop, or has unregistered it.
    async fn run(mut self) {
        let broker_epoch = self.register().await;
        let (site, id) = (Arc::clone(&self.link.site), self.id);
        site.disk(id).lock().process.broker_epoch = Some(broker_epoch);
        site.audit(|ledger| site.disk(id).lock().publish(false, ledger));
        rt::detach::<SimEnv>(async move { site.replicate(id, broker_epoch).await });
        while self.beat(broker_epoch).await {
            self.assign_directories(broker_epoch).await;
            self.change_isrs(broker_epoch).await;
            self.site.audit(|ledger| self.site.disk(id).lock().delete_expired(ledger));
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
        self.call_in(*R::API.versions.end(), request).await
    }

    async fn call_in<R: Request>(&mut self, version: i16, request: &R) -> Option<R::Response> {
        let addr = self.site.replica(self.id, Replica::controller)?;
        self.link.call_in(version, &addr, request).await
    }

    /// Notes a contradiction unless `error` is transient or one of the `expected`.
    fn expect(&self, request: &str, error: i16, expected: &[i16]) {
        let is_expected = TRANSIENT.contains(&error) || expected.contains(&error);
        self.site.judged(|judge| {
            judge.demand(is_expected, || format!("a {request} gets the error {error}"));
        });
    }

    async fn register(&mut self) -> i64 {
        let (mut release, log_dirs, previous_epoch) = {
            let mut disk = self.site.disk(self.id).lock();
            (disk.release, disk.directories.clone(), disk.clean_epoch.take().unwrap_or(-1))
        };
        let listener = BrokerListener {
            name: "MAIN".to_owned(),
            host: host(self.id),
            port: 9092,
            protocol: (self.id == 1).into(),
        };
        let open = BrokerListener {
            name: "OPEN".to_owned(),
            host: host(self.id),
            port: volumes::PORT,
            protocol: 0,
        };
        let near = self.site.participants.has_healer.then_some("near");
        let mut request = BrokerRegistrationRequest {
            broker_id: self.id,
            cluster_id: CLUSTER_ID.to_owned(),
            incarnation: rt::random_uuid::<SimEnv>(),
            listeners: vec![listener, open],
            features: release.features(),
            rack: (self.id > 2).then_some("far").or(near).map(str::to_owned),
            log_dirs,
            previous_epoch,
            ..Default::default()
        };
        let deadline = rt::now::<SimEnv>() + REGISTRATION_LIMIT;
        loop {
            self.exit_without_metadata(deadline).await;
            match self.call(&request).await {
                Some(answer) if answer.error == code::NONE => return answer.broker_epoch,
                // An operator may have unregistered this process after a lost answer.
                Some(answer) if answer.error == code::INVALID_REQUEST => return 0,
                // The cluster has risen above its release, so the operator upgrades it.
                Some(answer)
                    if answer.error == code::UNSUPPORTED_VERSION && release != Release::NEWEST =>
                {
                    release = Release::NEWEST;
                    (self.site.disk(self.id).lock().release, request.features) =
                        (release, release.features());
                }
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

    /// Up to 4.1, one fetch timeout confines a broker to its signposts. Without a log, it knows no voter
    /// and sends no request that could make the nodes raise their epoch. Only its exit ends that.
    async fn exit_without_metadata(&self, deadline: rt::Instant<SimEnv>) {
        let is_confined = |it: &Replica| it.leader.is_some() && it.source().is_none();
        let is_lost = |it: &Replica| is_confined(it) && it.controller().is_none();
        if rt::now::<SimEnv>() > deadline && self.site.replica(self.id, is_lost) {
            self.site.kill(self.id);
            std::future::pending::<()>().await;
        }
    }

    /// Sends a heartbeat. Returns whether the broker goes on.
    async fn beat(&mut self, broker_epoch: i64) -> bool {
        let version = self.site.disk(self.id).lock().release.heartbeat_version();
        let request = {
            let disk = self.site.disk(self.id).lock();
            let may_cordon = disk.process.is_serving && disk.image.has_level(CORDON_LEVEL);
            BrokerHeartbeatRequest {
                broker_id: self.id,
                broker_epoch,
                last_offset: disk.applied - 1,
                want_fence: false,
                want_shut_down: disk.process.wants_to_stop,
                offline_dirs: disk.process.failed.into_iter().collect(),
                cordoned_dirs: may_cordon.then(|| disk.process.cordoned.clone()),
            }
        };
        let Some(answer) = self.call_in(version, &request).await else { return true };
        if answer.error != code::NONE {
            let is_outdated = self.site.disk(self.id).lock().is_outdated;
            let known = self.site.look(|image| Some(image.brokers.get(&self.id)?.broker_epoch));
            let may_be_stale = is_outdated || known != Some(broker_epoch);
            self.expect(
                "heartbeat",
                answer.error,
                may_be_stale.then_some(code::STALE_BROKER_EPOCH).as_slice(),
            );
            return answer.error != code::STALE_BROKER_EPOCH || is_outdated;
        }
        self.site.judged(|judge| {
            let is_asked = request.want_shut_down || !answer.should_shut_down;
            judge.demand(is_asked, || format!("{request:?} gets {answer:?}"));
        });
        // A broker opens its port when it is first unfenced.
        if !answer.is_fenced
            && self.site.disk(self.id).lock().process.unfenced.replace(now()).is_none()
        {
            rt::detach::<SimEnv>(volumes::listen(
                self.env.clone(),
                Arc::clone(&self.link.site),
                self.id,
            ));
        }
        if answer.should_shut_down {
            self.site.disk(self.id).lock().stop_cleanly();
        }
        !answer.should_shut_down
    }

    /// Reports each replica that is in another directory than the metadata says.
    async fn assign_directories(&mut self, broker_epoch: i64) {
        let directories: Vec<_> = {
            let disk = self.site.disk(self.id).lock();
            let misplaced = disk.image.partitions.values().filter_map(|it| {
                let actual = disk.replicas.get(&key(it))?.directory;
                (disk.process.is_serving && stated_directory(it, self.id)? != actual)
                    .then_some((it, actual))
            });
            let assigned = misplaced.map(|(it, id)| Directory {
                id,
                topics: vec![DirectoryTopic {
                    id: it.topic,
                    partitions: vec![PartitionIndex { index: it.index }],
                }],
            });
            // Kafka's `MAX_ASSIGNMENTS_PER_REQUEST`.
            assigned.take(2_250).collect()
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

    /// Asks to add the followers that have caught up to the ISRs, and to remove the late ones.
    async fn change_isrs(&mut self, broker_epoch: i64) {
        let topics: Vec<_> = {
            let Disk { image, replicas, process, .. } = &mut *self.site.disk(self.id).lock();
            let is_active = |id: u32| image.is_active(id.cast_signed());
            let changes = process.roles.leading.iter_mut().filter_map(|(key, leading)| {
                let replica =
                    replicas.get(key).filter(|it| Some(it.directory) != process.failed)?;
                let members = leading.wanted_isr(&replica.log, is_active)?.into_iter();
                let members = members.map(|(id, registration)| BrokerState {
                    id: id.cast_signed(),
                    epoch: registration.map_or(-1, messages::broker_epoch),
                });
                let change = IsrChange {
                    index: key.1.cast_signed(),
                    leader_epoch: leading.record.leader_epoch.get().cast_signed(),
                    partition_epoch: leading.record.partition_epoch.get().cast_signed(),
                    members: members.collect(),
                    ..Default::default()
                };
                Some(IsrTopic { id: key.0, partitions: vec![change] })
            });
            changes.collect()
        };
        if topics.is_empty() {
            return;
        }
        let request = AlterPartitionRequest { broker_id: self.id, broker_epoch, topics };
        self.call(&request).await;
    }
}
