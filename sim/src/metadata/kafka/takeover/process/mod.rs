//! The process of one of Kafka's replicas: the requests of each role.

use std::future::pending;
use std::sync::Arc;

use futures_util::future::{join, join_all};
use yakt::env::rt;
use yakt::kraft::kafka::protocol::election::{
    Begin, BeginQuorumEpochRequest, BeginTopic, VoteRequest, VoteTopic,
};
use yakt::kraft::kafka::protocol::quorum::{
    Endpoint, FetchRequest, FetchSnapshotRequest, FetchTopic, Leader, NodeEndpoint, ReplicaState,
    SnapshotPartition, SnapshotTopic,
};
use yakt::kraft::kafka::protocol::records::Voter;
use yakt::kraft::kafka::protocol::{METADATA_TOPIC, METADATA_TOPIC_ID, code};

use super::super::disk::below;
use super::super::kraft::{BROKERS, Replica, Role, endpoint, host, now};
use super::super::site::CLUSTER_ID;
use super::estate::{Estate, pause};
use super::line::Line;
use crate::record::hosts::node_of;
use crate::world::env::SimEnv;

mod listener;
mod registration;

/// Pause after a request without a result, in milliseconds. Kafka's 20 ms would slow the runs down.
const BACKOFF: u64 = 100;

/// Pause between two announcements of a leader, in milliseconds.
const ANNOUNCEMENT_INTERVAL: u64 = 1_000;

