//! The bytes of Kafka's protocol: the messages and records that a controller needs.
//!
//! Each message is declared once, with the fields of the versions that YAKt serves. The order, the
//! versions and the tags are those of Kafka's definitions. Frames here lack their length prefix.
//!
//! The simulator and the fuzzer use this module. Semantic versioning does not cover it.

#![allow(
    missing_docs,
    clippy::missing_errors_doc,
    reason = "Kafka's protocol guide describes the fields"
)]
#![allow(clippy::struct_excessive_bools, reason = "the protocol fixes the fields")]

use std::ops::RangeInclusive;

pub mod admin;
pub mod batch;
pub mod brokers;
pub mod code;
pub mod controllers;
pub mod election;
pub mod logs;
pub mod quorum;
pub mod records;
pub mod security;
pub mod tokens;
pub mod wire;

use self::wire::{FIXED, Field, Form, Malformed, Reader, Writer};

/// The name of the topic that brokers fetch. It has only partition 0.
pub const METADATA_TOPIC: &str = "__cluster_metadata";

/// The id of [`METADATA_TOPIC`].
pub const METADATA_TOPIC_ID: uuid::Uuid = uuid::Uuid::from_u128(1);

/// The names of Kafka's security protocols, by id.
pub const SECURITY_PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

/// The ids of the owners of configs.
pub mod resource {
    pub const TOPIC: i8 = 2;
    pub const BROKER: i8 = 4;
    pub const BROKER_LOGGER: i8 = 8;
    pub const CLIENT_METRICS: i8 = 16;
    pub const GROUP: i8 = 32;
}

/// One kind of request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Api {
    pub key: i16,
    pub name: &'static str,
    pub versions: RangeInclusive<i16>,
    first_flexible: i16,
}

impl Api {
    pub const fn form(&self, version: i16) -> Form {
        Form { version, is_flexible: version >= self.first_flexible }
    }

    /// Whether the header of a response ends with tagged fields. A client must be able to read the
    /// answer to `ApiVersions` before it knows any version.
    const fn has_response_tags(&self, version: i16) -> bool {
        self.form(version).is_flexible && self.key != quorum::ApiVersionsRequest::API.key
    }
}

/// The body of a request.
pub trait Request: Field {
    const API: Api;
    type Response: Field;
}

