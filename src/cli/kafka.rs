//! The flags for the listener for Kafka's brokers, which `yakt node` and `yakt up` share.

use yakt::kraft::kafka::{CONNECTIONS_MAX, ID_OFFSET, KafkaOptions};
use yakt::metadata::{KafkaClusterId, ListenerName, SessionTimeout};

/// The command that includes these flags must have a flag `kafka`.
#[derive(Clone, clap::Args)]
#[command(next_help_heading = "Kafka")]
pub(super) struct Flags {
    /// The cluster id for Kafka's brokers, from `kafka-storage.sh random-uuid` [default: chosen when
    /// Kafka mode begins]
    #[arg(long, value_name = "ID", requires = "kafka", allow_hyphen_values = true)]
    cluster_id: Option<KafkaClusterId>,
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
        options.cluster_id = self.cluster_id;
        options.id_offset = self.kafka_id_offset;
        options.listener_name = self.kafka_listener_name;
        options.session_timeout = self.kafka_session_timeout;
        options.connections = self.kafka_connections;
        options
    }

    /// The flags that differ from their defaults, for the command line of a node.
    pub(super) fn words(&self) -> Vec<String> {
        let words = |options: KafkaOptions| {
            [
                options.cluster_id.map(|id| format!("--cluster-id={id}")).unwrap_or_default(),
                format!("--kafka-id-offset={}", options.id_offset),
                format!("--kafka-listener-name={}", options.listener_name),
                format!("--kafka-session-timeout={}", u32::from(options.session_timeout)),
                format!("--kafka-connections={}", options.connections),
            ]
        };
        let defaults = words(KafkaOptions::new(""));
        let all = words(self.clone().options(String::new()));
        all.into_iter().filter(|word| !defaults.contains(word)).collect()
    }
}
