//! Authorities that end, and reloads with a bad file.

use std::time::Duration;

use rcgen::{CertificateParams, DnType, Issuer, KeyPair, date_time_ymd};
use yakt::client::Credentials;
use yakt::env::{Env, TokioEnv};

use super::{ADMIN, attempt, block_on, file, single, tls, words};
use crate::cluster::{Cluster, wait_for};
use crate::procedure::succeeds;

const YEAR: i64 = 365 * 24 * 3_600;

/// A certificate and its key.
struct Issued {
    pem: String,
    serial: rcgen::SerialNumber,
    end: Duration,
    signer: Issuer<'static, KeyPair>,
}

/// A node's certificate for `host`, or an authority. Its `life` is in seconds from now.
fn issue(name: &str, host: Option<&str>, by: Option<&Issued>, life: [i64; 2]) -> Issued {
    let now = TokioEnv.wall_clock().as_secs();
    let life = life.map(|it| Duration::from_secs(now.saturating_add_signed(it)));
    let mut params = CertificateParams::new(Vec::from_iter(host.map(str::to_owned))).unwrap();
    [params.not_before, params.not_after] = life.map(|it| date_time_ymd(1970, 1, 1) + it);
    params.distinguished_name.push(DnType::CommonName, name);
    match host {
        Some(_) => params.distinguished_name.push(DnType::OrganizationalUnitName, "yakt-node"),
        None => params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained),
    }
    let (serial, key) =
        (rcgen::SerialNumber::from_slice(name.as_bytes()), KeyPair::generate().unwrap());
    params.serial_number = Some(serial.clone());
    let signed =
        by.map_or_else(|| params.self_signed(&key), |by| params.signed_by(&key, &by.signer));
    Issued { pem: signed.unwrap().pem(), serial, end: life[1], signer: Issuer::new(params, key) }
}

impl Issued {
    /// Writes `NAME.pem`, with a node's certificate that this authority has signed, and `chain`.
    fn equip(&self, cluster: &Cluster, name: &str, chain: &str) {
        let leaf =
            issue(name, Some(&cluster.node(1).raft.ip().to_string()), Some(self), [-YEAR, YEAR]);
        write(
            cluster,
            &format!("{name}.pem"),
            &(leaf.pem + chain + &leaf.signer.key().serialize_pem()),
        );
    }

