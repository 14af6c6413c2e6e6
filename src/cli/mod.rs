//! The command line.
//!
//! | command | does |
//! |---|---|
//! | `yakt node` | runs one node |
//! | `yakt up` | runs a whole cluster on this machine |
//! | `yakt status` | shows the nodes of a cluster |
//! | `yakt health` | checks nodes, brokers and partitions |
//! | `yakt config` | prints the settings of a node |
//! | `yakt cert`, `tokens` | creates and revokes credentials |
//! | `yakt remove` | removes a node from its cluster |
//! | `yakt transfer` | makes a node the leader |
//! | `yakt upgrade` | activates the newest version |
//! | `yakt backup`, `restore` | copies the state of a cluster, and founds a cluster from the copy |
//! | `yakt inspect`, `recover` | verifies a stopped node, and makes it the only voter |
//! | `yakt bench` | puts load on a cluster and measures it |
//! | `yakt brokers`, `topics`, `partitions` | shows and changes brokers and topics |
//! | `yakt rebalance` | evens out replicas and leaders |
//! | `yakt configs`, `features` | shows and changes settings |
//! | `yakt kafka` | shows Kafka mode, turns it on, and prints a broker's settings |
//! | `yakt watch` | prints every change of the metadata |
//! | `yakt completions` | prints a script that completes commands in a shell |
//!
//! `node` runs a node in the current process, and `up` starts one `yakt node` process per node. `config`,
//! `cert`, `restore`, `inspect` and `recover` work on files. The other commands, except `completions`, are HTTP clients.

#![expect(clippy::disallowed_methods, reason = "the command line is never simulated")]

use std::process::ExitCode;
use std::sync::LazyLock;

use clap::error::ErrorKind;
use clap::{CommandFactory, Parser, Subcommand};
use tokio::runtime::Builder;
use yakt::client::{Client, ClientError};
use yakt::config::{ConfigError, Layers, Setting};
use yakt::env::TokioEnv;
use yakt::machine::Versions;
use yakt::metadata::State;
use yakt::node::{MemberStatus, RunError};
use yakt::raft::OpenError;

mod bench;
mod cert;
mod config;
mod files;
mod health;
mod kafka;
mod limits;
mod members;
mod memory;
mod metadata;
mod node;
mod print;
mod quota;
mod recovery;
mod remote;
mod status;
mod table;
mod tokens;
mod up;

/// The release, and the versions of the data that it supports.
static VERSION: LazyLock<String> =
    LazyLock::new(|| format!("{}, {}", env!("CARGO_PKG_VERSION"), Versions::of::<State>()));

/// The metadata quorum of a Kafka-like cluster.
#[derive(Parser)]
#[command(version = VERSION.as_str(), about, propagate_version = true, arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

// A comment on a variant would hide the longer help of its arguments.
#[derive(Subcommand)]
enum Command {
    Node(node::Args),
    Config(config::Args),
    Up(up::Args),
    Health(health::Args),
    Status(status::Args),
    Cert(cert::Args),
    /// Create, list and revoke tokens
    Tokens(metadata::Args<tokens::Command>),
    Remove(members::RemoveArgs),
    Transfer(members::TransferArgs),
    Upgrade(members::UpgradeArgs),
    Backup(recovery::backup::Args),
    Restore(recovery::restore::Args),
    Recover(recovery::recover::Args),
    Inspect(recovery::inspect::Args),
    Bench(bench::Args),
    /// Show, drain and remove brokers
    Brokers(metadata::Args<metadata::brokers::Command>),
    /// Show, create and delete topics
    Topics(metadata::Args<metadata::topics::Command>),
    /// List and move partitions, and elect their leaders
    Partitions(metadata::Args<metadata::partitions::Command>),
    Rebalance(metadata::moves::Args),
    /// Show and change configs of topics and brokers
    Configs(metadata::Args<metadata::configs::Command>),
    /// Show and set the levels of features
    Features(metadata::Args<metadata::features::Command>),
    /// Set up Kafka's brokers, or move a cluster from or to Kafka's controllers
    Kafka(metadata::Args<metadata::kafka::Command>),
    Watch(metadata::watch::Args),
    #[command(hide = true)]
    DemoBroker(up::demo::Args),
    /// Print a script that completes commands in a shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
}

