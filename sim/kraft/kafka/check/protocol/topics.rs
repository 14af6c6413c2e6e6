//! The requests that create, grow and delete topics, after Kafka's `ControllerApis`.

use std::collections::BTreeMap;

use yakt_controller::kafka::inspect::Proposed;
use yakt_controller::kafka::protocol::admin::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, Growth, NewTopic, TopicRef,
};
use yakt_controller::kafka::protocol::security::acl;
use yakt_metadata::{BrokerRef, Command, CreatePartitions, CreateTopic, DeleteTopic, Layout, Uuid};
use yakt_sim_model::Model;

use super::case::{Case, Checked, Scene, Step, ensure};
use super::points::error;
use super::settings::{known_of_topic, topic_configs};
use super::writes::{Items, Wish, Write, by_name, legal, merged, require, trial};
use crate::check::oracle::{is_meant, placement_by_proposer};

/// The seconds of `controller_mutation_rate` that a client can save up.
const BURST_SECONDS: f64 = 11.0;

pub(super) fn replicas(ids: &[i32]) -> Result<Vec<BrokerRef>, i16> {
    ids.iter().map(|id| legal(*id, error::INVALID_REPLICA_ASSIGNMENT).map(BrokerRef::Id)).collect()
}

fn key(name: &str) -> String {
    format!("topic {name}")
}

/// The node chooses a topic's id, and may place its replicas by a state that it has had.
fn as_logged(wish: &Proposed, next: Option<&Step>, case: &Case<'_>) -> Vec<Proposed> {
    let logged = next.map(|it| &it.content).filter(|logged| {
        let (Proposed::Plain(asked), Proposed::Plain(logged)) = (wish, logged) else {
            return false;
        };
        let is_sound = |(topic, lists): (_, Vec<_>)| {
            case.local().any(|at| at.model.check_placement(topic, &lists).is_ok())
        };
        is_meant(asked, logged) && placement_by_proposer(asked, logged).is_none_or(is_sound)
    });
    logged.into_iter().chain([wish]).cloned().collect()
}

/// The most specific `controller_mutation_rate` of the caller.
fn mutation_rate(at: &Scene<'_>) -> Option<f64> {
    let user = at.caller.principal.split_once(':').map(|it| it.1.to_owned());
    let [own, any] = [user, None].map(|name| ("user".to_owned(), name));
    let [named, client] =
        [Some(at.caller.client_id.clone()), None].map(|id| ("client-id".to_owned(), id));
    let entities = [
        vec![named.clone(), own.clone()],
        vec![client.clone(), own.clone()],
        vec![own],
        vec![named.clone(), any.clone()],
        vec![client.clone(), any.clone()],
        vec![any],
        vec![named],
        vec![client],
    ];
    let bits = entities
        .into_iter()
        .find_map(|it| at.image.quotas.get(&(it, "controller_mutation_rate".to_owned())));
    bits.copied().map(f64::from_bits)
}

/// The tokens of a quota are in the leader's memory, so only its certain effects are judged (KIP-599).
fn check_quota(
    errors: &Items<i16>,
    throttle_ms: i32,
    strict_version: i16,
    case: &Case<'_>,
) -> Checked {
    let count = |code| errors.iter().filter(|it| it.1 == code).count();
    let (admitted, refused) = (count(error::NONE), count(error::THROTTLING_QUOTA_EXCEEDED));
    let is_strict = case.version >= strict_version;
    let fits = |at: Scene<'_>| match mutation_rate(&at).map(|rate| rate * BURST_SECONDS < 1.0) {
        None => refused == 0 && throttle_ms == 0,
        Some(is_tiny) if is_strict => {
            (refused > 0) == (throttle_ms > 0) && !(is_tiny && admitted > 1)
        }
        Some(is_tiny) => refused == 0 && !(is_tiny && admitted > 0 && throttle_ms == 0),
    };
    ensure(case.local().any(fits), "it does not fit the caller's controller_mutation_rate")
}

/// The numbers of partitions and of replicas.
fn counts(topic: &NewTopic, model: &Model) -> (i64, i64) {
    let or_default = |count, name| if count == -1 { model.number(name).into() } else { count };
    let long = |count: usize| i64::try_from(count).unwrap_or_default();
    match topic.assignments.first() {
        Some(first) => (long(topic.assignments.len()), long(first.brokers.len())),
        None => (
            or_default(topic.partitions.into(), "num.partitions"),
            or_default(topic.replication_factor.into(), "default.replication.factor"),
        ),
    }
}

