//! `yakt config` with the files of Kafka's controllers. `stores/make` has created those in `stores`.
//!
//! Every password here contains `hidden`, except in `pki`.

use std::fs;

use serde_json::{Value, json};

use super::{attempt, file, words};
use crate::cluster::Cluster;
use crate::{scratch_dir, yakt};

pub(super) const STORES: &str = "
    ssl.keystore.location=stores/openssl.p12
    ssl.keystore.password=hidden
    ssl.truststore.location=stores/trust.p12
    ssl.truststore.password=hidden
";

pub(super) const PLAIN: &str = r#"
    sasl.enabled.mechanisms=PLAIN
    sasl.mechanism.controller.protocol=PLAIN
    listener.name.quorum.plain.sasl.jaas.config=\
        org.apache.kafka.common.security.plain.PlainLoginModule required \
        username="ann" password="hidden; \\"ä" user_ann="hidden; \\"ä";
"#;

pub(super) const AUTHORIZER: &str =
    "\nauthorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n";

/// A node that does not run yet, with `settings` in the file `own.properties`.
pub(super) fn planned(protocol: &str, settings: &str) -> Cluster {
    let cluster = Cluster::plan(yakt(), scratch_dir(), 1);
    for name in ["pki", "stores"] {
        let folder = format!("{}/tests/processes/security/{name}", env!("CARGO_MANIFEST_DIR"));
        std::os::unix::fs::symlink(folder, file(&cluster, name)).unwrap();
    }
    let text = format!(
        "controller.listener.names=QUORUM
        listener.security.protocol.map=OTHER:PLAINTEXT, quorum:{protocol}
        {settings}"
    );
    fs::write(file(&cluster, "own.properties"), text.replace('\n', "\r\n")).unwrap();
    cluster
}

fn check(cluster: &Cluster, flags: &str) -> Result<String, String> {
    let line = "config -i 1 -a localhost:1 --kafka=localhost:3 --kafka-properties=own.properties";
    let result = attempt(cluster, line, &words(format!("--json {flags}").trim()));
    let (Ok(text) | Err(text)) = &result;
    assert!(!text.contains("hidden"), "{text}");
    result
}

fn assert_refused(cluster: &Cluster, flags: &str, cause: &str) {
    let said = check(cluster, flags).expect_err(cause);
    assert!(said.contains(cause), "expected {cause}, but got {said}");
}

#[test]
#[ignore = "tier 2"]
fn the_file_gives_the_settings_that_no_flag_gives() {
    let settings = r"
        broker.session.timeout.ms : 18000
        super.users=User:CN=a,O=b ;\
            User:c
        allow.everyone.if.no.acl.found=TRUE
        delegation.token.secret.key=hidden
        listener.name.quorum.ssl.principal.mapping.rules=RULE:^CN=(\\w+)$/$1/
        ssl.principal.mapping.rules=RULE:a/b/";
    let cluster = planned("SSL", &[STORES, AUTHORIZER, settings].concat());
    for (key, of_file, of_flag) in [
        ("listener-name", "QUORUM", "OTHER"),
        ("security-protocol", "SSL", "PLAINTEXT"),
        ("session-timeout", "18000", "9000"),
        ("authorizer", "true", "false"),
        ("super-users", "User:CN=a,O=b;User:c", "User:d"),
        ("allow-everyone-if-no-acl-found", "true", "false"),
        ("ssl-principal-mapping-rules", r"RULE:^CN=(\w+)$/$1/", "DEFAULT"),
    ] {
        let shown = |flags: &str| {
            let all: Value = serde_json::from_str(&check(&cluster, flags).unwrap()).unwrap();
            all[format!("kafka-{key}")].clone()
        };
        assert_eq!(shown(""), json!({ "value": of_file, "source": "file own.properties" }));
        assert_eq!(shown(&format!("--kafka-{key}={of_flag}"))["value"], of_flag);
    }
    assert!(check(&cluster, "--kafka-listener-name=OTHER").unwrap().contains("PLAINTEXT"));
    assert!(!check(&cluster, "--kafka-authorizer=false").unwrap().contains("User:c"));
}

#[test]
#[ignore = "tier 2"]
fn settings_that_cannot_be_honoured_are_named() {
    let said =
        |line: &str| check(&planned("SASL_SSL", &[STORES, PLAIN, line].concat()), "").unwrap();
    assert!(!said("listener.name.other.principal.builder.class=a.B").contains("cannot honour"));
    for line in [
        "authorizer.class.name=a.B",
        "create.topic.policy.class.name=a.B",
        "listener.name.quorum.principal.builder.class=a.B",
        "listener.name.quorum.plain.sasl.server.callback.handler.class=a.B",
        "listener.name.quorum.plain.sasl.jaas.config=a.B required;",
        "sasl.enabled.mechanisms=PLAIN,OAUTHBEARER",
        "sasl.mechanism.controller.protocol=GSSAPI",
        "ssl.enabled.protocols=TLSv1.1",
        "ssl.cipher.suites=TLS_RSA_WITH_AES_128_GCM_SHA256",
        "controller.listener.names=QUORUM,OTHER",
        "process.roles=broker",
        "max.connections.per.ip=0",
        "max.connections.per.ip.overrides=a:5,b:0",
        "num.partitions=${env:COUNT}\nconfig.providers=env",
    ] {
        let key = line.split_once('=').unwrap().0;
        assert!(said(line).contains(&format!("cannot honour {key}: ")), "{line}");
    }
}

