//! The process of a broker or of one of Kafka's controllers: the requests that keep its log.

use std::future::pending;
use std::sync::Arc;

use futures_util::future::{join, join_all};
use yakt_cluster::env::rt;
use yakt_controller::kafka::ID_OFFSET;
use yakt_controller::kafka::protocol::brokers::BrokerListener;
use yakt_controller::kafka::protocol::controllers::ControllerRegistrationRequest;
use yakt_controller::kafka::protocol::election::{
    Begin, BeginQuorumEpochRequest, BeginTopic, VoteRequest, VoteTopic,
};
use yakt_controller::kafka::protocol::quorum::{
    Endpoint, FetchRequest, FetchSnapshotRequest, FetchTopic, Leader, NodeEndpoint, ReplicaState,
    SnapshotPartition, SnapshotTopic,
};
use yakt_controller::kafka::protocol::records::Voter;
use yakt_controller::kafka::protocol::{METADATA_TOPIC, METADATA_TOPIC_ID, code};
use yakt_sim_engine::record::hosts::node_of;
use yakt_sim_engine::world::env::SimEnv;

use super::broker;
use super::disk::{self, below};
use super::kraft::{Replica, Role, addr, address, endpoint, host, now};
use super::link::Link;
use super::site::{self, CLUSTER_ID, Site, pause};
use crate::exemptions;

mod listener;

/// Pause after a request without a result, in milliseconds. Kafka's 20 ms would slow the runs down.
const BACKOFF: u64 = 100;

/// Pause between two announcements of a leader, in milliseconds.
const ANNOUNCEMENT_INTERVAL: u64 = 1_000;

/// Pause between two registrations of a controller, in milliseconds.
const REGISTRATION_INTERVAL: u64 = 600;

/// The number of records by which a broker is [ahead](super::estate::Quirks::is_ahead).
const LOST_RECORDS: i64 = 1_000;

/// Starts replica `id`, unless it runs.
pub(super) fn start(site: &Arc<Site>, id: i32) {
    let (world, site) = (site.cluster.world(), Arc::clone(site));
    if world.is_running(&host(id)) {
        return;
    }
    let mut release = site.setup.release;
    if let Some(mut disk) = site.broker(id).map(|it| it.lock()) {
        // The operator has repaired a failed directory.
        (disk.process, release) = (disk::Process::default(), disk.release);
        disk.configs.begin_process();
    }
    site.step(id, |it| it.setup.release = release);
    drop(world.start(&host(id), move |env| async move {
        site.step(id, Replica::start);
        let process = Process { site, env, id };
        rt::detach::<SimEnv>(process.clone().replicate());
        if process.site.broker(id).is_some() {
            broker::run(process.env, &process.site, id).await;
        } else {
            join(process.listen(), process.register_controller()).await;
        }
    }));
}

/// Kafka has one error for a broken connection, and for a peer that sends the reader elsewhere.
const fn is_answer(error: i16) -> bool {
    error != code::BROKER_NOT_AVAILABLE
}

#[derive(Clone)]
struct Process {
    site: Arc<Site>,
    env: SimEnv,
    id: i32,
}

impl Process {
    fn look<T>(&self, see: impl FnOnce(&Replica) -> T) -> T {
        self.site.replica(self.id, see)
    }

    fn link(&self) -> Link {
        Link::new(self.env.clone(), Arc::clone(&self.site))
            .named(format!("raft-client-{}", self.id))
    }

    /// The addresses in its file: those of Kafka's controllers, if there are any.
    fn file(&self) -> Vec<String> {
        let nodes = (1..=self.site.cluster.size()).filter(|_| !self.site.has_controllers());
        self.site.setup.controllers.clone().map(addr).chain(nodes.map(site::listener)).collect()
    }

    /// Registers until the committed log shows this process.
    async fn register_controller(&self) {
        let (Endpoint { name, host, port }, mut link) = (endpoint(self.id), self.link());
        let request = ControllerRegistrationRequest {
            id: self.id,
            incarnation: rt::random_uuid::<SimEnv>(),
            can_migrate: false,
            listeners: vec![BrokerListener { name, host, port, protocol: 0 }],
            features: self.site.setup.release.features(),
        };
        while self.site.look(|it| Some(it.controllers.get(&self.id)?.incarnation))
            != Some(request.incarnation)
        {
            if let Some(addr) = self.look(Replica::controller) {
                link.call(&addr, &request).await;
            }
            pause(REGISTRATION_INTERVAL).await;
        }
    }

