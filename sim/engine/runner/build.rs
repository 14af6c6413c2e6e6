//! The build that executed a run: its revision, dependencies, toolchain and target.
//!
//! The revision and the dependencies are those of the current directory, which contains the service
//! under test. They are read when they are needed. So they are wrong if the sources have changed
//! since the build. `cargo run` prevents this, because it builds changed sources first.
//!
//! A build script cannot collect this information instead. It would have to run after every commit,
//! and could only see this package.

#![expect(clippy::disallowed_methods, reason = "it reads the checkout and runs git")]

use std::fmt;
use std::process::Command;
use std::sync::OnceLock;

use serde::Serialize;
use xxhash_rust::xxh3::xxh3_64;

use crate::faults::Schedule;

/// The build of a program.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Build {
    /// The commit of the checkout, with `-dirty` if files have changed since. `None` outside of a
    /// checkout.
    revision: Option<String>,
    /// A hash of `Cargo.lock`, if the file exists.
    lockfile: Option<String>,
    toolchain: &'static str,
    target: &'static str,
}

impl Build {
    /// The build of this program.
    pub(crate) fn current() -> &'static Self {
        static BUILD: OnceLock<Build> = OnceLock::new();
        BUILD.get_or_init(|| Self {
            revision: revision(),
            lockfile: lockfile(),
            toolchain: env!("YAKT_SIM_TOOLCHAIN"),
            target: env!("YAKT_SIM_TARGET"),
        })
    }

    /// `schedule` as JSON, with the build. A replay ignores the build.
    pub(crate) fn stamp(schedule: &Schedule) -> serde_json::Result<String> {
        #[derive(Serialize)]
        struct Stamped<'a> {
            build: &'a Build,
            #[serde(flatten)]
            schedule: &'a Schedule,
        }
        let stamped = Stamped { build: Self::current(), schedule };
        Ok(serde_json::to_string_pretty(&stamped)? + "\n")
    }
}

impl fmt::Display for Build {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(revision) = &self.revision {
            write!(f, "revision {revision}, ")?;
        }
        if let Some(lockfile) = &self.lockfile {
            write!(f, "Cargo.lock {lockfile}, ")?;
        }
        write!(f, "{}, {}", self.toolchain, self.target)
    }
}

fn revision() -> Option<String> {
    let head = git(&["rev-parse", "--short=12", "HEAD"])?;
    let changes = git(&["status", "--porcelain", "--untracked-files=no"])?;
    Some(if changes.is_empty() { head } else { format!("{head}-dirty") })
}

/// The output of git. `None` without git or outside of a checkout.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}

/// The hash of the `Cargo.lock` that cargo uses in the current directory.
fn lockfile() -> Option<String> {
    let current = std::env::current_dir().ok()?;
    let bytes = current.ancestors().find_map(|dir| std::fs::read(dir.join("Cargo.lock")).ok())?;
    Some(format!("{:016x}", xxh3_64(&bytes)))
}

#[cfg(test)]
mod tests {
    use crate::fixture::SYSTEM;

    use super::*;
    use crate::play;

    #[test]
    fn a_stamped_schedule_is_read_back() {
        let schedule = play::find(SYSTEM, "swarm").unwrap().draw(7).unwrap();
        let text = Build::stamp(&schedule).unwrap();
        assert!(text.contains("\"toolchain\": \"rustc "), "{}", &text[..500]);
        assert_eq!(serde_json::from_str::<Schedule>(&text).unwrap(), schedule);
    }
}
