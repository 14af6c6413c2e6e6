//! The operations on configs, guard rails, features and producer ids.

use yakt_base::quote::quoted;
use yakt_cluster::env::Env;
use yakt_metadata::{
    AllocateProducerIds, AlterConfigs, Command, ConfigChange, ConfigOperation, ConfigResource,
    GuardRailsChange, Incarnation, RegisterProducer, Rejection, RejectionCode, Reply, ResourceName,
    ResourceType, UpdateFeature,
};

use super::{Service, ServiceError, WriteOptions};
use crate::api::{
    AllocateProducerIdsRequest, AlterConfigsRequest, ConfigAlteration, ConfigOperationType,
    RegisterProducerRequest, UpdateFeatureRequest,
};

/// The topic or broker with this name.
///
/// # Errors
///
/// An illegal name is reported as an unknown topic or broker.
pub(crate) fn config_resource(
    resource_type: ResourceType,
    name: String,
) -> Result<ConfigResource, Rejection> {
    let (kind, code) = match resource_type {
        ResourceType::Topic => ("topic", RejectionCode::UnknownTopic),
        ResourceType::Broker => ("broker", RejectionCode::UnknownBroker),
    };
    let message = format!("there is no {kind} {}", quoted(&name));
    let name = ResourceName { resource_type, resource_name: name };
    ConfigResource::try_from(name).map_err(|_| Rejection::new(code, message))
}

/// Converts one entry of a request's `configs`. `index` is used only in the error message.
fn change((index, config): (usize, ConfigAlteration)) -> Result<ConfigChange, ServiceError> {
    let operation = match (config.operation, config.value) {
        (ConfigOperationType::Delete, _) => ConfigOperation::Delete,
        (ConfigOperationType::Set, Some(value)) => ConfigOperation::Set(value),
        (ConfigOperationType::Append, Some(value)) => ConfigOperation::Append(value),
        (ConfigOperationType::Subtract, Some(value)) => ConfigOperation::Subtract(value),
        (_, None) => {
            let reason =
                format!("configs[{index}].value: required for every operation except DELETE");
            return Err(ServiceError::Invalid(reason));
        }
    };
    Ok(ConfigChange { name: config.name, operation })
}

impl<E: Env> Service<E> {
    /// Changes configs of a topic or broker: all of them, or none. Returns the first config.
    pub(crate) async fn alter_configs(
        &self,
        request: AlterConfigsRequest,
        options: WriteOptions,
    ) -> Result<Reply, ServiceError> {
        let resource = config_resource(request.resource_type, request.resource_name)?;
        let changes =
            request.configs.into_iter().enumerate().map(change).collect::<Result<_, _>>()?;
        self.write(Command::AlterConfigs(AlterConfigs { resource, changes }), options).await
    }

    /// Changes the limits for changes of topics.
    pub(crate) async fn alter_guard_rails(
        &self,
        change: GuardRailsChange,
        options: WriteOptions,
    ) -> Result<(), ServiceError> {
        if change == GuardRailsChange::default() {
            let reason =
                "send at least one of minReplicationFactor, maxPartitions, protect and unprotect";
            return Err(ServiceError::Invalid(reason.to_owned()));
        }
        self.write(Command::AlterGuardRails(change), options).await.map(drop)
    }

    pub(crate) async fn update_feature(
        &self,
        request: UpdateFeatureRequest,
        options: WriteOptions,
    ) -> Result<Reply, ServiceError> {
        let update = UpdateFeature {
            name: request.name,
            level: request.feature_level,
            allow_downgrade: request.allow_downgrade.unwrap_or_default(),
        };
        self.await_minimum(std::slice::from_ref(&update)).await;
        self.write(Command::UpdateFeature(update), options).await
    }

    /// Gives a broker one producer id.
    pub(crate) async fn register_producer(
        &self,
        request: RegisterProducerRequest,
        options: WriteOptions,
    ) -> Result<Reply, ServiceError> {
        let producer =
            RegisterProducer { broker: request.broker_id, producer_id: request.producer_id };
        self.write(Command::RegisterProducer(producer), options).await
    }

    /// Gives a broker a block of producer ids.
    pub(crate) async fn allocate_producer_ids(
        &self,
        request: AllocateProducerIdsRequest,
        options: WriteOptions,
    ) -> Result<Reply, ServiceError> {
        let AllocateProducerIdsRequest { broker_id, broker_epoch } = request;
        let broker = Incarnation { broker_id, broker_epoch };
        self.write(Command::AllocateProducerIds(AllocateProducerIds { broker }), options).await
    }
}
