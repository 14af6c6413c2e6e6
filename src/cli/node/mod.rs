//! `yakt node`: one node.

use std::time::Duration;

use axum::Router;
use uuid::Uuid;
use yakt_base::program_name::PROGRAM;
use yakt_cluster::env::{Env, TokioEnv};
use yakt_cluster::node::{Node, NodeOptions, REQUEST_DEADLINE, RunError};
use yakt_cluster::transport::Transport;

use super::exit::{Reported, exit_code};
use super::signals::{asked_to_stop, end_of_stdin};
use super::{Failure, Service, owner};
use crate::config::{ConfigError, LogFormat, NodeFlags, Setting};

mod founding;

pub(super) use self::founding::init;

/// The beginning of the names of a node's environment variables.
pub(super) const VARIABLES: &str = "YAKT_NODE_";

/// Pause between two checks whether a new node serves.
const READINESS_PAUSE: Duration = Duration::from_millis(100);

/// Run one node of a cluster.
///
/// Nodes that all have the same -e list found one cluster. Otherwise, a node with an empty data
/// directory joins the cluster of the members in -e. A node whose directory belongs to a cluster
/// returns to this cluster.
///
/// Without -e, an empty node creates a cluster of one node. Beyond loopback, it also creates the
/// cluster's key, which the other nodes need. If it has security options, it needs `yakt init` first.
///
/// Each flag is also a variable, such as YAKT_NODE_TLS_CERT, and a key in the file of --config. Flags
/// override variables, and variables override the file. `yakt config` prints the result.
///
/// SIGTERM, SIGINT (Ctrl-C) and SIGHUP stop the node cleanly. It finishes the requests in progress,
/// and a leader hands over its leadership. The exit code is 0 after a clean stop, 2 after wrong
/// or insecure flags, 3 after removal from the cluster, 4 if the directory lacks data that the cluster relies
/// on, 5 if this program cannot read the data or replays it to other results, and 1 after any other
/// failure.
#[derive(clap::Args)]
#[expect(clippy::doc_markdown, reason = "this is the text of --help")]
pub(crate) struct Args<F: clap::Args> {
    #[command(flatten)]
    pub(super) flags: NodeFlags,
    /// Stop when standard input ends; `yakt up` sets this, so that its nodes end with it
    #[arg(long, hide = true)]
    stop_with_stdin: bool,
    /// The id that this process returns in HTTP responses; `yakt up` sets it, to recognise its own
    /// nodes
    #[arg(long, hide = true, value_name = "UUID")]
    instance: Option<Uuid>,
    #[command(flatten)]
    further: F,
}

/// The way in which a program serves its node. It may have a further listener.
pub trait Extension: Service {
    /// Its own flags, such as those of the further listener.
    type NodeFlags: clap::Args;
    /// Its settings.
    type Listener: Default;

    /// Applies its flags to the `options` of the node.
    fn configure(_: &Self::NodeFlags, _options: &mut NodeOptions) {}

    /// The settings of the further listener, for the node on `host`.
    fn listener(
        _: &Self::NodeFlags,
        _host: &str,
        _: &NodeOptions,
    ) -> Result<Self::Listener, Failure> {
        Ok(Self::Listener::default())
    }

    /// The address on which it listens.
    fn bound(_: &Self::Listener) -> Option<&str> {
        None
    }

    /// The number of its connections, which the limit on file descriptors may lower.
    fn connections(_: &mut Self::Listener) -> Option<&mut usize> {
        None
    }

    /// Completes its rows for the command `config`. Returns its advertised address, if it presents
    /// the node's certificate.
    fn explain(_: Self::Listener, _: &mut [Setting]) -> Option<String> {
        None
    }

    /// Runs `node`, with HTTP on the address `http`, until it stops. `added` has the routes of the
    /// program's [additions](Addition).
    async fn serve(
        node: Node<TokioEnv, Self::Machine>,
        http: &str,
        further: Self::Listener,
        added: Vec<Router>,
    ) -> Result<(), RunError>;
}

