//! The routes about tokens, and about the caller.

use std::time::Duration;

use axum::Json;
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode, header};
use axum::response::IntoResponse;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_base::access::{AccessRole, Need, Secret};
use yakt_base::machine::Token;

use super::access::Principal;
use super::body::{parse_and_warn, read_json};
use super::code::Code;
use super::extract::path_text;
use super::fields::{Reading, names_of};
use super::operation::{Api, GET, JsonList, NamedBody, Operation, POST, Route, TextPath};
use super::problem::Problem;
use super::validation::{self, Validation};
use crate::env::Env;
use crate::node::protection::SignIn;
use crate::node::{AnyNode, TokenError, warrant};

pub(super) fn add_to<E: Env>(api: &mut impl Api<AnyNode<E>>) {
    api.add(CALLER, caller::<E>);
    api.add(LIST_TOKENS, list::<E>);
    api.add(ADD_TOKEN, add::<E>);
    api.add(REVOKE_TOKEN, revoke::<E>);
    api.add(RESUME_TOKEN, resume::<E>);
}

/// A request for a token.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "name": "prometheus", "role": "read" })))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct TokenRequest {
    /// The name of its user in logs.
    #[schema(pattern = "^[a-zA-Z0-9][a-zA-Z0-9_.@-]*$", min_length = 1, max_length = 64)]
    pub name: String,
    /// `read`, `write`, `broker:ID` or `admin`.
    #[schema(value_type = String, pattern = "^(read|write|admin|broker:[0-9]{1,9})$")]
    pub role: AccessRole,
    /// Seconds until it expires. By default, it never does.
    #[schema(minimum = 1, maximum = 3_162_240_000_i64)]
    pub lifetime_seconds: Option<u64>,
}

impl TokenRequest {
    /// A request for a token that never expires.
    pub fn new(name: impl Into<String>, role: AccessRole) -> Self {
        Self { name: name.into(), role, lifetime_seconds: None }
    }
}

/// A new token with its secret.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "token": { "name": "ci", "role": "write", "created": 1_798_000_000.0, "expires": null, "revoked": null },
    "secret": "yakt_…"
})))]
#[non_exhaustive]
pub struct NewToken {
    /// The token.
    pub token: Token,
    /// The text for `Authorization: Bearer`. No later answer has it. Empty after `validateOnly`.
    #[schema(value_type = String)]
    pub secret: Secret,
}

/// The caller, as a node sees it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "name": "ci", "role": "write", "authenticates": true })))]
#[non_exhaustive]
pub struct CallerStatus {
    /// The name of its token, or the subject of its certificate.
    pub name: String,
    /// `read`, `write`, `broker:ID` or `admin`.
    #[schema(value_type = String)]
    pub role: AccessRole,
    /// Whether the node asks for credentials. If not, every caller is an admin.
    pub authenticates: bool,
}

pub(crate) const CALLER: Operation<(), Json<CallerStatus>> = Operation::new(Route {
    path: "/cluster/caller",
    id: "caller",
    role: Need::Read,
    tag: "access",
    summary: "Show the caller's name and role",
    answer: "The caller.",
    ..GET
});

async fn caller<E: Env>(State(node): State<AnyNode<E>>, caller: Principal) -> Json<CallerStatus> {
    let authenticates = matches!(node.sign_in(), SignIn::Required | SignIn::Undecided);
    Json(CallerStatus { name: caller.name().to_owned(), role: caller.role(), authenticates })
}

pub(crate) const LIST_TOKENS: Operation<(), JsonList<Token>> = Operation::new(Route {
    path: "/cluster/tokens",
    id: "listTokens",
    role: Need::Admin,
    tag: "access",
    summary: "List the tokens",
    answer: "The tokens, by name.",
    refusals: &[Code::NO_LEADER, Code::STARTING],
    ..GET
});

async fn list<E: Env>(State(node): State<AnyNode<E>>) -> Result<Json<Vec<Token>>, Problem> {
    Ok(Json(node.tokens().await?))
}

pub(crate) const ADD_TOKEN: Operation<NamedBody<TokenRequest>, Json<NewToken>> =
    Operation::new(Route {
        path: "/cluster/tokens",
        id: "addToken",
        role: Need::Admin,
        tag: "access",
        summary: "Create a token",
        details: "\
    The cluster stores only a hash of the secret. After a 504, revoke the name and ask again.",
        status: 201,
        answer: "The token and its secret.",
        refusals: &[
            Code::TOKEN_CONFLICT,
            Code::UPGRADE_NEEDED,
            Code::NO_LEADER,
            Code::STARTING,
            Code::OUTCOME_UNKNOWN,
        ],
        ..POST
    });

