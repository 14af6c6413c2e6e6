//! One request, the states of the model during it, and the rights of its caller in each.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::IpAddr;

use yakt_cluster::node::NodeId;
use yakt_controller::kafka::inspect::Proposed;
use yakt_controller::kafka::protocol::Request;
use yakt_controller::kafka::protocol::records::{AclRecord, LogRecord};
use yakt_controller::kafka::protocol::security::acl;
use yakt_metadata::Uuid;
use yakt_sim_model::{Model, Placed};

use super::points::error;
use crate::check::oracle::Logged;
use crate::kafka::image::Image;
use crate::kafka::security::{SUPER_USERS, Setup};

pub(super) type Checked = Result<(), String>;

/// The progress of SASL on a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::kafka) enum Sasl {
    /// The connection has no TLS.
    #[default]
    Impossible,
    Unused,
    Begun,
    Done,
    Failed,
}

/// The user of a connection, or the client in an envelope.
#[derive(Clone, Debug, Default)]
pub(in crate::kafka) struct Caller {
    /// Empty before the caller has signed in.
    pub(in crate::kafka) principal: String,
    pub(in crate::kafka) sasl: Sasl,
    /// Only envelopes have one, because simulated hosts have names.
    pub(in crate::kafka) address: Option<IpAddr>,
    pub(in crate::kafka) is_forwarded: bool,
    pub(in crate::kafka) has_token: bool,
    /// The client id of its last request.
    pub(in crate::kafka) client_id: String,
}

/// A state of the model, and the command that led to it.
#[derive(Debug)]
pub(super) struct Step {
    pub(super) index: u64,
    pub(super) content: Proposed,
    pub(super) placed: Placed,
    /// The command's records for brokers, in the order of their offsets.
    pub(super) records: Vec<LogRecord>,
    /// The epoch of these records. `None` in a log that others have begun.
    pub(super) epoch: Option<i32>,
    pub(super) has_cause: Cell<bool>,
    /// The way and the caller that the history names.
    author: Option<(String, String)>,
    pub(super) model: Model,
    pub(super) image: Image,
}

impl Step {
    pub(super) fn first() -> Self {
        let (index, placed, records, model, image) = Default::default();
        Self {
            index,
            content: Proposed::Tick,
            placed,
            records,
            epoch: None,
            has_cause: true.into(),
            author: None,
            model,
            image,
        }
    }

    pub(super) fn after(logged: &Logged, model: Model) -> Result<Self, String> {
        let (content, placed, records) =
            (logged.command.content.clone(), logged.placed.clone(), logged.fetched.clone());
        let image =
            Image::of(&model).map_err(|what| format!("kafka: a broker would stop: {what}"))?;
        Ok(Self {
            index: logged.index,
            content,
            placed,
            records,
            epoch: model.log_epoch(logged.term),
            has_cause: false.into(),
            author: logged.entry.clone().and_then(|it| Some((it.via, it.caller?))),
            model,
            image,
        })
    }

    /// Whether the history names no other author than `caller`.
    pub(super) fn may_be_of(&self, caller: &Caller) -> bool {
        let way = if caller.is_forwarded { "broker" } else { "kafka" };
        self.author.as_ref().is_none_or(|(via, name)| via == way && *name == caller.principal)
    }

    /// The next offset.
    pub(super) const fn end(&self) -> i64 {
        self.model.records.cast_signed()
    }
}

/// A request on its way.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) setup: Setup,
    pub(super) caller: Caller,
    pub(super) node: NodeId,
    pub(super) frame: Vec<u8>,
    pub(super) nanos: u64,
    /// The step of the asked node at that time, and the newest step of any node.
    pub(super) own: usize,
    pub(super) first: usize,
    pub(super) answer: Option<Vec<u8>>,
}

/// The knowledge from earlier answers.
#[derive(Debug, Default)]
pub(super) struct Memory {
    /// The partitions whose repair an operator has confirmed.
    pub(super) repairs: Vec<(Uuid, u32)>,
    /// The leader of each epoch.
    pub(super) leaders: BTreeMap<i32, i32>,
    /// By broker epoch, the start of the last heartbeat that found the broker unfenced.
    pub(super) heard: BTreeMap<i64, u64>,
    /// By broker and end offset, the first bytes of a snapshot.
    pub(super) downloads: BTreeMap<(i32, i64), Vec<u8>>,
}

