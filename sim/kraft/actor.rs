//! The parts of which a scenario consists.

/// Somebody who works with the cluster. The faults of the nodes come from the scenario's theme.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Actor {
    /// Clients of the whole HTTP API.
    Clients,
    /// Clients that repeat keyed writes.
    Retriers,
    /// Brokers that use the library's client, with their producers, consumers and faults.
    Fleet,
    /// Three brokers of the fleet poll for diffs, in place of a watch.
    Pollers,
    /// An operator who starts, steers and disturbs jobs. It needs either kind of brokers.
    Jobs,
    /// Kafka's brokers, with topics and producers. All further actors need them.
    Brokers,
    /// Faults of those brokers, and the stories in which they endanger messages.
    BrokerFaults,
    /// Disks that fill up, and an operator who lets the leader heal them. It needs `Jobs`.
    Healer,
    /// Kafka's tools.
    Tools,
    /// An operator who loses all nodes, and restores a backup or imports the brokers' folders.
    Rescuer,
    /// The nodes begin with the previous release. An operator raises the levels after the upgrade.
    Upgrader,
    /// Kafka's own controllers, with their clients. The nodes begin as their shadow.
    Controllers,
    /// An operator who changes the quorum every few seconds, and faults that wait for those moments.
    Switcher,
    /// An operator who takes over, drains a broker, replaces a disk, and hands back.
    Migrator,
}
