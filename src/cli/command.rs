//! Parses the command line, and runs a general command.

use std::error::Error;
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{ArgMatches, FromArgMatches, Subcommand};
use tokio::runtime::Builder;
use yakt_base::caught::{note_place, panics_are_caught};
use yakt_base::machine::{Machine, Versions};
use yakt_base::program_name::PROGRAM;

use super::{
    Failure, cert, common, enforce, exit, health, key, members, memory, node, owner, print,
    recovery, report, status, tokens, up,
};
use crate::config::{Layers, Setting};
use crate::show_config;

/// Niceness of the threads that read and write snapshots. When competing with a busy thread, such a
/// thread gets about a tenth of a processor.
#[cfg(target_os = "linux")]
const SNAPSHOT_NICENESS: i32 = 10;

/// A whole program: its extensions of the general commands, and its further commands.
pub trait Commands: node::Extension + health::Extension + report::Extension {
    type Up: up::Extension;
    type Cert: cert::Extension;
    type Further: Subcommand;

    async fn run_further(command: Self::Further) -> Result<(), Failure>;
}

// A comment on a variant would hide the longer help of its arguments.
#[derive(Subcommand)]
enum Command<S: Commands> {
    Node(node::Args<S::NodeFlags>),
    Config(show_config::Args<S::NodeFlags>),
    /// Make an empty data directory the first node of a new cluster
    ///
    /// Beyond loopback, a node with an empty directory, security options and no -e does not start,
    /// because it may have lost its disk. For a new cluster, run this command once with the options of
    /// that node. Never put it into a unit file or a script that starts the node.
    Init(node::Args<S::NodeFlags>),
    Up(up::Args<S::Up>),
    Health(health::Args),
    Status(status::Args),
    /// Create and replace the key that secures a cluster
    #[command(subcommand)]
    Key(key::Command),
    Cert(cert::Args<S::Cert>),
    Enforce(enforce::Args),
    /// Create, list and revoke tokens
    Tokens(common::Args<tokens::Command>),
    Remove(members::RemoveArgs),
    Promote(members::PromoteArgs),
    Transfer(members::TransferArgs),
    Upgrade(members::UpgradeArgs),
    Skip(members::SkipArgs),
    Dismiss(members::DismissArgs),
    Report(report::Args<S::ReportFlags>),
    Backup(recovery::backup::Args),
    Restore(recovery::restore::Args),
    Recover(recovery::recover::Args),
    Inspect(recovery::inspect::Args<S::InspectFlags>),
    Try(recovery::trial::TryArgs),
    Accept(recovery::trial::AcceptArgs),
    #[command(flatten)]
    Further(S::Further),
    /// Print a script that completes commands in a shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
}

/// All commands of `S`. `--version` prints `release`, and the supported versions of the data.
pub fn define<S: Commands>(release: &str, about: &'static str) -> clap::Command {
    owner::identify(S::machine_path());
    let version = format!("{release}, {}", Versions::of::<S::Machine>());
    Command::<S>::augment_subcommands(clap::Command::new(PROGRAM.as_str()))
        .about(about)
        .version(&*version.leak())
        .propagate_version(true)
        .subcommand_required(true)
        .arg_required_else_help(true)
}

/// The parts of a node that a program chooses when it runs.
#[derive(Default)]
pub struct Own<M: Machine> {
    pub(super) additions: Vec<node::Addition<M>>,
    /// Further flags for the nodes of `up`.
    pub(super) node_flags: Vec<String>,
}

/// The parsed command line.
pub struct Parsed {
    pub matches: ArgMatches,
    all: clap::Command,
    settings: Vec<Setting>,
}

impl Parsed {
    /// Parses the command line. The options of a node also come from the environment and a file.
    pub fn with(all: clap::Command) -> Self {
        let mut words: Vec<_> = std::env::args_os().collect();
        let mut settings = Vec::new();
        let name =
            words.get(1).filter(|name| *name == "node" || *name == "config" || *name == "init");
        // A service's own command may have one of these names.
        let is_of_node =
            |it: &&clap::Command| it.get_arguments().any(|arg| arg.get_id() == "ensemble");
        if let Some(command) = name.and_then(|name| all.find_subcommand(name)).filter(is_of_node) {
            // `config --json` is not an option of a node.
            let options = command
                .clone()
                .mut_args(|arg| if arg.get_id() == "json" { arg.hide(true) } else { arg });
            let layered = Layers::new(node::VARIABLES).read(&options, &words[1..]);
            let layered = layered.unwrap_or_else(|error| {
                clap::Error::raw(ErrorKind::InvalidValue, print::line(&error.to_string()) + "\n")
                    .exit()
            });
            words.extend(layered.flags.into_iter().map(Into::into));
            settings = layered.settings;
        }
        Self { matches: all.clone().get_matches_from(words), all, settings }
    }

