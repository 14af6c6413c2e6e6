//! The commands for backups and for the directories of stopped nodes.

use std::fmt::Display;
use std::io::{self, IsTerminal, Read};
use std::path::Path;

use yakt_base::machine::{Machine, Replicated, Timestamp, Version};
use yakt_base::program_name::PROGRAM;
use yakt_cluster::env::{Env, TokioEnv};
use yakt_cluster::node::Incompatible;
use yakt_cluster::recovery::report::Report;
use yakt_cluster::recovery::{Backup, RecoveryError, Summary, Survivor};

use super::{Failure, Service, table};

pub(super) mod backup;
pub mod dump;
pub mod inspect;
pub mod json;
pub(super) mod recover;
pub(super) mod restore;
pub(super) mod target;
pub(super) mod trial;

/// In place of a file, this name means standard input or standard output.
const STANDARD_STREAM: &str = "-";

/// A program's additions to these commands.
pub trait Extension: Service {
    /// Further flags of `inspect`.
    type InspectFlags: clap::Args;

    /// The end of the message for a user who restores a directory.
    const DIRECTORY_ADVICE: &str = "";

    /// The names of the types whose values `inspect` hides.
    const SECRETS: &[&str] = &["Secret"];

    /// The advice for a restore or a recovery of this state.
    fn advice(_: &Self::Machine) -> Option<&'static str> {
        None
    }

    /// Fails if a directory needs another command than `recover`.
    fn check_recoverable(_: &Path) -> Result<(), Failure> {
        Ok(())
    }

    async fn inspect(args: inspect::Args<Self::InspectFlags>) -> Result<(), Failure> {
        let found = inspect::Found::<Self::Machine>::at(&args.path).await?;
        found.print(&args, |_| "state: readable".to_owned())
    }
}

/// The state from `path`, if this program can run it. Only `yakt` continues with another one.
fn runnable<T>(
    path: &Path,
    state: Result<T, Incompatible>,
) -> Result<Result<T, Incompatible>, Failure> {
    match state {
        // The entry can be skipped only in a cluster that runs.
        Err(reason @ Incompatible::Panic { .. }) => {
            super::print::notice(format_args!(
                "warning: {reason}. The node will need a corrected program, or `{PROGRAM} skip`.\n"
            ));
            Ok(Err(reason))
        }
        Err(reason)
            if PROGRAM.is_of_service() || matches!(reason, Incompatible::OtherResult { .. }) =>
        {
            Err(about(path, format_args!("nothing was changed: {reason}")))
        }
        state => Ok(state),
    }
}

/// Says so if a new cluster with `state` would issue lost values again, and returns whether it would.
/// Fails if its first entry would halt it. The metadata always skips ahead.
fn warn_of_counters<M: Machine>(path: &Path, state: &Replicated<M>) -> Result<bool, Failure> {
    if !PROGRAM.is_of_service() {
        return Ok(false);
    }
    let micros = u64::try_from(TokioEnv.wall_clock().as_micros()).unwrap_or(u64::MAX);
    let skips_ahead = state.skips_ahead(Timestamp::from_micros(micros)).map_err(|panic| {
        about(path, format_args!("nothing was changed: `resume_after_loss` panics: {panic}"))
    })?;
    if !skips_ahead {
        super::print::result(format_args!(
            "This program's `Machine::resume_after_loss` leaves the state as it is. So the service \
             issues ids and counters again that clients have received after {}.",
            date(state.last_stamp())
        ))?;
    }
    Ok(!skips_ahead)
}

/// The name of `file` in messages. It is `stream` for [`STANDARD_STREAM`].
pub fn named<'a>(file: &'a Path, stream: &'a str) -> &'a Path {
    if file.as_os_str() == STANDARD_STREAM { Path::new(stream) } else { file }
}

/// An error about the file or directory `path`.
pub fn about(path: &Path, error: impl Display) -> Failure {
    format!("{}: {error}", path.display()).into()
}

pub fn read_backup(file: &Path) -> Result<Backup, Failure> {
    read_state(file, false)
}

/// Reads a backup, or the state in a report if that is allowed.
fn read_state(file: &Path, allows_report: bool) -> Result<Backup, Failure> {
    let name = named(file, "standard input");
    let bytes =
        if file.as_os_str() == STANDARD_STREAM { read_input() } else { std::fs::read(file) };
    let mut bytes = bytes::Bytes::from(bytes.map_err(|error| about(name, error))?);
    if Report::begins(&bytes) && allows_report {
        let report = Report::read(&bytes).map_err(|error| about(name, error))?;
        bytes = report.data.ok_or_else(|| about(name, "this report has no state"))?.state;
    } else if Report::begins(&bytes) && Report::read(&bytes).is_ok() {
        let text = "this is a report, not a backup; `inspect --state` prints the state in it";
        return Err(about(name, text));
    }
    Backup::read(bytes).map_err(|error| about(name, error))
}

