//! What one part of a run may know about the [actors](crate::actors) beside it.

/// The kind of brokers in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BrokerKind {
    /// They use the library's client.
    Fleet,
    /// They speak Kafka's protocol.
    Kafka,
}

/// The actors of a scenario, as far as they affect each other. Each actor fills in its own field.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(crate) struct Participants {
    pub(crate) brokers: Option<BrokerKind>,
    pub(crate) has_clients: bool,
    pub(crate) has_retriers: bool,
    pub(crate) has_pollers: bool,
    pub(crate) has_healer: bool,
    pub(crate) has_rescuer: bool,
    pub(crate) has_upgrader: bool,
    pub(crate) has_controllers: bool,
    pub(crate) has_switcher: bool,
}

impl Participants {
    /// Whether the clients of the HTTP API have the cluster to themselves.
    pub(crate) fn has_only_clients(self) -> bool {
        self == Self { has_clients: true, ..Self::default() }
    }

    pub(crate) fn has_kafka(self) -> bool {
        self.brokers == Some(BrokerKind::Kafka)
    }
}
