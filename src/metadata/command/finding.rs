//! The leader's findings about Kafka's brokers, and the operator's rule for elections.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A fact about one incarnation of a broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Finding {
    /// The leader has called the broker.
    Called {
        /// `None` if the broker has not shown its file.
        file: Option<BrokerFile>,
        /// The reason why the broker's logs cannot be compared.
        obstacle: Option<String>,
    },
    /// It sends heartbeats, but does not apply the metadata. The text is a likely cause, or empty.
    Lagging(String),
    CaughtUp,
    /// It has committed records that this cluster lacks.
    Ahead,
}

/// The settings in a broker's file that decide how many copies a message gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerFile {
    pub min_isr: u32,
    pub replication_factor: u32,
    pub partitions: u32,
}

impl BrokerFile {
    /// Kafka's names for the fields, in their order. The default of each is 1.
    pub const NAMES: [&str; 3] =
        ["min.insync.replicas", "default.replication.factor", "num.partitions"];

    pub fn value(self, name: &str) -> Option<u32> {
        let place = Self::NAMES.iter().position(|it| *it == name)?;
        Some([self.min_isr, self.replication_factor, self.partitions][place])
    }
}

/// The rule for a partition whose in-sync replicas have all crashed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples("safe"))]
#[serde(rename_all = "camelCase")]
pub enum ElectionRule {
    /// The partition waits until the logs of its last full ISR are compared.
    #[default]
    Safe,
    /// Its last leader may return without a comparison, as in Kafka. This can lose messages.
    Kafka,
}

impl ElectionRule {
    /// The name in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Safe => "safe",
            Self::Kafka => "kafka",
        }
    }
}
