//! Schedules. A schedule describes one run as data: the faults and the operations of the clients.
//! It is generated from a seed, and then executed.
//!
//! A schedule can be written to a file, replayed and shrunk. It lists explicit events, such as "the
//! leader loses power at 1.2 s", so it usually reproduces the same situation after a code change. A
//! seed alone may produce a different run.
//!
//! | module | subject |
//! |---|---|
//! | [`draw`] | generates a schedule from a seed |
//! | [`shrink`] | makes a schedule smaller |
//! | [`stage`] | runs a schedule on a cluster |
//! | `inject` | starts each fault at its time |
//! | `steps` | the steps of an operator, and those of a service's own hosts |
//! | `sequence` | faults that wait for each other, for a step of a node, or for a rare event |
//! | `processes`, `disks`, `descriptors` | faults of nodes |
//! | `connections`, `cut`, `links`, `names` | faults of the network |
//! | `identity`, `relapse` | changed addresses, copied or older directories, wrong clocks |
//! | `operator` | removals, replacements and transfers of leadership over HTTP |
//! | `stage::upgrade` | the steps of an upgrade |
//! | `stage::restore` | backups, and the restore of a whole cluster |
//! | `clients` | clients that write and read at the time of a fault |

use serde::de::{Error, IgnoredAny};
use serde::{Deserialize, Serialize};
use yakt_cluster::node::NodeId;

use crate::load::operation::{Operation, is_zero};
use crate::record::hosts::NODES;
use crate::record::steps::StepKind;
use crate::world::rng::SeededRng;

mod clients;
mod connections;
mod cut;
mod descriptors;
mod disks;
pub mod draw;
mod identity;
mod inject;
mod links;
mod names;
mod non_voter;
mod operator;
mod processes;
mod relapse;
mod sequence;
pub mod shrink;
pub mod stage;
mod steps;

pub(crate) use links::black_hole_limit;
pub(crate) use steps::Replacement;
pub use steps::Step;

/// The refusal of a file with a second list of faults.
const SECOND_LIST: &str = r#"the key `later_faults` is not supported. Append its items to `faults`, and write "restore-backup" for "restore". With jq 1.7 or later:
  jq '.faults += [.later_faults[] | (.fault | select(. == "restore")) = "restore-backup"] | del(.later_faults)' FILE > NEW_FILE"#;

/// A whole run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// The scenario for which it was generated.
    pub scenario: String,
    /// The seed from which the schedule was generated. It also determines everything that the
    /// schedule does not contain, such as latencies and the order of tasks.
    pub seed: u64,
    /// The settings of the cluster and its world.
    pub settings: Settings,
    /// The faults. Those with the same time begin in the order of this list.
    pub faults: Vec<Planned>,
    /// The operations of each client.
    pub clients: Vec<Vec<Operation>>,
    /// The steps of the operator who upgrades the nodes. If the file of an upgrade lacks this list,
    /// the steps follow from the seed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<Vec<Step>>,
}

impl Schedule {
    /// Reads a schedule's file.
    pub fn parse(json: &str) -> serde_json::Result<Self> {
        #[derive(Deserialize)]
        struct Refused {
            later_faults: Option<IgnoredAny>,
        }
        let mut schedule: Self = serde_json::from_str(json)?;
        if serde_json::from_str::<Refused>(json)?.later_faults.is_some() {
            return Err(Error::custom(SECOND_LIST));
        }
        let inner = schedule.faults.iter().flat_map(|it| it.fault.parts().into_iter().skip(1));
        let of_upgrade = schedule.upgrade.iter().flatten().filter_map(Step::fault);
        if inner.chain(of_upgrade.flat_map(Fault::parts)).any(Fault::replaces_cluster) {
            return Err(Error::custom(
                "`restore-backup` and `import` end all other faults, so they cannot be a step. \
                 Give each its own item in `faults`",
            ));
        }
        if schedule.upgrade.is_none() && draw::is_upgrade(&schedule.scenario) {
            schedule.upgrade = Some(draw::draw_upgrade(&schedule));
        }
        Ok(schedule)
    }

    /// The random numbers of the actor with this `salt`, and the end of the faults in milliseconds.
    pub fn planner(&self, salt: u64) -> (SeededRng, u64) {
        (SeededRng::new(self.seed ^ (salt << 32)), self.settings.duration_millis)
    }

    pub fn add(&mut self, at: u64, steps: Vec<Step>) {
        self.faults.push(Planned { at, fault: Fault::Steps(steps) });
    }
}

