//! Tries a program on the data of a stopped node.

use yakt_base::caught::catch_bug;
use yakt_base::machine::examination::{Examined, StateCopy};
use yakt_base::machine::{Machine, Replicated};

use super::Survivor;
use crate::raft::Incompatible;

/// The extent of a trial that has passed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Trial {
    /// The number of replayed entries.
    pub entries: u64,
    /// The number of outputs that were compared with stored ones.
    pub outputs: u64,
    /// The index at which the state was compared with a stored one.
    pub state: Option<u64>,
    /// Sentences for the author of the machine.
    pub warnings: Vec<String>,
}

/// The reason why a program must not be rolled out.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TrialError {
    /// The program cannot read the data, panics, or has other results.
    #[error(transparent)]
    Replay(#[from] Incompatible),
    /// The program could not take a snapshot, or its upgrade would fail.
    #[error("{0}")]
    Machine(String),
}

impl Survivor {
    /// Replays the log with `M`, as the start of a node would. Then reads the state back, before
    /// and after an upgrade to the newest version. Changes nothing.
    pub fn try_program<M: Machine>(&self) -> Result<Trial, TrialError> {
        let mut stored = self.contents.results.clone();
        let mut state = self.replay::<M>(u64::MAX, &mut stored)?;
        let examined = examine(&state).map_err(TrialError::Machine)?;
        if state.active_version().machine < M::VERSION {
            catch_bug(|| state.upgrade(state.last_stamp(), M::VERSION))
                .map_err(|panic| format!("`upgrade_to` panics: {panic}"))
                .and_then(|()| examine(&state))
                .map_err(|why| TrialError::Machine(format!("the upgrade would fail: {why}")))?;
        }
        let (outputs, state) = (stored.compared.effects, stored.compared.state);
        let warnings = [
            (
                outputs == 0 && state.is_none(),
                "a changed rule would not show, because no stored result follows the snapshot",
            ),
            (
                state.is_some_and(|(_, is_equal)| !is_equal),
                "the state's lists or texts have another order",
            ),
        ];
        Ok(Trial {
            entries: self.contents.entries().len() as u64,
            outputs,
            state: state.map(|(index, _)| index),
            warnings: warnings
                .iter()
                .filter(|(is_due, _)| *is_due)
                .map(|(_, text)| *text)
                .chain(examined.warnings)
                .map(str::to_owned)
                .collect(),
        })
    }
}

fn examine<M: Machine>(state: &Replicated<M>) -> Result<Examined, String> {
    state.copy().and_then(StateCopy::examine).map_err(|flaw| flaw.to_string())
}
