//! `yakt brokers can-stop`.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

use yakt_cli::config::{ConfigError, parse_duration};
use yakt_cli::exit::Reported;
use yakt_cluster::env::TokioEnv;
use yakt_controller::api::{StopAnswer, StopQuestion};
use yakt_controller::client::Client;
use yakt_metadata::{BrokerId, BrokerRef, EndangeredPartition, StopEffect, named};

use super::{Common, Failure, counted, ids, print, table};

/// Check that no partition goes offline or refuses writes if brokers stop.
///
/// The exit code is 0 if the brokers can stop. Otherwise it is 1. A yes waits for a new heartbeat of
/// every other broker, so that it relies on none that has just died.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The ids of the brokers that would be down at the same time
    #[arg(value_name = "BROKER", value_delimiter = ',', required = true)]
    pub(super) brokers: Vec<BrokerRef>,
    /// Wait for a yes for this long, such as 10m
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    wait: Option<Duration>,
    /// Accept the partitions that also fail with all replicas in sync, such as those with one replica
    #[arg(long)]
    accept_unavoidable: bool,
}

pub(super) async fn run(
    common: &Common,
    client: &Client<TokioEnv>,
    brokers: Vec<BrokerId>,
    Args { wait, accept_unavoidable, .. }: Args,
) -> Result<(), Failure> {
    if common.stale {
        let reason = "can-stop needs the leader's current data; leave out --stale";
        return Err(ConfigError::Usage(reason.to_owned()).into());
    }
    let mut question = StopQuestion::new(brokers);
    question.accept_unavoidable = accept_unavoidable;
    let mut shown = String::new();
    let waiting = |it: &StopAnswer| {
        let line = if has_other_obstacle(&question, it) {
            format!("waiting: {}", print::line(&it.warnings.join("; ")))
        } else {
            format!("waiting for {}: {}", awaited(it), harm(it))
        };
        if line != shown {
            print::progress(&line);
            shown = line;
        }
    };
    let answer = client.wait_until_can_stop(&question, wait.unwrap_or_default(), waiting).await;
    print::progress("");
    let answer = answer?;
    for warning in &answer.warnings {
        print::notice(format_args!("warning: {}\n", print::line(warning)));
    }
    common.print_answer(&answer, report(&question, &answer))?;
    if answer.can_stop { Ok(()) } else { Err(Reported(ExitCode::FAILURE).into()) }
}

/// The brokers that the listed partitions lack.
fn awaited(answer: &StopAnswer) -> String {
    let avoidable = answer.partitions.iter().filter(|it| !it.unavoidable);
    let behind = avoidable.flat_map(|it| it.replicas.iter().filter(|id| !it.isr.contains(id)));
    let all: BTreeSet<_> = behind.chain(&answer.silent_brokers).copied().collect();
    if all.is_empty() { "moves".to_owned() } else { named("broker", all) }
}

fn harm(answer: &StopAnswer) -> String {
    let kinds = [(answer.offline, "go offline"), (answer.below_min_isr, "refuse writes")];
    let found = kinds.into_iter().filter(|(count, _)| *count > 0);
    let texts =
        found.map(|(count, effect)| format!("{} would {effect}", counted(count, "partition")));
    texts.collect::<Vec<_>>().join(", and ")
}

/// Whether the answer is no, although the question accepts all harm to partitions.
fn has_other_obstacle(question: &StopQuestion, answer: &StopAnswer) -> bool {
    let accepted = if question.accept_unavoidable { answer.unavoidable } else { 0 };
    !answer.can_stop && answer.offline + answer.below_min_isr == accepted
}

fn report(question: &StopQuestion, answer: &StopAnswer) -> String {
    let subject = named("broker", &question.brokers);
    if has_other_obstacle(question, answer) {
        return format!("{subject} cannot stop: see the warning");
    }
    if answer.partitions.is_empty() {
        return format!("{subject} can stop");
    }
    let columns =
        ["topic", "partition", "would", "replicas", "ISR", "remaining", "minimum", "cause"];
    let mut lines = vec![table::table(columns, answer.partitions.iter().map(row))];
    let more = (answer.offline + answer.below_min_isr).saturating_sub(answer.partitions.len());
    lines.extend((more > 0).then(|| format!("and {more} more")));
    let verdict = if answer.can_stop { "can stop, although" } else { "cannot stop:" };
    lines.push(format!("{subject} {verdict} {}", harm(answer)));
    if answer.unavoidable > 0 && !question.accept_unavoidable {
        lines.push(format!(
            "Waiting cannot help {} with too few replicas on other brokers. Add or move replicas, or \
             give --accept-unavoidable.",
            counted(answer.unavoidable, "partition")
        ));
    }
    lines.join("\n")
}

fn row(it: &EndangeredPartition) -> [String; 8] {
    let effect = match it.effect {
        StopEffect::Offline => "go offline",
        StopEffect::BelowMinIsr => "refuse writes",
    };
    let cause = match (it.unavoidable, it.moving) {
        (true, _) => "too few replicas",
        (false, true) => "a move has not ended",
        (false, false) => "a replica is down or behind",
    };
    [
        it.topic.to_string(),
        it.partition_id.to_string(),
        effect.to_owned(),
        ids(&it.replicas),
        ids(&it.isr),
        ids(&it.remaining),
        it.min_isr.to_string(),
        cause.to_owned(),
    ]
}