#[test]
#[ignore = "tier 2"]
fn a_file_with_unclear_security_is_refused() {
    for (line, cause) in [
        ("controller.listener.names=", "it is missing"),
        ("listener.security.protocol.map=A:SSL", "it lacks QUORUM"),
        ("listener.security.protocol.map=QUORUM:SASL_PLAINTEXT", "add --kafka-security-protocol"),
        ("listener.name.quorum.ssl.client.auth=true", "expected none or requested"),
        ("listener.name.quorum.plain.sasl.jaas.config=B required a=hidden", "a semicolon"),
        ("sasl.mechanism.controller.protocol=SCRAM-SHA-256", "--kafka-jaas-file"),
        ("config.providers=env\ndelegation.token.secret.key=${env:hidden}", "config providers"),
        ("ssl.truststore.location=", "--kafka-tls-ca"),
        ("ssl.keystore.password=not hidden", "openssl.p12: the password is wrong"),
        ("ssl.key.password=not hidden", "openssl.p12: the password is wrong"),
        ("ssl.keystore.location=stores/trust.p12", "it has 0 private keys"),
        ("ssl.keystore.location=pki/p256-legacy.key", "openssl pkcs8"),
        ("ssl.truststore.location=pki/ca.jks", "keytool -importkeystore -srckeystore pki/ca.jks"),
        ("ssl.truststore.location=pki/ca.der", "ca.der: the file is not PEM"),
    ] {
        assert_refused(&planned("SASL_SSL", &[STORES, PLAIN, line].concat()), "", cause);
    }
}

#[test]
#[ignore = "tier 2"]
fn the_stores_of_openssl_and_keytool_open() {
    let cluster = planned("SSL", STORES);
    fs::write(file(&cluster, "password"), "secret\r\n").unwrap();
    let of_pki =
        "--kafka-tls-ca=pki/ca.pem --kafka-tls-password-file=password --kafka-tls-cert=pki";
    for flags in [
        "--kafka-tls-cert=stores/legacy.p12",
        "--kafka-tls-ca=stores/openssl.p12",
        &format!("{of_pki}/keytool.p12"),
        &format!("{of_pki}/p256.pem --kafka-tls-key=pki/p256-encrypted.key"),
    ] {
        check(&cluster, flags).unwrap();
    }
    let open = "ssl.keystore.location=stores/open.p12\nssl.truststore.location=stores/ca.pem";
    check(&planned("SSL", open), "").unwrap();

    let text = |name| fs::read_to_string(file(&cluster, "stores").join(name)).unwrap();
    for line_break in [" \\\n", "\\\n", "\\n"] {
        let [ca, own, key] =
            ["ca.pem", "server.pem", "des.key"].map(|it| text(it).trim().replace('\n', line_break));
        let own = own.split("-----BEGIN PRIVATE").next().unwrap();
        let inline = format!(
            "ssl.truststore.certificates={ca}\nssl.keystore.key={key}\nssl.key.password=hidden
            ssl.keystore.certificate.chain={own}"
        );
        check(&planned("SSL", &inline), "").unwrap();
    }

    let mut bytes = fs::read(file(&cluster, "stores/openssl.p12")).unwrap();
    bytes[500] ^= 1;
    for damaged in [&bytes[..], &bytes[..400]] {
        fs::write(file(&cluster, "bad.p12"), damaged).unwrap();
        assert_refused(&cluster, "--kafka-tls-cert=bad.p12", "damaged");
    }
}

/// A node checks its own certificate as it checks those of its peers.
#[test]
#[ignore = "tier 2"]
fn certificates_count_as_in_java() {
    let untrusted = Some("not signed by a trusted authority");
    let cluster = planned("SSL", &[STORES, "ssl.client.auth=required"].concat());
    let lax = planned("SSL", &[STORES, "ssl.endpoint.identification.algorithm="].concat());
    for (cluster, own, trusted, cause) in [
        (&cluster, "v1", "ca.pem", None),
        (&cluster, "common-name", "ca.pem", None),
        (&cluster, "self-signed", "self-signed.pem", None),
        (&cluster, "server", "server.pem", None),
        (&cluster, "other-name", "ca.pem", Some("not for localhost")),
        (&cluster, "other-name", "other-name.pem", Some("not for localhost")),
        (&lax, "other-name", "ca.pem", None),
        (&lax, "other-name", "self-signed.pem", untrusted),
        (&lax, "foreign-v1", "ca.pem", untrusted),
        (&lax, "of-server", "server.pem", untrusted),
        (&lax, "v1-of-server", "server.pem", untrusted),
        (&lax, "common-name", "openssl.p12", untrusted),
    ] {
        let flags = format!("--kafka-tls-cert=stores/{own}.pem --kafka-tls-ca=stores/{trusted}");
        match cause {
            Some(cause) => assert_refused(cluster, &flags, cause),
            None => drop(check(cluster, &flags).unwrap()),
        }
    }
}
