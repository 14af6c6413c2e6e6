//! `yakt kafka import`: writes the first node of a cluster from surviving copies of the metadata.

use std::path::{Path, PathBuf};

use serde_json::json;
use yakt_cli::recovery::{about, explain};
use yakt_cli::{Failure, print};
use yakt_cluster::env::TokioEnv;
use yakt_cluster::node::{NodeId, OpenError};
use yakt_cluster::recovery::{RecoveryError, Survivor};
use yakt_controller::kafka::folder::Controller;
use yakt_metadata::{SessionTimeout, State};

use super::sources::{Lost, Sources, has_acls};
use crate::tool::metadata::Common;
use crate::tool::{folder, kafka};

/// Rescue a cluster that has lost its controllers, from the folders of its brokers
///
/// Stop the surviving controllers first. The brokers keep running. Give the folders of all brokers
/// and controllers, or copies of them. The command takes the newest, changes none, and writes the
/// first node of a new cluster. While Kafka's quorum works, use `yakt kafka takeover` instead.
#[derive(clap::Args)]
#[group(id = "import")]
pub(crate) struct Args {
    /// Log directories of Kafka, directories of stopped nodes, or backups
    #[arg(value_name = "DIR|FILE", required = true)]
    sources: Vec<PathBuf>,
    /// The id of the first node
    #[arg(short = 'i', long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    id: NodeId,
    /// Its data directory, which must be new or empty [default: yakt-data/node-ID]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// The Kafka cluster id, for folders without their meta.properties
    #[arg(long, value_name = "ID", allow_hyphen_values = true, value_parser = kafka::cluster_id)]
    cluster_id: Option<String>,
    /// The broker.session.timeout.ms of the brokers in Kafka's folders, until they restart [default: 9000]
    #[arg(long, value_name = "MS", value_parser = kafka::timeout)]
    session_timeout: Option<SessionTimeout>,
    /// Repeat an import whose nodes refuse a broker. Give new copies of all folders
    #[arg(long)]
    again: bool,
    #[command(flatten)]
    lost: Lost,
    #[command(flatten)]
    tokens: yakt_cli::recovery::TokenFlags,
}

pub(in crate::tool::metadata) async fn run(common: &Common, args: Args) -> Result<(), Failure> {
    let Args { sources, id, data, cluster_id, session_timeout, again, lost, tokens } = args;
    let data = data.unwrap_or_else(|| PathBuf::from(format!("yakt-data/node-{id}")));
    check_free(&data).await?;
    let sources = Sources::read(&sources, cluster_id.as_deref(), session_timeout, &data).await?;
    let (rescue, state) = sources.choose(common, again)?;
    let harm = "goes on leading beside the new leaders, and only one side keeps its messages";
    sources.check_complete(rescue.newest, &lost, harm)?;
    let newest = sources.name(rescue.newest);
    let backup = rescue.backup().map_err(|why| format!("{newest}: {why}"))?;
    let backup = if tokens.keep_tokens { backup.keeping_tokens() } else { backup };
    let answer = json!({ "node": id, "data": data.to_string_lossy(), "rescue": sources.json(rescue.newest) });
    if common.dry_run {
        return common.print_change(&answer, format_args!("{newest} can be imported"));
    }
    common.confirm(format_args!("Import {newest} into {}?", data.display()))?;
    backup.restore(&TokioEnv, &data, id).await.map_err(|error| explain(&data, error))?;
    let mut lines = vec![format!("imported {newest} into {}, for node {id}", data.display())];
    lines.extend(rescue.donor.map(|place| {
        let step = if tokens.keep_tokens {
            "Repeat any later revocation."
        } else {
            "The tokens are suspended until `yakt tokens resume NAME`."
        };
        format!("The access tokens and the permanent id come from {}. {step}", sources.name(place))
    }));
    lines.extend(next_steps(state, id, &data));
    common.print_answer(&answer, lines.join("\n"))
}

async fn check_free(data: &Path) -> Result<(), Failure> {
    if folder::is_kafkas(data)? {
        return Err(about(data, "it contains files of Kafka; import into a new directory"));
    }
    match Survivor::read(&TokioEnv, data).await {
        Err(RecoveryError::Empty(_) | RecoveryError::Open(OpenError::Unfinished)) => Ok(()),
        Err(error @ RecoveryError::Open(OpenError::Io(_) | OpenError::InUse)) => {
            Err(explain(data, error))
        }
        _ => Err(about(data, "it already contains data; import into a new directory")),
    }
}

fn next_steps(state: &State, id: NodeId, data: &Path) -> Vec<String> {
    let (known, data) = (Controller::known_in(state), print::word(&data.to_string_lossy()));
    let name = known.first().map(|it| it.1.as_str()).filter(|name| *name != "CONTROLLER");
    let name = name
        .map(|name| format!(" --kafka-listener-name {}", print::word(name)))
        .unwrap_or_default();
    let addrs: Vec<_> = known.iter().map(|it| it.0.addr()).collect();
    let addrs = if addrs.is_empty() {
        String::new()
    } else {
        format!(" These may differ from the last ones: {}.", addrs.join(", "))
    };
    let mut lines = vec![
        "Never start a former controller or node on its old folder again.".to_owned(),
        format!(
            "Start this one with `yakt node -i {id} -a HOST:PORT --data {data} \
             --kafka OLD_ADDRESS{name}`."
        ),
        format!("Brokers look for it only at the controllers' addresses in their files.{addrs}"),
        format!(
            "Then start the other nodes with empty directories, the other old \
             addresses, and `-e {id}/HOST:PORT`."
        ),
        "The controllers' settings are not in the metadata: give --kafka-properties \
         FILE, or the former flags. Beyond loopback, the nodes also need --cluster-key; `yakt key \
         create FILE` makes one."
            .to_owned(),
    ];
    if state.brokers().any(|broker| known.iter().any(|it| it.0.id == broker.fields.broker_id)) {
        let advice = "A combined node stays a voter on its old __cluster_metadata-0. Set that folder \
            aside, and start it with process.roles=broker and controller.quorum.bootstrap.servers.";
        lines.push(advice.to_owned());
    }
    if has_acls(state) {
        lines.push(
            "The cluster has ACLs. Without an authorizer, the nodes allow every change.".to_owned(),
        );
    }
    lines
}
