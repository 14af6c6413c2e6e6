//! `yakt kafka takeover`, `handback`, `thaw` and `retire`, and their part of `status`.
//!
//! A command only begins its step, and then watches. The nodes complete a switch without it.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Subcommand;
use serde_json::json;

pub(crate) use self::status::{described, summary};
use yakt_cli::exit::Reported;
use yakt_cluster::env::TokioEnv;
use yakt_controller::api::{ForeignController, KafkaMigration, MigrationPhase};
use yakt_controller::client::{Client, ClientError};
use yakt_controller::service::preflight::WARNING_MARK;
use yakt_metadata::BrokerId;

use super::{Common, Failure, ids, jobs, print};

mod status;

/// Pause between two looks at a switch.
const INTERVAL: Duration = Duration::from_millis(100);

/// A trouble is printed after this time. Kafka's own election takes up to 4 s.
const USUAL_SWITCH: Duration = Duration::from_secs(8);

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Check a shadow, and take the lead from Kafka's controllers
    Takeover {
        #[command(flatten)]
        stopped: Stopped,
        #[command(flatten)]
        wait: Wait,
    },
    /// Return the lead to Kafka's controllers, and become their shadow
    Handback {
        /// The new voters [default: the former ones, and all other controllers that observe]
        #[arg(long, value_name = "ID,…", value_delimiter = ',', value_parser = id)]
        controllers: Vec<BrokerId>,
        #[command(flatten)]
        stopped: Stopped,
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

#[derive(clap::Args)]
pub(crate) struct Stopped {
    /// Confirm that the processes of these silent controllers or brokers have ended; --yes does not
    #[arg(long, value_name = "ID,…", value_delimiter = ',', value_parser = id)]
    stopped: Vec<BrokerId>,
}

/// Prints each warning and each trouble once.
#[derive(Default)]
struct Notices(BTreeSet<String>);

impl Notices {
    fn show<'a>(&mut self, label: &str, texts: impl IntoIterator<Item = &'a String>) {
        for text in texts.into_iter().filter(|text| self.0.insert((*text).clone())) {
            print::notice(format_args!("{label}: {}\n", print::line(text)));
        }
    }
}

pub(super) fn id(text: &str) -> Result<BrokerId, &'static str> {
    let id = text.trim().parse::<u32>().ok().and_then(|id| id.try_into().ok());
    id.ok_or("expected the node.id of a controller or a broker")
}

const fn is_unanswered(error: &ClientError) -> bool {
    matches!(error, ClientError::NoAnswer(_) | ClientError::Unknown(_))
}

impl Command {
    fn deadline(&self) -> Instant {
        let (Self::Takeover { wait, .. }
        | Self::Handback { wait, .. }
        | Self::Thaw(wait)
        | Self::Retire { wait, .. }) = self;
        Instant::now() + Duration::from_secs(wait.timeout.into())
    }

    fn stopped(&self) -> &[BrokerId] {
        match self {
            Self::Takeover { stopped, .. } | Self::Handback { stopped, .. } => &stopped.stopped,
            Self::Thaw(_) | Self::Retire { .. } => &[],
        }
    }

    /// Sends the confirmation of `--stopped`, if there is one.
    async fn confirm_stopped(&self, client: &Client<TokioEnv>) -> Result<(), ClientError> {
        if self.stopped().is_empty() {
            return Ok(());
        }
        client.confirm_stopped(self.stopped()).await.map(drop)
    }

    async fn request(&self, client: &Client<TokioEnv>) -> Result<KafkaMigration, ClientError> {
        self.confirm_stopped(client).await?;
        match self {
            Self::Takeover { .. } => client.take_over_kafka().await,
            Self::Handback { controllers, .. } => client.hand_back_kafka(controllers).await,
            Self::Thaw(_) => client.thaw_kafka().await,
            Self::Retire { controllers, .. } => client.retire_signposts(controllers).await,
        }
    }

