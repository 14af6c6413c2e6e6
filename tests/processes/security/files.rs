//! Files as other tools write them. `pki/make` has created those in `pki`.

use std::fs;

use super::{ADMIN, admin, attempt, file, planned, single, words};
use crate::cluster::{Cluster, wait_for};
use crate::procedure::succeeds;

const PKI: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/processes/security/pki");

/// The page that lists the commands for conversions.
const MANUAL: &str = "docs/operations/certificates.md";

fn link_pki(cluster: &Cluster) {
    std::os::unix::fs::symlink(PKI, file(cluster, "pki")).unwrap();
}

fn text(name: &str) -> String {
    fs::read_to_string(format!("{PKI}/{name}")).unwrap()
}

/// The flags for a good node, with `name` as the file of `--tls-KIND`.
fn flags_with(kind: &str, name: &str) -> String {
    let others = [("ca", "ca.pem"), ("cert", "p256.pem")].into_iter().filter(|it| it.0 != kind);
    let all = others.chain([(kind, name)]).map(|(kind, name)| format!("--tls-{kind}=pki/{name}"));
    all.collect::<Vec<_>>().join(" ")
}

fn check_node(cluster: &Cluster, flags: &str) -> Result<String, String> {
    attempt(cluster, "config -i 1 -a localhost:1", &words(flags))
}

#[test]
#[ignore = "tier 2"]
fn the_keys_of_openssl_and_keytool_work_in_any_order_and_encoding() {
    let cluster = single(&[]);
    link_pki(&cluster);
    let wide = |text: String| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    let own_ca = fs::read(file(&cluster, "ca.pem")).unwrap();
    for (name, bytes) in [
        ("ca.pem", [own_ca, text("ca.pem").into()].concat()),
        ("reversed.pem", (text("ca.pem") + &text("keytool.pem")).into()),
        ("windows.pem", wide(format!("\u{feff}{}", text("keytool.pem").replace('\n', "\r\n")))),
        ("latin.pem", [b"friendlyName: m\xfcller\n", text("rsa.pem").as_bytes()].concat()),
    ] {
        fs::write(file(&cluster, name), bytes).unwrap();
    }
    let sign_in = |flags: &str| attempt(&cluster, "tokens whoami --tls-ca=ca.pem", &words(flags));
    wait_for("the authority is trusted", || sign_in("--tls-cert=pki/p256.pem").ok());
    for identity in [
        "pki/keytool.pem",
        "pki/p384-no-public.pem",
        "pki/ed25519.pem",
        "pki/p256.pem --tls-key=pki/p256-explicit.key",
        "pki/p256-explicit.key --tls-key=pki/p256.pem",
        "reversed.pem",
        "windows.pem",
        "latin.pem",
    ] {
        check_node(&cluster, &format!("--tls-ca=pki/ca.pem --tls-cert={identity}")).unwrap();
        assert!(sign_in(&format!("--tls-cert={identity}")).unwrap().contains("CN=node"));
    }
    assert!(sign_in("--tls-cert=pki/sha1.pem").unwrap_err().contains("SHA-1"));
}

#[test]
#[ignore = "tier 2"]
fn an_unusable_file_is_refused_with_its_cause_and_its_remedy() {
    let cluster = planned(1);
    link_pki(&cluster);
    for (kind, name, cause, remedy) in [
        ("cert", "keytool.p12", "keytool.p12: the file is not PEM", MANUAL),
        ("cert", "v1.pem", "version 1", "-extfile"),
        ("cert", "p521.pem", "P-521", "openssl genpkey"),
        ("cert", "rsa1024.pem", "1024 bits", "openssl genpkey"),
        ("cert", "explicit.pem", "explicit curve", "named_curve"),
        ("cert", "p256.csr", "only CERTIFICATE REQUEST", MANUAL),
        ("key", "p256-encrypted.key", "ENCRYPTED PRIVATE KEY", MANUAL),
        ("key", "p256-legacy.key", "damaged", "a key with a password"),
        ("key", "p256-key.der", "p256-key.der: the file is not PEM", MANUAL),
        ("ca", "ca.der", "ca.der: the file is not PEM", MANUAL),
        ("ca", "ca.p7b", "only PKCS7", MANUAL),
        ("ca", "ca.jks", "ca.jks: the file is not PEM", MANUAL),
        ("ca", "p256-explicit.key", "PRIVATE KEY;", "BEGIN CERTIFICATE"),
    ] {
        let flags = flags_with(kind, name);
        for said in [check_node(&cluster, &flags), attempt(&cluster, "status", &words(&flags))] {
            let said = said.unwrap_err();
            assert!(said.contains(cause) && said.contains(remedy), "{name}: {said}");
        }
    }
    assert!(check_node(&cluster, &flags_with("crl", "v1.crl")).unwrap_err().contains("crlnumber"));
    assert!(attempt(&cluster, "cert show pki/keytool.p12", &[]).unwrap_err().contains("PKCS#12"));
    let other = "--tls-ca=pki/ca.pem --tls-cert=pki/keytool.pem --tls-key=pki/p256-explicit.key";
    assert!(check_node(&cluster, other).unwrap_err().contains("does not belong"));
}

#[test]
#[ignore = "tier 2"]
fn a_host_that_the_certificate_lacks_gives_a_warning() {
    let mut cluster = planned(1);
    let kafka = format!("--kafka={}", super::kafka::listener(&cluster));
    let flags = [&kafka, "--http-advertise=127.0.0.2:1", "--kafka-advertise=localhost:1"];
    let line =
        format!("config -i 1 -a {} --tls-ca=ca.pem --tls-cert=node-1.pem", cluster.node(1).raft);
    assert!(!succeeds(&cluster, &words(&line)).contains("warning"));
    let names_both =
        |said: &str| said.contains("not for 127.0.0.2") && said.contains("not for localhost");
    assert!(names_both(&attempt(&cluster, &line, &flags).unwrap()));
    super::start(&mut cluster, 1, &flags);
    wait_for("the node warns", || names_both(&cluster.node(1).log()).then_some(()));
}

#[test]
#[ignore = "tier 2"]
fn blank_lines_around_a_secret_are_harmless_and_spaces_give_a_warning() {
    let cluster = single(&[]);
    let token = fs::read_to_string(file(&cluster, "admin.token")).unwrap();
    for form in ["T\n\n", "T\r\n \r\n", "\u{feff}\nT \n\t\n"] {
        let saved = form.replace('T', token.trim());
        fs::write(file(&cluster, "saved"), &saved).unwrap();
        check_node(&cluster, "--auth --admin-token-file=saved").unwrap();
        for flag in ["--token-file=saved", &format!("--token={saved}")] {
            attempt(&cluster, "tokens whoami", &[ADMIN[0], flag]).unwrap();
        }
    }
    for (password, warns) in [("a b\n \n", false), ("ab \r\n", true), ("\tab", true)] {
        fs::write(file(&cluster, "saved"), password).unwrap();
        let said = admin(&cluster, "kafka users set alice --password-file saved");
        assert_eq!(said.contains("warning"), warns, "{said}");
    }
}