fn read_input() -> io::Result<Vec<u8>> {
    if io::stdin().is_terminal() {
        return Err(io::Error::other("a backup is not read from a terminal; use a pipe or a file"));
    }
    let mut bytes = Vec::new();
    if io::stdin().read_to_end(&mut bytes)? == 0 {
        return Err(io::Error::other("it is empty, so this is not a backup"));
    }
    Ok(bytes)
}

pub async fn read_survivor(dir: &Path) -> Result<Survivor, Failure> {
    if !std::fs::metadata(dir).map_err(|error| about(dir, error))?.is_dir() {
        return Err(about(dir, "this is not a directory"));
    }
    Survivor::read(&TokioEnv, dir).await.map_err(|error| match error {
        RecoveryError::Empty(_) if dir.join("node-1").is_dir() => format!(
            "{error}; name the directory of one node, such as {}",
            dir.join("node-1").display()
        )
        .into(),
        error => explain(dir, error),
    })
}

/// Adds `dir` to the errors that lack it.
pub fn explain(dir: &Path, error: RecoveryError) -> Failure {
    match error {
        RecoveryError::Open(_) | RecoveryError::Incompatible(_) => about(dir, error),
        _ => error.into(),
    }
}

/// `time` as a date in UTC, such as `2026-12-26 20:15:09 UTC`. Dates end in the year 9999.
pub fn date(time: Timestamp) -> String {
    let micros = i64::try_from(time.micros()).unwrap_or(i64::MAX);
    let moment = jiff::Timestamp::from_microsecond(micros).unwrap_or(jiff::Timestamp::MAX);
    moment.strftime("%F %T UTC").to_string()
}

/// The lines that describe `summary`, and a table of its members.
fn describe(summary: &Summary) -> String {
    let Summary { cluster_id, permanent_id, version, last, committed, time, .. } = summary;
    let rows = summary.members.iter().map(|member| {
        let voter = if member.voter { "yes" } else { "no" };
        let text = |addr: &str| addr.escape_debug().to_string();
        [member.id.to_string(), voter.to_owned(), text(&member.peer.raft), text(&member.peer.http)]
    });
    format!(
        "cluster       {cluster_id}\n\
         permanent id  {permanent_id}\n\
         version       {version}\n\
         last entry    index {}, term {}\n\
         committed     index {committed}\n\
         last command  {}\n{}",
        last.index,
        last.term,
        date(*time),
        table::table(["node", "voter", "raft", "http"], rows)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_follow_leap_years() {
        let of = |seconds: u64| date(Timestamp::from_micros(seconds * 1_000_000));
        assert_eq!(of(0), "1970-01-01 00:00:00 UTC");
        assert_eq!(of(951_868_799), "2000-02-29 23:59:59 UTC");
        assert_eq!(of(4_107_542_400), "2100-03-01 00:00:00 UTC");
        assert_eq!(of(1_798_761_599), "2026-12-31 23:59:59 UTC");
        assert!(date(Timestamp::from_micros(u64::MAX)).starts_with("9999-12-"));
    }
}

/// The choice about the tokens in restored data.
#[derive(clap::Args)]
pub struct TokenFlags {
    /// Let the tokens work, although the data may lack a revocation
    #[arg(long)]
    pub keep_tokens: bool,
}

impl TokenFlags {
    /// Tells the operator what becomes of the tokens in `state`.
    pub(super) fn advice<M: Machine>(&self, state: &Replicated<M>) -> Option<String> {
        let count = state.tokens().unrevoked().count();
        let fate = if state.active_version().format >= Version::FORMAT_SECURED {
            format!("suspended. `{PROGRAM} tokens resume NAME` lets one work again")
        } else {
            "revoked when the node starts, as data before format 7 knows no suspension; --keep-tokens avoids that".to_owned()
        };
        (count > 0 && !self.keep_tokens).then(|| {
            format!(
                "The data may lack a revocation, so its tokens ({count}) are {fate}. Sign in with the cluster's \
                 key, an admin's certificate, or the token of the node's --admin-token-file."
            )
        })
    }
}