/// Niceness of the threads that read and write snapshots. When competing with a busy thread, such a
/// thread gets about a tenth of a processor.
#[cfg(target_os = "linux")]
const SNAPSHOT_NICENESS: i32 = 10;

/// Exit status of a node that was removed from its cluster. A supervisor must not start it again,
/// because it would join again. `yakt node --help` lists the other statuses.
const REMOVED_STATUS: u8 = 3;

/// Exit status of a node whose data directory lacks data that the cluster relies on. A supervisor
/// must not start the node again, because it would stop again.
const CONDEMNED_STATUS: u8 = 4;

/// Exit status of a node whose program does not support the version of the data. A supervisor must
/// not start the same program again.
const INCOMPATIBLE_STATUS: u8 = 5;

/// An error that is printed for the user.
type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Exit status after wrong flags, as clap has it.
const USAGE_STATUS: u8 = 2;

/// A failure that the command's output has explained.
#[derive(Debug, thiserror::Error)]
#[error("see above")]
struct Reported(ExitCode);

/// Parses the command line. The options of a node also come from the environment and a file.
fn parse() -> (Cli, Vec<Setting>) {
    let mut words: Vec<_> = std::env::args_os().collect();
    let mut settings = Vec::new();
    let mut all = Cli::command();
    let name = words.get(1).filter(|name| *name == "node" || *name == "config");
    if let Some(command) = name.and_then(|name| all.find_subcommand_mut(name)) {
        // `yakt config --json` is not an option of a node.
        let options = command
            .clone()
            .mut_args(|arg| if arg.get_id() == "json" { arg.hide(true) } else { arg });
        let layered = Layers::new(node::VARIABLES).read(&options, &words[1..]);
        let layered = layered.unwrap_or_else(|error| {
            clap::Error::raw(ErrorKind::InvalidValue, print::line(&error.to_string()) + "\n").exit()
        });
        words.extend(layered.flags.into_iter().map(Into::into));
        settings = layered.settings;
    }
    (Cli::parse_from(words), settings)
}

pub(crate) fn main() -> ExitCode {
    let (cli, settings) = parse();
    let runtime = match cli.command {
        Command::Bench(_) => Builder::new_multi_thread().enable_all().build(),
        // A write passes through a dozen tasks. Each task does little work, and wakes the next one.
        // On one thread, this costs almost nothing. Between threads, each wake-up is a system call
        // and a context switch, and these were most of the cost of a write. Long work runs in
        // separate threads (`Env::worker`, `Env::blocking`). See decision 0008.
        _ => Builder::new_current_thread()
            .enable_all()
            .on_thread_start(give_way)
            .max_blocking_threads(memory::blocking_threads())
            .build(),
    };
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => return failed(&error.into()),
    };
    let result = match cli.command {
        Command::Node(args) => runtime.block_on(node::run(args)),
        Command::Config(args) => config::run(&args, settings),
        Command::Cert(args) => cert::run(args),
        Command::Tokens(args) => runtime.block_on(tokens::run(args)),
        Command::Health(args) => runtime.block_on(health::run(args)),
        Command::Rebalance(args) => runtime.block_on(metadata::moves::rebalance(args)),
        Command::DemoBroker(args) => runtime.block_on(up::demo::run(args)),
        Command::Up(args) => runtime.block_on(up::run(args)),
        Command::Status(args) => runtime.block_on(status::run(args)),
        Command::Remove(args) => runtime.block_on(members::remove(args)),
        Command::Transfer(args) => runtime.block_on(members::transfer(args)),
        Command::Upgrade(args) => runtime.block_on(members::upgrade(args)),
        Command::Backup(args) => runtime.block_on(recovery::backup::run(args)),
        Command::Restore(args) => runtime.block_on(recovery::restore::run(args)),
        Command::Recover(args) => runtime.block_on(recovery::recover::run(args)),
        Command::Inspect(args) => runtime.block_on(recovery::inspect::run(args)),
        Command::Bench(args) => runtime.block_on(bench::run(args)),
        Command::Brokers(args) => runtime.block_on(metadata::brokers::run(args)),
        Command::Topics(args) => runtime.block_on(metadata::topics::run(args)),
        Command::Partitions(args) => runtime.block_on(metadata::partitions::run(args)),
        Command::Configs(args) => runtime.block_on(metadata::configs::run(args)),
        Command::Features(args) => runtime.block_on(metadata::features::run(args)),
        Command::Kafka(args) => runtime.block_on(metadata::kafka::run(args)),
        Command::Watch(args) => runtime.block_on(metadata::watch::run(args)),
        Command::Completions { shell } => completions(shell),
    };
    // Another thread may still write to a disk. The process does not wait for it, because an
    // interrupted write damages no file.
    runtime.shutdown_background();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => failed(&error),
    }
}

