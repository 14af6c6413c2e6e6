//! Executes the README's commands for real clusters.

use std::process::Command;

use crate::cluster::{Cluster, Process, wait_for};
use crate::procedure::script;
use crate::scratch::{Directory, Ports};
use crate::security::{KEY, wait_for_voters};
use crate::{blocks, shell};

pub(crate) const README: &str = include_str!("../../README.md");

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
        "test: manage",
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

/// On loopback, the first node makes no key. `machines::exposure` follows these lines on five hosts.
#[test]
fn an_operator_joins_two_nodes_and_removes_the_first() {
    let mut cluster = Cluster::plan(crate::yakt(), crate::scratch_dir(), 2);
    let [first, copy, second] = &lines("operate", &cluster.ports)[..] else {
        panic!("three lines")
    };
    script(&cluster, &format!("yakt key create {0}; cp {0} .", copy.after("scp")[0]));
    for (id, line) in [(1, first), (2, second)] {
        let mut yakt = Command::new(crate::yakt());
        yakt.args(line.after("yakt")).current_dir(cluster.directory.path());
        cluster.run(id, yakt);
    }
    wait_for_voters(&cluster, &KEY, 2);
    let said = script(&cluster, &blocks::test(README, "manage"));
    assert!(cluster.nodes().iter().all(|node| said.contains(&node.http.to_string())), "{said}");
    assert!(said.contains("UUID"), "{said}");
    assert_eq!(cluster.wait(1).code(), Some(3), "a removed node exits with 3");
}
