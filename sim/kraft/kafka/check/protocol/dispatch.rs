//! Finds the rule for a request, also for one in an envelope (KIP-590).

use std::fmt::Debug;
use std::net::IpAddr;

use yakt_controller::kafka::protocol::quorum::{
    self, ApiVersionsRequest, EnvelopeRequest, EnvelopeResponse,
};
use yakt_controller::kafka::protocol::security::{self, Principal, acl};
use yakt_controller::kafka::protocol::wire::{Field, Form, Reader};
use yakt_controller::kafka::protocol::{
    APIS, Header, Request, admin, brokers, controllers, decode_response, reencode, tokens,
};

use super::case::{Caller, Case, Checked, Read, Sasl, Scene, ensure};
use super::points::{self, error};
use super::writes;
use crate::kafka::security::ANONYMOUS;

/// The error codes of an answer, or the rule that it breaks.
type Judged = Result<Vec<i16>, String>;

/// The position of the client id in the frame of a request.
pub(in crate::kafka) const CLIENT_ID_AT: usize = 8;

/// The requests that Kafka's `ApiKeys` calls forwardable.
pub(in crate::kafka) const fn is_forwardable(key: i16) -> bool {
    matches!(key, 19 | 20 | 30 | 31 | 33 | 37..=40 | 43..=46 | 49 | 51 | 55 | 57 | 64 | 67 | 80 | 81 | 94)
}

fn is_served(header: Header) -> bool {
    APIS.iter().any(|api| api.key == header.key && api.versions.contains(&header.version))
}

/// Judges the `answer` to the request in `frame`. It is `None` if the outcome is unknown.
pub(super) fn judge(case: &mut Case<'_>, frame: &[u8], answer: Option<&[u8]>) -> Checked {
    let (header, _) = Header::read(frame).map_err(|_| "a frame without a header gets an answer")?;
    case.version = header.version;
    let rest = &mut Reader::new(&frame[CLIENT_ID_AT..], Form { version: 0, is_flexible: false });
    case.caller.client_id = Option::read(rest).map_err(|it| it.to_string())?.unwrap_or_default();
    let needs_user = !matches!(header.key, 17 | 18 | 36);
    let is_admitted = match case.caller.sasl {
        Sasl::Failed => false,
        _ if !needs_user => true,
        Sasl::Done => case.local().any(|at| {
            // A new password keeps a session, and the removal of its credential ends it.
            let user = case.caller.principal.trim_start_matches("User:");
            at.image.users.contains_key(&(user.to_owned(), 1))
        }),
        sasl => sasl != Sasl::Begun && !case.caller.principal.is_empty(),
    };
    if !is_admitted || !(is_served(header) || header.key == ApiVersionsRequest::API.key) {
        return Err(format!(
            "{header:?} of {:?} gets an answer, but must end its connection",
            case.caller
        ));
    }
    macro_rules! rules {
        ($($rule:path: $($request:ty),*;)*) => {$($(
            if header.key == <$request>::API.key {
                return decoded::<$request>(case, frame, answer, $rule);
            }
        )*)*};
    }
    rules! {
        open_envelope: EnvelopeRequest;
        read: quorum::FetchRequest, quorum::FetchSnapshotRequest, ApiVersionsRequest,
            quorum::DescribeQuorumRequest, quorum::DescribeClusterRequest,
            admin::DescribeConfigsRequest, admin::ListPartitionReassignmentsRequest,
            security::DescribeAclsRequest, security::SaslHandshakeRequest,
            security::SaslAuthenticateRequest,
            controllers::AddRaftVoterRequest, controllers::RemoveRaftVoterRequest;
        writes::judge: admin::CreateTopicsRequest, admin::CreatePartitionsRequest,
            admin::DeleteTopicsRequest, admin::ElectLeadersRequest,
            admin::AlterPartitionReassignmentsRequest, admin::AlterConfigsRequest,
            admin::IncrementalAlterConfigsRequest, admin::UpdateFeaturesRequest,
            admin::UnregisterBrokerRequest,
            brokers::BrokerRegistrationRequest, brokers::BrokerHeartbeatRequest,
            brokers::AlterPartitionRequest, brokers::AllocateProducerIdsRequest,
            brokers::AssignReplicasToDirsRequest,
            security::CreateAclsRequest, security::DeleteAclsRequest,
            security::AlterClientQuotasRequest, security::AlterUserScramCredentialsRequest,
            tokens::CreateDelegationTokenRequest, tokens::RenewDelegationTokenRequest,
            tokens::ExpireDelegationTokenRequest,
            controllers::ControllerRegistrationRequest, controllers::UnregisterControllerRequest;
    }
    Err(format!("the model has no rule for {header:?}"))
}

