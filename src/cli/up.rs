//! `yakt up`: a whole cluster on this machine.
//!
//! Each node is a separate process, started by a `yakt node` command line. Its output is in
//! `DATA/node-K.log`. `up` asks the nodes for their leader, and prints each change. A node that
//! dies is reported, and started again only with `--restart`.

use std::fs::File;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use hyper::Request;
use hyper::body::Bytes;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;
use yakt::api::KafkaStatus;
use yakt::client::Connection;
use yakt::env::{TokioEnv, rt};
use yakt::http::INSTANCE_HEADER;
use yakt::node::ClusterStatus;
use yakt::raft::CLAIMED_NAME;

use super::{CONDEMNED_STATUS, Failure, INCOMPATIBLE_STATUS, REMOVED_STATUS, print};

/// Pause between two checks of the nodes.
const WATCH_INTERVAL: Duration = Duration::from_millis(100);

/// Longest time that a node may take to answer a readiness or status request.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// Longest time that a cluster may take to start.
const START_LIMIT: Duration = Duration::from_secs(30);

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
pub(crate) struct Args {
    /// The number of nodes
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=i64::from(NODES_MAX)))]
    nodes: u16,
    /// The first node's Raft port
    #[arg(long, default_value_t = 5010, value_parser = clap::value_parser!(u16).range(1..))]
    port: u16,
    /// The directory for the nodes' data directories and logs
    #[arg(long, value_name = "DIR", default_value = "yakt-data")]
    data: PathBuf,
    /// Restart a node that died, unless it was removed or lacks data that the cluster relies on
    #[arg(long)]
    restart: bool,
    /// The largest size of the metadata in memory, such as 512M or 2GiB: see `yakt node`
    #[arg(long, value_name = "SIZE", value_parser = super::quota::size)]
    quota: Option<u64>,
    /// A further host name under which browsers may reach the nodes; may be repeated
    #[arg(long, value_name = "NAME", value_parser = super::addr::name)]
    http_name: Vec<String>,
    /// Serve Kafka's brokers, on each node's Raft port + 2
    #[arg(long, help_heading = "Kafka")]
    kafka: bool,
    #[command(flatten)]
    kafka_flags: super::kafka::Flags,
}

/// One node's process.
struct Process {
    id: u16,
    raft: String,
    http: String,
    /// The address for Kafka's brokers.
    kafka: Option<String>,
    data: PathBuf,
    log: PathBuf,
    /// The other nodes' Raft addresses and data directories.
    others: Vec<(u16, String, PathBuf)>,
    /// The flags of `yakt up` that every node gets.
    flags: Vec<String>,
    child: Option<Child>,
    /// The id that the child returns in its answers. Another process that listens at the child's
    /// address returns another id, or none.
    instance: Uuid,
    died: Option<Instant>,
    /// Whether the node must not be restarted. It was either removed from the cluster, or lacks
    /// data that the cluster relies on.
    stays_down: bool,
}

impl Process {
    /// The arguments of the node's `yakt node` command line.
    fn args(&self) -> Vec<String> {
        let data = self.data.display().to_string();
        let mut args: Vec<String> =
            ["node", "-i", &self.id.to_string(), "-a", &self.raft, "--data", &data]
                .map(str::to_owned)
                .into();
        let ensemble = self.ensemble();
        if !ensemble.is_empty() {
            args.extend(["-e".to_owned(), ensemble.join(",")]);
        }
        args.extend(self.kafka.iter().map(|addr| format!("--kafka={addr}")));
        args.extend_from_slice(&self.flags);
        args
    }

    /// The `-e` list of this node: the other nodes that belong to a cluster. If there are none, the
    /// list contains only node 1, which creates a cluster. If node 1 later loses its directory, it
    /// joins the other nodes instead of creating a second cluster.
    fn ensemble(&self) -> Vec<String> {
        let claimed: Vec<_> = self.others.iter().filter(|(.., data)| is_claimed(data)).collect();
        let first: Vec<_> = self.others.iter().filter(|(id, ..)| *id == 1).collect();
        let asked = if claimed.is_empty() { first } else { claimed };
        asked.iter().map(|(id, raft, _)| format!("{id}/{raft}")).collect()
    }

