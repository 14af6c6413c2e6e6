//! `yakt up`: a whole cluster on this machine.
//!
//! Each node is a separate process, started by a `yakt node` command line. Its output is in
//! `DATA/node-K.log`. `up` asks the nodes for their leader, and prints each change. A node that
//! dies is reported, and started again only with `--restart`.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::process::Child;
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;
use yakt_base::program_name::PROGRAM;

use self::process::Process;
use self::secure::Secrets;
use super::owner::{self, is_claimed};
use super::remote::Endpoints;
use super::signals::asked_to_stop;
use super::{Failure, print};
use crate::config::{host_name, parse_size};

mod extension;
pub mod process;
pub mod secure;

pub use self::extension::Extension;

/// Pause between two checks of the nodes.
pub const WATCH_INTERVAL: Duration = Duration::from_millis(100);

/// Longest time that a node may take to answer a readiness or status request.
pub const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// Longest time that a cluster may take to start.
pub const START_LIMIT: Duration = Duration::from_secs(30);

/// Longest time that a node may take to stop. Then it is killed.
const STOP_LIMIT: Duration = Duration::from_secs(20);

/// Pause before a dead node is started again with `--restart`.
const RESTART_PAUSE: Duration = Duration::from_secs(2);

/// Lines of a node's log that are shown when it does not start.
const LOG_TAIL_LINES: usize = 5;

/// Largest number of nodes.
const NODES_MAX: u16 = 99;

/// Run a whole cluster on this machine, one process per node.
///
/// Node K uses the port PORT + 10(K-1) for Raft, and the next one for HTTP. Ctrl-C or SIGTERM stops
/// all nodes. With the same --data, the next start continues the same cluster.
#[derive(clap::Args)]
pub(crate) struct Args<F: clap::Args> {
    /// The number of nodes
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=i64::from(NODES_MAX)))]
    nodes: u16,
    /// The first node's Raft port
    #[arg(long, default_value_t = 5010, value_parser = clap::value_parser!(u16).range(1..))]
    port: u16,
    /// The directory for the nodes' data directories and logs
    #[arg(long, value_name = "DIR", default_value = "yakt-data")]
    data: PathBuf,
    /// Use TLS and authentication, with an authority and a token in DIR/tls
    #[arg(long)]
    secure: bool,
    /// Restart a node that died, unless it was removed or lacks data that the cluster relies on
    #[arg(long)]
    restart: bool,
    /// The largest size of the state in memory, such as 512M or 2GiB: see `yakt node`
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    quota: Option<u64>,
    /// A further host name under which browsers may reach the nodes; may be repeated
    #[arg(long, value_name = "NAME", value_parser = host_name)]
    http_name: Vec<String>,
    #[command(flatten)]
    further: F,
}

pub(super) async fn run(
    mut args: Args<impl Extension>,
    own_flags: &[String],
) -> Result<(), Failure> {
    let mut nodes = plan(&args)?;
    nodes.iter().try_for_each(|node| owner::check(&node.data))?;
    std::fs::create_dir_all(&args.data)
        .map_err(|error| format!("cannot create {}: {error}", args.data.display()))?;
    let secrets = args.secure.then(|| Secrets::prepare(&args.data, args.nodes)).transpose()?;
    let mut remote = Endpoints {
        addrs: nodes.iter().map(|node| node.http.clone()).collect(),
        ..Endpoints::default()
    };
    if let Some(secrets) = &secrets {
        (remote.credentials, remote.ca) = (secrets.credentials()?, Some(secrets.pem("ca")));
        args.further.certify(secrets)?;
    }
    for node in &mut nodes {
        node.remote = remote.clone();
        node.flags.extend_from_slice(own_flags);
        node.flags.extend(secrets.iter().flat_map(|it| it.node_flags(node.id)));
    }
    let stop = asked_to_stop();
    let mut stop = std::pin::pin!(stop);
    let result = tokio::select! {
        stopped = &mut stop => stopped.map_err(Failure::from),
        result = supervise(&mut nodes, &mut args, secrets.as_ref()) => result,
    };
    print::news("stopping");
    args.further.stop();
    stop_all(&mut nodes).await;
    result
}

