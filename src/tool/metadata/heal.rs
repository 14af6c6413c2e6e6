//! `yakt heal`, and `yakt brokers maintenance`.

use std::fmt::Write;

use clap::Subcommand;
use yakt_cli::config::parse_duration;
use yakt_cluster::env::TokioEnv;
use yakt_controller::api::{AlterHealingRequest, HEAL_AFTER_MS, HealingFinding, HealingStatus};
use yakt_controller::client::Client;
use yakt_controller::http::healing::DESCRIBE_HEALING;
use yakt_metadata::BrokerId;

use super::configs::duration;
use super::plan::bytes;
use super::{Common, Failure, counted, ids, jobs, print};

/// Let the leader start jobs by itself, or show what it would do.
///
/// Healing replaces the replicas of a broker that stays down and of a failed directory, relieves a
/// nearly full disk, and spreads partitions over the racks. It is off by default.
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    common: Common,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand)]
enum Command {
    /// Show the settings, and what healing does or would do now. This is the default
    Status,
    /// Turn healing on, or change its settings. Omitted options keep their values
    On(Settings),
    /// Turn healing off, and cancel the jobs that it has started
    Off,
    /// Let healing start the jobs again that operators have cancelled
    Retry,
}

#[derive(clap::Args)]
struct Settings {
    /// Replace the replicas of a broker that has been down for this time [default: 15m]
    #[arg(long, value_name = "DURATION", value_parser = delay)]
    after: Option<u32>,
    /// The bytes per second that each broker may copy, or none [default: 50MB]
    #[arg(long, value_name = "RATE", value_parser = jobs::rate)]
    throttle: Option<u64>,
    /// The largest number of moves in flight in the cluster [default: 10]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    max_moves: Option<u16>,
    /// Hold back while more brokers are down, or auto [default: 1, or fewer than a quarter]
    #[arg(long, value_name = "N", value_parser = limit)]
    max_down: Option<u16>,
}

fn delay(text: &str) -> Result<u32, String> {
    let millis = u32::try_from(parse_duration(text)?.as_millis()).ok();
    millis.filter(|it| HEAL_AFTER_MS.contains(it)).ok_or_else(|| "expected 1s to 7d".to_owned())
}

fn limit(text: &str) -> Result<u16, String> {
    if text.trim().eq_ignore_ascii_case("auto") {
        return Ok(0);
    }
    let count = text.trim().parse().ok().filter(|count| *count > 0);
    count.ok_or_else(|| "expected a number of brokers from 1, or auto".to_owned())
}

pub(crate) async fn run(Args { common, command }: Args) -> Result<(), Failure> {
    let client = Client::of(common.open().await?);
    let mut request = AlterHealingRequest::default();
    match command.unwrap_or(Command::Status) {
        Command::Status => return show(&common, &client.healing().await?),
        Command::On(Settings { after, throttle, max_moves, max_down }) => {
            request.enabled = Some(true);
            request.after_ms = after;
            request.throttle = throttle;
            request.max_moves = max_moves;
            request.max_down = max_down;
            return turn_on(&common, &client, &request).await;
        }
        Command::Off => request.enabled = Some(false),
        Command::Retry => request.retry_cancelled = Some(true),
    }
    let all = client.jobs().await?.jobs;
    client.alter_healing(&request).await?;
    if request.retry_cancelled.is_some() {
        let sentence = "while healing is on, it may start cancelled jobs again";
        return print_status(&common, &client, sentence).await;
    }
    let own = all.iter().filter(|it| it.cause.is_some() && !it.state.has_ended());
    let lines = own.map(|it| format!("{} is cancelled", jobs::title(it)));
    let lines: Vec<_> = lines.chain(["healing is off".to_owned()]).collect();
    print_status(&common, &client, &lines.join("\n")).await
}

/// Prints `sentence`, or the new status as JSON. Only the status makes the node plan.
async fn print_status(
    common: &Common,
    client: &Client<TokioEnv>,
    sentence: &str,
) -> Result<(), Failure> {
    let status = if common.json { Some(client.healing().await?) } else { None };
    common.print_change(&status, sentence)
}

async fn turn_on(
    common: &Common,
    client: &Client<TokioEnv>,
    request: &AlterHealingRequest,
) -> Result<(), Failure> {
    let mut query = "enabled=true".to_owned();
    for (name, value) in
        [("afterMs", request.after_ms), ("maxDown", request.max_down.map(u32::from))]
    {
        value.map_or(Ok(()), |value| write!(query, "&{name}={value}"))?;
    }
    let mut status = client.request(DESCRIBE_HEALING.with_query(query)).await?;
    status.throttle = request.throttle.or(status.throttle).filter(|rate| *rate > 0);
    status.max_moves = request.max_moves.unwrap_or(status.max_moves);
    let due: Vec<_> = status.findings.iter().filter(|it| it.moves > 0).map(line).collect();
    if !due.is_empty() {
        common.confirm(format_args!("{}\nTurn healing on?", due.join("\n")))?;
    }
    client.alter_healing(request).await?;
    status.enabled |= !common.dry_run;
    show(common, &status)?;
    if common.dry_run && !common.json {
        print::result("dry run: nothing was changed")
    } else {
        Ok(())
    }
}

fn line(finding: &HealingFinding) -> String {
    let HealingFinding { reason, detail, moves, .. } = finding;
    let size = format!(", with {} and {}", counted(*moves, "move"), bytes(finding.bytes));
    print::line(&format!("- {reason}: {detail}{}", if *moves > 0 { &size } else { "" }))
}

fn show(common: &Common, status: &HealingStatus) -> Result<(), Failure> {
    let facts = [
        ("healing", Some(if status.enabled { "on" } else { "off" }.to_owned())),
        ("after", duration(status.after_ms.into())),
        ("throttle", Some(jobs::rate_text(status.throttle))),
        ("max moves", Some(status.max_moves.to_string())),
        ("max down", Some(status.max_down.map_or("auto".to_owned(), |it| it.to_string()))),
        ("maintenance", (!status.maintenance.is_empty()).then(|| ids(&status.maintenance))),
        ("holds back", status.hold.clone()),
        (
            "unknown",
            status.unchecked.as_ref().map(|why| format!("some disks, which get no copies ({why})")),
        ),
    ];
    let facts = facts.into_iter().filter_map(|(name, value)| {
        Some(format!("{:13}{}", format!("{name}:"), print::line(&value?)))
    });
    let heading = match (status.findings.is_empty(), status.enabled) {
        (true, _) => "nothing needs healing",
        (false, true) => "harms:",
        (false, false) => "harms, as if healing were on:",
    };
    let lines = facts.chain([heading.to_owned()]).chain(status.findings.iter().map(line));
    common.print_answer(status, lines.collect::<Vec<_>>().join("\n"))
}

pub(super) async fn maintain(
    common: &Common,
    client: &Client<TokioEnv>,
    brokers: Vec<BrokerId>,
    is_over: bool,
) -> Result<(), Failure> {
    let sentence = |id: &BrokerId| {
        if is_over {
            return format!("broker {id} is not in maintenance now");
        }
        format!("healing leaves broker {id} alone until `yakt brokers maintenance {id} --end`")
    };
    let lines: Vec<_> = brokers.iter().map(sentence).collect();
    let mut request = AlterHealingRequest::default();
    *(if is_over { &mut request.end_maintenance } else { &mut request.begin_maintenance }) =
        Some(brokers);
    client.alter_healing(&request).await?;
    print_status(common, client, &lines.join("\n")).await
}
