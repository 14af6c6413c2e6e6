//! The test that [`check!`](crate::check_app) generates.
//!
//! The test is also the simulator's program. The runner starts it again for each run. Arguments
//! after a second `--` are a command of [`cli`], which the test harness takes for names of tests.

#![expect(clippy::disallowed_methods, reason = "it is not simulated: it writes files, and exits")]

use std::error::Error;
use std::ffi::OsString;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::{env, fs, io, process};

use serde_json::json;

use super::mistake::guarded;
use super::system::{CHECK, CHECK_UPGRADE};
use super::variants::{self, COMMANDS, OUTPUTS};
use crate::check::linear::brief;
use crate::cli::shrink::{Search, Size, pinned, with_requests_if_alike};
use crate::cli::{self, file_stem};
use crate::faults::Schedule;
use crate::faults::shrink::{self, Trial};
use crate::load::operation::Operation;
use crate::play::scenario::Sut;
use crate::record::coverage::Coverage;
use crate::runner::groups::Case;
use crate::runner::{Build, Failure, Kind, Piece, Plan, Runner, Seeds, Wants, Work, child};
use crate::suite::{self, Suite};

/// The name of the generated test.
const TEST: &str = "simulation";

/// The default number of seeds. No time limit applies, so every machine reaches the same verdict.
pub(super) const SEEDS: u64 = 20;

/// The number of runs in the search for a smaller schedule.
const SHRINK_RUNS: u64 = 250;

/// A failure lists the faults and operations of a schedule that has at most this many.
const LISTED_MAX: usize = 20;

/// The result of the macro's options.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct Simulation {
    pub system: Sut,
    /// The number of seeds, unless variables of the environment select them.
    pub seeds: u64,
    /// The options about callers that the service could use, but does not.
    pub(super) lacking: [Option<&'static str>; 2],
}

impl Simulation {
    /// Like [`test`](Self::test), with its own number of seeds.
    pub fn test(self, module: &str) -> Result<(), Box<dyn Error>> {
        run(self, module)
    }

    /// The cases that the runs of `coverage` have not tested.
    pub fn notes(self, coverage: &Coverage) -> Vec<String> {
        let never = [COMMANDS, OUTPUTS].into_iter().filter_map(|kind| {
            let names = Some(variants::missing(coverage, kind)).filter(|it| !it.is_empty())?;
            Some(format!("these {kind} never occurred: {}", names.join(", ")))
        });
        let unjudged = self.lacking.into_iter().flatten();
        never
            .chain(unjudged.map(|it| format!("no rule `{it}` says what a caller may see")))
            .collect()
    }
}

/// The place of the macro's call.
#[derive(Clone, Copy, Debug)]
pub struct Place {
    pub package: &'static str,
    /// The name of the binary or the example.
    pub program: Option<&'static str>,
    pub is_integration_test: bool,
    pub module: &'static str,
}

impl Place {
    /// The arguments that make this program run only the test.
    pub(super) fn arguments(self) -> Vec<String> {
        suite::arguments(&test_path(self.module).join("::"))
    }

    /// The command that starts the test as a simulator.
    pub(super) fn command(self) -> String {
        self.command_for(&env::current_exe().unwrap_or_default())
    }

    fn command_for(self, executable: &Path) -> String {
        let name = self.module.split("::").next().unwrap_or_default();
        let target = match self.program {
            Some(program) => suite::target(executable, program),
            // The name of a crate has `_` for each `-` in the name of its target.
            None if self.is_integration_test => format!("--test '{}'", name.replace('_', "?")),
            None => "--lib".to_owned(),
        };
        // Debug assertions change a run.
        let is_release = executable.ancestors().nth(2).is_some_and(|it| it.ends_with("release"));
        let profile = if is_release { " --release" } else { "" };
        let (package, test) = (self.package, test_path(self.module).join("::"));
        format!("cargo test{profile} -p {package} {target} -- --exact {test} --")
    }
}

/// The path of the test in `module`, without the name of the crate.
fn test_path(module: &str) -> Vec<&str> {
    module.split("::").skip(1).chain([TEST]).collect()
}

