//! The program `yakt`: the general commands, extended for the metadata, and these further ones.
//!
//! | command | does |
//! |---|---|
//! | `yakt bench` | puts load on a cluster and measures it |
//! | `yakt brokers`, `topics`, `partitions` | shows and changes brokers and topics |
//! | `yakt rebalance` | evens out replicas and leaders |
//! | `yakt jobs` | shows and steers the moves that the leader carries out |
//! | `yakt heal` | lets the leader start jobs by itself |
//! | `yakt configs`, `features`, `guard-rails` | shows and changes settings |
//! | `yakt kafka` | shows Kafka mode, turns it on, and prints a broker's settings |
//! | `yakt history` | shows who changed what |
//! | `yakt watch` | prints every change of the metadata |

#![expect(clippy::disallowed_methods, reason = "the command line is never simulated")]

use std::process::ExitCode;

use tokio::runtime::Builder;
use yakt_cli::command::{self, Commands, Parsed};
use yakt_cli::common::Args;
use yakt_cli::{Failure, Service, help};
use yakt_metadata::State;

mod bench;
mod cert;
mod demo;
mod folder;
mod health;
mod kafka;
mod metadata;
mod node;
mod recovery;
mod report;
mod up;

/// Phrases in the help of the general commands, and their replacements in `yakt`.
const WORDING: [(&str, &str); 7] = [
    ("nodes and clients", "nodes, brokers and clients"),
    ("The role: read, write or admin", "read, write, admin, or broker:ID for one broker"),
    (
        "Its role: read, write or admin",
        "read, write or admin. Without a role, the certificate works only for Kafka",
    ),
    ("state in memory, such as 512M or 2GiB:", "metadata in memory, such as 512M or 2GiB:"),
    ("a backup or a stopped node", "a backup, a stopped node, or a log directory of Kafka"),
    ("Check the nodes of a cluster", "Check the nodes, the brokers and the partitions"),
    (
        "and all nodes are ready and report no problem.",
        "all nodes are ready and report no problem, all brokers are active, and all partitions \
         have a leader and their replicas in sync. Kafka mode must have no problem either, such \
         as a harmful config.",
    ),
];

pub(crate) fn main() -> ExitCode {
    let all = command::define::<Yakt>(
        env!("CARGO_PKG_VERSION"),
        "The metadata quorum of a Kafka cluster",
    );
    let parsed = Parsed::with(help::reword(all, &WORDING));
    let runtime = match parsed.matches.subcommand_name() {
        Some("bench") => Builder::new_multi_thread(),
        _ => command::one_thread(),
    };
    command::finish(runtime, parsed.run::<Yakt>(command::Own::default()))
}

struct Yakt;

// A comment on a variant would hide the longer help of its arguments.
#[derive(clap::Subcommand)]
enum Command {
    Bench(bench::Args),
    /// Show, drain and remove brokers, and ask whether they can stop
    Brokers(Args<metadata::brokers::Command>),
    /// Show, create and delete topics
    Topics(Args<metadata::topics::Command>),
    /// List and move partitions, and elect their leaders
    Partitions(Args<metadata::partitions::Command>),
    /// Show and choose the rule for elections after brokers have crashed
    Elections(Args<metadata::election_rule::Command>),
    Rebalance(metadata::moves::Args),
    /// Show and steer drains, rebalances and changes of replication factors
    Jobs(Args<metadata::jobs::Command>),
    Heal(metadata::heal::Args),
    /// Show and change configs of topics and brokers
    Configs(Args<metadata::configs::Command>),
    /// Show and set the levels of features
    Features(Args<metadata::features::Command>),
    /// Limit the replicas and partitions of topics, and protect topics from deletion
    GuardRails(Args<metadata::guard_rails::Command>),
    /// Set up Kafka's brokers, or move a cluster from or to Kafka's controllers
    Kafka(Args<metadata::kafka::Command>),
    History(metadata::history::Args),
    Watch(metadata::watch::Args),
    #[command(hide = true)]
    DemoBroker(demo::Args),
}

impl Service for Yakt {
    type Machine = State;

    fn machine_path() -> &'static str {
        "yakt::State"
    }
}

impl Commands for Yakt {
    type Up = up::Flags;
    type Cert = cert::Command;
    type Further = Command;

    async fn run_further(command: Command) -> Result<(), Failure> {
        match command {
            Command::Bench(args) => bench::run(args).await,
            Command::Brokers(args) => metadata::brokers::run(args).await,
            Command::Topics(args) => metadata::topics::run(args).await,
            Command::Partitions(args) => metadata::partitions::run(args).await,
            Command::Elections(args) => metadata::election_rule::run(args).await,
            Command::Configs(args) => metadata::configs::run(args).await,
            Command::Features(args) => metadata::features::run(args).await,
            Command::GuardRails(args) => metadata::guard_rails::run(args).await,
            Command::Kafka(args) => metadata::kafka::run(args).await,
            Command::History(args) => metadata::history::run(args).await,
            Command::Watch(args) => metadata::watch::run(args).await,
            Command::Jobs(args) => metadata::jobs::run(args).await,
            Command::Heal(args) => metadata::heal::run(args).await,
            Command::Rebalance(args) => metadata::moves::rebalance(args).await,
            Command::DemoBroker(args) => demo::run(args).await,
        }
    }
}

/// `1 topic` or `2 topics`.
fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn whole_help(command: &mut clap::Command) -> String {
        command.render_long_help().to_string()
            + &command.get_subcommands_mut().map(whole_help).collect::<String>()
    }

    #[test]
    fn every_replaced_phrase_is_in_the_help() {
        let help = whole_help(&mut command::define::<Yakt>("", ""));
        for (phrase, _) in WORDING {
            assert!(help.contains(phrase), "{phrase}");
        }
    }
}
