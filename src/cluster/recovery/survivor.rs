//! The verified directory of a stopped node.

use std::fmt;
use std::path::{Path, PathBuf};

use yakt_base::machine::command::Label;
use yakt_base::machine::{Active, Machine, Replicated, Timestamp, Version, predecessor};

use super::summary::{self, FORMAT_1, Summary};
use super::{RecoveryError, blocking, fresh, origin};
use crate::env::Env;
use crate::raft::offline::{Contents, Directory, SavedState};
use crate::raft::results::StoredResults;
use crate::raft::state_machine::Replay;
use crate::raft::storage::Safeguards;
use crate::raft::{EntryId, Incompatible, NodeId, OpenError, Payload, TermIndex};

/// The data in the directory of a stopped node, with correct checksums.
pub struct Survivor {
    dir: PathBuf,
    pub(super) contents: Contents,
    last: EntryId,
    summary: Summary,
    suspends_tokens: bool,
    /// The state that the node has saved because the members differed.
    saved: Option<SavedState>,
    /// Whether a recovery continues from that state.
    adopts_saved: bool,
}

impl fmt::Debug for Survivor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Survivor").field("summary", &self.summary).finish_non_exhaustive()
    }
}

impl Survivor {
    /// Verifies the directory `dir`, and reads it into memory. Changes no byte of it.
    pub async fn read<E: Env>(env: &E, dir: &Path) -> Result<Self, RecoveryError> {
        let (directory, dir) = (Directory::new(env, dir), dir.to_owned());
        blocking(env, move || {
            let found = directory.read()?.and_then(|contents| Some((contents.last()?, contents)));
            let Some((last, contents)) = found else { return Err(RecoveryError::Empty(dir)) };
            Ok(Self {
                summary: summarize(&contents, last)?,
                saved: directory.saved_state(&contents).map_err(OpenError::Io)?,
                adopts_saved: false,
                dir,
                contents,
                last,
                suspends_tokens: true,
            })
        })
        .await
    }

    /// The node that the directory belongs to.
    pub const fn node(&self) -> NodeId {
        self.contents.identity.node
    }

    /// The cluster, as the node last knew it.
    pub const fn summary(&self) -> &Summary {
        &self.summary
    }

    /// The last entry in the node's snapshot.
    pub fn snapshot(&self) -> Option<TermIndex> {
        self.contents.log.snapshot.map(TermIndex::of)
    }

    /// Whether an earlier run found that the directory lacks acknowledged entries.
    pub const fn is_condemned(&self) -> bool {
        self.contents.is_condemned
    }

    /// The state after the last entry, including entries that are not known to be committed. A
    /// recovery continues from this state.
    ///
    /// # Errors
    ///
    /// When the directory belongs to another machine than `M`, or to a version outside its range.
    /// Also when `M` panics.
    pub fn state<M: Machine>(&self) -> Result<Replicated<M>, Incompatible> {
        self.replay(u64::MAX, &mut StoredResults::default())
    }

    /// Like [`state`](Self::state), but the state must repeat the results that the node has stored,
    /// as at its next start. Call this before [`recover`](Self::recover).
    ///
    /// A replay cannot repeat the state of a machine that is not deterministic. So a node saves its
    /// state when it finds that the members differ, and the recovery then continues from that state.
    ///
    /// # Errors
    ///
    /// Those of [`state`](Self::state), and [`Incompatible::OtherResult`].
    pub fn prepare_recovery<M: Machine>(&mut self) -> Result<Replicated<M>, Incompatible> {
        let saved = self.replay_saved();
        self.adopts_saved = saved.is_some();
        match saved.map_or_else(|| self.replay(u64::MAX, &mut self.contents.results.clone()), Ok) {
            // Another service's machine has other results too, but a better reason.
            Err(other @ Incompatible::OtherResult { .. }) => match self.state::<M>() {
                Ok(_) | Err(Incompatible::Panic { .. }) => Err(other),
                Err(reason) => Err(reason),
            },
            state => state,
        }
    }

    /// The last state, by a replay from the saved one. `None` unless a stored hash confirms it: the
    /// node may have saved the state of a program that was rolled back since.
    fn replay_saved<M: Machine>(&self) -> Option<Replicated<M>> {
        let SavedState { header, state, .. } = self.saved.as_ref()?;
        let (index, entries) = (header.last.index, self.contents.entries());
        let mut stored = self.contents.results.since(index);
        stored
            .compare(index, &Replay::<M>::run(Some(state), &[], index, &mut stored.clone()).ok()?)
            .ok()?;
        let later = &entries[entries.partition_point(|entry| entry.log_id.index <= index)..];
        let last = Replay::run(Some(state), later, u64::MAX, &mut stored).ok();
        last.filter(|_| stored.compared.state.is_some())
    }

