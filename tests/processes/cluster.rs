//! Runs nodes as processes. A test can start, kill and restart them. They never outlive the test.

use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::client::Request;
use super::scratch::{Directory, Ports};

/// Longest wait for an event. Tests do not check speed, and the machine may be very busy. This
/// limit only keeps a failing test from waiting forever.
pub(crate) const PATIENCE: Duration = Duration::from_mins(1);

/// Pause between two checks.
const PAUSE: Duration = Duration::from_millis(20);

/// Lines of each log that a failed test shows.
const LOG_TAIL_LINES: usize = 30;

/// Repeats `check` until it returns a value.
///
/// # Panics
///
/// When [`PATIENCE`] has passed. `event` is in the message.
pub(crate) fn wait_for<T>(event: &str, check: impl FnMut() -> Option<T>) -> T {
    within(PATIENCE, check).unwrap_or_else(|| panic!("not within {PATIENCE:?}: {event}"))
}

/// Repeats `check` until it returns a value, or `limit` has passed.
pub(crate) fn within<T>(limit: Duration, mut check: impl FnMut() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + limit;
    loop {
        if let Some(value) = check() {
            return Some(value);
        }
        if Instant::now() > deadline {
            return None;
        }
        sleep(PAUSE);
    }
}

/// A child process. It is killed on drop.
pub(crate) struct Process {
    child: Child,
    log: PathBuf,
}

impl Process {
    /// Starts `command` with its output appended to `log`.
    pub(crate) fn start(command: &mut Command, log: &Path) -> Self {
        let output = File::options().create(true).append(true).open(log).expect("a log file");
        let errors = output.try_clone().expect("a log file");
        let child = command.stdin(Stdio::piped()).stdout(output).stderr(errors).spawn();
        Self { child: child.expect("a process"), log: log.to_owned() }
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The exit status, if the process has ended.
    pub(crate) fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("a child")
    }

    /// Kills the process (`kill -9`), and waits for its end.
    pub(crate) fn kill(&mut self) {
        self.child.kill().expect("a child");
        self.child.wait().expect("a child");
    }

    /// Asks the process to stop.
    pub(crate) fn terminate(&self) {
        self.signal("TERM");
    }

    /// Sends a signal to the process.
    pub(crate) fn signal(&self, name: &str) {
        let kill = format!("kill -{name} {}", self.pid());
        let status = Command::new("sh").args(["-c", &kill]).status().expect("a shell");
        assert!(status.success(), "cannot signal process {}", self.pid());
    }

    /// Waits until the process exits.
    pub(crate) fn wait(&mut self) -> ExitStatus {
        wait_for("a process ends", || self.ended())
    }

    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// One node: its addresses and files, and its process while it runs.
pub(crate) struct Node {
    pub(crate) id: u64,
    pub(crate) raft: SocketAddr,
    pub(crate) http: SocketAddr,
    pub(crate) data: PathBuf,
    log: PathBuf,
    process: Option<Process>,
}

impl Node {
    pub(crate) fn is_up(&self) -> bool {
        self.process.is_some()
    }

    /// Sends a signal to the node.
    #[allow(dead_code, reason = "the benchmarks do not send signals")]
    pub(crate) fn signal(&self, name: &str) {
        self.process.as_ref().expect("a node that runs").signal(name);
    }

    /// The node's process id, if it is running.
    #[allow(dead_code, reason = "only benchmarks need it")]
    pub(crate) fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Process::pid)
    }

    /// The HTTP status of the node's answer to a GET of `path`, or 0 if there is no answer.
    pub(crate) fn status(&self, path: &str) -> u16 {
        Request::get(path).send(self.http).map_or(0, |response| response.status)
    }

    /// Its whole log, including earlier starts.
    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// The number of lines in its log.
    pub(crate) fn log_lines(&self) -> usize {
        self.log().lines().count()
    }

    /// Its answer to `/cluster`.
    pub(crate) fn cluster(&self) -> Option<Value> {
        Request::get("/cluster").send(self.http).ok().map(|response| response.expect(200))
    }
}

