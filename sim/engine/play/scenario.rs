//! A scenario: a name, and the source of its events.
//!
//! The system under test is a [`Service`] with its [`Clients`] and its own scenarios. There are two
//! ways to get one:
//!
//! - Implement [`Subject`](crate::subject::Subject) for your own service.
//! - Use `metadata::SYSTEM`, YAKt's metadata service.

use std::path::Path;
use std::pin::Pin;

use yakt_base::machine::Version;
use yakt_cluster::recovery::Backup;
use yakt_cluster::recovery::report::RecordedCommand;

use super::run::Run;
use crate::cluster::service::Service;
use crate::faults::Schedule;
use crate::faults::draw::{Theme, add_late_non_voter, draw_upgrade, is_upgrade, vary_upgrade};
use crate::faults::stage::upgrade;
use crate::incident::{self, Incident};
use crate::load::Clients;
use crate::record::Violation;
use crate::record::exemptions::Exemption;

/// The system under test. A process simulates only one system, so the system is never freed.
pub type Sut = &'static dyn System;

/// A service with its clients and scenarios.
pub trait System: Service + Clients {
    /// The command that starts this program, such as `cargo sim`. Reports and failures contain it.
    fn command(&self) -> String;

    /// The arguments with which this program is started for a run.
    fn arguments(&self) -> Vec<String> {
        Vec::new()
    }

    /// Scenarios that only this system has, in addition to [the common ones](super::of).
    fn scenarios(&'static self) -> Vec<Scenario> {
        Vec::new()
    }

    /// The cases in which a checker does not judge this system, in any of its scenarios.
    fn exemptions(&self) -> &'static [Exemption] {
        &[]
    }

    /// The state of `backup` as a run starts from it: see `Backup::without_credentials`.
    ///
    /// # Errors
    ///
    /// The reason why no run can start from it.
    fn admit(&self, backup: &Backup) -> Result<Backup, String>;

    /// Whether a state with `version` is one of the previous program.
    fn is_behind(&self, version: Version) -> bool;

    /// Whether a run proposes this command of a report. The nodes make other commands themselves.
    fn plays_recorded(&self, _command: &RecordedCommand) -> bool {
        true
    }
}

/// Lets all runs of this process start from the report or the backup in `file`.
///
/// # Errors
///
/// The reason why no run can start from it.
pub fn start_from(system: Sut, file: &Path) -> Result<(), String> {
    Incident::read(file)?.begin(|backup| {
        let state = system.admit(backup)?;
        let version = state.summary().version;
        if system.is_behind(version) && !system.has_previous() {
            return Err(format!(
                "its state has {version}, which is older than this program; name the previous program \
                 too, so that the runs upgrade it"
            ));
        }
        Ok(state)
    })
}

