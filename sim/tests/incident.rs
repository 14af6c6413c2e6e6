//! A service's author rehearses an upgrade on a backup of production.

#![expect(clippy::disallowed_methods, reason = "the simulator is a real process")]
#![expect(clippy::unwrap_used, reason = "helpers of tests are tests")]

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use yakt::App;
use yakt::machine::{Machine, Since, Timestamp};
use yakt::node::{Node, NodeOptions, REQUEST_DEADLINE};
use yakt_sim::{SimEnv, World, WorldConfig, simulate};

/// Adds numbers. Version 2 also keeps a copy of the sum, which is wrong for large sums.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Sum<const VERSION: u32> {
    total: u64,
    #[serde(with = "Since::<2>")]
    copy: Option<u64>,
}

impl<const VERSION: u32> Machine for Sum<VERSION> {
    const VERSION: u32 = VERSION;
    type Command = u64;
    type Output = u64;

    fn apply(&mut self, _: Timestamp, number: &u64) -> u64 {
        self.total += number;
        self.copy = self.copy.map(|copy| copy + number);
        self.total
    }

    fn upgrade_to(&mut self, _: Timestamp, _: u32) {
        self.copy = Some(self.total % (1 << 32));
    }
}

impl<const VERSION: u32> App for Sum<VERSION> {
    type Query = ();
    type Answer = u64;

    fn query(&self, (): &()) -> u64 {
        self.total
    }
}

mod sums {
    use yakt_sim::proptest::prelude::*;

    yakt_sim::check!(
        super::Sum<2>,
        previous = super::Sum<1>,
        commands = 1..9_u64,
        queries = Just(()),
        always = |_, sum| sum.copy.is_none_or(|copy| copy == sum.total),
    );
}

/// Starts a cluster of one node.
pub(crate) async fn start<M: Machine>(world: &World) -> Node<SimEnv, M> {
    let (started, node) = tokio::sync::oneshot::channel();
    drop(world.start("n1", move |env| {
        let node = Node::new(env, NodeOptions::new(1, "n1:5010", "n1:5011", "/data"));
        started.send(node.clone()).unwrap();
        async move { node.run().await.unwrap() }
    }));
    node.await.unwrap()
}

/// Runs the `arguments` of the simulator from a backup of the previous program with this `total`.
fn rehearse(total: u64, arguments: &str) -> (i32, String) {
    let backup = simulate(1, move || async move {
        let world = World::new(WorldConfig::default());
        let node = start::<Sum<1>>(&world).await;
        node.propose(&total, None, REQUEST_DEADLINE).await.unwrap();
        // A cluster in production is much older than a run.
        yakt::env::rt::sleep::<SimEnv>(Duration::from_mins(15)).await;
        node.propose(&0, None, REQUEST_DEADLINE).await.unwrap();
        node.backup().await.unwrap()
    });
    let (dir, file) = (Path::new(env!("CARGO_TARGET_TMPDIR")), format!("sum-{total}.backup"));
    std::fs::write(dir.join(&file), backup).unwrap();
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", "incident::sums::simulation", "--nocapture", "--", "--start", &file]);
    let output = command.args(arguments.split(' ')).current_dir(dir).output().unwrap();
    (
        output.status.code().unwrap(),
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
    )
}

#[test]
fn an_upgrade_passes_on_a_backup_that_it_converts_correctly() {
    let (code, said) = rehearse(1_000, "sweep --seeds 4 --no-report");
    assert!(code == 0 && said.contains("incident_upgrade"), "{said}");
}

#[test]
fn a_backup_shows_a_mistake_that_no_generated_state_has() {
    let (code, said) = rehearse(1 << 40, "run --seed 1 --no-report");
    assert!(code == 10 && said.contains("copy == sum.total"), "{said}");
    assert!(
        said.contains("--start sum-1099511627776.backup run --scenario incident_upgrade --seed 1"),
        "{said}"
    );
}
