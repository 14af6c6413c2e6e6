//! The sequential behaviour of a broker, a topic and a partition, for the search in
//! [`linear`](yakt_sim_engine::check::linear).
//!
//! The models follow the contract of the API. They were written independently of the state machine.

use serde_json::Value;
use yakt_sim_engine::check::linear::Model;

mod histories;

pub(crate) use self::histories::Histories;

/// The response to an operation.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Response {
    /// It succeeded, with this record.
    Record(Value),
    /// It was refused with this code.
    Refused(String),
    /// The outcome is unknown.
    Unknown,
}

/// The current incarnation of a broker id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Incarnation {
    /// `None` until a client has received it.
    uuid: Option<String>,
    epoch: u64,
    port: String,
    status: String,
    details: Details,
}

/// The other fields of a broker. An answer that omits one of them says nothing about it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Details {
    host: String,
    protocol: String,
    rack: String,
}

impl Details {
    fn are_shown_by(&self, fields: &Value) -> bool {
        [("brokerHost", &self.host), ("securityProtocol", &self.protocol), ("rackId", &self.rack)]
            .into_iter()
            .all(|(name, known)| fields[name].as_str().is_none_or(|shown| shown == known))
    }
}

/// The default security protocol of a registration.
const PROTOCOL: &str = "PLAINTEXT";

/// The model of a broker id.
pub(crate) struct Broker;

/// An operation on a broker.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct BrokerOperation {
    action: BrokerAction,
    /// The incarnation that the request names. `None` stands for the current one.
    named: Option<String>,
    response: Response,
}

#[derive(Clone, Debug, PartialEq)]
enum BrokerAction {
    Register {
        port: String,
        details: Details,
    },
    Update {
        port: Option<String>,
        host: Option<String>,
        protocol: Option<String>,
        status: Option<String>,
        epoch: Option<u64>,
    },
    /// The registration of a producer, and whether the client chose the id.
    Produce {
        chosen: bool,
    },
    Read,
    /// A read of the list of active brokers. The response is the broker's record if it is listed,
    /// and a refusal otherwise.
    List,
}

fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    }
}

const ALIVE: &str = "ALIVE";

const CLOSED: &str = "CLOSED";

/// An update to this status is always refused.
const INIT: &str = "INIT";

impl Incarnation {
    /// Returns this incarnation with its UUID set to `said`. Returns `None` if it already has a
    /// different UUID.
    fn named(&self, said: &Value) -> Option<Self> {
        let said = said.as_str()?;
        match &self.uuid {
            Some(known) if known != said => None,
            _ => Some(Self { uuid: Some(said.to_owned()), ..self.clone() }),
        }
    }

    /// Whether `fields` show this incarnation.
    fn is_shown_by(&self, fields: &Value) -> bool {
        fields["epoch"].as_u64() == Some(self.epoch)
            && text(&fields["brokerPort"]).as_ref() == Some(&self.port)
            && fields["brokerStatus"].as_str() == Some(&self.status)
            && self.details.are_shown_by(fields)
    }
}

/// Applies an operation that names `former`, a closed incarnation. `present` is the current
/// incarnation.
fn step_former(
    present: &Incarnation,
    operation: &BrokerOperation,
    former: &str,
) -> Option<Incarnation> {
    let possible = match (&operation.action, &operation.response) {
        (_, Response::Unknown) => true,
        (BrokerAction::Read, Response::Record(record)) => {
            let fields = &record["fields"];
            fields["internalUUID"] == former
                && fields["brokerStatus"] == CLOSED
                && fields["epoch"].as_u64().is_some_and(|epoch| epoch < present.epoch)
        }
        (BrokerAction::Read, Response::Refused(_)) | (_, Response::Record(_)) => false,
        (_, Response::Refused(code)) => code == "broker_closed",
    };
    possible.then(|| present.clone())
}

impl Model for Broker {
    type State = Option<Incarnation>;
    type Operation = BrokerOperation;