    fn revoke(&self, other: &Self) -> String {
        let then = date_time_ymd(2020, 1, 1);
        let revoked = rcgen::RevokedCertParams {
            serial_number: other.serial.clone(),
            revocation_time: then,
            reason_code: None,
            invalidity_date: None,
        };
        let list = rcgen::CertificateRevocationListParams {
            this_update: then,
            next_update: date_time_ymd(2120, 1, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: vec![revoked],
            key_identifier_method: rcgen::KeyIdMethod::Sha256,
        };
        list.signed_by(&self.signer).unwrap().pem().unwrap()
    }
}

fn read(cluster: &Cluster, name: &str) -> String {
    std::fs::read_to_string(file(cluster, name)).unwrap()
}

fn write(cluster: &Cluster, name: &str, text: &str) {
    std::fs::write(file(cluster, name), text).unwrap();
}

fn append(cluster: &Cluster, name: &str, text: &str) {
    write(cluster, name, &(read(cluster, name) + text));
}

fn sign_in(cluster: &Cluster, name: &str, ca: &str) -> Result<String, String> {
    attempt(cluster, &format!("tokens whoami --tls-ca={ca}.pem --tls-cert={name}.pem"), &[])
}

fn wait_for_log(cluster: &Cluster, parts: [&str; 2]) {
    let has_both = |line: &str| parts.iter().all(|part| line.contains(part));
    wait_for(parts[0], || cluster.node(1).log().lines().any(has_both).then_some(()));
}

#[test]
#[ignore = "tier 2"]
fn an_authority_admits_only_while_it_and_its_issuers_are_valid() {
    let cluster = single(&[]);
    let authority = |name, by| issue(name, None, by, [-YEAR, YEAR]);
    let (root, old) = (authority("root", None), issue("old", None, None, [-YEAR, -60]));
    let (middle, orphan) = (authority("middle", Some(&root)), authority("orphan", Some(&old)));
    let (low, early) =
        (authority("low", Some(&middle)), issue("early", None, None, [YEAR, 2 * YEAR]));
    let brief = issue("brief", None, None, [-YEAR, 4]);
    let all = [&root, &old, &middle, &orphan, &low, &early, &brief];
    append(&cluster, "ca.pem", &all.map(|it| it.pem.as_str()).concat());
    low.equip(&cluster, "user", "");
    wait_for("the authorities are trusted", || sign_in(&cluster, "user", "ca").ok());
    append(&cluster, "crl.pem", &root.revoke(&middle));
    let node = format!("config -i 1 -a {} --tls-ca=ca.pem --tls-crl=crl.pem", cluster.node(1).raft);
    for (issuer, cause) in [
        (&middle, r#""CN=middle" is revoked"#),
        (&low, r#""CN=middle" is revoked"#),
        (&old, r#""CN=old" expired"#),
        (&orphan, r#""CN=old" expired"#),
        (&early, r#""CN=early" is not valid before"#),
        (&brief, r#""CN=brief" expired"#),
    ] {
        for chain in ["", &issuer.pem] {
            issuer.equip(&cluster, "user", chain);
            let as_client = wait_for(cause, || sign_in(&cluster, "user", "ca").err());
            let as_node = attempt(&cluster, &node, &["--tls-cert=user.pem"]).unwrap_err();
            assert!(as_client.contains(cause) && as_node.contains(cause), "{as_client}{as_node}");
        }
    }
    root.equip(&cluster, "user", "");
    sign_in(&cluster, "user", "ca").unwrap();
}

#[test]
#[ignore = "tier 2"]
fn the_own_intermediate_counts_for_the_warning_and_the_metric() {
    let cluster = single(&[]);
    let root = issue("root", None, None, [-YEAR, YEAR]);
    let middle = issue("middle", None, Some(&root), [0, 280]);
    append(&cluster, "ca.pem", &root.pem);
    middle.equip(&cluster, "node-1", &middle.pem);
    wait_for_log(&cluster, ["expires soon", "CN=middle"]);
    let credentials = Credentials::new(&TokioEnv, None, Some(tls(&cluster, Some("node-1"))));
    let connection = yakt::client::Connection::new(TokioEnv, cluster.node(1).http.to_string());
    let request = hyper::Request::get("/metrics").body(hyper::body::Bytes::new()).unwrap();
    let page = block_on(connection.with_credentials(credentials.unwrap()).send(request)).unwrap();
    let line =
        format!(r#"yakt_tls_expiry_timestamp_seconds{{file="cert"}} {}"#, middle.end.as_secs());
    assert!(String::from_utf8_lossy(page.body()).contains(&line));
    // This list has the name of the authority, but another key.
    let earlier = read(&cluster, "crl.pem");
    append(&cluster, "crl.pem", &issue("root", None, None, [0, 1]).revoke(&middle));
    wait_for_log(&cluster, ["cannot reload", "no valid signature"]);
    super::authority_apart(&cluster);
    sign_in(&cluster, "node-1", "apart/ca").unwrap();
    write(&cluster, "crl.pem", &(earlier + &root.revoke(&middle)));
    wait_for_log(&cluster, ["own certificate is not valid", "is revoked"]);
    assert!(sign_in(&cluster, "node-1", "apart/ca").unwrap_err().contains("is revoked"));
}

#[test]
#[ignore = "tier 2"]
fn no_other_file_holds_a_revocation_back_and_health_names_the_fault() {
    let cluster = single(&[]);
    let run = |line: &str| succeeds(&cluster, &words(line));
    run("cert ca --dir other");
    std::fs::create_dir(file(&cluster, "kept")).unwrap();
    let copy = |from: &str, to: &str| write(&cluster, to, &read(&cluster, from));
    for name in ["ca.pem", "ca.key", "node-1.pem"] {
        copy(name, &format!("kept/{name}"));
    }
    let health = || attempt(&cluster, "health", &["--tls-ca=kept/ca.pem", ADMIN[1]]);
    let faults: [(&dyn Fn(), _); 4] = [
        (&|| std::fs::remove_file(file(&cluster, "node-1.pem")).unwrap(), "node-1.pem"),
        (&|| write(&cluster, "ca.pem", "-----BEGIN CERTIFICATE-----"), "damaged"),
        (&|| copy("other/ca.pem", "ca.pem"), "trusted authority"),
        (&|| drop(run("cert revoke node-1 --dir kept")), "is revoked"),
    ];
    for (fault, cause) in faults {
        run("cert client bob --role admin --force --dir kept");
        sign_in(&cluster, "kept/bob", "kept/ca").unwrap();
        fault();
        run("cert revoke bob --dir kept");
        copy("kept/crl.pem", "crl.pem");
        let said = wait_for("bob is refused", || sign_in(&cluster, "kept/bob", "kept/ca").err());
        assert!(said.contains("revoked"), "{said}");
        let said = health().unwrap_err();
        assert!(said.contains(cause), "{said}");
        run(&format!("cert node node-1 --force --dir kept --host {}", cluster.node(1).raft.ip()));
        copy("kept/ca.pem", "ca.pem");
        copy("kept/node-1.pem", "node-1.pem");
        wait_for("the node is healthy", || health().ok());
    }
}
