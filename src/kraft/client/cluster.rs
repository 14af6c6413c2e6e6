//! The calls about members, tokens and backups.

use hyper::body::Bytes;

use super::{Client, ClientError};
use crate::env::Env;
use crate::http::{CallerStatus, NewToken, TokenRequest};
use crate::machine::Token;
use crate::node::ClusterStatus;
use crate::raft::NodeId;

/// Cluster administration.
impl<E: Env> Client<E> {
    /// The members of the cluster, as the responding node sees them.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn cluster(&self) -> Result<ClusterStatus, ClientError> {
        self.remote.cluster().await
    }

    /// Removes a member from the cluster, dead or alive. Returns the new status.
    ///
    /// # Errors
    ///
    /// See [`ClientError`]. If an answer was lost, the repeated request reports `unknown_member`,
    /// although this call has removed the member.
    pub async fn remove_member(&self, node: NodeId) -> Result<ClusterStatus, ClientError> {
        self.remote.remove_member(node).await
    }

    /// Makes a non-voter a voter. Returns the new status.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn promote_member(&self, node: NodeId) -> Result<ClusterStatus, ClientError> {
        self.remote.promote_member(node).await
    }

    /// Makes `to` the leader of the cluster. Returns the new status.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn transfer_leader(&self, to: NodeId) -> Result<ClusterStatus, ClientError> {
        self.remote.transfer_leader(to).await
    }

    /// Activates the newest version: see [`Node::upgrade`](crate::node::Node::upgrade).
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn upgrade(&self) -> Result<ClusterStatus, ClientError> {
        self.remote.upgrade().await
    }

    /// The name and the role that the node sees in this client.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn caller(&self) -> Result<CallerStatus, ClientError> {
        self.remote.caller().await
    }

    /// The tokens, by name.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn tokens(&self) -> Result<Vec<Token>, ClientError> {
        self.remote.tokens().await
    }

    /// Creates a token.
    ///
    /// # Errors
    ///
    /// See [`ClientError`]. If an answer was lost, a retry finds the name in use.
    pub async fn add_token(&self, request: &TokenRequest) -> Result<NewToken, ClientError> {
        self.remote.add_token(request).await
    }

    /// Revokes a token.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn revoke_token(&self, name: &str) -> Result<Token, ClientError> {
        self.remote.revoke_token(name).await
    }

    /// Downloads a backup from one node, without retries. `progress` receives the number of bytes
    /// so far, and the total. [`Backup::read`](crate::recovery::Backup::read) verifies the result.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn backup(
        &self,
        progress: impl FnMut(u64, Option<u64>) + Send,
    ) -> Result<Bytes, ClientError> {
        self.remote.backup(progress).await
    }
}
