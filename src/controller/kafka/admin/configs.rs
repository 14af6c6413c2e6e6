//! The requests that show and change configs.

use std::collections::BTreeMap;

use yakt_base::quote::quoted;
use yakt_cluster::env::{Env, Pauses};
use yakt_cluster::node::Consistency;
use yakt_metadata::{
    ClientResource, Command, ConfigChange, ConfigName, ConfigOperation, ConfigResource,
    ConfigSource, KafkaResource, ResourceName, ResourceType, State, check_metrics_request,
    config_definition, config_definitions,
};

use super::AdminRequests;
use super::topics::topic_id;
use crate::kafka::access::{CLUSTER, Resource};
use crate::kafka::fault::{Fault, verdict};
use crate::kafka::items::{each, remove_repeats};
use crate::kafka::protocol::admin::{
    AlterConfigsRequest, AlterConfigsResponse, ConfigEdit, ConfigQuery, DescribeConfigsRequest,
    DescribeConfigsResponse, DescribedConfig, DescribedResource, EditedResource,
    IncrementalAlterConfigsRequest, NamedValue, ResourceResult, Synonym,
};
use crate::kafka::protocol::security::acl;
use crate::kafka::protocol::{code, resource};
use crate::kafka::render::source_id;
use crate::kafka::session::Call;

/// Kafka's ids of the operations on a config.
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

/// Kafka's names of the types of configs. The first has the id 1.
const TYPES: [&str; 9] =
    ["BOOLEAN", "STRING", "INT", "SHORT", "LONG", "DOUBLE", "LIST", "CLASS", "PASSWORD"];

/// Kafka's ids of the sources of a subscription's and of a group's values.
const CLIENT_SOURCES: [i8; 2] = [7, 8];

/// Largest number of resources that one request describes. A topic's answer takes 4 KB.
const DESCRIBED_MAX: usize = 10_000;

fn owner(kind: i8, name: &str) -> Result<KafkaResource, Fault> {
    let invalid = |message: &str| Err(Fault::new(code::INVALID_REQUEST, message));
    let of_cluster = |resource_type, code| {
        let resource = ResourceName { resource_type, resource_name: name.to_owned() }.try_into();
        resource.map(KafkaResource::Cluster).map_err(|error| Fault::new(code, error))
    };
    match kind {
        resource::BROKER => of_cluster(ResourceType::Broker, code::INVALID_REQUEST),
        resource::TOPIC | resource::GROUP | resource::CLIENT_METRICS if name.is_empty() => {
            invalid("only brokers have defaults; name the resource")
        }
        resource::TOPIC => of_cluster(ResourceType::Topic, code::INVALID_TOPIC),
        resource::GROUP => Ok(KafkaResource::Client(ClientResource::Group(name.to_owned()))),
        resource::CLIENT_METRICS => {
            Ok(KafkaResource::Client(ClientResource::Metrics(name.to_owned())))
        }
        resource::BROKER_LOGGER => invalid("a node has no Java loggers; start it with RUST_LOG"),
        _ => {
            Err(Fault::new(code::UNSUPPORTED_VERSION, format!("there is no resource type {kind}")))
        }
    }
}

/// The resource whose ACLs decide about the configs of this owner.
const fn guarded(kind: i8, name: &str) -> Resource<'_> {
    match kind {
        resource::TOPIC => (acl::TOPIC, name),
        resource::GROUP => (acl::GROUP, name),
        _ => CLUSTER,
    }
}

