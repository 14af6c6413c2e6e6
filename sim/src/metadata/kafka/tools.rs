//! Operators, who send Kafka's admin requests in envelopes.

use std::sync::Arc;

use rand::RngExt;
use serde::{Deserialize, Serialize};
use serde_json::json;
use yakt::kraft::kafka::protocol::admin::{
    AlterPartitionReassignmentsRequest, ConfigEdit, CreatePartitionsRequest, CreateTopicsRequest,
    DeleteTopicsRequest, EditedResource, ElectLeadersRequest, FeatureUpdate, Growth,
    IncrementalAlterConfigsRequest, Move, MovedTopic, NamedValue, NewTopic, TopicRef,
    UnregisterBrokerRequest, UpdateFeaturesRequest,
};
use yakt::kraft::kafka::protocol::quorum::EnvelopeRequest;
use yakt::kraft::kafka::protocol::wire::Field;
use yakt::kraft::kafka::protocol::{Request, code, decode_response, encode_request, resource};
use yakt::raft::NodeId;

use super::link::{Link, listener};
use super::security::{self, GUEST, OPERATOR};
use super::site::{BROKERS, Site};
use crate::cluster::service::Pinned;
use crate::load::client::Client;
use crate::load::operation::{LEADER, Operation};
use crate::load::{Demand, Session};
use crate::record::hosts;
use crate::record::request::Request as HttpRequest;
use crate::world::rng::SeededRng;

/// The number of topics that an operator keeps at the same time.
const TOPICS: u32 = 3;

/// An operation. Numbers stand for names: topic 7 is `kafka-7`. No name is created twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Action {
    Create {
        topic: u32,
        replicas: i16,
    },
    Delete {
        topic: u32,
    },
    Grow {
        topic: u32,
        count: i32,
    },
    /// Moves partition 0 to two brokers from `first` on, or cancels its move.
    Move {
        topic: u32,
        first: Option<i32>,
    },
    Elect {
        is_unclean: bool,
    },
    /// Sets or resets a config of a topic, a broker, a group or a subscription.
    Configure {
        topic: u32,
        number: u32,
    },
    SetFeature {
        level: i16,
    },
    Unregister {
        broker: i32,
    },
    /// Changes an ACL, a quota or a SCRAM user.
    Secure {
        number: u32,
    },
    /// The guest tries to delete a topic, and to give itself an ACL.
    Trespass {
        topic: u32,
    },
    /// An HTTP request: one that would harm the brokers, or one that turns Kafka mode on again.
    Http {
        number: u32,
    },
}

/// The plans of two operators.
pub(super) fn draw(rng: &mut SeededRng, demand: &Demand<'_>) -> Vec<Vec<Operation>> {
    let count = demand.operations_max as u64;
    let mut operator = |first: u32| {
        let mut newest = first;
        let plan = (0..count).map(|_| {
            let action = draw_request(rng, &mut newest);
            let node =
                if rng.random_ratio(1, 6) { rng.random_range(1..=demand.nodes) } else { LEADER };
            Operation::new(rng.random_range(0..=2_000 * demand.duration / count), node, &action)
        });
        plan.collect()
    };
    vec![operator(1_000), operator(100_000)]
}

/// `newest` is the number of the operator's last topic.
fn draw_request(rng: &mut SeededRng, newest: &mut u32) -> Action {
    let (topic, broker) = (*newest - rng.random_range(0..TOPICS), rng.random_range(1..=BROKERS));
    match rng.random_range(0..52) {
        0..6 => {
            *newest += 1;
            Action::Create { topic: *newest, replicas: rng.random_range(1..=3) }
        }
        6..14 => Action::Delete { topic: topic - 2 },
        14..16 => Action::Grow { topic, count: rng.random_range(2..5) },
        16..24 => Action::Move { topic, first: rng.random_ratio(3, 4).then_some(broker) },
        24..28 => Action::Elect { is_unclean: rng.random() },
        28..37 => Action::Configure { topic, number: rng.random_range(0..1_000) },
        37..39 => Action::SetFeature { level: rng.random_range(0..2) },
        39..42 => Action::Http { number: rng.random_range(0..1_000) },
        42..49 => Action::Secure { number: rng.random_range(0..1_000) },
        49..51 => Action::Trespass { topic },
        _ => Action::Unregister { broker },
    }
}

