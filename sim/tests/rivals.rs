//! Operators restore or recover several nodes. The judge is a client at each node: it writes all
//! the time, and every acknowledged write must be in the one cluster that serves at the end.

#![expect(clippy::unwrap_used, reason = "a helper of tests fails its test")]

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};
use yakt::client::Client;
use yakt::env::{Env, rt};
use yakt::node::{NodeOptions, RunError};
use yakt::recovery::{Backup, Survivor};
use yakt_sim::{CrashMode, Request, SimEnv, World, WorldConfig, simulate};
use yakt_sim_engine::record::hosts::{host, http};
use yakt_sim_kraft::SYSTEM;

const DATA: &str = "/data";

/// Nodes 1 to 3 are the former cluster. The other hosts have addresses that no backup contains.
struct Site {
    world: World,
    backup: Option<Backup>,
    acknowledged: Arc<Mutex<Vec<String>>>,
    ends: Arc<Mutex<BTreeMap<u64, Result<(), RunError>>>>,
}

async fn pass(millis: u64) {
    rt::sleep::<SimEnv>(Duration::from_millis(millis)).await;
}

fn client(env: SimEnv, at: u64) -> Client<SimEnv> {
    Client::new(env, [http(at)]).without_retries()
}

async fn create(client: &Client<SimEnv>, name: &str) -> bool {
    let created: Result<Value, _> = client.change("/create_topic", &json!({ "name": name })).await;
    created.is_ok()
}

impl Site {
    /// The former cluster runs, and has a backup.
    async fn living() -> Self {
        let world = World::new(WorldConfig::default());
        let mut site =
            Self { world, backup: None, acknowledged: Arc::default(), ends: Arc::default() };
        (1..=3).for_each(|at| site.start(at, &[1, 2, 3]));
        pass(3_000).await;
        site.back_up(1).await;
        site
    }

    async fn lost() -> Self {
        let site = Self::living().await;
        site.crash(&[1, 2, 3]);
        site.forgive();
        site
    }

    async fn on<F>(&self, host: &str, work: impl FnOnce(SimEnv) -> F + Send + 'static) -> F::Output
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        self.world.kill(host);
        self.world.start(host, work).await.unwrap()
    }

    async fn back_up(&mut self, at: u64) {
        let download = move |env| async move { client(env, at).backup(|_, _| {}).await };
        self.backup = Some(Backup::read(self.on("operator", download).await.unwrap()).unwrap());
    }

    fn wipe(&self, at: u64) {
        self.world.kill(&host(at));
        self.world.disk(&host(at)).copy_from(&self.world.disk("empty"));
    }

    async fn restore_as(&self, at: u64, id: u64) {
        self.wipe(at);
        let backup = self.backup.clone().unwrap();
        let restore = move |env| async move { backup.restore(&env, Path::new(DATA), id).await };
        self.on(&host(at), restore).await.unwrap();
    }

    async fn restore(&self, hosts: &[u64]) {
        for at in hosts {
            self.restore_as(*at, *at).await;
        }
    }

    async fn recover(&self, at: u64) {
        let recover =
            |env| async move { Survivor::read(&env, Path::new(DATA)).await?.recover(&env).await };
        self.on(&host(at), recover).await.unwrap();
    }

    fn start(&self, at: u64, ensemble: &[u64]) {
        self.start_as(at, at, ensemble);
    }

    /// Starts a node, and its client.
    fn start_as(&self, at: u64, id: u64, ensemble: &[u64]) {
        let raft = |at: &u64| format!("{}:5010", host(*at));
        let mut options = NodeOptions::new(id, raft(&at), http(at), DATA);
        options.ensemble = ensemble.iter().map(raft).collect();
        let (ends, acknowledged) = (self.ends.clone(), self.acknowledged.clone());
        ends.lock().unwrap().remove(&at);
        self.world.kill(&host(at));
        drop(self.world.start(&host(at), move |env| async move {
            let listener = env.listen(&http(at)).await.unwrap();
            let end = SYSTEM.node(env, options).serve(listener).await;
            ends.lock().unwrap().insert(at, end);
        }));
        let writer = format!("writer-{at}");
        if !self.world.is_running(&writer) {
            drop(self.world.start(&writer, move |env| async move {
                let client = client(env, at);
                for n in 0..u32::MAX {
                    let name = format!("at-{at}-{n}");
                    if create(&client, &name).await {
                        acknowledged.lock().unwrap().push(name);
                    }
                    pass(500).await;
                }
            }));
        }
    }

