//! Clients that write and read at the time of a fault.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::{join, join_all};
use madsim::task::JoinHandle;
use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;

use super::stage::Stage;
use crate::check::members::Order;
use crate::load::client::Client;
use crate::record::coverage::Site;
use crate::record::hosts::http;
use crate::record::request::Request;
use crate::record::steps::StepKind;
use crate::world::env::SimEnv;

/// Length of a long name in bytes. A topic's name has at most 249.
const LONG_NAME_BYTES: usize = 240;

/// Largest number of attempts for one read. A read is retried after a server error or a missing
/// answer.
const READS_MAX: usize = 20;
/// Pause between two such attempts.
const READ_PAUSE: Duration = Duration::from_millis(10);

/// Number of acknowledged writes that are read again. The last ones are the most likely to be lost.
const LAST_WRITES: usize = 16;

/// Pause between two requests for the metrics of a node.
const METRICS_INTERVAL: Duration = Duration::from_millis(25);

impl Stage {
    fn client(&self, env: &SimEnv) -> Client {
        Client::new(env.clone()).noting(self.cluster.exchanges().clone())
    }

    /// Starts `count` clients that write at node `id`: one every `gap` milliseconds, or all at the
    /// same time if `gap` is 0. Each client then reads its write at node `reader`, if there is one.
    pub(super) fn write(
        &self,
        id: NodeId,
        (count, gap): (u64, u64),
        reader: Option<NodeId>,
    ) -> JoinHandle<()> {
        let (stage, number) = (self.clone(), self.next_client());
        self.world().start(&format!("burst{number}"), move |env| async move {
            let (stage, env) = (&stage, &env);
            let write = |nth: u64| async move {
                if gap > 0 {
                    rt::sleep::<SimEnv>(Duration::from_millis(gap * nth)).await;
                }
                let (mut client, name) = (stage.client(env), format!("burst{number}-{nth}"));
                if !write(&mut client, id, &stage.cluster.service().write(&name)).await {
                    return;
                }
                stage.acknowledged.lock().push(name.clone());
                if let Some(reader) = reader {
                    let deposed = stage.cluster.is_deposed(reader);
                    stage.cluster.watch().coverage().reach(Site::ReadAtDeposed, deposed);
                    stage.read_one(&mut client, reader, &name).await;
                }
            };
            join_all((0..count).map(write)).await;
        })
    }

    /// Starts a client that writes an object with a long name at node `id`. Returns whether the
    /// write was acknowledged, or refused because the cluster is a shadow.
    pub(super) fn write_long(&self, id: NodeId) -> JoinHandle<bool> {
        let (stage, number) = (self.clone(), self.next_client());
        self.world().start(&format!("burst{number}"), move |env| async move {
            let name = format!("{:-<LONG_NAME_BYTES$}", format!("burst{number}"));
            let answer =
                stage.client(&env).send(&http(id), &stage.cluster.service().write(&name)).await;
            answer.is_ok_and(|it| it.status.is_success() || it.body["code"] == "not_in_control")
        })
    }

    /// Makes `count` clients read the last acknowledged writes. They read at node `id`, or spread
    /// over all nodes if `id` is `None`.
    pub(super) async fn read(&self, id: Option<NodeId>, count: u64) {
        if let Some(sequence) = &self.sequence {
            let elected = sequence.awaited == Some(StepKind::Elected);
            self.cluster.watch().coverage().reach(Site::ReadersAtElection, elected);
        }
        let names = self.acknowledged.lock().clone();
        let last = names.into_iter().rev().take(LAST_WRITES).collect::<Vec<_>>();
        let (stage, number, size) = (self.clone(), self.next_client(), self.cluster.size());
        let reading = self.world().start(&format!("burst{number}"), move |env| async move {
            let (stage, env) = (&stage, &env);
            let read = |(nth, name): (u64, &String)| {
                let (id, name) = (id.unwrap_or(nth % size + 1), name.clone());
                async move { stage.read_one(&mut stage.client(env), id, &name).await }
            };
            join_all((0..count).zip(last.iter().cycle()).map(read)).await;
        });
        drop(reading.await);
    }

    /// Writes at `leader`, and meanwhile reads that write at `other` and at `leader` in turn.
    pub(super) async fn read_pending(&self, leader: NodeId, other: NodeId) {
        let (stage, name) = (self.clone(), format!("burst{}", self.next_client()));
        let clients = self.world().start(&name.clone(), move |env| async move {
            let (mut writer, mut reader) = (stage.client(&env), stage.client(&env));
            let (request, is_pending) =
                (stage.cluster.service().write(&name), AtomicBool::new(true));
            let writing = async {
                write(&mut writer, leader, &request).await;
                is_pending.store(false, Ordering::Relaxed);
            };
            let reading = async {
                for id in [other, leader].into_iter().cycle().take(READS_MAX) {
                    if !is_pending.load(Ordering::Relaxed) {
                        break;
                    }
                    stage.read_one(&mut reader, id, &name).await;
                    rt::sleep::<SimEnv>(READ_PAUSE).await;
                }
            };
            join(writing, reading).await;
        });
        drop(clients.await);
    }

    /// Reads at node `id` until the answer is not a server error. Gives up after [`READS_MAX`]
    /// attempts, or when the run's fault phase is over.
    ///
    /// The time limit is necessary because the fault that calls this function may keep a node down.
    /// If the cluster needs that node for a majority, no read succeeds before the fault ends, and
    /// each attempt lasts until its deadline. (Found by simulation: swarm, seed 4000006977.)
    async fn read_one(&self, client: &mut Client, id: NodeId, name: &str) {
        let request = self.cluster.service().read(name);
        for _ in 0..READS_MAX {
            let answer = client.send(&http(id), &request).await;
            if answer.is_ok_and(|answer| !answer.status.is_server_error()) || self.is_over() {
                break;
            }
            rt::sleep::<SimEnv>(READ_PAUSE).await;
        }
    }

    /// Makes a client read the metrics of node `id` repeatedly, for `length` milliseconds.
    pub(super) async fn read_metrics(&self, id: NodeId, length: u64) {
        let (stage, number) = (self.clone(), self.next_client());
        let until = self.over.min(rt::now::<SimEnv>() + Duration::from_millis(length));
        let reading = self.world().start(&format!("burst{number}"), move |env| async move {
            let mut client = stage.client(&env);
            while rt::now::<SimEnv>() < until {
                // The answer is not needed here. The client records it for the checkers.
                drop(client.send(&http(id), &Request::get("/metrics")).await);
                rt::sleep::<SimEnv>(METRICS_INTERVAL).await;
            }
        });
        drop(reading.await);
    }

    /// Makes a client ask node `at` to remove node `id`. Unlike the simulated operator, the client
    /// does not retry or ask other nodes.
    pub(super) async fn ask_removal(&self, id: NodeId, at: NodeId) {
        self.cluster.expect_removal(id);
        let (stage, number) = (self.clone(), self.next_client());
        let asking = self.world().start(&format!("burst{number}"), move |env| async move {
            // The answer is not needed here. The client records it for the checkers.
            drop(stage.client(&env).send(&http(at), &Order::Removal.request(id)).await);
        });
        drop(asking.await);
    }
}

/// Sends a write. Returns whether it was acknowledged.
async fn write(client: &mut Client, at: NodeId, request: &Request) -> bool {
    client.send(&http(at), request).await.is_ok_and(|answer| answer.status.is_success())
}
