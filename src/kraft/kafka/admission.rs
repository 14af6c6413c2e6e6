//! The callers that a listener admits.

use super::front::Front;
use super::security::{ClientAuth, SaslMechanism, SecurityProtocol};
use crate::env::Env;
use crate::transport::{TlsMode, Transport};

/// The security of a listener in Kafka's terms.
pub(super) struct Admission {
    /// Every protocol that the listener serves. A listener of Kafka has exactly one.
    pub(super) protocols: Vec<SecurityProtocol>,
    /// Empty without SASL.
    pub(super) mechanisms: Vec<SaslMechanism>,
    pub(super) client_auth: ClientAuth,
}

impl<E: Env> Front<E> {
    pub(super) fn transport(&self) -> &Transport {
        let node = self.service.node();
        node.kafka_transport().get().unwrap_or(node.transport())
    }

    pub(super) fn requires_tls(&self) -> bool {
        self.admission().protocols.iter().all(|it| it.has_tls())
    }

    pub(super) fn admission(&self) -> Admission {
        use SecurityProtocol::{Plaintext, SaslSsl, Ssl};
        if let Some(own) = &self.options.security {
            return Admission {
                protocols: vec![own.protocol],
                mechanisms: if own.protocol.has_sasl() {
                    own.mechanisms.clone()
                } else {
                    Vec::new()
                },
                client_auth: if own.protocol.has_tls() {
                    own.client_auth
                } else {
                    ClientAuth::None
                },
            };
        }
        let mode = self.service.node().transport().mode();
        let protocols = match mode.map(|mode| self.options.tls_mode.unwrap_or(mode)) {
            None => vec![Plaintext],
            Some(TlsMode::Require) => vec![Ssl, SaslSsl],
            Some(_) => vec![Plaintext, Ssl, SaslSsl],
        };
        let mechanisms = Vec::from_iter(mode.map(|_| SaslMechanism::Plain));
        let client_auth = mode.map_or(ClientAuth::None, |_| ClientAuth::Requested);
        Admission { protocols, mechanisms, client_auth }
    }
}
