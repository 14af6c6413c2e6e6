//! The endpoints about the configs of topics and brokers.

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_base::access::Need;
use yakt_base::machine::Timestamp;
use yakt_cluster::env::Env;
use yakt_cluster::http::Problem;
use yakt_cluster::http::access::Principal;
use yakt_cluster::http::operation::{Api, Operation, Route};
use yakt_metadata::RejectionCode::{BrokerClosed, InvalidConfig, UnknownBroker, UnknownTopic};
use yakt_metadata::{ConfigDescription, ConfigRecord, ResourceType, Stamped};

use super::extract::{Consistency, Query};
use super::problems::{code_of, problem_of};
use super::schema::{READ, WRITE};
use super::write::{Write, changed};
use crate::api::AlterConfigsRequest;
use crate::service::{Service, config_resource};

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(ALTER_CONFIGS, alter::<E>);
    api.add(DESCRIBE_CONFIGS, describe::<E>);
}

pub const ALTER_CONFIGS: Operation<Write<AlterConfigsRequest>, Json<Stamped<ConfigRecord>>> =
    Operation::new(Route {
        path: "/alter_configs",
        role: Need::Write,
        tag: "configs",
        summary: "Change configs of a topic or broker",
        details: "\
    Either all changes take effect, or none. The answer contains one record: the result for the
    first config in the request.",
        answer: "The first config. A majority has all changes on disk.",
        refusals: &[
            code_of(InvalidConfig),
            code_of(UnknownTopic),
            code_of(UnknownBroker),
            code_of(BrokerClosed),
        ],
        ..WRITE
    });

async fn alter<E: Env>(
    State(service): State<Service<E>>,
    caller: Principal,
    Write(request, options): Write<AlterConfigsRequest>,
) -> Result<Response, Problem> {
    if request.resource_type != ResourceType::Topic && !caller.role().meets(Need::Admin) {
        return Err(caller.forbidden("change the configs of brokers; that needs the role admin"));
    }
    changed(service.alter_configs(request, options).await?)
}

/// The topic or broker whose configs are described.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase")]
pub struct DescribeQuery {
    /// The type of the resource.
    resource_type: ResourceType,
    /// A topic's name or a broker's id. For brokers, an empty or omitted name selects the defaults
    /// for all brokers.
    #[serde(default)]
    resource_name: String,
}

/// The configs of a topic or broker.
#[derive(Serialize, ToSchema)]
#[schema(examples(json!({
    "offset": 1_766_016_000.25,
    "configs": [{
        "name": "retention.ms",
        "value": "604800000",
        "source": "BUILT_IN",
        "type": "LONG",
        "default": "604800000",
        "isSensitive": false,
        "documentation": "How long a record is kept, in milliseconds."
    }]
})))]
pub struct Configs<'a> {
    /// The cluster time of the answer.
    offset: Timestamp,
    /// Every config that the resource can have, sorted by name.
    #[schema(value_type = Vec<ConfigDescription>)]
    configs: Vec<ConfigDescription<'a>>,
}

pub const DESCRIBE_CONFIGS: Operation<Query<DescribeQuery, Consistency>, Json<Configs<'static>>> =
    Operation::new(Route {
        path: "/describe_configs",
        role: Need::Read,
        tag: "configs",
        summary: "Describe the configs of a topic or broker",
        details: "\
    The answer lists every config that applies to the resource, with its effective value and the
    source of that value. With `fileMayOverride`, the value is only a default.",
        answer: "The configs.",
        refusals: &[code_of(UnknownTopic), code_of(UnknownBroker)],
        ..READ
    });

async fn describe<E: Env>(
    State(service): State<Service<E>>,
    Query(DescribeQuery { resource_type, resource_name }, query, _): Query<
        DescribeQuery,
        Consistency,
    >,
) -> Result<Response, Problem> {
    let resource = config_resource(resource_type, resource_name).map_err(problem_of)?;
    let image = query.read_with_time(&service).await?;
    let configs = image.state.configs_in_force().describe(&resource);
    let code = match resource_type {
        ResourceType::Topic => UnknownTopic,
        ResourceType::Broker => UnknownBroker,
    };
    let configs =
        configs.ok_or_else(|| Problem::new(code_of(code), format!("there is no {resource}")))?;
    let answer = || {
        let configs = configs.collect();
        Json(Configs { offset: image.state.last_stamp(), configs }).into_response()
    };
    Ok(service.queue().run(answer).await)
}
