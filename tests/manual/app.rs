//! The first half of `docs/embedding.md`: the routes of an `App`, and `Remote`, on real processes.

use std::process::Command;
use std::time::Duration;

use locks::{Locks, Output};
use serde_json::json;
use yakt::Remote;

use super::client::Request;
use super::cluster::{Cluster, Process, voters, wait_for};
use super::scratch::{Directory, Ports};
use super::{EMBEDDING, PROGRAMS, blocks, program, run, scratch, shell};

mod readme {
    include!(concat!(env!("OUT_DIR"), "/first/src/main.rs"));
}

mod embedding {
    include!(concat!(env!("OUT_DIR"), "/locks/src/main.rs"));
}

/// The program `example` has version 1 of the locks, and `app` has version 2.
fn start(cluster: &mut Cluster, id: u64, name: &str) {
    let mut node = cluster.command(id);
    node.env("PROGRAM", name);
    cluster.run(id, node);
}

fn started(size: u64, name: &str) -> Cluster {
    let mut cluster = Cluster::plan(PROGRAMS.as_ref(), scratch(), size);
    (1..=size).for_each(|id| start(&mut cluster, id, name));
    cluster.wait_until_whole();
    cluster
}

fn remote(cluster: &Cluster, id: u64) -> Remote<Locks> {
    Remote::new([cluster.node(id).http.to_string()]).with_limit(Duration::from_mins(1))
}

fn acquire(name: &str) -> locks::Command {
    locks::Command::Acquire { name: name.to_owned(), seconds: u64::MAX }
}

#[test]
fn the_example_is_short_and_names_nothing_of_the_lower_level() {
    let code = concat!(
        include_str!("../../examples/app/src/lib.rs"),
        include_str!("../../examples/app/src/main.rs")
    );
    let lines =
        code.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("//"));
    assert!(lines.count() <= 100);
    assert!(!["axum", "Env", "Box::pin"].iter().any(|name| code.contains(name)));
}

