//! `yakt node`: one node.

use tokio::io::AsyncReadExt;
use uuid::Uuid;
use yakt::config::{Addr, Bind, ConfigError, LogFormat, NodeFlags};
use yakt::env::{Env, TokioEnv};
use yakt::kraft::kafka::KafkaOptions;
use yakt::node::{Node, NodeOptions, RunError};
use yakt::transport::Transport;

use super::{Failure, Reported};

/// The beginning of the names of a node's environment variables.
pub(super) const VARIABLES: &str = "YAKT_NODE_";

/// Run one node of a cluster.
///
/// Nodes that all have the same -e list found one cluster. Otherwise, a node with an empty data
/// directory joins the cluster of the members in -e, or creates a cluster of one node without -e. A
/// node whose directory belongs to a cluster returns to this cluster.
///
/// Each flag is also a variable, such as YAKT_NODE_TLS_CERT, and a key in the file of --config. Flags
/// override variables, and variables override the file. `yakt config` prints the result.
///
/// SIGTERM, SIGINT (Ctrl-C) and SIGHUP stop the node cleanly. It finishes the requests in progress,
/// and a leader hands over its leadership. The exit code is 0 after a clean stop, 2 after wrong
/// flags, 3 after removal from the cluster, 4 if the directory lacks data that the cluster relies
/// on, 5 if this program does not support the version of the data, and 1 after any other failure.
#[derive(clap::Args)]
#[expect(clippy::doc_markdown, reason = "this is the text of --help")]
pub(crate) struct Args {
    #[command(flatten)]
    pub(super) flags: NodeFlags,
    /// Stop when standard input ends; `yakt up` sets this, so that its nodes end with it
    #[arg(long, hide = true)]
    stop_with_stdin: bool,
    /// The id that this process returns in HTTP responses; `yakt up` sets it, to recognise its own
    /// nodes
    #[arg(long, hide = true, value_name = "UUID")]
    instance: Option<Uuid>,
    /// The address and port for Kafka's brokers, on every node of the cluster; with 0.0.0.0 or [::],
    /// the node advertises the host of -a
    #[arg(long, value_name = "HOST:PORT", help_heading = "Kafka")]
    kafka: Option<Bind>,
    /// The host and port at which brokers reach this node [default: --kafka]
    #[arg(long, value_name = "HOST:PORT", requires = "kafka", help_heading = "Kafka")]
    kafka_advertise: Option<Addr>,
    #[command(flatten)]
    kafka_flags: super::kafka::Flags,
    #[command(flatten)]
    kafka_security: super::kafka::Security,
}

/// The settings of a node, with the addresses on which it listens for HTTP and for brokers.
pub(super) struct Settings {
    pub(super) options: NodeOptions,
    pub(super) http: String,
    pub(super) kafka: Option<(String, KafkaOptions)>,
}

impl Args {
    pub(super) fn settings(&self) -> Result<Settings, Failure> {
        let (mut options, http) = self.flags.options()?;
        options.instance = self.instance;
        let (_, addr) = self.flags.identity()?;
        let kafka = self.kafka.as_ref().map(|bind| {
            let advertised =
                self.kafka_advertise.clone().unwrap_or_else(|| bind.advertised(&addr.host));
            let kafka = self.kafka_flags.options(advertised.to_string(), &self.kafka_security);
            kafka.map(|kafka| (bind.to_string(), kafka))
        });
        let kafka = kafka.transpose()?;
        if let Some((_, KafkaOptions { security: Some(security), addr, .. })) = &kafka {
            let of_node = Transport::of_client(&TokioEnv, options.tls.clone());
            security.transport(&TokioEnv, &of_node, addr).map_err(ConfigError::Usage)?;
        }
        Ok(Settings { options, http, kafka })
    }
}

/// Completes at the end of standard input, or never unless `is_wanted`.
pub(super) async fn end_of_stdin(is_wanted: bool) {
    if !is_wanted {
        std::future::pending::<()>().await;
    }
    let mut sink = [0; 64];
    while matches!(tokio::io::stdin().read(&mut sink).await, Ok(1..)) {}
}

pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    let spared = super::memory::spare_address_space();
    let log = args.flags.start_log()?;
    if let Err(error) = spared {
        tracing::warn!(%error, "cannot save address space; set MALLOC_ARENA_MAX=1");
    }
    let result = match serve(&args).await {
        // A collector of JSON lines would lose a plain one.
        Err(error) if args.flags.log_format() == LogFormat::Json => {
            tracing::error!(%error, "failed");
            Err(Reported(super::exit_code(&error)).into())
        }
        result => result,
    };
    log.flush();
    result
}

async fn serve(args: &Args) -> Result<(), Failure> {
    let (stop_with_stdin, quota) = (args.stop_with_stdin, args.flags.quota());
    let Settings { mut options, http, mut kafka } = args.settings()?;
    if let Some(fault) = Transport::of_client(&TokioEnv, options.tls.clone()).fault() {
        return Err(ConfigError::Usage(format!("TLS cannot be used: {fault}")).into());
    }
    let of_brokers = kafka.as_mut().map(|(_, kafka)| &mut kafka.connections);
    options.connections = super::limits::connections(options.connections, of_brokers);
    options.quota = super::quota::choose(quota);
    tracing::info!(node = options.id, raft = %options.raft_addr, data = %options.data.display(), "starting");
    let node = Node::new(TokioEnv, options);

    let stopping = node.clone();
    tokio::spawn(async move {
        tokio::select! {
            asked = super::asked_to_stop() => {
                if let Err(error) = asked {
                    tracing::error!(%error, "cannot listen to signals");
                }
            }
            () = end_of_stdin(stop_with_stdin) => {}
        }
        tracing::info!("stopping");
        stopping.stop();
    });
    let result = match kafka {
        Some((addr, kafka)) => Box::pin(run_with_kafka(node, [&http, &addr], kafka)).await,
        None => Box::pin(yakt::server::run(node, &http)).await,
    };
    if result.is_ok() {
        tracing::info!("stopped");
    }
    Ok(result?)
}

/// Runs `node`, with its listeners for HTTP and for Kafka's brokers at `addrs`.
async fn run_with_kafka(
    node: yakt::http::Node<TokioEnv>,
    addrs: [&str; 2],
    options: KafkaOptions,
) -> Result<(), RunError> {
    let [http, kafka] = addrs.map(async |addr| {
        let listener = TokioEnv.listen(addr).await;
        listener.map_err(|source| RunError::Listen { addr: addr.to_owned(), source })
    });
    yakt::kraft::kafka::run(node, http.await?, kafka.await?, options).await
}
