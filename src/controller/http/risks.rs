//! The endpoints by which an admin accepts a loss that the nodes would otherwise wait to avoid.

use axum::extract::State;
use axum::http::StatusCode;
use yakt_cluster::env::Env;
use yakt_cluster::http::description::{BODY, refusals};
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::{Command, RejectionCode};

use super::schema::{WRITE, rejections};
use super::write::{Write, WriteParams};
use crate::api::{AlterElectionRuleRequest, DismissBrokerRequest};
use crate::service::Service;

refusals! {
    RuleRefusals: BODY, WRITE, [Code::UPGRADE_NEEDED], rejections([RejectionCode::KafkaModeOff]);
    DismissRefusals: BODY, WRITE, [Code::UPGRADE_NEEDED], rejections([
        RejectionCode::KafkaModeOff,
        RejectionCode::UnknownBroker,
        RejectionCode::BrokerClosed,
        RejectionCode::IllegalStatus,
    ]);
}

/// Choose the rule for elections after crashes
///
/// With `kafka`, a replica that has crashed may lead without a comparison of logs. This can lose
/// acknowledged messages. `/describe_health` shows the present rule.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/alter_election_rule",
    operation_id = "alterElectionRule",
    tag = "kafka",
    params(WriteParams),
    request_body = inline(AlterElectionRuleRequest),
    responses((status = 204, description = "A majority has the change on disk."), RuleRefusals)
))]
pub(super) async fn alter_rule<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<AlterElectionRuleRequest>,
) -> Result<StatusCode, Problem> {
    service.write(Command::SetElectionRule(request.rule), options).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Give up the lost changes that a broker has
///
/// This ends the problem `lost_records` of that broker. The broker must then restart without its
/// metadata, and deletes the topics that only the lost changes have created.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/dismiss_broker",
    operation_id = "dismissBroker",
    tag = "kafka",
    params(WriteParams),
    request_body = inline(DismissBrokerRequest),
    responses((status = 204, description = "A majority has the change on disk."), DismissRefusals)
))]
pub(super) async fn dismiss<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<DismissBrokerRequest>,
) -> Result<StatusCode, Problem> {
    service.write(Command::DismissBroker(request.broker_id), options).await?;
    Ok(StatusCode::NO_CONTENT)
}
