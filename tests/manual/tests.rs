//! Executes the programs and commands of the README's counter and of the manual's lock service.
//! `tests/processes/readme.rs` and `sim/tests/command_line.rs` execute the README's other commands.

#![allow(dead_code, reason = "other tests use the rest of the shared modules")]

mod app;
mod blocks;
#[path = "../processes/busy_disk.rs"]
mod busy_disk;
#[path = "../processes/client.rs"]
mod client;
#[path = "../processes/cluster.rs"]
mod cluster;
#[path = "../processes/formats.rs"]
mod formats;
mod large;
mod ledger;
mod links;
mod mistakes;
mod names;
mod operations;
mod payment_script;
mod payment_service;
mod payments;
mod prefix;
mod recorded;
#[path = "../processes/scratch.rs"]
mod scratch;
mod shell;

use std::path::Path;
use std::process::Command;

use client::Request;
use cluster::Cluster;
use scratch::{Directory, Ports};
use serde_json::{Value, json};

/// The pages that build the crate `locks`, in the order of `DOCUMENTS` in `build.rs`.
const EMBEDDING: &str = concat!(
    include_str!("../../docs/embedding.md"),
    include_str!("../../docs/service/http.md"),
    include_str!("../../docs/service/versions.md"),
    include_str!("../../docs/service/routes.md"),
    include_str!("../../docs/service/lower-level.md"),
    include_str!("../../docs/service/models.md"),
);

const FORMATS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../formats");

const PROGRAMS: &str = env!("CARGO_BIN_EXE_manual");

/// The exit code of a run that broke a safety property.
const SAFETY: i32 = 10;

/// The first Raft port in `docs/service/lower-level.md`.
const FIRST_PORT: u64 = 7010;

fn scratch() -> &'static Path {
    Path::new(env!("CARGO_TARGET_TMPDIR"))
}

fn program(name: &str, directory: &Directory) -> Command {
    let mut command = Command::new(PROGRAMS);
    command.env("PROGRAM", name).env_remove("BUG").current_dir(directory.path());
    command
}

/// Runs `command` with `args`. Returns the exit code and the output.
fn run(command: &mut Command, args: &str) -> (i32, String) {
    let output = command.args(args.split(' ')).output().expect("the program");
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    (output.status.code().expect("an exit code"), text.into_owned())
}

/// Sweeps `scenario` with the simulator `name`, and checks that its model has judged every run.
fn assert_passes(name: &str, scenario: &str) {
    let (directory, seeds) =
        (Directory::new(scratch()), yakt_sim_engine::runner::Seeds::from_env(2));
    let args = format!(
        "sweep --scenario {scenario} --from {} --seeds {} --twice-every 0 --json",
        seeds.base, seeds.count
    );
    let output = program(name, &directory).args(args.split(' ')).output().expect("the program");
    let sweep: Value = serde_json::from_slice(&output.stdout).expect("a summary");
    assert!(output.status.success(), "{}", sweep["failures"]);
    assert_eq!(sweep["runs"], seeds.count);
    assert!(sweep["operations"].as_u64() > Some(0) && sweep["clean"].as_u64() > Some(0), "{sweep}");
}

#[test]
fn the_counter_passes_its_simulation() {
    assert_passes("counter", "swarm");
}

#[test]
fn the_bug_of_the_counter_is_found_shrunk_and_replayed() {
    let directory = Directory::new(scratch());
    let right = |args| run(&mut program("counter", &directory), args);
    let wrong = |args| run(program("counter", &directory).env("BUG", "1"), args);

    let (code, said) = wrong("run --seed 3 --no-report");
    assert_eq!(code, SAFETY, "the bug is not found:\n{said}");
    assert!(
        said.contains("linearizability of the state") && said.contains("operation: 8"),
        "{said}"
    );
    assert!(said.lines().all(|line| line.len() < 200), "{said}");
    let (code, said) = wrong("shrink --seed 3 --time 5s --out small.json");
    assert_eq!(code, 0, "{said}");
    let (code, said) = wrong("replay small.json --no-report");
    assert_eq!(code, SAFETY, "the small schedule does not fail:\n{said}");
    let (code, said) = right("replay small.json --no-report");
    assert_eq!(code, 0, "the correct counter fails with the small schedule:\n{said}");
}

#[test]
fn every_block_of_the_page_on_embedding_has_a_test() {
    let tested = [
        "test: up",
        "test: calls",
        "ci: add",
        "test: client",
        "test: requests",
        "change: src/lib.rs",
        "change: src/main.rs",
        "ci: add",
        "change: src/lib.rs",
        "change: src/main.rs",
        "ci: add",
        "test: servers",
        "test: alone",
        "test: simulate",
    ];
    assert_eq!(blocks::marks(EMBEDDING), tested);
}

#[test]
fn three_servers_of_the_lower_level_grant_and_end_a_lease() {
    let mut cluster = Cluster::plan(PROGRAMS.as_ref(), scratch(), 3);
    let servers = shell::lines(&blocks::test(EMBEDDING, "servers"), FIRST_PORT, &cluster.ports);
    for (id, line) in (1..).zip(servers) {
        let mut server = program("server", &cluster.directory);
        cluster.run_as_is(id, server.args(line.after("target/debug/examples/server")));
    }
    cluster.wait_until_whole();
    let acquire = Request::post("/locks", &json!({ "Acquire": { "name": "a", "seconds": 0 } }));
    cluster::wait_for("a second lease", || {
        (acquire.ask(cluster.node(2).http).json()["Granted"]["token"].as_u64() > Some(1))
            .then_some(())
    });
    let ask = |body| Request::post("/locks", &json!(body)).key(body).ask(cluster.node(2).http);
    assert_eq!(ask("Expire").expect(200), "Done");
    assert!(ask("Expir").expect(400)["detail"].to_string().contains("not one of Acquire"));
    assert!(cluster.terminate(3).success());
}

#[test]
fn a_node_without_http_grants_a_lock() {
    let (ports, directory) = (Ports::new(), Directory::new(scratch()));
    for line in shell::lines(&blocks::test(EMBEDDING, "alone"), FIRST_PORT, &ports) {
        let args = line.after("cargo run -q --example alone --").join(" ");
        let (code, said) = run(&mut program("alone", &directory), &args);
        assert_eq!(code, 0, "{said}");
        line.assert_prints(&said);
    }
}

#[test]
fn the_lock_service_passes_its_simulation() {
    let command = blocks::test(EMBEDDING, "simulate");
    assert!(command.starts_with("cargo run --example simulate -- sweep --seeds "), "{command}");
    assert_passes("simulate", "swarm");
}

#[test]
fn the_lock_service_passes_its_simulated_upgrade() {
    assert_passes("simulate", "upgrade");
}
