//! The process of one node of `yakt up`.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use hyper::Request;
use hyper::body::Bytes;
use tokio::process::{Child, Command};
use tokio::time::Instant;
use uuid::Uuid;
use yakt_base::program_name::PROGRAM;
use yakt_cluster::env::{TokioEnv, rt};
use yakt_cluster::http::INSTANCE_HEADER;
use yakt_cluster::http::cluster::{CLUSTER, READYZ};
use yakt_cluster::node::ClusterStatus;

use super::ANSWER_LIMIT;
use crate::exit::{CONDEMNED_STATUS, INCOMPATIBLE_STATUS, REMOVED_STATUS};
use crate::owner::is_claimed;
use crate::remote::Endpoints;
use crate::{Failure, node, print};

/// Runs this program with `args`, until its standard input is closed.
pub fn spawn(args: &[String], log: &Path) -> Result<Child, Failure> {
    let out = File::options().create(true).append(true).open(log);
    let out = out.map_err(|error| format!("cannot open {}: {error}", log.display()))?;
    let file = std::env::current_exe()?;
    let mut command = Command::new(&file);
    // A program that was started through a link has the name of the link.
    if let Some(called) = std::env::args_os().next()
        && Path::new(&called).file_name() != file.file_name()
    {
        command.arg0(called);
    }
    // These variables are meant for another cluster.
    let is_foreign = |name: &str| {
        [node::VARIABLES, "YAKT_TLS_", "YAKT_TOKEN"].iter().any(|it| name.starts_with(it))
    };
    for (name, _) in std::env::vars_os().filter(|(name, _)| is_foreign(&name.to_string_lossy())) {
        command.env_remove(name);
    }
    command
        .args(args)
        .arg("--stop-with-stdin")
        .stdin(Stdio::piped())
        .stdout(out.try_clone()?)
        .stderr(out);
    // A terminal sends Ctrl-C to the whole process group. A separate group protects the child from
    // it, and `stop_all` stops it.
    Ok(command.process_group(0).kill_on_drop(true).spawn()?)
}

/// This program with `args`, for a shell.
pub fn command_line(args: &[String]) -> String {
    let program = std::env::args().next().unwrap_or_else(|| PROGRAM.to_string());
    [program].iter().chain(args).map(|word| print::word(word)).collect::<Vec<_>>().join(" ")
}

/// One node's process.
pub struct Process {
    pub(super) id: u16,
    pub(super) raft: String,
    pub http: String,
    pub(super) data: PathBuf,
    pub(super) log: PathBuf,
    /// The other nodes' Raft addresses and data directories.
    pub(super) others: Vec<(u16, String, PathBuf)>,
    /// The flags of `yakt up` that the node gets.
    pub(super) flags: Vec<String>,
    pub(crate) remote: Endpoints,
    pub child: Option<Child>,
    /// The id that the child returns in its answers. Another process that listens at the child's
    /// address returns another id, or none.
    pub(super) instance: Uuid,
    pub(super) died: Option<Instant>,
    /// Whether the node must not be restarted. It was either removed from the cluster, or lacks
    /// data that the cluster relies on.
    pub(super) stays_down: bool,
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

    pub(super) fn start(&mut self) -> Result<(), Failure> {
        self.instance = rt::random_uuid::<TokioEnv>();
        let args = [self.args(), vec!["--instance".to_owned(), self.instance.to_string()]].concat();
        self.child = Some(spawn(&args, &self.log)?);
        self.died = None;
        Ok(())
    }

    pub(super) async fn is_ready(&self) -> bool {
        self.ask(READYZ.path).await.is_some_and(|(instance, _)| instance == Some(self.instance))
    }

    /// The cluster status as reported by the child. After the child has exited, accepts an answer
    /// from any process at its address, because the user may have restarted the node by hand.
    pub(super) async fn status(&self) -> Option<ClusterStatus> {
        let (instance, answer) = self.ask(CLUSTER.path).await?;
        // Another cluster may answer while the child starts.
        let is_expected = instance? == self.instance || self.child.is_none();
        serde_json::from_slice(&answer).ok().filter(|_| is_expected)
    }

    /// Sends a GET request to the node's address. On success, returns the instance id of the
    /// responding process, if the route names it, and the body.
    pub async fn ask(&self, path: &str) -> Option<(Option<Uuid>, Bytes)> {
        let mut connection = self.remote.connection(&self.http).with_limit(ANSWER_LIMIT);
        let request = Request::get(path).body(Bytes::new()).ok()?;
        let answer = connection.send(request).await.ok().filter(|a| a.status().is_success())?;
        let instance =
            answer.headers().get(INSTANCE_HEADER).and_then(|it| it.to_str().ok()?.parse().ok());
        Some((instance, answer.into_body()))
    }

    /// Reports the end of the process once. Returns whether it has ended since the last call.
    pub(super) fn check(&mut self) -> Result<bool, Failure> {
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
            "node {} ended ({status}); to start it again: {}",
            self.id,
            command_line(&self.args())
        ));
        Ok(true)
    }
}
