//! Which program each node runs: the present one of the service, or its earlier one.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use yakt_base::machine::Version;
use yakt_cluster::node::{NodeId, NodeOptions, RunError};

use super::Cluster;
use super::service::Server;
use crate::check::upgrades::Program;
use crate::world::env::SimEnv;

/// Longest time in which a leader with the default heartbeat asks the members, and appends an
/// activation.
const SURVEY_LIMIT: Duration = Duration::from_secs(3);

/// The programs for the next starts, and their options about upgrades.
#[derive(Default)]
pub(super) struct Installed {
    /// The nodes with the earlier program of the service.
    pub(super) previous: BTreeSet<NodeId>,
    /// The nodes that hold the version of the earlier program.
    holding: BTreeSet<NodeId>,
    /// The option of the nodes, if no operator is going to ask for an activation.
    upgrade_after: Option<Duration>,
    /// The newest format of the earlier program, if that is not the present one.
    previous_format: Option<u8>,
}

impl Installed {
    /// Gives every node the present program, without a hold.
    pub(super) fn renew(&mut self) {
        self.previous.clear();
        self.holding.clear();
    }
}

fn include(nodes: &mut BTreeSet<NodeId>, id: NodeId, is_included: bool) {
    if is_included {
        nodes.insert(id)
    } else {
        nodes.remove(&id)
    };
}

impl Cluster {
    pub(crate) fn configure_upgrades(
        &self,
        after_millis: Option<u64>,
        previous_format: Option<u8>,
    ) {
        let installed = &mut self.lock().installed;
        installed.upgrade_after = after_millis.map(Duration::from_millis);
        installed.previous_format = previous_format;
    }

    /// The time after which the nodes activate a version, if no operator is going to ask for that.
    pub(crate) fn upgrade_after(&self) -> Option<Duration> {
        self.lock().installed.upgrade_after
    }

    /// Chooses the program for the next starts of node `id`.
    pub(crate) fn install(&self, id: NodeId, is_previous: bool) {
        include(&mut self.lock().installed.previous, id, is_previous);
    }

    /// Sets the option `hold_version` for the next starts of node `id`.
    pub(crate) fn hold_version(&self, id: NodeId, holds: bool) {
        include(&mut self.lock().installed.holding, id, holds);
    }

    /// A node of the installed program, which has not started.
    pub(super) fn load_program(
        &self,
        env: SimEnv,
        mut options: NodeOptions,
    ) -> (Arc<dyn Server>, Program) {
        let (floor, inner) = (self.service.floor(), self.lock());
        let Installed { previous, holding, upgrade_after, previous_format } = &inner.installed;
        let is_previous = previous.contains(&options.id);
        let held = floor.filter(|_| !is_previous && holding.contains(&options.id));
        options.hold_version = held.map(|version| version.machine);
        options.upgrade_after = upgrade_after.unwrap_or(options.upgrade_after);
        if let Some(format) = previous_format.filter(|_| is_previous) {
            options.newest_version = Some(Version::new(format, u32::MAX));
        }
        drop(inner);
        let nanos = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        let (wait, survey) =
            (nanos(options.upgrade_after), nanos(options.raft.stretch(SURVEY_LIMIT)));
        let node = if is_previous {
            self.service.previous_node(env, options)
        } else {
            self.service.node(env, options)
        };
        (node, Program { is_previous, holds: held.is_some(), floor, wait, survey })
    }

    /// Whether the process of node `id` prevents an upgrade, by its program or by a hold.
    pub(crate) fn prevents_upgrade(&self, id: NodeId) -> bool {
        let program = self.lock().processes.get(&id).map(|process| process.program);
        program.is_some_and(|program| program.is_previous || program.holds)
    }

    /// Whether node `id` has a process with the earlier program.
    pub(crate) fn runs_previous(&self, id: NodeId) -> bool {
        self.lock().processes.get(&id).is_some_and(|process| process.program.is_previous)
    }
}

/// Whether a program has stopped because it does not support the active version.
pub(super) fn is_outdated(result: &Result<(), RunError>) -> bool {
    matches!(result, Err(RunError::Incompatible(yakt_cluster::node::Incompatible::Version(_))))
}
