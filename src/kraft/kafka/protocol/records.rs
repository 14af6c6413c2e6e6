//! The records of `__cluster_metadata`, in their versions for `metadata.version` 21 to 33.

use bytes::Bytes;
use uuid::Uuid;

use super::brokers::BrokerListener;
use super::quorum::{Endpoint, FeatureLevels};
use super::security::EntityPart;
use super::wire::{Field, Form, Malformed, Reader, Writer, messages};

messages! {
    RegisterBrokerRecord {
        broker_id: i32,
        is_migrating: bool,
        incarnation: Uuid,
        broker_epoch: i64,
        listeners: Vec<BrokerListener>,
        features: Vec<FeatureLevels>,
        rack: Option<String>,
        is_fenced: bool,
        in_controlled_shutdown: bool,
        log_dirs: Vec<Uuid> {0}, cordoned_dirs: Option<Vec<Uuid>> [4..] {1},
    }
    UnregisterBrokerRecord { broker_id: i32, broker_epoch: i64 }
    TopicRecord { name: String, id: Uuid }
    PartitionRecord {
        index: i32,
        topic: Uuid,
        replicas: Vec<i32>,
        isr: Vec<i32>,
        removing: Vec<i32>,
        adding: Vec<i32>,
        leader: i32,
        recovery_state: i8 {0},
        leader_epoch: i32,
        partition_epoch: i32,
        directories: Vec<Uuid>,
        elr: Option<Vec<i32>> [2..] {1}, last_known_elr: Option<Vec<i32>> [2..] {2},
    }
    ConfigRecord { kind: i8, resource: String, name: String, value: Option<String> }
    RemoveTopicRecord { id: Uuid }
    FeatureLevelRecord { name: String, level: i16 }
    ProducerIdsRecord { broker_id: i32, broker_epoch: i64, next_id: i64 }
    NoOpRecord {}
    AclRecord {
        id: Uuid,
        resource_type: i8,
        name: String,
        pattern: i8,
        principal: String,
        host: String,
        operation: i8,
        permission: i8,
    }
    RemoveAclRecord { id: Uuid }
    QuotaRecord { entity: Vec<EntityPart>, name: String, value_bits: i64, removes: bool }
    ScramRecord { name: String, mechanism: i8, salt: Bytes, stored_key: Bytes, server_key: Bytes, iterations: i32 }
    TokenRecord {
        owner: String, requester: String, renewers: Vec<String>, issued_ms: i64,
        expires_max_ms: i64, expires_ms: i64, id: String,
    }
    RemoveTokenRecord { id: String }
    RegisterControllerRecord {
        id: i32, incarnation: Uuid, can_migrate: bool, listeners: Vec<BrokerListener>,
        features: Vec<FeatureLevels>,
    }
    UnregisterControllerRecord { id: i32 }
    RemoveScramRecord { name: String, mechanism: i8 }

    SnapshotHeaderRecord { version: i16, last_timestamp_ms: i64 }
    SnapshotFooterRecord { version: i16 }
    KRaftVersionRecord { version: i16, level: i16 }
    VotersRecord { version: i16, voters: Vec<Voter> }
    Voter { id: i32, directory: Uuid, endpoints: Vec<Endpoint>, kraft_levels: Levels }
    Levels { min: i16, max: i16 }
}

/// The first number of every value of a data record.
const FRAME_VERSION: u32 = 1;

macro_rules! records {
    (data { $($data:ident($of:ident) = $kind:literal, $version:literal;)* }
     control { $($control:ident($message:ident) = $key:literal;)* }) => {
        /// Any record. Control records concern the log itself, and have batches of their own.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum LogRecord {
            $($data($of),)*
            $($control($message),)*
        }

        impl LogRecord {
            /// The type of a control record. `None` for a data record.
            pub const fn control_type(&self) -> Option<i16> {
                match self {
                    $(Self::$control(_) => Some($key),)*
                    _ => None,
                }
            }

            pub(super) fn write_value(&self, bytes: &mut Vec<u8>) {
                let mut to = Writer { bytes, form: Form { version: 0, is_flexible: true } };
                match self {
                    $(Self::$data(record) => {
                        for number in [FRAME_VERSION, $kind, $version] {
                            to.varint(number.into());
                        }
                        to.form.version = $version;
                        record.write(&mut to);
                    })*
                    $(Self::$control(record) => record.write(&mut to),)*
                }
            }

            pub(super) fn read_value(control: Option<i16>, bytes: &[u8]) -> Result<Self, Malformed> {
                let from = &mut Reader::new(bytes, Form { version: 0, is_flexible: true });
                let record = match control {
                    $(Some($key) => Self::$control(Field::read(from)?),)*
                    Some(_) => return Err(Malformed("a control record has an unknown type")),
                    None => match [from.varint()?, from.varint()?, from.varint()?] {
                        $([FRAME_VERSION, $kind, $version] => {
                            from.form.version = $version;
                            Self::$data(Field::read(from)?)
                        })*
                        _ => return Err(Malformed("a record has an unknown type or version")),
                    },
                };
                if from.rest.is_empty() { Ok(record) } else { Err(Malformed("a record is too long")) }
            }
        }
    };
}

records! {
    data {
        RegisterBroker(RegisterBrokerRecord) = 0, 3;
        UnregisterBroker(UnregisterBrokerRecord) = 1, 0;
        Topic(TopicRecord) = 2, 0;
        Partition(PartitionRecord) = 3, 2;
        Config(ConfigRecord) = 4, 0;
        RemoveTopic(RemoveTopicRecord) = 9, 0;
        Scram(ScramRecord) = 11, 0;
        FeatureLevel(FeatureLevelRecord) = 12, 0;
        Quota(QuotaRecord) = 14, 0;
        ProducerIds(ProducerIdsRecord) = 15, 0;
        Acl(AclRecord) = 18, 0;
        RemoveAcl(RemoveAclRecord) = 19, 0;
        NoOp(NoOpRecord) = 20, 0;
        RemoveScram(RemoveScramRecord) = 22, 0;
        Token(TokenRecord) = 10, 0;
        RemoveToken(RemoveTokenRecord) = 26, 0;
        RegisterController(RegisterControllerRecord) = 27, 0;
        UnregisterController(UnregisterControllerRecord) = 29, 0;
        PartitionWithoutElr(PartitionRecord) = 3, 1;
        BrokerWithCordons(RegisterBrokerRecord) = 0, 4;
    }
    control {
        SnapshotHeader(SnapshotHeaderRecord) = 3;
        SnapshotFooter(SnapshotFooterRecord) = 4;
        KRaftVersion(KRaftVersionRecord) = 5;
        Voters(VotersRecord) = 6;
    }
}