fn plan(args: &Args<impl Extension>) -> Result<Vec<Process>, Failure> {
    if is_claimed(&args.data) && !is_claimed(&args.data.join("node-1")) {
        return Err(format!(
            "{} is the directory of one node. --data needs the directory that contains node-1, node-2 \
             and so on: move it there, or start it with `{PROGRAM} node`",
            args.data.display()
        )
        .into());
    }
    let port = |id: u16| u32::from(args.port) + 10 * u32::from(id - 1);
    let last = port(args.nodes) + 1 + args.further.ports();
    if last > u32::from(u16::MAX) {
        return Err(format!(
            "{} nodes from port {} on need the ports up to {last}, and the highest port is 65535: \
             give a lower --port or fewer --nodes",
            args.nodes, args.port
        )
        .into());
    }
    let raft = |id: u16| format!("127.0.0.1:{}", port(id));
    let data = |id: u16| args.data.join(format!("node-{id}"));
    let quota = args.quota.iter().map(|quota| format!("--quota={quota}"));
    let names = args.http_name.iter().map(|name| format!("--http-name={name}"));
    let flags: Vec<_> = quota.chain(names).collect();
    let node = |id: u16| Process {
        id,
        raft: raft(id),
        http: format!("127.0.0.1:{}", port(id) + 1),
        data: data(id),
        log: args.data.join(format!("node-{id}.log")),
        // The cluster may have had more nodes than are started now.
        others: (1..=NODES_MAX)
            .filter(|other| *other != id)
            .map(|other| (other, raft(other), data(other)))
            .collect(),
        flags: [args.further.node_flags(port(id), args.secure), flags.clone()].concat(),
        remote: Endpoints::default(),
        child: None,
        instance: Uuid::nil(),
        died: None,
        stays_down: false,
    };
    Ok((1..=args.nodes).map(node).collect())
}

/// Fails if directories from before a restore or a recovery lie beside the new one.
async fn check_one_cluster(nodes: &[Process]) -> Result<(), Failure> {
    let mut first = None;
    for node in nodes.iter().filter(|node| node.child.is_some()) {
        let Some(cluster) = node.status().await.and_then(|status| status.cluster_id) else {
            continue;
        };
        let (other, expected) = *first.get_or_insert((node, cluster));
        if cluster != expected {
            return Err(format!(
                "{} and {} belong to different clusters. After a restore or a recovery, move the \
                 other nodes' directories away",
                other.data.display(),
                node.data.display()
            )
            .into());
        }
    }
    Ok(())
}

async fn supervise(
    nodes: &mut [Process],
    args: &mut Args<impl Extension>,
    secrets: Option<&Secrets>,
) -> Result<(), Failure> {
    let is_new = !nodes.iter().any(|node| is_claimed(&node.data));
    for node in nodes.iter_mut() {
        node.start()?;
    }
    let started = Instant::now();
    wait_until_ready(nodes, started, is_new).await?;
    check_one_cluster(nodes).await?;
    let next_step = args.further.next_step(nodes).await;
    let ready: Vec<_> = nodes.iter().filter(|node| node.child.is_some()).collect();
    print::news(format_args!(
        "{} nodes are ready after {:.1} s",
        ready.len(),
        started.elapsed().as_secs_f64()
    ));
    let scheme = if args.secure { "https" } else { "http" };
    let console = ready.first().map(|node| format!("{scheme}://{}/", node.http));
    for node in ready {
        let pid = node.child.as_ref().and_then(Child::id).unwrap_or_default();
        print::news(format_args!(
            "  node {}: pid {pid}, raft {}, {scheme}://{}, log {}",
            node.id,
            node.raft,
            node.http,
            node.log.display()
        ));
    }
    args.further.start(&nodes[0].remote, secrets, &args.data).await?;
    if let Some(secrets) = secrets {
        print::news(secrets.advice());
    }
    if let Some(console) = console {
        print::news(format_args!("console: {console}"));
    }
    if let Some(next_step) = next_step {
        print::news(next_step);
    }
    print::news("Ctrl-C stops all nodes; to see a failover, kill -9 the leader's pid");
    if let Some(experiment) = args.further.experiment() {
        print::news(experiment);
    }
    let mut shown = String::new();
    loop {
        args.further.check()?;
        for node in nodes.iter_mut() {
            node.check()?;
            if args.restart
                && !node.stays_down
                && node.died.is_some_and(|died| died.elapsed() > RESTART_PAUSE)
            {
                print::news(format_args!("starting node {} again", node.id));
                node.start()?;
            }
        }
        let line = leadership(nodes).await;
        if line != shown {
            print::news(format_args!(
                "{}{line}",
                if std::io::stdout().is_terminal() { "\u{2192} " } else { "" }
            ));
            shown = line;
        }
        sleep(WATCH_INTERVAL).await;
    }
}

