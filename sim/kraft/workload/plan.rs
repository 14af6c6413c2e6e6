//! The operations of clients, generated from the seed before a run begins.

use rand::{Rng, RngExt};
use serde::{Deserialize, Serialize};
use yakt_cluster::node::NodeId;
use yakt_sim_engine::load::operation::{self, LEADER};
use yakt_sim_engine::world::rng::SeededRng;

/// One step of a client. A schedule contains it as an [`operation::Operation`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// Pause of the client before the operation, in microseconds.
    pub pause: u64,
    /// The earliest time of the operation, in microseconds since the clients began.
    pub not_before: u64,
    /// The node that the client asks first, or [`LEADER`].
    pub node: NodeId,
    /// Whether a write has an `Idempotency-Key`, and is repeated until it is answered.
    pub keyed: bool,
    /// Whether a keyed write is sent only once, even if its outcome is unknown.
    pub once: bool,
    /// Whether a read may be stale.
    pub stale: bool,
    /// The request.
    pub action: Action,
}

/// The part of an [`Operation`] that is specific to the metadata service.
#[derive(Serialize, Deserialize)]
struct Asked<W> {
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    keyed: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    once: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    stale: bool,
    what: W,
}

impl From<&Operation> for operation::Operation {
    fn from(operation: &Operation) -> Self {
        let Operation { pause, not_before, node, keyed, once, stale, ref action } = *operation;
        Self { not_before, ..Self::new(pause, node, &Asked { keyed, once, stale, what: action }) }
    }
}

impl From<&operation::Operation> for Operation {
    fn from(operation: &operation::Operation) -> Self {
        let operation::Operation { pause, not_before, node, .. } = *operation;
        let Asked { keyed, once, stale, what: action } = operation.request();
        Self { pause, not_before, node, keyed, once, stale, action }
    }
}

/// The request of a client. Numbers stand for names: topic 7 is `t7`, and broker 3 has id 3.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// `create_topic`
    CreateTopic(u32),
    /// `get_topic_by_name`
    ReadTopic(u32),
    /// `create_partition` of a topic whose UUID the client knows
    CreatePartition {
        /// The topic.
        topic: u32,
        /// The partition's number.
        number: u32,
        /// The brokers that hold it.
        replicas: Vec<u32>,
    },
    /// `register_broker`
    RegisterBroker {
        /// Its id.
        broker: u32,
        /// Its port.
        port: u16,
    },
    /// `update_broker`
    UpdateBroker {
        /// Its id.
        broker: u32,
        /// A new port.
        port: Option<u16>,
        /// The new status, if it changes: fenced if `true`, alive if `false`.
        fenced: Option<bool>,
        /// Whether the broker must still have the last epoch that the client received.
        guarded: bool,
    },
    /// `unregister_broker`
    CloseBroker(u32),
    /// `get_broker_by_id`
    ReadBroker(u32),
    /// `get_active_brokers`
    ActiveBrokers,
    /// `register_producer`
    RegisterProducer(u32),
    /// `broker_mgmt` or `client_mgmt` from the last offset
    Poll {
        /// Whether the request is `broker_mgmt`. Otherwise it is `client_mgmt`.
        brokers: bool,
        /// Whether the request asks for a diff.
        diff: bool,
    },
    /// Repeats an earlier keyed write. 0 is the last keyed write, 1 the one before it, and so on.
    Repeat(u32),
    /// A request that must be refused. The number selects it.
    Bad(u8),
    /// A different request with the key of an earlier keyed write, which is numbered as in
    /// `Repeat`. The cluster must refuse the request.
    Reuse(u32),
    /// A request for the status of a node.
    Look(Look),
    /// `create_partition` with fields that `CreatePartition` omits.
    Place(Box<Placement>),
    /// `register_broker` with fields that `RegisterBroker` omits.
    Enlist {
        /// Its id.
        broker: u32,
        /// Its port.
        port: u16,
        /// The number of its host.
        host: u8,
        /// The number of its rack, if the request names a rack.
        rack: Option<u8>,
        /// The index of its security protocol in [`PROTOCOLS`], if the request names a protocol.
        protocol: Option<u8>,
    },
    /// `update_broker` with fields that `UpdateBroker` omits.
    Alter {
        /// Its id.
        broker: u32,
        /// The number of its new host.
        host: Option<u8>,
        /// The index of its new security protocol in [`PROTOCOLS`].
        protocol: Option<u8>,
        /// The index of its new status in [`STATUSES`].
        status: Option<u8>,
        /// Whether the broker must still have the last epoch that the client received.
        guarded: bool,
    },
    /// `register_producer` with an id of the client's choice.
    ProduceAs {
        /// The broker.
        broker: u32,
        /// The producer's id.
        producer: u32,
    },
    /// The key and the body of an earlier keyed write, sent to another path. The write is numbered
    /// as in `Repeat`. The cluster must refuse the request.
    Misroute(u32),
    /// A new request that reuses one of this client's expired idempotency keys. The cluster must
    /// treat the request as a new change.
    Revive,
    /// `create_topic` for many topics with the longest names, so that few requests make a state of
    /// one megabyte. Up to 24 requests are in progress at the same time.
    Bulk {
        /// The number of the first topic.
        first: u32,
        /// The number of topics.
        count: u16,
    },
    /// The request in a less common form that the contract allows. If the request has no such form,
    /// it is sent unchanged.
    Otherwise(Form, Box<Action>),
}