/// Calls the macro `$then` with every request: its module and type, its response, its key, its
/// versions, its first flexible version, the method of the server's part that answers it, and the
/// five columns of its `Handling`.
macro_rules! with_apis {
    ($then:ident) => {
        $then! {
            quorum::FetchRequest => FetchResponse,
                1, 17..=18, 12, log.fetch, Direct, Principal, Unaudited, Kept, Bounded;
            security::SaslHandshakeRequest => SaslHandshakeResponse,
                17, 0..=1, 99, sasl.begin_sasl, Direct, Anyone, Unaudited, Kept, Bounded;
            quorum::ApiVersionsRequest => ApiVersionsResponse,
                18, 0..=4, 3, log.api_versions, Direct, Anyone, Unaudited, Kept, Bounded;
            admin::CreateTopicsRequest => CreateTopicsResponse,
                19, 2..=7, 5, admin.create_topics, Forwarded, Principal, Audited, Kept, Bounded;
            admin::DeleteTopicsRequest => DeleteTopicsResponse,
                20, 1..=6, 4, admin.delete_topics, Forwarded, Principal, Audited, Kept, Bounded;
            security::DescribeAclsRequest => DescribeAclsResponse,
                29, 1..=3, 2, admin.describe_acls, Direct, Principal, Unaudited, Kept, Searching;
            security::CreateAclsRequest => CreateAclsResponse,
                30, 1..=3, 2, admin.create_acls, Forwarded, Principal, Audited, Changed, Bounded;
            security::DeleteAclsRequest => DeleteAclsResponse,
                31, 1..=3, 2, admin.delete_acls, Forwarded, Principal, Audited, Changed, Searching;
            admin::DescribeConfigsRequest => DescribeConfigsResponse,
                32, 1..=4, 4, admin.describe_configs, Direct, Principal, Unaudited, Kept, Searching;
            admin::AlterConfigsRequest => AlterConfigsResponse,
                33, 0..=2, 2, admin.replace_configs, Forwarded, Principal, Audited, Kept, Bounded;
            security::SaslAuthenticateRequest => SaslAuthenticateResponse,
                36, 0..=2, 2, sasl.sign_in, Direct, Anyone, Unaudited, Kept, Bounded;
            admin::CreatePartitionsRequest => CreatePartitionsResponse,
                37, 0..=3, 2, admin.grow_topics, Forwarded, Principal, Audited, Kept, Bounded;
            tokens::CreateDelegationTokenRequest => CreateDelegationTokenResponse,
                38, 1..=3, 2, admin.create_token, Forwarded, Principal, Audited, Kept, Bounded;
            tokens::RenewDelegationTokenRequest => TokenExpiryResponse,
                39, 1..=2, 2, admin.renew_token, Forwarded, Principal, Audited, Kept, Searching;
            tokens::ExpireDelegationTokenRequest => TokenExpiryResponse,
                40, 1..=2, 2, admin.expire_token, Forwarded, Principal, Audited, Kept, Searching;
            admin::ElectLeadersRequest => ElectLeadersResponse,
                43, 0..=2, 2, admin.elect_leaders, Forwarded, Principal, Audited, Kept, Searching;
            admin::IncrementalAlterConfigsRequest => AlterConfigsResponse,
                44, 0..=1, 1, admin.edit_configs, Forwarded, Principal, Audited, Kept, Bounded;
            admin::AlterPartitionReassignmentsRequest => AlterPartitionReassignmentsResponse,
                45, 0..=1, 0, admin.move_partitions, Forwarded, Principal, Audited, Kept, Bounded;
            admin::ListPartitionReassignmentsRequest => ListPartitionReassignmentsResponse,
                46, 0..=0, 0, admin.list_moves, Forwarded, Principal, Unaudited, Kept, Searching;
            security::AlterClientQuotasRequest => AlterClientQuotasResponse,
                49, 0..=1, 1, admin.alter_quotas, Forwarded, Principal, Audited, Kept, Bounded;
            security::AlterUserScramCredentialsRequest => AlterUserScramCredentialsResponse,
                51, 0..=0, 0, admin.alter_scram, Forwarded, Principal, Audited, Changed, Bounded;
            quorum::DescribeQuorumRequest => DescribeQuorumResponse,
                55, 0..=2, 0, log.describe_quorum, Forwarded, Principal, Unaudited, Kept, Bounded;
            brokers::AlterPartitionRequest => AlterPartitionResponse,
                56, 2..=3, 0, brokers.alter_isrs, Direct, Principal, Unaudited, Kept, Bounded;
            admin::UpdateFeaturesRequest => UpdateFeaturesResponse,
                57, 0..=2, 0, admin.update_features, Forwarded, Principal, Audited, Kept, Bounded;
            quorum::EnvelopeRequest => EnvelopeResponse,
                58, 0..=0, 0, open_envelope, Direct, Principal, Unaudited, Kept, Bounded;
            quorum::FetchSnapshotRequest => FetchSnapshotResponse,
                59, 0..=1, 0, log.fetch_snapshot, Direct, Principal, Unaudited, Kept, Bounded;
            quorum::DescribeClusterRequest => DescribeClusterResponse,
                60, 0..=2, 0, log.describe_cluster, Direct, Principal, Unaudited, Kept, Bounded;
            brokers::BrokerRegistrationRequest => BrokerRegistrationResponse,
                62, 0..=4, 0, brokers.register, Direct, Principal, Unaudited, Kept, Bounded;
            brokers::BrokerHeartbeatRequest => BrokerHeartbeatResponse,
                63, 0..=2, 0, brokers.heartbeat, Direct, Principal, Unaudited, Kept, Bounded;
            admin::UnregisterBrokerRequest => UnregisterBrokerResponse,
                64, 0..=0, 0, brokers.unregister, Forwarded, Principal, Audited, Kept, Bounded;
            brokers::AllocateProducerIdsRequest => AllocateProducerIdsResponse,
                67, 0..=0, 0, brokers.allocate_producer_ids, Forwarded, Principal, Unaudited, Kept, Bounded;
            controllers::ControllerRegistrationRequest => ControllerResponse,
                70, 0..=0, 0, brokers.register_controller, Direct, Principal, Unaudited, Kept, Bounded;
            brokers::AssignReplicasToDirsRequest => AssignReplicasToDirsResponse,
                73, 0..=0, 0, brokers.assign_directories, Direct, Principal, Unaudited, Kept, Bounded;
            controllers::AddRaftVoterRequest => ControllerResponse,
                80, 0..=1, 0, brokers.add_voter, Forwarded, Principal, Unaudited, Kept, Bounded;
            controllers::RemoveRaftVoterRequest => ControllerResponse,
                81, 0..=0, 0, brokers.remove_voter, Forwarded, Principal, Unaudited, Kept, Bounded;
            controllers::UnregisterControllerRequest => ControllerResponse,
                94, 0..=0, 0, brokers.unregister_controller, Forwarded, Principal, Audited, Kept, Bounded;
        }
    };
}

