//! The faults of a node's machine. The state machine, the network and the node share this record.
//!
//! | fault | applies entries | answers from its state | takes snapshots | sends and receives them |
//! |---|---|---|---|---|
//! | a [`Halt`] | no | no | no | yes |
//! | differs from a majority | yes | no | yes | no |
//! | a [`StateFlaw`] | yes | yes | no | yes |

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, watch};
use yakt_base::machine::examination::{Examined, StateFlaw};
use yakt_base::machine::{Machine, Replicated, Version};
use yakt_base::program_name::PROGRAM;

use super::checkpoints::Checkpoints;
use super::observe::{Observer, Step};

/// The entry from which on a node applies nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Halt {
    pub(crate) index: u64,
    pub(crate) cause: HaltCause,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum HaltCause {
    /// The text of the panic.
    Panic(String),
    /// A later entry of the log skips this one, but may not be committed.
    AwaitsSkip,
    /// The cluster has skipped the entry, but this node cannot undo it.
    MissedSkip,
}

impl fmt::Display for Halt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let index = self.index;
        match &self.cause {
            HaltCause::Panic(text) => write!(
                f,
                "the machine panics at entry {index}: {text}. This node applies nothing more; \
                 start a corrected program, or see `{PROGRAM} skip --help`"
            ),
            HaltCause::AwaitsSkip => write!(
                f,
                "the skip of entry {index} is unfinished; repeat `{PROGRAM} skip`, or restart this node"
            ),
            HaltCause::MissedSkip => write!(
                f,
                "this node has applied entry {index}, which the cluster has skipped; keep its \
                 directory, which has the entry's result, and replace the node"
            ),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Faults {
    pub(crate) halt: Option<Halt>,
    /// The checkpoint at which this node was found to differ from a majority.
    pub(crate) differs: Option<u64>,
    pub(crate) flaw: Option<StateFlaw>,
}

impl Faults {
    /// Whether the node must answer nothing from its state.
    pub(crate) const fn withholds(&self) -> bool {
        self.halt.is_some() || self.differs.is_some()
    }

    /// One sentence for each fault.
    pub(crate) fn problems(&self) -> Vec<String> {
        let differs = self.differs.map(|index| {
            format!(
                "the state or an output differs from a majority's at index {index}, or had no \
                 majority at this node's start, so this node does not serve. The majority may be \
                 wrong: keep the directories of both sides, and compare them with `{PROGRAM} \
                 inspect --state`"
            )
        });
        let flaw = self.flaw.as_ref().map(|flaw| {
            format!("{flaw}. Until then, this node keeps its log, and makes no snapshot or backup")
        });
        [self.halt.as_ref().map(Halt::to_string), differs, flaw].into_iter().flatten().collect()
    }
}

/// The examination of a copy of the state, which another thread runs.
pub(crate) struct Examination {
    pub(crate) index: u64,
    /// Whether the active format allows fingerprints to be stored and sent.
    pub(crate) is_guarded: bool,
    pub(crate) run: Box<dyn FnOnce() -> Result<Examined, StateFlaw> + Send>,
}

impl Examination {
    /// `state` has applied the entry `index`.
    pub(crate) fn of<M: Machine>(index: u64, state: &Replicated<M>) -> Self {
        let (copy, is_guarded) =
            (state.copy(), state.active_version().format >= Version::FORMAT_GUARDED);
        Self { index, is_guarded, run: Box::new(|| copy?.examine()) }
    }
}

#[derive(Default)]
pub(crate) struct MachineHealth {
    faults: watch::Sender<Faults>,
    observer: Option<Observer>,
    reading_back: Mutex<()>,
    pub(crate) checkpoints: Mutex<Checkpoints>,
    /// The examination of a checkpoint, until the node begins it.
    pub(crate) waiting: Mutex<Option<Examination>>,
    /// Whether an examination waits or runs. Each holds a copy of the state.
    pub(crate) is_examining: AtomicBool,
    /// Signals a new value of `waiting`.
    pub(crate) examination_waits: Notify,
    /// Signals a new value of `changed`.
    pub(crate) work: Notify,
    /// The last index at which this process has called the machine.
    pub(crate) changed: AtomicU64,
    /// The last index that an earlier process or another node is known to have applied.
    pub(crate) applied_before: AtomicU64,
    /// The index of the latest measured state, and its encoded size.
    size: Mutex<(u64, u64)>,
    /// The log's count of appended bytes when the last saved snapshot was begun.
    pub(crate) snapshotted_bytes: AtomicU64,
}

impl MachineHealth {
    pub(super) fn new(
        differs: Option<u64>,
        applied_before: u64,
        observer: Option<Observer>,
    ) -> Self {
        let health = Self { observer, applied_before: applied_before.into(), ..Self::default() };
        health.update(|faults| faults.differs = differs);
        health
    }

    pub(crate) fn faults(&self) -> watch::Ref<'_, Faults> {
        self.faults.borrow()
    }

    /// Waits until the faults meet `condition`.
    pub(crate) async fn until(&self, condition: fn(&Faults) -> bool) {
        // The sender is in `self`, so only the condition ends the wait.
        drop(self.faults.subscribe().wait_for(condition).await);
    }

    /// Changes the faults, and reports the new ones.
    pub(crate) fn update(&self, change: impl FnOnce(&mut Faults)) {
        let mut new = Vec::new();
        self.faults.send_if_modified(|faults| {
            let before = faults.problems();
            change(faults);
            let after = faults.problems();
            new.extend(after.iter().filter(|it| !before.contains(it)).cloned());
            before != after
        });
        for problem in new {
            self.alarm(&problem);
        }
    }

    /// Records the result of an examination. A flaw of `Clone` stays, because the next clone may
    /// have lost its evidence.
    pub(crate) fn note_flaw(&self, flaw: Option<StateFlaw>) {
        self.update(|faults| {
            if !matches!(faults.flaw, Some(StateFlaw::Clone { .. })) {
                faults.flaw = flaw;
            }
        });
    }

    /// The encoded size of the state, when it was last measured.
    pub(crate) fn state_bytes(&self) -> u64 {
        self.size.lock().1
    }

    /// Records the size at `index`, unless a later state was measured meanwhile.
    pub(crate) fn note_size(&self, index: u64, bytes: u64) {
        let mut size = self.size.lock();
        if index >= size.0 {
            *size = (index, bytes);
        }
    }

    /// Runs `work`, which reads a state back. It waits for other such work, to limit the memory.
    pub(crate) fn alone<T>(&self, work: impl FnOnce() -> T) -> T {
        let _turn = self.reading_back.lock();
        work()
    }

    /// Logs a sign of a bug in the machine.
    pub(crate) fn alarm(&self, problem: &str) {
        tracing::error!("{problem}");
        Observer::show(self.observer.as_ref(), Step::Alarm(problem));
    }

    /// Fails if a snapshot must neither leave this node nor replace its state.
    pub(super) fn check_transfer(&self) -> std::io::Result<()> {
        match self.faults().differs {
            Some(_) => Err(std::io::Error::other(
                "a node that differs from a majority exchanges no snapshot",
            )),
            None => Ok(()),
        }
    }
}