/// The settings of a cluster and its world. The names of time fields end with their unit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The number of nodes.
    #[serde(default = "nodes")]
    pub nodes: NodeId,
    /// Length of the fault phase, from the moment when the cluster is formed.
    pub duration_millis: u64,
    /// [`yakt_cluster::raft::config::RaftOptions::heartbeat_interval`]. Election timeouts keep their ratio
    /// to it.
    pub heartbeat_millis: u64,
    /// [`yakt_cluster::raft::config::RaftOptions::snapshot_entries`]
    pub snapshot_entries: u64,
    /// [`yakt_cluster::raft::config::RaftOptions::log_entries_kept`]
    pub log_entries_kept: u64,
    /// [`yakt_cluster::raft::config::RaftOptions::log_segment_bytes`]
    #[serde(default = "log_segment_bytes")]
    pub log_segment_bytes: u64,
    /// [`yakt_cluster::raft::config::RaftOptions::snapshot_chunk_bytes`]
    pub snapshot_chunk_bytes: usize,
    /// Smallest and largest one-way latency of links.
    pub latency_micros: (u64, u64),
    /// Smallest and largest latency of disks.
    pub disk_micros: (u64, u64),
    /// How far each node's clock is ahead at the start. A negative value means that the clock is
    /// behind.
    pub clock_millis: Vec<i64>,
    /// The drift of each node's clock. A clock with a positive drift is fast.
    pub drift_ppm: Vec<i32>,
    /// Whether nodes are given only the founder's address, as in the README's example commands.
    /// Otherwise they are given all addresses.
    #[serde(default)]
    pub founder_only: bool,
    /// The seed of the fault points in the code under test: see `yakt::buggify!`. 0 disables
    /// them.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub buggify: u64,
    /// `yakt::node::NodeOptions::upgrade_after`. With it, the operator does not ask for an
    /// activation, but waits for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade_after_millis: Option<u64>,
    /// The newest format of the earlier program, if that is not the present one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_format: Option<u8>,
}

/// The default for schedules from before this setting existed.
fn nodes() -> NodeId {
    NODES
}

/// The default for schedules from before this setting existed.
fn log_segment_bytes() -> u64 {
    1 << 20
}

/// A fault and its time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Planned {
    /// Milliseconds since the cluster was formed.
    pub at: u64,
    /// The fault.
    pub fault: Fault,
}

/// The node that a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// The node with this id. Ids beyond the size of the cluster wrap around to 1.
    Node(NodeId),
    /// The leader, or node 1 if there is none.
    Leader,
    /// The node whose id is greater than the leader's by this number. Ids wrap around.
    Follower(NodeId),
    /// In a sequence, `Chosen(0)` is the node that the field `of` selected. `Chosen(1)` has the
    /// next id, and so on.
    Chosen(NodeId),
}

/// The unsynced writes that a power loss destroys: see
/// [`CrashMode`](crate::world::disk::CrashMode).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Loss {
    /// All writes.
    Unsynced,
    /// No write.
    Nothing,
    /// All writes after some point. The write at that point is torn.
    Prefix,
    /// Some writes, independently of each other.
    Reordered,
    /// Some sectors, independently of each other.
    Torn,
}

/// The links that a cut breaks around one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cut {
    /// The node is isolated.
    Alone,
    /// The node and the next one are separated from the others.
    Pair,
    /// The node receives nothing.
    Deaf,
    /// No message of the node arrives.
    Mute,
    /// The others are split into two halves, and only the node reaches both.
    Bridge,
    /// Each node reaches only its two neighbours.
    Ring,
    /// The node receives nothing from the next one.
    OneLink,
    /// The others reach only the node.
    Hub,
}

/// How a disk fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskFault {
    /// Reads fail.
    Read,
    /// Writes fail.
    Write,
    /// Syncs fail, and the data may be lost.
    Sync,
    /// The disk is full.
    Full,
}

