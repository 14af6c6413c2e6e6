//! `yakt kafka config`: the settings of a broker or of a client.
//!
//! With the cluster's key, the certificate and its private key are a part of the text. So one file is
//! all that a broker's machine needs.

use std::path::Path;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use yakt_base::access::AccessRole;
use yakt_cli::files::conceal_output;
use yakt_cli::{cert, key};
use yakt_cluster::env::TokioEnv;
use yakt_cluster::http::CheckStatus;
use yakt_cluster::transport::authority::{Key, encode};
use yakt_controller::api::KafkaStatus;
use yakt_controller::client::Client;
use yakt_controller::kafka::folder::escape_property;
use yakt_controller::kafka::{BROKER_MAPPING_RULES, SUPER_UNITS};
use yakt_metadata::BrokerId;

use super::{Common, Failure, described, print};

#[derive(clap::Args)]
#[group(id = "properties")]
pub(crate) struct Args {
    /// The broker's node.id
    #[arg(long, value_name = "ID", default_value_t = 1, value_parser = clap::value_parser!(u32).range(..=i64::from(BrokerId::MAX.get())))]
    broker_id: u32,
    /// Every name and IP address of the broker. It advertises the first one
    #[arg(long, value_name = "HOST,…", value_delimiter = ',', value_parser = cert::host)]
    host: Vec<String>,
    /// The port for its clients
    #[arg(long, default_value_t = 9092, requires = "host")]
    port: u16,
    /// The folders of its messages
    #[arg(long, value_name = "DIR,…")]
    log_dirs: Option<String>,
    /// Print only the certificate and the authorities, to append them to a broker's file
    #[arg(long, conflicts_with_all = ["log_dirs", "port"])]
    only_certificate: bool,
    /// Print the settings of this client instead, for Kafka's tools and libraries
    #[arg(long, value_name = "NAME", value_parser = cert::name, conflicts_with_all = ["broker_id", "host", "log_dirs"])]
    client: Option<String>,
    /// The client's role. An admin is a super user; any other client needs ACLs
    #[arg(long, requires = "client")]
    role: Option<AccessRole>,
    /// Days for which the certificate is valid
    #[arg(long, default_value_t = cert::LEAF_DAYS, value_parser = clap::value_parser!(u32).range(1..))]
    days: u32,
}

pub(super) async fn run(
    common: &Common,
    client: &Client<TokioEnv>,
    status: &KafkaStatus,
    args: &Args,
) -> Result<(), Failure> {
    let remote = common.remote.open()?;
    let checks = match client.checks().await {
        // An earlier release has no such route.
        Err(error) if matches!(error.code(), Some("unknown_endpoint" | "forbidden")) => None,
        checks => Some(checks?),
    };
    let is_shared = checks.as_ref().is_none_or(|it| it.kafka_shares_certificates);
    let (key, ca) = (remote.key.filter(|_| is_shared), remote.ca.filter(|_| is_shared));
    let mut lines = Vec::new();
    if args.client.is_none() && !args.only_certificate {
        lines.push(of_broker(status, args, ca.is_some())?);
        lines.extend(ca.as_ref().map(|_| of_security(status, checks.as_ref(), args)));
    }
    match (key, ca) {
        (Some(key), _) => {
            lines.extend(args.client.as_ref().map(|_| "security.protocol=SSL".to_owned()));
            lines.push(with_certificate(&key, args)?);
            conceal_output()?;
        }
        _ if lines.is_empty() && is_shared => {
            return Err("a certificate needs the cluster's key; give --cluster-key".into());
        }
        _ if lines.is_empty() => {
            return Err(
                "the Kafka port does not use the cluster's key; see docs/kafka/listener.md".into(),
            );
        }
        (None, Some(ca)) => lines.push(with_stores(args.broker_id, &ca)?),
        (None, None) => {}
    }
    print::result(lines.join("\n"))
}

