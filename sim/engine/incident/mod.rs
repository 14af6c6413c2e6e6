//! A report or a backup of a real cluster, from which runs start.
//!
//! The flag `--start` names the file. A process simulates one system, and has at most one such
//! file. So the [`Incident`] is a global value, and every printed command names it.
//!
//! | module | subject |
//! |---|---|
//! | `troubles` | concludes from the nodes' events what has happened to each of them |
//! | `pace` | shortens the recorded time to that of a run |

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use yakt_cluster::node::{NodeId, ReportedSettings, TimedEvent};
use yakt_cluster::recovery::Backup;
use yakt_cluster::recovery::report::{AskedNode, RecordedCommand, Report};

pub(crate) use self::pace::Pace;
pub(crate) use self::troubles::{Cause, Trouble};
use crate::record::hosts::NODES_MAX;

mod pace;
mod troubles;

/// The name of the scenario that starts from the file. Its variants begin with this name.
pub(crate) const SCENARIO: &str = "incident";

/// Largest size of a state, as a backup encodes it. The checkers compare whole states, and the model
/// of the metadata searches lists.
pub(crate) const STATE_BYTES_MAX: usize = 256 << 10;

/// Largest size of a file that is read at all. A report within the other limits is smaller.
const FILE_BYTES_MAX: u64 = 64 << 20;

static CURRENT: OnceLock<Incident> = OnceLock::new();

/// The contents of the file. Its members have the ids 1, 2 and so on, in their recorded order.
#[derive(Debug)]
pub struct Incident {
    pub(crate) file: PathBuf,
    pub(crate) members: Vec<Member>,
    /// Those of the leader, or of another node. A backup has none.
    pub(crate) settings: Option<ReportedSettings>,
    /// `None` for the report of a service without its state. The runs then start empty.
    pub(crate) state: Option<Backup>,
    /// The length of that backup.
    state_bytes: usize,
    pub commands: Vec<RecordedCommand>,
    /// The time of the report in milliseconds, on the clock of all other times.
    pub(crate) end: u64,
}

/// A member of the recorded cluster.
#[derive(Debug)]
pub(crate) struct Member {
    /// Its id in that cluster.
    pub(crate) id: NodeId,
    pub(crate) is_voter: bool,
    /// Its events by time, or `None` if it has not reported them.
    pub(crate) events: Option<Vec<TimedEvent>>,
    /// Whether it has answered at all.
    pub(crate) has_answered: bool,
    pub(crate) clock_ahead_millis: i64,
}

/// The file of this process, if it has one.
pub fn current() -> Option<&'static Incident> {
    CURRENT.get()
}

/// The state from which the runs of this process start, unless they start empty.
pub fn state() -> Option<&'static Backup> {
    current()?.state.as_ref()
}

impl Incident {
    /// Reads `file`.
    #[expect(clippy::disallowed_methods, reason = "the file is an argument of the command")]
    pub(crate) fn read(file: &Path) -> Result<Self, String> {
        let len = std::fs::metadata(file).map_err(|error| error.to_string())?.len();
        if len > FILE_BYTES_MAX {
            return Err(too_large(usize::try_from(len).unwrap_or(usize::MAX)));
        }
        let bytes = std::fs::read(file).map_err(|error| error.to_string())?;
        let incident = if Report::begins(&bytes) {
            Self::of_report(Report::read(&bytes)?)?
        } else {
            Self::of_backup(bytes)?
        };
        match incident.members.len() as u64 {
            0 => Err("it names no members".to_owned()),
            1..=NODES_MAX => Ok(Self { file: file.to_owned(), ..incident }),
            count => Err(format!("it has {count} members, but a run has at most {NODES_MAX}")),
        }
    }

    fn of_backup(bytes: Vec<u8>) -> Result<Self, String> {
        let state_bytes = bytes.len();
        let backup = Backup::read(bytes).map_err(|error| match error {
            yakt_cluster::recovery::InvalidBackup::Foreign => {
                "this is neither a report nor a backup of YAKt".to_owned()
            }
            error => error.to_string(),
        })?;
        let members = backup.summary().members.iter().map(|it| Member {
            id: it.id,
            is_voter: it.voter,
            events: None,
            has_answered: true,
            clock_ahead_millis: 0,
        });
        Ok(Self {
            file: PathBuf::new(),
            members: members.collect(),
            settings: None,
            end: backup.summary().time.micros() / 1_000,
            state: Some(backup),
            state_bytes,
            commands: Vec::new(),
        })
    }

