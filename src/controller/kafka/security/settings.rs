//! The options of a listener that has the security of one of Kafka's.

use std::collections::BTreeMap;

use yakt_base::access::Secret;
use yakt_cluster::env::Env;
use yakt_cluster::transport::{JavaRules, TlsOptions, Transport};
use yakt_metadata::ListenerName;

use super::names::{ClientAuth, SaslMechanism, SecurityProtocol};

/// Makes the listener serve exactly one protocol, whatever the node's other ports do. The node calls
/// Kafka's controllers with the same protocol and certificates.
#[derive(Clone, Debug)]
pub struct ListenerSecurity {
    /// The only protocol of the listener.
    pub protocol: SecurityProtocol,
    /// The listener's certificates, which need no `OU`. By default, those of the node.
    pub tls: Option<TlsOptions>,
    /// Kafka's `ssl.client.auth`. By default, `SSL` requires a certificate, and `SASL_SSL` asks for
    /// none. A caller with `SSL` and without a certificate is `User:ANONYMOUS`.
    pub client_auth: ClientAuth,
    /// Whether a controller's certificate must name its host.
    pub checks_host: bool,
    /// Whether TLS 1.2 is allowed, besides 1.3.
    pub allows_tls_1_2: bool,
    /// The mechanisms of SASL. By default, all.
    pub mechanisms: Vec<SaslMechanism>,
    /// The passwords of PLAIN, by user. Without them, the SCRAM credentials check a password.
    pub passwords: Option<BTreeMap<String, Secret>>,
    /// The user as which the node signs in at Kafka's controllers.
    pub login: Option<SaslLogin>,
}

/// A listener of the brokers, as the file of one of Kafka's controllers describes it.
#[derive(Clone, Debug)]
pub struct BrokerAccess {
    pub listener: ListenerName,
    pub protocol: SecurityProtocol,
    /// The stores and the login, or the reason why the file lacks them.
    pub security: Result<ListenerSecurity, String>,
}

/// A user of SASL, with its password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SaslLogin {
    pub(crate) mechanism: SaslMechanism,
    pub(crate) user: String,
    pub(crate) password: Secret,
}

impl SaslLogin {
    /// `user` signs in with `mechanism`.
    pub const fn new(mechanism: SaslMechanism, user: String, password: Secret) -> Self {
        Self { mechanism, user, password }
    }
}

impl ListenerSecurity {
    /// The defaults for `protocol`.
    pub fn new(protocol: SecurityProtocol) -> Self {
        use SaslMechanism::{Plain, ScramSha256, ScramSha512};
        let is_ssl = protocol == SecurityProtocol::Ssl;
        Self {
            protocol,
            tls: None,
            client_auth: if is_ssl { ClientAuth::Required } else { ClientAuth::None },
            checks_host: true,
            allows_tls_1_2: true,
            mechanisms: vec![Plain, ScramSha256, ScramSha512],
            passwords: None,
            login: None,
        }
    }

    /// Reads the certificates of a listener that brokers reach at `addr`.
    ///
    /// # Errors
    ///
    /// When they cannot be read, or when brokers with the same settings would refuse them.
    pub fn transport<E: Env>(
        &self,
        env: &E,
        of_node: &Transport,
        addr: &str,
    ) -> Result<Transport, String> {
        if !self.protocol.has_tls() {
            return Ok(Transport::default());
        }
        let options = self.tls.clone().or_else(|| of_node.options());
        let transport = options.map(|it| Transport::like_java(env, it, Some(addr), self.rules()));
        let transport = transport.ok_or_else(|| "it has no certificate".to_owned());
        transport.and_then(|it| it.fault().map_or(Ok(it), Err)).map_err(|fault| {
            format!("the Kafka port cannot use {}: {fault}; see --kafka-tls-cert", self.protocol)
        })
    }

    /// Reads the certificates for calls to such a listener.
    pub(in crate::kafka) fn client_transport<E: Env>(&self, env: &E) -> Result<Transport, String> {
        if !self.protocol.has_tls() {
            return Ok(Transport::default());
        }
        let options = self.tls.clone().ok_or("there is no truststore")?;
        let transport = Transport::like_java(env, options, None, self.rules());
        transport.fault().map_or(Ok(transport), Err)
    }

    fn rules(&self) -> JavaRules {
        JavaRules {
            checks_host: self.checks_host,
            allows_tls_1_2: self.allows_tls_1_2,
            needs_certificate: (self.client_auth != ClientAuth::None)
                .then_some(self.client_auth == ClientAuth::Required),
        }
    }
}