    fn crash(&self, hosts: &[u64]) {
        for at in hosts {
            self.world.kill(&format!("writer-{at}"));
            self.world.crash(&host(*at), CrashMode::Any);
        }
    }

    /// The writes so far may be lost.
    fn forgive(&self) {
        self.acknowledged.lock().unwrap().clear();
    }

    /// Those of `hosts` that acknowledge writes, after time to settle.
    async fn serving(&self, hosts: &[u64]) -> Vec<u64> {
        pass(6_000).await;
        let mut serving = Vec::new();
        for &at in hosts {
            let name = format!("probe-{}", self.world.draw());
            let topic = name.clone();
            if self
                .on("judge", move |env| async move { create(&client(env, at), &topic).await })
                .await
            {
                self.acknowledged.lock().unwrap().push(name);
                serving.push(at);
            }
        }
        serving
    }

    /// Checks that `winners` serve with every acknowledged write, and that `losers` said why not.
    async fn expect(&self, winners: &[u64], losers: &[u64]) {
        assert_eq!(self.serving(&[winners, losers].concat()).await, winners, "{:?}", self.ends);
        for at in losers {
            let ends = self.ends.lock().unwrap();
            let is_told =
                matches!(ends.get(at), Some(Err(RunError::Rival { .. } | RunError::Copy { .. })));
            assert!(is_told, "node {at}: {ends:?}");
        }
        let Some(&at) = winners.first() else { return };
        let names = self.acknowledged.lock().unwrap().clone();
        self.on("judge", move |env| async move {
            let client = client(env, at);
            for name in names {
                let found: Result<Value, _> =
                    client.get(&format!("/get_topic_by_name/{name}")).await;
                assert!(found.is_ok(), "node {at} lacks the acknowledged topic {name}: {found:?}");
            }
        })
        .await;
    }
}

/// Checks the address that the node at `at` shows for itself, as soon as it is ready.
async fn expect_own_address(site: &Site, at: u64, id: u64) {
    let sync = Duration::from_millis(50);
    site.world.disk(&host(at)).set_latency(sync..sync);
    site.start_as(at, id, &[]);
    let ask = move |env: SimEnv| async move {
        for _ in 0..10_000 {
            let mut probe = yakt_sim_engine::load::client::Client::new(env.clone());
            let ready = probe.send(&http(at), &Request::get("/readyz")).await;
            if ready.is_ok_and(|it| it.status.is_success()) {
                return probe.send(&http(at), &Request::get("/cluster")).await.unwrap().body;
            }
            pass(2).await;
        }
        panic!("node {id} is never ready");
    };
    let status = site.on("judge", ask).await;
    let own = status["nodes"].as_array().unwrap().iter().find(|it| it["id"] == id).unwrap();
    assert_eq!(own["http"], http(at));
}

#[test]
fn a_restored_node_is_ready_only_with_its_address() {
    simulate(1, || async {
        let site = Site::lost().await;
        site.restore_as(4, 1).await;
        expect_own_address(&site, 4, 1).await;
    });
}

#[test]
fn a_moved_node_is_ready_only_with_its_address() {
    simulate(1, || async {
        let site = Site::living().await;
        site.crash(&[3]);
        site.world.disk(&host(4)).copy_from(&site.world.disk(&host(3)));
        expect_own_address(&site, 4, 3).await;
    });
}

#[test]
fn one_cluster_serves_whatever_the_sources_ids_lists_and_start_times() {
    let seeds = std::env::var("YAKT_SEEDS").map_or(4, |count| count.parse().unwrap());
    for seed in 0..seeds {
        simulate(seed, || async {
            let site = Site::lost().await;
            let draw = |below: u64| site.world.draw() % below;
            let mut plan = Vec::new();
            for at in 1..=3 {
                let id = if draw(2) == 0 { at } else { 1 };
                if id == at && draw(2) == 0 {
                    site.recover(at).await;
                } else {
                    site.restore_as(at, id).await;
                }
                plan.push((draw(100), at, id));
            }
            plan.sort_unstable();
            site.wipe(4);
            site.start(4, &[1, 2, 3]);
            for (_, at, id) in plan {
                site.start_as(at, id, &(1..=3).filter(|_| draw(2) == 0).collect::<Vec<_>>());
                pass(draw(2) * draw(2_500)).await;
            }
            let serving = site.serving(&[1, 2, 3]).await;
            assert_eq!(serving.len(), 1, "{serving:?} {:?}", site.ends);
            let losers = (1..=3).filter(|at| *at != serving[0]).collect::<Vec<_>>();
            site.expect(&[serving[0], 4], &losers).await;
        });
    }
}

