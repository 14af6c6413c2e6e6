//! The command line that all simulators share: the commands and their output.
//!
//! | module | subject |
//! |---|---|
//! | `run` | one run, of a seed or of a file |
//! | `sweep` | many seeds |
//! | `progress` | the progress of a sweep |
//! | `summary` | the result of a sweep |
//! | `shrink` | smaller schedules of a failing run |
//! | `list` | scenarios, sites and schedules |
//! | `start` | the start from a report or a backup, and the page of its events |
//! | `output` | standard output and standard error |
//! | `text` | parsing and formatting of durations and numbers |
//!
//! Results go to standard output. Progress and errors go to standard error.

#![warn(clippy::print_stdout, clippy::print_stderr, reason = "see `output`")]

use std::error::Error;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{ArgMatches, Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use yakt_cluster::recovery::report::Report;

use crate::faults::Schedule;
use crate::faults::draw::is_upgrade;
use crate::play::scenario::Sut;
use crate::record::hosts::NODES_MAX;
use crate::runner::{HANG_LIMIT, Kind, Piece, Runner};

mod list;
pub mod output;
mod progress;
mod run;
pub(crate) mod shrink;
mod start;
mod summary;
mod sweep;
pub mod text;

/// The sweep had no failure, but a rare event that was expected within this many seeds never
/// happened.
const EXIT_COVERAGE: u8 = 15;

/// The arguments are invalid. clap uses the same code.
const EXIT_USAGE: u8 = 2;

/// The default scenario.
const DEFAULT_SCENARIO: &str = "swarm";

/// The end of the refusal of a run that lacks its file.
const NEEDS_START: &str = "starts from a report or a backup; name that file with --start";

/// The default directory for reports and traces. It is relative to the current directory, which is
/// the project's root for `cargo sim`.
const DEFAULT_DIR: &str = "target/sim";

/// The result of a command: an exit code, or an error.
type Done = Result<u8, Box<dyn Error>>;

/// Simulates a cluster, its clients and its faults. One seed determines everything
#[derive(Parser)]
#[command(version, after_help = EXIT_CODES)]
struct Arguments {
    /// Starts every run from this report or backup of a real cluster
    #[arg(long, value_name = "FILE", global = true)]
    start: Option<PathBuf>,
    #[command(subcommand)]
    command: Command,
}

const EXIT_CODES: &str = "\
Exit codes. If several apply, the first one in this list counts:
  10  safety: something happened that must never happen
  12  crash: a panic, or a process died
  14  non-determinism: the same seed gave another run
  13  hang: a run did not end within its limit of real time
  11  liveness: something did not happen in time
  15  coverage: a rare event did not happen, or a run is undecided (sweep --coverage)
   0  no failure
   2  invalid arguments
   1  the command failed";

#[derive(Subcommand)]
enum Command {
    /// Runs one seed
    Run(run::RunArgs),
    /// Runs many seeds in parallel
    Sweep(sweep::Sweep),
    /// Runs a schedule from a file
    Replay(run::Replay),
    /// Shrinks a failing schedule, as long as it fails in the same way
    Shrink(shrink::Shrink),
    /// Lists the scenarios, and the rare events that sweeps count
    List(list::List),
    /// Prints the schedule of a seed
    Schedule(list::Draw),
    /// Draws the recorded events of a report as a page, without a run
    Show(start::Show),
}

/// The limits of the processes that run seeds.
#[derive(Args)]
struct Limits {
    /// Kills a run that has not ended after this much real time
    #[arg(long, value_name = "TIME", value_parser = text::duration, default_value = HANG_DEFAULT)]
    hang_after: Duration,
}

/// [`HANG_LIMIT`] as text.
const HANG_DEFAULT: &str = "3m";
const _: () = assert!(HANG_LIMIT.as_secs() == 3 * 60, "HANG_DEFAULT must equal HANG_LIMIT");

impl Limits {
    fn runner(&self, system: Sut) -> Result<Runner, Box<dyn Error>> {
        Ok(Runner::for_system(system)?.with_hang_limit(self.hang_after))
    }
}

/// A subcommand that one simulator adds to the shared commands.
pub struct Extra {
    /// The name, arguments and help.
    pub command: clap::Command,
    /// Runs the command.
    pub run: fn(&ArgMatches) -> ExitCode,
}

/// The command line of a program that simulates `system`.
fn command(system: Sut, extra: &[Extra]) -> clap::Command {
    // clap needs a static name.
    let name: &'static str = Box::leak(system.command().into_boxed_str());
    let command = Arguments::command().name(name).bin_name(name);
    command.subcommands(extra.iter().map(|extra| extra.command.clone()))
}

/// Runs the command in the arguments of this process.
pub fn main(system: Sut, extra: &[Extra]) -> ExitCode {
    let matches = command(system, extra).get_matches();
    if let Some((name, matches)) = matches.subcommand()
        && let Some(extra) = extra.iter().find(|extra| extra.command.get_name() == name)
    {
        return (extra.run)(matches);
    }
    execute(system, &matches).into()
}

/// Runs the command in `arguments`, which begin with the program's name. Returns the exit code.
pub(crate) fn run_arguments(system: Sut, arguments: Vec<OsString>) -> u8 {
    execute(system, &command(system, &[]).get_matches_from(arguments))
}

fn execute(system: Sut, matches: &ArgMatches) -> u8 {
    let arguments = Arguments::from_arg_matches(matches).unwrap_or_else(|error| error.exit());
    let begun = arguments.start.map_or(Ok(()), |file| start::begin(system, &file));
    let done = match arguments.command {
        _ if let Err(error) = begun => Err(error.into()),
        Command::Show(show) => show.run(system),
        Command::Run(run) => run.run(system),
        Command::Sweep(sweep) => sweep.run(system),
        Command::Replay(replay) => replay.run(system),
        Command::Shrink(shrink) => shrink.run(system),
        Command::List(list) => list.run(system),
        Command::Schedule(draw) => draw.run(system),
    };
    match done {
        Ok(code) => code,
        Err(error) => {
            output::print_error(format_args!("error: {error}"));
            if error.is::<UsageError>() { EXIT_USAGE } else { 1 }
        }
    }
}

/// Arguments that are invalid for a reason that clap cannot check.
#[derive(Debug)]
struct UsageError(String);

impl std::fmt::Display for UsageError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl Error for UsageError {}

/// The exit code of a run.
fn exit_code(failure: Option<Kind>) -> u8 {
    failure.map_or(0, Kind::exit_code)
}

/// The scenario with this name.
fn piece(system: Sut, name: &str) -> Result<Piece, UsageError> {
    match crate::incident::current() {
        Some(_) if name == DEFAULT_SCENARIO => Ok(Piece::Scenario(crate::play::of(system)[0])),
        Some(_) if is_upgrade(name) && crate::play::find(system, name).is_none() => {
            Err(UsageError(format!("the scenario {name} needs a file of the previous version")))
        }
        None if name.starts_with(crate::incident::SCENARIO) => {
            Err(UsageError(format!("the scenario {name} {NEEDS_START}")))
        }
        _ => Piece::find(system, name).map_err(UsageError),
    }
}

/// The schedule that is generated from `seed` in the scenario `name`.
fn draw(system: Sut, name: &str, seed: u64) -> Result<Schedule, UsageError> {
    let schedule = piece(system, name)?.draw(system, seed);
    schedule.ok_or_else(|| {
        UsageError(format!("the scenario {name} is scripted, so it has no schedules"))
    })
}

/// Reads a schedule.
#[expect(clippy::disallowed_methods, reason = "the file is an argument of the command")]
fn read_schedule(path: &PathBuf) -> Result<Schedule, UsageError> {
    let of_file =
        |error: &dyn std::fmt::Display| UsageError(format!("{}: {error}", path.display()));
    let text = std::fs::read_to_string(path).map_err(|error| of_file(&error))?;
    if Report::read(text.as_bytes()).is_ok() {
        return Err(of_file(&"this is a report, not a schedule; name it with --start"));
    }
    let schedule = Schedule::parse(&text).map_err(|error| of_file(&error))?;
    match (schedule.scenario.starts_with(crate::incident::SCENARIO), crate::incident::current()) {
        (true, None) => return Err(of_file(&format_args!("this schedule {NEEDS_START}"))),
        (false, Some(_)) => return Err(of_file(&"this schedule starts empty; leave out --start")),
        _ => {}
    }
    match schedule.settings.nodes {
        1..=NODES_MAX => Ok(schedule),
        nodes => Err(of_file(&format_args!(
            "the schedule has {nodes} nodes, but a cluster has 1 to {NODES_MAX}"
        ))),
    }
}

/// The name of a run's output file, without the extension. A schedule file may contain any scenario
/// name, so special characters are replaced to prevent path traversal.
pub(crate) fn file_stem(scenario: &str, seed: u64) -> String {
    let allowed = |char: char| char.is_ascii_alphanumeric() || "-_".contains(char);
    let name = scenario.replace(|char| !allowed(char), "_");
    format!("{name}-{seed}")
}

#[cfg(test)]
mod tests {
    use crate::fixture::SYSTEM;

    use super::*;
    use crate::play;

    fn parse(line: &str) -> Result<Command, clap::Error> {
        let words = std::iter::once("sim").chain(line.split_whitespace());
        Arguments::try_parse_from(words).map(|arguments| arguments.command)
    }

    #[test]
    fn the_commands_are_valid() {
        command(SYSTEM, &[]).debug_assert();
    }

    #[test]
    fn the_default_scenario_is_the_swarm() {
        let Ok(Command::Run(run)) = parse("run --seed 7") else { panic!("not parsed") };
        assert_eq!((run.scenario.as_str(), run.seed), (DEFAULT_SCENARIO, 7));
        let Ok(Command::Sweep(sweep)) = parse("sweep --seeds 5") else { panic!("not parsed") };
        let plan = sweep.plan(SYSTEM).unwrap();
        assert_eq!((plan.pieces.len(), plan.seeds.count), (1, 5));
    }

    #[test]
    fn all_means_every_scenario() {
        let Ok(Command::Sweep(sweep)) = parse("sweep --scenario all") else { panic!("not parsed") };
        assert_eq!(sweep.plan(SYSTEM).unwrap().pieces.len(), play::of(SYSTEM).len());
    }

    #[test]
    fn drawn_means_the_generated_scenarios_with_short_runs() {
        let Ok(Command::Sweep(sweep)) = parse("sweep --scenario drawn") else {
            panic!("not parsed")
        };
        let names: Vec<_> = sweep.plan(SYSTEM).unwrap().pieces.iter().map(|it| it.name()).collect();
        assert!(["swarm", "upgrade"].iter().all(|name| names.contains(name)));
        assert!(!["hours", "standard", "growth"].iter().any(|name| names.contains(name)));
    }

    #[test]
    fn a_sweep_by_time_has_no_last_seed() {
        let Ok(Command::Sweep(sweep)) = parse("sweep --time 10m") else { panic!("not parsed") };
        assert_eq!(sweep.plan(SYSTEM).unwrap().seeds.count, u64::MAX);
        let Ok(Command::Sweep(sweep)) = parse("sweep --time 10m --seeds 9") else {
            panic!("not parsed")
        };
        assert_eq!(sweep.plan(SYSTEM).unwrap().seeds.count, 9);
    }

    #[test]
    fn file_stems_contain_no_path() {
        assert_eq!(file_stem("elect_write_read", 7), "elect_write_read-7");
        assert_eq!(file_stem("../../etc/x y", u64::MAX), "______etc_x_y-18446744073709551615");
    }

    #[test]
    fn invalid_arguments_are_a_usage_error() {
        for line in ["run", "run --seed x", "sweep --time ten"] {
            let Err(error) = parse(line) else { panic!("{line} was accepted") };
            assert_eq!(error.exit_code(), i32::from(EXIT_USAGE), "{line}");
        }
        assert!(piece(SYSTEM, "no_such").is_err());
        let both = "shrink --seed 1 --file x.json";
        assert!(parse(both).is_err() && parse("shrink").is_err());
    }
}