    fn start(&mut self) -> Result<(), Failure> {
        let log = File::options().create(true).append(true).open(&self.log);
        let log = log.map_err(|error| format!("cannot open {}: {error}", self.log.display()))?;
        self.instance = rt::random_uuid::<TokioEnv>();
        let child = Command::new(std::env::current_exe()?)
            .args(self.args())
            .args(["--instance", &self.instance.to_string()])
            .arg("--stop-with-stdin")
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            // A terminal sends Ctrl-C to the whole process group. A separate group protects the
            // nodes from it, and `stop_all` stops them.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        self.child = Some(child);
        self.died = None;
        Ok(())
    }

    /// Whether the child is ready.
    async fn is_ready(&self) -> bool {
        self.get("/readyz").await.is_some()
    }

    /// The cluster status as reported by the child. After the child has exited, accepts an answer
    /// from any process at its address, because the user may have restarted the node by hand.
    async fn status(&self) -> Option<ClusterStatus> {
        let (instance, answer) = self.ask("/cluster").await?;
        // Another cluster may answer while the child starts.
        let is_expected = instance == self.instance || self.child.is_none();
        serde_json::from_slice(&answer).ok().filter(|_| is_expected)
    }

    /// The successful answer of the child to a GET request. `None` if another process answers.
    async fn get(&self, path: &str) -> Option<Bytes> {
        let (instance, answer) = self.ask(path).await?;
        (instance == self.instance).then_some(answer)
    }

    /// Sends a GET request to the node's address. On success, returns the instance id of the
    /// responding process and the body.
    async fn ask(&self, path: &str) -> Option<(Uuid, Bytes)> {
        let mut connection = Connection::new(TokioEnv, &self.http).with_limit(ANSWER_LIMIT);
        let request = Request::get(path).body(Bytes::new()).ok()?;
        let answer = connection.send(request).await.ok().filter(|a| a.status().is_success())?;
        let instance = answer.headers().get(INSTANCE_HEADER)?.to_str().ok()?.parse().ok()?;
        Some((instance, answer.into_body()))
    }

    /// Reports the end of the process once. Returns whether it has ended since the last call.
    fn check(&mut self) -> Result<bool, Failure> {
        let Some(child) = &mut self.child else { return Ok(false) };
        let Some(status) = child.try_wait()? else { return Ok(false) };
        self.child = None;
        self.died = Some(Instant::now());
        let why = match status.code().and_then(|code| u8::try_from(code).ok()) {
            Some(REMOVED_STATUS) => Some("it was removed from the cluster"),
            Some(INCOMPATIBLE_STATUS) => Some("its data has another version; see its log"),
            Some(CONDEMNED_STATUS) => Some("its directory contradicts the cluster; see its log"),
            _ => None,
        };
        self.stays_down = why.is_some();
        if let Some(why) = why {
            print::news(format_args!("node {} ended: {why}", self.id));
            return Ok(true);
        }
        print::news(format_args!(
            "node {} ended ({status}); to start it again: {} {}",
            self.id,
            std::env::args().next().as_deref().unwrap_or("yakt"),
            self.args().iter().map(|arg| print::word(arg)).collect::<Vec<_>>().join(" ")
        ));
        Ok(true)
    }
}

pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    let mut nodes = plan(&args)?;
    std::fs::create_dir_all(&args.data)
        .map_err(|error| format!("cannot create {}: {error}", args.data.display()))?;
    let stop = super::asked_to_stop();
    let mut stop = std::pin::pin!(stop);
    let result = tokio::select! {
        stopped = &mut stop => stopped.map_err(Failure::from),
        result = supervise(&mut nodes, args.restart) => result,
    };
    print::news("stopping");
    stop_all(&mut nodes).await;
    result
}

