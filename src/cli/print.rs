//! Printing to standard output and standard error without panicking.
//!
//! `println!` and `eprintln!` panic when the reader of a pipe is gone or a disk is full.

use std::fmt::Display;
use std::io::{ErrorKind, Write};
use std::ops::ControlFlow;

use super::Failure;

/// Writes the command's `result` to standard output. It is not a failure if the reader has closed
/// the pipe.
pub(super) fn result(result: impl Display) -> Result<(), Failure> {
    streamed(result).map(drop)
}

/// Writes one of many results to standard output. Returns `Break` if the reader has closed the
/// pipe.
pub(super) fn streamed(result: impl Display) -> Result<ControlFlow<()>, Failure> {
    let mut out = std::io::stdout().lock();
    match writeln!(out, "{result}").and_then(|()| out.flush()) {
        Ok(()) => Ok(ControlFlow::Continue(())),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(ControlFlow::Break(())),
        Err(error) => Err(format!("cannot write to standard output: {error}").into()),
    }
}

/// `text` as one word of a shell command that the user can copy.
pub(super) fn word(text: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-_./:,@+=".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Reports the command's progress on standard output. Ignores write errors.
pub(super) fn news(line: impl Display) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

/// Reports the command's progress or failure on standard error. Ignores write errors.
pub(super) fn notice(text: impl Display) {
    let mut out = std::io::stderr().lock();
    let _ = write!(out, "{text}").and_then(|()| out.flush());
}
