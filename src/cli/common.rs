//! The options of the commands that show and change records, such as tokens.

use std::fmt::Display;
use std::io::IsTerminal;

use clap::Subcommand;
use serde::Serialize;
use yakt_cluster::remote::Remote;

use super::{Failure, print, remote, table};

/// The arguments of a command with subcommands.
#[derive(clap::Args)]
pub struct Args<C: Subcommand> {
    #[command(flatten)]
    pub common: Common,
    #[command(subcommand)]
    pub command: C,
}

/// The options of every such command.
#[derive(clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct Common {
    /// Print JSON instead of a table
    #[arg(long, global = true)]
    pub json: bool,
    /// Read the node's own copy, which works without a leader, but may be out of date
    #[arg(long, global = true)]
    pub stale: bool,
    /// Only check a change, and do not make it
    #[arg(long, global = true)]
    pub dry_run: bool,
    /// Confirm without a question; a script needs this for a step that can lose messages
    #[arg(short, long, global = true)]
    pub yes: bool,
    #[command(flatten)]
    pub remote: remote::Flags,
}

impl Common {
    pub async fn open(&self) -> Result<Remote<()>, Failure> {
        let client = self.remote.open()?.verified().await?.any_node();
        let client = if self.stale { client.with_stale_reads() } else { client };
        Ok(if self.dry_run { client.validating_only() } else { client })
    }

    /// Whether a change needs a question. A script is never asked.
    pub fn asks(&self) -> bool {
        !self.yes
            && !self.dry_run
            && std::io::stdin().is_terminal()
            && std::io::stderr().is_terminal()
    }

    pub fn confirm(&self, question: impl Display) -> Result<(), Failure> {
        if self.asks() { print::confirm(question) } else { Ok(()) }
    }

    /// Like [`confirm`](Self::confirm), for a step that can lose messages. A script needs `--yes`.
    pub fn confirm_loss(&self, question: impl Display) -> Result<(), Failure> {
        if self.yes || self.dry_run || self.asks() {
            return self.confirm(question);
        }
        Err(format!("{question} Nothing was changed. Without a terminal, confirm it with --yes.")
            .into())
    }

    /// Prints a list as a table with these columns, or as JSON.
    pub fn print_list<T: Serialize, const N: usize>(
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
    pub fn print_change(
        &self,
        record: &impl Serialize,
        sentence: impl Display,
    ) -> Result<(), Failure> {
        let note = if self.dry_run { " (dry run: nothing was changed)" } else { "" };
        self.print_answer(record, format_args!("{sentence}{note}"))
    }

    /// Prints `record` as JSON, or `sentence`.
    pub fn print_answer(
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