fn name(topic: u32) -> String {
    format!("kafka-{topic}")
}

fn config_edit(topic: u32, number: u32) -> IncrementalAlterConfigsRequest {
    let (kind, name, config) = match number % 5 {
        0 => (resource::TOPIC, name(topic), "retention.ms"),
        1 => (resource::BROKER, String::new(), "listener.name.main.max.connections"),
        2 => (resource::GROUP, "readers".to_owned(), "consumer.session.timeout.ms"),
        3 => (resource::BROKER, "1".to_owned(), "listener.name.main.ssl.key.password"),
        _ => (resource::CLIENT_METRICS, "all".to_owned(), "interval.ms"),
    };
    let value = (!number.is_multiple_of(3)).then(|| (50_000 + number).to_string());
    let configs =
        vec![ConfigEdit { name: config.to_owned(), operation: value.is_none().into(), value }];
    IncrementalAlterConfigsRequest {
        resources: vec![EditedResource { kind, name, configs }],
        validate_only: false,
    }
}

/// One operator.
pub(super) struct Tool {
    site: Arc<Site>,
    link: Link,
    client: Client,
}

impl Session for Tool {
    fn play<'a>(&'a mut self, operation: &'a Operation) -> Pinned<'a, ()> {
        Box::pin(async move {
            // The judge has seen every answer that matters.
            let _unanswered = self.act(operation.node, operation.request()).await;
        })
    }
}

impl Tool {
    pub(super) fn new(client: Client, site: Arc<Site>) -> Self {
        Self { link: Link::new(client.env().clone(), Arc::clone(&site)), site, client }
    }

    async fn forward<R: Request>(
        &mut self,
        addr: &str,
        request: R,
    ) -> Result<R::Response, Option<i16>> {
        self.forward_for(OPERATOR, addr, request).await
    }

    /// Sends the `request` of `user` as a broker forwards it. The error is the envelope's, or `None` if the outcome
    /// is unknown.
    async fn forward_for<R: Request>(
        &mut self,
        user: &str,
        addr: &str,
        request: R,
    ) -> Result<R::Response, Option<i16>> {
        let version = *R::API.versions.end();
        let envelope = EnvelopeRequest {
            request: encode_request(&request, version, 9).into(),
            principal: Some(security::principal(user)),
            client_address: vec![10, 0, 0, 9].into(),
        };
        let answer = self.link.call(addr, &envelope).await.ok_or(None)?;
        let response =
            answer.response.filter(|_| answer.error == code::NONE).ok_or(answer.error)?;
        let (_, response) = decode_response::<R>(&response, version).expect("a well-formed answer");
        // A broker passes the content to its client, and would not look up the leader.
        self.site.judged(|judge| {
            let what = || format!("an envelope hides NOT_CONTROLLER of {}", R::API.name);
            judge.demand(!response.has_error(code::NOT_CONTROLLER), what);
        });
        Ok(response)
    }

