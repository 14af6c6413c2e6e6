//! A Kafka port with the security of a controller's file, and a shadow that calls it.

use std::fs;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use yakt::env::{TokioEnv, rt};
use yakt::transport::TlsOptions;
use yakt_cluster::transport::Transport;
use yakt_controller::kafka::protocol::quorum::DescribeClusterRequest;
use yakt_controller::kafka::protocol::security::{SaslAuthenticateRequest, SaslHandshakeRequest};
use yakt_controller::kafka::protocol::{code, decode_response, encode_request};

use super::kafka::listener;
use super::properties::{AUTHORIZER, PLAIN, STORES, planned};
use super::{attempt, block_on, file};
use crate::cluster::{Cluster, wait_for};

const CLUSTER_ID: &str = "the-followed-cluster";

const ANY_HOST: &str = "\nssl.endpoint.identification.algorithm=\n";

fn start(cluster: &mut Cluster, flags: &[&str]) {
    let mut command = cluster.command(1);
    command.current_dir(cluster.directory.path()).arg(format!("--kafka={}", listener(cluster)));
    command.arg("--kafka-properties=own.properties").args(flags);
    cluster.run(1, command);
}

fn has_cluster_id(cluster: &Cluster) -> bool {
    attempt(cluster, "kafka status", &[]).is_ok_and(|it| it.contains(CLUSTER_ID))
}

/// A running node with the SCRAM user `bob`.
fn server(protocol: &str, settings: &[&str]) -> Cluster {
    let mut cluster = planned(protocol, &(settings.concat() + ANY_HOST));
    start(&mut cluster, &["--cluster-id", CLUSTER_ID, "--kafka-security-protocol", protocol]);
    wait_for("Kafka mode is on", || attempt(&cluster, "kafka config", &[]).ok());
    fs::write(file(&cluster, "password"), "hidden").unwrap();
    attempt(&cluster, "kafka users set bob --password-file password", &[]).unwrap();
    cluster
}

fn tls(cluster: &Cluster, identity: Option<&str>) -> Transport {
    let identity = Vec::from_iter(identity.map(|it| file(cluster, it)));
    let options = TlsOptions::from_files(file(cluster, "stores/ca.pem"), identity, None);
    Transport::of_client(&TokioEnv, Some(options))
}

/// The error code of a request after `sasl`: a mechanism and its messages. `None` without an answer.
fn ask(cluster: &Cluster, transport: &Transport, sasl: &[&str]) -> Option<i16> {
    let steps = sasl.iter().map(|it| (*it).to_owned()).enumerate().map(|step| match step {
        (0, mechanism) => encode_request(&SaslHandshakeRequest { mechanism }, 1, 0),
        (_, text) => encode_request(&SaslAuthenticateRequest { bytes: text.into() }, 2, 0),
    });
    let request = DescribeClusterRequest { endpoint_type: 2, ..Default::default() };
    block_on(async {
        let stream = rt::dial(&TokioEnv, &listener(cluster).to_string()).await.unwrap();
        let (mut stream, mut answer) = (transport.open(stream, "localhost:1").await.ok()?, vec![]);
        for frame in steps.chain([encode_request(&request, 1, 0)]) {
            let size = u32::try_from(frame.len()).unwrap().to_be_bytes();
            stream.write_all(&[&size[..], &frame].concat()).await.ok()?;
            stream.flush().await.ok()?;
            answer = vec![0; stream.read_u32().await.ok()? as usize];
            stream.read_exact(&mut answer).await.ok()?;
        }
        Some(decode_response::<DescribeClusterRequest>(&answer, 1).unwrap().1.error)
    })
}

