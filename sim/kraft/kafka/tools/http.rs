//! HTTP in Kafka mode. The [oracle](crate::check::oracle) judges the answers.

use std::time::Duration;

use hyper::StatusCode;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;
use yakt_controller::kafka::protocol::resource::{BROKER, TOPIC};
use yakt_sim_engine::check::nanos;
use yakt_sim_engine::record::hosts;
use yakt_sim_engine::record::request::{Answer, NoAnswer, Request};
use yakt_sim_engine::world::env::SimEnv;
use yakt_sim_engine::world::rng::SeededRng;

use super::super::site::{BROKERS, listener};
use super::draw::{Draw, TOPICS};
use super::puppets::PUPPETS;
use super::{Tool, frame};
use crate::safety;

/// The time for which a tool reads a watch.
const WATCH_TIME: Duration = Duration::from_millis(300);

impl Draw {
    fn http_read(&mut self) -> Request {
        let (topic, id) = (self.pick(&TOPICS), self.pick(&PUPPETS));
        Request::get(self.pick(&[
            "/get_partitions",
            "/get_reassignments",
            "/get_brokers",
            "/get_features",
            "/describe_brokers",
            "/describe_kafka",
            "/describe_health",
            "/describe_health",
            "/get_scram_users",
            "/get_history?limit=10",
            "/get_history?action=delete_topic",
            "/get_history?routine=true&consistency=stale",
            "/get_delegation_tokens",
            "/broker_mgmt/0",
            "/describe_configs?resourceType=BROKER",
            &format!("/describe_configs?resourceType=TOPIC&resourceName={topic}"),
            &format!("/describe_topic/{topic}"),
            &format!("/get_broker_by_id/{id}"),
        ]))
    }

    /// `None` if the drawn change has no form in HTTP.
    fn http_configs(&mut self) -> Option<Request> {
        let it = self.edited_resource();
        let resource_type = match (it.kind, it.name.as_str()) {
            (TOPIC, name) if TOPICS.contains(&name) => "TOPIC",
            (BROKER, name) if name != "one" => "BROKER",
            _ => return None,
        };
        let edit = it.configs.first()?;
        let operation =
            ["SET", "DELETE", "APPEND", "SUBTRACT"].get(usize::try_from(edit.operation).ok()?)?;
        let value = if edit.operation == 1 { None } else { Some(edit.value.as_deref()?) };
        Some(safety::edit_config(resource_type, &it.name, &edit.name, operation, value))
    }

    /// A change that Kafka mode accepts, or one that would harm its brokers.
    fn http_write(&mut self) -> Request {
        let (id, name, replicas) =
            (self.pick(&PUPPETS), self.pick(&TOPICS), self.some(&PUPPETS, 1..=3));
        let epoch = self.healthy_heartbeat(id).broker_epoch.max(0);
        let ((_, it), update) = (self.partition(|_| true), self.feature_update());
        let partition = |step: i32, mut fields: Value| {
            (fields["topicUUID"], fields["partitionId"]) =
                (json!(it.topic), json!(it.index.clamp(0, 2) + step));
            fields
        };
        let isr = json!({ "brokerId": id, "brokerEpoch": epoch, "leaderEpoch": 0, "partitionEpoch": 0, "ISR": [id] });
        let level = json!({
            "name": update.name, "featureLevel": update.level.max(0), "allowDowngrade": update.allows_downgrade,
        });
        let (unregister, delete) =
            (format!("/unregister_broker/{id}"), format!("/delete_topic/{name}"));
        let choices = [
            ("/register_broker", json!({ "brokerId": 9, "brokerHost": "h", "brokerPort": 1 })),
            (
                "/update_broker",
                json!({ "brokerId": id, "brokerStatus": self.pick(&["ALIVE", "CLOSED"]) }),
            ),
            ("/broker_heartbeat", json!({ "brokerId": id, "brokerEpoch": epoch })),
            ("/alter_partition", partition(0, isr)),
            ("/create_topic", json!({ "name": name })),
            (
                "/create_topic",
                json!({ "name": self.pick(&[name, "__cluster_metadata"]), "assignments": [replicas] }),
            ),
            ("/create_partition", partition(self.pick(&[1, 2]), json!({ "replicas": replicas }))),
            (
                "/create_partition",
                partition(
                    1,
                    self.pick(&[json!({}), json!({ "replicas": replicas, "leader": "" })]),
                ),
            ),
            ("/reassign_partition", partition(0, json!({ "replicas": replicas }))),
            (
                "/elect_leaders",
                json!({ "electionType": "UNCLEAN", "partitions": [partition(0, json!({}))] }),
            ),
            (
                "/register_producer",
                json!({ "brokerId": id, "producerId": self.image.next_producer_id + self.pick(&[1, 999, 1_000]) }),
            ),
            ("/update_feature", level),
            ("/enable_kafka", json!({})),
            (&unregister, json!({})),
            (&delete, json!({})),
        ];
        let (path, body) = self.pick(&choices);
        Request::post(path, body)
    }

