//! Certificates and tokens, as `yakt cert` and `yakt tokens` make them.

#![expect(clippy::unwrap_used, reason = "a helper of tests fails its test")]

use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use yakt::env::TokioEnv;
use yakt::transport::TlsOptions;
use yakt::transport::authority::{Authority, Key, Validity};
use yakt_cluster::transport::Transport;

use crate::client::Request;
use crate::cluster::{Cluster, Process, voters, wait_for};
use crate::procedure::{self, refuses, succeeds};
use crate::{busy_disk, scratch_dir, yakt};

mod authorities;
mod files;
mod history;
pub(crate) mod kafka;
mod key;
mod listener;
pub(crate) mod load;
mod properties;
mod report;
mod revocation;
pub(crate) mod routes;

pub(crate) const KEY: [&str; 1] = ["--cluster-key=cluster.key"];
pub(crate) const ADMIN: [&str; 2] = ["--tls-ca=ca.pem", "--token-file=admin.token"];

pub(crate) fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

pub(crate) fn file(cluster: &Cluster, name: &str) -> PathBuf {
    cluster.directory.path().join(name)
}

/// Nodes that have their files, but do not run yet.
fn planned(size: u64) -> Cluster {
    let cluster = Cluster::plan(yakt(), scratch_dir(), size);
    succeeds(&cluster, &["cert", "ca"]);
    for node in cluster.nodes() {
        succeeds(
            &cluster,
            &words(&format!("cert node node-{} --host {}", node.id, node.raft.ip())),
        );
    }
    std::fs::write(file(&cluster, "admin.token"), succeeds(&cluster, &["tokens", "random"]))
        .unwrap();
    cluster
}

fn start(cluster: &mut Cluster, id: u64, flags: &[&str]) {
    let mut command = cluster.command(id);
    command
        .current_dir(cluster.directory.path())
        .arg(format!("--tls-cert=node-{id}.pem"))
        .args(flags);
    command.args(words("--tls-ca=ca.pem --tls-crl=crl.pem --auth --admin-token-file=admin.token"));
    cluster.run(id, command);
}

/// One secured node with a listener for brokers.
fn single(flags: &[&str]) -> Cluster {
    let mut cluster = planned(1);
    let kafka = format!("--kafka={}", kafka::listener(&cluster));
    start(&mut cluster, 1, &[&[kafka.as_str()], flags].concat());
    wait_for("Kafka mode is on", || attempt(&cluster, "kafka config", &ADMIN).ok());
    cluster
}

/// The output of the command `line` about node 1.
pub(crate) fn attempt(cluster: &Cluster, line: &str, flags: &[&str]) -> Result<String, String> {
    let mut command = procedure::yakt(cluster, &words(line));
    let output =
        busy_disk::output(command.args(flags).env("YAKT_ADDR", cluster.node(1).http.to_string()));
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() { Ok(text) } else { Err(text) }
}

/// Waits until the cluster is healthy, and has `count` voters. Returns the output of `health`.
pub(crate) fn wait_for_voters(cluster: &Cluster, flags: &[&str], count: usize) -> String {
    wait_for("all nodes are healthy voters", || {
        let status = attempt(cluster, "status --json", flags).ok()?;
        (voters(&serde_json::from_str(&status).ok()?).len() == count).then_some(())?;
        attempt(cluster, "health", flags).ok()
    })
}

/// The output of `command`, which must exit because of its settings.
pub(crate) fn exits(cluster: &Cluster, mut command: Command) -> String {
    let log = file(cluster, "refusal.log");
    std::fs::write(&log, "").unwrap();
    let mut process = Process::start(&mut command, &log);
    assert_eq!(process.wait().code(), Some(2), "{command:?}: {}", process.log());
    process.log()
}

fn admin(cluster: &Cluster, line: &str) -> String {
    attempt(cluster, line, &ADMIN).unwrap().trim().to_owned()
}

pub(crate) fn tls(cluster: &Cluster, identity: Option<&str>) -> TlsOptions {
    let identity = identity.map(|name| file(cluster, &format!("{name}.pem")));
    TlsOptions::from_files(file(cluster, "ca.pem"), Vec::from_iter(identity), None)
}

/// The flag of a client that does not read the nodes' `crl.pem`.
fn authority_apart(cluster: &Cluster) -> &'static str {
    std::fs::create_dir(file(cluster, "apart")).unwrap();
    std::os::unix::fs::symlink("../ca.pem", file(cluster, "apart/ca.pem")).unwrap();
    "--tls-ca=apart/ca.pem"
}