fn completions(shell: clap_complete::Shell) -> Result<(), Failure> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "yakt", &mut script);
    print::result(String::from_utf8(script)?.trim_end())
}

/// Lowers the priority of this thread. The runtime of a node starts threads only to read and write
/// snapshots, and no request waits for those.
fn give_way() {
    // Other systems have one niceness for the whole process.
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::process::nice(SNAPSHOT_NICENESS) {
        tracing::debug!(%error, "cannot lower the priority of snapshot threads");
    }
}

fn failed(error: &Failure) -> ExitCode {
    if !error.is::<Reported>() {
        print::notice(format_args!("yakt: {error}\n"));
    }
    if let Some(ConfigError::Usage(_)) = error.downcast_ref() {
        print::notice("For more information, try '--help'.\n");
    }
    match error.downcast_ref().and_then(ClientError::code) {
        Some("tls_required") => print::notice("Give --tls-ca FILE, or set YAKT_TLS_CA.\n"),
        Some("unauthenticated") => {
            print::notice("Give --token-file or --tls-cert, or set YAKT_TOKEN or YAKT_TLS_CERT.\n");
        }
        _ => {}
    }
    if let Some(ClientError::NoAnswer(_) | ClientError::Invalid(_)) = error.downcast_ref() {
        print::notice(
            "Start the node, or give the HTTP address of another one. Unless --http says \
             otherwise, a node's HTTP port is its Raft port + 1.\n",
        );
    }
    exit_code(error)
}

fn exit_code(error: &Failure) -> ExitCode {
    if let Some(Reported(code)) = error.downcast_ref() {
        return *code;
    }
    if let Some(ConfigError::Usage(_)) = error.downcast_ref() {
        return ExitCode::from(USAGE_STATUS);
    }
    match error.downcast_ref() {
        Some(RunError::Removed(_)) => ExitCode::from(REMOVED_STATUS),
        Some(RunError::Breach(_) | RunError::Open(OpenError::Condemned)) => {
            ExitCode::from(CONDEMNED_STATUS)
        }
        Some(RunError::Incompatible(_) | RunError::Open(OpenError::Newer(_))) => {
            ExitCode::from(INCOMPATIBLE_STATUS)
        }
        _ => ExitCode::FAILURE,
    }
}

/// A client that only checks changes. Fails if a node may run a release that would make them.
async fn dry(client: Client<TokioEnv>) -> Result<Client<TokioEnv>, Failure> {
    let cluster = client.cluster().await?;
    let is_old = |node: &&MemberStatus| {
        node.versions.is_none() && cluster.active_version.is_none_or(|it| it.machine < 2)
    };
    if let Some(old) = cluster.nodes.iter().find(is_old) {
        return Err(format!("node {} may run a release that would ignore --dry-run", old.id).into());
    }
    Ok(client.validating_only())
}

/// `1 topic` or `2 topics`.
fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Explains `error` if the node runs a release without the requested route.
fn needs_newer_node(error: ClientError, addr: &str) -> Failure {
    if error.code() == Some("unknown_endpoint") {
        return format!("the node at {addr} runs an older release; start the new program there, or ask another node").into();
    }
    error.into()
}

/// Completes when the process is asked to stop, by Ctrl-C, SIGTERM or SIGHUP.
async fn asked_to_stop() -> std::io::Result<()> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let hangup = async {
        if ignores_hangup() {
            return std::future::pending().await;
        }
        signal(SignalKind::hangup())?.recv().await;
        std::io::Result::Ok(())
    };
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
        listened = hangup => listened?,
    }
    Ok(())
}

/// Whether SIGHUP was ignored when this process started, as `nohup` arranges. Installing a handler
/// would defeat `nohup`.
fn ignores_hangup() -> bool {
    // Signal N is bit N - 1 of the hexadecimal mask, and SIGHUP is 1. Only Linux has this file.
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
        .is_some_and(|mask| mask & 1 == 1)
}
