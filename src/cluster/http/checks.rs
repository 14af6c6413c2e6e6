//! The routes that show and enforce the checks of callers.

use axum::Json;
use axum::extract::{Request, State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_base::access::Need;

use super::access::{Principal, signed_in};
use super::code::Code;
use super::operation::{Api, GET, Operation, POST, Route};
use super::problem::Problem;
use super::validation::{self, Validation};
use crate::env::Env;
use crate::node::AnyNode;
use crate::node::protection::{SignIn, UncheckedCaller};

pub(super) fn add_to<E: Env>(api: &mut impl Api<AnyNode<E>>) {
    api.add(CHECKS, show::<E>);
    api.add(ENFORCE_CHECKS, enforce::<E>);
}

/// The checks that one node makes of its callers.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "tls": true,
    "keyAuthorities": ["CN=YAKt CA 587ef856"],
    "authenticates": true,
    "authorizes": false,
    "kafkaSharesCertificates": true,
    "hasSuperUnits": true,
    "wouldRefuse": [],
    "omittedRequests": 0
})))]
#[serde(rename_all = "camelCase")]
#[expect(clippy::struct_excessive_bools, reason = "each is a field of the answer")]
pub struct CheckStatus {
    /// Whether the node has a certificate. Without one, it makes only the checks that its flags name.
    pub tls: bool,
    /// The authorities in its copy of the cluster's key, the signing one first. Empty without a key.
    pub key_authorities: Vec<String>,
    /// Whether HTTP clients must sign in.
    pub(crate) authenticates: bool,
    /// Whether its Kafka port enforces ACLs. Null without that port.
    #[schema(required = true)]
    pub authorizes: Option<bool>,
    /// Whether its Kafka port has the certificates of the other ports.
    pub kafka_shares_certificates: bool,
    /// Whether the certificates of nodes, brokers and admins are super users at that port.
    pub has_super_units: bool,
    /// The callers since the node's start that the missing checks would refuse. Only an admin gets them.
    pub would_refuse: Vec<UncheckedCaller>,
    /// The number of such requests whose callers did not fit into the list.
    pub omitted_requests: u64,
}

impl CheckStatus {
    fn of<E: Env>(node: &AnyNode<E>, caller: &Principal) -> Self {
        let posture = node.posture();
        let (mut would_refuse, omitted_requests) = node.protection().rehearsal.callers();
        would_refuse.retain(|it| {
            let is_checked =
                if it.port == "http" { posture.authenticates() } else { posture.authorizes() };
            caller.is_admin() && !is_checked
        });
        Self {
            tls: posture.raft_tls.is_some(),
            key_authorities: node.transport().key_authorities(),
            authenticates: posture.authenticates(),
            authorizes: posture.kafka.map(|_| posture.authorizes()),
            kafka_shares_certificates: posture.kafka.is_some_and(|it| it.shares_certificates),
            has_super_units: posture.has_super_units(),
            would_refuse,
            omitted_requests,
        }
    }
}

pub(crate) const CHECKS: Operation<(), Json<CheckStatus>> = Operation::new(Route {
    path: "/cluster/checks",
    id: "checks",
    role: Need::Read,
    tag: "access",
    summary: "Show which checks this node makes of its callers",
    answer: "The checks of the asked node.",
    ..GET
});

async fn show<E: Env>(State(node): State<AnyNode<E>>, caller: Principal) -> Json<CheckStatus> {
    Json(CheckStatus::of(&node, &caller))
}

pub(crate) const ENFORCE_CHECKS: Operation<Validation, Json<CheckStatus>> = Operation::new(Route {
    path: "/cluster/checks",
    id: "enforceChecks",
    role: Need::Admin,
    tag: "access",
    summary: "Enforce the checks",
    details: "\
    From now on, every node with TLS makes HTTP clients sign in, and enforces Kafka's ACLs. This
    cannot be undone. The caller must sign in as an admin, even if the node does not ask for that yet.",
    answer: "The checks of the asked node.",
    refusals: &[
        Code::NOT_SECURED,
        Code::UPGRADE_NEEDED,
        Code::NO_LEADER,
        Code::STARTING,
        Code::OUTCOME_UNKNOWN,
    ],
    ..POST
});

async fn enforce<E: Env>(
    State(node): State<AnyNode<E>>,
    caller: Principal,
    request: Request,
) -> Result<Json<CheckStatus>, Problem> {
    let (head, validate_only) = validation::without_body::<E>(request).await?;
    if node.posture().raft_tls.is_none() {
        let detail = "this node has no certificate; first give all nodes --cluster-key";
        return Err(Problem::new(Code::NOT_SECURED, detail));
    }
    if node.sign_in() != SignIn::Required {
        let signed = signed_in(&node, &head.headers, head.extensions.get().cloned(), true);
        signed.await.and_then(|it| it.require(Need::Admin)).map_err(|_| {
            let detail = "you would lock yourself out; sign in with the cluster's key, or with an \
                          admin's token or certificate";
            Problem::new(Code::NOT_SECURED, detail)
        })?;
    }
    node.enforce_checks(validate_only).await?;
    Ok(Json(CheckStatus::of(&node, &caller)))
}