    /// Like Kafka, this drops its open requests at each change of the role.
    async fn replicate(self) {
        loop {
            let (turn, role, voters) = self.look(|it| (it.turn, it.role, Arc::clone(it.voters())));
            let others: Vec<_> = voters.iter().filter(|it| it.id != self.id).collect();
            let acting = async {
                match role {
                    Role::Unattached | Role::Follower => self.follow(turn).await,
                    Role::Prospective | Role::Candidate => {
                        _ = join_all(others.iter().map(|it| self.canvass(turn, it))).await;
                    }
                    Role::Leader => {
                        _ = join_all(others.iter().map(|it| self.announce(turn, it))).await;
                    }
                    Role::Resigned => {}
                }
            };
            let ended = self.site.until(self.id, |it| it.turn != turn);
            rt::race::<SimEnv, _, _>(ended, join(acting, self.keep_time())).await;
        }
    }

    async fn keep_time(&self) {
        loop {
            self.site.until(self.id, Replica::is_voter).await;
            pause(self.look(|it| it.deadline - now()).max(1).unsigned_abs()).await;
            self.site.step(self.id, Replica::tick);
        }
    }

    /// Takes the leader from an answer, and calls `rest` if the rest counts. Returns whether it has,
    /// but never returns after the role of `turn` has ended.
    async fn hear(
        &self,
        turn: u64,
        from: &str,
        (error, named): (i16, Leader),
        endpoints: Vec<NodeEndpoint>,
        rest: impl FnOnce(&mut Replica) -> Result<(), String>,
    ) -> bool {
        if self.site.has_controllers() {
            self.site.judge(|history| history.named(&named));
        }
        let told = endpoints.into_iter().find(|it| it.id == named.id);
        let told = told.map(|it| Endpoint { host: it.host, port: it.port, ..endpoint(self.id) });
        // A controller that restarts before it has the seal names its leader without an address. No
        // node can prevent the exit that follows, so it counts as a fault.
        if told.is_none()
            && node_of(from).is_none()
            && self.look(|it| it.turn == turn && it.needs_endpoint(&named))
        {
            exemptions::EXIT.count();
            self.site.kill(self.id);
            return pending().await;
        }
        // Nor can a node prevent the exit of a replica whose log lacks its stored leader, and which
        // then asks that leader of Kafka first. The operator follows the manual.
        if error == code::NONE
            && node_of(from).is_none()
            && self.file().iter().any(|it| it == from)
            && self
                .look(|it| it.turn == turn && it.role == Role::Unattached && it.current() == named)
        {
            if self.site.broker(self.id).is_some() {
                self.site.step(self.id, Replica::delete_quorum_state);
            }
            exemptions::EXIT.count();
            self.site.kill(self.id);
            return pending().await;
        }
        let counts = self.site.try_step(self.id, |it| {
            if it.turn == turn && it.hear(error, &named, told)? {
                rest(it).map(|()| true)
            } else {
                Ok(false)
            }
        });
        match counts {
            Some(counts) if self.look(|it| it.turn) == turn => counts,
            _ => pending().await,
        }
    }

    async fn canvass(&self, turn: u64, voter: &Voter) {
        let to = &address(&voter.endpoints[0]);
        let partitions = vec![self.look(|it| it.candidacy(voter))];
        let topics = vec![VoteTopic { name: METADATA_TOPIC.to_owned(), partitions }];
        let request = VoteRequest { cluster_id: None, voter_id: voter.id, topics };
        loop {
            if let Some(response) = self.link().call_in(2, to, &request).await {
                let answer = &response.topics[0].partitions[0];
                let named = Leader { id: answer.leader_id, epoch: answer.leader_epoch };
                let count = |it: &mut Replica| {
                    it.count_vote(voter.id, answer.is_granted);
                    Ok(())
                };
                if self.hear(turn, to, (answer.error, named), response.endpoints, count).await {
                    return;
                }
            }
            pause(BACKOFF).await;
        }
    }

    async fn announce(&self, turn: u64, voter: &Voter) {
        let to = &address(&voter.endpoints[0]);
        let begin = Begin {
            index: 0,
            voter_directory: voter.directory,
            leader_id: self.id,
            leader_epoch: self.look(|it| it.epoch),
        };
        let topics = vec![BeginTopic { name: METADATA_TOPIC.to_owned(), partitions: vec![begin] }];
        let request = BeginQuorumEpochRequest {
            cluster_id: None,
            voter_id: voter.id,
            topics,
            endpoints: vec![endpoint(self.id)],
        };
        let mut line = self.link();
        loop {
            if let Some(response) = line.call_in(1, to, &request).await {
                let answer = &response.topics[0].partitions[0];
                let named = Leader { id: answer.leader_id, epoch: answer.leader_epoch };
                self.hear(turn, to, (answer.error, named), response.endpoints, |_| Ok(())).await;
            }
            pause(ANNOUNCEMENT_INTERVAL).await;
        }
    }

