//! Clusters of the last release, beyond loopback, upgrade and roll back under load.

#![expect(clippy::unwrap_used, reason = "a helper of tests fails its test")]

use std::fs;
use std::path::Path;
use std::process::Command;

use super::lan::{Lan, listing_all};
use crate::cluster::{Cluster, wait_for};
use crate::namespaces::Namespaces;
use crate::procedure::succeeds;
use crate::releases::{SOON, last_release, program};
use crate::security::load::Load;
use crate::security::{ADMIN, attempt, exits, file, kafka, tls, words};
use crate::{kafka_client, yakt};

/// The changelog's step.
const INSECURE: (&str, &str) = ("YAKT_NODE_INSECURE", "true");

/// The settings about security in the package's `yakt.toml` of that release.
const PACKAGE: &str = r#"
tls-cert = "node.pem"
tls-ca = "ca.pem"
auth = true
admin-token-file = "admin.token"
"#;

/// Three nodes, and the flags of the nodes and of their operator.
struct Site {
    cluster: Cluster,
    node: &'static [&'static str],
    operator: &'static [&'static str],
}

impl Site {
    fn start(lan: &Lan, node: &'static [&str], operator: &'static [&str]) -> Self {
        let mut site = Self { cluster: lan.plan_here(3), node, operator };
        let host = site.cluster.node(1).raft.ip();
        for line in ["cert ca", &format!("cert node node --host {host}"), "cert client bob"] {
            succeeds(&site.cluster, &words(line));
        }
        let token = succeeds(&site.cluster, &["tokens", "random"]);
        fs::write(file(&site.cluster, "admin.token"), token).unwrap();
        fs::write(file(&site.cluster, "yakt.toml"), PACKAGE).unwrap();
        let old = program(last_release().name);
        (1..=3).for_each(|id| site.cluster.run(id, site.command(id, &old, &[])));
        site.says("kafka status", "CONTROLLER");
        site.says("health", "");
        site
    }

    fn command(&self, id: u64, program: &Path, variables: &[(&str, &str)]) -> Command {
        let mut command = Command::new(program);
        command.args(listing_all(&self.cluster, id).get_args()).args(self.node);
        command.arg(format!("--kafka={}", kafka_client::listener(self.cluster.node(id))));
        command.current_dir(self.cluster.directory.path()).envs(variables.iter().copied());
        command
    }

    /// Waits until the command `line` succeeds, and prints `part`.
    fn says(&self, line: &str, part: &str) {
        wait_for(part, || attempt(&self.cluster, line, self.operator).ok()?.find(part));
    }

    fn roll(&mut self, load: &Load, program: &Path, variables: &[(&str, &str)]) {
        for id in 1..=3 {
            if self.cluster.node(id).is_up() {
                assert!(self.cluster.terminate(id).success());
            }
            self.cluster.run(id, self.command(id, program, variables));
            let ready = format!("health --ready --addr {}", self.cluster.node(id).http);
            self.says(&ready, "");
            self.says("health", "");
            load.wait_for_progress(30);
        }
    }

    /// Rolls forth, back, and forth to the newest format. Meanwhile `health` names the `gap`.
    fn upgrade(&mut self, load: Load, variables: &[(&str, &str)], gap: &str) {
        if !variables.is_empty() {
            self.cluster.terminate(1);
            assert!(exits(&self.cluster, self.command(1, yakt(), &[])).contains(INSECURE.0));
        }
        self.roll(&load, yakt(), variables);
        self.says("health", gap);
        self.roll(&load, &program(last_release().name), variables);
        self.roll(&load, yakt(), &[variables, &[SOON]].concat());
        wait_for("format 7", || {
            let status = attempt(&self.cluster, "status --json", self.operator).ok()?;
            let status: serde_json::Value = serde_json::from_str(&status).ok()?;
            (status["activeVersion"]["format"] == 7).then_some(())
        });
        self.says("health", gap);
        load.finish();
    }
}

#[test]
#[ignore = "needs root, and the program of the last release"]
fn open_nodes_of_a_pinned_release_need_only_the_variable() {
    let Some(inside) = Namespaces::enter() else { return };
    let lan = Lan::new(&inside, 8, 0);
    let mut site = Site::start(&lan, &[], &[]);
    let load = Load::start(&site.cluster, None, None);
    site.upgrade(load, &[INSECURE], "strangers can use the Raft port");
}

#[test]
#[ignore = "needs root, and the program of the last release"]
fn nodes_of_a_pinned_release_with_only_a_certificate_keep_their_anonymous_clients() {
    let Some(inside) = Namespaces::enter() else { return };
    let lan = Lan::new(&inside, 9, 0);
    let mut site =
        Site::start(&lan, &["--tls-ca=ca.pem", "--tls-cert=node.pem"], &["--tls-ca=ca.pem"]);
    let load = Load::start(&site.cluster, None, Some(tls(&site.cluster, None)));
    site.upgrade(load, &[INSECURE], "every HTTP client is an admin");
    site.says("topics list", "UUID");
}

#[test]
#[ignore = "needs root, and the program of the last release"]
fn the_package_of_a_pinned_release_keeps_the_rights_of_kafka_clients_until_they_are_enforced() {
    let Some(inside) = Namespaces::enter() else { return };
    let lan = Lan::new(&inside, 10, 0);
    let mut site = Site::start(&lan, &["--config=yakt.toml"], &ADMIN);
    let token = fs::read_to_string(file(&site.cluster, "admin.token")).unwrap();
    let load = Load::start(&site.cluster, Some(token.trim()), Some(tls(&site.cluster, None)));
    site.upgrade(load, &[], "every Kafka client that signs in may do everything");
    assert!(kafka::may_read_the_log(&site.cluster, "bob"));
    site.says("enforce --dry-run", "User:CN=bob,OU=kafka");
    assert!(attempt(&site.cluster, "enforce", &ADMIN).unwrap_err().contains("nothing was changed"));
    assert!(kafka::may_read_the_log(&site.cluster, "bob"));
    site.says("enforce --yes", "enforced");
    assert!(!kafka::may_read_the_log(&site.cluster, "bob"));
}