/// Waits until a new shadow of `server` knows its cluster id, or logs `trouble`.
fn follow(server: &Cluster, protocol: &str, settings: &[&str], trouble: Option<&str>) {
    let mut shadow = planned(protocol, &settings.concat());
    let voters = format!("--kafka-shadow=3001@{}", listener(server));
    let own = format!("--kafka-advertise=localhost:{}", listener(&shadow).port());
    start(
        &mut shadow,
        &[&voters, &own, "--kafka-id-offset=4000", "--kafka-security-protocol", protocol],
    );
    wait_for(trouble.unwrap_or("the shadow follows"), || {
        trouble
            .map_or_else(|| has_cluster_id(&shadow), |it| shadow.node(1).log().contains(it))
            .then_some(())
    });
    assert!(![server, &shadow].iter().any(|it| it.node(1).log().contains("hidden")));
}

#[test]
#[ignore = "tier 2"]
fn a_port_with_sasl_admits_only_callers_who_have_signed_in() {
    let further = "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512
        listener.name.quorum.ssl.client.auth=requested";
    // Java reads the file as ISO 8859-1.
    let ann = ["PLAIN", "\0ann\0hidden; \"Ã¤"];
    for protocol in ["SASL_SSL", "SASL_PLAINTEXT"] {
        let cluster = server(protocol, &[STORES, PLAIN, further]);
        let mut both = [tls(&cluster, Some("stores/server.pem")), Transport::default()];
        both.rotate_left(usize::from(protocol == "SASL_PLAINTEXT"));
        let [fitting, other] = &both;
        assert_eq!(ask(&cluster, fitting, &ann), Some(code::NONE));
        assert_eq!(ask(&cluster, other, &ann), None);
        for sasl in [
            &[][..],
            &["PLAIN"],
            &["PLAIN", "\0ann\0hidden"],
            &["PLAIN", "\0bob\0hidden"],
            &["SCRAM-SHA-512", "n,,n=bob,r=x"],
            &["GSSAPI"],
        ] {
            assert_eq!(ask(&cluster, fitting, sasl), None, "{protocol}: {sasl:?}");
        }
        assert!(!cluster.node(1).log().contains("hidden"));
    }
    for (key, expected) in [("", Some(code::NONE)), ("listener.name.quorum.", None)] {
        let cluster = server("SASL_SSL", &[STORES, PLAIN, key, "ssl.client.auth=required"]);
        assert_eq!(ask(&cluster, &tls(&cluster, None), &ann), expected);
    }
}

#[test]
#[ignore = "tier 2"]
fn client_auth_decides_about_the_user_of_a_port_with_ssl() {
    let (known, anonymous) = (Some(code::NONE), Some(code::CLUSTER_AUTHORIZATION_FAILED));
    for (line, expected) in [
        ("", [anonymous, anonymous, anonymous]),
        ("ssl.client.auth=requested", [known, anonymous, None]),
        ("ssl.client.auth=required", [known, None, None]),
    ] {
        let cluster = server("SSL", &[STORES, AUTHORIZER, "super.users=User:CN=server\n", line]);
        let callers =
            [Some("stores/server.pem"), None, Some("pki/p256.pem")].map(|it| tls(&cluster, it));
        assert_eq!(callers.each_ref().map(|it| ask(&cluster, it, &[])), expected, "{line}");
        assert_eq!(ask(&cluster, &callers[0], &["PLAIN", "\0bob\0hidden"]), None);
        assert_eq!(ask(&cluster, &Transport::default(), &[]), None);
    }
}

#[test]
#[ignore = "tier 2"]
fn a_changed_store_is_loaded_and_a_bad_one_is_reported() {
    let mut cluster = planned("SSL", &[STORES, ANY_HOST, "ssl.client.auth=required"].concat());
    let [own, other] =
        ["stores/ca.pem", "pki/ca.pem"].map(|it| fs::read(file(&cluster, it)).unwrap());
    let (path, caller) = (file(&cluster, "trusted"), tls(&cluster, Some("pki/p256.pem")));
    fs::write(&path, &own).unwrap();
    start(&mut cluster, &["--kafka-tls-ca=trusted"]);
    cluster.wait_until_ready(1);
    assert_eq!(ask(&cluster, &caller, &[]), None);
    fs::write(&path, [own, other].concat()).unwrap();
    wait_for("the caller is trusted", || ask(&cluster, &caller, &[]));
    fs::write(&path, "").unwrap();
    wait_for("the store is reported", || {
        attempt(&cluster, "health", &[])
            .err()
            .filter(|it| it.contains("the Kafka port cannot reload"))
    });
    assert!(ask(&cluster, &caller, &[]).is_some());
}