#[test]
fn the_newer_backup_wins_and_the_loser_serves_only_after_a_recovery() {
    simulate(1, || async {
        let mut site = Site::living().await;
        site.restore(&[4]).await;
        pass(1_000).await;
        site.back_up(2).await;
        site.restore(&[5]).await;
        site.crash(&[1, 2, 3]);
        site.forgive();
        site.start(4, &[5]);
        site.start(5, &[]);
        site.expect(&[5], &[4]).await;
        site.crash(&[4, 5]);
        site.start(4, &[]);
        site.expect(&[], &[4]).await;
        site.forgive();
        site.recover(4).await;
        site.start(4, &[]);
        site.expect(&[4], &[]).await;
        site.start(5, &[]);
        site.expect(&[4], &[5]).await;
    });
}

#[test]
fn a_latecomer_and_a_copy_take_no_write_even_if_they_know_no_address() {
    simulate(2, || async {
        let site = Site::lost().await;
        site.restore(&[4, 5]).await;
        site.world.disk(&host(6)).copy_from(&site.world.disk(&host(5)));
        site.start(5, &[4, 5, 6]);
        pass(120_000).await;
        site.start(4, &[]);
        site.start_as(6, 5, &[]);
        site.expect(&[5], &[4, 6]).await;
    });
}

#[test]
fn rivals_find_each_other_through_a_loser() {
    simulate(3, || async {
        let site = Site::lost().await;
        site.restore(&[4, 5, 6]).await;
        for at in [5, 6] {
            site.start(at, &[4]);
            pass(3_000).await;
        }
        site.start(4, &[]);
        pass(2_000).await;
        site.forgive();
        site.expect(&[5], &[4, 6]).await;
    });
}

#[test]
fn after_a_partition_only_the_earliest_grown_cluster_serves() {
    simulate(4, || async {
        let site = Site::lost().await;
        site.restore(&[1, 2, 3]).await;
        site.world.net().partition(&[&["n1"], &["n2", "n4", "n5"], &["n3", "n6", "n7"]]);
        for (first, others) in [(1, &[][..]), (3, &[6, 7]), (2, &[4, 5])] {
            site.start(first, &[]);
            for at in others {
                site.start(*at, &[first]);
            }
            pass(1_000).await;
        }
        assert_eq!(site.serving(&[1, 4, 5, 6, 7]).await, [1, 4, 5, 6, 7]);
        // The nodes that have joined must remember the origin without their first node.
        site.crash(&[2, 4, 5]);
        (4..=5).for_each(|at| site.start(at, &[]));
        assert_eq!(site.serving(&[4]).await, [4]);
        site.world.net().heal();
        pass(1_000).await;
        site.forgive();
        site.start(2, &[]);
        site.expect(&[3, 6, 7], &[1, 2, 4, 5]).await;
    });
}

#[test]
fn a_living_former_cluster_stops_only_a_restored_node_that_names_it() {
    simulate(5, || async {
        let site = Site::living().await;
        site.restore(&[4]).await;
        site.start(4, &[1, 2, 3]);
        site.expect(&[1, 2, 3], &[4]).await;
        site.start(4, &[]);
        assert_eq!(site.serving(&[1, 4]).await, [1, 4]);
        site.crash(&[3, 4]);
        site.recover(3).await;
        site.start(3, &[1, 2, 3]);
        assert_eq!(site.serving(&[1, 2, 3]).await, [1, 2, 3]);
        let status = site.on("judge", |env| async { client(env, 3).cluster().await }).await;
        assert!(status.unwrap().problems.concat().contains("also takes writes"));
    });
}

#[test]
fn the_remains_of_earlier_clusters_stop_no_later_one() {
    simulate(6, || async {
        let mut site = Site::lost().await;
        let all = [1, 4, 5, 6, 7, 8];
        site.start(1, &[]);
        site.restore(&[4]).await;
        site.start(4, &all);
        (5..=6).for_each(|at| site.start(at, &[4]));
        site.expect(&[4, 5, 6], &[]).await;
        site.crash(&[4, 5]);
        site.recover(5).await;
        site.forgive();
        site.start(5, &all);
        site.expect(&[5], &[]).await;
        site.back_up(5).await;
        site.crash(&[5]);
        site.forgive();
        site.restore(&[7, 8]).await;
        (7..=8).for_each(|at| site.start(at, &all));
        site.expect(&[7], &[8]).await;
    });
}