/// A cluster of processes on this machine, with its own directory and ports. When it is dropped, it
/// stops the processes and removes the directory. If the test has failed, it prints the logs first.
/// If a node has panicked, the test fails.
pub(crate) struct Cluster {
    binary: PathBuf,
    nodes: Vec<Node>,
    /// Further flags of every node.
    pub(crate) flags: &'static [&'static str],
    pub(crate) ports: Ports,
    pub(crate) directory: Directory,
}

impl Cluster {
    /// Plans a cluster of `size` nodes, and starts none of them.
    pub(crate) fn plan(binary: &Path, scratch: &Path, size: u64) -> Self {
        let ports = Ports::new();
        let places: Vec<_> = (1..=size).map(|id| (ports.raft(id), ports.http(id))).collect();
        Self::plan_on(binary, scratch, &places, ports)
    }

    /// Like [`plan`](Self::plan), but `places` has the Raft address and the HTTP address of each
    /// node.
    #[allow(dead_code, reason = "the benchmarks use local addresses")]
    pub(crate) fn plan_at(
        binary: &Path,
        scratch: &Path,
        places: &[(SocketAddr, SocketAddr)],
    ) -> Self {
        Self::plan_on(binary, scratch, places, Ports::new())
    }

    fn plan_on(
        binary: &Path,
        scratch: &Path,
        places: &[(SocketAddr, SocketAddr)],
        ports: Ports,
    ) -> Self {
        let directory = Directory::new(scratch);
        let node = |(id, (raft, http)): (u64, &(SocketAddr, SocketAddr))| Node {
            id,
            raft: *raft,
            http: *http,
            data: directory.path().join(format!("node-{id}")),
            log: directory.path().join(format!("node-{id}.log")),
            process: None,
        };
        let nodes = (1..).zip(places).map(node).collect();
        Self { binary: binary.to_owned(), nodes, flags: &[], ports, directory }
    }

    /// Starts a cluster of `size` nodes and waits until all are ready voters.
    pub(crate) fn start(binary: &Path, scratch: &Path, size: u64) -> Self {
        let mut cluster = Self::plan(binary, scratch, size);
        cluster.restart_all();
        cluster.wait_until_whole();
        cluster
    }

    pub(crate) fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    pub(crate) fn node(&self, id: u64) -> &Node {
        self.nodes.iter().find(|node| node.id == id).expect("a node of that id")
    }

