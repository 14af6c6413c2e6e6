//! The metadata and Kafka's log directories, in `yakt inspect`, `restore` and `recover`.

use std::io::{self, BufWriter, Write};
use std::path::Path;

use serde_json::json;
use yakt_cli::recovery::inspect::{Args, Found};
use yakt_cli::recovery::{Extension, about, date, named};
use yakt_cli::{Failure, print};
use yakt_controller::kafka::KafkaOptions;
use yakt_controller::kafka::folder::{Controller, Part, Rescue};
use yakt_metadata::{Audience, SnapshotKind, State};

use super::{Yakt, folder};

/// The advice for a cluster that has served Kafka's brokers, and may have lost changes.
const KAFKA_ADVICE: &str = "This cluster serves Kafka. Prefer `yakt kafka import` with this source \
    and the brokers' log directories: they have the newest metadata, and the brokers keep running.\n\
    Otherwise give the nodes their former --kafka flags, and follow docs/kafka/restore.md before \
    any broker restarts: old configs can delete messages.";

#[derive(clap::Args)]
pub(crate) struct Flags {
    /// Print every record of the metadata as a line of JSON, instead of the description
    #[arg(long, conflicts_with_all = ["json", "dump"])]
    records: bool,
}

impl Extension for Yakt {
    type InspectFlags = Flags;

    const DIRECTORY_ADVICE: &str = ", and `yakt kafka import` from one of Kafka";

    // Any config of a broker may be a secret.
    const SECRETS: &[&str] = &["Secret", "ConfigValue", "Piece", "ScramKeys"];

    fn advice(state: &State) -> Option<&'static str> {
        Some(match Part::after_restore(state)? {
            Part::Leader => KAFKA_ADVICE,
            Part::Shadow => {
                "This cluster is a shadow of Kafka's controllers, and continues as one: give the nodes \
                 their former --kafka flags.\nIf those controllers are lost, use `yakt kafka import` \
                 with this source and the brokers' log directories instead."
            }
            Part::Frozen => {
                "This cluster was frozen for an export, and stays so: give the nodes their former \
                 --kafka flags.\nIf no controller has run on the export, `yakt kafka import` with this \
                 source and the brokers' log directories continues without it."
            }
        })
    }

    fn check_recoverable(dir: &Path) -> Result<(), Failure> {
        if folder::is_kafkas(dir)? {
            return Err(about(
                dir,
                "this directory is Kafka's; `yakt kafka import` continues from it",
            ));
        }
        Ok(())
    }

    async fn inspect(args: Args<Flags>) -> Result<(), Failure> {
        if folder::is_kafkas(&args.path)? {
            return inspect_folder(&args);
        }
        let found = Found::<State>::at(&args.path).await?;
        if args.further.records {
            let name = named(&args.path, "standard input");
            return print_records(&*found.state.map_err(|error| about(name, error))?);
        }
        found.print(&args, |state| {
            format!(
                "metadata: {} topics, {} partitions, {} producers",
                state.topic_count(),
                state.partition_count(),
                state.producer_count()
            )
        })
    }
}

fn inspect_folder(args: &Args<Flags>) -> Result<(), Failure> {
    let sources = [folder::read(&args.path, &KafkaOptions::new(""))?];
    let (source, state) = (&sources[0], &sources[0].state);
    if args.further.records {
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
    yakt_cli::files::conceal_output()?;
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
