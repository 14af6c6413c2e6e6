//! Commands about the metadata: brokers, topics, partitions, configs and features.

use std::fmt::Display;
use std::io::IsTerminal;

use clap::Subcommand;
use serde::Serialize;
use yakt::client::Client;
use yakt::env::TokioEnv;
use yakt::metadata::BrokerId;

use super::{Failure, counted, print, remote, table};

pub(super) mod brokers;
pub(super) mod configs;
mod elect;
pub(super) mod features;
mod folders;
pub(super) mod kafka;
pub(super) mod migration;
pub(super) mod moves;
pub(super) mod partitions;
pub(super) mod topics;
mod users;
pub(super) mod watch;

/// The arguments of a command with subcommands.
#[derive(clap::Args)]
pub(super) struct Args<C: Subcommand> {
    #[command(flatten)]
    pub(super) common: Common,
    #[command(subcommand)]
    pub(super) command: C,
}

/// The options of every command about the metadata.
#[derive(clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(super) struct Common {
    /// Print JSON instead of a table
    #[arg(long, global = true)]
    pub(super) json: bool,
    /// Read the node's own copy, which works without a leader, but may be out of date
    #[arg(long, global = true)]
    stale: bool,
    /// Only check a change, and do not make it
    #[arg(long, global = true)]
    pub(super) dry_run: bool,
    /// Do not ask for a confirmation on a terminal
    #[arg(short, long, global = true)]
    yes: bool,
    #[command(flatten)]
    remote: remote::Flags,
}

impl Common {
    pub(super) async fn client(&self) -> Result<Client<TokioEnv>, Failure> {
        let mut remote = self.remote.open()?;
        if self.dry_run {
            // During an upgrade, the next node may run a release that would make the change.
            remote.addrs = vec![remote.first_node().await.1.to_owned()];
        }
        let client = remote.client();
        let client = if self.stale { client.with_stale_reads() } else { client };
        if self.dry_run { super::dry(client).await } else { Ok(client) }
    }

    /// Whether a change needs a confirmation. A script is never asked.
    fn asks(&self) -> bool {
        !self.yes
            && !self.dry_run
            && std::io::stdin().is_terminal()
            && std::io::stderr().is_terminal()
    }

    fn confirm(&self, question: impl Display) -> Result<(), Failure> {
        if self.asks() { print::confirm(question) } else { Ok(()) }
    }

    /// Prints a list as a table with these columns, or as JSON.
    pub(super) fn print_list<T: Serialize, const N: usize>(
        &self,
        columns: [&str; N],
        list: &[T],
        row: impl Fn(&T) -> [String; N],
    ) -> Result<(), Failure> {
        if self.json {
            return print::result(serde_json::to_string_pretty(list)?);
        }
        print::result(table::table(columns, list.iter().map(row)))
    }

    /// Prints the record of a change, or a sentence about it.
    pub(super) fn print_change(
        &self,
        record: &impl Serialize,
        sentence: impl Display,
    ) -> Result<(), Failure> {
        let note = if self.dry_run { " (dry run: nothing was changed)" } else { "" };
        self.print_answer(record, format_args!("{sentence}{note}"))
    }

    /// Prints `record` as JSON, or `sentence`.
    pub(super) fn print_answer(
        &self,
        record: &impl Serialize,
        sentence: impl Display,
    ) -> Result<(), Failure> {
        if self.json {
            return print::result(serde_json::to_string_pretty(record)?);
        }
        print::result(sentence)
    }
}

/// `1,2,3`, or `-` for an empty list.
pub(super) fn ids(brokers: &[BrokerId]) -> String {
    if brokers.is_empty() {
        return "-".to_owned();
    }
    brokers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}
