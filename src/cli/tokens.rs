//! `yakt tokens`.

use std::time::Duration;

use clap::Subcommand;
use yakt_base::access::AccessRole;
use yakt_cluster::env::{Env, TokioEnv};
use yakt_cluster::http::TokenRequest;
use yakt_cluster::node::random_token;

use super::common::Args;
use super::files::conceal_output;
use super::recovery::date;
use super::{Failure, print};
use crate::config::parse_duration;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Create a token, and print its secret. The cluster cannot show the secret again
    Create {
        /// The name under which the token appears in logs
        name: String,
        /// The role: read, write or admin
        #[arg(long)]
        role: AccessRole,
        /// The time after which it expires, such as 90d [default: never]
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        lifetime: Option<Duration>,
    },
    /// List the tokens
    List,
    /// Revoke a token
    Revoke {
        /// The token's name
        name: String,
    },
    /// Let tokens work again that a restore or a recovery has suspended
    Resume {
        /// Their names. Leave out each token that you have revoked since the backup
        #[arg(value_name = "NAME", required = true)]
        names: Vec<String>,
    },
    /// Show the name and the role with which this command signs in
    Whoami,
    /// Print a random secret for --admin-token-file. This needs no cluster
    Random,
}

pub(crate) async fn run(Args { common, command }: Args<Command>) -> Result<(), Failure> {
    if matches!(command, Command::Random | Command::Create { .. }) && !common.dry_run {
        conceal_output()?;
    }
    match command {
        Command::Random => print::result(random_token::<TokioEnv>().expose()),
        Command::Create { name, role, lifetime } => {
            let mut request = TokenRequest::new(&name, role);
            request.lifetime_seconds = lifetime.map(|it| it.as_secs());
            let created = common.open().await?.add_token(&request).await?;
            if common.json || common.dry_run {
                return common.print_change(&created, format_args!("token {name} is created"));
            }
            print::result(created.secret.expose())
        }
        Command::List => {
            let tokens = common.open().await?.tokens().await?;
            let now = TokioEnv.wall_clock().as_micros();
            common.print_list(["name", "role", "state", "created", "expires"], &tokens, |token| {
                let state = match token.expires {
                    _ if token.revoked.is_some() => "revoked",
                    Some(end) if u128::from(end.micros()) <= now => "expired",
                    _ if token.suspended => "suspended",
                    _ => "valid",
                };
                let expires = token.expires.map_or_else(|| "never".to_owned(), date);
                [
                    token.name.clone(),
                    token.role.to_string(),
                    state.to_owned(),
                    date(token.created),
                    expires,
                ]
            })
        }
        Command::Revoke { name } => {
            let token = common.open().await?.revoke_token(&name).await?;
            common.print_change(&token, format_args!("token {name} is revoked"))
        }
        Command::Resume { names } => {
            let client = common.open().await?;
            for name in names {
                let token =
                    client.resume_token(&name).await.map_err(|error| format!("{name}: {error}"))?;
                common.print_change(&token, format_args!("token {name} works again"))?;
            }
            Ok(())
        }
        Command::Whoami => {
            let caller = common.open().await?.caller().await?;
            let note =
                if caller.authenticates { "" } else { "; this node does not check its callers" };
            common
                .print_answer(&caller, format_args!("{}, role {}{note}", caller.name, caller.role))
        }
    }
}
