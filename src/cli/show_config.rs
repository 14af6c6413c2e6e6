//! `yakt config`: the settings with which `yakt node` would run.

use serde_json::{Map, json};
use yakt_cluster::env::TokioEnv;
use yakt_cluster::transport::Transport;

use super::{Failure, node, print, table};
use crate::config::{ConfigError, Setting};

/// Print the settings with which `yakt node` would run, and their sources.
///
/// It takes the flags, variables and file of `yakt node`, and fails if they or the certificates
/// are wrong.
#[derive(clap::Args)]
#[group(id = "shown")]
pub(crate) struct Args<F: clap::Args> {
    /// Print JSON instead of a table
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    node: node::Args<F>,
}

pub(super) fn run<S: node::Extension>(
    args: &Args<S::NodeFlags>,
    mut settings: Vec<Setting>,
) -> Result<(), Failure> {
    let node::Settings { options, http, further } = node::Settings::<S>::of(&args.node)?;
    let transport = Transport::of_node(&TokioEnv, options.own_tls(), &options.raft_addr);
    if let Some(fault) = transport.fault() {
        return Err(ConfigError::Usage(format!("TLS cannot be used: {fault}")).into());
    }
    let quota = super::quota::choose(args.node.flags.quota());
    let derived = |key: &str| match key {
        "id" => Some(options.id.to_string()),
        "addr" => Some(options.raft_addr.clone()),
        "listen" => Some(options.raft_listen.clone().unwrap_or_else(|| options.raft_addr.clone())),
        "http" => Some(http.clone()),
        "http-advertise" => Some(options.http_addr.clone()),
        "data" => Some(options.data.display().to_string()),
        "cluster-key" => args.node.flags.key_file(&options.data).map(|it| it.display().to_string()),
        "tls-mode" => options.tls.as_ref().map(|_| "require".to_owned()),
        "auth" => options.tls.is_none().then(|| "false".to_owned()),
        "quota" => Some(quota.to_string()),
        _ => None,
    };
    for setting in settings.iter_mut().filter(|it| it.values.is_empty()) {
        setting.values.extend(derived(&setting.key));
    }
    let sharing = S::explain(further, &mut settings);
    for addr in [&options.http_addr].into_iter().chain(&sharing) {
        transport.advertise(addr);
        if let Err(why) = transport.check_host(addr) {
            print::notice(format_args!("warning: the node advertises {addr}, but {why}\n"));
        }
    }
    let rows = settings.into_iter();
    if args.json {
        let entry = |it: Setting| {
            let value = if it.is_list { json!(it.values) } else { json!(it.values.first()) };
            (it.key, json!({ "value": value, "source": it.source.to_string() }))
        };
        return print::result(serde_json::to_string_pretty(
            &rows.map(entry).collect::<Map<_, _>>(),
        )?);
    }
    let rows = rows.map(|it| [it.key, it.values.join(","), it.source.to_string()]);
    print::result(table::table(["option", "value", "source"], rows))
}
