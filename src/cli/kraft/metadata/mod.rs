//! Commands about the metadata: brokers, topics, partitions, configs and features.

use std::fmt::Display;
use std::io::IsTerminal;

use super::counted;
use crate::cli::common::{Args, Common};
use crate::cli::{Failure, print, table};
use crate::env::TokioEnv;
use crate::kraft::client::Client;
use crate::kraft::metadata::BrokerId;

pub(super) mod brokers;
mod can_stop;
pub(super) mod configs;
mod cordons;
mod elect;
pub(super) mod election_rule;
mod eligible;
pub(super) mod features;
mod folders;
pub(super) mod guard_rails;
pub(super) mod heal;
pub(super) mod history;
pub(super) mod jobs;
pub(super) mod kafka;
mod listing;
pub(super) mod migration;
mod moments;
pub(super) mod moves;
pub(super) mod partitions;
mod plan;
mod repair;
pub(super) mod topics;
mod unclean;
mod users;
pub(super) mod watch;

impl Common {
    async fn client(&self) -> Result<Client<TokioEnv>, Failure> {
        Ok(Client::of(self.open().await?))
    }

    /// Whether a change needs a question. A script is never asked.
    fn asks(&self) -> bool {
        !self.yes
            && !self.dry_run
            && std::io::stdin().is_terminal()
            && std::io::stderr().is_terminal()
    }

    fn confirm(&self, question: impl Display) -> Result<(), Failure> {
        if self.asks() { print::confirm(question) } else { Ok(()) }
    }

    /// Like [`confirm`](Self::confirm), for a step that can lose messages. A script needs `--yes`.
    fn confirm_loss(&self, question: impl Display) -> Result<(), Failure> {
        if self.yes || self.dry_run || self.asks() {
            return self.confirm(question);
        }
        Err(format!("{question} Nothing was changed. Without a terminal, confirm it with --yes.")
            .into())
    }
}

/// `1,2,3`, or `-` for an empty list.
pub(super) fn ids(brokers: &[BrokerId]) -> String {
    if brokers.is_empty() {
        return "-".to_owned();
    }
    brokers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}
