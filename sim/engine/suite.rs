//! The scenarios as tests of `cargo test`.
//!
//! [`tests!`](crate::tests) generates a test for each scenario of a [`Subject`]. Each test runs 30
//! seeds. It runs every tenth seed twice, and compares the two traces. [Environment
//! variables](crate::runner::seeds) select other seeds. A failed test prints the command that
//! repeats the failure.
//!
//! One more test runs the schedules in `tests/schedules`. Each schedule once triggered a bug, which
//! is now fixed.
//!
//! Each run has its own process. The runner starts that process by executing the test program again
//! with only the `schedules` test selected. In the child process, this test performs the run
//! instead of its usual work.

#![expect(clippy::disallowed_methods, reason = "it reads schedules from files")]

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::faults::Schedule;
use crate::play::scenario::Sut;
use crate::runner::{Piece, Plan, Runner, Seeds, Sweep, Wants, Work, child};
use crate::subject::{self, Subject};

/// The number of seeds to run for each scenario.
const SEEDS: u64 = 30;

/// One in this many seeds is run twice.
const TWICE_EVERY: u64 = 10;

/// The number of seeds to run for each [long](is_long) scenario.
const SEEDS_LONG: u64 = 6;

/// The name of the test that runs all schedules. In a child process of the runner, this test
/// performs the requested run instead.
const SCHEDULES: &str = "schedules";

/// Runs the scenarios of one system as tests. All tests share one runner, which executes at most
/// one run per core at a time.
#[derive(Debug)]
pub struct Suite {
    system: System,
    runner: Runner,
}

/// A system under test. `Debug` shows its command.
struct System(Sut);

impl std::fmt::Debug for System {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0.command())
    }
}

impl Suite {
    /// The tests of `system`. The `main` of this program must call [`child()`] before this
    /// function.
    ///
    /// # Errors
    ///
    /// When the path of the test program is unknown.
    pub fn new(system: Sut) -> io::Result<Self> {
        Ok(Self { system: System(system), runner: Runner::for_system(system)?.counting_cpu_time() })
    }

    pub(crate) fn runner(&self) -> &Runner {
        &self.runner
    }

    /// Creates the suite for [`tests!`](crate::tests). `module` is the path of the generated test
    /// module, and `name` is the name of the binary.
    ///
    /// # Panics
    ///
    /// When the path of the test program is unknown.
    #[must_use]
    pub fn of(subject: impl Subject, module: &str, name: &str) -> Self {
        let program = std::env::current_exe().expect("this program has a path");
        let system = subject::system(subject, run_command(&program, name));
        let suite = Self::new(system).expect("this program has a path");
        // Test names do not start with the name of the crate.
        let (_, module) = module.split_once("::").unwrap_or_default();
        let test = format!("{module}::{SCHEDULES}");
        Self { runner: suite.runner.with_arguments(arguments(&test)), ..suite }
    }

    /// Runs the scenario `name`, or prints that the system cannot run it.
    ///
    /// # Panics
    ///
    /// When a run fails.
    pub fn test(&self, name: &str) {
        let system = self.system.0;
        let Some(scenario) = crate::play::find(system, name) else {
            let needs = if name == "upgrade" { "`Subject::previous`" } else { "more nodes" };
            // The test harness cannot ignore a test once it runs, and it hides `eprintln!`.
            let noted = writeln!(io::stderr(), "test {name} ... skipped, it needs {needs}");
            return noted.expect("standard error is open");
        };
        self.play(Piece::Scenario(scenario)).unwrap_or_else(|failures| panic!("{failures}"));
    }

    /// Runs all schedules in the directory `tests/schedules`. In a child process of the runner,
    /// performs the requested run instead.
    ///
    /// # Panics
    ///
    /// When a run fails, or a file cannot be read.
    pub fn test_schedules(&self) {
        if child(self.system.0).is_some() {
            return;
        }
        let paths = schedules(Path::new("tests/schedules")).expect("the directory can be read");
        for path in paths {
            self.replay(&path).unwrap_or_else(|failure| panic!("{failure}"));
        }
    }

    /// Runs `piece` with many seeds.
    ///
    /// # Errors
    ///
    /// A description of the failures, with the commands that repeat them.
    pub fn play(&self, piece: Piece) -> Result<(), String> {
        self.play_seeds(piece, Seeds::from_env(if is_long(piece) { SEEDS_LONG } else { SEEDS }))
    }

    /// Like [`play`](Self::play), with `seeds`.
    ///
    /// # Errors
    ///
    /// A description of the failures, with the commands that repeat them.
    pub fn play_seeds(&self, piece: Piece, seeds: Seeds) -> Result<(), String> {
        let plan = Plan {
            pieces: vec![piece],
            seeds,
            // The first seed runs twice, which would double the time of a single long run.
            twice_every: if seeds.count == 1 && is_long(piece) { 0 } else { TWICE_EVERY },
            time: None,
            failures_max: None,
            traces: traces(),
        };
        let sweep = self.runner.sweep(&plan, &mut |_, _| {}).map_err(|error| error.to_string())?;
        let Sweep { runs, twice, failed, operations, leaders, virtual_time, elapsed, .. } = &sweep;
        println!(
            "{}: {runs} seeds, {twice} twice, {failed} failed, {operations} operations, {leaders} leaders, \
             {:.0} virtual s in {:.1} s",
            piece.name(),
            virtual_time.as_secs_f64(),
            elapsed.as_secs_f64(),
        );
        print!("{}", sweep.undecided_text(self.system.0));
        let failures = sweep.groups.iter().map(|(signature, group)| {
            let seeds: Vec<_> = group.cases.iter().map(|case| case.seed.to_string()).collect();
            let case = group.cases.first();
            let command = case.map(|case| case.command(self.system.0, signature.kind));
            let (what, output) = (&group.example.what, &group.example.output);
            format!(
                "{} of {runs} runs failed, seeds {}: {signature}\n{what}\n{output}\n  again: {}",
                group.count,
                seeds.join(", "),
                command.unwrap_or_default()
            )
        });
        let failures: Vec<_> = failures.collect();
        if failures.is_empty() { Ok(()) } else { Err(failures.join("\n\n")) }
    }

