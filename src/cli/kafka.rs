//! The flags for the listener for Kafka's brokers.

use std::path::PathBuf;

use clap::ArgAction;
use clap::builder::BoolishValueParser;
use yakt::config::{Addr, ConfigError, read_secret};
use yakt::kraft::kafka::{
    Authorizer, CONNECTIONS_MAX, ID_OFFSET, KafkaOptions, KafkaRelease, PrincipalRules,
};
use yakt::metadata::{ListenerName, SessionTimeout};
use yakt::transport::TlsMode;

/// Largest size of a string in Kafka's protocol.
const CLUSTER_ID_BYTES_MAX: usize = i16::MAX as usize;

/// The flags that `yakt node` and `yakt up` share. The command must have a flag `kafka`.
#[derive(Clone, clap::Args)]
#[command(next_help_heading = "Kafka")]
#[group(id = "listener")]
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
    /// The first of the brokers' controller.listener.names
    #[arg(long, value_name = "NAME", requires = "kafka", default_value = "CONTROLLER")]
    kafka_listener_name: ListenerName,
    /// Milliseconds without a heartbeat after which a broker is fenced
    #[arg(long, value_name = "MS", requires = "kafka", default_value = "9000", value_parser = timeout)]
    kafka_session_timeout: SessionTimeout,
    /// Connections of brokers and tools to accept; a broker opens up to six
    #[arg(long, value_name = "N", requires = "kafka", default_value_t = CONNECTIONS_MAX)]
    kafka_connections: usize,

    /// Kafka's controllers, also as ID@HOST:PORT; a new cluster follows them as their shadow
    #[arg(long, value_name = "HOST:PORT,…", requires = "kafka", value_delimiter = ',', value_parser = controller)]
    kafka_shadow: Vec<Addr>,
}

/// The flags about the callers of the listener.
#[derive(clap::Args)]
#[command(next_help_heading = "Kafka")]
pub(super) struct Security {
    /// The use of TLS on the port of --kafka [default: --tls-mode]
    #[arg(long = "kafka-tls-mode", id = "kafka_tls_mode", value_name = "MODE", requires_all = ["kafka", "tls_cert"], hide_possible_values = true)]
    tls_mode: Option<TlsMode>,
    /// Enforce ACLs, as Kafka's own authorizer does
    #[arg(long = "kafka-authorizer", value_name = "BOOL", requires = "kafka", default_value = "false", num_args = 0..=1,
          require_equals = true, default_missing_value = "true", action = ArgAction::Set,
          value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    authorizer: bool,
    /// Kafka's super.users, such as "User:broker-1;User:admin"
    #[arg(long = "kafka-super-users", value_name = "USERS", requires = "kafka", value_parser = super_users)]
    super_users: Option<SuperUsers>,
    /// Kafka's allow.everyone.if.no.acl.found
    #[arg(long = "kafka-allow-everyone-if-no-acl-found", value_name = "BOOL", requires = "kafka", default_value = "false",
          num_args = 0..=1, require_equals = true, default_missing_value = "true", action = ArgAction::Set,
          value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    allows_without_acl: bool,
    /// Kafka's ssl.principal.mapping.rules
    #[arg(
        long = "kafka-ssl-principal-mapping-rules",
        value_name = "RULES",
        requires = "kafka",
        default_value = "DEFAULT"
    )]
    principal_rules: PrincipalRules,
    /// A file with Kafka's delegation.token.secret.key, which turns delegation tokens on
    #[arg(long = "kafka-token-secret-file", value_name = "FILE", requires = "kafka")]
    token_secret_file: Option<PathBuf>,
}

type SuperUsers = std::collections::BTreeSet<String>;

/// Semicolons separate the users, because the subject of a certificate contains commas.
fn super_users(text: &str) -> Result<SuperUsers, String> {
    let user = |user: &str| match user.strip_prefix("User:") {
        Some(name) if name.contains("User:") => Err("separate the users by semicolons".to_owned()),
        Some(name) if !name.is_empty() => Ok(user.to_owned()),
        _ => Err(format!("expected User:NAME, but got {user:?}")),
    };
    text.split(';').map(str::trim).filter(|it| !it.is_empty()).map(user).collect()
}

impl Security {
    pub(super) fn apply(&self, mut options: KafkaOptions) -> Result<KafkaOptions, ConfigError> {
        if !self.authorizer && (self.super_users.is_some() || self.allows_without_acl) {
            let why = "super users and the rule for missing ACLs have no effect without --kafka-authorizer";
            return Err(ConfigError::Usage(why.to_owned()));
        }
        let mut authorizer = Authorizer::default();
        authorizer.super_users = self.super_users.clone().unwrap_or_default();
        authorizer.allows_without_acl = self.allows_without_acl;
        options.authorizer = self.authorizer.then_some(authorizer);
        options.token_secret = self.token_secret_file.as_deref().map(read_secret).transpose()?;
        options.tls_mode = self.tls_mode;
        options.principal_rules = self.principal_rules.clone();
        Ok(options)
    }
}

fn cluster_id(text: &str) -> Result<String, String> {
    let id = text.trim();
    if id.is_empty() || id.len() > CLUSTER_ID_BYTES_MAX || id.contains(char::is_control) {
        return Err(format!(
            "expected 1 to {CLUSTER_ID_BYTES_MAX} bytes without control characters"
        ));
    }
    // Kafka's own ids may begin with hyphens, so the parser takes even the next option for an id.
    if id.starts_with("--") && id.parse::<yakt::metadata::KafkaClusterId>().is_err() {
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

fn timeout(text: &str) -> Result<SessionTimeout, String> {
    let millis: u32 =
        text.parse().map_err(|_| "expected a number of milliseconds, such as 9000")?;
    SessionTimeout::try_from(millis).map_err(|error| error.to_string())
}

impl Flags {
    /// The settings of a listener that brokers reach at `addr`.
    pub(super) fn options(self, addr: String) -> KafkaOptions {
        let mut options = KafkaOptions::new(addr);
        options.cluster_id_text = self.cluster_id;
        options.release = self.kafka_release;
        options.id_offset = self.kafka_id_offset;
        options.listener_name = self.kafka_listener_name;
        options.session_timeout = self.kafka_session_timeout;
        options.connections = self.kafka_connections;
        options.shadow = self.kafka_shadow.iter().map(Addr::to_string).collect();
        options
    }

    /// The flags that differ from their defaults, for the command line of a node.
    pub(super) fn words(&self) -> Vec<String> {
        let words = |options: KafkaOptions| {
            [
                options.release.map(|it| format!("--kafka-release={it}")).unwrap_or_default(),
                options.cluster_id_text.map(|id| format!("--cluster-id={id}")).unwrap_or_default(),
                format!("--kafka-id-offset={}", options.id_offset),
                format!("--kafka-listener-name={}", options.listener_name),
                format!("--kafka-session-timeout={}", u32::from(options.session_timeout)),
                format!("--kafka-connections={}", options.connections),
                format!("--kafka-shadow={}", options.shadow.join(",")),
            ]
        };
        let defaults = words(KafkaOptions::new(""));
        let all = words(self.clone().options(String::new()));
        all.into_iter().filter(|word| !defaults.contains(word)).collect()
    }
}