    fn of_report(report: Report) -> Result<Self, String> {
        let views = report.nodes.iter().filter_map(|it| Some((it, it.cluster()?)));
        let newest = views.max_by_key(|(_, it)| (it.committed, it.leader == Some(it.node)));
        let (source, status) = newest.ok_or("no node has answered")?;
        let members = status.nodes.iter().map(|member| {
            let is_it = |it: &&AskedNode| {
                it.cluster()
                    .is_some_and(|it| (it.node, it.cluster_id) == (member.id, status.cluster_id))
            };
            let asked = report.nodes.iter().find(is_it);
            // Cluster time follows the nodes' clocks. So that of the newest node is the measure.
            let ahead = asked
                .map_or(0, |it| it.clock_ahead_micros.saturating_sub(source.clock_ahead_micros));
            let ahead = if asked.is_some_and(|it| it.report.is_some()) { ahead } else { 0 };
            let events = asked.and_then(|it| it.report.as_ref()).map(|report| {
                let mut events = report.events.clone();
                for it in &mut events {
                    let micros = it.time.micros().saturating_add_signed(ahead.saturating_neg());
                    it.time = yakt_base::machine::Timestamp::from_micros(micros);
                }
                events.sort_by_key(|it| it.time);
                events
            });
            Member {
                id: member.id,
                is_voter: !member.non_voter,
                events,
                has_answered: asked.is_some(),
                clock_ahead_millis: ahead / 1_000,
            }
        });
        let reports =
            std::iter::once(source).chain(&report.nodes).filter_map(|it| it.report.as_ref());
        let settings = reports.map(|it| it.settings.clone()).next();
        let end = source.report.as_ref().map_or(report.created, |it| it.time).micros() / 1_000;
        let members = members.collect();
        let (state, commands) = report.data.map(|it| (it.state, it.commands)).unzip();
        Ok(Self {
            file: PathBuf::new(),
            members,
            settings,
            state_bytes: state.as_ref().map_or(0, bytes::Bytes::len),
            state: state.map(Backup::read).transpose().map_err(|error| error.to_string())?,
            commands: commands.unwrap_or_default(),
            end,
        })
    }

    /// Lets the service `admit` the state, and makes this the file of the process.
    pub(crate) fn begin(
        mut self,
        admit: impl FnOnce(&Backup) -> Result<Backup, String>,
    ) -> Result<(), String> {
        // A backup also has the history and the outputs of recent commands, which no run needs.
        if self.state_bytes > 64 * STATE_BYTES_MAX {
            return Err(too_large(self.state_bytes));
        }
        self.state = self.state.as_ref().map(admit).transpose()?;
        if let Some(len) =
            self.state.as_ref().map(Backup::state_len).filter(|it| *it > STATE_BYTES_MAX)
        {
            return Err(too_large(len));
        }
        CURRENT.set(self).map_err(|_| "this process has a file already".to_owned())
    }

    /// The number of nodes.
    pub(crate) fn size(&self) -> NodeId {
        self.members.len() as u64
    }

    /// The simulated node that stands for the recorded one with this id.
    pub(crate) fn node_of(&self, recorded: NodeId) -> Option<NodeId> {
        (1..).zip(&self.members).find(|(_, it)| it.id == recorded).map(|(node, _)| node)
    }

    /// The time at which the simulated clocks begin. It follows every time in the state.
    pub(crate) fn epoch(&self) -> Option<Duration> {
        let last = self.state.as_ref()?.summary().time;
        let first = self.commands.first().map_or(last, |it| it.time.max(last));
        Some(Duration::from_micros(first.micros()))
    }
}

fn too_large(bytes: usize) -> String {
    format!(
        "its state has {} KiB, but runs are practical only up to {} KiB; delete objects in a \
         restored copy of the cluster, and back that up",
        bytes >> 10,
        STATE_BYTES_MAX >> 10
    )
}
