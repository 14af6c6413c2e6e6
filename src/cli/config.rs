//! `yakt config`: the settings with which `yakt node` would run.

use serde_json::{Map, json};
use yakt::config::{ConfigError, Setting, Source};
use yakt::env::TokioEnv;
use yakt::kraft::kafka::KafkaOptions;
use yakt::transport::Transport;

use super::kafka::effective;
use super::{Failure, node, print, table};

/// Print the settings with which `yakt node` would run, and their sources.
///
/// It takes the flags, variables and file of `yakt node`, and fails if they or the certificates
/// are wrong.
#[derive(clap::Args)]
#[group(id = "shown")]
pub(crate) struct Args {
    /// Print JSON instead of a table
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    node: node::Args,
}

pub(crate) fn run(args: &Args, settings: Vec<Setting>) -> Result<(), Failure> {
    let node::Settings { options, http, kafka } = args.node.settings()?;
    let transport = Transport::of_node(&TokioEnv, options.tls.clone(), &options.raft_addr);
    if let Some(fault) = transport.fault() {
        return Err(ConfigError::Usage(format!("TLS cannot be used: {fault}")).into());
    }
    let kafka = kafka.map(|(_, it)| it);
    for (setting, reason) in kafka.iter().flat_map(|it| &it.unhonoured) {
        print::notice(format_args!("warning: cannot honour {}: {reason}\n", print::line(setting)));
    }
    let sharing = kafka.iter().filter(|it| it.security.is_none());
    let advertised = [&options.http_addr].into_iter().chain(sharing.map(|it| &it.addr));
    for addr in advertised {
        if let Err(why) = transport.check_host(addr) {
            print::notice(format_args!("warning: the node advertises {addr}, but {why}\n"));
        }
    }
    let quota = super::quota::choose(args.node.flags.quota());
    let derived = |key: &str| match key {
        "id" => Some(options.id.to_string()),
        "addr" => Some(options.raft_addr.clone()),
        "listen" => Some(options.raft_listen.clone().unwrap_or_else(|| options.raft_addr.clone())),
        "http" => Some(http.clone()),
        "http-advertise" => Some(options.http_addr.clone()),
        "data" => Some(options.data.display().to_string()),
        "quota" => Some(quota.to_string()),
        "kafka-advertise" => kafka.as_ref().map(|kafka| kafka.addr.clone()),
        _ => effective(kafka.as_ref()?, key),
    };
    let has_effect = |key: &str| {
        (options.tls.is_some() || key != "tls-mode")
            && (kafka.is_some() || !key.starts_with("kafka-"))
    };
    let properties = settings.iter().find(|it| it.key == "kafka-properties");
    let properties = properties.and_then(|it| Some(Source::File(it.values.first()?.into())));
    let is_changed = |key: &str| {
        kafka
            .as_ref()
            .is_some_and(|it| effective(it, key) != effective(&KafkaOptions::new(""), key))
    };
    let rows = settings.into_iter().map(|mut setting| {
        if setting.values.is_empty() {
            setting.values.extend(derived(&setting.key));
            setting.source =
                properties.clone().filter(|_| is_changed(&setting.key)).unwrap_or(setting.source);
        }
        setting.values.retain(|_| has_effect(&setting.key));
        setting
    });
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
