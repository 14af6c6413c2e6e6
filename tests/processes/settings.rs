//! The settings of a node from flags, variables and a file.

#![expect(clippy::unwrap_used, reason = "a helper of tests fails its test")]

use std::process::Command;

use serde_json::{Value, json};

use crate::client::Request;
use crate::cluster::{Cluster, wait_for};
use crate::{procedure, scratch_dir, yakt};

fn config(file: &[u8], variables: &[(&str, &str)], flags: &[&str]) -> Result<Value, String> {
    let cluster = Cluster::plan(yakt(), scratch_dir(), 1);
    std::fs::write(cluster.directory.path().join("yakt.toml"), file).unwrap();
    let mut command = procedure::yakt(&cluster, &["config", "--json", "--config", "yakt.toml"]);
    let output = command.envs(variables.iter().copied()).args(flags).output().unwrap();
    assert!(matches!(output.status.code(), Some(0 | 2)), "{output:?}");
    serde_json::from_slice(&output.stdout)
        .map_err(|_| String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
#[ignore = "tier 2"]
fn a_flag_beats_a_variable_and_a_variable_beats_the_file() {
    let file = b"id = 1\naddr = 'a:10'\nquota = '1G'\nhttp-name = ['x', 'y']\nauth = true\n";
    let variables =
        [("YAKT_NODE_ID", "2"), ("YAKT_NODE_ADDR", "b:20"), ("YAKT_NODE_AUTH", "false")];
    let shown = config(file, &variables, &["-i", "3"]).unwrap();
    for (key, value, source) in [
        ("id", json!("3"), "flag"),
        ("addr", json!("b:20"), "environment YAKT_NODE_ADDR"),
        ("auth", json!("false"), "environment YAKT_NODE_AUTH"),
        ("http-name", json!(["x", "y"]), "file yakt.toml"),
        ("http", json!("b:21"), "default"),
    ] {
        assert_eq!(shown[key], json!({ "value": value, "source": source }));
    }
}

#[test]
#[ignore = "tier 2"]
fn files_from_windows_are_read() {
    let text = "\u{feff}# Zürich\r\nid = 4\r\naddr = \"a:10\"\r\n";
    let little: Vec<_> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let big: Vec<_> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
    for file in [text.as_bytes(), &little, &big] {
        assert_eq!(config(file, &[], &[]).unwrap()["id"]["value"], "4");
    }
}

#[test]
#[ignore = "tier 2"]
fn a_mistake_is_named_with_its_place() {
    for (file, variables, cause) in [
        ("tls-cret = 'x'", &[][..], "did you mean \"tls-cert\""),
        ("heartbeat-interval = 5", &[], "file yakt.toml: heartbeat-interval: expected a number"),
        ("id = ", &[], "line 1"),
        ("", &[("YAKT_NODE_ENSEMBEL", "x")], "did you mean YAKT_NODE_ENSEMBLE"),
        ("", &[("YAKT_NODE_LOG_FORMAT", "xml")], "text or json"),
        (
            "id = 1\naddr = 'a:1'\nkafka = 'a:3'\nkafka-super-users = 'User:a'",
            &[],
            "without --kafka-authorizer",
        ),
    ] {
        let said = config(file.as_bytes(), variables, &[]).unwrap_err();
        assert!(said.contains(cause), "{file}: {said}");
    }
}

#[test]
#[ignore = "tier 2"]
fn one_list_founds_one_cluster_and_an_emptied_node_joins_it() {
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 3);
    let list: Vec<_> =
        cluster.nodes().iter().map(|node| format!("{}/{}", node.id, node.raft)).collect();
    let start = |cluster: &mut Cluster, id: u64| {
        let mut command = Command::new(yakt());
        command.args([
            "node",
            "-e",
            &list.join(","),
            "--log-format=json",
            "--heartbeat-interval=200",
        ]);
        command.env("YAKT_NODE_ID", id.to_string()).env("YAKT_NODE_DATA", &cluster.node(id).data);
        cluster.run(id, command);
    };
    start(&mut cluster, 1);
    let waiting =
        wait_for("node 1 answers", || Request::get("/readyz").send(cluster.node(1).http).ok());
    assert!(waiting.expect(503)["detail"].is_string());
    start(&mut cluster, 3);
    start(&mut cluster, 2);
    cluster.wait_until_whole();
    let id = cluster.node(2).cluster().unwrap()["clusterId"].clone();
    let elections = Request::get("/cluster/elections").ask(cluster.node(2).http).expect(200);
    assert_eq!(elections.as_array().unwrap().last().unwrap()["leader"], cluster.leader());
    cluster.kill(1);
    std::fs::remove_dir_all(&cluster.node(1).data).unwrap();
    let remove = || Request::new("DELETE", "/cluster/nodes/1").ask(cluster.node(2).http).status;
    wait_for("node 1 is removed", || [200, 404].contains(&remove()).then_some(()));
    start(&mut cluster, 1);
    cluster.wait_until_whole();
    assert_eq!(cluster.node(1).cluster().unwrap()["clusterId"], id);
    for line in cluster.node(2).log().lines() {
        assert!(serde_json::from_str::<Value>(line).expect(line)["level"].is_string());
    }
}