fn layout(topic: &NewTopic, model: &Model) -> Result<Layout, i16> {
    let (partitions, factor) = counts(topic, model);
    if topic.assignments.is_empty() {
        // The command refuses a count of 0. A wrong factor is reported first.
        let partitions = if factor > 0 { partitions.max(0).try_into().ok() } else { Some(1) };
        return Ok(Layout::Counts {
            partitions,
            replication_factor: factor.max(0).try_into().ok(),
            seed: 0,
        });
    }
    require((topic.partitions, topic.replication_factor) == (-1, -1), error::INVALID_REQUEST)?;
    let list = |index| {
        let found = topic.assignments.iter().find(|it| i64::from(it.index) == index);
        replicas(&found.ok_or(error::INVALID_REPLICA_ASSIGNMENT)?.brokers)
    };
    (0..partitions).map(list).collect::<Result<_, _>>().map(Layout::Assignments)
}

/// Faults of the name come first, then those of the configs, and then those of the partitions.
fn creation(topic: &NewTopic, at: &Scene<'_>) -> Wish {
    let mut change =
        CreateTopic::empty(Uuid::nil(), legal(topic.name.as_str(), error::INVALID_TOPIC)?);
    let configs = topic.configs.iter().map(|it| {
        Ok((
            legal(it.name.as_str(), error::INVALID_CONFIG)?,
            legal(it.value.clone(), error::INVALID_CONFIG)?,
        ))
    });
    let configs: Result<BTreeMap<_, _>, i16> = configs.collect();
    change.configs = configs.clone().into_iter().flatten().collect();
    let layout = configs.and_then(|_| layout(topic, at.model));
    change.layout = Some(layout.clone().unwrap_or(Layout::Assignments(vec![])));
    let wish = Proposed::Plain(Command::CreateTopic(change));
    let Err(late) = layout else { return Ok(wish) };
    Err(trial(at.model, &wish, None)
        .err()
        .filter(|it| *it != error::INVALID_PARTITIONS)
        .unwrap_or(late))
}

impl Write for CreateTopicsRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        let admit = |topic: &NewTopic| {
            let is_single = self.topics.iter().filter(|it| it.name == topic.name).count() == 1;
            require(is_single && topic.name != "__cluster_metadata", error::INVALID_REQUEST)?;
            at.may(acl::CREATE).or_else(|_| at.authorize(acl::CREATE, acl::TOPIC, &topic.name))
        };
        let total: i64 = self
            .topics
            .iter()
            .filter(|it| admit(it).is_ok())
            .map(|it| counts(it, at.model).0.max(0))
            .sum();
        let wish = |it| {
            require(total <= 10_000, error::POLICY_VIOLATION)
                .and(admit(it))
                .and_then(|()| creation(it, at))
        };
        merged(self.topics.iter().map(|it| (key(&it.name), wish(it))), |first| first)
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        answer.topics.iter().map(|it| (key(&it.name), it.error)).collect()
    }

    fn only_validates(&self) -> bool {
        self.validate_only
    }

    fn choices(wish: &Proposed, _: &Model, next: Option<&Step>, case: &Case<'_>) -> Vec<Proposed> {
        as_logged(wish, next, case)
    }

    fn shows(
        &self,
        answer: &Self::Response,
        place: usize,
        after: &Model,
        case: &Case<'_>,
    ) -> Checked {
        let told = &answer.topics[place];
        let has_id =
            case.version < 7 || self.validate_only || after.topic_uuids().last() == Some(&told.id);
        ensure(has_id, "the topic has another id")?;
        let Some(asked) = self.topics.iter().find(|it| it.name == told.name && case.version >= 5)
        else {
            return Ok(());
        };
        let configs = known_of_topic(
            told.configs
                .iter()
                .flatten()
                .map(|it| (it.name.clone(), (it.value.clone(), it.source))),
        );
        let found =
            (told.config_error, (told.partitions.into(), told.replication_factor.into()), configs);
        case.expect_local(&found, |at| {
            match at.authorize(acl::DESCRIBE_CONFIGS, acl::TOPIC, &told.name) {
                Ok(()) => {
                    let mut configs = topic_configs(at.model, "without-configs");
                    configs.extend(
                        asked.configs.iter().map(|it| (it.name.clone(), (it.value.clone(), 1))),
                    );
                    (error::NONE, counts(asked, at.model), configs)
                }
                Err(code) => (code, (-1, -1), BTreeMap::new()),
            }
        })
    }

    fn check(&self, answer: &Self::Response, case: &mut Case<'_>) -> Checked {
        check_quota(&Self::errors(answer), answer.throttle_ms, 6, case)
    }
}

