//! The options of the commands that show and change records, such as tokens.

use std::fmt::Display;

use clap::Subcommand;
use serde::Serialize;

use super::{Failure, print, remote, table};
use crate::remote::Remote;

/// The arguments of a command with subcommands.
#[derive(clap::Args)]
pub(super) struct Args<C: Subcommand> {
    #[command(flatten)]
    pub(super) common: Common,
    #[command(subcommand)]
    pub(super) command: C,
}

/// The options of every such command.
#[derive(clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(super) struct Common {
    /// Print JSON instead of a table
    #[arg(long, global = true)]
    pub(super) json: bool,
    /// Read the node's own copy, which works without a leader, but may be out of date
    #[arg(long, global = true)]
    pub(super) stale: bool,
    /// Only check a change, and do not make it
    #[arg(long, global = true)]
    pub(super) dry_run: bool,
    /// Confirm without a question; a script needs this for a step that can lose messages
    #[arg(short, long, global = true)]
    pub(super) yes: bool,
    #[command(flatten)]
    pub(super) remote: remote::Flags,
}

impl Common {
    pub(super) async fn open(&self) -> Result<Remote<()>, Failure> {
        let client = self.remote.open()?.verified().await?.any_node();
        let client = if self.stale { client.with_stale_reads() } else { client };
        Ok(if self.dry_run { client.validating_only() } else { client })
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
