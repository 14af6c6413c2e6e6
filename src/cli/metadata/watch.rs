//! `yakt watch`.

use serde_json::json;
use yakt::client::Event;
use yakt::metadata::{Record, RecordOffset, TopicName};

use super::topics::find;
use super::{Common, Failure, print};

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
    let client = args.common.client();
    let mut filter = Vec::new();
    if !args.kinds.is_empty() {
        filter.push(format!("kinds={}", args.kinds.join(",")));
    }
    if let Some(topic) = &args.topic {
        filter.push(format!("topicUUID={}", find(&client, topic).await?.topic.fields.uuid));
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
