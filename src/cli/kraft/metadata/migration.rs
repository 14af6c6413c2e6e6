//! `yakt kafka takeover`, `handback`, `thaw` and `retire`, and their part of `status`.
//!
//! A command only begins its step, and then watches. The nodes complete a switch without it.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Subcommand;
use serde_json::json;

use super::{Common, Failure, ids, jobs, print, table};
use crate::cli::exit::Reported;
use crate::cli::remote::needs_newer_node;
use crate::env::TokioEnv;
use crate::kraft::api::{ForeignController, KafkaMigration, MigrationPhase};
use crate::kraft::client::{Client, ClientError};
use crate::kraft::metadata::BrokerId;

/// Pause between two looks at a switch.
const INTERVAL: Duration = Duration::from_millis(100);

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Check a shadow, and take the lead from Kafka's controllers
    Takeover(Wait),
    /// Return the lead to Kafka's controllers, and become their shadow
    Handback {
        /// The new voters [default: the former ones, and all other controllers that observe]
        #[arg(long, value_name = "ID,…", value_delimiter = ',', value_parser = id)]
        controllers: Vec<BrokerId>,
        #[command(flatten)]
        wait: Wait,
    },
    /// Lift the freeze of an export that was never used
    Thaw(Wait),
    /// Stop using old controllers as signposts
    Retire {
        /// Their ids
        #[arg(required = true, value_name = "ID,…", value_delimiter = ',', value_parser = id)]
        controllers: Vec<BrokerId>,
        #[command(flatten)]
        wait: Wait,
    },
}

#[derive(clap::Args)]
pub(crate) struct Wait {
    /// Seconds to wait for the outcome. The nodes go on afterwards
    #[arg(long, value_name = "SECONDS", default_value_t = 120)]
    timeout: u32,
}

fn id(text: &str) -> Result<BrokerId, &'static str> {
    let id = text.trim().parse::<u32>().ok().and_then(|id| id.try_into().ok());
    id.ok_or("expected the node.id of a controller")
}

const fn is_unanswered(error: &ClientError) -> bool {
    matches!(error, ClientError::NoAnswer(_) | ClientError::Unknown(_))
}

impl Command {
    fn deadline(&self) -> Instant {
        let (Self::Takeover(wait)
        | Self::Handback { wait, .. }
        | Self::Thaw(wait)
        | Self::Retire { wait, .. }) = self;
        Instant::now() + Duration::from_secs(wait.timeout.into())
    }

    /// Sends the request until a leader has judged it.
    async fn send(
        &self,
        common: &Common,
        client: &Client<TokioEnv>,
        deadline: Instant,
    ) -> Result<KafkaMigration, Failure> {
        loop {
            let answer = match self {
                Self::Takeover(_) => client.take_over_kafka().await,
                Self::Handback { controllers, .. } => client.hand_back_kafka(controllers).await,
                Self::Thaw(_) => client.thaw_kafka().await,
                Self::Retire { controllers, .. } => client.retire_signposts(controllers).await,
            };
            match answer {
                Ok(now) => return Ok(now),
                Err(error) if is_unanswered(&error) && Instant::now() < deadline => {}
                Err(error) if is_unanswered(&error) => {
                    return Err(format!("{error}; see `yakt kafka status`").into());
                }
                Err(ClientError::Refused { code, detail, .. }) if code == "harms_kafka" => {
                    let all: Vec<_> = detail.lines().collect();
                    let text =
                        format!("Nothing was changed. Repair these first:\n- {}", all.join("\n- "));
                    common.print_answer(&json!({ "obstacles": all }), text)?;
                    return Err(Reported(ExitCode::FAILURE).into());
                }
                Err(error) => return Err(needs_newer_node(error, "this address")),
            }
        }
    }

