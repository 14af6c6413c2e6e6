//! Turns Kafka's records into checked values: the reverse of `render`. No error contains a secret.

use std::fmt::Display;
use std::str::FromStr;
use std::sync::Arc;

use yakt_base::access::Secret;
use yakt_base::quote::quoted;
use yakt_metadata::{
    Acl, BrokerChange, BrokerId, BrokerStatus, ClientConfig, ClientResource, ConfigName,
    ConfigRecord, ConfigResource, DelegationToken, Epoch, Fact, FeatureLevelRecord, KafkaVoter,
    Listener, ListenerName, PartitionChange, RegisterBrokerRecord, RegisteredController, ScramKeys,
    ScramMechanism, SecurityRecord, SessionTimeout, TopicRecord, Uuid, is_secret,
};

use crate::kafka::fault::Fault;
use crate::kafka::number::checked;
use crate::kafka::options::KafkaOptions;
use crate::kafka::protocol::quorum::Endpoint;
use crate::kafka::protocol::records::{self, LogRecord, SAME_LEADER};
use crate::kafka::protocol::resource;
use crate::kafka::protocol::security::acl;
use crate::kafka::registration::{feature, listener};

type Parsed<T> = Result<T, String>;

/// Removes the parts of a record that the parser would refuse.
type Fitting = Arc<dyn Fn(&Parser, LogRecord) -> LogRecord + Send + Sync>;

/// The settings that Kafka's records leave open.
#[derive(Clone)]
pub(super) struct Parser {
    listener_name: ListenerName,
    session_timeout: SessionTimeout,
    salvage: Option<Fitting>,
}

impl Parser {
    pub(super) fn new(options: &KafkaOptions) -> Self {
        Self {
            listener_name: options.listener_name.clone(),
            session_timeout: options.session_timeout,
            salvage: None,
        }
    }

    /// A parser that passes each record through `salvage`.
    pub(super) fn salvaging(self, salvage: Fitting) -> Self {
        Self { salvage: Some(salvage), ..self }
    }

    pub(super) fn fact(&self, mut record: LogRecord) -> Parsed<Fact> {
        if let Some(salvage) = &self.salvage {
            record = salvage(self, record);
        }
        let of = |id| number(id).map(|id| BrokerChange { id, ..BrokerChange::default() });
        Ok(match record {
            LogRecord::RegisterBroker(it) | LogRecord::BrokerWithCordons(it) => {
                let id = it.broker_id;
                self.broker(it).map_err(|why| format!("broker {id}: {why}"))?
            }
            LogRecord::UnregisterBroker(it) => {
                Fact::BrokerChange(BrokerChange { is_closed: true, ..of(it.broker_id)? })
            }
            LogRecord::FenceBroker(it) => {
                Fact::BrokerChange(BrokerChange { is_fenced: Some(true), ..of(it.broker_id)? })
            }
            LogRecord::UnfenceBroker(it) => {
                Fact::BrokerChange(BrokerChange { is_fenced: Some(false), ..of(it.broker_id)? })
            }
            LogRecord::BrokerChange(it) => Fact::BrokerChange(broker_change(it)?),
            LogRecord::Topic(it) => Fact::Topic(TopicRecord { uuid: it.id, name: text(&it.name)? }),
            LogRecord::RemoveTopic(it) => Fact::RemoveTopic(it.id),
            LogRecord::Partition(it) | LogRecord::PartitionWithoutElr(it) => {
                Fact::Partition(partition(it)?)
            }
            LogRecord::PartitionChange(it) => Fact::Partition(partition_change(it)?),
            LogRecord::ClearElr(it) => Fact::ClearEligible(it.topic),
            // The state cannot have a config that it cannot hold.
            LogRecord::Config(it) if it.value.is_none() => config(&it).unwrap_or(Fact::Nothing),
            LogRecord::Config(it) => config(&it).map_err(|why| {
                format!("config {} of {}: {why}", quoted(&it.name), quoted(&it.resource))
            })?,
            LogRecord::FeatureLevel(it) => Fact::Feature(FeatureLevelRecord {
                name: text(&it.name)?,
                feature_level: number(it.level.into())?,
            }),
            LogRecord::ProducerIds(it) => Fact::ProducerIds {
                broker: checked(it.broker_id),
                broker_epoch: wide(it.broker_epoch.max(0))?,
                next: wide(it.next_id)?,
            },
            LogRecord::Acl(it) => Fact::Security(rule(it)?),
            LogRecord::RemoveAcl(it) => Fact::RemoveAcl(it.id),
            LogRecord::Scram(it) => Fact::Security(credential(it)?),
            LogRecord::RemoveScram(it) => {
                Fact::Security(SecurityRecord::Scram(it.name, mechanism(it.mechanism)?, None))
            }
            LogRecord::Quota(it) => Fact::Security(quota(it)),
            LogRecord::Token(it) => Fact::Token(token(it)),
            LogRecord::RemoveToken(it) => Fact::RemoveToken(it.id),
            LogRecord::RegisterController(it) => Fact::Controller(RegisteredController {
                id: number(it.id)?,
                incarnation: it.incarnation,
                listeners: all(&it.listeners, listener)?,
                features: all(&it.features, feature)?,
            }),
            LogRecord::UnregisterController(it) => Fact::RemoveController(number(it.id)?),
            LogRecord::ZkState(it) => Fact::ZkState(it.state),
            // Only a leader that has not read a seal can commit it, and that one counts the former voters.
            LogRecord::Voters(it) if super::seal_records::is_seal(&it) => Fact::Nothing,
            LogRecord::Voters(it) => {
                let voters =
                    it.voters.iter().map(|it| self.voter(it.id, it.directory, &it.endpoints));
                Fact::Voters(voters.collect::<Parsed<_>>()?)
            }
            LogRecord::KRaftVersion(it) if it.level > 1 => {
                return Err(format!("kraft.version {} is too new", it.level));
            }
            LogRecord::NoOp(_)
            | LogRecord::BeginTransaction(_)
            | LogRecord::EndTransaction(_)
            | LogRecord::AbortTransaction(_)
            | LogRecord::LeaderChange(_)
            | LogRecord::KRaftVersion(_)
            | LogRecord::SnapshotHeader(_)
            | LogRecord::SnapshotFooter(_) => Fact::Nothing,
        })
    }