    fn step(state: &Self::State, operation: &BrokerOperation) -> Option<Self::State> {
        let BrokerOperation { action, named, response } = operation;
        let mut identified = None;
        if let (Some(present), Some(name)) = (state, named) {
            // If the UUID of the current incarnation is not known yet, the answer shows which
            // incarnation the client named. The client named an earlier incarnation if the answer
            // contains a different record, or says that the broker is closed.
            let is_former = match (&present.uuid, response) {
                (Some(uuid), _) => uuid != name,
                (None, Response::Record(record)) if *action == BrokerAction::Read => {
                    !present.is_shown_by(&record["fields"])
                }
                (None, Response::Refused(code)) => code == "broker_closed",
                (None, Response::Record(_) | Response::Unknown) => false,
            };
            if is_former {
                return step_former(present, operation, name).map(Some);
            }
            let uuid = if let Response::Refused(_) = response { &present.uuid } else { named };
            identified = Some(Incarnation { uuid: uuid.clone(), ..present.clone() });
        }
        let state = if identified.is_some() { &identified } else { state };
        let refused = |code: &str| match response {
            Response::Refused(said) => (said == code).then(|| state.clone()),
            Response::Unknown => Some(state.clone()),
            Response::Record(_) => None,
        };
        // The next state after a success, and the name of the field that contains the UUID in the
        // answer's record.
        let (next, name) = match (action, state) {
            (BrokerAction::Register { .. }, Some(live)) if live.status != CLOSED => {
                return refused("duplicate_broker");
            }
            (BrokerAction::Register { port, details }, former) => {
                let epoch = former.as_ref().map_or(0, |former| former.epoch + 1);
                let status = ALIVE.to_owned();
                let (port, details) = (port.clone(), details.clone());
                (Incarnation { uuid: None, epoch, port, status, details }, "internalUUID")
            }
            (BrokerAction::List, known) => {
                let live = known.as_ref().filter(|known| known.status == ALIVE);
                return match (response, live) {
                    (Response::Record(record), Some(live)) => {
                        let fields = &record["fields"];
                        let shown = live.is_shown_by(fields);
                        shown.then(|| live.named(&fields["internalUUID"])).flatten().map(Some)
                    }
                    (Response::Refused(_), None) | (Response::Unknown, _) => Some(state.clone()),
                    _ => None,
                };
            }
            (_, None) => return refused("unknown_broker"),
            (BrokerAction::Read, Some(known)) => (known.clone(), "internalUUID"),
            (_, Some(closed)) if closed.status == CLOSED => return refused("broker_closed"),
            (BrokerAction::Update { epoch: Some(expected), .. }, Some(live))
                if *expected != live.epoch =>
            {
                return refused("stale_epoch");
            }
            (BrokerAction::Update { status: Some(status), .. }, Some(_)) if status == INIT => {
                return refused("illegal_status");
            }
            (BrokerAction::Update { port, host, protocol, status, .. }, Some(live)) => {
                let or =
                    |new: &Option<String>, old: &String| new.clone().unwrap_or_else(|| old.clone());
                let details = Details {
                    host: or(host, &live.details.host),
                    protocol: or(protocol, &live.details.protocol),
                    rack: live.details.rack.clone(),
                };
                let (port, status) = (or(port, &live.port), or(status, &live.status));
                let (epoch, uuid) = (live.epoch + 1, live.uuid.clone());
                (Incarnation { uuid, epoch, port, status, details }, "brokerId")
            }
            (BrokerAction::Produce { chosen }, Some(live)) => {
                return match response {
                    Response::Record(record) => {
                        let fields = &record["fields"];
                        let same = fields["brokerEpoch"].as_u64() == Some(live.epoch);
                        same.then(|| live.named(&fields["brokerId"])).flatten().map(Some)
                    }
                    Response::Unknown => Some(state.clone()),
                    // The module `producers` checks whether another registration has the id.
                    Response::Refused(code) if *chosen && code == "duplicate_producer" => {
                        Some(state.clone())
                    }
                    Response::Refused(_) => None,
                };
            }
        };
        match response {
            Response::Record(record) => {
                let fields = &record["fields"];
                next.is_shown_by(fields).then(|| next.named(&fields[name])).flatten().map(Some)
            }
            Response::Refused(_) => None,
            Response::Unknown if *action == BrokerAction::Read => Some(state.clone()),
            Response::Unknown => Some(Some(next)),
        }
    }

