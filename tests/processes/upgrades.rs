//! A cluster activates a new version without a command, unless a member holds the old one.

use serde_json::{Value, json};

use crate::client::Request;
use crate::cluster::{Cluster, wait_for};
use crate::procedure::{self, refuses, succeeds};
use crate::{scratch_dir, yakt};

const HOLD: (&str, &str) = ("YAKT_NODE_HOLD_VERSION", "4");
const SOON: (&str, &str) = ("YAKT_NODE_UPGRADE_AFTER", "1s");

/// Starts or restarts node `id` with these `variables`.
fn restart(cluster: &mut Cluster, id: u64, variables: &[(&str, &str)]) {
    if cluster.node(id).is_up() {
        cluster.terminate(id);
    }
    let mut command = cluster.command(id);
    command.envs(variables.iter().copied());
    cluster.run(id, command);
    cluster.wait_until_ready(id);
}

/// Three nodes at version 4. Only node 3 still holds it.
fn held(variables: &[(&str, &str)]) -> Cluster {
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 3);
    (1..=3).for_each(|id| restart(&mut cluster, id, &[variables, &[HOLD]].concat()));
    cluster.wait_until_whole();
    (1..=2).for_each(|id| restart(&mut cluster, id, variables));
    // The leader notices a little later than a restarted node that the node is back.
    let health = ["health", &cluster.node(1).http.to_string()];
    let is_healthy = || procedure::yakt(&cluster, &health).output().expect("yakt").status.success();
    wait_for("the leader reaches every node", || is_healthy().then_some(()));
    cluster
}

fn view(cluster: &Cluster) -> Value {
    cluster.node(1).cluster().expect("node 1 runs")
}

/// Waits until the output of `command` at node 1 contains `text`. The command must succeed.
fn until_it_says(cluster: &Cluster, command: &str, text: &str) {
    let addr = cluster.node(1).http.to_string();
    wait_for(text, || succeeds(cluster, &[command, &addr]).contains(text).then_some(()));
}

#[test]
fn the_leader_activates_a_version_when_the_last_hold_ends() {
    let mut cluster = held(&[SOON]);
    let addr = cluster.node(1).http.to_string();
    let hold = "machine version 4 is held by node 3;";
    until_it_says(&cluster, "health", hold);
    until_it_says(&cluster, "status", hold);
    refuses(&cluster, &["upgrade", &addr], hold);
    refuses(&cluster, &["upgrade", "--dry-run", &addr], hold);
    assert_eq!(view(&cluster)["activeVersion"], json!({"format": 6, "machine": 4}));

    restart(&mut cluster, 3, &[SOON]);
    wait_for("version 5", || (view(&cluster)["activeVersion"]["machine"] == 5).then_some(()));
    let history = Request::get("/get_history?action=upgrade").ask(cluster.node(2).http).expect(200);
    let change = json!([{"field": "format", "before": "6", "after": "7"}, {"field": "machine", "before": "4", "after": "5"}]);
    assert_eq!(history["entries"][0]["changes"], change);
    assert!(!succeeds(&cluster, &["health", &addr]).contains("upgrade"));

    // A forgotten hold has no effect on the later version.
    restart(&mut cluster, 3, &[HOLD]);
    let later = cluster.node(3).cluster().expect("node 3 runs");
    assert_eq!((&later["upgrade"], &later["warnings"]), (&Value::Null, &Value::Null));
}

#[test]
#[ignore = "tier 2"]
fn the_upgrade_is_due_in_ten_minutes_and_waits_for_a_dead_member() {
    let mut cluster = held(&[]);
    cluster.kill(3);
    let silent = "there is no answer from node 3";
    wait_for(silent, || view(&cluster)["warnings"].to_string().contains(silent).then_some(()));
    refuses(&cluster, &["health", &cluster.node(1).http.to_string()], silent);

    restart(&mut cluster, 3, &[]);
    until_it_says(&cluster, "status", "next: format 7 and machine version 5, due in ");
    let due = view(&cluster)["upgrade"]["dueInSeconds"].as_u64();
    assert!(due.is_some_and(|seconds| (300..=600).contains(&seconds)), "{due:?}");
    assert!(succeeds(&cluster, &["upgrade", &cluster.node(2).http.to_string()]).contains('5'));
    assert_eq!(cluster.node(2).cluster().expect("it runs")["activeVersion"]["machine"], 5);
}

#[test]
#[ignore = "tier 2"]
fn health_names_a_hold_that_does_not_prevent_the_upgrade() {
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 1);
    restart(&mut cluster, 1, &[HOLD]);
    restart(&mut cluster, 1, &[(HOLD.0, "5")]);
    until_it_says(&cluster, "health", "the hold of machine version 5 does not prevent the upgrade");
}

#[test]
#[ignore = "tier 2"]
fn a_hold_is_never_below_the_floor_nor_above_the_program() {
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 1);
    let said = cluster.command(1).env(HOLD.0, "6").output().expect("the binary");
    let text = String::from_utf8_lossy(&said.stderr);
    assert!(!said.status.success() && text.contains("version 6 cannot be held"), "{text}");
    restart(&mut cluster, 1, &[(HOLD.0, "2")]);
    assert_eq!(view(&cluster)["activeVersion"], json!({"format": 6, "machine": 4}));
}