pub(super) use with_apis;

macro_rules! apis {
    ($($module:ident::$request:ident => $response:ident, $key:literal, $versions:expr,
       $flexible:literal, $($handler:ident).+ $(, $handling:ident)+;)*) => {
        $(impl Request for $module::$request {
            const API: Api = Api {
                key: $key,
                name: stringify!($request),
                versions: $versions,
                first_flexible: $flexible,
            };
            type Response = $module::$response;
        })*

        /// Every kind of request, by key.
        pub const APIS: &[Api] = &[$($module::$request::API),*];

        /// Decodes the request in `frame`, and encodes it again. For the fuzzer.
        pub fn reencode(frame: &[u8]) -> Result<Vec<u8>, Malformed> {
            let (header, body) = Header::read(frame)?;
            match header.key {
                $($key => Ok(encode_request(&header.body::<$module::$request>(body)?, header.version, 0)),)*
                _ => Err(Malformed("it has an unknown key")),
            }
        }
    };
}

with_apis!(apis);

/// The start of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    pub key: i16,
    pub version: i16,
    pub correlation_id: i32,
}

impl Header {
    /// Reads the start of `frame`, and returns the rest.
    pub fn read(frame: &[u8]) -> Result<(Self, &[u8]), Malformed> {
        let from = &mut Reader::new(frame, FIXED);
        let (key, version) = (Field::read(from)?, Field::read(from)?);
        Ok((Self { key, version, correlation_id: Field::read(from)? }, from.rest))
    }

    /// The `client.id` in the `rest` of a frame. `None` if it is null or malformed.
    pub(crate) fn client_id(rest: &[u8]) -> Option<&str> {
        let (length, rest) = rest.split_first_chunk()?;
        str::from_utf8(rest.get(..usize::try_from(i16::from_be_bytes(*length)).ok()?)?).ok()
    }

    /// Reads the request from the `rest` of its frame. Like Kafka, this ignores bytes after it.
    pub fn body<R: Request>(self, rest: &[u8]) -> Result<R, Malformed> {
        let from = &mut Reader::new(rest, FIXED);
        let client_id_bytes = i16::read(from)?;
        from.take(usize::try_from(client_id_bytes).unwrap_or(0))?;
        from.form = R::API.form(self.version);
        if from.form.is_flexible {
            from.tags(|_, _| Ok(()))?;
        }
        R::read(from)
    }

    /// Appends the response to this request to `bytes`.
    pub fn respond<R: Request>(self, response: &R::Response, bytes: &mut Vec<u8>) {
        let to = &mut Writer { bytes, form: R::API.form(self.version) };
        self.correlation_id.write(to);
        if R::API.has_response_tags(self.version) {
            to.varint(0);
        }
        response.write(to);
    }
}

/// The frame of a request without a client id.
pub fn encode_request<R: Request>(request: &R, version: i16, correlation_id: i32) -> Vec<u8> {
    let mut bytes = Vec::new();
    let to = &mut Writer { bytes: &mut bytes, form: FIXED };
    R::API.key.write(to);
    version.write(to);
    correlation_id.write(to);
    None::<String>.write(to);
    to.form = R::API.form(version);
    if to.form.is_flexible {
        to.varint(0);
    }
    request.write(to);
    bytes
}

/// The correlation id and the body in the frame of a response.
pub fn decode_response<R: Request>(
    frame: &[u8],
    version: i16,
) -> Result<(i32, R::Response), Malformed> {
    let from = &mut Reader::new(frame, R::API.form(version));
    let correlation_id = i32::read(from)?;
    if R::API.has_response_tags(version) {
        from.tags(|_, _| Ok(()))?;
    }
    let response = Field::read(from)?;
    if from.rest.is_empty() {
        Ok((correlation_id, response))
    } else {
        Err(Malformed("it is too long"))
    }
}
