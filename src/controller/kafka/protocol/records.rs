//! The records of `__cluster_metadata`, in their versions for `metadata.version` 21 to 33.
//!
//! The log of an upgraded cluster also has older versions, which are only read.

use bytes::Bytes;
use uuid::Uuid;

use super::brokers::BrokerListener;
use super::quorum::{Endpoint, FeatureLevels};
use super::security::EntityPart;
use super::wire::{Field, Form, Malformed, Reader, Writer, messages};

messages! {
    RegisterBrokerRecord {
        broker_id: i32,
        is_migrating: bool [2..],
        incarnation: Uuid,
        broker_epoch: i64,
        listeners: Vec<BrokerListener>,
        features: Vec<FeatureLevels>,
        rack: Option<String>,
        is_fenced: bool,
        in_controlled_shutdown: bool [1..],
        log_dirs: Vec<Uuid> [3..] {0}, cordoned_dirs: Option<Vec<Uuid>> [4..] {1},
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
        directories: Vec<Uuid> [1..],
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

    PartitionChangeRecord {
        index: i32,
        topic: Uuid,
        isr: Option<Vec<i32>> {0},
        leader: i32 {1} = SAME_LEADER,
        replicas: Option<Vec<i32>> {2},
        removing: Option<Vec<i32>> {3},
        adding: Option<Vec<i32>> {4},
        recovery_state: i8 {5} = -1,
        elr: Option<Vec<i32>> [2..] {6},
        last_known_elr: Option<Vec<i32>> [2..] {7},
        directories: Option<Vec<Uuid>> [1..] {8},
    }
    BrokerChangeRecord {
        broker_id: i32,
        broker_epoch: i64,
        fenced: i8 {0},
        in_controlled_shutdown: i8 [1..] {1},
        log_dirs: Vec<Uuid> [2..] {2},
        cordoned_dirs: Option<Vec<Uuid>> [3..] {3},
    }
    FencingRecord { broker_id: i32, broker_epoch: i64 }
    ZkStateRecord { state: i8 }
    TransactionRecord { remark: Option<String> {0} }
    ClearElrRecord { topic: String }

    LeaderChangeRecord { version: i16, leader: i32, voters: Vec<VoterKey>, granting: Vec<VoterKey> }
    VoterKey { id: i32 }
    SnapshotHeaderRecord { version: i16, last_timestamp_ms: i64 }
    SnapshotFooterRecord { version: i16 }
    KRaftVersionRecord { version: i16, level: i16 }
    VotersRecord { version: i16, voters: Vec<Voter> }
    Voter { id: i32, directory: Uuid, endpoints: Vec<Endpoint>, kraft_levels: Levels }
    Levels { min: i16, max: i16 }
}

/// The `leader` of a change that keeps the leader.
pub const SAME_LEADER: i32 = -2;

/// The first number of every value of a data record.
const FRAME_VERSION: u32 = 1;

macro_rules! records {
    (data { $($data:ident($of:ident) = $kind:literal, $version:literal $([$older:pat])?;)* }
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

            pub(crate) fn write_value(&self, bytes: &mut Vec<u8>) {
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

            #[allow(unused_parens, clippy::manual_range_patterns, reason = "one pattern serves all")]
            pub(super) fn read_value(control: Option<i16>, bytes: &[u8]) -> Result<Self, Malformed> {
                let from = &mut Reader::new(bytes, Form { version: 0, is_flexible: true });
                let record = match control {
                    $(Some($key) => Self::$control(Field::read(from)?),)*
                    Some(_) => return Err(Malformed("a control record has an unknown type")),
                    None => match [from.varint()?, from.varint()?, from.varint()?] {
                        $([FRAME_VERSION, $kind, version @ ($version $(| $older)?)] => {
                            from.form.version = version.try_into().unwrap_or($version);
                            Self::$data(Field::read(from)?)
                        })*
                        _ => return Err(Malformed("a record has an unknown type or version")),
                    },
                };
                if from.has_skipped {
                    return Err(Malformed("a record has an unknown field"));
                }
                if from.rest.is_empty() { Ok(record) } else { Err(Malformed("a record is too long")) }
            }
        }
    };
}

records! {
    data {
        RegisterBroker(RegisterBrokerRecord) = 0, 3 [0..3];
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
        PartitionWithoutElr(PartitionRecord) = 3, 1 [0];
        BrokerWithCordons(RegisterBrokerRecord) = 0, 4;
        PartitionChange(PartitionChangeRecord) = 5, 2 [0..2];
        FenceBroker(FencingRecord) = 7, 0;
        UnfenceBroker(FencingRecord) = 8, 0;
        BrokerChange(BrokerChangeRecord) = 17, 3 [0..3];
        ZkState(ZkStateRecord) = 21, 0;
        BeginTransaction(TransactionRecord) = 23, 0;
        EndTransaction(NoOpRecord) = 24, 0;
        AbortTransaction(TransactionRecord) = 25, 0;
        ClearElr(ClearElrRecord) = 28, 0;
    }
    control {
        SnapshotHeader(SnapshotHeaderRecord) = 3;
        SnapshotFooter(SnapshotFooterRecord) = 4;
        KRaftVersion(KRaftVersionRecord) = 5;
        Voters(VotersRecord) = 6;
        LeaderChange(LeaderChangeRecord) = 2;
    }
}
