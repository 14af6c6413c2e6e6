//! Every role calls every documented route, and a plain model of `docs/security.md` judges the answer.
//!
//! The routes come from the API's description, but their roles do not. Changes are only validated.

use std::io;
use std::time::Duration;

use rand::RngExt;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use yakt_base::access::AccessRole;
use yakt_cluster::env::rt;
use yakt_cluster::transport::Transport;
use yakt_sim_engine::check::spin::LINES_MAX;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::hosts::http;
use yakt_sim_engine::world::env::SimEnv;
use yakt_sim_engine::world::rng::SeededRng;

use super::visits::{Pass, Visitor};

/// The id in the role `broker`.
const OWN: u32 = 7;

/// Pause before each call. Every refusal has its line in the audit log, and the API has more
/// operations than a node may log in a second.
const PACE: Duration = Duration::from_millis(4_000 / LINES_MAX);

/// Longest wait for the head of an answer.
const PATIENCE: Duration = Duration::from_secs(20);

#[derive(Debug)]
struct Call {
    method: String,
    /// The path as the description has it, such as `/watch/{offset}`.
    route: String,
    /// The broker that the call is about.
    broker: u32,
    /// Whether a change of configs concerns a topic.
    is_of_topic: bool,
}

impl Call {
    /// The status with which the nodes must refuse `role`, if any.
    fn refusal(&self, role: Option<AccessRole>) -> Option<u16> {
        let name = self.route.split("/{").next().unwrap_or_default();
        let writes = role == Some(AccessRole::Write);
        let is_own = role == Some(AccessRole::Broker(self.broker));
        let is_allowed = match name {
            "/" | "/console" | "/healthz" | "/readyz" => true,
            _ if role.is_none() => return Some(401),
            _ if role == Some(AccessRole::Admin) => true,
            "/cluster/backup"
            | "/cluster/report"
            | "/cluster/report/data"
            | "/cluster/tokens"
            | "/get_scram_users"
            | "/get_delegation_tokens" => false,
            _ if self.method == "GET" => true,
            "/create_topic"
            | "/create_partition"
            | "/create_partitions"
            | "/delete_topic"
            | "/elect_leaders"
            | "/start_job"
            | "/alter_job"
            | "/cordon_brokers"
            | "/alter_healing"
            | "/repair_partitions"
            | "/elect_unclean_leaders"
            | "/reassign_partition" => writes,
            "/alter_configs" => writes && self.is_of_topic,
            "/register_producer" => writes || is_own,
            "/register_broker"
            | "/update_broker"
            | "/unregister_broker"
            | "/broker_heartbeat"
            | "/alter_partition"
            | "/allocate_producer_ids" => is_own,
            _ => false,
        };
        (!is_allowed).then_some(403)
    }

    fn is_right(&self, role: Option<AccessRole>, status: u16) -> bool {
        self.refusal(role) == matches!(status, 401 | 403).then_some(status)
    }

    /// The body is complete only where the role depends on it.
    fn body(&self) -> Value {
        let id = self.broker;
        match self.route.as_str() {
            "/register_broker" => json!({ "brokerId": id, "brokerHost": "h", "brokerPort": 1 }),
            "/update_broker" => json!({ "brokerId": id, "brokerPort": 1 }),
            "/register_producer" => json!({ "brokerId": id }),
            "/broker_heartbeat" | "/allocate_producer_ids" => {
                json!({ "brokerId": id, "brokerEpoch": 0 })
            }
            "/alter_partition" => json!({
                "brokerId": id, "brokerEpoch": 0, "topicUUID": uuid::Uuid::max(), "partitionId": 0,
                "leaderEpoch": 0, "partitionEpoch": 0, "ISR": [id],
            }),
            "/alter_configs" => json!({
                "resourceType": if self.is_of_topic { "TOPIC" } else { "BROKER" },
                "resourceName": id.to_string(),
                "configs": [{ "name": "compression.type", "operation": "DELETE" }],
            }),
            _ => json!({}),
        }
    }

    async fn status(&self, env: &SimEnv, transport: &Transport, addr: &str) -> io::Result<u16> {
        let path = match self.route.split_once('{') {
            Some((start, rest)) => {
                let end = rest.split_once('}').map_or("", |(_, end)| end);
                format!("{start}{}{end}", self.broker)
            }
            None => self.route.clone(),
        };
        let (query, body) = match self.method.as_str() {
            "GET" => ("", String::new()),
            _ => ("?validateOnly=true", self.body().to_string()),
        };
        let (method, length) = (&self.method, body.len());
        let request = format!(
            "{method} {path}{query} HTTP/1.1\r\nhost: {addr}\r\ncontent-type: application/json\r\n\
             content-length: {length}\r\n\r\n{body}"
        );
        let (mut stream, mut line) = (transport.dial(env, addr).await?, String::new());
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        BufReader::new(stream).read_line(&mut line).await?;
        line.split(' ').nth(1).unwrap_or_default().parse().map_err(io::Error::other)
    }
}

/// One call for each operation of the API.
fn draw(rng: &mut SeededRng) -> Vec<Call> {
    let description: Value =
        serde_json::from_str(yakt_controller::http::openapi()).expect("it is JSON");
    let mut calls = Vec::new();
    for (route, operations) in description["paths"].as_object().into_iter().flatten() {
        for (method, _) in operations.as_object().into_iter().flatten() {
            let (method, route) = (method.to_uppercase(), route.clone());
            let (broker, is_of_topic) = (OWN + rng.random_range(0..2), rng.random());
            calls.push(Call { method, route, broker, is_of_topic });
        }
    }
    calls
}

impl Visitor {
    /// Calls every operation with one random role, which the authority `issuer` certifies.
    pub(super) async fn try_role(
        &self,
        rng: &mut SeededRng,
        issuer: usize,
    ) -> Result<(), Violation> {
        let roles =
            [AccessRole::Read, AccessRole::Write, AccessRole::Broker(OWN), AccessRole::Admin];
        let role = roles.get(rng.random_range(0..=roles.len())).copied();
        let pass = role.map(|role| Pass::Certificate(self.keys.client(issuer, role, true)));
        let (_, tls) = self.credentials(pass.unwrap_or(Pass::Nothing));
        let (calls, addr) = (draw(rng), http(rng.random_range(1..=self.cluster.size())));
        let visit = self.cluster.world().start("visitor", move |env| async move {
            let transport = Transport::of_client(&env, tls);
            for call in calls {
                rt::sleep::<SimEnv>(PACE).await;
                let status =
                    rt::timeout::<SimEnv, _>(PATIENCE, call.status(&env, &transport, &addr)).await;
                if !matches!(status, Some(Ok(status)) if call.is_right(role, status)) {
                    let what = format!("security: the role {role:?} gets {status:?} for {call:?}");
                    return Err(Violation::safety(what));
                }
            }
            Ok(())
        });
        visit.await.map_err(|_| Violation::liveness("security: the visitor did not end"))?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_role_with_too_many_or_too_few_rights_is_caught() {
        let (method, route) = ("POST".to_owned(), "/unregister_broker/{broker_id}".to_owned());
        let call = Call { method, route, broker: OWN, is_of_topic: false };
        let (own, other) = (Some(AccessRole::Broker(OWN)), Some(AccessRole::Broker(OWN + 1)));
        assert!(call.is_right(own, 404) && call.is_right(other, 403) && call.is_right(None, 401));
        assert!(
            !call.is_right(own, 403) && !call.is_right(other, 404) && !call.is_right(None, 200)
        );
    }
}
