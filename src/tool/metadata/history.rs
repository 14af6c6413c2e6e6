//! `yakt history`.

use std::num::NonZeroUsize;

use yakt_base::machine::Timestamp;
use yakt_cli::config::ConfigError;
use yakt_cli::recovery::date;
use yakt_cluster::env::{Env, TokioEnv};
use yakt_controller::client::{Client, ClientError};
use yakt_metadata::{
    Action, ChangedValue, HistoryEntry, HistoryPage, HistoryQuery, Kind, TopicName,
};

use super::{Common, Failure, counted, moments, print, table};

/// Largest number of changed values in a row of the table.
const SHOWN_MAX: usize = 4;

/// Show who changed what, when, and from which value
///
/// The newest change comes first. Only an admin sees the callers, and the changes of ACLs, users,
/// quotas and delegation tokens.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Only changes of this topic, even if it is deleted
    #[arg(long, value_name = "NAME", group = "object")]
    topic: Option<TopicName>,
    /// Only changes of this broker
    #[arg(long, value_name = "ID", group = "object")]
    broker: Option<u32>,
    /// Only changes of this kind of object, such as topic, cluster, acl or user
    #[arg(long, group = "object", value_parser = Kind::parse)]
    kind: Option<Kind>,
    /// Only this action, such as delete-topic or alter-configs
    #[arg(long, value_parser = Action::parse)]
    action: Option<Action>,
    /// Only changes by this token, certificate or user of Kafka
    #[arg(long, value_name = "NAME")]
    caller: Option<String>,
    /// Only changes from this time on: an age such as 2h or 7d, or a date such as 2026-03-02 or
    /// 2026-03-02 09:14:51. A date without a zone is in UTC
    // A pasted date has three words, and may lack its quotes.
    #[arg(long, value_name = "TIME", num_args = 1..=3, action = clap::ArgAction::Set)]
    since: Option<Vec<String>>,
    /// Only changes up to this time. A date includes its whole day, minute or second
    #[arg(long, value_name = "TIME", num_args = 1..=3, action = clap::ArgAction::Set)]
    until: Option<Vec<String>>,
    /// Also show routine changes, such as those of ISRs
    #[arg(long)]
    routine: bool,
    /// The largest number of changes to show
    #[arg(short = 'n', long, value_name = "N", default_value = "50")]
    limit: NonZeroUsize,
    #[command(flatten)]
    common: Common,
}

impl Args {
    fn query(&self) -> Result<HistoryQuery, ConfigError> {
        let now = Timestamp::ZERO + TokioEnv.wall_clock();
        let period = |flag: &str, words: Option<&[String]>| {
            let parsed = words.map(|words| moments::parse(&words.join(" "), now)).transpose();
            parsed.map_err(|why| ConfigError::Usage(format!("{flag}: {why}")))
        };
        let since = period("--since", self.since.as_deref())?.map(|it| it.first);
        let until = period("--until", self.until.as_deref())?.map(|it| it.last);
        if let Some((since, until)) = since.zip(until).filter(|(since, until)| since > until) {
            let (since, until) = (date(since), date(until));
            return Err(ConfigError::Usage(format!("--since {since} is after --until {until}")));
        }
        let topic = self.topic.as_ref().map(|name| (Kind::Topic, name.to_string()));
        let (kind, name) = topic.or(self.broker.map(|id| (Kind::Broker, id.to_string()))).unzip();
        Ok(HistoryQuery {
            kind: kind.or(self.kind).map(|it| it.as_str().to_owned()),
            name,
            action: self.action.map(|it| it.as_str().to_owned()),
            caller: self.caller.clone(),
            since,
            until,
            routine: self.routine,
            ..HistoryQuery::default()
        })
    }
}

/// The first `limit` entries as one page.
async fn fetch(
    client: &Client<TokioEnv>,
    mut query: HistoryQuery,
    limit: usize,
) -> Result<HistoryPage, ClientError> {
    let mut entries = Vec::new();
    loop {
        query.limit = Some((limit - entries.len()).min(HistoryQuery::LIMIT_MAX));
        let mut page = client.history(&query).await?;
        entries.append(&mut page.entries);
        if page.next.is_none() || entries.len() >= limit {
            page.entries = entries;
            return Ok(page);
        }
        query.before = page.next;
    }
}

/// The values of the partitions of `topic` come first.
fn details(entry: &HistoryEntry, topic: Option<&str>) -> String {
    let mut changes: Vec<_> = entry.changes.iter().collect();
    changes.sort_by_key(|it| {
        topic.is_some() && it.field.rsplit_once('-').map(|(name, _)| name) != topic
    });
    let counts = [(entry.partitions, "partition"), (entry.unclean_elections, "unclean election")];
    let counts = counts.into_iter().filter(|it| it.0 > 0).map(|(count, noun)| counted(count, noun));
    let values =
        changes.into_iter().take(SHOWN_MAX).map(|ChangedValue { field, before, after, .. }| {
            let [before, after] = [before, after].map(|it| it.as_deref().unwrap_or("(none)"));
            format!("{field}: {before} → {after}")
        });
    let more = entry.changes.len().saturating_sub(SHOWN_MAX) + entry.omitted_changes;
    let more = (more > 0).then(|| format!("and {more} more"));
    counts.chain(values).chain(more).collect::<Vec<_>>().join("; ")
}

fn row(entry: &HistoryEntry, topic: Option<&str>) -> [String; 7] {
    [
        date(entry.timestamp),
        entry.caller.clone().unwrap_or_default(),
        entry.address.clone().unwrap_or_default(),
        entry.via.clone(),
        entry.action.clone(),
        format!("{} {}", entry.kind, entry.name).trim_end().to_owned(),
        details(entry, topic),
    ]
}

pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    let (query, common) = (args.query()?, &args.common);
    let page = fetch(&Client::of(common.open().await?), query.clone(), args.limit.get()).await?;
    let columns = ["time", "caller", "address", "via", "action", "object", "change"];
    let rows = page.entries.iter().map(|it| row(it, args.topic.as_ref().map(TopicName::as_str)));
    common.print_answer(&page, table::table(columns, rows))?;
    if page.entries.is_empty() {
        print::notice("no change matches\n");
    }
    if page.entries.iter().any(|it| it.caller.is_none() && it.via != "controller") {
        print::notice("only an admin sees the callers\n");
    }
    if page.next.is_some() {
        print::notice("there are older changes; raise --limit to see them\n");
    } else if let Some(time) = page.complete_since.filter(|it| Some(*it) >= query.since) {
        print::notice(format_args!("some changes up to {} are no longer kept\n", date(time)));
    }
    Ok(())
}