/// Changes a node before it runs, and returns further routes for it.
pub(super) type Addition<M> = Box<dyn FnOnce(&Node<TokioEnv, M>) -> Result<Router, Failure>>;

/// The settings of a node, with the address on which it listens for HTTP.
pub(super) struct Settings<S: Extension> {
    pub(super) options: NodeOptions,
    pub(super) http: String,
    pub(super) further: S::Listener,
}

impl<S: Extension> Settings<S> {
    pub(super) fn of(args: &Args<S::NodeFlags>) -> Result<Self, Failure> {
        let (mut options, http) = args.flags.options()?;
        options.instance = args.instance;
        S::configure(&args.further, &mut options);
        let (_, addr) = args.flags.identity()?;
        let further = S::listener(&args.further, &addr.host, &options)?;
        Ok(Self { options, http, further })
    }
}

pub(super) async fn run<S: Extension>(
    args: Args<S::NodeFlags>,
    additions: Vec<Addition<S::Machine>>,
) -> Result<(), Failure> {
    let spared = super::memory::spare_address_space();
    let log = args.flags.start_log_of(owner::crate_of(S::machine_path()))?;
    if let Err(error) = spared {
        tracing::warn!(%error, "cannot save address space; set MALLOC_ARENA_MAX=1");
    }
    let result = match serve::<S>(&args, additions).await {
        // A collector of JSON lines would lose a plain one.
        Err(error) if args.flags.log_format() == LogFormat::Json => {
            tracing::error!(%error, "failed");
            Err(Reported(exit_code(&*error)).into())
        }
        result => result,
    };
    log.flush();
    result
}

async fn serve<S: Extension>(
    args: &Args<S::NodeFlags>,
    additions: Vec<Addition<S::Machine>>,
) -> Result<(), Failure> {
    let (stop_with_stdin, quota) = (args.stop_with_stdin, args.flags.quota());
    let mut settings = Settings::<S>::of(args)?;
    if founding::makes_key(&settings).await? {
        founding::with_new_key::<S>(settings.options).await?;
        settings = Settings::of(args)?;
    }
    let Settings { mut options, http, mut further } = settings;
    if let Some(fault) = Transport::of_client(&TokioEnv, options.tls.clone()).fault() {
        return Err(ConfigError::Usage(format!("TLS cannot be used: {fault}")).into());
    }
    owner::check(&options.data)?;
    options.connections =
        super::limits::connections(options.connections, S::connections(&mut further));
    options.quota = super::quota::choose(quota);
    tracing::info!(node = options.id, raft = %options.raft_addr, data = %options.data.display(), "starting");
    let node = Node::new(TokioEnv, options);
    let added = additions.into_iter().map(|add| add(&node)).collect::<Result<_, _>>()?;

    if PROGRAM.is_of_service() {
        tokio::spawn(note_owner::<S>(node.clone()));
    }
    let stopping = node.clone();
    tokio::spawn(async move {
        tokio::select! {
            asked = asked_to_stop() => {
                if let Err(error) = asked {
                    tracing::error!(%error, "cannot listen to signals");
                }
            }
            () = end_of_stdin(stop_with_stdin) => {}
        }
        tracing::info!("stopping");
        stopping.stop();
    });
    let result = Box::pin(S::serve(node, &http, further, added)).await;
    if result.is_ok() {
        tracing::info!("stopped");
    }
    Ok(result?)
}

/// Notes the owner of the directory, once the node has shown that it can read the data.
async fn note_owner<S: Service>(node: Node<TokioEnv, S::Machine>) {
    while !node.serves(REQUEST_DEADLINE).await {
        tokio::time::sleep(READINESS_PAUSE).await;
    }
    let data = node.options().data.clone();
    let noted = TokioEnv.blocking(move || owner::note(&data)).await;
    if let Err(error) = noted.unwrap_or_else(|error| Err(error.into())) {
        tracing::warn!(%error, "other services will not recognise this data directory");
    }
}
