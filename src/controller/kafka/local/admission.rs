//! The callers that a listener admits.

use yakt_cluster::env::Env;
use yakt_cluster::node::protection::KafkaPort;
use yakt_cluster::transport::{TlsMode, Transport};

use super::LocalController;
use crate::kafka::security::{ClientAuth, SaslMechanism, SecurityProtocol};

/// The security of a listener in Kafka's terms.
pub(in crate::kafka) struct Admission {
    /// Every protocol that the listener serves. A listener of Kafka has exactly one.
    pub(in crate::kafka) protocols: Vec<SecurityProtocol>,
    /// Empty without SASL.
    pub(in crate::kafka) mechanisms: Vec<SaslMechanism>,
    pub(in crate::kafka) client_auth: ClientAuth,
}

impl<E: Env> LocalController<E> {
    pub(in crate::kafka) fn transport(&self) -> &Transport {
        let node = self.node();
        node.kafka_transport().get().unwrap_or(node.transport())
    }

    pub(in crate::kafka) fn requires_tls(&self) -> bool {
        self.admission().protocols.iter().all(|it| it.has_tls())
    }

    /// Whether the port presents and trusts the same certificates as the node's other ports.
    pub(in crate::kafka) fn shares_certificates(&self) -> bool {
        let own = self.options.security.as_ref();
        self.node().transport().mode().is_some()
            && own.is_none_or(|it| it.protocol.has_tls() && it.tls.is_none())
    }

    /// The security of the port, for the rules of its node.
    pub(in crate::kafka) fn port(&self, is_exposed: bool) -> KafkaPort {
        let (admission, is_stated) = (self.admission(), self.options.security.is_some());
        let is_optional = is_stated && admission.client_auth != ClientAuth::Required;
        KafkaPort {
            is_exposed,
            admits_strangers: admission.protocols.contains(&SecurityProtocol::Plaintext)
                || (is_optional && admission.protocols == [SecurityProtocol::Ssl]),
            is_stated,
            shares_certificates: self.shares_certificates(),
            authorizer: self.options.authorizes,
            is_shadow: !self.options.shadow.is_empty(),
        }
    }

    pub(in crate::kafka) fn admission(&self) -> Admission {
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
        let mode = self.node().transport().mode();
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