    /// Runs the schedule in the file `path`.
    ///
    /// # Errors
    ///
    /// A description of the failure.
    pub fn replay(&self, path: &Path) -> Result<(), String> {
        let of_file = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
        let text = std::fs::read_to_string(path).map_err(|error| of_file(&error))?;
        let schedule = Schedule::parse(&text).map_err(|error| of_file(&error))?;
        let run = self.runner.run(&Work::Schedule(&schedule), Wants::default());
        let run = run.map_err(|error| of_file(&error))?;
        let Some(failure) = run.end.failure() else { return Ok(()) };
        let (kind, what, path) = (failure.kind, failure.what, path.display());
        Err(format!("{kind}: {what}\n  again: {} replay {path}", self.system.0.command()))
    }
}

/// Whether a run of `piece` takes seconds of real time.
#[must_use]
pub fn is_long(piece: Piece) -> bool {
    matches!(piece, Piece::Scenario(scenario) if scenario.is_long)
}

/// The paths of the schedules in `directory`. There are none if the directory does not exist.
///
/// # Errors
///
/// When the directory cannot be read.
pub fn schedules(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match std::fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let paths = entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    let is_schedule = |path: &PathBuf| path.extension().is_some_and(|end| end == "json");
    let mut paths: Vec<_> = paths.into_iter().filter(is_schedule).collect();
    paths.sort();
    Ok(paths)
}

/// The directory where traces are saved when two runs of the same seed differ. It is next to the
/// test program, so `cargo clean` removes it.
fn traces() -> PathBuf {
    let program = std::env::current_exe().unwrap_or_default();
    program.with_file_name("sim-traces")
}

/// The command that runs the binary or the example `name`, whose tests are in `program`.
fn run_command(program: &Path, name: &str) -> String {
    format!("cargo run {} --", target(program, name))
}

/// The arguments that make a test program run only `test`.
pub(crate) fn arguments(test: &str) -> Vec<String> {
    ["--exact", "--nocapture", test].map(str::to_owned).into()
}

/// The flag of cargo for the binary or the example `name`, whose tests are in `program`.
pub(crate) fn target(program: &Path, name: &str) -> String {
    // cargo tells a crate its name, but not its kind. It builds examples into their own folder.
    let is_example = program.parent().is_some_and(|folder| folder.ends_with("examples"));
    format!("--{} {name}", if is_example { "example" } else { "bin" })
}

/// Generates a test for each scenario of a [`Subject`].
///
/// Call this macro in the file whose `main` calls `yakt_sim::main`, and run `cargo
/// test`:
///
/// ```
/// # use yakt_sim_engine::yakt_sim;
/// yakt_sim::tests!(Counting);
/// ```
///
/// This crate's README shows the whole program, with the subject `Counting`.
#[macro_export]
macro_rules! tests {
    (@scenarios $then:ident $($input:tt)*) => {
        $crate::tests! { @$then [
            swarm sizes hours standard upgrade elect_write_read leader_kills partitions
            total_crash snapshot_catch_up elections growth nameless far_apart
        ] $($input)* }
    };
    (@names [$($scenario:ident)*]) => {
        [$(stringify!($scenario)),*]
    };
    (@tests [$($scenario:ident)*] $subject:expr) => {
        #[cfg(test)]
        mod simulations {
            #[allow(unused_imports, clippy::wildcard_imports, reason = "for `$subject`")]
            use super::*;

            static SUITE: std::sync::LazyLock<$crate::suite::Suite> =
                std::sync::LazyLock::new(|| {
                    let program = env!(
                        "CARGO_BIN_NAME",
                        "call `yakt_sim::tests!` in the file whose `main` calls `yakt_sim::main`"
                    );
                    $crate::suite::Suite::of($subject, module_path!(), program)
                });

            $(
                #[test]
                fn $scenario() {
                    SUITE.test(stringify!($scenario));
                }
            )*

            #[test]
            fn schedules() {
                SUITE.test_schedules();
            }
        }
    };
    ($subject:expr) => {
        $crate::tests! { @scenarios tests $subject }
    };
}

#[cfg(test)]
mod tests {
    use crate::fixture::SYSTEM;

    use super::run_command;
    use crate::play;

    #[test]
    fn a_printed_command_fits_binaries_and_examples() {
        let command = |program: &str| run_command(program.as_ref(), "locks");
        assert_eq!(command("examples/target/debug/deps/locks-1f"), "cargo run --bin locks --");
        assert_eq!(command("target/debug/examples/locks-1f"), "cargo run --example locks --");
    }

    #[test]
    fn every_scenario_of_any_system_has_a_test() {
        let names: Vec<_> = play::of(SYSTEM).iter().map(|scenario| scenario.name).collect();
        assert_eq!(names, crate::tests!(@scenarios names));
    }
}