fn transport(cluster: &Cluster, identity: Option<&str>) -> Transport {
    Transport::of_client(&TokioEnv, Some(tls(cluster, identity)))
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

#[test]
#[ignore = "tier 2"]
fn bad_credentials_are_refused_with_their_cause_and_no_log_has_a_secret() {
    let cluster = single(&[]);
    let read = |name: &str| std::fs::read_to_string(file(&cluster, name)).unwrap();
    let yesterday = Validity::new(Duration::from_secs(1_700_000_000), Duration::from_hours(1));
    let expired = Authority::open(&read("ca.pem"), &read("ca.key")).unwrap().issue(
        "old",
        "yakt-admin",
        &[],
        yesterday,
        Key::Random,
    );
    std::fs::write(file(&cluster, "old.pem"), expired.unwrap().expose()).unwrap();
    for line in [
        "cert ca --dir other",
        "cert client eve --role admin --dir other",
        "cert client bob --role read",
    ] {
        succeeds(&cluster, &words(line));
    }
    let [brief, gone] = ["brief --lifetime 1s", "gone"]
        .map(|it| admin(&cluster, &format!("tokens create {it} --role read")));
    let [brief_flag, gone_flag] = [&brief, &gone].map(|token| format!("--token={token}"));
    for flag in ["--tls-cert=bob.pem", &gone_flag] {
        attempt(&cluster, "topics list", &[ADMIN[0], flag]).unwrap();
    }
    succeeds(&cluster, &["cert", "revoke", "bob"]);
    admin(&cluster, "tokens revoke gone");
    for (flags, cause) in [
        (&[ADMIN[1]][..], "needs TLS"),
        (&[ADMIN[0]], "--token-file"),
        (&["--tls-ca=other/ca.pem", ADMIN[1]], "authority"),
        (&[ADMIN[0], "--tls-cert=other/eve.pem"], "authority"),
        (&[ADMIN[0], "--tls-cert=old.pem"], "expired"),
        (&[ADMIN[0], "--tls-cert=bob.pem"], "revoked"),
        (&[ADMIN[0], "--token=yakt_of_another_cluster"], "invalid_token"),
        (&[ADMIN[0], &brief_flag], "expired"),
        (&[ADMIN[0], &gone_flag], "revoked"),
    ] {
        let said = wait_for(cause, || attempt(&cluster, "topics list", flags).err());
        assert!(said.contains(cause), "{flags:?}: {said}");
    }
    std::fs::write(file(&cluster, "password"), "correct horse\r\n").unwrap();
    admin(&cluster, "kafka users set alice --password-file password");
    assert!(admin(&cluster, "kafka users list").contains("SCRAM-SHA-256,SCRAM-SHA-512"));
    let log = cluster.node(1).log();
    assert!(
        log.lines()
            .any(|line| line.contains("/cluster/tokens/gone") && line.contains("admin token")),
        "{log}"
    );
    for secret in [brief.as_str(), &gone, read("admin.token").trim(), "correct horse"] {
        assert!(!log.contains(secret) && !admin(&cluster, "tokens list --json").contains(secret));
    }
}

#[test]
#[ignore = "tier 2"]
fn no_handling_of_the_list_undoes_a_revocation() {
    let cluster = single(&[]);
    let read = |name: &str| std::fs::read_to_string(file(&cluster, name)).unwrap();
    let write = |name: &str, text: String| std::fs::write(file(&cluster, name), text).unwrap();
    let apart = authority_apart(&cluster);
    let as_bob = || attempt(&cluster, "topics list", &[apart, "--tls-cert=bob.pem"]);
    for line in ["cert client bob --role read", "cert ca --dir copy"] {
        succeeds(&cluster, &words(line));
    }
    let foreign = read("copy/crl.pem");
    for name in ["ca.pem", "ca.key"] {
        write(&format!("copy/{name}"), read(name));
    }
    write("copy/crl.pem", read("crl.pem") + &foreign);
    succeeds(&cluster, &words("cert revoke bob.pem --dir copy"));
    assert!(read("copy/crl.pem").ends_with(&foreign));
    as_bob().unwrap();
    let both = [read("crl.pem").trim().to_owned(), read("copy/crl.pem")];
    write("crl.pem", both.concat());
    let said = wait_for("health fails", || attempt(&cluster, "health", &[apart, ADMIN[1]]).err());
    assert!(said.contains("needs a line of its own"), "{said}");
    write("crl.pem", both.join("\n"));
    assert!(wait_for("bob is refused", || as_bob().err()).contains("revoked"));
    write("crl.pem", String::new());
    wait_for("the node warns", || cluster.node(1).log().contains("file is empty").then_some(()));
    assert!(as_bob().unwrap_err().contains("revoked"));
    refuses(&cluster, &words("cert revoke node-1"), "would be lost");
    write("crl.pem", foreign);
    wait_for("the node warns", || cluster.node(1).log().contains("has no CRL").then_some(()));
}

#[test]
#[ignore = "tier 2"]
fn wrong_files_are_named_and_secrets_stay_private() {
    let cluster = single(&[]);
    let node = "config -i 1 --tls-ca=ca.pem --tls-cert=node-1.pem -a";
    succeeds(&cluster, &words(&format!("{node} {}", cluster.node(1).raft)));
    let said = attempt(&cluster, node, &["other:1"]);
    assert!(said.unwrap_err().contains("not for other"));
    let said = attempt(&cluster, node, &[&cluster.node(1).raft.to_string(), "--tls-key=ca.key"]);
    assert!(said.unwrap_err().contains("does not belong"));
    for (flag, name) in [("--token-file", "admin.token"), ("--tls-cert", "ca.key")] {
        let secret = std::fs::read_to_string(file(&cluster, name)).unwrap();
        let said = attempt(&cluster, "topics list", &[ADMIN[0], &format!("{flag}={secret}")]);
        assert!(said.unwrap_err().trim().ends_with("but got a token or a PEM text"));
    }
    let said = attempt(&cluster, "tokens create anonymous --role admin", &ADMIN);
    assert!(said.unwrap_err().contains("audit log"));
    for entry in std::fs::read_dir(&cluster.node(1).data).unwrap() {
        assert_eq!(entry.unwrap().metadata().unwrap().mode() & 0o77, 0);
    }
}

#[test]
#[ignore = "tier 2"]
fn a_running_cluster_turns_on_tls_and_replaces_its_authority() {
    let mut cluster = planned(3);
    cluster.restart_all();
    cluster.wait_until_whole();
    Request::post("/create_topic", &serde_json::json!({ "name": "before" }))
        .ask(cluster.node(1).http)
        .expect(201);
    let is_healthy = |cluster: &Cluster| attempt(cluster, "health", &ADMIN).ok();
    for mode in ["allow", "prefer", "require"] {
        for id in 1..=3 {
            cluster.terminate(id);
            start(&mut cluster, id, &[&format!("--tls-mode={mode}")]);
            wait_for("all nodes are up", || is_healthy(&cluster));
        }
    }
    let read = |name: &str| std::fs::read_to_string(file(&cluster, name)).unwrap();
    let reloads = || {
        cluster
            .nodes()
            .iter()
            .map(|node| node.log().matches("reloaded the certificates").count())
            .collect::<Vec<_>>()
    };
    let install = |files: Vec<(String, String)>| {
        let before = reloads();
        for (name, text) in files {
            std::fs::write(file(&cluster, &name), text).unwrap();
        }
        wait_for("all nodes load the files", || {
            reloads().iter().zip(&before).all(|(now, then)| now > then).then_some(())
        });
    };
    succeeds(&cluster, &words("cert ca --dir new"));
    std::fs::write(file(&cluster, "old-ca.pem"), read("ca.pem")).unwrap();
    install(vec![("ca.pem".into(), read("ca.pem") + &read("new/ca.pem"))]);
    let renewed = cluster.nodes().iter().map(|node| {
        succeeds(
            &cluster,
            &words(&format!("cert node node-{} --host {} --dir new", node.id, node.raft.ip())),
        );
        (format!("node-{}.pem", node.id), read(&format!("new/node-{}.pem", node.id)))
    });
    install(renewed.collect());
    install(vec![("ca.pem".into(), read("new/ca.pem"))]);
    wait_for("all nodes are up", || is_healthy(&cluster));
    admin(&cluster, "topics delete before");
    assert!(
        attempt(&cluster, "status", &["--tls-ca=old-ca.pem", ADMIN[1]])
            .unwrap_err()
            .contains("authority")
    );
    cluster.terminate(2);
    let mut open = cluster.command(2);
    open.current_dir(cluster.directory.path());
    open.args(words("--tls-cert=node-2.pem --tls-ca=ca.pem --insecure"));
    cluster.run(2, open);
    wait_for("the open node is named", || {
        attempt(&cluster, "health", &ADMIN).err().filter(|said| said.contains("as an admin: 2"))
    });
    // A secured node that refuses this command still runs.
    cluster.kill(3);
    refuses(&cluster, &["recover", "--yes", "node-3"], "may still run");
}
