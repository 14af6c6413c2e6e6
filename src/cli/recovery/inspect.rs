//! `yakt inspect`: verifies and describes a backup, a stopped node, or a log directory of Kafka.

use std::io::{self, BufWriter, Write};
use std::path::PathBuf;

use serde_json::{Value, json};
use yakt::kraft::kafka::KafkaOptions;
use yakt::kraft::kafka::folder::{Controller, Rescue};
use yakt::machine::Replicated;
use yakt::metadata::{Audience, SnapshotKind, State};
use yakt::raft::{Incompatible, NodeId};
use yakt::recovery::Summary;

use super::{about, date, describe, folder, named, read_backup, read_survivor};
use crate::cli::{Failure, print};

/// Verify and describe a backup, a stopped node, or a log directory of Kafka.
///
/// Every checksum is verified, and nothing is changed. For a directory, the state includes the last
/// entries of its log, even if they are not known to be committed.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The data directory, the backup, or - for a backup on standard input
    #[arg(value_name = "DIR|FILE")]
    path: PathBuf,
    /// Print the description as JSON
    #[arg(long)]
    json: bool,
    /// Print every record of the metadata as a line of JSON, instead of the description
    #[arg(long, conflicts_with = "json")]
    records: bool,
}

/// A backup or a directory.
struct Found {
    summary: Summary,
    state: Result<Replicated<State>, Incompatible>,
    /// `None` for a backup.
    directory: Option<Directory>,
}

struct Directory {
    node: NodeId,
    snapshot: Option<u64>,
    is_condemned: bool,
}

pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    if folder::is_kafkas(&args.path)? {
        return inspect_folder(&args);
    }
    let name = named(&args.path, "standard input");
    let found = if args.path.is_dir() {
        let survivor = read_survivor(&args.path).await?;
        let (node, is_condemned) = (survivor.node(), survivor.is_condemned());
        let directory =
            Directory { node, snapshot: survivor.snapshot().map(|id| id.index), is_condemned };
        Found {
            summary: survivor.summary().clone(),
            state: survivor.state(),
            directory: Some(directory),
        }
    } else {
        let backup = read_backup(&args.path)?;
        Found { summary: backup.summary().clone(), state: backup.state(), directory: None }
    };
    if args.records {
        let state = found.state.map_err(|error| about(name, error))?;
        return print_records(&state);
    }
    if args.json {
        return print::result(serde_json::to_string_pretty(&found.json())?);
    }
    print::result(format_args!("{}: {}", name.display(), found.text()))
}

fn inspect_folder(args: &Args) -> Result<(), Failure> {
    let sources = [folder::read(&args.path, &KafkaOptions::new(""))?];
    let (source, state) = (&sources[0], &sources[0].state);
    if args.records {
        return print_records(state);
    }
    let (id, (epoch, end)) =
        (Some(source.cluster_id()).filter(|id| !id.is_empty()), source.position());
    let controllers: Vec<_> =
        Controller::known_in(state).iter().map(|it| it.0.to_string()).collect();
    let (brokers, topics, partitions) =
        (state.brokers().count(), state.topic_count(), state.partition_count());
    let obstacle = Rescue::of(&sources, folder::now()).err().map(|(_, why)| why);
    if args.json {
        return print::result(serde_json::to_string_pretty(&json!({
            "kind": "kafka",
            "node": source.node,
            "clusterId": id,
            "lastEpoch": epoch,
            "endOffset": end,
            "time": source.time,
            "torn": source.torn,
            "controllers": controllers,
            "brokers": brokers,
            "topics": topics,
            "partitions": partitions,
            "obstacle": obstacle,
        }))?);
    }
    let mut lines = vec![
        format!("{}: intact metadata of Kafka", args.path.display()),
        format!("cluster id    {}", print::line(id.unwrap_or("unknown"))),
        format!("node.id       {}", source.node.map_or("unknown".to_owned(), |it| it.to_string())),
        format!("position      last epoch {epoch}, end offset {end}"),
        format!("last record   {}", date(source.time)),
        format!("controllers   {}", controllers.join(",")),
        format!("metadata: {brokers} brokers, {topics} topics, {partitions} partitions"),
    ];
    lines.extend(
        source
            .torn
            .iter()
            .map(|file| format!("The torn last batch of {file} is ignored, as Kafka does.")),
    );
    lines.extend(obstacle.map(|why| format!("It cannot be imported: {why}.")));
    print::result(lines.join("\n"))
}

fn print_records(state: &State) -> Result<(), Failure> {
    match write_records(state) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(format!("cannot write to standard output: {error}").into())
        }
        _ => Ok(()),
    }
}

fn write_records(state: &State) -> io::Result<()> {
    let mut out = BufWriter::new(io::stdout().lock());
    for (_, records) in state.image(SnapshotKind::Complete, Audience::Broker).lists() {
        for record in records {
            serde_json::to_writer(&mut out, &record)?;
            writeln!(out)?;
        }
    }
    out.flush()
}

impl Found {
    fn text(&self) -> String {
        let mut lines = match &self.directory {
            None => vec!["an intact backup".to_owned()],
            Some(Directory { node, snapshot, .. }) => vec![
                format!("the intact directory of node {node}"),
                snapshot.map_or("snapshot      none".to_owned(), |end| {
                    format!("snapshot      index {end}")
                }),
            ],
        };
        lines.push(describe(&self.summary));
        lines.push(match &self.state {
            Ok(state) => format!(
                "metadata: {} topics, {} partitions, {} producers; digest {:016x}",
                state.topic_count(),
                state.partition_count(),
                state.producer_count(),
                state.digest()
            ),
            Err(reason) => format!("Only the checksums of the state were verified: {reason}."),
        });
        if self.directory.as_ref().is_some_and(|directory| directory.is_condemned) {
            lines.push(
                "An earlier run found that this directory lacks acknowledged entries.".to_owned(),
            );
        }
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let Summary { cluster_id, permanent_id, version, last, committed, time, .. } =
            &self.summary;
        let members = self.summary.members.iter().map(|member| {
            json!({ "id": member.id, "voter": member.voter, "raft": member.peer.raft, "http": member.peer.http })
        });
        let directory = self.directory.as_ref();
        json!({
            "kind": if directory.is_some() { "directory" } else { "backup" },
            "node": directory.map(|directory| directory.node),
            "snapshot": directory.and_then(|directory| directory.snapshot),
            "condemned": directory.is_some_and(|directory| directory.is_condemned),
            "clusterId": cluster_id,
            "permanentId": permanent_id,
            "version": version,
            "last": { "term": last.term, "index": last.index },
            "committed": committed,
            "time": time,
            "nodes": members.collect::<Vec<_>>(),
            "digest": self.state.as_ref().ok().map(|state| format!("{:016x}", state.digest())),
        })
    }
}