    pub async fn run<S: Commands>(self, own: Own<S::Machine>) -> Result<(), Box<dyn Error>> {
        let result = match Command::<S>::from_arg_matches(&self.matches)? {
            Command::Node(args) => node::run::<S>(args, own.additions).await,
            Command::Config(args) => show_config::run::<S>(&args, self.settings),
            Command::Up(args) => up::run(args, &own.node_flags).await,
            Command::Health(args) => health::run::<S>(args).await,
            Command::Status(args) => status::run(args).await,
            Command::Init(args) => node::init::<S>(args).await,
            Command::Key(command) => key::run(&command),
            Command::Enforce(args) => enforce::run(args).await,
            Command::Cert(args) => cert::run(args),
            Command::Tokens(args) => tokens::run(args).await,
            Command::Remove(args) => members::remove(args).await,
            Command::Promote(args) => members::promote(args).await,
            Command::Transfer(args) => members::transfer(args).await,
            Command::Upgrade(args) => members::upgrade(args).await,
            Command::Report(args) => report::run::<S>(args).await,
            Command::Backup(args) => recovery::backup::run::<S>(args).await,
            Command::Restore(args) => recovery::restore::run::<S>(args).await,
            Command::Recover(args) => recovery::recover::run::<S>(args).await,
            Command::Skip(args) => members::skip(args).await,
            Command::Dismiss(args) => members::dismiss(args).await,
            Command::Try(args) => recovery::trial::run::<S>(args).await,
            Command::Accept(args) => recovery::trial::accept::<S>(args).await,
            Command::Inspect(args) if args.dump.is_given() => args.dump.run::<S>(&args.path).await,
            Command::Inspect(args) => S::inspect(args).await,
            Command::Further(command) => Box::pin(S::run_further(command)).await,
            Command::Completions { shell } => completions(shell, self.all),
        };
        result.map_err(|error| error as _)
    }
}

fn completions(shell: clap_complete::Shell, mut all: clap::Command) -> Result<(), Failure> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut all, PROGRAM.as_str(), &mut script);
    print::result(String::from_utf8(script)?.trim_end())
}

/// The runtime of a node.
///
/// A write passes through a dozen tasks. Each task does little work, and wakes the next one. On one
/// thread, this costs almost nothing. Between threads, each wake-up is a system call and a context
/// switch, and these were most of the cost of a write. Long work runs in separate threads
/// (`Env::worker`, `Env::blocking`). See decision 0008.
pub fn one_thread() -> Builder {
    let mut builder = Builder::new_current_thread();
    builder.on_thread_start(give_way).max_blocking_threads(memory::blocking_threads());
    builder
}

/// Runs `work` to its end, and reports a failure.
pub fn finish(
    mut runtime: Builder,
    work: impl Future<Output = Result<(), Box<dyn Error>>>,
) -> ExitCode {
    // A command reports a caught panic of the machine in its own words.
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if panics_are_caught() {
            note_place(panic);
        } else {
            print(panic);
        }
    }));
    let runtime = match runtime.enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return exit::failed(&error),
    };
    let result = runtime.block_on(work);
    // Another thread may still write to a disk. The process does not wait for it, because an
    // interrupted write damages no file.
    runtime.shutdown_background();
    result.map_or_else(|error| exit::failed(&*error), |()| ExitCode::SUCCESS)
}

/// Lowers the priority of this thread. The runtime of a node starts threads for work that can wait,
/// such as taking a snapshot. Work that readiness waits for has other threads: see `Env::urgent`.
fn give_way() {
    // Other systems have one niceness for the whole process.
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::process::nice(SNAPSHOT_NICENESS) {
        tracing::debug!(%error, "cannot lower the priority of snapshot threads");
    }
}
