//! Standard output and standard error of all commands.
//!
//! The reader of a pipe may close it early, as in `cargo sim list | head -1`. This is not an error:
//! the rest of the output is dropped, and the exit code stays the same. `println!` and `eprintln!`
//! would panic.

use std::fmt::Display;
use std::io::{self, ErrorKind, Write};

use serde::Serialize;

/// Prints `text` without a line break.
pub(crate) fn print(text: impl Display) -> io::Result<()> {
    print_to(&mut io::stdout().lock(), text)
}

/// Prints `text` and a line break.
pub fn print_line(text: impl Display) -> io::Result<()> {
    print(format_args!("{text}\n"))
}

/// Prints `value` as JSON.
pub fn print_json(value: &impl Serialize) -> io::Result<()> {
    print_line(serde_json::to_string_pretty(value)?)
}

/// Prints a line to standard error.
pub fn print_error(text: impl Display) {
    // An error here cannot be reported anywhere.
    _ = writeln!(io::stderr(), "{text}");
}

fn print_to(output: &mut impl Write, text: impl Display) -> io::Result<()> {
    match write!(output, "{text}").and_then(|()| output.flush()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A writer that returns an error at every write.
    struct Failing(ErrorKind);

    impl Write for Failing {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(self.0.into())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_closed_pipe_is_not_an_error_but_a_full_disk_is() {
        assert!(print_to(&mut Failing(ErrorKind::BrokenPipe), "x").is_ok());
        assert!(print_to(&mut Failing(ErrorKind::StorageFull), "x").is_err());
    }
}