/// `path` as a word of a shell.
pub(crate) fn quoted(path: &Path) -> String {
    let text = path.display().to_string();
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "/._-+:@".contains(it);
    if text.chars().all(is_plain) { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

/// The beginning of a command that repeats a run of this process.
pub(crate) fn program(system: Sut) -> String {
    let start = incident::current().map(|it| format!(" --start {}", quoted(&it.file)));
    system.command() + &start.unwrap_or_default()
}

/// The whole table of exemptions: the common rows, and those of `system` and of its scenarios.
pub(crate) fn exemptions_of(system: Sut) -> Vec<Exemption> {
    let mut table = crate::check::exemptions::ALL.to_vec();
    let systems = system.scenarios().into_iter().map(Scenario::system);
    for row in [system].into_iter().chain(systems).flat_map(System::exemptions) {
        if !table.contains(row) {
            table.push(*row);
        }
    }
    table
}

/// The command that runs `seed` of the scenario `name` again.
#[must_use]
pub(crate) fn run_command(system: Sut, name: &str, seed: u64) -> String {
    format!("{} run --scenario {name} --seed {seed}", program(system))
}

/// The future of a scripted run.
pub type Scripted = Pin<Box<dyn Future<Output = Result<Run, Violation>>>>;

/// A kind of run of a system.
#[derive(Clone, Copy)]
pub struct Scenario {
    /// Its name on the command line.
    pub name: &'static str,
    /// Its description, in one line.
    pub about: &'static str,
    pub(super) source: Source,
    pub(super) system: Sut,
    /// Whether a run takes seconds of real time.
    pub(crate) is_long: bool,
    /// Whether `--scenario drawn` leaves it out.
    pub is_special: bool,
    /// Whether a sweep of it can demand every site: see `Site::needs_all_faults`.
    pub(crate) has_all_faults: bool,
}

/// The source of a scenario's events.
#[derive(Clone, Copy)]
pub enum Source {
    Scripted(fn(Run) -> Scripted),
    Drawn(Theme),
    /// Like `Drawn`. The function adds the steps of the service.
    Extended(Theme, fn(&mut Schedule)),
    /// Like `Extended`. The first function draws the schedule in place of the theme.
    Shaped(Theme, fn(Theme, u64) -> Schedule, fn(&mut Schedule)),
    /// The file from which the runs of this process start.
    Incident(fn(Sut, &'static str, &Incident, u64) -> Schedule),
}

impl std::fmt::Debug for Scenario {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

impl Scenario {
    pub const fn new(system: Sut, name: &'static str, about: &'static str, source: Source) -> Self {
        Self {
            name,
            about,
            source,
            system,
            is_long: false,
            is_special: false,
            has_all_faults: false,
        }
    }

    #[must_use]
    pub const fn long(self) -> Self {
        Self { is_long: true, ..self }
    }

    pub(super) const fn special(self) -> Self {
        Self { is_special: true, ..self.long() }
    }

    /// A *drawn* scenario of `system`: its faults and client operations are generated from the
    /// seed.
    #[must_use]
    pub const fn drawn(system: Sut, theme: Theme, about: &'static str) -> Self {
        Self::new(system, theme.name, about, Source::Drawn(theme))
    }

    /// Like [`drawn`](Self::drawn), and `extend` adds steps to each schedule.
    pub(crate) const fn extended(
        system: Sut,
        theme: Theme,
        about: &'static str,
        extend: fn(&mut Schedule),
    ) -> Self {
        Self::new(system, theme.name, about, Source::Extended(theme, extend))
    }

    /// A scripted scenario of `system`.
    #[must_use]
    pub const fn scripted(
        system: Sut,
        name: &'static str,
        about: &'static str,
        play: fn(Run) -> Scripted,
    ) -> Self {
        Self::new(system, name, about, Source::Scripted(play))
    }

    /// The system that it simulates.
    #[must_use]
    pub fn system(self) -> Sut {
        self.system
    }

    /// The schedule of `seed`, if this scenario is drawn.
    #[must_use]
    pub fn draw(self, seed: u64) -> Option<Schedule> {
        let (theme, mut schedule) = match self.source {
            Source::Scripted(_) => return None,
            Source::Incident(draw) => {
                return Some(draw(self.system, self.name, incident::current()?, seed));
            }
            Source::Drawn(theme) | Source::Extended(theme, _) => {
                (theme, Theme { nodes: self.system.nodes(), ..theme }.draw(self.system, seed))
            }
            Source::Shaped(theme, draw, _) => (theme, draw(theme, seed)),
        };
        theme.add_conditions(&mut schedule);
        if is_upgrade(self.name) {
            upgrade::shorten_logs(&mut schedule);
            schedule.upgrade = Some(draw_upgrade(&schedule));
            add_late_non_voter(&mut schedule);
        }
        if let Source::Extended(_, extend) | Source::Shaped(_, _, extend) = self.source {
            extend(&mut schedule);
        }
        if let Some(floor) = self.system.floor().filter(|_| is_upgrade(self.name)) {
            vary_upgrade(&mut schedule, floor);
        }
        schedule.faults.sort_by_key(|planned| planned.at);
        Some(schedule)
    }
}

/// The description of a run to execute.
#[derive(Clone, Debug)]
pub enum Script {
    /// A scenario with a seed.
    Seed(Scenario, u64),
    /// A schedule.
    Schedule(Box<Schedule>),
}

impl Script {
    /// The name of its scenario, and its seed.
    #[must_use]
    pub fn name(&self) -> (String, u64) {
        match self {
            Self::Seed(scenario, seed) => (scenario.name.to_owned(), *seed),
            Self::Schedule(schedule) => (schedule.scenario.clone(), schedule.seed),
        }
    }

    /// The system that the scenario belongs to. A schedule only names its scenario, so the name is
    /// looked up in `default`. Returns `default` if the name is unknown.
    #[must_use]
    pub fn system(&self, default: Sut) -> Sut {
        match self {
            Self::Seed(scenario, _) => scenario.system,
            Self::Schedule(schedule) => {
                let found = super::find(default, &schedule.scenario);
                found.map_or(default, |scenario| scenario.system)
            }
        }
    }

    /// Its schedule, if it has one.
    #[must_use]
    pub fn schedule(&self) -> Option<Schedule> {
        match self {
            Self::Seed(scenario, seed) => scenario.draw(*seed),
            Self::Schedule(schedule) => Some((**schedule).clone()),
        }
    }
}