/// Waits until all nodes are ready. A new cluster needs all of them; an old one continues without
/// the nodes that do not start.
async fn wait_until_ready(
    nodes: &mut [Process],
    started: Instant,
    is_new: bool,
) -> Result<(), Failure> {
    for position in 0..nodes.len() {
        while nodes[position].child.is_some() && !nodes[position].is_ready().await {
            for node in nodes.iter_mut() {
                if node.check()? {
                    let why = format!("node {} did not start:\n{}", node.id, tail(&node.log));
                    if is_new {
                        return Err(why.into());
                    }
                    print::news(why);
                }
            }
            if nodes.iter().all(|node| node.child.is_none()) {
                return Err("no node started; the reasons are above, and in the nodes' logs".into());
            }
            if started.elapsed() > START_LIMIT {
                let log = nodes[position].log.display();
                return Err(format!(
                    "node {} is not ready after {START_LIMIT:?}; see {log}",
                    position + 1
                )
                .into());
            }
            sleep(WATCH_INTERVAL).await;
        }
    }
    Ok(())
}

/// The leader, as the node with the highest term knows it.
async fn leadership(nodes: &[Process]) -> String {
    let asked = futures_util::future::join_all(nodes.iter().map(Process::status)).await;
    let mut children = nodes.iter().zip(&asked).filter(|(node, _)| node.child.is_some());
    let cluster = children.find_map(|(_, status)| status.as_ref()?.cluster_id);
    let answers = asked.into_iter().flatten();
    let answers: Vec<_> = answers.filter(|answer| answer.cluster_id == cluster).collect();
    let up: Vec<_> = answers.iter().map(|answer| answer.node.to_string()).collect();
    let newest =
        answers.iter().filter(|answer| answer.leader.is_some()).max_by_key(|answer| answer.term);
    match newest.and_then(|answer| Some((answer.leader?, answer.term))) {
        Some((leader, term)) if answers.iter().any(|answer| answer.node == leader) => {
            format!("leader: node {leader} (term {term}), up: {}", up.join(" "))
        }
        _ => format!("no leader, up: {}", up.join(" ")),
    }
}

async fn stop_all(nodes: &mut [Process]) {
    for node in nodes.iter_mut() {
        if let Some(child) = &mut node.child {
            // The end of its standard input tells a node to stop.
            drop(child.stdin.take());
        }
    }
    for node in nodes.iter_mut() {
        if let Some(child) = &mut node.child
            && timeout(STOP_LIMIT, child.wait()).await.is_err()
        {
            print::news(format_args!("node {} does not stop; killing it", node.id));
            if let Err(error) = child.kill().await {
                print::news(format_args!("node {} cannot be killed: {error}", node.id));
            }
        }
    }
}

fn tail(log: &Path) -> String {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<_> = text.lines().collect();
    lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n")
}
