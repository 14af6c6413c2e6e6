//! The flag `--start`, and the command `show`.

#![expect(clippy::disallowed_methods, reason = "it writes a page")]

use std::path::{Path, PathBuf};

use clap::Args;

use super::output::print_line;
use super::{Done, UsageError};
use crate::incident::Incident;
use crate::play::scenario::{self, Sut, quoted};
use crate::report::{recorded, render};

/// `cargo sim show`.
#[derive(Args)]
pub(super) struct Show {
    /// The file that `yakt report` has written
    file: PathBuf,
    /// The page to write [default: the name of the file, with .html]
    #[arg(long, value_name = "FILE.html")]
    report: Option<PathBuf>,
}

fn about(file: &Path) -> impl Fn(String) -> UsageError {
    move |reason| UsageError(format!("{}: {reason}", file.display()))
}

impl Show {
    pub(super) fn run(self, system: Sut) -> Done {
        let incident = Incident::read(&self.file).map_err(about(&self.file))?;
        if incident.members.iter().all(|member| member.events.is_none()) {
            return Err(about(&self.file)("it has no recorded events".to_owned()).into());
        }
        let page = self.report.unwrap_or_else(|| self.file.with_extension("html"));
        if page == self.file {
            return Err(about(&page)("the page would replace the report".to_owned()).into());
        }
        let command = format!("{} show {}", system.command(), quoted(&self.file));
        std::fs::write(&page, render(&recorded::recording(&incident, command)))?;
        print_line(format_args!("wrote {}", page.display()))?;
        Ok(0)
    }
}

/// Lets all runs of this process start from `file`.
pub(super) fn begin(system: Sut, file: &Path) -> Result<(), UsageError> {
    scenario::start_from(system, file).map_err(about(file))
}
