//! Passes a request to its handler, also one that a broker forwards in an envelope (KIP-590).

use std::net::IpAddr;
use std::pin::Pin;

use yakt_base::author::{Author, Via};
use yakt_cluster::audit::Visit;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::http::sharing::aside;

use super::Server;
use super::handling::{Audit, Handling, Rights, Route, Sender, Work};
use crate::kafka::protocol::quorum::{
    ApiVersionsRequest, DescribeQuorumRequest, EnvelopeRequest, EnvelopeResponse,
};
use crate::kafka::protocol::security::{Principal, acl};
use crate::kafka::protocol::wire::{Field, Form, Reader};
use crate::kafka::protocol::{self, APIS, Header, Request, code, with_apis};
use crate::kafka::security::super_units::has_super_unit;
use crate::kafka::session::{ANONYMOUS, Call, Sasl, Session, java_host};

/// Largest request that the node's thread answers. Its items take some milliseconds at most.
const BRIEF_FRAME_BYTES: usize = 8 << 10;

/// The size of about 3,000 ACLs. The authorizer may read all of them for each item of a request.
const BRIEF_SECURITY_BYTES: usize = 1 << 20;

/// The key of `Metadata`, the first request of a client that takes this port for a broker's.
const METADATA: i16 = 3;

/// Whether a response says that this node does not lead, even for one item. `DescribeQuorum` has
/// its own code for that.
fn is_misdirected(key: i16, response: &impl Field) -> bool {
    let is_quorum = key == DescribeQuorumRequest::API.key;
    response.has_error(code::NOT_CONTROLLER)
        || is_quorum && response.has_error(code::NOT_LEADER_OR_FOLLOWER)
}

/// Logs an operator's request as a whole, unless the lines of its changes say everything. An item
/// that is refused before it becomes a command has no line of its own.
fn audit(request: &str, error: Option<i16>) {
    if let Some(visit) = Visit::current().filter(|it| error.is_some() || !it.is_audited()) {
        let Author { via, name: caller, address } = visit.author.borrowed();
        let (request, error_code) =
            (request.trim_end_matches("Request"), error.unwrap_or(code::NONE));
        tracing::info!(target: "yakt::audit", caller, address, via = via.as_str(), request, error_code, "request of a Kafka client");
    }
}

macro_rules! dispatch {
    ($($module:ident::$request:ident => $response:ident, $key:literal, $versions:expr,
       $flexible:literal, $($handler:ident).+ $(, $handling:ident)+;)*) => {
        impl<E: Env> Server<E> {
            /// Appends the response to the request with this `header` and `rest` to `answer`.
            /// Returns whether it [is misdirected](is_misdirected).
            async fn dispatch(
                &self,
                header: Header,
                rest: &[u8],
                call: &Call<'_>,
                answer: &mut Vec<u8>,
            ) -> Result<bool, protocol::wire::Malformed> {
                match header.key {
                    $($key => {
                        // Boxed, so that a connection does not hold the largest handler's state.
                        let response = Box::pin(self.$($handler).+(header.body(rest)?, call)).await;
                        header.respond::<protocol::$module::$request>(&response, answer);
                        if Handling::of($key).is_some_and(|it| it.audit == Audit::Audited) {
                            audit(stringify!($request), response.find_error(None));
                        }
                        Ok(is_misdirected($key, &response))
                    })*
                    _ => Err(protocol::wire::Malformed("it has an unknown key")),
                }
            }
        }
    };
}

with_apis!(dispatch);

type Answering<'a> = Pin<Box<dyn Future<Output = Result<bool, String>> + Send + 'a>>;

impl<E: Env> Server<E> {
    /// Appends the response to the request in `frame` to `answer`. After an error, the connection
    /// must be closed, because the protocol has no way to report it.
    pub(super) async fn answer(
        &self,
        session: &Session,
        frame: &[u8],
        answer: &mut Vec<u8>,
    ) -> Result<(), String> {
        let handling = Header::read(frame).ok().and_then(|(header, _)| Handling::of(header.key));
        let is_open = handling.is_some_and(|it| it.sender == Sender::Anyone);
        let principal = match session.principal(self.local.node()) {
            Err(_) if is_open => String::new(),
            principal => principal?,
        };
        let has_super_unit = session.has_super_unit && matches!(*session.sasl.lock(), Sasl::Unused);
        let call = Call { has_super_unit, ..Call::new(&principal, &session.host, session) };
        self.answer_as(call, frame, answer).await.map(drop)
    }

