//! The calls about tokens.

use hyper::Request;
use hyper::body::Bytes;

use super::{Client, ClientError};
use crate::env::Env;
use crate::http::{CallerStatus, NewToken, TokenRequest};
use crate::machine::Token;

impl<E: Env> Client<E> {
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