/// Starts replica `id`, unless it runs.
pub(super) fn start(estate: &Arc<Estate>, id: i32) {
    let (world, estate) = (estate.cluster.world(), Arc::clone(estate));
    if world.is_running(&host(id)) {
        return;
    }
    drop(world.start(&host(id), move |env| async move {
        estate.step(id, Replica::start);
        let process = Process { estate, env, id };
        rt::detach::<SimEnv>(process.clone().replicate());
        if BROKERS.contains(&id) {
            process.be_broker().await;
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
    estate: Arc<Estate>,
    env: SimEnv,
    id: i32,
}

impl Process {
    fn look<T>(&self, see: impl FnOnce(&Replica) -> T) -> T {
        self.estate.look(self.id, see)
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
            let ended = self.estate.until(self.id, |it| it.turn != turn);
            rt::race::<SimEnv, _, _>(ended, join(acting, self.keep_time())).await;
        }
    }

    async fn keep_time(&self) {
        loop {
            self.estate.until(self.id, Replica::is_voter).await;
            pause(self.look(|it| it.deadline - now()).max(1).unsigned_abs()).await;
            self.estate.step(self.id, Replica::tick);
        }
    }

    /// Takes the leader from an answer, and calls `rest` if the rest counts. Returns whether it has,
    /// but never returns after the role of `turn` has ended.
    async fn hear(
        &self,
        turn: u64,
        from: &Endpoint,
        (error, named): (i16, Leader),
        endpoints: Vec<NodeEndpoint>,
        rest: impl FnOnce(&mut Replica) -> Result<(), String>,
    ) -> bool {
        self.estate.judge(|history| history.named(&named));
        let told = endpoints.into_iter().find(|it| it.id == named.id);
        let told = told.map(|it| Endpoint { host: it.host, port: it.port, ..endpoint(self.id) });
        // A controller that restarts before it has the seal names its leader without an address. No
        // node can prevent the exit that follows, so it counts as a fault.
        if told.is_none()
            && node_of(&from.host).is_none()
            && self.look(|it| it.turn == turn && it.needs_endpoint(&named))
        {
            self.estate.cluster.world().kill(&host(self.id));
            return pending().await;
        }
        // Nor can a node prevent the exit of a replica that lacks the record of a handback, and
        // then asks Kafka's leader first. The operator follows the manual.
        if error == code::NONE
            && node_of(&from.host).is_none()
            && self
                .look(|it| it.turn == turn && it.role == Role::Unattached && it.current() == named)
        {
            if BROKERS.contains(&self.id) {
                self.estate.step(self.id, Replica::delete_quorum_state);
            }
            self.estate.cluster.world().kill(&host(self.id));
            return pending().await;
        }
        let counts = self.estate.try_step(self.id, |it| {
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
        let partitions = vec![self.look(|it| it.candidacy(voter))];
        let topics = vec![VoteTopic { name: METADATA_TOPIC.to_owned(), partitions }];
        let request = VoteRequest { cluster_id: None, voter_id: voter.id, topics };
        loop {
            if let Some(response) =
                Line::new(&self.env).call(&voter.endpoints[0], &request, 2).await
            {
                let answer = &response.topics[0].partitions[0];
                let named = Leader { id: answer.leader_id, epoch: answer.leader_epoch };
                let count = |it: &mut Replica| {
                    it.count_vote(voter.id, answer.is_granted);
                    Ok(())
                };
                if self
                    .hear(
                        turn,
                        &voter.endpoints[0],
                        (answer.error, named),
                        response.endpoints,
                        count,
                    )
                    .await
                {
                    return;
                }
            }
            pause(BACKOFF).await;
        }
    }

    async fn announce(&self, turn: u64, voter: &Voter) {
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
        let mut line = Line::new(&self.env);
        loop {
            if let Some(response) = line.call(&voter.endpoints[0], &request, 1).await {
                let answer = &response.topics[0].partitions[0];
                let named = Leader { id: answer.leader_id, epoch: answer.leader_epoch };
                self.hear(
                    turn,
                    &voter.endpoints[0],
                    (answer.error, named),
                    response.endpoints,
                    |_| Ok(()),
                )
                .await;
            }
            pause(ANNOUNCEMENT_INTERVAL).await;
        }
    }

    /// Fetches from the leader. Only a leader that gives no answer makes it ask an address of its
    /// file, and the file names only Kafka's controllers.
    async fn follow(&self, turn: u64) {
        let file: Vec<_> = self.estate.setup.controllers.clone().map(endpoint).collect();
        let (mut to_leader, mut to_file) = (Line::new(&self.env), Line::new(&self.env));
        loop {
            let was_voter = self.look(Replica::is_voter);
            let mut is_served = match self.look(|it| (it.source(), it.next_chunk())) {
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

    async fn fetch(&self, turn: u64, line: &mut Line, from: &Endpoint) -> Option<bool> {
        let request = FetchRequest {
            cluster_id: Some(CLUSTER_ID.to_owned()),
            replica: ReplicaState { id: self.id, epoch: -1 },
            max_wait_ms: 500,
            max_bytes: if self.id % 2 == 0 { 300 } else { 8 << 20 },
            topics: vec![FetchTopic {
                id: METADATA_TOPIC_ID,
                partitions: vec![self.look(Replica::next_fetch)],
            }],
            ..Default::default()
        };
        let mut response =
            line.call(from, &request, self.estate.setup.release.fetch_version()).await?;
        self.estate.try_step(self.id, |_| match response.error {
            code::NONE => Ok(()),
            error => Err(format!("a fetch fails with the error {error}")),
        })?;
        let answer = response.topics.pop()?.partitions.pop_if(|it| is_answer(it.error))?;
        let endpoints = response.endpoints.into_iter().filter_map(|it| {
            Some(NodeEndpoint { id: it.id, host: it.host, port: it.port.try_into().ok()? })
        });
        Some(
            self.hear(
                turn,
                from,
                (answer.error, answer.leader.clone()),
                endpoints.collect(),
                |it| it.take_records(answer),
            )
            .await,
        )
    }

    async fn download(
        &self,
        turn: u64,
        line: &mut Line,
        from: &Endpoint,
        asked: SnapshotPartition,
    ) -> Option<bool> {
        let topics =
            vec![SnapshotTopic { name: METADATA_TOPIC.to_owned(), partitions: vec![asked] }];
        let request = FetchSnapshotRequest { replica_id: self.id, topics, ..Default::default() };
        let mut response = line.call(from, &request, 1).await?;
        let chunk = response.topics.pop()?.partitions.pop_if(|it| is_answer(it.error))?;
        Some(
            self.hear(turn, from, (chunk.error, chunk.leader.clone()), response.endpoints, |it| {
                it.take_chunk(&chunk)
            })
            .await,
        )
    }
}
