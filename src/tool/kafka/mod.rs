//! The flags for the listener for Kafka's brokers.
//!
//! A flag overrides the setting in the file of `--kafka-properties`.
//!
//! | file | job |
//! |---|---|
//! | `file` | finds a setting, and lists those that YAKt cannot honour |
//! | `slips` | the lines that would silently have another effect than they seem to |
//! | `security` | the protocol, the authorizer and the secret of tokens |
//! | `sasl`, `jaas` | mechanisms and passwords |
//! | `stores`, `keystore`, `decrypt` | certificates and keys |

use std::path::PathBuf;

use yakt_cli::config::{Addr, ConfigError};
use yakt_controller::kafka::{
    CONNECTIONS_MAX, ID_OFFSET, KafkaOptions, KafkaRelease, SecurityProtocol,
};
use yakt_metadata::{ListenerName, SessionTimeout};

mod decrypt;
mod file;
mod jaas;
mod keystore;
mod sasl;
mod security;
mod slips;
mod stores;

use self::file::ControllerFile;
pub(super) use self::security::Security;

/// Largest size of a string in Kafka's protocol.
const CLUSTER_ID_BYTES_MAX: usize = i16::MAX as usize;

/// The flags that `yakt node` and `yakt up` share. The command must have a flag `kafka`.
#[derive(Clone, clap::Args)]
#[command(next_help_heading = "Kafka")]
#[group(id = "listener")]
#[expect(clippy::doc_markdown, reason = "this is the text of --help")]
pub(super) struct Flags {
    /// The cluster id for Kafka's brokers: any text [default: chosen when Kafka mode begins]
    #[arg(long, value_name = "ID", requires = "kafka", allow_hyphen_values = true, value_parser = cluster_id)]
    cluster_id: Option<String>,
    /// The release of Kafka, 3.9 to 4.4, whose feature levels a new cluster gets [default: 4.0]
    #[arg(long, value_name = "RELEASE", requires = "kafka")]
    kafka_release: Option<KafkaRelease>,
    /// Node N has the Kafka id OFFSET + N, which no broker may have
    #[arg(long, value_name = "OFFSET", requires = "kafka", default_value_t = ID_OFFSET)]
    kafka_id_offset: u32,
    /// The first of the brokers' controller.listener.names [default: CONTROLLER]
    #[arg(long, value_name = "NAME", requires = "kafka")]
    kafka_listener_name: Option<ListenerName>,
    /// The brokers' listener to ask about logs [default: inter.broker.listener.name, or a PLAINTEXT one]
    #[arg(long, value_name = "NAME", requires = "kafka")]
    kafka_broker_listener: Option<ListenerName>,
    /// Milliseconds without a heartbeat after which a broker is fenced [default: 9000]
    #[arg(long, value_name = "MS", requires = "kafka", value_parser = timeout)]
    kafka_session_timeout: Option<SessionTimeout>,
    /// Connections of brokers and tools to accept; a broker opens up to six
    #[arg(long, value_name = "N", requires = "kafka", default_value_t = CONNECTIONS_MAX)]
    kafka_connections: usize,

    /// Kafka's controllers, also as ID@HOST:PORT; a new cluster follows them as their shadow
    #[arg(long, value_name = "HOST:PORT,…", requires = "kafka", value_delimiter = ',', value_parser = controller)]
    kafka_shadow: Vec<Addr>,

    /// The .properties file of one of Kafka's controllers; flags override its settings
    #[arg(long, value_name = "FILE", requires = "kafka")]
    kafka_properties: Option<PathBuf>,

    /// The only protocol on the port of --kafka: PLAINTEXT, SSL, SASL_SSL or SASL_PLAINTEXT
    #[arg(long, value_name = "PROTOCOL", requires = "kafka")]
    kafka_security_protocol: Option<SecurityProtocol>,
}

pub(super) fn cluster_id(text: &str) -> Result<String, String> {
    let id = text.trim();
    if id.is_empty() || id.len() > CLUSTER_ID_BYTES_MAX || id.contains(char::is_control) {
        return Err(format!(
            "expected 1 to {CLUSTER_ID_BYTES_MAX} bytes without control characters"
        ));
    }
    // Kafka's own ids may begin with hyphens, so the parser takes even the next option for an id.
    if id.starts_with("--") && id.parse::<yakt_metadata::KafkaClusterId>().is_err() {
        return Err("this looks like an option; is the id missing?".to_owned());
    }
    Ok(id.to_owned())
}

/// An entry of `controller.quorum.bootstrap.servers`, or of `controller.quorum.voters`.
fn controller(text: &str) -> Result<Addr, String> {
    let text = text.trim();
    let voter = text.split_once('@').filter(|(id, _)| id.parse::<u32>().is_ok());
    let addr = voter.map_or(text, |(_, addr)| addr);
    // Kafka ignores a listener's name before the host.
    addr.split_once("://").map_or(addr, |(_, addr)| addr).parse()
}