fn of_broker(status: &KafkaStatus, args: &Args, has_tls: bool) -> Result<String, Failure> {
    let id = status.cluster_id_text.as_ref().filter(|it| !it.is_empty());
    let id = print::word(id.ok_or_else(|| described(status))?);
    let first = status.controllers.first().ok_or("no node runs with --kafka")?;
    let Args { broker_id, port, .. } = args;
    if let Some(owner) = status.controllers.iter().find(|it| it.id.get() == *broker_id) {
        return Err(
            format!("--broker-id: {broker_id} is the Kafka id of node {}", owner.node).into()
        );
    }
    let lacking = [
        args.host.is_empty().then_some("`listeners`"),
        args.log_dirs.is_none().then_some("`log.dirs`"),
    ];
    let step = match lacking.into_iter().flatten().collect::<Vec<_>>().join(" and ") {
        lacking if lacking.is_empty() => "format".to_owned(),
        lacking => format!("add {lacking}. Then format"),
    };
    let servers: Vec<_> = status.controllers.iter().map(|it| it.host.with_port(it.port)).collect();
    let mut lines = vec![format!(
        "# An existing broker keeps its node.id, and must not be formatted again.\n\
         # For a new one, {step} the storage, once:\n\
         #   kafka-storage.sh format --cluster-id={id} --config server.properties\n\
         process.roles=broker\n\
         node.id={broker_id}\n\
         controller.listener.names={}\n\
         controller.quorum.bootstrap.servers={}",
        first.listener_name,
        servers.join(",")
    )];
    lines.extend(args.log_dirs.as_ref().map(|dirs| format!("log.dirs={}", escape_property(dirs))));
    if let Some(host) = args.host.first() {
        let host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
        let name = if has_tls { "SSL" } else { "PLAINTEXT" };
        lines.push(format!("listeners={name}://{host}:{port}\ninter.broker.listener.name={name}"));
    }
    Ok(lines.join("\n"))
}

/// The broker's side of the nodes' checks. An authorizer that only brokers had would lock clients out.
fn of_security(status: &KafkaStatus, checks: Option<&CheckStatus>, args: &Args) -> String {
    let listener = status.controllers.first().map_or("", |it| it.listener_name.as_str());
    let mut map = format!(
        "listener.security.protocol.map={listener}:SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL"
    );
    let authorizes = checks.is_some_and(|it| it.authorizes == Some(true) && it.has_super_units);
    if authorizes || !args.host.is_empty() {
        map += "\nssl.client.auth=required";
    }
    if !authorizes {
        return map;
    }
    format!(
        "{map}\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
         ssl.principal.mapping.rules={BROKER_MAPPING_RULES}\n\
         super.users={}",
        SUPER_UNITS.map(|unit| format!("User:OU={unit}")).join(";")
    )
}

/// The lines for a broker whose certificate lies beside the authority `ca`.
fn with_stores(broker_id: u32, ca: &Path) -> Result<String, Failure> {
    let ca = std::path::absolute(ca)?;
    let own = ca.with_file_name(format!("broker-{broker_id}.pem"));
    let [ca, own] = [ca, own].map(|path| escape_property(&path.to_string_lossy()));
    Ok(format!(
        "# `yakt cert broker {broker_id}` creates the key store.\n\
         ssl.keystore.type=PEM\n\
         ssl.keystore.location={own}\n\
         ssl.truststore.type=PEM\n\
         ssl.truststore.location={ca}"
    ))
}

/// The lines with a new certificate from the cluster's `key`.
fn with_certificate(key: &Path, args: &Args) -> Result<String, Failure> {
    let (name, unit) = match &args.client {
        Some(name) => (name.clone(), cert::unit_of(args.role)),
        None if args.host.is_empty() => {
            return Err("a broker's certificate must name its hosts; give --host".into());
        }
        None => (format!("broker-{}", args.broker_id), AccessRole::Broker(args.broker_id).unit()),
    };
    let signer = key::read(key)?.signer()?;
    let issued = signer.issue(&name, &unit, &args.host, cert::validity(args.days), Key::Random)?;
    let issued = issued.expose().as_bytes();
    let chain = encode("CERTIFICATE", &CertificateDer::from_pem_slice(issued)?);
    let secret =
        encode("PRIVATE KEY", PrivatePkcs8KeyDer::from_pem_slice(issued)?.secret_pkcs8_der());
    let [chain, secret, trusted] =
        [&chain, &secret, signer.pem()].map(|pem| pem.trim().replace('\n', "\\n"));
    Ok(format!(
        "# The certificate and the private key of CN={name},OU={unit}. Keep this file secret.\n\
         ssl.keystore.type=PEM\n\
         ssl.keystore.certificate.chain={chain}\n\
         ssl.keystore.key={secret}\n\
         ssl.truststore.type=PEM\n\
         ssl.truststore.certificates={trusted}"
    ))
}