/// The changes for `edits`. As in Kafka, the last edit of a config counts, and null resets it.
fn changes(edits: &[ConfigEdit]) -> Result<Vec<ConfigChange>, Fault> {
    let last: BTreeMap<_, _> = edits.iter().map(|edit| (&edit.name, edit)).collect();
    let illegal = |error| Fault::new(code::INVALID_CONFIG, error);
    let changes = last.into_values().map(|ConfigEdit { name, operation, value }| {
        let operation = match (*operation, value) {
            (DELETE, _) | (SET, None) => ConfigOperation::Delete,
            (SET, Some(value)) => ConfigOperation::Set(value.parse().map_err(illegal)?),
            (APPEND, Some(value)) => ConfigOperation::Append(value.parse().map_err(illegal)?),
            (SUBTRACT, Some(value)) => ConfigOperation::Subtract(value.parse().map_err(illegal)?),
            _ => {
                let message =
                    format!("config {} has an unknown operation, or no value", quoted(name));
                return Err(Fault::new(code::INVALID_REQUEST, message));
            }
        };
        Ok(ConfigChange { name: name.parse().map_err(illegal)?, operation })
    });
    changes.collect()
}

/// Every config of a topic. For other resources, only the values that are set: the others are in the
/// brokers' files. A controller adds the defaults that it knows for topics.
fn described(state: &State, query: &ConfigQuery) -> Result<Vec<DescribedConfig>, Fault> {
    let set = |name: &dyn ToString, value: &dyn ToString, source| DescribedConfig {
        name: name.to_string(),
        value: Some(value.to_string()),
        source,
        ..DescribedConfig::default()
    };
    Ok(match owner(query.kind, &query.name)? {
        KafkaResource::Cluster(topic @ ConfigResource::Topic(_)) => {
            topic_id(state, &query.name)?;
            let described = state.configs_in_force().describe(&topic);
            let configs = described.into_iter().flatten().map(|config| {
                let value_type = (1..).zip(TYPES).find(|(_, name)| *name == config.value_type);
                DescribedConfig {
                    name: config.name.to_owned(),
                    value: config.value.map(str::to_owned),
                    source: source_id(config.source),
                    value_type: value_type.map_or(0, |(id, _)| id),
                    documentation: Some(config.documentation.to_owned()),
                    ..DescribedConfig::default()
                }
            });
            configs.collect()
        }
        KafkaResource::Cluster(brokers) => {
            let is_default = brokers == ConfigResource::Broker(None);
            let source = source_id(if is_default {
                ConfigSource::ClusterDefault
            } else {
                ConfigSource::Broker
            });
            let of = if let ConfigResource::Broker(id) = brokers { id } else { None };
            let secret = state.kafka().into_iter().flat_map(|it| it.security.password_names(of));
            let hidden = |name: &ConfigName| DescribedConfig {
                value: None,
                is_secret: true,
                ..set(name, &"", source)
            };
            let others = state.configs_of(&brokers).map(|(name, value)| {
                if brokers.may_be_secret(name.as_str()) {
                    hidden(name)
                } else {
                    set(name, value, source)
                }
            });
            let is_controller = of.is_some_and(|id| state.is_controller(id));
            let names = config_definitions(ResourceType::Topic)
                .iter()
                .filter(|_| is_controller)
                .filter_map(|it| it.broker_name);
            let defaults = names.filter_map(|name| {
                let definition = config_definition(ResourceType::Broker, name)?;
                let (value, source) = state.configs_in_force().value(&brokers, definition);
                let is_own = state.configs_of(&brokers).any(|(own, _)| own.as_str() == name);
                value.filter(|_| !is_own).map(|value| set(&name, &value, source_id(source)))
            });
            others.chain(secret.map(hidden)).chain(defaults).collect()
        }
        KafkaResource::Client(client) => {
            let source = CLIENT_SOURCES[usize::from(query.kind == resource::GROUP)];
            let configs = state.kafka().map(|kafka| kafka.configs_of(&client)).unwrap_or_default();
            configs.iter().map(|(name, value)| set(name, value, source)).collect()
        }
    })
}

