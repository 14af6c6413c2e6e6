//! Nodes whose ports are beyond loopback.

use std::fs;
use std::process::Command;

use super::lan::{Lan, listing_all};
use crate::cluster::{Cluster, Process, wait_for};
use crate::namespaces::Namespaces;
use crate::procedure::{self, succeeds};
use crate::readme::README;
use crate::security::{KEY, attempt, exits, file, kafka, routes, wait_for_voters, words};
use crate::{blocks, kafka_client};

/// The usual line of node `id`, with further `flags`. That of node 1 has no `-e`.
fn line(cluster: &Cluster, id: u64, flags: &str) -> Command {
    let mut command = cluster.command(id);
    command.current_dir(cluster.directory.path()).args(flags.split_whitespace());
    command
}

#[test]
#[ignore = "needs root: see the module"]
fn five_nodes_of_the_readme_give_a_stranger_nothing() {
    let Some(inside) = Namespaces::enter() else { return };
    let lan = Lan::new(&inside, 4, 5);
    let mut cluster = lan.plan();
    let block = blocks::test(README, "operate").replace("10.0.0.", "10.77.4.");
    let [first, copy, second] = block.lines().collect::<Vec<_>>()[..] else { panic!("{block}") };
    for id in 1..=5 {
        let own = second.replace("-i 2 -a 10.77.4.2", &format!("-i {id} -a 10.77.4.{id}"));
        let mut node = lan.yakt(id);
        node.args(&shlex::split(if id == 1 { first } else { &own }).unwrap()[1..]);
        node.env("YAKT_NODE_KAFKA", format!("{}:5012", lan.addr(id)));
        node.current_dir(cluster.directory.path());
        cluster.run(id.into(), node);
        let key = file(&cluster, words(copy)[1]);
        wait_for("the key", || fs::copy(&key, file(&cluster, "cluster.key")).ok());
    }
    wait_for_voters(&cluster, &KEY, 5);
    wait_for("Kafka mode is on", || attempt(&cluster, "kafka config --client c", &KEY).ok());
    let health = attempt(&cluster, "health", &KEY).unwrap();
    assert!(!health.contains("strangers") && !health.contains("enforce"), "{health}");

    // The stranger knows the authority, and has a key of its own.
    fs::write(file(&cluster, "ca.pem"), succeeds(&cluster, &words("key ca cluster.key"))).unwrap();
    for line in [
        "key create other/cluster.key",
        "cert client eve --role admin --cluster-key other/cluster.key",
        "cert client bob --cluster-key cluster.key",
    ] {
        succeeds(&cluster, &words(line));
    }
    routes::assert_closed(&cluster, "eve");
    kafka::assert_closed(&cluster, "eve", "bob");
    for (id, flag, cause) in [
        (6, "--insecure", "needs TLS"),
        (7, "--cluster-key=other/cluster.key", "not signed by a trusted authority"),
    ] {
        let join = format!("node -i {id} -a 10.77.4.254:{id}010 -e 1/10.77.4.1:5010 {flag}");
        let log = file(&cluster, &format!("stranger-{id}.log"));
        let stranger = Process::start(&mut procedure::yakt(&cluster, &words(&join)), &log);
        wait_for(cause, || stranger.log().find(cause));
    }
    let status = attempt(&cluster, "status --json", &KEY).unwrap();
    let mut status: serde_json::Value = serde_json::from_str(&status).unwrap();
    // The warnings name the stranger's failed handshakes.
    status["warnings"].take();
    assert!(!status.to_string().contains("10.77.4.254"), "{status}");

    let said = procedure::script(&cluster, &blocks::test(README, "manage"));
    assert!(said.contains("still has the cluster's key"), "{said}");
    assert_eq!(cluster.wait(1).code(), Some(3));
}

