//! The requests about configs and features.

use std::collections::BTreeMap;

use yakt_controller::kafka::inspect::Proposed;
use yakt_controller::kafka::protocol::admin::{
    AlterConfigsRequest, ConfigEdit, ConfigQuery, DescribeConfigsRequest, EditedResource,
    FeatureUpdate, IncrementalAlterConfigsRequest, UpdateFeaturesRequest,
};
use yakt_controller::kafka::protocol::resource::{
    BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC,
};
use yakt_controller::kafka::protocol::security::acl;
use yakt_metadata::{
    ClientResource, Command, ConfigChange, ConfigDefinition, ConfigOperation, ConfigResource,
    KafkaResource, ResourceType, UpdateFeature, config_definition, config_definitions,
};
use yakt_sim_model::Model;
use yakt_sim_model::kafka::known_configs::{is_known, may_be_secret};

use super::case::{Case, Checked, Read, Scene, ensure};
use super::points::error::{self, INVALID_CONFIG, INVALID_REQUEST, INVALID_UPDATE_VERSION};
use super::writes::{Items, Wish, Write, by_name, legal, merged, require, whole};

/// The value of each config, and Kafka's id of its source.
type Described = BTreeMap<String, (Option<String>, i8)>;

pub(super) fn topic_configs(model: &Model, topic: &str) -> Described {
    let Ok(resource) = topic.parse().map(ConfigResource::Topic) else { return Described::new() };
    in_force(model, &resource, model.listed_definitions(&resource).iter())
}

fn in_force<'a>(
    model: &Model,
    resource: &ConfigResource,
    configs: impl Iterator<Item = &'a ConfigDefinition>,
) -> Described {
    let describe = |it: &ConfigDefinition| {
        let (value, source) = model.in_force(resource, it);
        let source = match source {
            "TOPIC" => 1,
            "CLUSTER_DEFAULT" => 3,
            _ => 5,
        };
        (it.name.to_owned(), (value, source))
    };
    configs.map(describe).collect()
}

/// Those of a topic's configs that the model knows.
pub(super) fn known_of_topic(
    all: impl Iterator<Item = (String, (Option<String>, i8))>,
) -> Described {
    all.filter(|it| is_known(ResourceType::Topic, &it.0)).collect()
}

fn owner(at: &Scene<'_>, operation: i8, kind: i8, name: &str) -> Result<KafkaResource, i16> {
    match kind {
        TOPIC => at.authorize(operation, acl::TOPIC, name),
        GROUP => at.authorize(operation, acl::GROUP, name),
        _ => at.may(operation),
    }?;
    Ok(match (kind, name) {
        (BROKER, "") => KafkaResource::Cluster(ConfigResource::Broker(None)),
        (BROKER, id) => KafkaResource::Cluster(ConfigResource::Broker(Some(legal(
            id.parse().unwrap_or(-1),
            INVALID_REQUEST,
        )?))),
        (TOPIC | GROUP | CLIENT_METRICS, "") | (BROKER_LOGGER, _) => return Err(INVALID_REQUEST),
        (TOPIC, _) => {
            KafkaResource::Cluster(ConfigResource::Topic(legal(name, error::INVALID_TOPIC)?))
        }
        (GROUP, _) => KafkaResource::Client(ClientResource::Group(name.to_owned())),
        (CLIENT_METRICS, _) => KafkaResource::Client(ClientResource::Metrics(name.to_owned())),
        _ => return Err(error::UNSUPPORTED_VERSION),
    })
}

fn change(kind: i8, edit: &ConfigEdit) -> Result<ConfigChange, i16> {
    let operation = match (edit.operation, edit.value.as_deref()) {
        (0, None) | (1, _) => ConfigOperation::Delete,
        (0, Some(value)) => {
            let is_interval = value.parse().ok().is_none_or(|ms| (100..=3_600_000).contains(&ms));
            let suits = matches!(
                (edit.name.as_str(), is_interval),
                ("interval.ms", true) | ("metrics" | "match", _)
            );
            require(kind != CLIENT_METRICS || suits, INVALID_REQUEST)?;
            ConfigOperation::Set(legal(value, INVALID_CONFIG)?)
        }
        (2, Some(value)) => ConfigOperation::Append(legal(value, INVALID_CONFIG)?),
        (3, Some(value)) => ConfigOperation::Subtract(legal(value, INVALID_CONFIG)?),
        _ => return Err(INVALID_REQUEST),
    };
    Ok(ConfigChange { name: legal(edit.name.as_str(), INVALID_CONFIG)?, operation })
}

fn edits(resources: &[EditedResource], is_whole: bool, at: &Scene<'_>) -> Items<Wish> {
    let wish = |it: &EditedResource| {
        let resource = owner(at, acl::ALTER_CONFIGS, it.kind, &it.name)?;
        let last: BTreeMap<_, _> = it.configs.iter().map(|edit| (&edit.name, edit)).collect();
        let changes = last.values().map(|edit| change(it.kind, edit)).collect::<Result<_, _>>()?;
        Ok(Proposed::Plain(if at.caller.is_forwarded {
            Command::ForwardConfigs { resource, changes, is_whole }
        } else {
            Command::AlterKafkaConfigs { resource, changes, is_whole }
        }))
    };
    merged(resources.iter().map(|it| (format!("{} {}", it.kind, it.name), wish(it))), |_| {
        Err(INVALID_REQUEST)
    })
}

impl Write for IncrementalAlterConfigsRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        edits(&self.resources, false, at)
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        answer.resources.iter().map(|it| (format!("{} {}", it.kind, it.name), it.error)).collect()
    }

    fn only_validates(&self) -> bool {
        self.validate_only
    }

    fn code(&self, outcome: Result<&Model, i16>, _: &str) -> i16 {
        by_name(outcome)
    }
}

impl Write for AlterConfigsRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        let resources = self.resources.iter().cloned().map(|it| {
            let configs = it.configs.into_iter().map(|it| ConfigEdit {
                name: it.name,
                operation: 0,
                value: it.value,
            });
            EditedResource { kind: it.kind, name: it.name, configs: configs.collect() }
        });
        edits(&resources.collect::<Vec<_>>(), true, at)
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        IncrementalAlterConfigsRequest::errors(answer)
    }

    fn only_validates(&self) -> bool {
        self.validate_only
    }

    fn code(&self, outcome: Result<&Model, i16>, _: &str) -> i16 {
        by_name(outcome)
    }
}

/// Every config of a topic. For other owners, the values that are set.
fn described(query: &ConfigQuery, at: &Scene<'_>) -> Result<Described, i16> {
    let mut all = match owner(at, acl::DESCRIBE_CONFIGS, query.kind, &query.name)? {
        // A controller adds the defaults of topics.
        KafkaResource::Cluster(it) if at.model.is_controller(&it) => {
            let names =
                config_definitions(ResourceType::Topic).iter().filter_map(|it| it.broker_name);
            in_force(
                at.model,
                &it,
                names.filter_map(|name| config_definition(ResourceType::Broker, name)),
            )
        }
        _ => Described::new(),
    };
    let source = match query.kind {
        TOPIC => return at.topic(&query.name).map(|_| topic_configs(at.model, &query.name)),
        BROKER => 2 + i8::from(query.name.is_empty()),
        CLIENT_METRICS => 7,
        _ => 8,
    };
    let set = at
        .image
        .configs
        .iter()
        .filter(|((kind, owner, _), _)| (*kind, owner) == (query.kind, &query.name));
    let is_shown = |name| query.kind != BROKER || !may_be_secret(name);
    all.extend(set.map(|((.., name), value)| {
        (name.clone(), (is_shown(name).then(|| value.clone()), source))
    }));
    Ok(all)
}

impl Read for DescribeConfigsRequest {
    fn judge(&self, answer: &Self::Response, case: &mut Case<'_>) -> Result<Vec<i16>, String> {
        let names = answer.resources.iter().map(|it| (it.kind, &it.name));
        ensure(
            names.eq(self.resources.iter().map(|it| (it.kind, &it.name))),
            "it has other resources",
        )?;
        for (query, told) in self.resources.iter().zip(&answer.resources) {
            for it in &told.configs {
                let synonyms = it.synonyms.iter().map(|it| (&it.name, &it.value, it.source));
                ensure(
                    synonyms.eq(self.wants_synonyms.then_some((&it.name, &it.value, it.source))),
                    "it has other synonyms",
                )?;
                ensure(
                    it.is_secret == (query.kind == BROKER && it.value.is_none()),
                    "it has other secrets",
                )?;
                ensure(
                    it.documentation.is_some() == (self.wants_documentation && query.kind == TOPIC),
                    "it has other documentation",
                )?;
            }
            let found =
                told.configs.iter().map(|it| (it.name.clone(), (it.value.clone(), it.source)));
            let found = if query.kind == TOPIC { known_of_topic(found) } else { found.collect() };
            let keys = query.keys.as_deref().unwrap_or_default();
            case.expect(told.error, found, |at| {
                Ok(described(query, at)?
                    .into_iter()
                    .filter(|it| keys.is_empty() || keys.contains(&it.0))
                    .collect())
            })?;
        }
        Ok(answer.resources.iter().map(|it| it.error).collect())
    }
}

fn update(it: &FeatureUpdate) -> Result<UpdateFeature, i16> {
    require((1..=3).contains(&it.upgrade_type), INVALID_UPDATE_VERSION)?;
    let (name, level) = (
        legal(it.name.as_str(), INVALID_UPDATE_VERSION)?,
        legal(it.level, INVALID_UPDATE_VERSION)?,
    );
    Ok(UpdateFeature { name, level, allow_downgrade: it.allows_downgrade || it.upgrade_type > 1 })
}

impl Write for UpdateFeaturesRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        let last: BTreeMap<_, _> = self.updates.iter().map(|it| (&it.name, it)).collect();
        let updates = at.may(acl::ALTER).and(last.into_values().map(update).collect());
        whole(updates.map(|all| Proposed::Plain(Command::UpdateFeatures(all))))
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        whole(answer.error)
    }

    fn only_validates(&self) -> bool {
        self.validate_only
    }

    fn code(&self, outcome: Result<&Model, i16>, _: &str) -> i16 {
        outcome.map_or(INVALID_UPDATE_VERSION, |_| error::NONE)
    }

    fn shows(&self, answer: &Self::Response, _: usize, _: &Model, case: &Case<'_>) -> Checked {
        let told = answer.features.iter().map(|it| (&it.name, it.error));
        ensure(
            case.version > 1 || told.eq(self.updates.iter().map(|it| (&it.name, 0))),
            "it lists other features",
        )
    }
}
