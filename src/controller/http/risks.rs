//! The endpoints by which an admin accepts a loss that the nodes would otherwise wait to avoid.

use axum::extract::State;
use axum::http::StatusCode;
use yakt_base::access::Need;
use yakt_cluster::env::Env;
use yakt_cluster::http::operation::{Api, Operation, Route};
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::Command;
use yakt_metadata::RejectionCode::{BrokerClosed, IllegalStatus, KafkaModeOff, UnknownBroker};

use super::problems::code_of;
use super::schema::WRITE;
use super::write::Write;
use crate::api::{AlterElectionRuleRequest, DismissBrokerRequest};
use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(ALTER_ELECTION_RULE, alter_rule::<E>);
    api.add(DISMISS_BROKER, dismiss::<E>);
}

pub const ALTER_ELECTION_RULE: Operation<Write<AlterElectionRuleRequest>, ()> =
    Operation::new(Route {
        path: "/alter_election_rule",
        role: Need::Admin,
        tag: "kafka",
        summary: "Choose the rule for elections after crashes",
        details: "\
    With `kafka`, a replica that has crashed may lead without a comparison of logs. This can lose
    acknowledged messages. `/describe_health` shows the present rule.",
        answer: "A majority has the change on disk.",
        refusals: &[Code::UPGRADE_NEEDED, code_of(KafkaModeOff)],
        ..WRITE
    });

async fn alter_rule<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<AlterElectionRuleRequest>,
) -> Result<StatusCode, Problem> {
    service.write(Command::SetElectionRule(request.rule), options).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub const DISMISS_BROKER: Operation<Write<DismissBrokerRequest>, ()> = Operation::new(Route {
    path: "/dismiss_broker",
    role: Need::Admin,
    tag: "kafka",
    summary: "Give up the lost changes that a broker has",
    details: "\
    This ends the problem `lost_records` of that broker. The broker must then restart without its
    metadata, and deletes the topics that only the lost changes have created.",
    answer: "A majority has the change on disk.",
    refusals: &[
        code_of(UnknownBroker),
        Code::UPGRADE_NEEDED,
        code_of(KafkaModeOff),
        code_of(BrokerClosed),
        code_of(IllegalStatus),
    ],
    ..WRITE
});

async fn dismiss<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<DismissBrokerRequest>,
) -> Result<StatusCode, Problem> {
    service.write(Command::DismissBroker(request.broker_id), options).await?;
    Ok(StatusCode::NO_CONTENT)
}