    async fn act(&mut self, node: NodeId, action: Action) -> Result<(), Option<i16>> {
        let addr = &listener(node);
        match action {
            Action::Http { number } => self.ask_by_http(node, number).await,
            Action::Create { topic, replicas } => self.create(addr, name(topic), replicas).await,
            Action::Delete { topic } => {
                let topics = vec![TopicRef { name: Some(name(topic)), ..Default::default() }];
                let answer = self
                    .forward(addr, DeleteTopicsRequest { topics, ..Default::default() })
                    .await?;
                if answer.topics[0].error == code::NONE {
                    self.site.judged(|judge| judge.deleted(&name(topic)));
                }
            }
            Action::Grow { topic, count } => {
                let topics = vec![Growth { name: name(topic), count, assignments: None }];
                self.forward(addr, CreatePartitionsRequest { topics, ..Default::default() })
                    .await?;
            }
            Action::Move { topic, first } => {
                let replicas = first.map(|first| vec![first, first % BROKERS + 1]);
                let topics = vec![MovedTopic {
                    name: name(topic),
                    partitions: vec![Move { index: 0, replicas }],
                }];
                self.forward(
                    addr,
                    AlterPartitionReassignmentsRequest { topics, ..Default::default() },
                )
                .await?;
            }
            Action::Elect { is_unclean } => {
                let election_type = is_unclean.into();
                self.forward(addr, ElectLeadersRequest { election_type, ..Default::default() })
                    .await?;
            }
            Action::Configure { topic, number } => {
                drop(self.forward(addr, config_edit(topic, number)).await?);
            }
            Action::SetFeature { level } => {
                let name = "share.version".to_owned();
                let upgrade_type = if level == 0 { 2 } else { 1 };
                let updates =
                    vec![FeatureUpdate { name, level, upgrade_type, ..Default::default() }];
                self.forward(addr, UpdateFeaturesRequest { updates, ..Default::default() }).await?;
            }
            Action::Unregister { broker } => {
                drop(self.forward(addr, UnregisterBrokerRequest { broker_id: broker }).await?);
            }
            Action::Secure { number } => match number % 4 {
                0 => drop(self.forward(addr, security::create_acl(number)).await?),
                1 => drop(self.forward(addr, security::delete_acls(number)).await?),
                2 => drop(self.forward(addr, security::alter_quota(number)).await?),
                _ => drop(self.forward(addr, security::alter_user(number)).await?),
            },
            Action::Trespass { topic } => {
                let topics = vec![TopicRef { name: Some(name(topic)), ..Default::default() }];
                let deleted = self
                    .forward_for(GUEST, addr, DeleteTopicsRequest { topics, ..Default::default() })
                    .await?;
                let granted = self.forward_for(GUEST, addr, security::create_acl(topic)).await?;
                let errors = [deleted.topics[0].error, granted.results[0].error];
                let is_right = errors
                    == [code::TOPIC_AUTHORIZATION_FAILED, code::CLUSTER_AUTHORIZATION_FAILED];
                self.site.judged(|judge| {
                    judge.demand(is_right, || format!("a guest gets the errors {errors:?}"));
                });
            }
        }
        Ok(())
    }

    async fn create(&mut self, addr: &str, name: String, replication_factor: i16) {
        let configs =
            vec![NamedValue { name: "segment.ms".to_owned(), value: Some("1000".to_owned()) }];
        let topic = NewTopic {
            name: name.clone(),
            partitions: 2,
            replication_factor,
            configs,
            ..Default::default()
        };
        let answer = self
            .forward(addr, CreateTopicsRequest { topics: vec![topic], ..Default::default() })
            .await;
        let id = match answer.map(|answer| (answer.topics[0].error, answer.topics[0].id)) {
            Ok((code::NONE, id)) => Some(id),
            Ok((code::REQUEST_TIMED_OUT, _)) | Err(None) => return,
            Ok(_) | Err(Some(_)) => None,
        };
        self.site.judged(|judge| judge.created(name, id));
    }

    async fn ask_by_http(&mut self, node: NodeId, number: u32) {
        let active = self.site.judged(|judge| {
            let broker = &judge.latest()?.1.brokers().next()?.fields;
            Some((broker.broker_id, broker.broker_epoch))
        });
        // Before Kafka mode, these requests would succeed and keep the mode from starting.
        let Some((id, epoch)) = active else { return };
        let (path, body) = match number % 5 {
            0 => ("/register_broker", json!({ "brokerId": 9, "brokerHost": "h", "brokerPort": 1 })),
            1 => ("/update_broker", json!({ "brokerId": id, "brokerStatus": "ALIVE" })),
            2 => ("/broker_heartbeat", json!({ "brokerId": id, "brokerEpoch": epoch })),
            3 => ("/create_topic", json!({ "name": "empty" })),
            _ => ("/enable_kafka", json!({})),
        };
        let Ok(answer) = self.client.send(&hosts::http(node), &HttpRequest::post(path, body)).await
        else {
            return;
        };
        let expected = if path == "/enable_kafka" { 200 } else { 409 };
        let is_right = answer.status == expected || answer.status.is_server_error();
        self.site.judged(|judge| judge.demand(is_right, || format!("{path} gets {answer:?}")));
    }
}
