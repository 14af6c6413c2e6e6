//! A client with chosen credentials, which judges the answers of every node.

use std::sync::Arc;

use futures_util::future::join_all;
use yakt_base::access::{AccessRole, Secret};
use yakt_cluster::http::TokenRequest;
use yakt_cluster::node::NodeId;
use yakt_cluster::transport::TlsOptions;
use yakt_controller::api::CreateTopicRequest;
use yakt_controller::client::{Client, ClientError, Credentials};
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::hosts::http;
use yakt_sim_engine::world::env::SimEnv;

use super::keys::{ADMIN_TOKEN, Keys};

/// Attempts to create or revoke a token. Each lasts as long as a client's call.
const ATTEMPTS: usize = 5;

#[derive(Clone)]
pub(super) enum Pass {
    /// The admin's token, without TLS.
    Plaintext,
    Nothing,
    Token(Secret),
    Certificate(Secret),
}

pub(super) struct Visitor {
    pub(super) cluster: Cluster,
    pub(super) keys: Arc<Keys>,
}

/// The answers of one node to a read and to a change.
type Answers = [Result<(), ClientError>; 2];

fn admin() -> Secret {
    Secret::new(ADMIN_TOKEN.to_owned())
}

impl Visitor {
    pub(super) fn credentials(&self, pass: Pass) -> (Option<Secret>, Option<TlsOptions>) {
        match pass {
            Pass::Plaintext => (Some(admin()), None),
            Pass::Nothing => (None, Some(self.keys.of_client(None))),
            Pass::Token(token) => (Some(token), Some(self.keys.of_client(None))),
            Pass::Certificate(pem) => (None, Some(self.keys.of_client(Some(pem)))),
        }
    }

    /// Runs `work` on the visitor's host, with a client of all nodes, and one for each node.
    async fn visit<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        pass: Pass,
        work: impl FnOnce(Client<SimEnv>, Vec<Client<SimEnv>>) -> F + Send + 'static,
    ) -> Result<T, Violation> {
        let (token, tls) = self.credentials(pass);
        let nodes = 1..=self.cluster.size();
        let visit = self.cluster.world().start("visitor", move |env| async move {
            let credentials = Credentials::new(&env, token, tls).expect("usable credentials");
            let client = |ids: Vec<NodeId>| {
                Client::new(env.clone(), ids.into_iter().map(http))
                    .with_credentials(credentials.clone())
            };
            work(client(nodes.clone().collect()), nodes.map(|id| client(vec![id])).collect()).await
        });
        visit.await.map_err(|_| Violation::liveness("security: the visitor did not end"))
    }

    /// Asks all nodes at once. The change is real only if `changes`, because no checker of answers
    /// knows the visitor.
    async fn knock(&self, pass: Pass, changes: bool) -> Result<Vec<Answers>, Violation> {
        let ask = move |node: Client<SimEnv>| async move {
            let mut request = CreateTopicRequest::new("of-the-visitor".parse().expect("a name"));
            request.validate_only = Some(!changes);
            let (read, change) =
                futures_util::future::join(node.health(), node.create_topic(&request)).await;
            [read.map(drop), change.map(drop)]
        };
        self.visit(pass, move |_, nodes| join_all(nodes.into_iter().map(ask))).await
    }

    fn judge(
        answers: &[Answers],
        promise: &str,
        is_right: impl Fn(&Result<(), ClientError>) -> bool,
    ) -> Result<(), Violation> {
        let wrong = (1..).zip(answers).find(|(_, answers)| !answers.iter().all(&is_right));
        wrong.map_or(Ok(()), |(node, answers)| {
            Err(Violation::safety(format!(
                "security: node {node} answers {answers:?}, but {promise}"
            )))
        })
    }

    pub(super) async fn is_admitted(&self, pass: Pass) -> Result<(), Violation> {
        Self::judge(&self.knock(pass, false).await?, "the credentials are valid", Result::is_ok)
    }

    pub(super) async fn never_succeeds(&self, pass: Pass) -> Result<(), Violation> {
        let is_right = |answer: &Result<(), ClientError>| {
            answer.as_ref().is_err_and(|it| it.code().is_none_or(|code| code == "invalid_token"))
        };
        Self::judge(&self.knock(pass, true).await?, "the token is revoked", is_right)
    }

    pub(super) async fn is_refused(&self, pass: Pass, cause: &str) -> Result<(), Violation> {
        let is_right = |answer: &Result<(), ClientError>| {
            answer.as_ref().is_err_and(|it| it.code().is_some() && it.to_string().contains(cause))
        };
        Self::judge(&self.knock(pass, true).await?, &format!("the cause is {cause:?}"), is_right)
    }

    /// Returns the token's name and secret. After a lost answer, the next attempt needs another name.
    pub(super) async fn create_token(
        &self,
        name: &str,
        lifetime_seconds: Option<u64>,
    ) -> Result<(String, Secret), Violation> {
        let mut failure = None;
        for attempt in 0..ATTEMPTS {
            let mut request = TokenRequest::new(format!("{name}-{attempt}"), AccessRole::Write);
            request.lifetime_seconds = lifetime_seconds;
            match self
                .visit(Pass::Token(admin()), async move |all, _| all.add_token(&request).await)
                .await?
            {
                Ok(created) => return Ok((created.token.name, created.secret)),
                Err(error) => failure = Some(error),
            }
        }
        Err(Violation::liveness(format!("security: no token is created: {failure:?}")))
    }

    pub(super) async fn revoke_token(&self, name: &str) -> Result<(), Violation> {
        let mut failure = None;
        for _ in 0..ATTEMPTS {
            let name = name.to_owned();
            match self
                .visit(Pass::Token(admin()), async move |all, _| all.revoke_token(&name).await)
                .await?
            {
                Ok(_) => return Ok(()),
                Err(error) => failure = Some(error),
            }
        }
        Err(Violation::liveness(format!("security: no token is revoked: {failure:?}")))
    }
}