    fn answer_as<'a>(
        &'a self,
        call: Call<'a>,
        frame: &'a [u8],
        answer: &'a mut Vec<u8>,
    ) -> Answering<'a> {
        Box::pin(async move {
            let (header, rest) =
                Header::read(frame).map_err(|error| format!("bad header: {error}"))?;
            let Header { key, version, .. } = header;
            let known = APIS.iter().find(|api| api.key == key).zip(Handling::of(key));
            let (api, handling) = known.ok_or_else(|| match key {
                METADATA => "it takes this controller for a broker; give the client a broker's \
                             address, or use --bootstrap-controller"
                    .to_owned(),
                _ => format!("requests with the key {key} are not served"),
            })?;
            if api.versions.contains(&version) {
                let (begun, request) = (rt::now::<E>(), api.name.trim_end_matches("Request"));
                if handling.rights == Rights::Changed {
                    yakt_cluster::node::warrant::keep_once_used();
                }
                let via = if call.is_forwarded { Via::Broker } else { Via::Kafka };
                let visit = Visit::new(via, call.principal, call.host);
                let call = Call {
                    version,
                    client_id: Header::client_id(rest).unwrap_or_default(),
                    ..call
                };
                let answering = visit.cover(self.dispatch(header, rest, &call, answer));
                let answered = aside(self.is_large(handling, frame), answering).await;
                self.durations.lock().entry(request).or_default().record(rt::now::<E>() - begun);
                return answered.map_err(|error| format!("bad {}: {error}", api.name));
            }
            if key != ApiVersionsRequest::API.key {
                let (name, served) = (api.name, &api.versions);
                return Err(format!(
                    "{name} has version {version}, not {} to {}; brokers need Kafka 3.9 or later",
                    served.start(),
                    served.end()
                ));
            }
            // The client then asks again, with a version from this answer.
            let mut response = self
                .log
                .api_versions(ApiVersionsRequest::default(), &Call { version: 0, ..call })
                .await;
            response.error = code::UNSUPPORTED_VERSION;
            Header { version: 0, ..header }.respond::<ApiVersionsRequest>(&response, answer);
            Ok(false)
        })
    }

    /// Whether the request in `frame` could keep the node's thread busy for too long.
    fn is_large(&self, handling: Handling, frame: &[u8]) -> bool {
        let security_bytes = || self.local.with_kafka(|kafka| kafka.security.bytes);
        frame.len() > BRIEF_FRAME_BYTES
            || handling.work == Work::Searching
            || (handling.audit == Audit::Audited
                && (self.access.authorizes() || self.access.rehearses())
                && security_bytes().is_some_and(|bytes| bytes > BRIEF_SECURITY_BYTES))
    }

    async fn open_envelope(&self, envelope: EnvelopeRequest, call: &Call<'_>) -> EnvelopeResponse {
        let refusal = |error| EnvelopeResponse { response: None, error };
        let header = Header::read(&envelope.request).ok().map(|(header, _)| header);
        let route = header.and_then(|it| Handling::of(it.key)).map(|it| it.route);
        let (Some(header), Some(Route::Forwarded)) = (header, route) else {
            return refusal(code::INVALID_REQUEST);
        };
        if !APIS.iter().any(|api| api.key == header.key && api.versions.contains(&header.version)) {
            return refusal(code::UNSUPPORTED_VERSION);
        }
        // Only the envelope's own error makes the broker look up the leader. The read finds out
        // whether this node still leads.
        if let Err(fault) = self.access.read_for(call, acl::CLUSTER_ACTION).await {
            return refusal(fault.code);
        }
        let (principal, host, has_token) = match client(&envelope) {
            Some(client) => client,
            None if !self.access.authorizes() => (ANONYMOUS.to_owned(), String::new(), false),
            None => return refusal(code::PRINCIPAL_DESERIALIZATION_FAILURE),
        };
        let call = Call {
            principal: &principal,
            host: &host,
            is_forwarded: true,
            has_token,
            has_super_unit: has_super_unit(&principal),
            ..*call
        };
        if yakt_base::probe::buggify!("the leader may change while an envelope is open") {
            rt::sleep::<E>(yakt_cluster::raft::config::ELECTION_TIMEOUT_MAX).await;
        }
        let mut response = Vec::new();
        match self.answer_as(call, &envelope.request, &mut response).await {
            Ok(true) => refusal(code::NOT_CONTROLLER),
            Ok(false) => EnvelopeResponse { response: Some(response.into()), error: code::NONE },
            Err(_) => refusal(code::INVALID_REQUEST),
        }
    }
}

/// The principal and the host of the client whose request is in `envelope`, and whether it has
/// signed in with a token.
fn client(envelope: &EnvelopeRequest) -> Option<(String, String, bool)> {
    // Kafka's default principal builder writes its version, 0, before the fields.
    let fields = envelope.principal.as_ref()?.strip_prefix(&[0, 0])?;
    let from = &mut Reader::new(fields, Form { version: 0, is_flexible: true });
    let (Principal { kind, name, has_token }, bytes) =
        (Field::read(from).ok()?, &envelope.client_address[..]);
    let four = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    let address = four.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()?;
    Some((format!("{kind}:{name}"), java_host(&address.to_canonical().to_string()), has_token))
}