fn run(simulation: Simulation, module: &str) -> Result<(), Box<dyn Error>> {
    let Simulation { system, seeds, .. } = simulation;
    if child(system).is_some() {
        // The runner has the outcome as a message.
        process::exit(0);
    }
    // `--` takes the place of the program's name.
    let mut arguments: Vec<OsString> = env::args_os().skip_while(|it| it != "--").collect();
    // `cargo test -q` appends this flag.
    arguments.pop_if(|it| it == "--quiet");
    if arguments.len() > 1 {
        process::exit(cli::run_arguments(system, arguments).into());
    }
    let name = test_path(module).join("-");
    let (kept, suite) = (Path::new("tests/schedules").join(&name), Suite::new(system)?);
    suite::schedules(&kept)?.iter().try_for_each(|path| suite.replay(path))?;

    let runner = suite.runner();
    let sweep = runner.sweep(&plan(system, seeds), &mut |_, _| {})?;
    let failures = sweep.groups.iter().filter_map(|(_, it)| Some((it.cases.first()?, &it.example)));
    if let Some((case, failure)) = failures.min_by_key(|(case, _)| **case) {
        return Err(describe(system, runner, *case, failure, (&name, &kept))?.into());
    }
    println!("{name}: {} runs", sweep.runs);
    // The test harness hides the output of `println!` if a test passes.
    let notes = simulation.notes(&sweep.coverage).into_iter().map(|it| format!("{name}: {it}\n"));
    Ok(io::Write::write_all(&mut io::stderr(), notes.collect::<String>().as_bytes())?)
}

/// The folder `sim` in the target directory, which contains this program as `PROFILE/deps/NAME`.
fn folder() -> PathBuf {
    let program = env::current_exe().unwrap_or_default();
    program.ancestors().nth(3).unwrap_or(Path::new("target")).join("sim")
}

fn plan(system: Sut, seeds: u64) -> Plan {
    let pieces =
        [CHECK.name, CHECK_UPGRADE.name].into_iter().flat_map(|name| Piece::find(system, name));
    Plan {
        pieces: pieces.collect(),
        seeds: Seeds::from_env(seeds),
        twice_every: SEEDS,
        time: None,
        failures_max: Some(1),
        traces: folder(),
    }
}

/// Shrinks the failed run, writes its schedule and its report, and describes it.
fn describe(
    system: Sut,
    runner: &Runner,
    case: Case,
    failure: &Failure,
    (name, kept): (&str, &Path),
) -> Result<String, Box<dyn Error>> {
    let (Case { scenario, seed, .. }, again) = (case, case.command(system, failure.kind));
    let piece = Piece::find(system, scenario)?;
    // A mistake in a generated value leaves no schedule.
    let schedule = guarded("a strategy", || piece.draw(system, seed)).ok().flatten();
    let is_repeatable = !matches!(failure.kind, Kind::Hang | Kind::NonDeterminism);
    let Some(schedule) = schedule.filter(|_| is_repeatable) else {
        return Ok(format!("{}\n\n  again: {again}", headline(failure)));
    };
    let folder = folder().join(name);
    fs::create_dir_all(&folder)?;
    let file = folder.join(file_stem(scenario, seed)).with_extension("json");
    let smallest = shrink(runner, schedule, failure, &file)?;
    // Values still mean the same after a change of the strategies, but seeds do not.
    let stored = with_requests_if_alike(runner, &smallest, &failure.signature(), &file)?;
    let smallest = stored.unwrap_or(smallest);
    fs::write(&file, Build::stamp(&smallest)?)?;
    let replay = format!("{} replay '{}'", system.command(), file.display());
    let page = file.with_extension("html");
    let wants = Wants { report: Some(&page), command: Some(&replay), ..Wants::default() };
    let run = runner.run(&Work::Schedule(&smallest), wants)?;

    let mut text = headline(run.end.failure().as_ref().unwrap_or(failure));
    writeln!(text, "\n\nSeed {seed} of `{scenario}` shrinks to {}", Size::of(&smallest))?;
    writeln!(text, "{}\n  again:  {replay}\n  whole:  {again}", listing(&smallest))?;
    if run.report {
        writeln!(text, "  report: {}", page.display())?;
    }
    writeln!(text, "  To keep it as a test, copy the JSON file into {}/", kept.display())?;
    Ok(text)
}