    /// A voter with the listener that has our name, or otherwise with its first one.
    pub(super) fn voter(&self, id: i32, directory: Uuid, all: &[Endpoint]) -> Parsed<KafkaVoter> {
        let named = all.iter().find(|it| it.name.eq_ignore_ascii_case(self.listener_name.as_str()));
        let Endpoint { name, host, port } =
            named.or(all.first()).ok_or_else(|| format!("voter {id} has no address"))?;
        Ok(KafkaVoter {
            id: number(id)?,
            directory,
            listener_name: text(name)?,
            host: text(host)?,
            port: wide((*port).into())?,
        })
    }

    fn broker(&self, record: records::RegisterBrokerRecord) -> Parsed<Fact> {
        let listeners: Vec<Listener> = all(&record.listeners, listener)?;
        let first = listeners.first().ok_or("it has no listener")?.clone();
        let broker = RegisterBrokerRecord {
            uuid: record.incarnation,
            broker_id: number(record.broker_id)?,
            broker_host: first.host,
            broker_port: first.port,
            security_protocol: first.security_protocol,
            broker_status: if record.is_fenced {
                BrokerStatus::Fenced
            } else {
                BrokerStatus::Alive
            },
            rack_id: text(&record.rack.unwrap_or_default())?,
            epoch: Epoch::ZERO,
            broker_epoch: wide(record.broker_epoch)?,
            session_timeout_ms: Some(self.session_timeout),
            in_controlled_shutdown: record.in_controlled_shutdown,
            listeners,
            log_dirs: record.log_dirs,
            features: all(&record.features, feature)?,
            cordoned_log_dirs: Vec::new(),
        };
        Ok(Fact::Broker(broker.into(), record.cordoned_dirs))
    }
}

fn text<T: FromStr<Err: Display>>(text: &str) -> Parsed<T> {
    text.parse().map_err(|error: T::Err| error.to_string())
}

fn number<T: TryFrom<u32>>(number: i32) -> Parsed<T> {
    checked(number).ok_or_else(|| format!("the number {number} is out of range"))
}

fn wide<T: TryFrom<u64>>(number: i64) -> Parsed<T> {
    let fitting = u64::try_from(number).ok().and_then(|it| it.try_into().ok());
    fitting.ok_or_else(|| format!("the number {number} is out of range"))
}

fn all<T, U, C: FromIterator<U>>(items: &[T], parse: fn(&T) -> Result<U, Fault>) -> Parsed<C> {
    items.iter().map(|item| parse(item).map_err(|fault| fault.message)).collect()
}

fn ids(list: Option<Vec<i32>>) -> Parsed<Option<Vec<BrokerId>>> {
    list.map(|list| list.into_iter().map(number).collect()).transpose()
}

/// A flag that Kafka writes as one of two numbers.
fn flag(field: &str, value: i8, [off, on]: [i8; 2]) -> Parsed<bool> {
    let known = [off, on].contains(&value).then_some(value == on);
    known.ok_or_else(|| format!("the {field} {value} is unknown"))
}

fn broker_change(record: records::BrokerChangeRecord) -> Parsed<BrokerChange> {
    Ok(BrokerChange {
        id: number(record.broker_id)?,
        is_fenced: (record.fenced != 0)
            .then(|| flag("fencing", record.fenced, [-1, 1]))
            .transpose()?,
        begins_shutdown: flag("shutdown state", record.in_controlled_shutdown, [0, 1])?,
        is_closed: false,
        log_dirs: Some(record.log_dirs).filter(|all| !all.is_empty()),
        cordoned: record.cordoned_dirs,
    })
}

