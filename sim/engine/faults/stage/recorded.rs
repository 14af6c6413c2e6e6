//! The state and the commands of a report or a backup.

use std::path::Path;
use std::time::Duration;

use yakt_cluster::env::rt;
use yakt_cluster::node::{ProposeError, REQUEST_DEADLINE};
use yakt_cluster::raft::EntryId;

use super::Stage;
use crate::cluster::Cluster;
use crate::cluster::restore::FOUNDER;
use crate::incident;
use crate::record::Violation;
use crate::record::hosts::host;
use crate::world::env::SimEnv;

/// Pause before a command is proposed again, in milliseconds.
const RETRY_MILLIS: u64 = 20;

/// Gives the founder of `cluster` the state of this process's file, if it has one.
pub(super) async fn install_state(cluster: &Cluster) -> Result<(), Violation> {
    let Some(state) = incident::state() else { return Ok(()) };
    let write = move |env| async move { state.reenact(&env, Path::new("/data"), FOUNDER).await };
    let written = cluster.world().start(&host(FOUNDER), write).await;
    if !matches!(written, Ok(Ok(()))) {
        return Err(Violation::safety(format!("backups: a restore ends with {written:?}")));
    }
    let last = state.summary().last;
    cluster.watch().begin_after(FOUNDER, EntryId::new_term_index(last.term, last.index));
    Ok(())
}

impl Stage {
    /// Proposes the command with the recorded `index` at the time `at`, and again until it has a
    /// result or the faults are over.
    pub(in crate::faults) async fn propose_recorded(&self, index: u64, at: u64) {
        let commands = incident::current().map_or(&[][..], |it| &it.commands);
        let Ok(place) = commands.binary_search_by_key(&index, |it| it.index) else {
            let what = format!("the schedule is for another file: this one has no command {index}");
            return self.cluster.watch().report(Violation::liveness(what));
        };
        let (command, left) =
            (&commands[place], self.over.saturating_duration_since(rt::now::<SimEnv>()));
        let left = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
        self.wait(at.saturating_sub(self.settings.duration_millis.saturating_sub(left))).await;
        while !self.is_over() {
            let id = self.cluster.leader().unwrap_or(FOUNDER);
            let proposing = self.cluster.node(id).and_then(|node| {
                let proposing =
                    node.propose_recorded(command.bytes.clone(), command.stand_in_key())?;
                self.world().spawn_on(&host(id), proposing)
            });
            if let Some(proposing) = proposing {
                // A paused node gives no answer. Its late attempt has the same key.
                let limit = REQUEST_DEADLINE + Duration::from_secs(1);
                let result = rt::timeout::<SimEnv, _>(limit, proposing).await;
                if matches!(result, Some(Ok(result)) if !is_temporary(result.as_ref().err())) {
                    return self.world().trace().record(format_args!("played command {index}"));
                }
            }
            self.wait(RETRY_MILLIS).await;
        }
    }
}

const fn is_temporary(error: Option<&ProposeError>) -> bool {
    use ProposeError::{NoLeader, Overloaded, Stopping, Unknown};
    matches!(error, Some(NoLeader | Overloaded | Stopping | Unknown))
}