/// A request under judgement.
pub(super) struct Case<'a> {
    pub(super) steps: &'a [Step],
    /// The first step for answers from the node's own state, and for linearizable ones.
    pub(super) own: usize,
    pub(super) first: usize,
    pub(super) caller: Caller,
    pub(super) version: i16,
    /// The Kafka id of the asked node.
    pub(super) node: i32,
    pub(super) nanos: u64,
    pub(super) setup: Setup,
    pub(super) memory: &'a mut Memory,
    /// Whether the only question is if this request may have caused the last step.
    pub(super) seeks_cause: bool,
    /// Whether its envelope came back with `NOT_CONTROLLER`.
    pub(super) was_turned_away: bool,
    /// Whether the request may take effect after its answer.
    pub(super) is_open: bool,
    pub(super) points: Vec<String>,
}

/// A request that changes no metadata.
pub(super) trait Read: Request<Response: Debug> + Debug {
    /// Judges `answer`, and returns its error codes.
    fn judge(&self, answer: &Self::Response, case: &mut Case<'_>) -> Result<Vec<i16>, String>;
}

pub(super) fn ensure(holds: bool, rule: &str) -> Checked {
    if holds { Ok(()) } else { Err(rule.to_owned()) }
}

impl<'a> Case<'a> {
    pub(super) fn new(call: &Call, steps: &'a [Step], memory: &'a mut Memory) -> Self {
        Self {
            steps,
            own: call.own,
            first: call.first,
            caller: call.caller.clone(),
            version: 0,
            node: 3_000 + i32::try_from(call.node).unwrap_or_default(),
            nanos: call.nanos,
            setup: call.setup,
            memory,
            seeks_cause: false,
            was_turned_away: false,
            is_open: false,
            points: vec![],
        }
    }

    fn scenes_from(&self, first: usize) -> impl Iterator<Item = Scene<'_>> {
        let Self { version, node, setup, ref caller, .. } = *self;
        self.steps[first..].iter().rev().map(move |Step { model, image, .. }| Scene {
            model,
            image,
            caller,
            version,
            node,
            setup,
        })
    }