    pub(crate) fn up(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| node.is_up())
    }

    /// The HTTP addresses of the nodes that run.
    pub(crate) fn addrs(&self) -> Vec<SocketAddr> {
        self.up().map(|node| node.http).collect()
    }

    /// The `yakt node` command that starts node `id`.
    pub(crate) fn command(&self, id: u64) -> Command {
        let node = self.node(id);
        let mut command = Command::new(&self.binary);
        command.args(["node", "-i", &id.to_string(), "-a", &node.raft.to_string()]);
        command.arg("--data").arg(&node.data).args(self.flags);
        if id > 1 {
            command.args(["-e", &format!("1/{}", self.node(1).raft)]);
        }
        command
    }

    /// Starts node `id`.
    pub(crate) fn restart(&mut self, id: u64) {
        let command = self.command(id);
        self.run(id, command);
    }

    /// Starts every node that does not run.
    pub(crate) fn restart_all(&mut self) {
        let down: Vec<_> =
            self.nodes.iter().filter(|node| !node.is_up()).map(|node| node.id).collect();
        for id in down {
            self.restart(id);
        }
    }

    /// Runs `command` as node `id`.
    pub(crate) fn run(&mut self, id: u64, mut command: Command) {
        // When the test process exits, the node's standard input is closed, and the node stops. So
        // even a killed test leaves no node behind.
        self.run_as_is(id, command.arg("--stop-with-stdin"));
    }

    /// Like [`run`](Self::run), for a program that does not have the flags of `yakt node`.
    pub(crate) fn run_as_is(&mut self, id: u64, command: &mut Command) {
        let node = self.node_mut(id);
        assert!(!node.is_up(), "node {id} runs already");
        node.process = Some(Process::start(command, &node.log));
    }

    /// Kills node `id` (`kill -9`).
    pub(crate) fn kill(&mut self, id: u64) {
        let mut process = self.node_mut(id).process.take().expect("a node that runs");
        process.kill();
    }

    /// Kills all running nodes at once. One by one, the last ones might elect a new leader.
    pub(crate) fn kill_all(&mut self) {
        let mut processes: Vec<_> =
            self.nodes.iter_mut().filter_map(|node| node.process.take()).collect();
        for process in &mut processes {
            process.child.kill().expect("a child");
        }
        processes.iter_mut().for_each(Process::kill);
    }

    /// Stops node `id` with SIGTERM, and returns its exit status.
    pub(crate) fn terminate(&mut self, id: u64) -> ExitStatus {
        let mut process = self.node_mut(id).process.take().expect("a node that runs");
        process.terminate();
        process.wait()
    }

    /// Waits until node `id` exits by itself, and returns its exit status.
    pub(crate) fn wait(&mut self, id: u64) -> ExitStatus {
        let mut process = self.node_mut(id).process.take().expect("a node that runs");
        process.wait()
    }

    fn node_mut(&mut self, id: u64) -> &mut Node {
        self.nodes.iter_mut().find(|node| node.id == id).expect("a node of that id")
    }

    /// Waits until node `id` is ready.
    pub(crate) fn wait_until_ready(&mut self, id: u64) {
        wait_for(&format!("node {id} is ready"), || {
            let node = self.node_mut(id);
            let ended = node.process.as_mut().expect("a node that runs").ended();
            assert!(ended.is_none(), "node {id} ended: {ended:?}");
            (node.status("/readyz") == 200).then_some(())
        });
    }

    /// Waits until every node is ready, reports the same leader, and lists all nodes as voters.
    pub(crate) fn wait_until_whole(&mut self) {
        for id in self.nodes.iter().map(|node| node.id).collect::<Vec<_>>() {
            self.wait_until_ready(id);
        }
        wait_for("all nodes agree", || {
            let views: Option<Vec<_>> = self.nodes.iter().map(Node::cluster).collect();
            let views = views?;
            let whole =
                |view: &Value| voters(view).len() == self.nodes.len() && view["leader"].is_u64();
            let agreed = views.iter().all(|view| view["leader"] == views[0]["leader"]);
            (agreed && views.iter().all(whole)).then_some(())
        });
    }

    /// The leader, according to the running node with the highest term.
    pub(crate) fn leader(&self) -> u64 {
        wait_for("a leader is known", || {
            let views: Vec<_> = self.up().filter_map(Node::cluster).collect();
            let newest = views.iter().max_by_key(|view| view["term"].as_u64())?;
            let leader = newest["leader"].as_u64()?;
            self.node(leader).is_up().then_some(leader)
        })
    }

    /// A node that runs and does not lead.
    pub(crate) fn follower(&self) -> &Node {
        let leader = self.leader();
        self.up().find(|node| node.id != leader).expect("a follower")
    }

    /// Prints the last lines of every node's log.
    pub(crate) fn show_logs(&self) {
        for node in &self.nodes {
            let log = std::fs::read_to_string(&node.log).unwrap_or_default();
            let lines: Vec<_> = log.lines().collect();
            eprintln!("--- node {} ({}), the last of {} lines:", node.id, node.http, lines.len());
            lines
                .iter()
                .skip(lines.len().saturating_sub(LOG_TAIL_LINES))
                .for_each(|line| eprintln!("{line}"));
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            node.process = None;
        }
        if std::thread::panicking() {
            self.show_logs();
            return;
        }
        for node in &self.nodes {
            let log = std::fs::read_to_string(&node.log).unwrap_or_default();
            if let Some(panic) = log.lines().position(|line| line.contains("panicked at")) {
                let lines: Vec<_> = log.lines().skip(panic).take(LOG_TAIL_LINES).collect();
                panic!("node {} panicked:\n{}", node.id, lines.join("\n"));
            }
        }
    }
}

/// The ids of the voters in a `/cluster` answer.
pub(crate) fn voters(view: &Value) -> Vec<u64> {
    let nodes = view["nodes"].as_array().map(Vec::as_slice).unwrap_or_default();
    nodes
        .iter()
        .filter(|node| node["voter"] == true)
        .filter_map(|node| node["id"].as_u64())
        .collect()
}
