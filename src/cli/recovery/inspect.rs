//! `yakt inspect`: verifies and describes a backup or a stopped node.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use yakt_base::machine::examination::StateFlaw;
use yakt_base::machine::{Machine, Replicated};
use yakt_cluster::node::{Incompatible, NodeId};
use yakt_cluster::recovery::Summary;

use super::dump::DumpFlags;
use super::{describe, named, read_backup, read_survivor};
use crate::{Failure, print};

/// Verify and describe a backup or a stopped node.
///
/// Every checksum is verified, and nothing is changed. For a directory, the state includes the last
/// entries of its log, even if they are not known to be committed.
#[derive(clap::Args)]
pub struct Args<F: clap::Args> {
    /// The data directory, the backup, or - for a backup on standard input. --state also reads a report
    #[arg(value_name = "DIR|FILE")]
    pub path: PathBuf,
    /// Print the description as JSON
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub(crate) dump: DumpFlags,

    #[command(flatten)]
    pub further: F,
}

/// A backup or a directory.
pub struct Found<M> {
    summary: Summary,
    pub state: Result<Replicated<M>, Incompatible>,
    /// `None` for a backup.
    directory: Option<Directory>,
}

struct Directory {
    node: NodeId,
    snapshot: Option<u64>,
    is_condemned: bool,
}

impl<M: Machine> Found<M> {
    pub async fn at(path: &Path) -> Result<Self, Failure> {
        Ok(if path.is_dir() {
            let survivor = read_survivor(path).await?;
            let (node, is_condemned) = (survivor.node(), survivor.is_condemned());
            let directory =
                Directory { node, snapshot: survivor.snapshot().map(|id| id.index), is_condemned };
            Self {
                summary: survivor.summary().clone(),
                state: survivor.state(),
                directory: Some(directory),
            }
        } else {
            let backup = read_backup(path)?;
            Self { summary: backup.summary().clone(), state: backup.state(), directory: None }
        })
    }

    /// Prints the description. `contents` summarizes a state that this program can read.
    pub fn print(
        &self,
        args: &Args<impl clap::Args>,
        contents: fn(&M) -> String,
    ) -> Result<(), Failure> {
        if args.json {
            return print::result(serde_json::to_string_pretty(&self.json())?);
        }
        let name = named(&args.path, "standard input");
        print::result(format_args!("{}: {}", name.display(), self.text(contents)))
    }

    fn text(&self, contents: fn(&M) -> String) -> String {
        let mut lines = match &self.directory {
            None => vec!["an intact backup".to_owned()],
            Some(Directory { node, snapshot, .. }) => vec![
                format!("the intact directory of node {node}"),
                snapshot.map_or("snapshot      none".to_owned(), |end| {
                    format!("snapshot      index {end}")
                }),
            ],
        };
        lines.push(describe(&self.summary));
        lines.push(match &self.state {
            Ok(state) => match digest(state) {
                Ok(digest) => format!("{}; digest {digest}", contents(state)),
                Err(flaw) => format!("The log can be replayed, but {flaw}."),
            },
            Err(reason) => format!("Only the checksums of the state were verified: {reason}."),
        });
        if self.directory.as_ref().is_some_and(|directory| directory.is_condemned) {
            lines.push(
                "An earlier run found that this directory lacks acknowledged entries.".to_owned(),
            );
        }
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let Summary { cluster_id, permanent_id, version, last, committed, time, .. } =
            &self.summary;
        let members = self.summary.members.iter().map(|member| {
            json!({ "id": member.id, "voter": member.voter, "raft": member.peer.raft, "http": member.peer.http })
        });
        let directory = self.directory.as_ref();
        json!({
            "kind": if directory.is_some() { "directory" } else { "backup" },
            "node": directory.map(|directory| directory.node),
            "snapshot": directory.and_then(|directory| directory.snapshot),
            "condemned": directory.is_some_and(|directory| directory.is_condemned),
            "clusterId": cluster_id,
            "permanentId": permanent_id,
            "version": version,
            "last": { "term": last.term, "index": last.index },
            "committed": committed,
            "time": time,
            "nodes": members.collect::<Vec<_>>(),
            "digest": self.state.as_ref().ok().and_then(|state| digest(state).ok()),
        })
    }
}

fn digest<M: Machine>(state: &Replicated<M>) -> Result<String, StateFlaw> {
    state.copy()?.snapshot()?;
    Ok(format!("{:016x}", state.digest()))
}
