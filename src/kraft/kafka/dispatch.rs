//! Passes a request to its handler, also one that a broker forwards in an envelope (KIP-590).

use std::pin::Pin;

use super::front::Front;
use super::protocol::quorum::{ApiVersionsRequest, EnvelopeRequest, EnvelopeResponse};
use super::protocol::{self, APIS, Header, Request, code, with_apis};
use crate::env::Env;

/// The keys of the requests that a broker may forward.
const FORWARDED: [i16; 12] = [19, 20, 33, 37, 43, 44, 45, 46, 55, 57, 64, 67];

/// The key of `Metadata`, the first request of a client that takes this port for a broker's.
const METADATA: i16 = 3;

/// The key of `SaslHandshake`.
const SASL_HANDSHAKE: i16 = 17;

macro_rules! dispatch {
    ($($module:ident::$request:ident => $response:ident, $key:literal, $versions:expr,
       $flexible:literal, $method:ident;)*) => {
        impl<E: Env> Front<E> {
            /// Appends the response to the request with this `header` and `rest` to `answer`.
            async fn dispatch(
                &self,
                header: Header,
                rest: &[u8],
                answer: &mut Vec<u8>,
            ) -> Result<(), protocol::wire::Malformed> {
                match header.key {
                    $($key => {
                        // Boxed, so that a connection does not hold the largest handler's state.
                        let response = Box::pin(self.$method(header.body(rest)?, header.version)).await;
                        header.respond::<protocol::$module::$request>(&response, answer);
                    })*
                    _ => return Err(protocol::wire::Malformed("it has an unknown key")),
                }
                Ok(())
            }
        }
    };
}

with_apis!(dispatch);

type Answering<'a> = Pin<Box<dyn Future<Output = Result<(), String>> + Send + 'a>>;

impl<E: Env> Front<E> {
    /// Appends the response to the request in `frame` to `answer`. After an error, the connection
    /// must be closed, because the protocol has no way to report it.
    pub(super) fn answer<'a>(&'a self, frame: &'a [u8], answer: &'a mut Vec<u8>) -> Answering<'a> {
        Box::pin(async move {
            let (header, rest) =
                Header::read(frame).map_err(|error| format!("bad header: {error}"))?;
            let Header { key, version, .. } = header;
            let api = APIS.iter().find(|api| api.key == key).ok_or_else(|| match key {
                METADATA => "it takes this controller for a broker; give the client a broker's \
                             address, or use --bootstrap-controller"
                    .to_owned(),
                SASL_HANDSHAKE => "it speaks SASL, but this listener is PLAINTEXT".to_owned(),
                _ => format!("requests with the key {key} are not served"),
            })?;
            if api.versions.contains(&version) {
                let answered = self.dispatch(header, rest, answer).await;
                return answered.map_err(|error| format!("bad {}: {error}", api.name));
            }
            if key != ApiVersionsRequest::API.key {
                let (name, served) = (api.name, &api.versions);
                return Err(format!(
                    "{name} has version {version}, not {} to {}; brokers need Kafka 4.0 or later",
                    served.start(),
                    served.end()
                ));
            }
            // The client then asks again, with a version from this answer.
            let mut response = self.api_versions(ApiVersionsRequest::default(), 0).await;
            response.error = code::UNSUPPORTED_VERSION;
            Header { version: 0, ..header }.respond::<ApiVersionsRequest>(&response, answer);
            Ok(())
        })
    }

    async fn open_envelope(&self, envelope: EnvelopeRequest, _: i16) -> EnvelopeResponse {
        let refusal = |error| EnvelopeResponse { response: None, error };
        let header = Header::read(&envelope.request).ok().map(|(header, _)| header);
        let Some(header) = header.filter(|header| FORWARDED.contains(&header.key)) else {
            return refusal(code::INVALID_REQUEST);
        };
        if !APIS.iter().any(|api| api.key == header.key && api.versions.contains(&header.version)) {
            return refusal(code::UNSUPPORTED_VERSION);
        }
        // Only the envelope's own error makes the broker look up the leader.
        if let Err(fault) = self.lead() {
            return refusal(fault.code);
        }
        let mut response = Vec::new();
        match self.answer(&envelope.request, &mut response).await {
            Ok(()) => EnvelopeResponse { response: Some(response.into()), error: code::NONE },
            Err(_) => refusal(code::INVALID_REQUEST),
        }
    }
}