    /// `None` if the step is under way, or done.
    fn question(&self, now: &KafkaMigration) -> Option<&'static str> {
        Some(match (self, now.phase) {
            (Self::Takeover(_), MigrationPhase::Shadow) => {
                "Take the lead from Kafka's controllers?"
            }
            (Self::Takeover(_), _) if now.muted => {
                "This cluster was restored. If Kafka's controllers have led since its state, their \
                 changes will be lost. Confirm that they have not?"
            }
            (Self::Handback { .. }, MigrationPhase::Leading) => {
                "Return the lead to Kafka's controllers?"
            }
            (Self::Thaw(_), MigrationPhase::Frozen) => {
                "A controller that has run on the export, or runs on it later, can make every \
                 broker exit. Is the export unused and deleted?"
            }
            (Self::Retire { .. }, _) => {
                "A broker whose file names only retired controllers is fenced when YAKt's leader \
                 changes. Retire them?"
            }
            _ => return None,
        })
    }

    /// Whether the step that has begun is complete.
    fn is_done(&self, now: &KafkaMigration) -> Result<bool, String> {
        use MigrationPhase::{Leading, Returning, Sealing, Shadow, Standing};
        match (self, now.phase) {
            (Self::Thaw(_) | Self::Retire { .. }, _) | (Self::Takeover(_), Leading) => Ok(true),
            (Self::Takeover(_), Standing | Sealing) | (Self::Handback { .. }, Returning) => {
                Ok(false)
            }
            (Self::Takeover(_), Shadow) => Err(format!(
                "the takeover fell back, and YAKt is a shadow again: {}",
                print::line(now.setback.as_deref().unwrap_or("see the log of its leader"))
            )),
            // Only a leader of Kafka tells a shadow its lag.
            (Self::Handback { .. }, Shadow) => Ok(now.lag.is_some()),
            (_, phase) => {
                Err(format!("another command has moved the cluster to the phase {phase}"))
            }
        }
    }
}

pub(super) async fn run(common: &Common, command: Command) -> Result<(), Failure> {
    // The given node may die during the switch.
    let mut remote = common.remote.open()?;
    let members = remote.client().cluster().await?.nodes;
    if members.iter().filter(|it| it.voter).count() < 3 && matches!(command, Command::Takeover(_)) {
        print::notice("YAKt has fewer than three nodes, so it tolerates no failure.\n");
    }
    remote.addrs.extend(members.into_iter().map(|it| it.http));
    let client = remote.client();
    if matches!(command, Command::Handback { .. }) {
        jobs::warn_of_ending_cordons(
            &jobs::all(&client.clone().with_stale_reads()).await?.cordoned_brokers,
        );
    }
    let is_thaw = matches!(command, Command::Thaw(_));
    if common.dry_run || common.asks() || (is_thaw && !common.yes) {
        let now =
            command.send(common, &client.clone().validating_only(), command.deadline()).await?;
        match command.question(&now) {
            _ if common.dry_run => {
                return common
                    .print_change(&now, format_args!("{}\nall checks passed", summary(&now)));
            }
            Some(question) if common.asks() => common.confirm(question)?,
            // No check sees a stopped controller, so even a script must confirm a thaw.
            Some(question) => return Err(format!("{question} Confirm that with --yes.").into()),
            None => {}
        }
    }
    let deadline = command.deadline();
    let mut now = command.send(common, &client, deadline).await?;
    while !command.is_done(&now)? {
        if Instant::now() >= deadline {
            let last = summary(&now);
            return Err(format!("the outcome is unknown, and the nodes go on; repeat the command to wait for them\n{last}").into());
        }
        tokio::time::sleep(INTERVAL).await;
        match client.kafka_status().await {
            Ok(status) => now = status.migration.unwrap_or(now),
            Err(error) if is_unanswered(&error) => {}
            Err(error) => return Err(error.into()),
        }
    }
    if let Command::Retire { controllers, .. } = &command {
        let text =
            format!("YAKt uses no signpost among {}.\n{}", ids(controllers), described(&now));
        return common.print_change(&now, text);
    }
    let hint = if now.controllers.iter().any(ForeignController::is_needed) {
        "\nKeep the old controllers running as signposts; `yakt kafka status` says how to retire them."
    } else {
        ""
    };
    common.print_change(&now, summary(&now) + hint)
}