    pub(super) fn replay<M: Machine>(
        &self,
        until: u64,
        stored: &mut StoredResults,
    ) -> Result<Replicated<M>, Incompatible> {
        let snapshot = self.contents.snapshot.as_ref().map(|(_, bytes)| &bytes[..]);
        Replay::run(snapshot, self.contents.entries(), until, stored)
    }

    /// Lets the next program start, even if it replays the log to
    /// [other results](Incompatible::OtherResult).
    pub async fn accept_results<E: Env>(self, env: &E) -> Result<(), RecoveryError> {
        let directory = Directory::new(env, &self.dir);
        blocking(env, move || {
            if directory.read()?.is_none_or(|now| now.last() != Some(self.last)) {
                return Err(RecoveryError::Changed(self.dir));
            }
            Ok(directory.accept()?)
        })
        .await
    }

    /// Lets the tokens work after the recovery, also those whose revocation this node has missed.
    #[must_use]
    pub const fn keeping_tokens(mut self) -> Self {
        self.suspends_tokens = false;
        self
    }

    /// Makes this node the only voter of a new cluster, with all entries of its log. Changes that
    /// only other nodes had are lost. After an interruption, read and recover the directory again.
    ///
    /// Do this only if a majority is lost for good. Otherwise two clusters accept writes.
    pub async fn recover<E: Env>(self, env: &E) -> Result<(), RecoveryError> {
        let safeguards =
            Safeguards { suspends_tokens: self.suspends_tokens, ..self.contents.safeguards };
        let (directory, fresh) =
            (Directory::new(env, &self.dir), fresh(env, self.node(), safeguards));
        blocking(env, move || {
            // The caller may have waited for a confirmation.
            let now = directory.read()?.filter(|now| now.last() == Some(self.last));
            let Some(now) = now else { return Err(RecoveryError::Changed(self.dir)) };
            if let Some(saved) = self.saved.as_ref().filter(|_| self.adopts_saved) {
                directory.adopt(saved)?;
            }
            let origin = origin(fresh, &self.summary, now.origin.clone().unwrap_or_default());
            Ok(directory.recover(&now, self.last, fresh, &origin)?)
        })
        .await
    }

    /// All entries, including those that the snapshot covers.
    #[doc(hidden)]
    pub fn log(&self) -> &[crate::raft::LogEntry] {
        &self.contents.log.entries
    }

    /// The file in which the node has saved its state, and the last index in that state.
    #[doc(hidden)]
    pub fn saved_state(&self) -> Option<(PathBuf, u64)> {
        self.saved.as_ref().map(|saved| (self.dir.join(saved.name), saved.header.last.index))
    }

    /// The first index for [`state_until`](Self::state_until).
    #[doc(hidden)]
    pub fn earliest(&self) -> u64 {
        self.snapshot().map_or(0, |last| last.index)
    }

    /// The state after the entry `until`, and the first index at which the node had another result.
    #[doc(hidden)]
    pub fn state_until<M: Machine>(
        &self,
        until: u64,
    ) -> (Result<Replicated<M>, Incompatible>, Option<u64>) {
        if let Some(state) = (until >= self.last.index).then(|| self.replay_saved()).flatten() {
            return (Ok(state), None);
        }
        match self.replay(until, &mut self.contents.results.clone()) {
            Err(Incompatible::OtherResult { index, .. }) => {
                (self.replay(until, &mut StoredResults::default()), Some(index))
            }
            state => (state, None),
        }
    }
}

fn summarize(contents: &Contents, last: EntryId) -> Result<Summary, Incompatible> {
    let (mut active, mut time, mut members) = (Active::FIRST, Timestamp::ZERO, Vec::new());
    if let Some((meta, bytes)) = &contents.snapshot {
        let start = summary::start_of(bytes);
        (active, time) =
            start.map_err(|error| Incompatible::of("the snapshot".to_owned(), error))?;
        members = summary::members(meta.last_membership.membership());
    }
    for entry in contents.entries() {
        match &entry.payload {
            Payload::Blank => {}
            Payload::Membership(changed) => members = summary::members(changed),
            Payload::Normal(proposal) => {
                time = time.max(proposal.0.clock);
                let command = proposal.0.command.as_deref().unwrap_or_default();
                if predecessor::owns(command) {
                    active = FORMAT_1;
                    continue;
                }
                active.version = active.version.raised_to(Version::FIRST);
                if let Some(label) = Label::of(command) {
                    active.note(label);
                }
            }
        }
    }
    let committed = contents.log.committed.max(contents.log.snapshot).map_or(0, |id| id.index);
    Ok(Summary {
        cluster_id: contents.identity.cluster,
        permanent_id: active.permanent_id().unwrap_or(contents.identity.cluster),
        version: active.version,
        last: TermIndex::of(last),
        committed: committed.min(last.index),
        time,
        members,
    })
}
