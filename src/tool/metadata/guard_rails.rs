//! `yakt guard-rails`.

use std::num::ParseIntError;
use std::str::FromStr;

use clap::Subcommand;
use yakt_cluster::env::TokioEnv;
use yakt_controller::client::Client;
use yakt_controller::http::topics::GET_TOPICS;
use yakt_metadata::{ConfigResource, GuardRails, GuardRailsChange, TopicPattern, stored_number};

use super::{Args, Failure, print};

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Show the guard rails
    #[command(aliases = ["describe", "list"])]
    Show,
    /// Set limits. Existing topics stay as they are
    Set(Limits),
    /// Refuse the deletion of topics
    Protect {
        /// Names, or prefixes such as 'pay-*'
        #[arg(value_name = "TOPIC", value_delimiter = ',', required = true)]
        topics: Vec<TopicPattern>,
    },
    /// Allow the deletion of topics again
    Unprotect {
        /// Names or prefixes, as `show` lists them
        #[arg(value_name = "TOPIC", value_delimiter = ',', required = true)]
        topics: Vec<TopicPattern>,
    },
}

#[derive(clap::Args)]
#[group(required = true)]
pub(crate) struct Limits {
    /// The least number of replicas of a partition, or `off`
    #[arg(long, value_name = "N", value_parser = limit::<u16>)]
    min_replication_factor: Option<u16>,
    /// The largest number of partitions of one topic, or `off`
    #[arg(long, value_name = "N", value_parser = limit::<u32>)]
    max_partitions: Option<u32>,
}

fn limit<T: FromStr<Err = ParseIntError>>(text: &str) -> Result<T, String> {
    let is_off = ["off", "none"].iter().any(|word| text.trim().eq_ignore_ascii_case(word));
    let number = if is_off { "0" } else { text.trim() };
    number.parse().map_err(|error| format!("{error}; expected a whole number, or off"))
}

pub(crate) async fn run(Args { common, command }: Args<Command>) -> Result<(), Failure> {
    let client = Client::of(common.open().await?);
    let (before, mut change) = (client.guard_rails().await?, GuardRailsChange::default());
    match command {
        Command::Show => return common.print_answer(&before, text(&before)),
        Command::Set(limits) => {
            change.min_replication_factor = limits.min_replication_factor;
            change.max_partitions = limits.max_partitions;
        }
        Command::Protect { topics } => change.protect = Some(topics),
        Command::Unprotect { topics } => change.unprotect = Some(topics),
    }
    let warnings = warnings(&client, &change).await?;
    client.alter_guard_rails(&change).await?;
    for warning in warnings {
        print::notice(format_args!("warning: {warning}\n"));
    }
    let after = before.with(&change);
    common.print_change(&after, text(&after))
}

/// The likely mistakes in `change`: a name without a topic, and a limit that refuses the defaults.
async fn warnings(
    client: &Client<TokioEnv>,
    change: &GuardRailsChange,
) -> Result<Vec<String>, Failure> {
    let mut warnings = Vec::new();
    for pattern in change.protect.iter().flatten() {
        let prefix = pattern.as_str().trim_end_matches('*');
        let page =
            client.request(GET_TOPICS.with_query(format!("prefix={prefix}&limit=1"))).await?;
        if !page.records.topics.first().is_some_and(|topic| pattern.matches(&topic.fields.name)) {
            warnings.push(format!("no topic matches {pattern} yet"));
        }
    }
    let configs = client.describe_configs(ConfigResource::Broker(None)).await?;
    let least = change.min_replication_factor.map_or(0, u32::from);
    let most = change.max_partitions.filter(|it| *it > 0).unwrap_or(u32::MAX);
    for (name, min, max) in
        [("default.replication.factor", least, u32::MAX), ("num.partitions", 0, most)]
    {
        let config = configs.iter().find(|it| it["name"] == name);
        let value = config.and_then(|it| stored_number::<u32>(it["value"].as_str()?));
        warnings.extend(value.filter(|it| !(min..=max).contains(it)).map(|value| {
            format!(
                "{name} is {value}, so a topic with the defaults is refused; run `yakt configs set \
                 brokers {name}={}`",
                value.clamp(min, max)
            )
        }));
    }
    Ok(warnings)
}

fn text(rails: &GuardRails) -> String {
    let shown = |limit: Option<u32>| limit.map_or_else(|| "off".to_owned(), |it| it.to_string());
    let protected: Vec<_> = rails.protected_topics.iter().map(TopicPattern::as_str).collect();
    format!(
        "min replication factor: {}\nmax partitions:         {}\nprotected topics:       {}",
        shown(rails.min_replication_factor.map(u32::from)),
        shown(rails.max_partitions),
        if protected.is_empty() { "none".to_owned() } else { protected.join(", ") }
    )
}