fn partition(record: records::PartitionRecord) -> Parsed<PartitionChange> {
    let epochs = Some((number(record.partition_epoch)?, number(record.leader_epoch)?));
    let change = partition_change(records::PartitionChangeRecord {
        index: record.index,
        topic: record.topic,
        isr: Some(record.isr),
        leader: record.leader,
        replicas: Some(record.replicas),
        removing: Some(record.removing),
        adding: Some(record.adding),
        recovery_state: record.recovery_state,
        elr: record.elr,
        last_known_elr: record.last_known_elr,
        directories: Some(record.directories),
    })?;
    Ok(PartitionChange { epochs, ..change })
}

fn partition_change(record: records::PartitionChangeRecord) -> Parsed<PartitionChange> {
    let recovery = record.recovery_state;
    Ok(PartitionChange {
        topic: record.topic,
        id: number(record.index)?,
        epochs: None,
        leader: (record.leader != SAME_LEADER).then(|| checked(record.leader)),
        recovering: (recovery != -1)
            .then(|| flag("recovery state", recovery, [0, 1]))
            .transpose()?,
        replicas: ids(record.replicas)?,
        isr: ids(record.isr)?,
        removing: ids(record.removing)?,
        adding: ids(record.adding)?,
        elr: ids(record.elr)?,
        // An id of no broker still counts as a member when the list is cleared.
        last_known_elr: record
            .last_known_elr
            .map(|all| all.into_iter().map(|id| checked(id).unwrap_or(BrokerId::MAX)).collect()),
        directories: record.directories.filter(|all| !all.is_empty()),
    })
}

pub(super) fn config(record: &records::ConfigRecord) -> Parsed<Fact> {
    let (owner, name): (_, ConfigName) = (record.resource.clone(), text(&record.name)?);
    let value =
        record.value.as_deref().map(str::parse).transpose().map_err(|_| "it is too long")?;
    Ok(match record.kind {
        resource::TOPIC => Fact::Config(ConfigRecord {
            resource: ConfigResource::Topic(text(&owner)?),
            name,
            value,
        }),
        resource::BROKER => {
            let id: Option<BrokerId> =
                (!owner.is_empty()).then(|| text(&owner).and_then(number)).transpose()?;
            // Kafka keeps "01" apart from "1".
            if id.is_some_and(|id| id.to_string() != owner) {
                return Err("this is no broker id".to_owned());
            }
            if is_secret(name.as_str()) {
                Fact::Security(SecurityRecord::Password(id, name, value.map(Secret::new)))
            } else {
                Fact::Config(ConfigRecord { resource: ConfigResource::Broker(id), name, value })
            }
        }
        resource::GROUP => {
            Fact::ClientConfig(ClientConfig { resource: ClientResource::Group(owner), name, value })
        }
        resource::CLIENT_METRICS => Fact::ClientConfig(ClientConfig {
            resource: ClientResource::Metrics(owner),
            name,
            value,
        }),
        kind => return Err(format!("the resource type {kind} is unknown")),
    })
}

fn rule(record: records::AclRecord) -> Parsed<SecurityRecord> {
    let records::AclRecord { id, resource_type, name, principal, host, operation, .. } = record;
    let is_prefix = flag("pattern type", record.pattern, [acl::LITERAL, acl::PREFIXED])?;
    let allows = flag("permission", record.permission, [acl::DENY, acl::ALLOW])?;
    let rule = Acl { resource_type, name, is_prefix, principal, host, operation, allows };
    Ok(SecurityRecord::Acl(rule, id, true))
}

fn mechanism(number: i8) -> Parsed<ScramMechanism> {
    Ok(ScramMechanism::ALL[usize::from(flag("SCRAM mechanism", number, [1, 2])?)])
}

fn credential(record: records::ScramRecord) -> Parsed<SecurityRecord> {
    let keys = ScramKeys {
        salt: record.salt.into(),
        iterations: number(record.iterations)?,
        stored_key: Secret::new(record.stored_key.into()),
        server_key: Secret::new(record.server_key.into()),
    };
    Ok(SecurityRecord::Scram(record.name, mechanism(record.mechanism)?, Some(keys)))
}

fn quota(record: records::QuotaRecord) -> SecurityRecord {
    let mut entity: Vec<_> = record.entity.into_iter().map(|part| (part.kind, part.name)).collect();
    entity.sort();
    SecurityRecord::Quota(
        entity,
        record.name,
        (!record.removes).then_some(record.value_bits.cast_unsigned()),
    )
}

fn token(record: records::TokenRecord) -> DelegationToken {
    let records::TokenRecord { owner, requester, renewers, id, .. } = record;
    let records::TokenRecord { issued_ms, expires_ms, expires_max_ms, .. } = record;
    DelegationToken { id, owner, requester, renewers, issued_ms, expires_ms, expires_max_ms }
}
