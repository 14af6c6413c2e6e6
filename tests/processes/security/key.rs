//! The cluster's key, and the procedures of `docs/operations/secure.md`.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::process::Command;

use yakt::transport::TlsOptions;

use super::load::Load;
use super::{KEY, attempt, exits, file, kafka, wait_for_voters, words};
use crate::cluster::{Cluster, Process, wait_for};
use crate::procedure::{self, follow_script, script, succeeds};
use crate::{kafka_client, scratch_dir, yakt};

fn command(cluster: &Cluster, id: u64, flags: &[&str]) -> Command {
    let mut command = cluster.command(id);
    command.current_dir(cluster.directory.path()).args(flags);
    command
}

fn planned(size: u64) -> Cluster {
    let cluster = Cluster::plan(yakt(), scratch_dir(), size);
    succeeds(&cluster, &words("key create cluster.key"));
    cluster
}

fn wait_for_health(cluster: &Cluster, flags: &[&str]) -> String {
    wait_for_voters(cluster, flags, cluster.nodes().len())
}

fn keyed(size: u64, flags: &[&str]) -> Cluster {
    let mut cluster = planned(size);
    (1..=size).for_each(|id| cluster.run(id, command(&cluster, id, &[&KEY, flags].concat())));
    wait_for_health(&cluster, &KEY);
    cluster
}

fn load(cluster: &Cluster) -> Load {
    Load::start(cluster, None, Some(TlsOptions::from_cluster_key(file(cluster, "cluster.key"))))
}

fn is_private(cluster: &Cluster, name: &str) -> bool {
    fs::metadata(file(cluster, name)).unwrap().mode() & 0o777 == 0o600
}

#[test]
#[ignore = "tier 2"]
fn the_manual_gives_out_and_revokes_credentials_and_keeps_them_private() {
    let mut cluster = planned(1);
    let kafka = format!("--kafka={}", kafka_client::listener(cluster.node(1)));
    cluster.run(1, command(&cluster, 1, &[KEY[0], &kafka]));
    wait_for("Kafka mode is on", || attempt(&cluster, "kafka config --client c", &KEY).ok());
    assert!(follow_script(&cluster, "credentials").contains("[]"));
    let [alice, deploy] =
        [&["--tls-cert=alice.pem"][..], &["--tls-ca=ca.pem", "--token-file=deploy.token"]];
    assert!([alice, deploy].iter().all(|it| attempt(&cluster, "topics list", it).is_ok()));
    assert!(attempt(&cluster, "tokens list", alice).unwrap_err().contains("forbidden"));
    follow_script(&cluster, "revocation");
    for flags in [alice, deploy] {
        let said = wait_for("a refusal", || attempt(&cluster, "topics list", flags).err());
        assert!(said.contains("revoked"), "{said}");
    }
    follow_script(&cluster, "renewal");
    script(&cluster, "yakt backup - > piped.backup\nyakt tokens random > random.token");
    for name in
        words("cluster.key deploy.token alice.pem server.properties piped.backup random.token")
    {
        assert!(is_private(&cluster, name), "{name}");
    }
    assert!(!is_private(&cluster, "ca.pem"));
    wait_for("the audit log names the backup", || cluster.node(1).log().find("/cluster/backup"));
}

#[test]
#[ignore = "tier 2"]
fn a_node_with_another_key_says_why_it_cannot_join() {
    let mut cluster = planned(2);
    succeeds(&cluster, &words("key create other.key"));
    cluster.run(1, command(&cluster, 1, &KEY));
    cluster.run(2, command(&cluster, 2, &["--cluster-key=other.key"]));
    wait_for("the cause", || cluster.node(2).log().find("TLS fails; check this node's key"));
}

