//! A report of a secured cluster has no secret, and only an admin gets one.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;

use yakt_cluster::recovery::report::Report;

use super::{ADMIN, admin, attempt, file, kafka, planned, start};
use crate::cluster::wait_for;

const PROPERTIES: &str = r#"
controller.listener.names=CONTROLLER
delegation.token.secret.key=PLANTED-delegation-key
listener.name.other.ssl.keystore.password=PLANTED-keystore
vault.apikey=PLANTED-unknown
sasl.oauthbearer.token.endpoint.url=https://ann:PLANTED-url@idp.example/token
listener.name.other.plain.sasl.jaas.config=PlainLoginModule required \
    username="ann" password="PLANTED-jaas";
"#;

/// Whether `haystack` has `secret`: as it is, in hexadecimal, or as a list of numbers.
fn has(haystack: &[u8], secret: &[u8]) -> bool {
    let hex: Vec<_> = secret.iter().map(|byte| format!("{byte:02x}")).collect();
    let numbers = format!("{secret:?}").trim_matches(['[', ']']).to_owned();
    let forms =
        [secret.to_vec(), hex.concat().into(), numbers.replace(' ', "").into(), numbers.into()];
    forms.iter().any(|form| haystack.windows(form.len()).any(|it| it == form))
}

/// The texts of a report, and the bytes that it has in Base64.
fn decoded(text: &[u8]) -> Vec<u8> {
    let data = Report::read(text).unwrap().data.unwrap();
    let commands = data.commands.iter().flat_map(|it| it.bytes.to_vec());
    text.iter().chain(&data.state).copied().chain(commands).collect()
}

/// The `len` bytes before each `name` in `bytes`, with its length. The state has a token's hash there.
fn before<'a>(bytes: &'a [u8], name: &str, len: usize) -> BTreeSet<&'a [u8]> {
    let name = [&[u8::try_from(name.len()).unwrap()], name.as_bytes()].concat();
    let found = bytes.windows(len + name.len()).filter(|it| it.ends_with(&name));
    found.map(|it| &it[..len]).collect()
}

#[test]
#[ignore = "tier 2"]
fn a_report_has_no_secret_and_needs_an_admin() {
    let mut cluster = planned(1);
    fs::write(file(&cluster, "own.properties"), PROPERTIES).unwrap();
    let listener = format!("--kafka={}", kafka::listener(&cluster));
    start(&mut cluster, 1, &[&listener, "--kafka-properties=own.properties"]);
    wait_for("Kafka mode is on", || attempt(&cluster, "kafka config", &ADMIN).ok());

    let token = admin(&cluster, "tokens create deployer --role write");
    fs::write(file(&cluster, "password"), "PLANTED-scram").unwrap();
    admin(&cluster, "kafka users set alice --password-file password");
    admin(&cluster, "configs set brokers log.retention.ms=123456789");
    // The cluster may refuse these, but its log then has the command, or the node the line.
    for config in ["vault.password=PLANTED-password", "vault.apikey=PLANTED-plugin"] {
        drop(attempt(&cluster, &format!("configs set brokers {config} -y"), &ADMIN));
    }
    drop(attempt(&cluster, "tokens revoke PLANTED-in-a-path", &ADMIN));
    drop(attempt(&cluster, "status", &[ADMIN[0], "--token=PLANTED-wrong-token"]));

    let as_writer =
        attempt(&cluster, "report denied.json", &[ADMIN[0], &format!("--token={token}")]);
    assert!(
        as_writer.unwrap_err().contains("forbidden") && !file(&cluster, "denied.json").exists()
    );

    admin(&cluster, "backup whole.backup");
    let backup = fs::read(file(&cluster, "whole.backup")).unwrap();
    let read = |name| fs::read_to_string(file(&cluster, name)).unwrap();
    let mut secrets = vec![b"PLANTED".to_vec(), token.into(), read("admin.token").trim().into()];
    secrets.extend(read("node-1.pem").lines().filter(|it| it.len() == 64).map(Vec::from));
    let hashes = before(&backup, "deployer", 32);
    assert_eq!(hashes.len(), 1);
    secrets.extend(hashes.into_iter().map(Vec::from));
    let state = yakt::recovery::Backup::read(backup.clone()).unwrap();
    let state = state.state::<yakt_metadata::State>().unwrap();
    let users =
        state.kafka().unwrap().security_records().map(|it| serde_json::to_value(it).unwrap());
    for keys in users.map(|it| it["Scram"][2].clone()).filter(serde_json::Value::is_object) {
        for name in ["salt", "stored_key", "server_key"] {
            let key: Vec<u8> = serde_json::from_value(keys[name].clone()).unwrap();
            assert!(has(&backup, &key));
            secrets.push(key);
        }
    }
    assert!(secrets.len() > 12, "{}", secrets.len());

    // The first report has the secrets' commands, and the second one the state after them.
    for name in ["commands.json", "state.json"] {
        let said = admin(&cluster, &format!("report {name}"));
        assert!(!said.contains("missing"), "{said}");
        assert_eq!(fs::metadata(file(&cluster, name)).unwrap().mode() & 0o777, 0o600);
        let report = decoded(&fs::read(file(&cluster, name)).unwrap());
        for secret in &secrets {
            assert!(!has(&report, secret), "{name} has {:?}", String::from_utf8_lossy(secret));
        }
        assert!(["123456789", "alice"].iter().all(|it| has(&report, it.as_bytes())));
        if name == "commands.json" {
            assert!(cluster.terminate(1).success());
            recover(&cluster);
            start(&mut cluster, 1, &[&listener, "--kafka-properties=own.properties"]);
            wait_for("the node serves", || attempt(&cluster, "kafka config", &ADMIN).ok());
        }
    }
}

/// Recovers the only node. No recent command precedes a recovery, so the next report has all in its state.
fn recover(cluster: &crate::cluster::Cluster) {
    let data = cluster.node(1).data.display().to_string();
    crate::procedure::succeeds(cluster, &["recover", &data, "--yes"]);
}
