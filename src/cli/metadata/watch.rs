//! `yakt watch`.

use std::convert::Infallible;
use std::time::Duration;

use serde_json::json;
use yakt::client::{Client, ClientError, Event};
use yakt::env::TokioEnv;
use yakt::metadata::{Record, RecordOffset, TopicName};

use super::topics::find;
use super::{Common, Failure, print};
use crate::cli::remote::Remote;

/// Pause between two checks that a node answers.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Print every change of the metadata as a line of JSON.
///
/// If the node no longer has the next records, the output starts again with all current objects.
/// A line with `"reset":true` announces this. The reader must then discard the earlier records.
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    common: Common,
    /// The offset of the first record
    #[arg(long, value_name = "OFFSET", default_value_t = 0)]
    from: u64,
    /// Print only these kinds of records
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', value_parser = Record::NAMES.to_vec())]
    kinds: Vec<String>,
    /// Print only records of this topic
    #[arg(long, value_name = "NAME")]
    topic: Option<TopicName>,
}

pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    let client = args.common.client().await?;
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
async fn report_outages(remote: &Remote) -> Infallible {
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
    let mut watch = client.watch(RecordOffset::try_from(args.from)?, &filter.join("&"));
    loop {
        let line = match watch.next().await? {
            Event::Batch { offset, term, records } => {
                json!({ "offset": offset, "term": term, "records": records })
            }
            Event::Objects(records) => json!({ "records": records }),
            Event::Snapshot => json!({ "reset": true, "records": [] }),
            _ => continue,
        };
        if print::streamed(line)?.is_break() {
            return Ok(());
        }
    }
}
