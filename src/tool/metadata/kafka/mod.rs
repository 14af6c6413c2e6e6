//! `yakt kafka`.

use clap::Subcommand;
use yakt_base::machine::Timestamp;
use yakt_cli::recovery::date;
use yakt_controller::api::KafkaStatus;
use yakt_controller::client::Client;

use super::{Args, Common, Failure, folders, migration, print, table, users};

mod properties;

#[derive(Subcommand)]
pub(crate) enum Command {
    #[command(flatten)]
    Online(Online),
    Export(folders::export::Args),
    Import(folders::import::Args),
}

/// The commands that always need a running cluster.
#[derive(Subcommand)]
pub(crate) enum Online {
    /// Show the cluster id, the controllers and the state of a migration, or the obstacles to Kafka mode
    Status,
    /// Turn Kafka mode on for good, in a cluster that has had brokers or topics
    Enable,
    /// Print a broker's server.properties, or the settings of a client
    Config(properties::Args),
    /// List, set and delete the users that sign in with SASL
    #[command(subcommand)]
    Users(users::Command),
    /// List the delegation tokens, without their passwords
    Tokens,
    #[command(flatten)]
    Migration(migration::Command),
}

pub(crate) async fn run(Args { common, command }: Args<Command>) -> Result<(), Failure> {
    match command {
        Command::Online(command) => run_online(common, command).await,
        Command::Export(args) => folders::export::run(&common, args).await,
        Command::Import(args) => folders::import::run(&common, args).await,
    }
}

async fn run_online(common: Common, command: Online) -> Result<(), Failure> {
    let client = Client::of(common.open().await?);
    let mut status = client.kafka_status().await?;
    match command {
        Online::Users(command) => users::run(&common, &client, command).await,
        Online::Migration(command) => migration::run(&common, command).await,
        Online::Tokens => {
            let time = |ms: i64| {
                date(Timestamp::from_micros(ms.max(0).unsigned_abs().saturating_mul(1_000)))
            };
            let columns = ["id", "owner", "renewers", "expires", "renewable until"];
            common.print_list(columns, &client.delegation_tokens().await?, |it| {
                [
                    it.id.clone(),
                    it.owner.clone(),
                    it.renewers.join(";"),
                    time(it.expires_ms),
                    time(it.expires_max_ms),
                ]
            })
        }
        Online::Status => common.print_answer(&status, described(&status)),
        Online::Enable if !status.obstacles.is_empty() => Err(described(&status).into()),
        Online::Enable => {
            client.enable_kafka().await?;
            status = client.kafka_status().await?;
            common.print_change(
                &status,
                "Kafka mode is on; `yakt kafka config` prints a broker's settings",
            )
        }
        Online::Config(_) if common.json => print::result(serde_json::to_string_pretty(&status)?),
        Online::Config(args) => properties::run(&common, &client, &status, &args).await,
    }
}

pub(super) fn described(status: &KafkaStatus) -> String {
    let Some(id) = &status.cluster_id_text else {
        if status.obstacles.is_empty() {
            return "Kafka mode is off; start every node with --kafka, and run `yakt kafka enable`"
                .into();
        }
        return format!(
            "Kafka mode is off. Repair these first:\n- {}",
            status.obstacles.join("\n- ")
        );
    };
    let rows = status.controllers.iter().map(|it| {
        let addr = it.host.with_port(it.port);
        [it.node.to_string(), it.id.to_string(), it.listener_name.to_string(), addr]
    });
    // Kafka's own controllers are no nodes.
    let known = || status.migration.iter().flat_map(|it| &it.controllers);
    let observers =
        status.registered_controllers.iter().filter(|it| known().all(|known| known.id != it.id));
    let rows = rows.chain(observers.map(|it| {
        let first = it
            .listeners
            .first()
            .map(|it| (it.name.to_string(), format!("{}:{}", it.host, it.port)));
        let (name, addr) = first.unwrap_or_default();
        ["observer".to_owned(), it.id.to_string(), name, addr]
    }));
    let id = if id.is_empty() { "not known yet".to_owned() } else { print::line(id) };
    let nodes = table::table(["node", "kafka id", "listener", "address"], rows);
    let moved = status.migration.as_ref().map(|it| format!("\n\n{}", migration::described(it)));
    format!("cluster id {id}\n{nodes}{}", moved.unwrap_or_default())
}