/// A fault, or an action of an operator. Durations are in milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the names of the fields explain them")]
pub enum Fault {
    /// `kill -9`, and a restart after a while.
    Kill { target: Target, down: u64 },
    /// A power loss, and a restart after a while.
    Crash { target: Target, loss: Loss, down: u64 },
    /// A power loss during the `writes`-th disk write from now.
    CrashInWrite { target: Target, writes: u64, loss: Loss, down: u64 },
    /// Several nodes lose power at the same time.
    CrashMany { first: NodeId, count: u64, loss: Loss, down: u64 },
    /// A node loses power `times` times. After each start, it runs for `up` milliseconds.
    CrashLoop { target: Target, loss: Loss, times: u64, up: u64, down: u64 },
    /// A node is paused, as by `SIGSTOP`.
    Pause { target: Target, length: u64 },
    /// A clean stop, and a restart after a while.
    Stop { target: Target, down: u64 },
    /// All nodes are stopped and started, one after the other.
    RollingRestart { down: u64 },
    /// Links between nodes break, and heal after a while.
    Cut { target: Target, cut: Cut, length: u64 },
    /// A link breaks and heals repeatedly.
    Flap { from: Target, to: Target, times: u64, on: u64, off: u64 },
    /// A link has a high and varying latency, in both directions.
    SlowLink { from: Target, to: Target, latency: u64, length: u64 },
    /// A node has slow links and a slow disk.
    SlowNode { target: Target, latency: u64, length: u64 },
    /// The connections between two nodes are reset, even in the middle of a message.
    Reset { a: Target, b: Target },
    /// A client is paused, so it stops reading responses.
    PauseClient { client: usize, length: u64 },
    /// A client and a node are disconnected. With `deaf`, requests still arrive, but answers do
    /// not.
    CutClient { client: usize, target: Target, deaf: bool, length: u64 },
    /// A client's connections to a node are reset, most likely between a request and its answer.
    ResetClient { client: usize, target: Target },
    /// A disk fails. A node that stops because of this is started again.
    Disk { target: Target, fault: DiskFault, length: u64 },
    /// A node has no free file descriptor. It opens no file, and makes and accepts no connection.
    Descriptors { target: Target, length: u64 },
    /// The disk is slow.
    SlowDisk { target: Target, latency: u64, length: u64 },
    /// A power loss, after which bits of older data are flipped.
    Rot { target: Target, bits: u64, down: u64 },
    /// The directories of `count` nodes are copied, and are restored from these copies `age`
    /// milliseconds later. If `alone` is 0, the other nodes keep running. Otherwise they are killed
    /// too, and start `alone` milliseconds after the restored nodes.
    ///
    /// With `elects`, the leader dies after the copies are made. The restored nodes forget the
    /// resulting election, and elect a leader in the same term again.
    ///
    /// This is one fault and not a sequence, because it makes the copies at its start and uses them
    /// at its end.
    Restore {
        first: NodeId,
        count: u64,
        age: u64,
        down: u64,
        #[serde(default, skip_serializing_if = "is_zero")]
        alone: u64,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        elects: bool,
    },
    /// A power loss, after which the last record of one of the log's files is damaged.
    DamageTail { target: Target, down: u64 },
    /// A clock is wrong by `seconds` for a while. With `leads`, its node first becomes the leader.
    WrongClock {
        target: Target,
        seconds: i64,
        length: u64,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        leads: bool,
    },
    /// A clock jumps forward or back.
    Jump { target: Target, millis: i64 },
    /// A node loses its disk. The operator removes it, and starts a new node under its id.
    Lose { target: Target, down: u64 },
    /// The operator removes a node, and starts it again after a while. With `wiped`, it restarts on
    /// an empty disk.
    Remove { target: Target, away: u64, wiped: bool },
    /// A node is killed, and returns at another port of its host after a while.
    Move { target: Target, down: u64 },
    /// Two nodes are killed, and return with exchanged addresses after a while.
    Swap { a: Target, b: Target, down: u64 },
    /// A node is restarted with a wrong setting for its own address, and after a while with the
    /// right one.
    Misplace {
        target: Target,
        length: u64,
        /// If true, the port is wrong too. Peers then cannot reach the node until the second
        /// restart.
        lost: bool,
    },
    /// A copy of a node's directory is started on another host while the node runs.
    Copy {
        target: Target,
        /// Whether the copy and the node cannot reach each other.
        unseen: bool,
    },
    /// The operator transfers leadership.
    Transfer { to: Target },
    /// Host names do not resolve on any node. With `hangs`, lookups do not return. With `kill`, the
    /// leader dies `gap` milliseconds later, and stays down until the outage ends.
    ///
    /// This is one fault and not a sequence, because it also checks that a new leader is elected.
    /// The check runs only if names resolved before the outage. Otherwise, the nodes may not know
    /// each other's addresses.
    FailNames { hangs: bool, kill: bool, gap: u64, length: u64 },
    /// The network drops a node's socket writes to other nodes if they exceed `bytes` bytes.
    /// Smaller ones arrive.
    BlackHole { target: Target, bytes: u64, length: u64 },
    /// The leader refuses the connections that a node opens. With `by_all`, every other node
    /// refuses them.
    Refuse { target: Target, by_all: bool, length: u64 },
    /// A node takes a snapshot now, and may then purge its log.
    Snapshot { target: Target },
    /// Bits of older data are flipped while the node runs.
    RotLive { target: Target, bits: u64 },
    /// Injects `fault` when node `of` takes its next step of the kind `step`. If `of` is `None`,
    /// any node can take the step.
    AtStep {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        of: Option<Target>,
        step: StepKind,
        fault: Box<Fault>,
    },
    /// Injects `fault` when the rare event `site` happens, if that is `within` this time. Without a
    /// name, it waits for the next event that has not happened in this run. [`Target::Chosen`] is
    /// the node in which it happens, or the leader if that is no node.
    AtSite {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        site: Option<String>,
        within: u64,
        fault: Box<Fault>,
    },
    /// The fault point with this name fires at every call: see `yakt::buggify!`.
    Force { point: String, length: u64 },
    /// Several faults. Each begins after the previous one has ended. The steps refer to the node
    /// `of` as [`Target::Chosen`].
    Sequence { of: Target, steps: Vec<Fault> },
    /// In a sequence: the next step does not wait for this fault. Most faults also end when the
    /// sequence ends. `FailNames` and `ReadMetrics`, for example, do not.
    Meanwhile(Box<Fault>),
    /// In a sequence: a pause.
    Wait(u64),
    /// In a sequence: waits until node `of`, or any node, takes a step of this kind. The sequence
    /// ends if the wait takes longer than 200 heartbeat intervals.
    UntilStep {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        of: Option<Target>,
        step: StepKind,
    },
    /// Clients write at a node: one every `gap` milliseconds, or all at the same time if `gap` is
    /// 0. Each client then reads its write at the node `reader`, if there is one.
    Write {
        target: Target,
        count: u64,
        #[serde(default, skip_serializing_if = "is_zero")]
        gap: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reader: Option<Target>,
    },
    /// Clients read the last acknowledged writes of [`Self::Write`]. They read at one node, or
    /// spread over all nodes.
    Read {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        target: Option<Target>,
        count: u64,
    },
    /// A client writes at the leader. Until it has an answer, another one reads that write at this node
    /// and at the leader in turn.
    ReadPending { target: Target },
    /// A client reads a node's metrics repeatedly.
    ReadMetrics { target: Target, length: u64 },
    /// A client sends one request to the node `at`, to remove the node `target`.
    AskRemoval { target: Target, at: Target },
    /// All messages from other nodes to a node arrive late.
    DelayInbound { target: Target, latency: u64, length: u64 },
    /// The disks of `count` nodes are slow together, as on shared storage. With `kill`, the leader
    /// dies after this time.
    SlowStorage { first: NodeId, count: u64, latency: u64, length: u64, kill: Option<u64> },
    /// The node is replaced by a non-voter, which the operator promotes after `length`.
    NonVoter { node: NodeId, length: u64 },
    /// Each step begins after the previous one has ended.
    Steps(Vec<Step>),
    /// The earlier faults end, and all nodes lose their disks. The operator restores the last
    /// `Step::Backup` by the manual. Later faults wait for that.
    RestoreBackup,
    /// Like `RestoreBackup`, but the operator imports the copies of the state that the service's
    /// own hosts keep, such as Kafka's brokers. The hosts in `without` are left out.
    Import {
        #[serde(default)]
        without: Vec<i32>,
    },
}

impl Fault {
    /// Whether this fault usually needs an otherwise healthy cluster to take effect.
    #[must_use]
    pub fn needs_calm(&self) -> bool {
        match self {
            Self::Sequence { .. } | Self::Copy { .. } => true,
            Self::AtStep { fault, .. } => fault.needs_calm(),
            Self::FailNames { kill, .. } => *kill,
            Self::Restore { alone, .. } => *alone > 0,
            _ => false,
        }
    }

    /// Whether this fault replaces all nodes. Such a fault is never a part of another one.
    const fn replaces_cluster(&self) -> bool {
        matches!(self, Self::RestoreBackup | Self::Import { .. })
    }

    /// This fault, and all faults that it contains.
    #[must_use]
    pub fn parts(&self) -> Vec<&Self> {
        let inner: Vec<&Self> = match self {
            Self::Sequence { steps, .. } => steps.iter().collect(),
            Self::Steps(steps) => steps.iter().filter_map(Step::fault).collect(),
            Self::AtStep { fault, .. } | Self::AtSite { fault, .. } | Self::Meanwhile(fault) => {
                vec![fault]
            }
            _ => Vec::new(),
        };
        std::iter::once(self).chain(inner.into_iter().flat_map(Self::parts)).collect()
    }
}
