//! Kafka's tools. They send every served request in every version, valid or not, directly or in an
//! envelope, and as several users. The [judge](super::check::protocol) checks the answers.
//!
//! An operation names a kind of request and a number. The number and the newest metadata decide the
//! details, so that most requests concern objects that exist.
//!
//! | module | requests |
//! |---|---|
//! | `draw` | the choices that all requests share |
//! | `admin` | topics, partitions, configs and features |
//! | `access` | ACLs, quotas, SCRAM users, delegation tokens, SASL and envelopes |
//! | `puppets` | those of brokers and controllers that have no process |
//! | `drills` | several that try one rule |
//! | `http` | HTTP in Kafka mode |

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use serde::Deserialize;
use serde_json::json;
use yakt_cluster::node::NodeId;
use yakt_controller::kafka::protocol::quorum::{self, DescribeClusterRequest, EnvelopeRequest};
use yakt_controller::kafka::protocol::{APIS, Request, code, controllers, encode_request};

use self::draw::Draw;
pub(super) use self::puppets::PUPPETS;
use yakt_sim_engine::cluster::service::Pinned;
use yakt_sim_engine::load::client::Client;
use yakt_sim_engine::load::operation::{LEADER, Operation};
use yakt_sim_engine::load::{Demand, Session};
use yakt_sim_engine::world::rng::SeededRng;

use super::check::protocol::is_forwardable;
use super::link::Link;
use super::site::{Site, listener};
use crate::exemptions::EARLY_SNAPSHOT;
use crate::retries::Sent;
use crate::stored::Frame;

mod access;
mod admin;
mod draw;
mod drills;
mod http;
mod puppets;

/// The kinds that operators send beside one of each request, and how many of them.
#[rustfmt::skip]
const OF_OPERATORS: &[(&str, u32)] = &[
    ("CreateTopics", 4), ("DeleteTopics", 1), ("CreatePartitions", 1), ("ElectLeaders", 1),
    ("AlterPartitionReassignments", 3), ("IncrementalAlterConfigs", 9), ("AlterConfigs", 1),
    ("DescribeConfigs", 1), ("UpdateFeatures", 2), ("CreateAcls", 5), ("AlterClientQuotas", 1),
    ("AlterUserScramCredentials", 1), ("CreateDelegationToken", 1), ("RenewDelegationToken", 1),
    ("ExpireDelegationToken", 1), ("trespass", 3), ("sign-in", 1), ("http", 3), ("watch", 1),
    ("ApiVersions", 1), ("ControllerRegistration", 1), ("UnregisterController", 1), ("restricted", 2),
    ("rights", 2), ("levels", 1), ("history", 1), ("keyed", 5), ("rails", 1), ("question", 1),
];

/// The kinds of the client that plays the puppets.
#[rustfmt::skip]
const OF_PUPPETS: &[(&str, u32)] = &[
    ("revive", 12), ("restart", 2), ("BrokerHeartbeat", 4), ("AlterPartition", 7),
    ("AssignReplicasToDirs", 3), ("ElectLeaders", 1), ("AlterPartitionReassignments", 2),
    ("BrokerRegistration", 3),
    ("cordon", 1),
];

/// A tool waits longer than a broker, so that it also gets the answers after a node's deadline.
const PATIENCE: Duration = Duration::from_secs(4);

/// The plans of three operators, and of the client that plays the puppets. Each client favours other
/// kinds, so that rare orders of requests occur.
pub(crate) fn draw(rng: &mut SeededRng, demand: &Demand<'_>) -> Vec<Vec<Operation>> {
    let requests = APIS.iter().map(|api| (api.name.trim_end_matches("Request"), 1));
    let of_operators: Vec<_> = requests.chain(OF_OPERATORS.iter().copied()).collect();
    let (count, millis) = (demand.operations_max as u64, demand.duration);
    let mut plan = |kinds: &[(&str, u32)]| {
        let kinds: Vec<_> =
            kinds.iter().map(|(kind, weight)| (*kind, weight << rng.random_range(0..3))).collect();
        let operation = |_| {
            let (kind, _) =
                kinds.choose_weighted(rng, |it| it.1).expect("the weights are positive");
            let node =
                if rng.random_ratio(1, 10) { rng.random_range(1..=demand.nodes) } else { LEADER };
            Operation::new(
                rng.random_range(0..=1_500 * millis / count),
                node,
                &json!({ "tool": [kind, rng.random::<u32>()] }),
            )
        };
        (0..count).map(operation).collect()
    };
    vec![plan(&of_operators), plan(&of_operators), plan(&of_operators), plan(OF_PUPPETS)]
}

/// An operation whose details the run decides.
#[derive(Deserialize)]
struct Drawn {
    /// The kind of request, and the seed of its details.
    tool: (String, u64),
}