fn growth(it: &Growth, at: &Scene<'_>) -> Wish {
    at.authorize(acl::ALTER, acl::TOPIC, &it.name)?;
    let topic = at.topic(&it.name)?;
    let assignments = it
        .assignments
        .as_ref()
        .map(|all| all.iter().map(|it| replicas(&it.ids)).collect())
        .transpose()?;
    let count = legal(it.count, error::INVALID_PARTITIONS)?;
    Ok(Proposed::Plain(Command::CreatePartitions(CreatePartitions {
        topic,
        count,
        assignments,
        seed: 0,
    })))
}

impl Write for CreatePartitionsRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        merged(self.topics.iter().map(|it| (key(&it.name), growth(it, at))), |_| {
            Err(error::INVALID_REQUEST)
        })
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        answer.topics.iter().map(|it| (key(&it.name), it.error)).collect()
    }

    fn only_validates(&self) -> bool {
        self.validate_only
    }

    fn choices(wish: &Proposed, _: &Model, next: Option<&Step>, case: &Case<'_>) -> Vec<Proposed> {
        as_logged(wish, next, case)
    }

    fn code(&self, outcome: Result<&Model, i16>, _: &str) -> i16 {
        by_name(outcome)
    }

    fn check(&self, answer: &Self::Response, case: &mut Case<'_>) -> Checked {
        check_quota(&Self::errors(answer), answer.throttle_ms, 3, case)
    }
}

/// Completes `it` as far as the caller may know the topic. Only a caller who may describe a topic
/// learns its name, or that it does not exist.
fn deletion(it: &mut TopicRef, at: &Scene<'_>) -> Wish {
    let may = |operation, name: &str| {
        at.may(acl::DELETE).or_else(|_| at.authorize(operation, acl::TOPIC, name))
    };
    require(it.name.is_some() == it.id.is_nil(), error::INVALID_REQUEST)?;
    let topic =
        it.name.as_ref().map_or(Ok(it.id), |name| may(acl::DESCRIBE, name).and(at.topic(name)))?;
    let name = at.image.topics.get(&topic).ok_or(error::UNKNOWN_TOPIC_ID)?;
    it.name = may(acl::DESCRIBE, name).or(may(acl::DELETE, name)).ok().map(|()| name.clone());
    may(acl::DELETE, name)?;
    it.id = if at.version < 6 { Uuid::nil() } else { topic };
    Ok(Proposed::Trusted(Command::DeleteTopic(DeleteTopic { topic })))
}

impl Write for DeleteTopicsRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        let named =
            self.names.iter().map(|name| TopicRef { name: Some(name.clone()), id: Uuid::nil() });
        let all: Vec<_> = named.chain(self.topics.clone()).collect();
        let disabled =
            if at.version < 3 { error::INVALID_REQUEST } else { error::TOPIC_DELETION_DISABLED };
        let items = all.iter().cloned().map(|mut it| {
            let is_single = all.iter().filter(|other| **other == it).count() == 1;
            let admitted = require(!at.model.forbids_deletion(), disabled)
                .and(require(is_single, error::INVALID_REQUEST));
            let wish = admitted.and_then(|()| deletion(&mut it, at));
            (format!("{:?} {}", it.name, it.id), wish)
        });
        merged(items, |first| first.and(Err(error::INVALID_REQUEST)))
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        answer.topics.iter().map(|it| (format!("{:?} {}", it.name, it.id), it.error)).collect()
    }

    fn code(&self, outcome: Result<&Model, i16>, key: &str) -> i16 {
        match outcome {
            Err(code) if self.topics.iter().any(|it| key.ends_with(&it.id.to_string())) => code,
            _ => by_name(outcome),
        }
    }

    fn check(&self, answer: &Self::Response, case: &mut Case<'_>) -> Checked {
        check_quota(&Self::errors(answer), answer.throttle_ms, 5, case)
    }
}