    /// Fetches from the leader. Only a leader that gives no answer makes it ask an address of its
    /// file.
    async fn follow(&self, turn: u64) {
        let file = self.file();
        let (mut to_leader, mut to_file) = (self.link(), self.link());
        loop {
            let was_voter = self.look(Replica::is_voter);
            let mut is_served =
                match self.look(|it| (it.source().as_ref().map(address), it.next_chunk())) {
                    (Some(leader), Some(chunk)) => {
                        self.download(turn, &mut to_leader, &leader, chunk).await
                    }
                    (Some(leader), None) => self.fetch(turn, &mut to_leader, &leader).await,
                    (None, _) => None,
                };
            if is_served.is_none() {
                is_served = self.fetch(turn, &mut to_file, &file[below(file.len())]).await;
            }
            if is_served != Some(true) {
                pause(BACKOFF).await;
            } else if was_voter != self.look(Replica::is_voter) && below(2) == 0 {
                // A fault can so come between the sync of a seal and the fetch that confirms it.
                pause(1).await;
            }
        }
    }

    async fn fetch(&self, turn: u64, line: &mut Link, from: &str) -> Option<bool> {
        let quirks = || self.site.broker(self.id).map(|it| it.lock().quirks).unwrap_or_default();
        while quirks().is_blind {
            pause(BACKOFF).await;
        }
        let mut asked = self.look(Replica::next_fetch);
        asked.offset += i64::from(quirks().is_ahead) * LOST_RECORDS;
        let request = FetchRequest {
            cluster_id: Some(CLUSTER_ID.to_owned()),
            replica: ReplicaState { id: self.id, epoch: -1 },
            max_wait_ms: 500,
            max_bytes: [300, 8 << 20, 300, 6_400][self.id.unsigned_abs() as usize % 4],
            topics: vec![FetchTopic { id: METADATA_TOPIC_ID, partitions: vec![asked] }],
            ..Default::default()
        };
        let (disk, installs) = (self.site.broker(self.id), self.site.cluster.watch().installs());
        let was_outdated = disk.is_some_and(|it| it.lock().is_outdated);
        let mut response =
            line.call_in(self.look(|it| it.setup.release.fetch_version()), from, &request).await?;
        self.site.try_step(self.id, |_| match response.error {
            code::NONE => Ok(()),
            error => Err(format!("a fetch fails with the error {error}")),
        })?;
        let answer = response.topics.pop()?.partitions.pop_if(|it| is_answer(it.error))?;
        let endpoints = response.endpoints.into_iter().filter_map(|it| {
            Some(NodeEndpoint { id: it.id, host: it.host, port: it.port.try_into().ok()? })
        });
        if let Some(disk) = disk.map(|it| it.lock()) {
            let wrong = if was_outdated { code::NONE } else { code::OFFSET_OUT_OF_RANGE };
            if answer.error == wrong && was_outdated == disk.is_outdated {
                let kind = if was_outdated { "lost" } else { "sound" };
                self.site.report(format!(
                    "kafka: broker {} has {kind} metadata, and gets {answer:?}",
                    self.id
                ));
            }
            if was_outdated {
                return None;
            }
            if answer.snapshot.end_offset >= 0 {
                self.site.check_offer(&disk, from);
            }
        }
        let (named, committed) = ((answer.error, answer.leader.clone()), answer.high_watermark);
        // Kafka repeats a fetch immediately, and a leader's first answer only introduces it.
        let is_introduced = named.0 == code::NOT_LEADER_OR_FOLLOWER
            && node_of(from).is_some_and(|node| {
                i64::from(named.1.id) == i64::from(ID_OFFSET) + node.cast_signed()
            });
        let counts =
            self.hear(turn, from, named, endpoints.collect(), |it| it.take_records(answer)).await;
        if let Some(mut disk) = disk.map(|it| it.lock()).filter(|it| it.applied == committed) {
            disk.process.installs = Some(installs);
        }
        Some(counts || is_introduced)
    }

    async fn download(
        &self,
        turn: u64,
        line: &mut Link,
        from: &str,
        asked: SnapshotPartition,
    ) -> Option<bool> {
        let topics =
            vec![SnapshotTopic { name: METADATA_TOPIC.to_owned(), partitions: vec![asked] }];
        let request = FetchSnapshotRequest { replica_id: self.id, topics, ..Default::default() };
        let mut response = line.call(from, &request).await?;
        let chunk = response.topics.pop()?.partitions.pop_if(|it| is_answer(it.error))?;
        Some(
            self.hear(turn, from, (chunk.error, chunk.leader.clone()), response.endpoints, |it| {
                it.take_chunk(&chunk)
            })
            .await,
        )
    }
}
