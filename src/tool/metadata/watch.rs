//! `yakt watch`.

use std::convert::Infallible;
use std::time::Duration;

use serde_json::json;
use yakt_base::machine::HistoryId;
use yakt_cli::remote::Endpoints;
use yakt_cluster::env::TokioEnv;
use yakt_controller::client::{Client, ClientError, Event};
use yakt_metadata::{Record, RecordOffset, TopicName, Uuid};

use super::listing::find;
use super::{Common, Failure, print};

/// Pause between two checks that a node answers.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Print every change of the metadata as a line of JSON.
///
/// If the node no longer has the next records, the output starts again with all current objects.
/// A line with `"reset":true` announces this. The reader must then discard the earlier records.
///
/// To continue later, pass the last `next` and `history` of the output as --from and --history.
/// If a reset follows them, begin again without both.
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    common: Common,
    /// The offset of the first record, or the full id of an event
    #[arg(long, value_name = "OFFSET[-HISTORY]", default_value = "0", value_parser = place)]
    from: (u64, Option<HistoryId>),
    /// The history of --from. If the cluster was rebuilt since, the output starts with a reset
    #[arg(long, value_name = "HISTORY")]
    history: Option<HistoryId>,
    /// Print only these kinds of records
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', value_parser = Record::NAMES.to_vec())]
    kinds: Vec<String>,
    /// Print only records of this topic
    #[arg(long, value_name = "NAME")]
    topic: Option<TopicName>,
    /// Print only records of the topic with this UUID, even if it is deleted
    #[arg(long, value_name = "UUID", conflicts_with = "topic")]
    topic_uuid: Option<Uuid>,
}

fn place(text: &str) -> Result<(u64, Option<HistoryId>), String> {
    let (offset, history) = text.split_once('-').map_or((text, None), |(a, b)| (a, Some(b)));
    let offset =
        offset.parse().map_err(|_| "expected the `next` of an earlier line, such as 812")?;
    let history = history.map(str::parse::<HistoryId>).transpose();
    Ok((offset, history.map_err(|error| error.to_string())?))
}

pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    if args.from.1.zip(args.history).is_some_and(|(one, other)| one != other) {
        return Err("--from and --history name different histories; pass only one".into());
    }
    let client = Client::of(args.common.open().await?).with_probes();
    let remote = args.common.remote.open()?;
    if let Err(error @ ClientError::NoAnswer(_)) = remote.first_node().await.0.cluster().await {
        print::notice(format_args!("{error}; trying again\n"));
        client.cluster().await?;
    }
    tokio::select! {
        ended = follow(&args, &client) => ended,
        never = report_outages(&remote) => match never {},
    }
}

/// Says when no node can be reached. The watch itself connects again without a word.
async fn report_outages(remote: &Endpoints) -> Infallible {
    let mut was_reached = true;
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let answer = remote.first_node().await.0.cluster().await;
        match (&answer, was_reached) {
            (Err(error), true) => print::notice(format_args!("{error}; trying again\n")),
            (Ok(_), false) => print::notice("connected again\n"),
            _ => {}
        }
        was_reached = answer.is_ok();
    }
}

async fn follow(args: &Args, client: &Client<TokioEnv>) -> Result<(), Failure> {
    let mut filter = Vec::new();
    if !args.kinds.is_empty() {
        filter.push(format!("kinds={}", args.kinds.join(",")));
    }
    if let Some(topic) = &args.topic {
        filter.push(format!("topicUUID={}", find(client, topic).await?.topic.fields.uuid));
    }
    filter.extend(args.topic_uuid.map(|uuid| format!("topicUUID={uuid}")));
    filter.extend(args.from.1.or(args.history).map(|history| format!("history={history}")));
    let mut watch = client.watch(RecordOffset::try_from(args.from.0)?, &filter.join("&"));
    // A part of a snapshot waits for the next event, so that the last part can carry the place.
    let mut part = None;
    loop {
        let event = watch.next().await?;
        let (next, history) = (watch.offset(), watch.history());
        let line = match event {
            Event::Batch { offset, term, records } => Some(json!({
                "offset": offset, "term": term, "records": records, "next": next, "history": history
            })),
            Event::Objects(records) => part.replace(records).map(|it| json!({ "records": it })),
            Event::Ready => {
                part.take().map(|it| json!({ "records": it, "next": next, "history": history }))
            }
            Event::Snapshot => {
                part = None;
                Some(json!({ "reset": true, "records": [] }))
            }
            _ => None,
        };
        if let Some(line) = line
            && print::streamed(line)?.is_break()
        {
            return Ok(());
        }
    }
}
