//! Executes the README's commands for real clusters.

use std::process::Command;

use crate::cluster::{Cluster, Process, voters, wait_for};
use crate::scratch::{Directory, Ports};
use crate::{blocks, shell};

const README: &str = include_str!("../../README.md");

/// The first Raft port in the README.
const FIRST_PORT: u64 = 5010;

fn lines(name: &str, ports: &Ports) -> Vec<shell::Line> {
    shell::lines(&blocks::test(README, name), FIRST_PORT, ports)
}

#[test]
fn every_block_has_a_test_or_a_step_of_ci() {
    let checked = [
        "test: up",
        "ci: test",
        "test: sim",
        "test: requests",
        "ci: kafka",
        "ci: install",
        "test: operate",
    ];
    assert_eq!(blocks::marks(README), checked);
}

#[test]
fn the_first_cluster_answers_after_the_death_of_its_leader() {
    let (ports, directory) = (Ports::new(), Directory::new(crate::scratch_dir()));
    let mut up = Command::new(crate::yakt());
    up.args(lines("up", &ports)[0].after("cargo run --"));
    up.args(["--port", &ports.first().to_string()]).current_dir(directory.path());
    let up = Process::start(&mut up, &directory.path().join("up.log"));
    let after = |text: &str, end: fn(char) -> bool| {
        Some(up.log().rsplit_once(text)?.1.split_once(end)?.0.to_owned())
    };
    let leader =
        wait_for("`up` names the leader", || after("leader: node ", |c| !c.is_ascii_digit()));
    for line in lines("requests", &ports) {
        if line.words[0] == "kill" {
            let pid = after(&format!("node {leader}: pid "), |c| c == ',').expect("a pid");
            let kill = format!("kill {} {pid}", line.words[1]);
            assert!(Command::new("sh").args(["-c", &kill]).status().expect("a shell").success());
        } else {
            line.curl();
        }
    }
}

#[test]
fn an_operator_joins_two_nodes_and_removes_the_first() {
    let mut cluster = Cluster::plan(crate::yakt(), crate::scratch_dir(), 2);
    let mut printed = Vec::new();
    for line in lines("operate", &cluster.ports) {
        let (mut yakt, args) = (Command::new(crate::yakt()), line.after("yakt"));
        yakt.args(args).current_dir(cluster.directory.path());
        if args[0] == "node" {
            cluster.run(args[2].parse().expect("an id"), yakt);
            continue;
        }
        cluster.wait_until_whole();
        let output = yakt.output().expect("the program");
        assert!(output.status.success(), "{args:?}: {output:?}");
        printed.push(String::from_utf8(output.stdout).expect("text"));
    }
    let [status, topics, _] = &printed[..] else { panic!("{printed:?}") };
    assert!(cluster.nodes().iter().all(|node| status.contains(&node.http.to_string())), "{status}");
    assert!(topics.contains("UUID"), "{topics}");
    assert_eq!(cluster.wait(1).code(), Some(3), "a removed node exits with 3");
    assert_eq!(voters(&cluster.node(2).cluster().expect("an answer")), [2]);
}
