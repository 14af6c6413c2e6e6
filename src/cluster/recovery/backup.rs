//! A verified backup.

use std::path::Path;

use bytes::Bytes;
use yakt_base::codec::Encoded;
use yakt_base::machine::{Machine, Replicated};

use super::summary::{self, Summary};
use super::{InvalidBackup, RecoveryError, blocking, fresh, origin};
use crate::env::Env;
use crate::raft::offline::Directory;
use crate::raft::storage::{Origin, Safeguards};
use crate::raft::{EntryId, Incompatible, NodeId, TermIndex, backup};

/// A backup whose checksum is correct.
#[derive(Clone, Debug)]
pub struct Backup {
    summary: Summary,
    last: EntryId,
    state: Bytes,
    /// Those of the restored directory.
    safeguards: Safeguards,
}

impl Backup {
    /// Verifies the bytes of a backup.
    pub fn read(bytes: impl Into<Bytes>) -> Result<Self, InvalidBackup> {
        let (header, state) = backup::decode(&bytes.into())?;
        let (active, time) = summary::start_of(&state)?;
        let summary = Summary {
            cluster_id: header.cluster,
            permanent_id: active.permanent_id().unwrap_or(header.cluster),
            version: active.version,
            last: TermIndex::of(header.last),
            committed: header.last.index,
            time,
            members: summary::members(&header.members),
        };
        let safeguards =
            Safeguards { suspends_tokens: true, ..header.safeguards.unwrap_or_default() };
        Ok(Self { summary, last: header.last, state, safeguards })
    }

    /// The backup of a state from [`Replicated::around`], which continues the cluster `former`.
    #[doc(hidden)]
    pub fn of<M: Machine>(state: &Replicated<M>, former: Option<&Summary>) -> Self {
        let (active, last) = (state.active(), EntryId::new_term_index(1, 1));
        let summary = Summary {
            cluster_id: former.map_or(active.permanent_id, |it| it.cluster_id),
            permanent_id: active.permanent_id,
            version: active.version,
            last: TermIndex::of(last),
            committed: last.index,
            time: state.last_stamp(),
            members: former.map(|it| it.members.clone()).unwrap_or_default(),
        };
        let checks = state.tokens().checks();
        let is_secured = checks > yakt_base::machine::tokens::Checks::None;
        let safeguards = Safeguards {
            requires_tls: is_secured,
            authenticates: is_secured,
            checks,
            suspends_tokens: true,
        };
        Self { summary, last, state: state.encode().into(), safeguards }
    }

    /// Lets the tokens work after the restore, also those that were revoked after the backup.
    #[must_use]
    pub const fn keeping_tokens(mut self) -> Self {
        self.safeguards.suspends_tokens = false;
        self
    }

    /// Whether the restored node needs the security of the cluster that made the backup.
    #[doc(hidden)]
    pub fn is_secured(&self) -> bool {
        self.safeguards.is_secured()
    }

    /// The last entry, and the bytes of the state.
    #[cfg(feature = "http")]
    pub(super) fn contents(&self) -> (EntryId, Bytes) {
        (self.last, self.state.clone())
    }

    /// The origin of the backup.
    pub const fn summary(&self) -> &Summary {
        &self.summary
    }

    /// The [digest](Replicated::digest) of the state.
    pub fn digest(&self) -> u64 {
        xxhash_rust::xxh3::xxh3_64(&self.state)
    }

    /// Decodes the state.
    ///
    /// # Errors
    ///
    /// When the backup belongs to another machine than `M`, or to a version outside its range.
    pub fn state<M: Machine>(&self) -> Result<Replicated<M>, Incompatible> {
        Self::decode(Encoded::Whole(&self.state))
    }

    /// Decodes the bytes of a backup's state.
    #[doc(hidden)]
    pub fn decode<M: Machine>(state: Encoded<'_>) -> Result<Replicated<M>, Incompatible> {
        Replicated::decode_caught(state)
            .map_err(|error| Incompatible::of("the backup".to_owned(), error))
    }

    /// The place of the state within the `len` bytes that this backup was read from.
    #[doc(hidden)]
    pub fn state_within(&self, len: usize) -> std::ops::Range<usize> {
        let end = len - backup::END_BYTES;
        end - self.state.len()..end
    }

    /// Writes the directory `dir` for `node`, as the only voter of a new cluster with this state.
    /// After an interruption, nodes refuse the directory until the restore is repeated.
    ///
    /// # Errors
    ///
    /// [`RecoveryError::Occupied`] if `dir` contains data of a node, even damaged data.
    pub async fn restore<E: Env>(
        &self,
        env: &E,
        dir: &Path,
        node: NodeId,
    ) -> Result<(), RecoveryError> {
        let (directory, fresh) = (Directory::new(env, dir), fresh(env, node, self.safeguards));
        let (this, dir) = (self.clone(), dir.to_owned());
        blocking(env, move || {
            if !directory.is_free()? {
                return Err(RecoveryError::Occupied(dir));
            }
            let origin =
                Origin { is_restored: true, ..origin(fresh, &this.summary, Origin::default()) };
            Ok(directory.restore(
                (this.last, &this.state),
                Some(this.summary.permanent_id),
                fresh,
                &origin,
            )?)
        })
        .await
    }
}

/// The start of a simulated cluster.
#[cfg(feature = "inspect")]
impl Backup {
    /// This backup without tokens, idempotency keys and evidence, after `change` of the machine. It
    /// ends at index 1, so that checkers can keep a list of all entries.
    ///
    /// # Errors
    ///
    /// The reason why the machine `M` cannot read or write the state.
    pub fn without_credentials<M: Machine>(
        &self,
        change: impl FnOnce(&mut M),
    ) -> Result<Self, String> {
        let state = self.state::<M>().map_err(|error| error.to_string())?;
        let bytes = backup::bare(
            self.summary.cluster_id,
            EntryId::new_term_index(self.summary.last.term, 1),
            &state.without_credentials(change),
        )?;
        Self::read(bytes).map_err(|error| error.to_string())
    }

    /// The length of the encoded state.
    pub fn state_len(&self) -> usize {
        self.state.len()
    }

    /// Like [`restore`](Self::restore), but the machine learns of no loss, and the node needs no
    /// security. So the commands that followed the state still apply to it.
    pub async fn reenact<E: Env>(
        &self,
        env: &E,
        dir: &Path,
        node: NodeId,
    ) -> Result<(), RecoveryError> {
        let (directory, fresh) =
            (Directory::new(env, dir), fresh(env, node, Safeguards::default()));
        let (this, origin) = (self.clone(), Origin::default());
        blocking(env, move || {
            Ok(directory.restore((this.last, &this.state), None, fresh, &origin)?)
        })
        .await
    }
}