#[test]
#[ignore = "tier 2"]
fn nodes_renew_their_certificates_and_replace_their_key_under_load() {
    let cluster = keyed(3, &["--cert-lifetime=8s"]);
    let (load, read) =
        (load(&cluster), || fs::read_to_string(file(&cluster, "cluster.key")).unwrap());
    let reloads =
        |node: &crate::cluster::Node| node.log().matches("reloaded the certificates").count();
    let mut watch = procedure::yakt(&cluster, &["watch", KEY[0]]);
    watch.env("YAKT_ADDR", cluster.node(1).http.to_string());
    let mut watch = Process::start(&mut watch, &file(&cluster, "watch.log"));
    // The third renewal comes after the end of the first certificate.
    wait_for("three renewals", || cluster.nodes().iter().all(|it| reloads(it) >= 3).then_some(()));
    load.wait_for_progress(30);
    for step in ["prepare", "switch", "finish"] {
        succeeds(&cluster, &["key", step, "cluster.key"]);
        if step == "prepare" {
            fs::write(file(&cluster, "former.key"), read()).unwrap();
        }
        // The first of these may have begun before the change.
        let before: Vec<_> = cluster.nodes().iter().map(reloads).collect();
        wait_for("all nodes load the key", || {
            cluster
                .nodes()
                .iter()
                .zip(&before)
                .all(|(it, then)| reloads(it) > then + 1)
                .then_some(())
        });
        load.wait_for_progress(30);
    }
    load.finish();
    attempt(&cluster, "configs set brokers log.roll.ms=424242", &KEY).unwrap();
    wait_for("the watch goes on", || {
        assert!(watch.ended().is_none(), "{:?}", watch.log().lines().last());
        watch.log().find("424242")
    });
    assert!(is_private(&cluster, "cluster.key"));
    wait_for_health(&cluster, &KEY);
    let said = attempt(&cluster, "topics list", &["--cluster-key=former.key"]).unwrap_err();
    assert!(said.contains("authority"), "{said}");
}

#[test]
#[ignore = "tier 2"]
fn a_running_cluster_gets_a_key_and_lists_its_callers_before_it_refuses_them() {
    let mut cluster = planned(3);
    cluster.restart_all();
    cluster.wait_until_whole();
    let roll = |cluster: &mut Cluster, mode: &str, operator: &[&str], load: &Load| {
        for id in 1..=3 {
            cluster.terminate(id);
            cluster.run(id, command(cluster, id, &[KEY[0], &format!("--tls-mode={mode}")]));
            wait_for_health(cluster, operator);
            load.wait_for_progress(30);
        }
    };
    let plain = Load::start(&cluster, None, None);
    roll(&mut cluster, "allow", &[], &plain);
    roll(&mut cluster, "prefer", &KEY, &plain);
    plain.finish();
    let load = load(&cluster);
    assert!(wait_for_health(&cluster, &KEY).contains("every HTTP client is an admin"));
    let said = attempt(&cluster, "enforce", &KEY).unwrap_err();
    assert!(said.contains("anonymous") && said.contains("nothing was changed"), "{said}");
    assert!(attempt(&cluster, "enforce --yes", &[]).unwrap_err().contains("lock yourself out"));
    assert_eq!(cluster.node(2).status("/get_topics"), 200);

    // A restart empties the lists.
    roll(&mut cluster, "prefer", &KEY, &load);
    assert!(follow_script(&cluster, "enforce").contains("the checks are enforced"));
    for node in cluster.nodes() {
        wait_for("a refusal", || (node.status("/get_topics") == 401).then_some(()));
    }
    roll(&mut cluster, "require", &KEY, &load);
    load.finish();
    assert!(!wait_for_health(&cluster, &KEY).contains("enforce"));
}

#[test]
#[ignore = "tier 2"]
fn a_secured_directory_starts_open_only_on_request() {
    let mut cluster = keyed(1, &[]);
    let data = cluster.node(1).data.display().to_string();
    assert!(
        cluster.node(1).log().lines().any(|it| it.contains("new cluster") && it.contains(&data))
    );
    cluster.terminate(1);
    for (flags, cause) in [
        (&[][..], "was secured"),
        (&[KEY[0], "--tls-mode=allow"], "was secured"),
        (&[KEY[0], "--auth=false"], "was secured"),
        (&["--cluster-key=missing.key", "--insecure"], "missing.key"),
    ] {
        let said = exits(&cluster, command(&cluster, 1, flags));
        assert!(said.contains(cause), "{flags:?}: {said}");
    }
    cluster.run(1, command(&cluster, 1, &["--insecure"]));
    cluster.wait_until_whole();
    cluster.terminate(1);
    assert!(exits(&cluster, command(&cluster, 1, &[])).contains("was secured"));
}