pub(super) fn timeout(text: &str) -> Result<SessionTimeout, String> {
    let millis: u32 =
        text.parse().map_err(|_| "expected a number of milliseconds, such as 9000")?;
    SessionTimeout::try_from(millis).map_err(|error| error.to_string())
}

impl Flags {
    /// The settings of a listener that brokers reach at `addr`.
    pub(super) fn options(
        &self,
        addr: String,
        security: &Security,
    ) -> Result<KafkaOptions, ConfigError> {
        let name = self.kafka_listener_name.as_ref();
        let file = self.kafka_properties.as_deref().map(|path| ControllerFile::read(path, name));
        let options = file
            .transpose()
            .and_then(|file| self.with_file(addr, security, &file.unwrap_or_default()));
        let mut options = options.map_err(ConfigError::Usage)?;
        options.token_secret = security.token_secret()?.or(options.token_secret);
        Ok(options)
    }

    fn with_file(
        &self,
        addr: String,
        security: &Security,
        file: &ControllerFile,
    ) -> Result<KafkaOptions, String> {
        let mut options = KafkaOptions::new(addr);
        options.cluster_id_text.clone_from(&self.cluster_id);
        options.broker_listener.clone_from(&self.kafka_broker_listener);
        options.release = self.kafka_release;
        options.id_offset = self.kafka_id_offset;
        options.connections = self.kafka_connections;
        options.shadow = self.kafka_shadow.iter().map(Addr::to_string).collect();
        let name = self.kafka_listener_name.as_ref().or(file.listener.as_ref());
        options.listener_name = name.cloned().unwrap_or(options.listener_name);
        let session =
            file.unless(self.kafka_session_timeout, "broker.session.timeout.ms", timeout)?;
        options.session_timeout = session.unwrap_or(options.session_timeout);
        security.apply(self.kafka_security_protocol, file, &mut options)?;
        (options.properties, options.unhonoured) = file.summary();
        options.malformed = slips::malformed(file, &options.properties);
        if self.kafka_session_timeout.is_some() {
            options.malformed.remove("broker.session.timeout.ms");
        }
        options.warnings = slips::warnings(file);
        Ok(options)
    }

    /// Whether the users of the listener are not those of `yakt up --secure`.
    pub(super) fn has_own_users(&self) -> bool {
        self.kafka_properties.is_some()
            || self.kafka_security_protocol == Some(SecurityProtocol::Plaintext)
    }

    /// The flags that differ from their defaults, for the command line of a node.
    pub(super) fn words(&self) -> Vec<String> {
        fn word(flag: &str, value: Option<impl std::fmt::Display>) -> Option<String> {
            value.map(|value| format!("--{flag}={value}"))
        }
        let shadow: Vec<_> = self.kafka_shadow.iter().map(Addr::to_string).collect();
        let words = [
            word("kafka-release", self.kafka_release),
            word("cluster-id", self.cluster_id.as_ref()),
            word("kafka-id-offset", Some(self.kafka_id_offset).filter(|it| *it != ID_OFFSET)),
            word("kafka-listener-name", self.kafka_listener_name.as_ref()),
            word("kafka-broker-listener", self.kafka_broker_listener.as_ref()),
            word("kafka-session-timeout", self.kafka_session_timeout.map(u32::from)),
            word(
                "kafka-connections",
                Some(self.kafka_connections).filter(|it| *it != CONNECTIONS_MAX),
            ),
            word("kafka-shadow", Some(shadow.join(",")).filter(|it| !it.is_empty())),
            word("kafka-properties", self.kafka_properties.as_ref().map(|it| it.display())),
            word("kafka-security-protocol", self.kafka_security_protocol),
        ];
        words.into_iter().flatten().collect()
    }
}

/// The value in `options` of the flag `key`, if the file of `--kafka-properties` can set it.
pub(super) fn effective(options: &KafkaOptions, key: &str) -> Option<String> {
    let authorizer = Some(&options.authorizer).filter(|_| options.authorizes == Some(true));
    Some(match key {
        "kafka-listener-name" => options.listener_name.to_string(),
        "kafka-session-timeout" => u32::from(options.session_timeout).to_string(),
        "kafka-security-protocol" => options.security.as_ref()?.protocol.to_string(),
        "kafka-authorizer" => authorizer.is_some().to_string(),
        "kafka-super-users" => {
            authorizer?.super_users.iter().cloned().reduce(|a, b| a + ";" + &b)?
        }
        "kafka-allow-everyone-if-no-acl-found" => {
            authorizer.is_some_and(|it| it.allows_without_acl).to_string()
        }
        "kafka-ssl-principal-mapping-rules" => options.principal_rules.to_string(),
        _ => return None,
    })
}
