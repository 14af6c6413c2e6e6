//! `yakt elections`.

use clap::{Subcommand, ValueEnum};
use serde_json::json;
use yakt_controller::api::ElectionRule;
use yakt_controller::client::Client;

use super::{Args, Failure};

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Show the rule
    Show,
    /// Choose the rule
    Set {
        /// What happens after all in-sync replicas of a partition have crashed
        #[arg(long, ignore_case = true)]
        rule: Rule,
    },
}

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Rule {
    /// The partition waits until their logs are compared
    Safe,
    /// Its last leader may return without a comparison. This can lose messages
    Kafka,
}

fn describe(rule: ElectionRule, verb: &str) -> String {
    let effect = match rule {
        ElectionRule::Safe => "a partition waits until the logs of its last full ISR are compared",
        ElectionRule::Kafka => {
            "the last leader of a partition may return without a comparison of logs"
        }
    };
    format!("the rule {verb} {}: after crashes, {effect}", rule.as_str())
}

pub(crate) async fn run(Args { common, command }: Args<Command>) -> Result<(), Failure> {
    let client = Client::of(common.open().await?);
    let rule = match command {
        Command::Show => {
            let rule =
                client.health().await?.election_rule.ok_or("only Kafka mode has this rule")?;
            return common.print_answer(&json!({ "rule": rule }), describe(rule, "is"));
        }
        Command::Set { rule: Rule::Safe } => ElectionRule::Safe,
        Command::Set { rule: Rule::Kafka } => {
            common.confirm_loss(
                "With Kafka's rule, a power loss can cost acknowledged messages. Choose it?",
            )?;
            ElectionRule::Kafka
        }
    };
    client.alter_election_rule(rule).await?;
    let verb = if common.dry_run { "would be" } else { "is" };
    common.print_change(&json!({ "rule": rule }), describe(rule, verb))
}