/// The broker statuses in the HTTP contract, for [`Action::Alter`]. No broker can get the status
/// `INIT`.
pub(crate) const STATUSES: [&str; 5] = ["INIT", "FENCED", "UNFENCED", "ALIVE", "CLOSED"];

/// Security protocols, for [`Action::Enlist`] and [`Action::Alter`]. The contract allows any legal
/// name.
pub(crate) const PROTOCOLS: [&str; 3] = ["PLAINTEXT", "SASL_SSL", "TCP"];

/// A partition with all fields that a request may set. Brokers are numbers, as in [`Action`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The topic.
    pub topic: u32,
    /// The partition's number.
    pub number: u32,
    /// The brokers that hold it.
    pub replicas: Vec<u32>,
    /// The replicas that are in sync, if the client names them.
    pub isr: Option<Vec<u32>>,
    /// The replicas that a reassignment removes, if the client names them.
    pub removing: Option<Vec<u32>>,
    /// The replicas that a reassignment adds, if the client names them.
    pub adding: Option<Vec<u32>>,
    /// The leader, if the client names one. 0 stands for no leader.
    pub leader: Option<u32>,
}

/// A request for the status of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Look {
    /// `cluster`
    Cluster,
    /// `healthz`
    Healthy,
    /// `readyz`
    Ready,
    /// `metrics`
    Metrics,
    /// `openapi.json`
    Openapi,
}

/// An alternative way to express a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Form {
    /// PUT `update_broker`, DELETE `unregister_broker`.
    Method,
    /// A broker is named by the last internal UUID that the client received for it.
    Uuid,
    /// The body is wrapped like a record: `{"type": …, "name": …, "fields": …}`.
    Envelope,
    /// `update_broker` with `internalUUID` in place of `brokerId`.
    InternalUuid,
    /// The port is a string.
    Text,
    /// Omitted fields are sent as `null`.
    Nulls,
    /// The body has fields that only the server sets, as in a record that was read.
    Whole,
    /// The query string sets its parameters explicitly to their defaults.
    Defaults,
    /// With `Accept-Encoding: gzip`.
    Gzip,
    /// With `Accept-Encoding: zstd`.
    Zstd,
    /// A poll from an offset that is an hour ahead, as if another cluster had issued it.
    Foreign,
}

/// The parameters from which the operations of all clients of a run are generated.
#[derive(Clone, Debug)]
pub struct Shape {
    /// The number of clients.
    pub clients: usize,
    /// How long they work, in microseconds.
    pub duration: u64,
    /// Mean pause between two operations, in microseconds.
    pub pause: u64,
    /// Largest number of operations of one client. If they do not fill the run, the client pauses
    /// between bursts.
    pub operations_max: usize,
    /// The number of nodes that clients ask.
    pub nodes: NodeId,
    /// The start times of bursts in which all clients send requests, in microseconds. Clients are
    /// idle between bursts. If the list is empty, clients work all the time.
    pub rushes: Vec<u64>,
    /// The number of brokers. With fewer brokers, more operations affect the same one.
    pub brokers: u32,
    /// Relative frequencies of: topics, partitions, registrations and closings of brokers, updates
    /// of brokers, producers, reads, polls, repeated writes, bad requests.
    pub weights: [u32; 9],
    /// The percentage of writes with a key.
    pub keyed: u32,
    /// The percentage of reads that may be stale.
    pub stale: u32,
}

/// Chooses a number below `bound`. Small numbers are far more likely.
fn skewed(rng: &mut SeededRng, bound: u32) -> u32 {
    let (a, b) = (rng.random_range(0..bound.max(1)), rng.random_range(0..bound.max(1)));
    a.min(b).min(rng.random_range(0..bound.max(1)))
}

/// Distance between the numbers of the first topics of two clients.
const TOPICS_PER_CLIENT: u32 = 100_000;

impl Shape {
    /// A steady mix of all operations, for `clients` clients.
    #[must_use]
    pub fn steady(clients: usize, duration: u64, nodes: NodeId) -> Self {
        Self {
            clients,
            duration,
            pause: 30_000,
            operations_max: usize::MAX,
            nodes,
            rushes: Vec::new(),
            brokers: 8,
            weights: [8, 2, 2, 3, 2, 6, 3, 1, 1],
            keyed: 50,
            stale: 10,
        }
    }