fn plan(args: &Args) -> Result<Vec<Process>, Failure> {
    if is_claimed(&args.data) && !is_claimed(&args.data.join("node-1")) {
        return Err(format!(
            "{} is the directory of one node. --data needs the directory that contains node-1, node-2 \
             and so on: move it there, or start it with `yakt node`",
            args.data.display()
        )
        .into());
    }
    let port = |id: u16| u32::from(args.port) + 10 * u32::from(id - 1);
    let last = port(args.nodes) + 1 + u32::from(args.kafka);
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
    let flags: Vec<_> = quota.chain(names).chain(args.kafka_flags.words()).collect();
    let node = |id: u16| Process {
        id,
        raft: raft(id),
        http: format!("127.0.0.1:{}", port(id) + 1),
        kafka: args.kafka.then(|| format!("127.0.0.1:{}", port(id) + 2)),
        data: data(id),
        log: args.data.join(format!("node-{id}.log")),
        // The cluster may have had more nodes than are started now.
        others: (1..=NODES_MAX)
            .filter(|other| *other != id)
            .map(|other| (other, raft(other), data(other)))
            .collect(),
        flags: flags.clone(),
        child: None,
        instance: Uuid::nil(),
        died: None,
        stays_down: false,
    };
    Ok((1..=args.nodes).map(node).collect())
}

/// Whether the node with the directory `data` belongs to a cluster.
fn is_claimed(data: &Path) -> bool {
    std::fs::metadata(data.join(CLAIMED_NAME)).is_ok_and(|file| file.len() > 0)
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

/// Waits briefly until the running nodes are known as controllers. Returns the next step for the
/// user, or `None` without `--kafka`.
async fn kafka_line(nodes: &[Process]) -> Option<String> {
    let running: Vec<_> =
        nodes.iter().filter(|it| it.kafka.is_some() && it.child.is_some()).collect();
    let first = running.first()?;
    let announced = async {
        loop {
            let status = first.get("/describe_kafka").await;
            let status = status.and_then(|it| serde_json::from_slice::<KafkaStatus>(&it).ok());
            if status.is_some_and(|status| status.controllers.len() >= running.len()) {
                return;
            }
            sleep(WATCH_INTERVAL).await;
        }
    };
    let (purpose, command) = match timeout(ANSWER_LIMIT, announced).await {
        Ok(()) => ("a Kafka broker's settings", "config"),
        Err(_) => ("Kafka's brokers are not served yet; see", "status"),
    };
    Some(format!("{purpose}: yakt kafka {command} --addr {}", first.http))
}

async fn supervise(nodes: &mut [Process], restart: bool) -> Result<(), Failure> {
    let is_new = !nodes.iter().any(|node| is_claimed(&node.data));
    for node in nodes.iter_mut() {
        node.start()?;
    }
    let started = Instant::now();
    wait_until_ready(nodes, started, is_new).await?;
    check_one_cluster(nodes).await?;
    let kafka = kafka_line(nodes).await;
    let ready: Vec<_> = nodes.iter().filter(|node| node.child.is_some()).collect();
    print::news(format_args!(
        "{} nodes are ready after {:.1} s",
        ready.len(),
        started.elapsed().as_secs_f64()
    ));
    let console = ready.first().map(|node| format!("http://{}/", node.http));
    for node in ready {
        let pid = node.child.as_ref().and_then(Child::id).unwrap_or_default();
        print::news(format_args!(
            "  node {}: pid {pid}, raft {}, http://{}, log {}",
            node.id,
            node.raft,
            node.http,
            node.log.display()
        ));
    }
    if let Some(console) = console {
        print::news(format_args!("console: {console}"));
    }
    if let Some(kafka) = kafka {
        print::news(kafka);
    }
    print::news("Ctrl-C stops all nodes; to see a failover, kill -9 the leader's pid");
    let mut shown = String::new();
    loop {
        for node in nodes.iter_mut() {
            node.check()?;
            if restart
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