    /// Watches the step that has begun, until it is complete.
    async fn watch(
        &self,
        client: &Client<TokioEnv>,
        mut now: KafkaMigration,
        deadline: Instant,
    ) -> Result<KafkaMigration, Failure> {
        let (mut troubles, begun) = (Notices::default(), Instant::now());
        loop {
            // The nodes know only from now on for which processes they wait.
            if now.phase == MigrationPhase::Leading {
                match self.confirm_stopped(client).await {
                    Err(error) if !is_unanswered(&error) => return Err(error.into()),
                    _ => {}
                }
            }
            if self.is_done(&now)? {
                return Ok(now);
            }
            if Instant::now() >= deadline {
                let last = described(&now);
                return Err(format!("the outcome is unknown, and the nodes go on; repeat the command to wait for them\n{last}").into());
            }
            if begun.elapsed() >= USUAL_SWITCH {
                troubles.show("trouble", &now.trouble);
            }
            tokio::time::sleep(INTERVAL).await;
            match client.kafka_status().await {
                Ok(status) => now = status.migration.unwrap_or(now),
                Err(error) if is_unanswered(&error) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Sends the request until a leader has judged it. A trial only runs the checks.
    async fn send(
        &self,
        common: &Common,
        client: &Client<TokioEnv>,
        is_trial: bool,
        deadline: Instant,
    ) -> Result<KafkaMigration, Failure> {
        let client = &if is_trial { client.clone().validating_only() } else { client.clone() };
        loop {
            match self.request(client).await {
                Ok(now) => return Ok(now),
                Err(error) if is_unanswered(&error) && Instant::now() < deadline => {}
                Err(error) if is_unanswered(&error) => {
                    return Err(format!("{error}; see `yakt kafka status`").into());
                }
                Err(ClientError::Refused { code, detail, .. }) if code == "harms_kafka" => {
                    // A trial stores no confirmation, so the leader still asks for it.
                    let is_confirmed = |line: &str| {
                        is_trial
                            && self
                                .stopped()
                                .iter()
                                .any(|id| line.ends_with(&format!("--stopped {id}")))
                    };
                    let (marked, all): (Vec<_>, Vec<_>) = detail
                        .lines()
                        .filter(|line| !is_confirmed(line))
                        .partition(|line| line.starts_with(WARNING_MARK));
                    if all.is_empty()
                        && let Some(mut now) = client.kafka_status().await?.migration
                    {
                        let texts = marked.iter().filter_map(|it| it.strip_prefix(WARNING_MARK));
                        now.warnings = texts.map(str::to_owned).collect();
                        return Ok(now);
                    }
                    let text =
                        format!("Nothing was changed. Repair these first:\n- {}", all.join("\n- "));
                    common.print_answer(&json!({ "obstacles": all }), text)?;
                    return Err(Reported(ExitCode::FAILURE).into());
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// `None` if the step is under way, or done.
    fn question(&self, now: &KafkaMigration) -> Option<&'static str> {
        Some(match (self, now.phase) {
            (Self::Takeover { .. }, MigrationPhase::Shadow) => {
                "Take the lead from Kafka's controllers?"
            }
            (Self::Takeover { .. }, _) if now.muted => {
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
            (Self::Thaw(_) | Self::Retire { .. }, _) => Ok(true),
            (Self::Takeover { .. }, Leading) => match &now.trouble {
                Some(trouble) => Err(format!("YAKt leads, but {}", print::line(trouble))),
                None => Ok(now.absent_brokers.is_empty() && now.unproven_controllers.is_empty()),
            },
            (Self::Takeover { .. }, Returning) if now.setback.is_some() => Ok(false),
            (Self::Takeover { .. }, Standing | Sealing) | (Self::Handback { .. }, Returning) => {
                Ok(false)
            }
            (Self::Takeover { .. }, Shadow) => Err(format!(
                "the takeover fell back, and YAKt is a shadow again: {}",
                print::line(now.setback.as_deref().unwrap_or("see the log of its leader"))
            )),
            // Only a leader of Kafka tells a shadow its lag.
            (Self::Handback { .. }, Shadow) => Ok(now.lag.is_some() && now.trouble.is_none()),
            (_, phase) => {
                Err(format!("another command has moved the cluster to the phase {phase}"))
            }
        }
    }
}

pub(super) async fn run(common: &Common, command: Command) -> Result<(), Failure> {
    // The given node may die during the switch.
    let mut remote = common.remote.open()?;
    let members = Client::of(remote.any_node()).cluster().await?.nodes;
    if members.iter().filter(|it| it.voter).count() < 3
        && matches!(command, Command::Takeover { .. })
    {
        print::notice("YAKt has fewer than three nodes, so it tolerates no failure.\n");
    }
    remote.add_members(&members);
    let client = Client::of(remote.any_node());
    if matches!(command, Command::Handback { .. }) {
        jobs::warn_of_ending_cordons(
            &client.clone().with_stale_reads().jobs().await?.cordoned_brokers,
        );
    }
    let mut warnings = Notices::default();
    // A takeover can lose messages, and no check of a thaw sees a stopped controller.
    let is_risky = matches!(command, Command::Thaw(_) | Command::Takeover { .. });
    let needs_consent = common.asks() || (is_risky && !common.yes);
    // The nodes store a confirmation before they check the step, and nothing undoes it.
    if common.dry_run || needs_consent || !command.stopped().is_empty() {
        let now = command.send(common, &client, true, command.deadline()).await?;
        warnings.show("warning", &now.warnings);
        match command.question(&now) {
            _ if common.dry_run => {
                return common
                    .print_change(&now, format_args!("{}\nall checks passed", summary(&now)));
            }
            Some(question) if needs_consent => common.confirm_loss(question)?,
            _ => {}
        }
    }
    let deadline = command.deadline();
    let now = command.send(common, &client, false, deadline).await?;
    warnings.show("warning", &now.warnings);
    let now = command.watch(&client, now, deadline).await?;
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
