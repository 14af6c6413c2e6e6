//! Commands about the metadata: brokers, topics, partitions, configs and features.

use std::fmt::Display;

use clap::Subcommand;
use serde::Serialize;
use yakt::client::Client;
use yakt::env::TokioEnv;
use yakt::metadata::BrokerId;

use super::{Failure, addr, print, table};

pub(super) mod brokers;
pub(super) mod configs;
pub(super) mod features;
pub(super) mod kafka;
pub(super) mod partitions;
pub(super) mod topics;
pub(super) mod watch;

/// The arguments of a command with subcommands.
#[derive(clap::Args)]
pub(super) struct Args<C: Subcommand> {
    #[command(flatten)]
    common: Common,
    #[command(subcommand)]
    command: C,
}

/// The options of every command about the metadata.
#[derive(clap::Args)]
struct Common {
    /// The HTTP address of a node, or several addresses, separated by commas. If a node does not
    /// answer, the next one is asked
    #[arg(
        long,
        value_name = "HOST:PORT",
        default_value = "127.0.0.1:5011",
        value_delimiter = ',',
        value_parser = addr::http,
        global = true
    )]
    addr: Vec<String>,
    /// Print JSON instead of a table
    #[arg(long, global = true)]
    json: bool,
}

impl Common {
    fn client(&self) -> Client<TokioEnv> {
        Client::new(TokioEnv, self.addr.clone())
    }

    /// Prints a list as a table with these columns, or as JSON.
    fn print_list<T: Serialize, const N: usize>(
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
    fn print_change(&self, record: &impl Serialize, sentence: impl Display) -> Result<(), Failure> {
        if self.json {
            return print::result(serde_json::to_string_pretty(record)?);
        }
        print::result(sentence)
    }
}

/// `1,2,3`, or `-` for an empty list.
fn ids(brokers: &[BrokerId]) -> String {
    if brokers.is_empty() {
        return "-".to_owned();
    }
    brokers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}
