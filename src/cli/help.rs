//! Adapts the help of the general commands to a program.

use clap::Command;
use clap::builder::StyledStr;

/// Replaces each phrase with its partner, in the help of `command` and of all its subcommands.
pub fn reword(mut command: Command, phrases: &[(&str, &str)]) -> Command {
    let new = |old: &StyledStr| {
        phrases.iter().fold(old.to_string(), |text, (from, to)| text.replace(from, to))
    };
    if let Some(text) = command.get_about().map(new) {
        command = command.about(text);
    }
    if let Some(text) = command.get_long_about().map(new) {
        command = command.long_about(text);
    }
    let command = command.mut_args(|arg| match arg.get_help().map(new) {
        Some(text) => arg.help(text),
        None => arg,
    });
    command.mut_subcommands(|it| reword(it, phrases))
}