async fn add<E: Env>(
    State(node): State<AnyNode<E>>,
    caller: Principal,
    request: Request,
) -> Result<impl IntoResponse, Problem> {
    let ((head, body), known) = (request.into_parts(), names_of::<TokenRequest>());
    let mut body = read_json::<E>(&head.headers, body).await?;
    let in_body =
        body.as_object_mut().map(|body| validation::take_from(body, known)).transpose()?;
    let TokenRequest { name, role, lifetime_seconds } = parse_and_warn(&body, &head.extensions)?;
    // A token that never expires is not what the author of such a field meant.
    let is_about_time = |field: &&String| {
        ["expir", "ttl", "valid"].iter().any(|it| field.to_lowercase().contains(it))
    };
    if body.as_object().is_some_and(|body| body.keys().any(|field| is_about_time(&field))) {
        return Err(Problem::new(Code::INVALID_FIELD, "give the expiry in lifetimeSeconds"));
    }
    let lifetime = lifetime_seconds.map(Duration::from_secs);
    let (status, (token, secret)) = if validation::in_query(&head, known, &Reading::default())?
        || in_body == Some(true)
    {
        (StatusCode::OK, (node.preview_token(&name, role, lifetime).await?, Secret::default()))
    } else {
        let added = node.add_token(&name, role, lifetime).await?;
        // The caller's revocation can overtake a change on its way to the leader.
        if let Err(problem) = caller.recheck(&node) {
            Box::pin(warrant::waive(node.revoke_token(&name))).await?;
            return Err(problem);
        }
        tracing::info!(target: "yakt::audit", caller = caller.name(), name, %role, "added a token");
        (StatusCode::CREATED, added)
    };
    Ok((status, [(header::CACHE_CONTROL, "no-store")], Json(NewToken { token, secret })))
}

pub(crate) const REVOKE_TOKEN: Operation<(TextPath, Validation), Json<Token>> =
    Operation::new(Route {
        method: &Method::DELETE,
        path: "/cluster/tokens/{name}",
        parameter: "The token's name.",
        id: "revokeToken",
        role: Need::Admin,
        tag: "access",
        summary: "Revoke a token",
        details: "\
    After the answer, the token changes nothing on any node, and reads nothing that is newer than its
    revocation. The request may be repeated.",
        answer: "The revoked token.",
        refusals: &[Code::UNKNOWN_TOKEN, Code::NO_LEADER, Code::STARTING, Code::OUTCOME_UNKNOWN],
        ..POST
    });

async fn revoke<E: Env>(
    State(node): State<AnyNode<E>>,
    request: Request,
) -> Result<Json<Token>, Problem> {
    let (mut head, validate_only) = validation::without_body::<E>(request).await?;
    let name = path_text(&mut head, &()).await?;
    if !validate_only {
        return Ok(Json(node.revoke_token(&name).await?));
    }
    let newest = node.tokens().await?.into_iter().rfind(|token| token.name == name);
    Ok(Json(newest.ok_or(TokenError::Unknown)?))
}

pub(crate) const RESUME_TOKEN: Operation<(TextPath, Validation), Json<Token>> =
    Operation::new(Route {
        path: "/cluster/tokens/{name}/resume",
        parameter: "The token's name.",
        id: "resumeToken",
        role: Need::Admin,
        tag: "access",
        summary: "Resume a token",
        details: "\
    A restore and a recovery suspend all tokens, because their data may lack a revocation. The request
    may be repeated.",
        answer: "The token.",
        refusals: &[
            Code::UNKNOWN_TOKEN,
            Code::TOKEN_CONFLICT,
            Code::UPGRADE_NEEDED,
            Code::NO_LEADER,
            Code::STARTING,
            Code::OUTCOME_UNKNOWN,
        ],
        ..POST
    });

async fn resume<E: Env>(
    State(node): State<AnyNode<E>>,
    request: Request,
) -> Result<Json<Token>, Problem> {
    let (mut head, validate_only) = validation::without_body::<E>(request).await?;
    let name = path_text(&mut head, &()).await?;
    Ok(Json(node.resume_token(&name, validate_only).await?))
}

impl From<TokenError> for Problem {
    fn from(error: TokenError) -> Self {
        let code = match error {
            TokenError::Read(error) => return error.into(),
            TokenError::Propose(error) => return error.into(),
            TokenError::Invalid(_) => Code::INVALID_FIELD,
            TokenError::Taken(_) | TokenError::Full | TokenError::Revoked => Code::TOKEN_CONFLICT,
            TokenError::Unknown => Code::UNKNOWN_TOKEN,
            TokenError::UpgradeNeeded(_) => Code::UPGRADE_NEEDED,
        };
        Self::new(code, error.to_string())
    }
}
