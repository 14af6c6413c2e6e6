//! Printing to standard output and standard error without panicking.
//!
//! `println!` and `eprintln!` panic when the reader of a pipe is gone or a disk is full.
//!
//! Users' text stays text: characters that control a terminal are printed as JSON's escapes.

use std::fmt::Display;
use std::io::{ErrorKind, Write};
use std::ops::ControlFlow;

use super::Failure;

/// Whether `c` moves the cursor, reverses text or is invisible.
fn is_unsafe(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}')
}

fn escaped(text: &str, kept: &[char]) -> String {
    let mut safe = String::with_capacity(text.len());
    for c in text.chars() {
        if is_unsafe(c) && !kept.contains(&c) {
            safe.extend(format!("\\u{:04x}", u32::from(c)).chars());
        } else {
            safe.push(c);
        }
    }
    safe
}

fn lines(text: impl Display) -> String {
    escaped(&text.to_string(), &['\n', '\t'])
}

/// Users' `text` as a part of one line.
pub fn line(text: &str) -> String {
    escaped(text, &[])
}

/// Writes the command's `result` to standard output. It is not a failure if the reader has closed
/// the pipe.
pub fn result(result: impl Display) -> Result<(), Failure> {
    streamed(result).map(drop)
}

/// Writes one of many results to standard output. Returns `Break` if the reader has closed the
/// pipe.
pub fn streamed(result: impl Display) -> Result<ControlFlow<()>, Failure> {
    let mut out = std::io::stdout().lock();
    match writeln!(out, "{}", lines(result)).and_then(|()| out.flush()) {
        Ok(()) => Ok(ControlFlow::Continue(())),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(ControlFlow::Break(())),
        Err(error) => Err(format!("cannot write to standard output: {error}").into()),
    }
}

/// `text` as one word of a shell command that the user can copy.
pub fn word(text: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-_./:,@+=".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Reports the command's progress on standard output. Ignores write errors.
pub fn news(line: impl Display) {
    let _ = writeln!(std::io::stdout(), "{}", lines(line));
}

/// Reports the command's progress or failure on standard error. Ignores write errors.
pub fn notice(text: impl Display) {
    let mut out = std::io::stderr().lock();
    let _ = write!(out, "{}", lines(text)).and_then(|()| out.flush());
}

/// Reports progress on standard error. On a terminal, each line replaces the last one, and an empty
/// one clears it.
pub fn progress(text: &str) {
    use std::io::IsTerminal;

    if std::io::stderr().is_terminal() {
        let _ = write!(std::io::stderr(), "\r\x1b[K{}", line(text));
    } else if !text.is_empty() {
        notice(format_args!("{text}\n"));
    }
}

/// Asks `question`, and fails unless the answer is yes.
pub fn confirm(question: impl Display) -> Result<(), Failure> {
    notice(format_args!("{question} [y/N] "));
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    let is_yes = ["y", "yes"].contains(&answer.trim().to_lowercase().as_str());
    if is_yes { Ok(()) } else { Err("nothing was changed".into()) }
}