fn decoded<R: Request<Response: Debug> + Debug + Default>(
    case: &mut Case<'_>,
    frame: &[u8],
    answer: Option<&[u8]>,
    rule: fn(&R, Option<&R::Response>, &mut Case<'_>) -> Judged,
) -> Checked {
    let malformed = |error| format!("a {} or its answer is malformed: {error}", R::API.name);
    let (header, rest) = Header::read(frame).map_err(malformed)?;
    // `ApiVersions` answers an unknown version in version 0.
    let (request, version) = if is_served(header) {
        (header.body(rest).map_err(malformed)?, header.version)
    } else {
        (R::default(), 0)
    };
    let answer =
        answer.map(|it| decode_response::<R>(it, version)).transpose().map_err(malformed)?;
    let ((id, answer), is_forwarded) = (answer.unzip(), case.caller.is_forwarded);
    let judged = rule(&request, answer.as_ref(), case).and_then(|codes| {
        // A broker passes the content to its client, and would not look up the leader.
        let is_misdirected = codes.contains(&error::NOT_CONTROLLER)
            || codes.contains(&error::NOT_LEADER_OR_FOLLOWER);
        ensure(
            !(is_forwarded && is_misdirected),
            "its envelope hides that the node does not lead",
        )?;
        case.points.extend(points::reached(&R::API, version, is_forwarded, &codes));
        ensure(id.is_none_or(|id| id == header.correlation_id), "it has another correlation id")
    });
    // The message about the content of an envelope is complete.
    if case.caller.is_forwarded != is_forwarded {
        return judged;
    }
    let (name, Case { nanos, caller, .. }) = (R::API.name, case);
    judged.map_err(|what| {
        format!(
            "wrong answer to a {name}: {what}\nversion {version} at {nanos} ns by {caller:?}\n\
             {request:?}\n{answer:?}"
        )
    })
}

fn read<R: Read>(request: &R, answer: Option<&R::Response>, case: &mut Case<'_>) -> Judged {
    answer.map_or(Ok(vec![]), |answer| request.judge(answer, case))
}

fn client(envelope: &EnvelopeRequest) -> Option<Caller> {
    let fields = envelope.principal.as_ref()?.strip_prefix(&[0, 0])?;
    let it =
        Principal::read(&mut Reader::new(fields, Form { version: 0, is_flexible: true })).ok()?;
    let address: IpAddr = match envelope.client_address[..] {
        [a, b, c, d] => [a, b, c, d].into(),
        ref other => <[u8; 16]>::try_from(other).ok()?.into(),
    };
    let (principal, address) = (format!("{}:{}", it.kind, it.name), Some(address.to_canonical()));
    Some(Caller { principal, address, has_token: it.has_token, ..Caller::default() })
}

fn check_envelope(envelope: &EnvelopeRequest, at: &Scene<'_>) -> Result<(), i16> {
    let header =
        Header::read(&envelope.request).ok().map(|it| it.0).filter(|it| is_forwardable(it.key));
    writes::require(is_served(header.ok_or(error::INVALID_REQUEST)?), error::UNSUPPORTED_VERSION)?;
    at.may(acl::CLUSTER_ACTION)?;
    let has_client = client(envelope).is_some() || at.setup.allows_without_acl.is_none();
    writes::require(has_client, error::PRINCIPAL_DESERIALIZATION_FAILURE)?;
    writes::require(reencode(&envelope.request).is_ok(), error::INVALID_REQUEST)
}

fn open_envelope(
    envelope: &EnvelopeRequest,
    answer: Option<&EnvelopeResponse>,
    case: &mut Case<'_>,
) -> Judged {
    let (code, inner) = answer.map_or((error::NONE, None), |it| (it.error, it.response.as_deref()));
    ensure(
        answer.is_none() || inner.is_some() == (code == error::NONE),
        "it needs an error or a content",
    )?;
    case.expect(code, (), |at| check_envelope(envelope, at))?;
    case.was_turned_away = code == error::NOT_CONTROLLER;
    case.is_open = case.was_turned_away;
    if inner.is_some() || case.seeks_cause {
        let anonymous = Caller { principal: ANONYMOUS.to_owned(), ..Caller::default() };
        case.caller = Caller { is_forwarded: true, ..client(envelope).unwrap_or(anonymous) };
        // The node proves its leadership before it opens an envelope.
        case.own = case.first;
        judge(case, &envelope.request, inner)?;
    } else if let Ok((Header { key, .. }, _)) = Header::read(&envelope.request) {
        let refused = APIS.iter().find(|api| api.key == key && !is_forwardable(key));
        case.points.extend(refused.map(|api| points::of_route(api, true)));
    }
    Ok(vec![code])
}