    fn http_request(&mut self) -> Request {
        let request = match self.pick(&["read", "configs", "write"]) {
            "read" => Some(self.http_read()),
            "configs" => self.http_configs(),
            _ => None,
        };
        request.unwrap_or_else(|| self.http_write())
    }

    /// A change to a user who never signs in.
    fn http_user(&mut self) -> Request {
        let (field, value) = self.pick(&[("password", json!("secret")), ("delete", json!(true))]);
        Request::post(
            "/alter_scram_user",
            json!({ "name": "absent", "mechanism": "SCRAM-SHA-256", field: value }),
        )
    }
}

impl Tool {
    /// Gives a write a key. Then repeats an earlier write at any node.
    pub(super) async fn ask_with_key(&mut self, node: NodeId, draw: &mut Draw, seed: u64) {
        let mut request = if draw.one_in(10) { draw.http_user() } else { draw.http_request() };
        if !request.method.is_safe() {
            request = self.sent.keyed(&self.client, request);
        }
        drop(self.client.send(&hosts::http(node), &request).await);
        if let Some(earlier) = self.sent.any(&mut SeededRng::new(!seed)) {
            let node = seed % self.site.cluster.size() + 1;
            drop(self.client.send(&hosts::http(node), &earlier).await);
        }
    }

    pub(super) async fn ask_by_http(&mut self, node: NodeId, draw: &mut Draw) {
        let request = draw.http_request();
        // The client records the exchange, with or without an answer.
        drop(self.client.send(&hosts::http(node), &request).await);
    }

    /// Sets guard rails, tries them in Kafka's protocol, and takes them back.
    pub(super) async fn try_rails(&mut self, node: NodeId, draw: &mut Draw) {
        let (factor, partitions) = draw.pick(&[(2, 0), (3, 0), (0, 1), (0, 2)]);
        let names = [draw.pick(&["open", "open-1*", "kafka*"])];
        let on = json!({ "minReplicationFactor": factor, "maxPartitions": partitions, "protect": names });
        let off = json!({ "minReplicationFactor": 0, "maxPartitions": 0, "unprotect": names });
        let [on, off] = [on, off].map(|body| Request::post(safety::ALTER_RAILS, body));
        drop(self.client.send(&hosts::http(node), &on).await);
        for kind in
            ["CreateTopics", "CreatePartitions", "AlterPartitionReassignments", "DeleteTopics"]
        {
            self.send(&listener(node), &frame(kind, draw), draw).await;
        }
        drop(self.client.send(&hosts::http(node), &off).await);
    }

    pub(super) async fn question(&mut self, node: NodeId, seed: u64) {
        let brokers: Vec<_> = (1..=BROKERS).chain(PUPPETS).collect();
        let request = safety::question(&mut SeededRng::new(seed), &brokers);
        drop(self.client.send(&hosts::http(node), &request).await);
    }

    /// Reads a watch for a while. In HTTP/1.0, its events come without the frames of chunks.
    pub(super) async fn watch(&self, node: NodeId, draw: &mut Draw) {
        let offset = draw.pick(&[0, draw.end, draw.end]);
        let request = Request::get(format!("/watch/{offset}?complete={}", !draw.one_in(4)));
        let (env, addr, exchanges) =
            (self.client.env(), hosts::http(node), self.site.cluster.exchanges());
        let (number, mut bytes) = (exchanges.begin(env.host(), &addr, &request, nanos()), vec![]);
        let reading = async {
            let mut stream = rt::dial(env, &addr).await?;
            stream
                .write_all(
                    format!("GET {} HTTP/1.0\r\nhost: {addr}\r\n\r\n", request.path).as_bytes(),
                )
                .await?;
            stream.read_to_end(&mut bytes).await
        };
        // The events so far count, however the stream ends.
        drop(rt::timeout::<SimEnv, _>(WATCH_TIME, reading).await);
        let text = String::from_utf8_lossy(&bytes);
        let events =
            text.split_once("\r\n\r\n").filter(|(head, _)| head.starts_with("HTTP/1.0 200"));
        yakt_base::probe::sometimes!(
            "a watch shows Kafka mode",
            events.is_some_and(|it| it.1.contains("AclRecord"))
        );
        let answer = events.map(|(_, events)| Answer::new(StatusCode::OK, events.into()));
        exchanges.end(number, None, &answer.ok_or(NoAnswer::Lost), nanos());
    }
}
