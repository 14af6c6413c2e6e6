//! The caller of a request, and the credentials that prove it.

use std::convert::Infallible;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, header};
use yakt_base::access::{AccessRole, Need};
use yakt_base::author::ANONYMOUS;
use yakt_base::machine::caller::StoredCaller;
use yakt_base::machine::tokens::Digest;
use yakt_base::program_name::PROGRAM;

use super::routes::Routes;
use crate::env::Env;
use crate::http::code::Code;
use crate::http::problem::Problem;
use crate::node::AnyNode;
use crate::node::tokens::{TokenRefusal, digest_of};
use crate::transport::{Caller, Certificate};

/// The caller of a request. A handler can take it as an argument.
#[derive(Clone, Debug)]
pub struct Principal(Option<Arc<Signed>>);

#[derive(Debug)]
struct Signed {
    name: String,
    role: AccessRole,
    /// Its token, unless that is the admin token of the node's options.
    token: Option<Digest>,
    /// Its connection, whose certificate must stay valid.
    caller: Option<Caller>,
}

impl Principal {
    /// Every caller of a node without authentication.
    pub(super) const UNCHECKED: Self = Self(None);

    /// The caller of an open route.
    pub(super) fn anonymous() -> Self {
        Self::new(ANONYMOUS.to_owned(), AccessRole::Read, None, None)
    }

    fn new(name: String, role: AccessRole, token: Option<Digest>, caller: Option<Caller>) -> Self {
        Self(Some(Arc::new(Signed { name, role, token, caller })))
    }

    /// The name of its token, or the subject of its certificate. `anonymous` without
    /// authentication, and on an open route.
    pub fn name(&self) -> &str {
        self.0.as_ref().map_or(ANONYMOUS, |signed| &signed.name)
    }

    /// Its role. Without authentication, every caller is an admin. An open route sees `read`.
    pub fn role(&self) -> AccessRole {
        self.0.as_ref().map_or(AccessRole::Admin, |signed| signed.role)
    }

    pub(crate) fn is_admin(&self) -> bool {
        self.role() == AccessRole::Admin
    }

    /// The caller as a machine sees it.
    pub(crate) fn stored(&self) -> StoredCaller {
        StoredCaller { name: self.name().into(), role: self.role() }
    }

    /// A caller that no credentials prove, for a layer of the simulator.
    #[cfg(feature = "inspect")]
    pub fn simulated(name: &str, role: AccessRole) -> Self {
        Self::new(name.to_owned(), role, None, None)
    }

    /// The refusal of a caller whose role does not allow `action`, such as "delete this lock".
    pub fn forbidden(&self, action: impl std::fmt::Display) -> Problem {
        let (name, role) = (self.name(), self.role());
        Problem::new(Code::FORBIDDEN, format!("{name:?} has the role {role}, and may not {action}"))
    }

    /// Refuses a caller whose role does not meet `need`.
    #[doc(hidden)]
    pub fn require(&self, need: Need) -> Result<(), Problem> {
        if self.role().meets(need) {
            return Ok(());
        }
        Err(self.forbidden(format_args!("do this; it needs the role {need}")))
    }

    /// Checks the credentials of a request by the state that `node` has now.
    pub(super) fn by_own_state<E: Env>(
        node: &AnyNode<E>,
        headers: &HeaderMap,
        caller: Option<&Caller>,
    ) -> Result<Self, Problem> {
        Self::of(node, bearer(headers)?, caller.cloned())
    }

    fn of<E: Env>(
        node: &AnyNode<E>,
        digest: Option<Digest>,
        caller: Option<Caller>,
    ) -> Result<Self, Problem> {
        let certificate = caller.as_ref().map(Caller::certificate).transpose();
        match (digest, certificate.map_err(bad_certificate)?.flatten()) {
            (Some(_), ..) if digest == Routes::of(node).admin_token => {
                Ok(Self::new("(admin token)".to_owned(), AccessRole::Admin, None, caller))
            }
            (Some(digest), ..) => {
                let token = node.known_token(&digest)?;
                Ok(Self::new(token.name, token.role, Some(digest), caller))
            }
            (None, Some(certificate)) => {
                Ok(Self::new(certificate.subject.clone(), role_of(certificate)?, None, caller))
            }
            _ => Err(Problem::new(
                Code::UNAUTHENTICATED,
                "this node needs a token, as in `Authorization: Bearer TOKEN`, or a client certificate",
            )),
        }
    }

    /// Whether the replicated state has its credentials.
    pub(super) fn is_replicated(&self) -> bool {
        self.0.as_ref().is_some_and(|signed| signed.token.is_some())
    }

    /// Checks that the credentials are still valid, by the node's own state.
    pub(in crate::http) fn recheck<E: Env>(&self, node: &AnyNode<E>) -> Result<(), Problem> {
        let Some(signed) = &self.0 else { return Ok(()) };
        signed.caller.as_ref().map(Caller::certificate).transpose().map_err(bad_certificate)?;
        signed.token.as_ref().map(|digest| node.known_token(digest)).transpose()?;
        Ok(())
    }
}

/// The caller that the `headers` and the connection of a request prove.
pub(in crate::http) async fn signed_in<E: Env>(
    node: &AnyNode<E>,
    headers: &HeaderMap,
    caller: Option<Caller>,
    is_change: bool,
) -> Result<Principal, Problem> {
    let token = bearer(headers)?;
    if let Some(digest) = token.filter(|it| Some(*it) != Routes::of(node).admin_token) {
        caller.as_ref().map(Caller::certificate).transpose().map_err(bad_certificate)?;
        node.confirm_token(&digest, is_change).await?;
    }
    Principal::of(node, token, caller)
}

/// The digest of the token in `headers`.
fn bearer(headers: &HeaderMap) -> Result<Option<Digest>, Problem> {
    let Some(value) = headers.get(header::AUTHORIZATION) else { return Ok(None) };
    let words = value.to_str().ok().and_then(|value| value.trim().split_once(' '));
    let token = words.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
    let detail = "the header Authorization must be the word Bearer, a space, and a token";
    let (_, token) = token.ok_or_else(|| Problem::new(Code::UNAUTHENTICATED, detail))?;
    Ok(Some(digest_of(token.trim())))
}

fn role_of(certificate: &Certificate) -> Result<AccessRole, Problem> {
    let named = certificate.units.iter().find_map(|unit| AccessRole::of_unit(unit));
    named.or(certificate.is_of_node().then_some(AccessRole::Admin)).ok_or_else(|| {
        let broker = if PROGRAM.is_of_service() { "" } else { ", yakt-broker-ID" };
        let detail = format!(
            "the certificate {:?} has no role; it needs OU=yakt-read, yakt-write{broker} or \
             yakt-admin",
            certificate.subject
        );
        Problem::new(Code::FORBIDDEN, detail)
    })
}

#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn bad_certificate(why: crate::transport::Untrusted) -> Problem {
    Problem::new(Code::INVALID_CERTIFICATE, why.to_string())
}

impl From<TokenRefusal> for Problem {
    fn from(refusal: TokenRefusal) -> Self {
        Self::new(Code::INVALID_TOKEN, refusal.to_string())
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Principal {
    type Rejection = Infallible;

    /// A request that has passed no gate gets the fewest rights.
    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(parts.extensions.get().cloned().unwrap_or_else(Self::anonymous))
    }
}