#[test]
fn the_example_answers_as_the_page_shows() {
    let (ports, directory) = (Ports::new(), Directory::new(scratch()));
    let lines = |name| shell::lines(&blocks::test(EMBEDDING, name), 5010, &ports);
    let mut up = program("example", &directory);
    up.args(lines("up")[0].after("cargo run --")).args(["--port", &ports.first().to_string()]);
    let mut up = Process::start(&mut up, &directory.path().join("up.log"));
    wait_for("five voters", || {
        let status = Request::get("/cluster").send(ports.http(5)).ok()?;
        (voters(&status.json()).len() == 5).then_some(())
    });
    let output = |command: &mut Command| {
        let output = command.env("YAKT_ADDR", ports.http(1).to_string()).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    for line in lines("calls") {
        line.assert_prints(&output(
            program("example", &directory).args(line.after("cargo run -q --")),
        ));
    }
    lines("client")[0].assert_prints(&output(&mut program("client", &directory)));
    lines("requests").iter().for_each(shell::Line::curl);
    up.terminate();
    assert!(up.wait().success());
}

#[tokio::test]
async fn a_client_outlives_the_only_node_that_it_was_given() {
    let mut cluster = started(3, "app");
    let (leader, name) = (cluster.leader(), "a".to_owned());
    let (writer, mut leases) = (remote(&cluster, leader), remote(&cluster, leader).follow(&name));
    let first = writer.propose_with_key(&acquire("a"), "k").await;
    assert!(matches!(first, Ok(Output::Granted { token: 1 })), "{first:?}");
    assert_eq!(leases.next().await.unwrap().unwrap().token, 1);

    cluster.kill(leader);
    writer.propose(&locks::Command::Release { token: 1 }).await.unwrap();
    assert!(leases.next().await.unwrap().is_none());
    let again = writer.propose_with_key(&acquire("a"), "k").await;
    assert!(matches!(again, Ok(Output::Granted { token: 1 })), "{again:?}");
    assert!(writer.query(&name).await.unwrap().is_none());
    let other = writer.propose_with_key(&acquire("b"), "k").await.unwrap_err();
    assert_eq!(other.code(), Some("idempotency_key_reused"));
    let accent = writer.propose_with_key(&acquire("b"), "é").await.unwrap_err();
    assert!(accent.to_string().contains("ASCII"), "{accent}");
}

#[tokio::test]
async fn a_learned_address_of_another_cluster_gets_no_command() {
    let other = started(1, "app");
    let mut own = Cluster::plan(PROGRAMS.as_ref(), scratch(), 1);
    let mut node = own.command(1);
    node.env("PROGRAM", "app").args(["--http-advertise", &other.node(1).http.to_string()]);
    own.run(1, node);
    own.wait_until_ready(1);
    let client = remote(&own, 1);
    client.propose(&acquire("a")).await.unwrap();
    assert!(format!("{client:?}").contains(&other.node(1).http.to_string()));
    own.kill(1);
    client.with_limit(Duration::from_secs(1)).propose(&acquire("b")).await.unwrap_err();
    assert_eq!(Request::get("/locks").ask(other.node(1).http).expect(200), json!([]));
}

#[test]
fn a_retry_is_recognised_in_any_spelling() {
    let cluster = started(1, "app");
    let respelt = json!({ "Acquire": { "Name": "a", "seconds": u64::MAX.to_string() } });
    for body in [json!(acquire("a")), respelt] {
        let request = Request::post("/propose", &body).key("k").header("yakt-retry-age", "1");
        assert_eq!(request.ask(cluster.node(1).http).expect(200)["Granted"]["token"], 1);
    }
}

#[test]
fn bad_input_is_refused_with_its_cause_and_changes_nothing() {
    let cluster = started(1, "app");
    let good = r#"{"Acquire": {"name": "a", "seconds": 600}}"#;
    for (path, body, status, cause) in [
        ("/propose", "Expire", 400, "not JSON"),
        ("/propose", r#""Take""#, 400, "not one of Acquire, Release"),
        ("/propose", r#"{"Acquire": {"name": "a"}}"#, 400, "Acquire.seconds: the field is missing"),
        ("/propose", &good.replace("seconds", "secnods"), 400, "did you mean seconds"),
        ("/propose", &good.replace("600", r#"600, "dryRun": true"#), 400, "cannot be checked"),
        ("/propose?validateOnly=true", good, 400, "cannot be checked"),
        ("/query", "7", 400, "7 is not a string"),
        ("/query?consistency=old", r#""a""#, 400, "linearizable, stale"),
        ("/follow", "{}", 400, "an object is not a string"),
        ("/acquire", good, 404, "/propose"),
        ("/locks", good, 405, "does not take"),
    ] {
        let request = Request::post(path, &json!(null)).body(body);
        let problem = request.ask(cluster.node(1).http).expect(status);
        assert!(problem["detail"].as_str().unwrap().contains(cause), "{path} {body}: {problem}");
    }
    assert_eq!(Request::get("/locks").ask(cluster.node(1).http).expect(200), json!([]));
}

#[test]
fn a_reader_may_query_but_not_propose() {
    let mut cluster = Cluster::plan(PROGRAMS.as_ref(), scratch(), 1);
    let (admin, file) = ("a".repeat(40), cluster.directory.path().join("token"));
    std::fs::write(&file, &admin).unwrap();
    let mut node = cluster.command(1);
    node.env("PROGRAM", "app").args(["--auth", "--admin-token-file"]).arg(file);
    cluster.run(1, node);
    cluster.wait_until_ready(1);
    let ask = |token: &str, path, body| {
        let request =
            Request::post(path, &body).header("Authorization", &format!("Bearer {token}"));
        request.ask(cluster.node(1).http)
    };
    let [reader, writer] = ["read", "write"].map(|role| {
        let made = ask(&admin, "/cluster/tokens", json!({ "name": role, "role": role }));
        made.expect(201)["secret"].as_str().unwrap().to_owned()
    });
    for path in ["/propose", "/query", "/follow"] {
        ask("wrong", path, json!("Expire")).expect(401);
        Request::get(path)
            .header("Authorization", &format!("Bearer {reader}"))
            .ask(cluster.node(1).http)
            .expect(405);
    }
    ask(&reader, "/propose", json!(acquire("a"))).expect(403);
    assert_eq!(ask(&reader, "/query", json!("a")).expect(200), json!(null));
    ask(&writer, "/propose", json!(acquire("a"))).expect(200);
}

#[tokio::test]
async fn real_nodes_change_to_version_2() {
    let mut cluster = started(3, "example");
    let change = |cluster: &mut Cluster, id: u64, name: &str| {
        assert!(cluster.terminate(id).success());
        start(cluster, id, name);
        cluster.wait_until_whole();
    };
    let command = |cluster: &Cluster, name: &str| {
        run(
            &mut program("app", &cluster.directory),
            &format!("{name} --addr {}", cluster.node(1).http),
        )
    };
    let renew = locks::Command::Renew { token: 1 };

    change(&mut cluster, 1, "app");
    change(&mut cluster, 2, "app");
    remote(&cluster, 3).propose(&acquire("a")).await.unwrap();
    for id in [1, 3] {
        let refused = remote(&cluster, id).propose(&renew).await.unwrap_err();
        assert_eq!(refused.code(), Some("upgrade_needed"));
    }
    let (code, said) = command(&cluster, "upgrade");
    assert!(code == 1 && said.contains("node 3 supports only"), "{said}");
    change(&mut cluster, 2, "example");
    change(&mut cluster, 2, "app");
    change(&mut cluster, 3, "app");
    wait_for("a reminder", || command(&cluster, "health").1.contains("upgrade` act").then_some(()));
    assert_eq!(command(&cluster, "upgrade").0, 0);
    assert!(!command(&cluster, "health").1.contains("upgrade"));
    remote(&cluster, 3).propose(&renew).await.unwrap();
    assert_eq!(remote(&cluster, 2).query(&"a".to_owned()).await.unwrap().unwrap().renewals, 1);
    assert_eq!(command(&cluster, "list"), (0, "[\"a\"]\n".to_owned()));

    assert!(cluster.terminate(3).success());
    start(&mut cluster, 3, "example");
    assert_eq!(cluster.wait(3).code(), Some(5));
    start(&mut cluster, 3, "app");
    cluster.wait_until_whole();
}
