//! An [`App`](yakt_cluster::app::App) in a run that starts from a report or a backup.

use yakt_base::machine::{Applied, Outcome};
use yakt_cluster::recovery::Backup;
use yakt_cluster::recovery::report::RecordedCommand;

use super::examiner::States;
use super::program::Program;
use super::replica::Shared;
use crate::incident;

/// The backup from which the runs start. Each program that runs first must read it.
pub(super) fn admit(
    present: &Program,
    previous: Option<&Program>,
    backup: &Backup,
) -> Result<Backup, String> {
    let is_behind = backup.summary().version.machine < present.version;
    if let Some(previous) = previous.filter(|_| is_behind) {
        let read = (previous.empty)().of_backup(backup);
        read.map_err(|reason| format!("the previous program cannot read it: {reason}"))?;
    }
    (present.empty)().of_backup(backup).map(|(_, backup)| backup)
}

/// Whether a client has sent `command`. The simulated leader fires the timers itself.
pub(super) fn is_of_client(command: &RecordedCommand) -> bool {
    command.key.is_some()
}

/// The states with which a run begins, and the results of the entries in them. `empty` has those of
/// a new cluster.
pub(super) fn beginning(empty: States) -> (States, Vec<Option<Applied>>) {
    let Some(backup) = incident::state() else { return (empty, Vec::new()) };
    let load = |of: Shared| of.of_backup(backup).map(|(state, _)| state);
    let present = load(empty.present).expect("the program has admitted the state");
    let last = Applied { stamp: present.last_stamp(), outcome: Outcome::Ticked };
    (
        States { present, previous: empty.previous.and_then(|it| load(it).ok()) },
        vec![None, Some(last)],
    )
}
