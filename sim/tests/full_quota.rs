//! An operator fills the quota of a cluster in Kafka mode, and goes on working while leaders fail.
//! The judge is the operator's own list of acknowledged changes.

#![expect(clippy::unwrap_used, reason = "a helper of tests fails its test")]

use std::time::Duration;

use futures_util::future::join;
use serde_json::{Value, json};
use yakt::client::Client;
use yakt::env::{Env, rt};
use yakt::metadata::ConfigResource;
use yakt::node::NodeOptions;
use yakt_sim::{CrashMode, SimEnv, World, WorldConfig, simulate};
use yakt_sim_engine::play;
use yakt_sim_engine::record::hosts::{host, http};
use yakt_sim_kraft::SYSTEM;

const NODES: [u64; 3] = [1, 2, 3];
const QUOTA: u64 = 8_192;
const CONFIG: &str = "log.retention.ms";

async fn pass(millis: u64) {
    rt::sleep::<SimEnv>(Duration::from_millis(millis)).await;
}

fn start(world: &World, id: u64) {
    let raft = |id| format!("{}:5010", host(id));
    let mut options = NodeOptions::new(id, raft(id), http(id), "/data");
    (options.ensemble, options.quota) = (NODES.map(raft).into(), QUOTA);
    let system = play::find(SYSTEM, "kafka").unwrap().system();
    drop(world.start(&host(id), move |env| async move {
        let listener = env.listen(&http(id)).await.unwrap();
        system.node(env, options).serve(listener).await.unwrap();
    }));
}

/// Takes `node` away for up to two seconds.
async fn disturb(world: &World, node: u64, round: u64) {
    pass(world.draw() % 20).await;
    let crashes = round.is_multiple_of(2);
    if crashes {
        world.crash(&host(node), CrashMode::Any);
    } else {
        world.net().isolate(&host(node));
    }
    pass(500 + world.draw() % 1_500).await;
    world.net().heal();
    if crashes {
        start(world, node);
    }
    pass(2_000).await;
}

struct Operator {
    env: SimEnv,
    client: Client<SimEnv>,
    users: Vec<String>,
    retention: String,
}

impl Operator {
    /// Whether the quota admits the change. The client retries, so no other error may occur.
    async fn fits(&self, path: &str, body: Value) -> bool {
        let Err(error) = self.client.change::<Value>(path, &body).await else { return true };
        assert_eq!(error.code(), Some("quota_exceeded"), "{body}: {error}");
        false
    }

    async fn set_password(&self, name: &str, password: &str) -> bool {
        self.fits("/alter_scram_user", json!({ "name": name, "password": password })).await
    }

    async fn add_user(&mut self) -> bool {
        let name = format!("user-{:02}", self.users.len());
        let fits = self.set_password(&name, "first").await;
        self.users.extend(fits.then_some(name));
        fits
    }

    /// Each value is longer than the one before it.
    async fn raise_retention(&mut self) -> bool {
        self.retention.push('9');
        let configs = json!([{ "name": CONFIG, "operation": "SET", "value": self.retention }]);
        let body = json!({ "resourceType": "BROKER", "resourceName": "", "configs": configs });
        self.fits("/alter_configs", body).await
    }

    /// Every node has exactly the acknowledged changes, and says whether the quota is full.
    async fn expect(&self, is_full: bool) {
        for id in NODES {
            let node = Client::new(self.env.clone(), [http(id)]);
            let users = node.scram_users().await.unwrap().into_iter().map(|user| user.name);
            assert_eq!(users.collect::<Vec<_>>(), self.users);
            let configs = node.describe_configs(ConfigResource::Broker(None)).await.unwrap();
            let config = configs.iter().find(|config| config["name"] == CONFIG).unwrap();
            assert_eq!(config["value"], self.retention);
            let problems = node.cluster().await.unwrap().problems.concat();
            assert_eq!(problems.contains("the quota is"), is_full, "node {id}: {problems}");
        }
    }
}

async fn operate(world: World, env: SimEnv) {
    let client = Client::new(env.clone(), NODES.map(http));
    let mut operator = Operator { env, client, users: Vec::new(), retention: "9000".to_owned() };
    assert!(operator.raise_retention().await);
    operator.expect(false).await;
    while operator.add_user().await {
        assert!(operator.users.len() < 50, "the quota refuses nothing");
    }
    for round in 0..4 {
        let leader = operator.client.cluster().await.unwrap().leader.unwrap();
        let work = async {
            for user in 0..3 {
                assert!(operator.set_password(&operator.users[user], "a longer one").await);
                assert!(operator.raise_retention().await);
                assert!(!operator.add_user().await);
            }
        };
        join(disturb(&world, leader, round), work).await;
        operator.expect(true).await;
    }
    for name in operator.users.split_off(1) {
        assert!(operator.fits("/alter_scram_user", json!({ "name": name, "delete": true })).await);
    }
    assert!(operator.add_user().await);
    operator.expect(false).await;
}

#[test]
fn a_full_quota_is_reported_and_allows_replacements_while_leaders_fail() {
    for seed in 1..=2 {
        simulate(seed, || async {
            let world = World::new(WorldConfig::default());
            for id in NODES {
                start(&world, id);
            }
            pass(5_000).await;
            world.clone().start("operator", |env| operate(world, env)).await.unwrap();
        });
    }
}