#[test]
#[ignore = "tier 2"]
fn a_shadow_signs_in_with_each_mechanism() {
    let scram = |bits: u32, password: &str| {
        format!(
            "sasl.mechanism.controller.protocol=SCRAM-SHA-{bits}
            listener.name.quorum.scram-sha-{bits}.sasl.jaas.config=\
            org.apache.kafka.common.security.scram.ScramLoginModule required \
            username=bob password={password};"
        )
    };
    for (protocol, bits, other) in [("SASL_SSL", 256, 512), ("SASL_PLAINTEXT", 512, 256)] {
        let offer = format!("sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-{bits}");
        let cluster = server(protocol, &[STORES, PLAIN, &offer]);
        for (login, trouble) in [
            (String::new(), None),
            (scram(bits, "hidden"), None),
            (scram(bits, "unhidden"), Some("it refuses the user or the password")),
            (scram(other, "hidden"), Some("and offers")),
        ] {
            follow(&cluster, protocol, &[STORES, ANY_HOST, PLAIN, &login], trouble);
        }
    }
}

#[test]
#[ignore = "tier 2"]
fn a_shadow_checks_the_certificate_of_its_controller() {
    let old = "ssl.keystore.location=stores/v1.pem\nssl.client.auth=required";
    let cluster = server("SSL", &[STORES, old]);
    follow(&cluster, "SSL", &[STORES, ANY_HOST, old], None);
    follow(&cluster, "SSL", &[STORES], Some("not valid for 127."));
    let foreign = "ssl.keystore.location=pki/p256.pem\nssl.truststore.location=pki/ca.pem";
    follow(&cluster, "SSL", &[ANY_HOST, foreign], Some("not signed by a trusted authority"));
}

#[test]
#[ignore = "tier 2"]
fn the_protocol_does_not_depend_on_the_tls_of_the_node() {
    let plain = super::single(&["--kafka-security-protocol=plaintext"]);
    assert_eq!(ask(&plain, &Transport::default(), &[]), Some(code::NONE));

    // Without a protocol, a shadow calls with the certificate of its node.
    let cluster = super::single(&["--kafka-security-protocol=SASL_SSL"]);
    let mut shadow = super::planned(1);
    let both = [&cluster, &shadow].map(|it| fs::read(file(it, "ca.pem")).unwrap()).concat();
    fs::write(file(&shadow, "ca.pem"), both).unwrap();
    let flags = format!("--kafka={} --kafka-shadow={}", listener(&shadow), listener(&cluster));
    super::start(&mut shadow, 1, &super::words(&flags));
    wait_for("the shadow is refused after its handshake", || {
        cluster.node(1).log().contains("this port needs SASL").then_some(())
    });
}

#[test]
#[ignore = "tier 2"]
fn a_jaas_file_gives_the_passwords_that_the_properties_lack() {
    let mut cluster = planned("SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN");
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let jaas = format!("KafkaServer {{\n {module}\n user_ann=\"hidden\";\n}};\n");
    fs::write(file(&cluster, "jaas"), jaas).unwrap();
    let toml = "kafka-jaas-file = 'jaas'\nkafka-security-protocol = 'SASL_PLAINTEXT'";
    fs::write(file(&cluster, "node.toml"), toml).unwrap();
    start(&mut cluster, &["--config=node.toml"]);
    cluster.wait_until_ready(1);
    assert!(ask(&cluster, &Transport::default(), &["PLAIN", "\0ann\0hidden"]).is_some());
    assert_eq!(ask(&cluster, &Transport::default(), &["PLAIN", "\0ann\0other"]), None);
}