    /// Generates the usual mix of operations for client number `client`.
    pub(super) fn draw_client(&self, client: usize, rng: &mut SeededRng) -> Vec<Operation> {
        let mut operations = Vec::new();
        let (mut elapsed, mut topics) = (0, 0);
        for rush in &self.rushes {
            for nth in 0..self.operations_max / self.rushes.len() {
                let pause = rng.random_range(0..2 * self.pause.max(1));
                let not_before = if nth == 0 { *rush + pause } else { 0 };
                let operation = self.draw_operation(client, &mut topics, pause, not_before, rng);
                let look = self.draw_look(&operation, rng);
                operations.push(operation);
                operations.extend(look);
            }
        }
        if !self.rushes.is_empty() {
            return operations;
        }
        let expected = usize::try_from(self.duration / self.pause.max(1)).unwrap_or(usize::MAX);
        // If the operations are too few to fill the time, they come in bursts with quiet periods
        // between them.
        let busy = expected <= self.operations_max;
        let quiet = self.duration / (self.operations_max as u64 / 20).max(1);
        while elapsed < self.duration && operations.len() < self.operations_max {
            let mut pause = rng.random_range(0..2 * self.pause.max(1));
            if !busy && rng.random_range(0..20) == 0 {
                pause += rng.random_range(0..2 * quiet.max(1));
            }
            elapsed += pause;
            let operation = self.draw_operation(client, &mut topics, pause, 0, rng);
            let look = self.draw_look(&operation, rng);
            operations.push(operation);
            operations.extend(look);
        }
        operations
    }

    /// Sometimes a client creates a topic, and immediately reads it at another node. Only a fast
    /// client catches a node that answers from an older state.
    fn draw_look(&self, operation: &Operation, rng: &mut SeededRng) -> Option<Operation> {
        let Action::CreateTopic(topic) = operation.action else { return None };
        let (look, node) = (rng.random_range(0..3) == 0, rng.random_range(1..=self.nodes));
        let action = Action::ReadTopic(topic);
        look.then_some(Operation {
            pause: 0,
            not_before: 0,
            node,
            keyed: false,
            once: false,
            stale: false,
            action,
        })
    }

    fn draw_operation(
        &self,
        client: usize,
        topics: &mut u32,
        pause: u64,
        not_before: u64,
        rng: &mut SeededRng,
    ) -> Operation {
        let action = self.draw_action(client, topics, rng);
        Operation {
            pause,
            not_before,
            node: if !self.rushes.is_empty() && rng.random_bool(0.5) {
                LEADER
            } else {
                rng.random_range(1..=self.nodes)
            },
            keyed: rng.random_range(0..100) < self.keyed,
            once: false,
            stale: rng.random_range(0..100) < self.stale,
            action,
        }
    }

    fn draw_action(&self, client: usize, topics: &mut u32, rng: &mut SeededRng) -> Action {
        let total: u32 = self.weights.iter().sum();
        let mut ticket = rng.random_range(0..total.max(1));
        let family = self.weights.iter().position(|weight| match ticket.checked_sub(*weight) {
            Some(left) => {
                ticket = left;
                false
            }
            None => true,
        });
        let broker = 1 + skewed(rng, self.brokers);
        let own = TOPICS_PER_CLIENT * u32::try_from(client).unwrap_or(0);
        match family.unwrap_or(0) {
            0 if rng.random_range(0..8) == 0 => Action::CreateTopic(skewed(rng, 16)),
            0 => {
                *topics += 1;
                Action::CreateTopic(own + *topics)
            }
            1 => Action::CreatePartition {
                topic: own + rng.random_range(0..=*topics),
                number: skewed(rng, 4),
                replicas: (0..rng.random_range(0..3))
                    .map(|step| (broker + step - 1) % self.brokers + 1)
                    .collect(),
            },
            2 if rng.random_range(0..3) == 0 => Action::CloseBroker(broker),
            2 => Action::RegisterBroker { broker, port: rng.random_range(1..=u16::MAX) },
            3 => Action::UpdateBroker {
                broker,
                port: rng.random_bool(0.8).then(|| rng.random_range(1..=u16::MAX)),
                fenced: (rng.random_range(0..4) == 0).then(|| rng.random_bool(0.5)),
                guarded: rng.random_range(0..4) == 0,
            },
            4 => Action::RegisterProducer(broker),
            5 => match rng.random_range(0..8) {
                0 => Action::ActiveBrokers,
                1..4 => Action::ReadBroker(broker),
                4 => Action::ReadTopic(skewed(rng, 16)),
                // Usually a recent topic of any client, because a stale leader lacks the latest
                // acknowledged writes.
                _ => {
                    let other =
                        rng.random_range(0..u32::try_from(self.clients).unwrap_or(1).max(1));
                    let back = rng.next_u64().trailing_zeros();
                    Action::ReadTopic(TOPICS_PER_CLIENT * other + topics.saturating_sub(back))
                }
            },
            6 => Action::Poll { brokers: rng.random_bool(0.5), diff: rng.random_bool(0.85) },
            7 => Action::Repeat(skewed(rng, 20)),
            _ => Action::Bad(rng.random_range(0..8)),
        }
    }
}