#[test]
#[ignore = "tier 2"]
fn a_restore_stays_secured_and_suspends_its_tokens() {
    let mut cluster = keyed(1, &[]);
    script(
        &cluster,
        "yakt tokens create former --role admin > former.token
         yakt tokens create deploy --role read > deploy.token
         yakt backup file
         yakt tokens revoke former
         yakt key create cluster.key.new
         mv cluster.key.new cluster.key
         yakt key ca > ca.pem",
    );
    let ask = |cluster: &Cluster, name: &str| {
        attempt(cluster, "topics list", &["--tls-ca=ca.pem", &format!("--token-file={name}.token")])
    };
    let restore = |cluster: &mut Cluster, flags: &[&str]| {
        cluster.terminate(1);
        fs::remove_dir_all(&cluster.node(1).data).unwrap();
        succeeds(cluster, &[&words("restore file --data node-1"), flags].concat());
        assert!(exits(cluster, command(cluster, 1, &[])).contains("was secured"));
        cluster.run(1, command(cluster, 1, &KEY));
        wait_for_health(cluster, &KEY);
    };
    restore(&mut cluster, &[]);
    assert!(
        ["former", "deploy"].iter().all(|it| ask(&cluster, it).unwrap_err().contains("suspended"))
    );
    attempt(&cluster, "tokens resume deploy", &KEY).unwrap();
    cluster.terminate(1);
    cluster.run(1, command(&cluster, 1, &KEY));
    wait_for_health(&cluster, &KEY);
    assert_eq!(["former", "deploy"].map(|it| ask(&cluster, it).is_ok()), [false, true]);
    attempt(&cluster, "tokens revoke former", &KEY).unwrap();
    for line in ["tokens resume former", "tokens resume former --dry-run"] {
        let refusal = attempt(&cluster, line, &KEY).unwrap_err();
        assert!(
            refusal.contains("revoked for good") && refusal.contains("token_conflict"),
            "{refusal}"
        );
    }
    restore(&mut cluster, &["--keep-tokens"]);
    ask(&cluster, "former").unwrap();
}

#[test]
#[ignore = "tier 2"]
fn the_cluster_remembers_a_revocation_that_one_node_has_read() {
    let mut cluster = planned(2);
    script(&cluster, "mkdir two; cp cluster.key two; yakt cert client alice --role read");
    let start = |cluster: &mut Cluster, id, key: &str| {
        let kafka = format!("--kafka={}", kafka_client::listener(cluster.node(id)));
        cluster.run(id, command(cluster, id, &[key, &kafka]));
    };
    start(&mut cluster, 1, "--cluster-key=two/cluster.key");
    start(&mut cluster, 2, KEY[0]);
    wait_for_health(&cluster, &KEY);
    wait_for("Kafka mode is on", || attempt(&cluster, "kafka config --client c", &KEY).ok());
    script(
        &cluster,
        "yakt key ca --cluster-key cluster.key > ca.pem; yakt cert client root --role admin",
    );
    let as_alice = |cluster: &Cluster| attempt(cluster, "tokens whoami", &["--tls-cert=alice.pem"]);
    assert!(as_alice(&cluster).is_ok() && kafka::may_read_the_log(&cluster, "root"));
    let revoke = "yakt kafka config --client bob > bob.properties; yakt cert revoke alice root bob.properties";
    assert!(script(&cluster, revoke).contains("CN=bob,OU=kafka"));
    assert!(wait_for("a refusal", || as_alice(&cluster).err()).contains("revoked"));
    assert!(!kafka::may_read_the_log(&cluster, "root"));

    script(&cluster, "cd two; yakt key prepare");
    wait_for("a warning", || wait_for_health(&cluster, &KEY).find("the nodes' keys differ"));

    script(&cluster, "yakt backup file");
    (1..=2).for_each(|id| cluster.kill(id));
    script(&cluster, "rm -r node-1 crl.pem; yakt restore file --data node-1");
    cluster.run(1, command(&cluster, 1, &[KEY[0], "--insecure"]));
    wait_for("a warning", || {
        attempt(&cluster, "health", &KEY).unwrap_or_else(|it| it).find("remove --insecure")
    });
    assert!(as_alice(&cluster).unwrap_err().contains("revoked"));
}

#[test]
#[ignore = "tier 2"]
fn the_manual_writes_a_report_without_the_key() {
    let cluster = keyed(3, &[]);
    assert!(follow_script(&cluster, "report").contains("of node 1, node 2, node 3."));
    let read = |name| fs::read_to_string(file(&cluster, name)).unwrap();
    let (report, key) = (read("incident.json"), read("cluster.key"));
    let lines: Vec<_> =
        key.lines().filter(|line| line.len() >= 32 && !line.contains(' ')).collect();
    assert!(!lines.is_empty() && lines.iter().all(|line| !report.contains(line)));
    assert!(is_private(&cluster, "incident.json") && read("state.json").contains("next_offset"));
}
