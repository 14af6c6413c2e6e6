//! The calls of operators, which every service answers.

use hyper::Request;
use hyper::body::Bytes;
use serde_json::json;

use super::{ClientError, Remote};
use crate::env::Env;
use crate::http::{CallerStatus, NewToken, TokenRequest};
use crate::machine::Token;
use crate::node::ClusterStatus;
use crate::raft::NodeId;

impl<A, E: Env> Remote<A, E> {
    pub(crate) async fn cluster(&self) -> Result<ClusterStatus, ClientError> {
        self.get("/cluster").await
    }

    pub(crate) async fn remove_member(&self, node: NodeId) -> Result<ClusterStatus, ClientError> {
        self.ask(Request::delete(format!("/cluster/nodes/{node}")), Bytes::new()).await
    }

    pub(crate) async fn promote_member(&self, node: NodeId) -> Result<ClusterStatus, ClientError> {
        self.ask(Request::post(format!("/cluster/nodes/{node}/promote")), Bytes::new()).await
    }

    pub(crate) async fn transfer_leader(&self, to: NodeId) -> Result<ClusterStatus, ClientError> {
        self.post("/cluster/leader", &json!({ "node": to }), None).await
    }

    pub(crate) async fn upgrade(&self) -> Result<ClusterStatus, ClientError> {
        self.ask(Request::post("/cluster/upgrade"), Bytes::new()).await
    }

    #[cfg(feature = "app")]
    pub(crate) async fn skip_entry(&self, index: u64) -> Result<(), ClientError> {
        self.post("/cluster/skip", &json!({ "index": index }), None).await
    }

    pub(crate) async fn caller(&self) -> Result<CallerStatus, ClientError> {
        self.get("/cluster/caller").await
    }

    pub(crate) async fn tokens(&self) -> Result<Vec<Token>, ClientError> {
        self.get("/cluster/tokens").await
    }

    pub(crate) async fn add_token(&self, request: &TokenRequest) -> Result<NewToken, ClientError> {
        self.post("/cluster/tokens", request, None).await
    }

    pub(crate) async fn revoke_token(&self, name: &str) -> Result<Token, ClientError> {
        let name: String = form_urlencoded::byte_serialize(name.as_bytes()).collect();
        self.ask(Request::delete(format!("/cluster/tokens/{name}")), Bytes::new()).await
    }
}