#[test]
#[ignore = "needs root: see the module"]
fn no_start_lets_strangers_in_by_mistake() {
    let Some(inside) = Namespaces::enter() else { return };
    let lan = Lan::new(&inside, 5, 0);
    let mut cluster = lan.plan_here(2);
    for line in ["cert ca", "cert node node --host 10.77.5.254,127.0.0.1", "key create cluster.key"]
    {
        succeeds(&cluster, &words(line));
    }
    fs::write(file(&cluster, "token"), succeeds(&cluster, &["tokens", "random"])).unwrap();
    let (tls, local) = ("--tls-ca=ca.pem --tls-cert=node.pem", "node -i 2 -a 127.0.0.1:6010");
    let shadow = "--kafka=10.77.5.254:5022 --kafka-shadow=10.77.5.254:9093 --cluster-id=c";
    for (flags, port) in [
        (String::new(), "the Raft port or the HTTP port"),
        ("--auth --admin-token-file=token".to_owned(), "reaches the Raft port could"),
        (format!("{tls} --auth=false"), "reaches the HTTP port could"),
        ("--cluster-key=cluster.key --auth=false".to_owned(), "reaches the HTTP port could"),
        (format!("{shadow} --kafka-tls-cert=node.pem --kafka-tls-ca=ca.pem"), "the Raft port"),
    ] {
        let said = exits(&cluster, line(&cluster, 2, &flags));
        let parts = [port, "--cluster-key", "--insecure", "YAKT_NODE_INSECURE"];
        assert!(parts.iter().all(|it| said.contains(it)), "{flags}: {said}");
    }
    for (flag, port) in [("--http", "HTTP"), ("--kafka", "Kafka")] {
        let flags = format!("{local} -e 1/127.0.0.1:6000 {flag}=10.77.5.254:6012");
        let said = exits(&cluster, procedure::yakt(&cluster, &words(&flags)));
        assert!(said.contains(&format!("reaches the {port} port could")), "{said}");
    }

    // An open cluster names its gap, and its directories need the flag at every start.
    for id in 1..=2 {
        let mut node = listing_all(&cluster, id);
        node.arg("--insecure");
        cluster.run(id, node);
    }
    wait_for_voters(&cluster, &[], 2);
    assert!(attempt(&cluster, "health", &[]).unwrap().contains("strangers can use the Raft port"));
    let token = ["--token-file=token"];
    assert!(attempt(&cluster, "topics list", &token).unwrap_err().contains("token was not sent"));
    let plain = format!("status http://{} {}", cluster.node(1).http, token[0]);
    assert!(!succeeds(&cluster, &words(&plain)).contains("not sent"));
    cluster.terminate(2);
    assert!(exits(&cluster, listing_all(&cluster, 2)).contains("--insecure"));
}

#[test]
#[ignore = "needs root: see the module"]
fn a_cluster_that_is_founded_with_another_authority_checks_its_callers() {
    let Some(inside) = Namespaces::enter() else { return };
    let lan = Lan::new(&inside, 6, 0);
    let mut cluster = lan.plan_here(2);
    for line in [
        "cert ca",
        "cert node node --host 10.77.6.254",
        "cert client root --role admin",
        "cert client bob",
        "cert ca --dir other",
        "cert client eve --role admin --dir other",
    ] {
        succeeds(&cluster, &words(line));
    }
    for id in 1..=2 {
        let mut node = listing_all(&cluster, id);
        node.arg(format!("--kafka={}", kafka_client::listener(cluster.node(id))));
        node.args(["--tls-ca=ca.pem", "--tls-cert=node.pem"]);
        cluster.run(id, node);
    }
    let root = ["--tls-ca=ca.pem", "--tls-cert=root.pem"];
    wait_for_voters(&cluster, &root, 2);
    wait_for("Kafka mode is on", || attempt(&cluster, "kafka config", &root).ok());
    routes::assert_closed(&cluster, "other/eve");
    kafka::assert_closed(&cluster, "other/eve", "bob");
    succeeds(&cluster, &words("cert revoke root"));
    let said = wait_for("crl.pem counts", || attempt(&cluster, "topics list", &root).err());
    assert!(said.contains("revoked"), "{said}");
}

#[test]
#[ignore = "needs root: see the module"]
fn only_a_start_that_cannot_be_a_lost_disk_founds_a_cluster() {
    let Some(inside) = Namespaces::enter() else { return };
    let lan = Lan::new(&inside, 7, 0);
    let mut cluster = lan.plan_here(2);
    succeeds(&cluster, &words("key create cluster.key"));
    let assert_refused = |cluster: &Cluster| {
        for flags in [KEY[0], "--insecure"] {
            let said = exits(cluster, line(cluster, 1, flags));
            assert!(said.contains("`init`") && said.contains("node-1"), "{flags}: {said}");
        }
    };
    assert_refused(&cluster);
    let init = format!("init -i 1 -a {} --data node-1 {}", cluster.node(1).raft, KEY[0]);
    assert!(succeeds(&cluster, &words(&init)).contains("new cluster"));
    procedure::refuses(&cluster, &words(&init), "already belongs");
    (1..=2).for_each(|id| cluster.run(id, line(&cluster, id, KEY[0])));
    wait_for_voters(&cluster, &KEY, 2);
    assert!(attempt(&cluster, "topics list", &["--tls-ca=cluster.key"]).is_err());

    (1..=2).for_each(|id| cluster.kill(id));
    fs::remove_dir_all(&cluster.node(1).data).unwrap();
    assert_refused(&cluster);
    // Without a flag, it makes a key that no client of the former cluster trusts.
    cluster.run(1, line(&cluster, 1, "--http=0.0.0.0:5011"));
    let own = ["--cluster-key=node-1/cluster.key"];
    wait_for_voters(&cluster, &own, 1);
    assert!(attempt(&cluster, "status", &own).unwrap().contains("10.77.7.254:5011"));
    assert!(attempt(&cluster, "topics list", &KEY).unwrap_err().contains("authority"));
}