    /// Every change of a broker, and every new incarnation, increases the epoch by 1.
    fn height(state: &Self::State) -> u64 {
        state.as_ref().map_or(0, |known| known.epoch + 1)
    }

    fn height_before(operation: &BrokerOperation) -> Option<u64> {
        let Response::Record(record) = &operation.response else { return None };
        match operation.action {
            BrokerAction::Register { .. } | BrokerAction::Update { .. } => {
                record["fields"]["epoch"].as_u64()
            }
            // The record may show a former incarnation. Its epoch is then not an upper bound for
            // the current incarnation's epoch.
            BrokerAction::Read if operation.named.is_some() => None,
            BrokerAction::Read | BrokerAction::List => {
                record["fields"]["epoch"].as_u64().map(|epoch| epoch + 1)
            }
            BrokerAction::Produce { .. } => {
                record["fields"]["brokerEpoch"].as_u64().map(|epoch| epoch + 1)
            }
        }
    }
}

/// The model of a topic's name. A name is free, or belongs to one topic forever.
pub(crate) struct Topic;

/// An operation on a topic's name.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TopicOperation {
    creates: bool,
    response: Response,
}

impl Model for Topic {
    /// `Some(None)`: the topic exists, and no client has received its UUID yet.
    type State = Option<Option<String>>;
    type Operation = TopicOperation;

    fn step(state: &Self::State, operation: &TopicOperation) -> Option<Self::State> {
        let said = match &operation.response {
            Response::Record(record) => Some(record["fields"]["topicUUID"].as_str()?.to_owned()),
            _ => None,
        };
        let refused = |code: &str| match &operation.response {
            Response::Refused(said) => (said == code).then(|| state.clone()),
            Response::Unknown => Some(state.clone()),
            Response::Record(_) => None,
        };
        match (operation.creates, state) {
            (true, None) if matches!(operation.response, Response::Refused(_)) => None,
            (true, None) => Some(Some(said)),
            (true, Some(_)) => refused("duplicate_topic"),
            (false, None) => refused("unknown_topic"),
            (false, Some(uuid)) => match &operation.response {
                Response::Record(_) if uuid.is_none() || *uuid == said => Some(Some(said)),
                Response::Unknown => Some(state.clone()),
                _ => None,
            },
        }
    }
}

/// The model of a partition's number in a topic. A number is free, or belongs forever to one
/// partition, whose replicas never change.
pub(crate) struct Partition;

/// An attempt to create a partition, or a read of a partition.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PartitionOperation {
    /// The replicas that an attempt asks for. `None` for a read.
    creates: Option<Vec<u64>>,
    response: Response,
}

/// Whether `fields` show a partition with these `replicas`.
fn is_held_by(fields: &Value, replicas: &[u64]) -> bool {
    let shown = fields["replicas"].as_array().into_iter().flatten().map(Value::as_u64);
    shown.eq(replicas.iter().copied().map(Some))
}

impl Model for Partition {
    /// The replicas of the partition, if it exists.
    type State = Option<Vec<u64>>;
    type Operation = PartitionOperation;

    fn step(state: &Self::State, operation: &PartitionOperation) -> Option<Self::State> {
        let Some(asked) = &operation.creates else {
            let possible = match (&operation.response, state) {
                (Response::Record(record), Some(replicas)) => {
                    is_held_by(&record["fields"], replicas)
                }
                (Response::Record(_), None) => false,
                (_, state) => state.is_none(),
            };
            return possible.then(|| state.clone());
        };
        match (&operation.response, state) {
            (Response::Record(record), None) => {
                let fields = &record["fields"];
                let is_new = fields["partitionEpoch"].as_u64() == Some(0);
                (is_new && is_held_by(fields, asked)).then(|| Some(asked.clone()))
            }
            (Response::Unknown, None) => Some(Some(asked.clone())),
            (Response::Unknown, Some(_)) => Some(state.clone()),
            (Response::Refused(code), Some(_)) if code == "duplicate_partition" => {
                Some(state.clone())
            }
            // The request was refused because of its replicas, which this model does not check.
            (Response::Refused(code), _)
                if code != "duplicate_partition" && code != "unknown_topic" =>
            {
                Some(state.clone())
            }
            _ => None,
        }
    }
}
