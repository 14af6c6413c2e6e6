//! `yakt kafka users`.

use std::path::PathBuf;

use clap::Subcommand;
use yakt_cli::config::read_secret;
use yakt_cli::print;
use yakt_cluster::env::TokioEnv;
use yakt_controller::api::AlterScramUserRequest;
use yakt_controller::client::Client;
use yakt_metadata::ScramMechanism;

use super::{Common, Failure};

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List the users
    List,
    /// Set the password of a user. This works before any broker runs
    Set {
        /// The user's name
        name: String,
        /// A file with the password, such as /dev/stdin
        #[arg(long, value_name = "FILE")]
        password_file: PathBuf,
        /// SCRAM-SHA-256 or SCRAM-SHA-512 [default: both]
        #[arg(long, value_parser = mechanism)]
        mechanism: Option<ScramMechanism>,
    },
    /// Delete a user
    Delete {
        /// The user's name
        name: String,
    },
}

fn mechanism(text: &str) -> Result<ScramMechanism, &'static str> {
    serde_json::from_value(text.to_uppercase().into())
        .map_err(|_| "expected SCRAM-SHA-256 or SCRAM-SHA-512")
}

/// On Windows, `echo secret > FILE` writes a space after the word.
fn warn_of_spaces(password: &str) {
    for (edge, c) in [("begins", password.chars().next()), ("ends", password.chars().next_back())] {
        if c.is_some_and(char::is_whitespace) {
            print::notice(format_args!(
                "warning: the password {edge} with a space or a tab, which is a part of it\n"
            ));
        }
    }
}

pub(super) async fn run(
    common: &Common,
    client: &Client<TokioEnv>,
    command: Command,
) -> Result<(), Failure> {
    let (request, outcome) = match command {
        Command::List => {
            return common.print_list(
                ["name", "mechanisms"],
                &client.scram_users().await?,
                |user| {
                    let name = |it| serde_json::json!(it).as_str().unwrap_or_default().to_owned();
                    [
                        user.name.clone(),
                        user.mechanisms.iter().map(name).collect::<Vec<_>>().join(","),
                    ]
                },
            );
        }
        Command::Set { name, password_file, mechanism } => {
            let password = read_secret(&password_file)?;
            warn_of_spaces(password.expose());
            let mut request = AlterScramUserRequest::new(name, Some(password));
            request.mechanism = mechanism;
            (request, "has the new password")
        }
        Command::Delete { name } => {
            common.confirm(format_args!("Delete the user {name:?}?"))?;
            (AlterScramUserRequest::new(name, None), "is deleted")
        }
    };
    client.alter_scram_user(&request).await?;
    common.print_change(&(), format_args!("user {:?} {outcome}", request.name))
}