    /// The states that the asked node may have had, newest first.
    pub(super) fn local(&self) -> impl Iterator<Item = Scene<'_>> {
        self.scenes_from(self.own)
    }

    /// The states that were the newest one during the request.
    pub(super) fn current(&self) -> impl Iterator<Item = Scene<'_>> {
        self.scenes_from(self.first)
    }

    /// Checks that the node's own state may have given the answer `found`.
    pub(super) fn expect_local<T: PartialEq + Debug>(
        &self,
        found: &T,
        expected: impl Fn(&Scene<'_>) -> T,
    ) -> Checked {
        self.expect_from(self.own, found, expected)
    }

    /// Checks the answer of a linearizable read. A node may refuse a caller by its own state.
    pub(super) fn expect<T: PartialEq + Debug>(
        &self,
        code: i16,
        found: T,
        expected: impl Fn(&Scene<'_>) -> Result<T, i16>,
    ) -> Checked {
        match code {
            error::NOT_CONTROLLER => Ok(()),
            error::NONE => self.expect_from(self.first, &Ok(found), expected),
            error::CLUSTER_AUTHORIZATION_FAILED => self.expect_local(&Err(code), expected),
            _ => self.expect_from(self.first, &Err(code), expected),
        }
    }

    fn expect_from<T: PartialEq + Debug>(
        &self,
        first: usize,
        found: &T,
        expected: impl Fn(&Scene<'_>) -> T,
    ) -> Checked {
        let all = || self.scenes_from(first).map(|at| expected(&at));
        if all().any(|it| it == *found) {
            return Ok(());
        }
        Err(format!("it says {found:?}\nand the model {:?}", all().next()))
    }

    /// An answer says that `leader` leads in `epoch`. -1 stands for no leader.
    pub(super) fn note_leader(&mut self, epoch: i32, leader: i32) -> Checked {
        ensure(
            leader < 0 || *self.memory.leaders.entry(epoch).or_insert(leader) == leader,
            "its epoch has two leaders",
        )
    }
}

/// One state, as one caller meets it.
pub(super) struct Scene<'a> {
    pub(super) model: &'a Model,
    pub(super) image: &'a Image,
    pub(super) caller: &'a Caller,
    pub(super) version: i16,
    pub(super) node: i32,
    pub(super) setup: Setup,
}

/// Whether `rule` is about the resource `name`.
pub(super) fn is_about(rule: &AclRecord, name: &str) -> bool {
    if rule.pattern == acl::PREFIXED {
        name.starts_with(&rule.name)
    } else {
        rule.name == name || rule.name == "*"
    }
}

fn bits(address: IpAddr) -> String {
    match address {
        IpAddr::V4(it) => format!("4{:032b}", it.to_bits()),
        IpAddr::V6(it) => format!("6{:0128b}", it.to_bits()),
    }
}

/// The family and the first bits of all addresses in a range such as `10.0.0.0/8`.
pub(super) fn range(host: &str) -> Option<String> {
    let (address, length) = host.split_once('/')?;
    bits(address.parse().ok()?).get(..=length.parse().ok()?).map(str::to_owned)
}

impl Scene<'_> {
    /// The decision of Kafka's `StandardAuthorizer`.
    pub(super) fn allows(&self, operation: i8, kind: i8, name: &str) -> bool {
        let Some(default) = self.setup.allows_without_acl else { return true };
        let rules =
            || self.image.acls.values().filter(|it| it.resource_type == kind && is_about(it, name));
        let says = |permission, operations: &[i8]| {
            rules().any(|it| {
                it.permission == permission
                    && operations.contains(&it.operation)
                    && self.is_named_by(it)
            })
        };
        let implying: &[i8] = match operation {
            acl::DESCRIBE => &[acl::READ, acl::WRITE, acl::DELETE, acl::ALTER],
            acl::DESCRIBE_CONFIGS => &[acl::ALTER_CONFIGS],
            _ => &[],
        };
        let own = &[acl::ALL, operation];
        SUPER_USERS.contains(&self.caller.principal.as_str())
            || (default && rules().next().is_none())
            || (!says(acl::DENY, own) && (says(acl::ALLOW, own) || says(acl::ALLOW, implying)))
    }

    fn is_named_by(&self, rule: &AclRecord) -> bool {
        let counts_ranges = self.model.has_level(32) || rule.permission == acl::DENY;
        let is_host = |address| match range(&rule.host) {
            Some(start) => counts_ranges && bits(address).starts_with(&start),
            // Kafka compares texts, and Java abbreviates no address.
            None => rule.host.parse() == Ok(address) && !rule.host.contains("::"),
        };
        (rule.principal == self.caller.principal || rule.principal == "User:*")
            && (rule.host == "*" || self.caller.address.is_some_and(is_host))
    }

    pub(super) fn authorize(&self, operation: i8, kind: i8, name: &str) -> Result<(), i16> {
        self.allows(operation, kind, name).then_some(()).ok_or(match kind {
            acl::TOPIC => error::TOPIC_AUTHORIZATION_FAILED,
            acl::GROUP => error::GROUP_AUTHORIZATION_FAILED,
            acl::CLUSTER => error::CLUSTER_AUTHORIZATION_FAILED,
            _ => error::DELEGATION_TOKEN_AUTHORIZATION_FAILED,
        })
    }

    /// Checks `operation` on the cluster. A node outside Kafka mode has nothing to protect.
    pub(super) fn may(&self, operation: i8) -> Result<(), i16> {
        self.model
            .kafka
            .as_ref()
            .map_or(Ok(()), |_| self.authorize(operation, acl::CLUSTER, "kafka-cluster"))
    }

    pub(super) fn check_cluster(&self, id: Option<&String>) -> Result<(), i16> {
        let is_foreign =
            self.model.kafka.as_ref().zip(id).is_some_and(|(kafka, id)| kafka.cluster_id != *id);
        if is_foreign { Err(error::INCONSISTENT_CLUSTER_ID) } else { Ok(()) }
    }

    pub(super) fn topic(&self, name: &str) -> Result<Uuid, i16> {
        self.image.topic_id(name).ok_or(error::UNKNOWN_TOPIC_OR_PARTITION)
    }

    pub(super) fn first_offset(&self) -> i64 {
        self.model.kafka.as_ref().map_or(0, |it| it.first_offset.cast_signed())
    }

    /// The next offset.
    pub(super) const fn end(&self) -> i64 {
        self.model.records.cast_signed()
    }
}
