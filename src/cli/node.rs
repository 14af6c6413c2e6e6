//! `yakt node`: one node.

use std::path::PathBuf;
use std::time::Duration;

use tokio::io::AsyncReadExt;
use uuid::Uuid;
use yakt::env::{Env, TokioEnv};
use yakt::kraft::kafka::KafkaOptions;
use yakt::node::{HTTP_CONNECTIONS_MAX, Node, NodeOptions, RunError};
use yakt::raft::NodeId;
use yakt::raft::config::{HEARTBEAT_INTERVAL, HEARTBEAT_INTERVAL_MAX, RaftOptions};

use super::Failure;
use super::addr::{Addr, Bind, Member};
use super::log::Log;

/// The log's filter, unless `RUST_LOG` sets one.
///
/// openraft logs every vote at `info`, and every attempt to reach a dead peer at `warn`: 27 lines a
/// second. `yakt` itself reports such a peer in a few lines. openraft's `raft_inner` module logs an
/// error for every request after Raft has stopped: 40 lines a second. The node itself says why it
/// stopped.
///
/// openraft's `management` module logs an error for each refused membership change. That is 80
/// lines a second if nodes try to register new addresses during a leadership transfer. The
/// requesting node already reports these errors.
const LOG_FILTER: &str = "warn,openraft=error,openraft::raft::raft_inner=off,\
    openraft::raft::api::management=off,yakt=info";

/// Run one node of a cluster.
///
/// Without -e, a node with an empty data directory creates a cluster of one node. With -e, the node
/// joins the cluster of the listed members, and retries until it succeeds. A node whose directory
/// belongs to a cluster returns to this cluster. Then -e only helps to find its members.
///
/// SIGTERM, SIGINT (Ctrl-C) and SIGHUP stop the node cleanly. It finishes the requests in progress,
/// and a leader hands over its leadership. The exit code is 0 after a clean stop, 2 after wrong
/// flags, 3 after removal from the cluster, 4 if the directory lacks data that the cluster relies
/// on, 5 if this program does not support the version of the data, and 1 after any other failure.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// This node's id, 1 or more, unique in the cluster
    #[arg(short = 'i', long, value_parser = clap::value_parser!(u64).range(1..))]
    id: NodeId,
    /// The host and Raft port at which other nodes reach this node
    #[arg(short = 'a', long, value_name = "HOST:PORT")]
    addr: Addr,
    /// Members of the cluster to join
    #[arg(short = 'e', long, value_name = "ID/HOST:PORT,…", value_delimiter = ',')]
    ensemble: Vec<Member>,
    /// The address and port for HTTP; with 0.0.0.0 or [::], the node advertises the host of -a
    /// [default: the host of -a, and the Raft port + 1]
    #[arg(long, value_name = "HOST:PORT")]
    http: Option<Bind>,
    /// A further host name under which browsers may reach this node, such as that of a proxy; may
    /// be repeated
    #[arg(long, value_name = "NAME", value_parser = super::addr::name)]
    http_name: Vec<String>,
    /// The data directory [default: yakt-data/node-ID]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Milliseconds between heartbeats, 40 to 150: more than the longest round trip between nodes,
    /// and the same on all of them [default: 40]
    #[arg(long, value_name = "MS", value_parser = heartbeat_interval)]
    heartbeat_interval: Option<Duration>,
    /// HTTP connections to accept, at most half of them from one client address; each takes a file
    /// descriptor and about 20 KiB
    #[arg(long, value_name = "N", default_value_t = HTTP_CONNECTIONS_MAX)]
    http_connections: usize,
    /// The largest size of the metadata in memory, such as 512M or 2GiB, the same on all nodes;
    /// beyond it, changes that add metadata are refused [default: 2GiB, or less than a quarter of
    /// the memory limit]
    #[arg(long, value_name = "SIZE", value_parser = super::quota::size)]
    quota: Option<u64>,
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
    #[command(flatten)]
    kafka_flags: super::kafka::Flags,
}