/// One client.
pub(crate) struct Tool {
    site: Arc<Site>,
    link: Link,
    /// A connection that has signed in with a password. It stays open, to outlast that password.
    signed: Link,
    client: Client,
    sent: Sent,
    /// The connections of stored requests with TLS.
    stored: BTreeMap<u64, Link>,
}

impl Session for Tool {
    fn play<'a>(&'a mut self, operation: &'a Operation) -> Pinned<'a, ()> {
        let addr = listener(operation.node);
        if operation.request.contains_key("frame") {
            let stored: Frame = operation.request();
            let link = match &stored.tls {
                Some((number, user)) => self
                    .stored
                    .entry(*number)
                    .or_insert_with(|| self.link.encrypted(user.as_deref())),
                None => &mut self.link,
            };
            return Box::pin(async move { drop(link.send(&addr, &stored.bytes()).await) });
        }
        let Drawn { tool: (kind, number) } = operation.request();
        Box::pin(async move { self.act(operation.node, &kind, number).await })
    }
}

impl Tool {
    pub(crate) fn new(client: Client, site: Arc<Site>) -> Self {
        let link = || Link::new(client.env().clone(), Arc::clone(&site)).waiting(PATIENCE);
        Self {
            link: link(),
            signed: link(),
            site,
            client,
            sent: Sent::default(),
            stored: BTreeMap::new(),
        }
    }

    async fn act(&mut self, node: NodeId, kind: &str, number: u64) {
        let (draw, addr) =
            (&mut self.site.judged(|judge| Draw::new(number, judge)), &listener(node));
        if let Some(frames) = draw.drill(kind) {
            for frame in frames {
                self.link.send(addr, &frame).await;
            }
            return;
        }
        match kind {
            "revive" => {
                for id in PUPPETS {
                    self.revive(addr, id, draw).await;
                }
            }
            "restart" => drop(self.restart(addr, draw).await),
            "sign-in" => self.sign_in(addr, draw).await,
            "history" => self.read_history(node, draw).await,
            // Before Kafka mode, a request could succeed and keep the mode from starting.
            "http" | "keyed" | "watch" | "rails" | "question" if draw.image.voters.is_empty() => {}
            "http" => self.ask_by_http(node, draw).await,
            "keyed" => self.ask_with_key(node, draw, number).await,
            "rails" => self.try_rails(node, draw).await,
            "question" => self.question(node, number).await,
            "watch" => self.watch(node, draw).await,
            "ApiVersions" if draw.one_in(5) => {
                let newer = quorum::ApiVersionsRequest::API.versions.end() + 1;
                self.send(
                    addr,
                    &encode_request(&quorum::ApiVersionsRequest::default(), newer, 0),
                    draw,
                )
                .await;
            }
            "FetchSnapshot" => {
                let offered = self.link.call(addr, &draw.first_fetch()).await;
                let request = draw.fetch_snapshot(offered);
                self.send(addr, &draw.frame(&request), draw).await;
            }
            _ => self.send(addr, &frame(kind, draw), draw).await,
        }
    }

    /// Sends `frame` as one of the users, directly or in an envelope.
    async fn send(&mut self, addr: &str, frame: &[u8], draw: &mut Draw) {
        let key = i16::from_be_bytes([frame[0], frame[1]]);
        let is_forwarded = if is_forwardable(key) { !draw.one_in(3) } else { draw.one_in(12) };
        let frame =
            if is_forwarded { encode_request(&draw.envelope(frame), 0, 1) } else { frame.to_vec() };
        if !self.site.security.has_tls || !draw.one_in(if is_forwarded { 16 } else { 4 }) {
            self.link.send(addr, &frame).await;
        } else if self.signed.is_signed_in(addr) && draw.one_in(2) {
            self.signed.send(addr, &frame).await;
        } else {
            let user = (!draw.slips()).then(|| draw.user());
            self.link.encrypted(user).send(addr, &frame).await;
        }
    }

    async fn sign_in(&mut self, addr: &str, draw: &mut Draw) {
        if !self.site.security.has_tls {
            return;
        }
        self.signed = self.link.encrypted(draw.slips().then(|| draw.user()));
        for kind in ["SaslHandshake", "SaslAuthenticate", "DescribeAcls"] {
            let kind =
                if draw.slips() { draw.pick(&["SaslHandshake", "DescribeCluster"]) } else { kind };
            self.signed.send(addr, &frame(kind, draw)).await;
        }
    }

