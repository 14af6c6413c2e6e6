//! A simulation has no tokio runtime, so calls such as `tokio::spawn` panic in the code under test.
//! This module explains those panics.

#![expect(clippy::disallowed_methods, reason = "it reads the source file of a panic")]

use std::fs::read_to_string;
use std::panic::Location;

/// The start of tokio's panic message when there is no runtime.
const NO_RUNTIME: &str = "there is no reactor running";

/// The name of each call, and its replacement.
const REPLACEMENTS: &[(&str, &str)] = &[
    ("sleep", "yakt::env::rt::sleep::<E>"),
    ("sleep_until", "yakt::env::rt::sleep::<E>"),
    ("timeout", "yakt::env::rt::timeout::<E, _>"),
    ("timeout_at", "yakt::env::rt::timeout::<E, _>"),
    ("interval", "yakt::env::rt::sleep::<E> in a loop"),
    ("interval_at", "yakt::env::rt::sleep::<E> in a loop"),
    ("spawn", "yakt::env::rt::spawn::<E, _>"),
    ("spawn_blocking", "yakt::env::Env::blocking"),
];

/// If `message` reports a missing tokio runtime, returns a sentence that names the call and its
/// replacement.
pub(crate) fn explain(message: &str, place: Option<&Location<'_>>) -> Option<String> {
    if !message.starts_with(NO_RUNTIME) {
        return None;
    }
    let call = place.and_then(|place| {
        let source = read_source(place.file())?;
        let line = source.lines().nth(place.line().checked_sub(1)? as usize)?;
        let (call, replacement) = find_call(line, place.column() as usize)?;
        Some(format!("`{call}` does not work in a simulation: use `{replacement}`"))
    });
    // The call is unknown if its source is missing, or if it is in a macro or in another crate.
    Some(call.unwrap_or_else(|| {
        "a call that needs tokio's runtime does not work in a simulation: use `spawn`, `sleep` and `timeout` of \
         `yakt::env::rt`"
            .to_owned()
    }))
}

/// Reads the file `path`. The path is relative to the directory in which the compiler ran, which is
/// the current directory or an ancestor of it.
fn read_source(path: &str) -> Option<String> {
    let current = std::env::current_dir().ok()?;
    current.ancestors().find_map(|dir| read_to_string(dir.join(path)).ok())
}

/// The call that begins at `column` of `line`, counted from 1, and its replacement.
fn find_call(line: &str, column: usize) -> Option<(String, &'static str)> {
    let is_path = |char: &char| char.is_alphanumeric() || "_:".contains(*char);
    let call: String = line.chars().skip(column.checked_sub(1)?).take_while(is_path).collect();
    let call = call.trim_end_matches(':');
    let name = call.rsplit("::").next()?;
    let (_, replacement) = REPLACEMENTS.iter().find(|(known, _)| *known == name)?;
    Some((call.to_owned(), replacement))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_is_named_as_it_is_written() {
        let found = |line, column| find_call(line, column).map(|(call, _)| call);
        assert_eq!(found("    tokio::time::sleep(LIMIT).await;", 5).unwrap(), "tokio::time::sleep");
        assert_eq!(found("set.spawn::<()>(work)", 5).unwrap(), "spawn");
        assert_eq!(found("let x = retry();", 9), None);
        assert_eq!(found("", 9), None);
    }

    #[test]
    fn other_panics_keep_their_message() {
        assert_eq!(explain("index out of bounds", None), None);
        let explained = explain("there is no reactor running, must be called from …", None);
        assert!(explained.unwrap().contains("yakt::env::rt"));
    }
}