/// The phase in one line, with the lag of a shadow.
pub(in crate::cli) fn summary(now: &KafkaMigration) -> String {
    let meaning = match now.phase {
        MigrationPhase::Leading if now.muted => {
            "restored; confirm with `yakt kafka takeover`".into()
        }
        MigrationPhase::Leading => "YAKt controls the cluster".into(),
        MigrationPhase::Shadow => {
            let lag = now.lag.map_or_else(|| "unknown".to_owned(), |it| it.to_string());
            let current = now.behind_ms.map(|ms| format!(", last current {ms} ms ago"));
            format!(
                "Kafka's controllers lead; offset {}, lag {lag}{}",
                now.end_offset,
                current.unwrap_or_default()
            )
        }
        MigrationPhase::Frozen => {
            "exported; `yakt kafka thaw` lifts the freeze of an unused export".into()
        }
        MigrationPhase::Returning => "a handback is under way".into(),
        _ => "a takeover is under way".into(),
    };
    format!("{}: {meaning}", now.phase)
}

/// The lines of `yakt kafka status`.
pub(super) fn described(now: &KafkaMigration) -> String {
    let mut lines = vec![format!("phase {}", summary(now))];
    lines.extend(now.trouble.iter().map(|it| format!("trouble: {}", print::line(it))));
    lines.extend(
        now.setback.iter().map(|it| format!("the last takeover fell back: {}", print::line(it))),
    );
    match now.phase {
        _ if now.controllers.is_empty() => {}
        MigrationPhase::Leading => lines.extend(signposts(&now.controllers)),
        _ => lines.push(table::table(
            ["controller", "address", "role"],
            now.controllers.iter().map(|it| {
                let role = if now.kafka_leader == Some(it.id) { "leader" } else { "voter" };
                [it.id.to_string(), it.address.clone(), role.to_owned()]
            }),
        )),
    }
    lines.join("\n")
}

fn signposts(all: &[ForeignController]) -> Vec<String> {
    let rows = all.iter().map(|it| {
        let state = it.running.map_or("-", |runs| if runs { "running" } else { "silent" });
        [
            it.id.to_string(),
            it.address.clone(),
            state.to_owned(),
            ids(&it.needed_by),
            ids(&it.assumed_for),
        ]
    });
    let mut lines = vec![table::table(
        ["signpost", "address", "state", "needed by brokers", "assumed for"],
        rows,
    )];
    if all.iter().any(|it| !it.assumed_for.is_empty()) {
        lines.push(
            "A need is assumed where YAKt cannot read a broker's addresses, or does not know them."
                .to_owned(),
        );
    }
    let chosen = |is_needed| {
        Some(
            all.iter().filter(|it| it.is_needed() == is_needed).map(|it| it.id).collect::<Vec<_>>(),
        )
        .filter(|it| !it.is_empty())
        .map(|it| ids(&it))
    };
    lines.extend(chosen(true).map(|ids| format!(
        "Keep the controllers {ids} running: brokers look for a new leader only where their files say.\n\
         To retire these signposts:\n\
         1. In each broker's file, remove controller.quorum.voters, and set process.roles and\n   \
         controller.quorum.bootstrap.servers as `yakt kafka config` prints them. Do not format again.\n\
         2. Restart the brokers, one at a time.\n\
         3. Run `yakt kafka retire {ids}`. If it succeeds, stop them. A handback then needs new ones."
    )));
    lines.extend(chosen(false).map(|ids| format!(
        "No broker needs the controllers {ids}. Keep them for a handback, or run `yakt kafka retire {ids}` and stop them."
    )));
    lines
}
