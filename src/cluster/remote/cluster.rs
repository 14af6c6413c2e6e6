//! The calls of operators, which every service answers.

use hyper::Request;
use hyper::body::Bytes;
use serde_json::json;
use yakt_base::machine::Token;

use super::{ClientError, Remote};
use crate::env::Env;
use crate::http::{CallerStatus, NewToken, TokenRequest};
use crate::node::ClusterStatus;
use crate::raft::NodeId;

impl<A, E: Env> Remote<A, E> {
    /// The members of the cluster, as the responding node sees them.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn cluster(&self) -> Result<ClusterStatus, ClientError> {
        self.get("/cluster").await
    }

    /// Removes a member from the cluster, dead or alive. Returns the new status.
    ///
    /// # Errors
    ///
    /// See [`ClientError`]. If an answer was lost, the repeated request reports `unknown_member`,
    /// although this call has removed the member.
    pub async fn remove_member(&self, node: NodeId) -> Result<ClusterStatus, ClientError> {
        self.ask(Request::delete(format!("/cluster/nodes/{node}")), Bytes::new()).await
    }

    /// Makes a non-voter a voter. Returns the new status.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn promote_member(&self, node: NodeId) -> Result<ClusterStatus, ClientError> {
        self.ask(Request::post(format!("/cluster/nodes/{node}/promote")), Bytes::new()).await
    }

    /// Makes `to` the leader of the cluster. Returns the new status.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn transfer_leader(&self, to: NodeId) -> Result<ClusterStatus, ClientError> {
        self.post("/cluster/leader", &json!({ "node": to }), None).await
    }

    /// Activates the newest version: see [`Node::upgrade`](crate::node::Node::upgrade).
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn upgrade(&self) -> Result<ClusterStatus, ClientError> {
        self.ask(Request::post("/cluster/upgrade"), Bytes::new()).await
    }

    #[doc(hidden)]
    pub async fn skip_entry(&self, index: u64) -> Result<(), ClientError> {
        self.post("/cluster/skip", &json!({ "index": index }), None).await
    }

    #[doc(hidden)]
    pub async fn dismiss_witness(&self, node: NodeId) -> Result<(), ClientError> {
        self.ask(Request::post(format!("/cluster/nodes/{node}/dismiss")), Bytes::new()).await
    }

    /// The name and the role that the node sees in this client.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn caller(&self) -> Result<CallerStatus, ClientError> {
        self.get("/cluster/caller").await
    }

    /// The tokens, by name.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn tokens(&self) -> Result<Vec<Token>, ClientError> {
        self.get("/cluster/tokens").await
    }

    /// Creates a token.
    ///
    /// # Errors
    ///
    /// See [`ClientError`]. If an answer was lost, a retry finds the name in use.
    pub async fn add_token(&self, request: &TokenRequest) -> Result<NewToken, ClientError> {
        self.post("/cluster/tokens", request, None).await
    }

    /// Ends the suspension of a token, after a restore or a recovery.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn resume_token(&self, name: &str) -> Result<Token, ClientError> {
        let name: String = form_urlencoded::byte_serialize(name.as_bytes()).collect();
        self.post(&format!("/cluster/tokens/{name}/resume"), &json!({}), None).await
    }

    /// The checks that the asked node makes of its callers.
    #[doc(hidden)]
    pub async fn checks(&self) -> Result<crate::http::CheckStatus, ClientError> {
        self.get("/cluster/checks").await
    }

    #[doc(hidden)]
    pub async fn enforce_checks(&self) -> Result<crate::http::CheckStatus, ClientError> {
        self.post("/cluster/checks", &json!({}), None).await
    }

    /// Revokes a token.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn revoke_token(&self, name: &str) -> Result<Token, ClientError> {
        let name: String = form_urlencoded::byte_serialize(name.as_bytes()).collect();
        self.ask(Request::delete(format!("/cluster/tokens/{name}")), Bytes::new()).await
    }
}
