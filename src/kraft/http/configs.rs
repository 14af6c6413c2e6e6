//! The endpoints about the configs of topics and brokers.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Node;
use super::extract::{Consistency, Query};
use super::render_queue::RenderQueue;
use super::schema::{ConfigEnvelope, READ, WRITE, rejections};
use super::write::{KeyHeader, commit};
use crate::env::Env;
use crate::http::description::{BODY, refusals};
use crate::http::idempotency::Keyed;
use crate::http::{Code, Problem};
use crate::kraft::api::{AlterConfigsRequest, ConfigAlteration, ConfigOperationType};
use crate::kraft::metadata::{
    AlterConfigs, Change, ConfigChange, ConfigDescription, ConfigOperation, ConfigResource,
    RejectionCode, ResourceName, ResourceType, Timestamp,
};
use crate::quote::quoted;

refusals! {
    AlterRefusals: BODY, WRITE,
        rejections([
            RejectionCode::InvalidConfig,
            RejectionCode::UnknownTopic,
            RejectionCode::UnknownBroker,
            RejectionCode::BrokerClosed,
        ]);
    DescribeRefusals: READ,
        rejections([RejectionCode::UnknownTopic, RejectionCode::UnknownBroker]);
}

/// Converts one entry of a request's `configs`. `index` is used only in the error message.
fn change(index: usize, config: ConfigAlteration) -> Result<ConfigChange, Problem> {
    let operation = match (config.operation, config.value) {
        (ConfigOperationType::Delete, _) => ConfigOperation::Delete,
        (ConfigOperationType::Set, Some(value)) => ConfigOperation::Set(value),
        (ConfigOperationType::Append, Some(value)) => ConfigOperation::Append(value),
        (ConfigOperationType::Subtract, Some(value)) => ConfigOperation::Subtract(value),
        (_, None) => {
            let detail =
                format!("configs[{index}].value: required for every operation except DELETE");
            return Err(Problem::new(Code::INVALID_FIELD, detail));
        }
    };
    Ok(ConfigChange { name: config.name, operation })
}

/// The resource with this type and name. An invalid name is reported as an unknown topic or broker.
fn resource(resource_type: ResourceType, name: String) -> Result<ConfigResource, Problem> {
    let detail = format!("there is no {} {}", kind(resource_type), quoted(&name));
    let name = ResourceName { resource_type, resource_name: name };
    ConfigResource::try_from(name).map_err(|_| unknown(resource_type, detail))
}

const fn kind(resource_type: ResourceType) -> &'static str {
    match resource_type {
        ResourceType::Topic => "topic",
        ResourceType::Broker => "broker",
    }
}

fn unknown(resource_type: ResourceType, detail: String) -> Problem {
    let code = match resource_type {
        ResourceType::Topic => RejectionCode::UnknownTopic,
        ResourceType::Broker => RejectionCode::UnknownBroker,
    };
    Problem::new(code.into(), detail)
}

/// Change configs of a topic or broker
///
/// Either all changes take effect, or none. The answer contains one record: the result for the
/// first config in the request.
#[utoipa::path(
    post,
    path = "/alter_configs",
    operation_id = "alterConfigs",
    tag = "configs",
    params(KeyHeader),
    request_body = inline(AlterConfigsRequest),
    responses(
        (
            status = 200,
            description = "The first config. A majority has all changes on disk.",
            body = ConfigEnvelope
        ),
        AlterRefusals,
    )
)]
pub(super) async fn alter<E: Env>(
    State(node): State<Node<E>>,
    Keyed { request, idempotency }: Keyed<AlterConfigsRequest>,
) -> Result<Response, Problem> {
    let resource = resource(request.resource_type, request.resource_name)?;
    let changes = request.configs.into_iter().enumerate();
    let changes = changes.map(|(index, config)| change(index, config));
    let changes = changes.collect::<Result<_, _>>()?;
    let change = Change::AlterConfigs(AlterConfigs { resource, changes });
    commit(&node, change, idempotency, StatusCode::OK).await
}

/// The topic or broker whose configs are described.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase")]
pub(super) struct DescribeQuery {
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
pub(super) struct Configs<'a> {
    /// The cluster time of the answer.
    offset: Timestamp,
    /// Every config that the resource can have, sorted by name.
    configs: Vec<ConfigDescription<'a>>,
}

/// Describe the configs of a topic or broker
///
/// The answer lists every config that applies to the resource, with its effective value and the
/// source of that value.
#[utoipa::path(
    get,
    path = "/describe_configs",
    operation_id = "describeConfigs",
    tag = "configs",
    params(DescribeQuery, Consistency),
    responses((status = 200, description = "The configs.", body = Configs), DescribeRefusals)
)]
pub(super) async fn describe<E: Env>(
    State(node): State<Node<E>>,
    Extension(queue): Extension<RenderQueue>,
    Query(DescribeQuery { resource_type, resource_name }): Query<DescribeQuery>,
    Query(query): Query<Consistency>,
) -> Result<Response, Problem> {
    let resource = resource(resource_type, resource_name)?;
    let image = query.read_with_time(&node).await?;
    let configs = image.state.describe_configs(&resource);
    let configs =
        configs.ok_or_else(|| unknown(resource_type, format!("there is no {resource}")))?;
    let answer = || {
        let configs = configs.collect();
        Json(Configs { offset: image.state.last_stamp(), configs }).into_response()
    };
    Ok(queue.run(answer).await)
}
