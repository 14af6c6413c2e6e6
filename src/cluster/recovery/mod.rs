//! Backups, and the directories of stopped nodes, for any machine.
//!
//! | operation | call |
//! |---|---|
//! | make a backup | [`Node::backup`](crate::node::Node::backup), or `GET /cluster/backup` |
//! | verify it | [`Backup::read`] |
//! | found a cluster from it | [`Backup::restore`] |
//! | verify the directory of a stopped node | [`Survivor::read`] |
//! | try a new program on it | [`Survivor::try_program`] |
//! | continue after a majority is lost | [`Survivor::prepare_recovery`], then [`Survivor::recover`] |
//!
//! A restore and a recovery each leave a directory whose node is the only voter of a *new* cluster.
//! Start that node as usual, and let others join with empty directories. The cluster has a new id,
//! so nodes of the former one are refused. It keeps the
//! [permanent id](crate::node::ClusterStatus::permanent_id), and has at least format 5.
//!
//! The data may lack the revocation of a token. So the new cluster suspends all tokens, unless you call
//! [`Backup::keeping_tokens`] or [`Survivor::keeping_tokens`].
//!
//! Restore or recover only one node. If several such clusters reach each other, all but one stop
//! with [`RunError::Rival`](crate::node::RunError::Rival).
//!
//! ```no_run
//! # use yakt_cluster::yakt;
//! use yakt::env::TokioEnv;
//! use yakt::machine::Machine;
//! use yakt::node::Node;
//! use yakt::recovery::Backup;
//!
//! async fn copy<M: Machine>(node: Node<TokioEnv, M>) -> Result<(), Box<dyn std::error::Error>> {
//!     let backup = Backup::read(node.backup().await?)?;
//!     println!("the backup ends at {:?}", backup.summary().last);
//!     backup.restore(&TokioEnv, "data/node-1".as_ref(), 1).await?;
//!     Ok(())
//! }
//! ```

use std::path::PathBuf;

use yakt_base::machine::Timestamp;

use crate::env::{Env, rt};
use crate::raft::offline::Fresh;
use crate::raft::storage::{Identity, Origin, Safeguards};
use crate::raft::{Incompatible, NodeId, OpenError};

mod backup;
#[cfg(feature = "http")]
pub(crate) mod excerpt;
#[cfg(feature = "http")]
pub mod report;
mod summary;
mod survivor;
mod trial;

pub use backup::Backup;
pub use summary::{Summary, SummaryMember};
pub use survivor::Survivor;
pub use trial::{Trial, TrialError};

pub use crate::raft::backup::InvalidBackup;

/// The reason why a directory was not read or written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecoveryError {
    /// The directory is in use or damaged, or its disk failed.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The data is intact, but this program cannot read it.
    #[error(transparent)]
    Incompatible(#[from] Incompatible),
    /// The directory belongs to no node, or its node has never received an entry.
    #[error("{} contains no data of a node", .0.display())]
    Empty(PathBuf),
    /// A restore would overwrite data. Nothing was changed.
    #[error("{} already contains data; restore into a new directory", .0.display())]
    Occupied(PathBuf),
    /// The node has run since its directory was read. Nothing was changed.
    #[error("{} has changed since it was read; stop its node, and begin again", .0.display())]
    Changed(PathBuf),
}

/// The identity of `node` in a new cluster.
fn fresh<E: Env>(env: &E, node: NodeId, safeguards: Safeguards) -> Fresh {
    let (cluster, directory) = (rt::random_uuid::<E>(), rt::random_uuid::<E>());
    Fresh {
        identity: Identity { cluster, node, directory, founder: false },
        secret: rt::random::<E>(),
        clock: Timestamp::ZERO + env.wall_clock(),
        safeguards,
    }
}

/// The origin of the cluster `fresh`, which continues the data of `source`. `earlier` is the origin
/// of that data.
fn origin(fresh: Fresh, source: &Summary, earlier: Origin) -> Origin {
    let addrs = source.members.iter().map(|member| member.peer.raft.clone());
    let addrs = addrs.chain(earlier.lost_to.map(|(_, addr)| addr)).chain(earlier.former_addrs);
    let ancestors = [source.cluster_id].into_iter().chain(earlier.ancestors);
    Origin {
        cluster: fresh.identity.cluster,
        ancestors: ancestors.take(Origin::LIST_MAX).collect(),
        former_addrs: addrs.filter(|addr| !addr.is_empty()).take(Origin::LIST_MAX).collect(),
        data_until: source.time,
        ..Origin::default()
    }
}

/// Runs `work`, which blocks on the disk.
async fn blocking<E: Env, T: Send + 'static>(
    env: &E,
    work: impl FnOnce() -> Result<T, RecoveryError> + Send + 'static,
) -> Result<T, RecoveryError> {
    env.blocking(work).await.map_err(OpenError::Io)?
}