impl<E: Env> AdminRequests<E> {
    /// Every node answers this, as every controller of Kafka does.
    pub(in crate::kafka) async fn describe_configs(
        &self,
        request: DescribeConfigsRequest,
        call: &Call<'_>,
    ) -> DescribeConfigsResponse {
        let DescribeConfigsRequest { resources, wants_synonyms, wants_documentation } = request;
        let view = match resources.len() {
            0..=DESCRIBED_MAX => {
                self.local.service().read(Consistency::Linearizable).await.map_err(Fault::from)
            }
            _ => Err(Fault::new(
                code::POLICY_VIOLATION,
                format!("name at most {DESCRIBED_MAX} resources"),
            )),
        };
        let (mut results, mut pauses) = (Vec::new(), Pauses::<E>::begin());
        for query in resources {
            pauses.take_if_due().await;
            let found = view.clone().and_then(|view| {
                let on = guarded(query.kind, &query.name);
                self.access.authorize(&view.state, call, acl::DESCRIBE_CONFIGS, on)?;
                described(&view.state, &query)
            });
            let (error, message) = verdict(&found);
            let mut configs = found.unwrap_or_default();
            let keys = query.keys.unwrap_or_default();
            configs.retain(|config| keys.is_empty() || keys.contains(&config.name));
            for config in &mut configs {
                config.documentation.take_if(|_| !wants_documentation);
                let (name, value, source) =
                    (config.name.clone(), config.value.clone(), config.source);
                config.synonyms.extend(wants_synonyms.then_some(Synonym { name, value, source }));
            }
            results.push(DescribedResource {
                error,
                message,
                kind: query.kind,
                name: query.name,
                configs,
            });
        }
        DescribeConfigsResponse { throttle_ms: 0, resources: results }
    }

    pub(in crate::kafka) async fn edit_configs(
        &self,
        request: IncrementalAlterConfigsRequest,
        call: &Call<'_>,
    ) -> AlterConfigsResponse {
        self.alter_configs(request, call, false).await
    }

    pub(in crate::kafka) async fn replace_configs(
        &self,
        request: AlterConfigsRequest,
        call: &Call<'_>,
    ) -> AlterConfigsResponse {
        let set = |NamedValue { name, value }| ConfigEdit { name, operation: SET, value };
        let resources = request.resources.into_iter().map(|whole| EditedResource {
            kind: whole.kind,
            name: whole.name,
            configs: whole.configs.into_iter().map(set).collect(),
        });
        let (resources, validate_only) = (resources.collect(), request.validate_only);
        self.alter_configs(IncrementalAlterConfigsRequest { resources, validate_only }, call, true)
            .await
    }

    async fn alter_configs(
        &self,
        request: IncrementalAlterConfigsRequest,
        call: &Call<'_>,
        is_whole: bool,
    ) -> AlterConfigsResponse {
        let IncrementalAlterConfigsRequest { mut resources, validate_only } = request;
        let key = |resource: &EditedResource| (resource.kind, resource.name.clone());
        let twice = &remove_repeats(&mut resources, key);
        let resources = each(resources, |edited: EditedResource| async move {
            let altered = async {
                if twice.contains(&key(&edited)) {
                    return Err(Fault::new(
                        code::INVALID_REQUEST,
                        "the request names this resource twice",
                    ));
                }
                let on = guarded(edited.kind, &edited.name);
                self.access.authorize(&self.local.lead()?.state, call, acl::ALTER_CONFIGS, on)?;
                let (resource, changes) =
                    (owner(edited.kind, &edited.name)?, changes(&edited.configs)?);
                if edited.kind == resource::CLIENT_METRICS {
                    check_metrics_request(&changes)
                        .map_err(|it| Fault::new(code::INVALID_REQUEST, it))?;
                }
                let change = if call.is_forwarded {
                    Command::ForwardConfigs { resource, changes, is_whole }
                } else {
                    Command::AlterKafkaConfigs { resource, changes, is_whole }
                };
                self.local.write(change, validate_only).await
            };
            let (error, message) = verdict(&altered.await.map_err(Fault::by_name));
            ResourceResult { error, message, kind: edited.kind, name: edited.name }
        });
        AlterConfigsResponse { throttle_ms: 0, resources: resources.await }
    }
}