fn heartbeat_interval(text: &str) -> Result<Duration, String> {
    let range = HEARTBEAT_INTERVAL..=HEARTBEAT_INTERVAL_MAX;
    let interval = text.parse().ok().map(Duration::from_millis);
    let known = interval.filter(|interval| range.contains(interval));
    let (least, most) = (range.start().as_millis(), range.end().as_millis());
    known.ok_or_else(|| format!("expected a number of milliseconds, {least} to {most}"))
}

/// The settings of the node, and the address that its HTTP side listens on.
fn options(args: Args) -> Result<(NodeOptions, String), Failure> {
    let (http, listen) = match args.http {
        Some(bind) => (bind.advertised(&args.addr.host), bind.to_string()),
        None => {
            let port = args.addr.port.checked_add(1);
            let port = port.ok_or(
                "-a has the port 65535, and HTTP needs the next one: give --http HOST:PORT",
            )?;
            let addr = Addr { host: args.addr.host.clone(), port };
            (addr.clone(), addr.to_string())
        }
    };
    let is_self = |member: &Member| member.id == Some(args.id) || member.addr == args.addr;
    if !args.ensemble.is_empty() && args.ensemble.iter().all(is_self) {
        return Err(format!(
            "-e names only this node, {} at {}: name other members, or leave -e out to found a cluster",
            args.id, args.addr
        )
        .into());
    }
    let others = args.ensemble.into_iter().map(|member| member.addr);
    let ensemble = others.filter(|addr| *addr != args.addr).map(|addr| addr.to_string()).collect();
    let data = args.data.unwrap_or_else(|| PathBuf::from(format!("yakt-data/node-{}", args.id)));
    let mut options = NodeOptions::new(args.id, args.addr.to_string(), http.to_string(), data);
    options.ensemble = ensemble;
    options.http_names = args.http_name;
    options.raft = RaftOptions::DEFAULT
        .with_heartbeat_interval(args.heartbeat_interval.unwrap_or(HEARTBEAT_INTERVAL));
    options.instance = args.instance;
    options.connections.http = args.http_connections;
    Ok((options, listen))
}

pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    let spared = super::memory::spare_address_space();
    let log = Log::start(LOG_FILTER)?;
    if let Err(error) = spared {
        tracing::warn!(%error, "cannot save address space; set MALLOC_ARENA_MAX=1");
    }
    let (stop_with_stdin, quota) = (args.stop_with_stdin, args.quota);
    let mut kafka = args.kafka.as_ref().map(|bind| {
        (
            bind.to_string(),
            args.kafka_flags.clone().options(bind.advertised(&args.addr.host).to_string()),
        )
    });
    let (mut options, http) = options(args)?;
    let of_brokers = kafka.as_mut().map(|(_, kafka)| &mut kafka.connections);
    options.connections = super::limits::connections(options.connections, of_brokers);
    options.quota = super::quota::choose(quota);
    tracing::info!(node = options.id, raft = %options.raft_addr, data = %options.data.display(), "starting");
    let node = Node::new(TokioEnv, options);

    let stopping = node.clone();
    tokio::spawn(async move {
        let stdin = async {
            if !stop_with_stdin {
                std::future::pending::<()>().await;
            }
            // The input is ignored. Only its end stops the node.
            let mut sink = [0; 64];
            while matches!(tokio::io::stdin().read(&mut sink).await, Ok(1..)) {}
        };
        tokio::select! {
            asked = super::asked_to_stop() => {
                if let Err(error) = asked {
                    tracing::error!(%error, "cannot listen to signals");
                }
            }
            () = stdin => {}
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
    log.flush();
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

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: Args,
    }

    #[test]
    fn election_timeouts_follow_the_heartbeat_interval() {
        let options = |flags: &[&str]| {
            let line = ["node", "-i", "1", "-a", "127.0.0.1:5010"].iter().chain(flags);
            options(Line::parse_from(line).args).expect("good flags").0.raft
        };
        let usual = options(&[]);
        assert_eq!(usual.heartbeat_interval, HEARTBEAT_INTERVAL);
        let far = options(&["--heartbeat-interval", "120"]);
        assert_eq!(far.heartbeat_interval, 3 * HEARTBEAT_INTERVAL);
        assert_eq!(far.election_timeout_min, 3 * usual.election_timeout_min);
        assert_eq!(far.election_timeout_max, 3 * usual.election_timeout_max);
    }
}