    /// A new observer asks for the oldest records. A member that is down may have them, so the first
    /// answer must not be a snapshot.
    async fn read_history(&mut self, node: NodeId, draw: &mut Draw) {
        let cluster = &self.site.cluster;
        let absent = || {
            let (lives, members) = (cluster.lives(), cluster.node(node)?.status().nodes);
            Some((members.iter().map(|it| it.id).find(|id| !lives.contains_key(id))?, lives))
        };
        let (before, request) = (absent(), draw.oldest_fetch());
        let answer = self.link.call(&listener(node), &request).await;
        let told = answer.and_then(|mut it| it.topics.pop()?.partitions.pop());
        let is_hasty = told.is_some_and(|it| it.snapshot.end_offset >= 0)
            && before.is_some()
            && before == absent();
        let what = || "a broker gets a snapshot without a wait for an absent member".to_owned();
        let has_inherited = self.site.judged(|judge| judge.model().has_inherited());
        let is_right = !is_hasty || EARLY_SNAPSHOT.excuses(has_inherited);
        self.site.judged(|judge| judge.demand(is_right, what));
    }

    /// Makes a puppet active, and registers it if that is needed.
    async fn revive(&mut self, addr: &str, id: i32, draw: &mut Draw) -> Option<()> {
        let mut beat = draw.healthy_heartbeat(id);
        beat.want_shut_down =
            draw.image.brokers.get(&id).is_some_and(|it| it.in_controlled_shutdown);
        let answer = self.link.call(addr, &beat).await?;
        if answer.error == code::STALE_BROKER_EPOCH || answer.should_shut_down {
            let broker_epoch = self.link.call(addr, &draw.new_incarnation(id)).await?.broker_epoch;
            (beat.broker_epoch, beat.want_shut_down) = (broker_epoch, false);
            self.link.call(addr, &beat).await?;
        }
        // Heartbeats without fetches make the leader raise its epoch.
        if id != PUPPETS[0] || draw.one_in(2) {
            self.link.call(addr, &draw.last_fetch(id)).await?;
        }
        Some(())
    }

    /// Stops some puppets one after the other, and registers some of them again.
    async fn restart(&mut self, addr: &str, draw: &mut Draw) -> Option<()> {
        for id in draw.some(&PUPPETS, 1..=3) {
            let mut beat = draw.healthy_heartbeat(id);
            (beat.want_fence, beat.want_shut_down) = (true, true);
            self.link.call(addr, &beat).await?;
        }
        for id in draw.some(&PUPPETS, 0..=2) {
            self.revive(addr, id, draw).await?;
        }
        Some(())
    }
}

/// The frame of a request of this kind.
///
/// # Panics
///
/// If the nodes serve a request that no tool can send.
fn frame(kind: &str, draw: &mut Draw) -> Vec<u8> {
    fn is<R: Request>(kind: &str, draw: &mut Draw, make: fn(&mut Draw) -> R) -> Option<Vec<u8>> {
        let request = (R::API.name.strip_suffix("Request") == Some(kind)).then(|| make(draw))?;
        Some(draw.frame(&request))
    }
    macro_rules! first_of {
        ($($make:expr,)*) => { None$(.or_else(|| is(kind, draw, $make)))* };
    }
    let frame = first_of! {
        Draw::create_topics, Draw::create_partitions, Draw::delete_topics, Draw::elect_leaders,
        Draw::move_partitions, Draw::list_moves, Draw::edit_configs, Draw::replace_configs,
        Draw::describe_configs, Draw::update_features,
        Draw::create_acls, Draw::delete_acls, Draw::acl_filter, Draw::alter_quotas, Draw::alter_users,
        Draw::create_token, Draw::renew_token, Draw::expire_token, Draw::handshake, Draw::authenticate,
        Draw::registration, Draw::heartbeat, Draw::unregister_broker, Draw::alter_partition,
        Draw::assign_directories, Draw::allocate_producer_ids, Draw::fetch, Draw::describe_quorum,
        Draw::register_controller, Draw::unregister_controller, damaged_envelope,
        |it| DescribeClusterRequest { endpoint_type: it.pick(&[2, 2, 2, 1, 3]), ..Default::default() },
        |_| quorum::ApiVersionsRequest::default(),
        |_| controllers::AddRaftVoterRequest::default(),
        |_| controllers::RemoveRaftVoterRequest::default(),
    };
    frame.unwrap_or_else(|| panic!("no tool sends {kind}"))
}

fn damaged_envelope(draw: &mut Draw) -> EnvelopeRequest {
    let content = frame(draw.pick(&["CreateAcls", "DeleteTopics"]), draw);
    let mut envelope = draw.envelope(&content);
    match draw.pick(&["principal", "builder", "address", "header", "body"]) {
        "principal" => envelope.principal = None,
        "builder" => envelope.principal = Some("\0\x01\x05User\x05root\0\0".into()),
        "address" => envelope.client_address.truncate(3),
        "header" => envelope.request.truncate(5),
        _ => envelope.request.truncate(content.len() - 1),
    }
    envelope
}