fn headline(Failure { kind, what, place, output }: &Failure) -> String {
    // A panic in this folder only ends a run, and its message names the place of the mistake.
    let folder = Path::new(file!()).parent().unwrap_or(Path::new(""));
    let is_own = |place| Path::new(place).parent().is_some_and(|it| folder.ends_with(it));
    match place {
        Some(place) if !is_own(place) => format!("{kind}: {what}\n  at {place}"),
        None if *kind == Kind::NonDeterminism => format!("{what}\n{output}"),
        _ => what.clone(),
    }
}

/// Runs that pass take longest, so this first tries the cuts that most failures survive.
fn shrink(
    runner: &Runner,
    mut best: Schedule,
    failure: &Failure,
    file: &Path,
) -> Result<Schedule, Box<dyn Error>> {
    let cuts: [fn(&mut Schedule); 7] = [
        |it| it.faults.clear(),
        |it| it.clients.iter_mut().flatten().for_each(|it| it.not_before = 0),
        |it| it.clients.iter_mut().flatten().for_each(|it| it.pause = 1_000),
        |it| {
            it.settings.duration_millis = (it.settings.duration_millis / 2).max(500);
        },
        |it| it.clients.iter_mut().skip(1).for_each(Vec::clear),
        |it| it.clients.iter_mut().for_each(|it| it.truncate(it.len().div_ceil(2))),
        |it| it.clients.iter_mut().for_each(|it| it.retain(super::clients::proposes)),
    ];
    let mut search = Search::quiet(runner, failure.signature(), SHRINK_RUNS);
    for cut in cuts {
        while search.goes_on() {
            let mut candidate = best.clone();
            cut(&mut candidate);
            if candidate == best || !search.fails(&candidate) {
                break;
            }
            best = candidate;
        }
    }
    let smallest = shrink::shrink(&pinned(&mut search, best, file)?, &mut search);
    search.finish()?;
    Ok(smallest)
}

/// The faults and the operations of a small schedule, one in each line.
fn listing(schedule: &Schedule) -> String {
    let faults = schedule.faults.iter();
    let mut lines: Vec<_> =
        faults.map(|it| format!("at {} ms: {}", it.at, json!(it.fault))).collect();
    lines.extend(schedule.upgrade.iter().flatten().map(|it| format!("upgrade: {}", json!(it))));
    for (client, operations) in (1..).zip(&schedule.clients) {
        for Operation { not_before, request, .. } in operations {
            let time =
                Some(not_before / 1_000).filter(|it| *it > 0).map(|it| format!("at {it} ms: "));
            let parts = request.iter().map(|(name, value)| format!(" {name} {value}"));
            lines.push(format!(
                "{}c{client}:{}",
                time.unwrap_or_default(),
                parts.collect::<String>()
            ));
        }
    }
    if lines.len() > LISTED_MAX {
        lines = vec!["To shrink it further, replace `replay` with `shrink --file`.".to_owned()];
    }
    lines.iter().map(|line| format!("  {}\n", brief(line))).collect::<Vec<_>>().concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_names_the_target_and_the_profile() {
        let command = |program, is_integration_test, executable| {
            let place = Place { package: "p", program, is_integration_test, module: "a_b::tests" };
            let command = place.command_for(Path::new(executable));
            command.strip_suffix(" -- --exact tests::simulation --").unwrap().to_owned()
        };
        assert_eq!(command(Some("a-b"), false, "debug/deps/x"), "cargo test -p p --bin a-b");
        assert_eq!(command(Some("e"), false, "debug/examples/x"), "cargo test -p p --example e");
        assert_eq!(command(None, true, "debug/deps/x"), "cargo test -p p --test 'a?b'");
        assert_eq!(command(None, false, "t/release/deps/x"), "cargo test --release -p p --lib");
    }
}
