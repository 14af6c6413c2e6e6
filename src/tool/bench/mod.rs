//! `yakt bench`: puts load on a cluster, and measures it.
//!
//! The load is a closed loop: each connection sends its next request after the answer to the last
//! one, so a slow server gets fewer requests. Latency is measured at the client, for successful
//! requests only. Errors are counted by status code, without a latency. At the end, acknowledged
//! topics are read back to check that they exist, and then deleted.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use yakt_cli::config::parse_duration;
use yakt_cli::remote::Positional;
use yakt_cli::signals::asked_to_stop;
use yakt_cli::{Failure, print};

mod brokers;
mod check;
mod cleanup;
mod cost;
mod cpu;
mod kafka;
mod load;
mod measurements;
mod mix;
mod report;

use brokers::Fleet;
use cost::{Counters, PerWrite};
use load::{Load, Stop};
use measurements::Measurements;
use mix::{Kind, Mix};

/// Put load on a cluster and measure it.
///
/// The connections are spread over all addresses. The topics of the run are deleted at its end.
///
/// In Kafka mode, a write changes a config of one topic, because thousands of new partitions would
/// harm the brokers. That topic and each of --preload have one partition, so a broker must be active.
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    remote: Positional,
    /// The number of connections, each with one request at a time
    #[arg(long, value_name = "COUNT", default_value_t = 16,
          value_parser = clap::value_parser!(u32).range(1..=10_000))]
    connections: u32,
    /// The duration in seconds
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
    duration: Duration,
    /// The mix of requests by weight: create a topic, read a topic, and poll for changes
    #[arg(long, value_name = "KIND=WEIGHT,…", default_value = "writes=1,reads=1,mgmt=0")]
    mix: Mix,
    /// The consistency of reads
    #[arg(long, value_name = "CONSISTENCY", value_enum, default_value = "linearizable")]
    read_consistency: Consistency,
    /// Topics to create before the measurement
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    preload: u64,
    /// Brokers that send a heartbeat every 2 s during the measurement. Do not create partitions
    /// meanwhile: these brokers could be assigned replicas, but store no data
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..=1_000))]
    brokers: Option<u32>,
    /// Do not delete the topics
    #[arg(long)]
    keep: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Consistency {
    /// Shows every change that was acknowledged before the read
    Linearizable,
    /// Shows the queried node's local data, which may be out of date
    Stale,
}

impl Consistency {
    /// Its name in a query.
    fn name(self) -> &'static str {
        match self {
            Self::Linearizable => "linearizable",
            Self::Stale => "stale",
        }
    }
}

fn seconds(text: &str) -> Result<Duration, String> {
    let duration = match text.parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok(),
        Err(_) => parse_duration(text).ok(),
    };
    let positive = duration.filter(|duration| !duration.is_zero());
    positive.ok_or_else(|| "expected a number of seconds above 0, such as 10 or 0.5".to_owned())
}

pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    if args.mix.has(Kind::Read) && !args.mix.has(Kind::Write) && args.preload == 0 {
        return Err("there is nothing to read: add writes to --mix, or give --preload".into());
    }
    let mut load = Load::new(args.remote.open()?, args.read_consistency.name());
    load.reach().await?;
    load.is_kafka = kafka::is_on(&load.remote).await?;
    if load.is_kafka && args.brokers.is_some() {
        return Err("in Kafka mode, only Kafka's brokers can register; leave out --brokers".into());
    }
    let load = Arc::new(load);
    let measured = tokio::select! {
        measured = prepare_and_measure(&load, &args) => measured,
        stopped = asked_to_stop() => Err(stopped.map_or_else(Failure::from, |()| "interrupted".into())),
    };
    if args.keep {
        return measured;
    }
    let deleted = tokio::select! {
        deleted = cleanup::delete_topics(&load, args.connections) => deleted,
        _ = asked_to_stop() => Err("interrupted".into()),
    };
    let left =
        |error| format!("topics that begin with {} may be left: {error}", load.prefix).into();
    measured.and(deleted.map_err(left))
}

async fn prepare_and_measure(load: &Arc<Load>, args: &Args) -> Result<(), Failure> {
    if load.is_kafka {
        let writes = args.mix.has(Kind::Write);
        kafka::create_topics(load, args.preload.max(writes.into()), args.connections).await?;
        if writes {
            print::notice("Kafka mode: each write changes a config of one topic\n");
        }
    } else if args.preload > 0 {
        let before = play(load, args, Mix::WRITES, Stop::After(args.preload)).await?;
        before.0.must_be_clean()?;
    }
    let Some(count) = args.brokers else { return measure(load, args, None).await };
    let fleet = Fleet::register(&load.remote, count).await?;
    let measured = measure(load, args, Some(&fleet)).await;
    let unregistered = fleet.unregister().await;
    measured.and(unregistered)
}

/// Runs the load, and prints the report.
async fn measure(load: &Arc<Load>, args: &Args, fleet: Option<&Fleet>) -> Result<(), Failure> {
    if args.mix.has(Kind::Mgmt) {
        load.poll_first().await?;
    }
    let before = Counters::of_cluster(&load.remote).await;
    let cpu = cpu::used();
    let (measured, took) = play(load, args, args.mix, Stop::At(args.duration)).await?;
    let cpu = cpu.zip(cpu::used()).map(|(before, after)| after.saturating_sub(before));
    let after = Counters::of_cluster(&load.remote).await;
    let writes = measured.latencies().get(&Kind::Write).map_or(0, hdrhistogram::Histogram::len);
    let cost =
        before.zip(after).and_then(|(before, after)| PerWrite::between(before, after, writes));
    let sessions = match fleet {
        Some(fleet) => Some(fleet.count().await?),
        None => None,
    };
    let checked = check::acknowledged(load, args.connections).await?;
    let report = report::Report::new(args, &measured, took, cpu, cost, sessions, checked);
    if args.json {
        print::result(serde_json::to_string_pretty(&report)?)?;
    } else {
        print::result(&report)?;
    }
    if measured.latencies().is_empty() {
        let errors: Vec<_> =
            measured.errors().iter().map(|(how, count)| format!("{count} x {how}")).collect();
        return Err(format!("no request succeeded: {}", errors.join(", ")).into());
    }
    if checked.missing > 0 {
        return Err("some acknowledged topics are missing".into());
    }
    Ok(())
}

/// Runs all workers until `stop`, and shows their progress.
async fn play(
    load: &Arc<Load>,
    args: &Args,
    mix: Mix,
    stop: Stop,
) -> Result<(Measurements, Duration), Failure> {
    let begun = Instant::now();
    // The tasks of a set end with it, also after an interruption.
    let workers: JoinSet<_> = (0..args.connections)
        .map(|number| Arc::clone(load).work(number, mix, stop, begun))
        .collect();
    let progress = JoinSet::from_iter([show(Arc::clone(load), begun)]);
    let mut all = Measurements::default();
    for measured in workers.join_all().await {
        all.add(&measured?);
    }
    let took = begun.elapsed();
    drop(progress);
    print::progress("");
    Ok((all, took))
}

/// Prints a progress line every second. On a terminal, each line overwrites the previous one.
async fn show(load: Arc<Load>, begun: Instant) {
    let mut before = load.answered();
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let now = load.answered();
        let (rate, errors) = (now.0 - before.0, now.1);
        before = now;
        let line = format!(
            "{:>4.0} s: {rate} requests/s, {} in all, {errors} errors",
            begun.elapsed().as_secs_f64(),
            now.0
        );
        print::progress(&line);
    }
}
