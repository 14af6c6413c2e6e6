//! The calls of operators, which every service answers.

use yakt_base::machine::Token;

use super::{ClientError, Remote};
use crate::env::Env;
use crate::http::cluster::{self, NextLeader, SkippedEntry};
use crate::http::extract::Member;
use crate::http::{CallerStatus, CheckStatus, NewToken, TokenRequest, checks, tokens};
use crate::node::ClusterStatus;
use crate::raft::NodeId;

impl<A, E: Env> Remote<A, E> {
    /// The members of the cluster, as the responding node sees them.
    pub async fn cluster(&self) -> Result<ClusterStatus, ClientError> {
        self.request(cluster::CLUSTER).await
    }

    /// Removes a member from the cluster, dead or alive. Returns the new status.
    ///
    /// # Errors
    ///
    /// If an answer was lost, the repeated request reports `unknown_member`, although this call has
    /// removed the member.
    pub async fn remove_member(&self, node: NodeId) -> Result<ClusterStatus, ClientError> {
        self.request(cluster::REMOVE_MEMBER.at(node)).await
    }

    /// Makes a non-voter a voter. Returns the new status.
    pub async fn promote_member(&self, node: NodeId) -> Result<ClusterStatus, ClientError> {
        self.request(cluster::PROMOTE_MEMBER.at(node)).await
    }

    /// Makes `to` the leader of the cluster. Returns the new status.
    pub async fn transfer_leader(&self, to: NodeId) -> Result<ClusterStatus, ClientError> {
        self.request_with(cluster::TRANSFER_LEADERSHIP, &NextLeader { node: Member(to) }).await
    }

    /// Activates the newest version: see [`Node::upgrade`](crate::node::Node::upgrade).
    pub async fn upgrade(&self) -> Result<ClusterStatus, ClientError> {
        self.request(cluster::UPGRADE).await
    }

    #[doc(hidden)]
    pub async fn skip_entry(&self, index: u64) -> Result<(), ClientError> {
        self.request_with(cluster::SKIP_ENTRY, &SkippedEntry { index }).await
    }

    #[doc(hidden)]
    pub async fn dismiss_witness(&self, node: NodeId) -> Result<(), ClientError> {
        self.request(cluster::DISMISS_WITNESS.at(node)).await
    }

    /// The name and the role that the node sees in this client.
    pub async fn caller(&self) -> Result<CallerStatus, ClientError> {
        self.request(tokens::CALLER).await
    }

    /// The tokens, by name.
    pub async fn tokens(&self) -> Result<Vec<Token>, ClientError> {
        self.request(tokens::LIST_TOKENS).await
    }

    /// Creates a token.
    ///
    /// # Errors
    ///
    /// If an answer was lost, a retry finds the name in use.
    pub async fn add_token(&self, request: &TokenRequest) -> Result<NewToken, ClientError> {
        self.request_with(tokens::ADD_TOKEN, request).await
    }

    /// Ends the suspension of a token, after a restore or a recovery.
    pub async fn resume_token(&self, name: &str) -> Result<Token, ClientError> {
        let name: String = form_urlencoded::byte_serialize(name.as_bytes()).collect();
        self.request(tokens::RESUME_TOKEN.at(name)).await
    }

    /// The checks that the asked node makes of its callers.
    #[doc(hidden)]
    pub async fn checks(&self) -> Result<CheckStatus, ClientError> {
        self.request(checks::CHECKS).await
    }

    #[doc(hidden)]
    pub async fn enforce_checks(&self) -> Result<CheckStatus, ClientError> {
        self.request(checks::ENFORCE_CHECKS).await
    }

    /// Revokes a token.
    pub async fn revoke_token(&self, name: &str) -> Result<Token, ClientError> {
        let name: String = form_urlencoded::byte_serialize(name.as_bytes()).collect();
        self.request(tokens::REVOKE_TOKEN.at(name)).await
    }
}
