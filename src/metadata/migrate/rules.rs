//! The rules that differ between the versions of the machine.
//!
//! A node replays old log entries. So the earlier form of a rule stays in the code, and the state
//! knows which form is in force. A new command needs no rule, because it has its own version.

use serde::{Deserialize, Serialize};
use yakt_base::machine::{Floor, Version};

/// The newest version of the machine.
pub(crate) const VERSION: u32 = 5;

/// The versions of the previous release. The rules before them can lose messages.
pub(crate) const FLOOR: Floor =
    Floor { version: Version::new(6, 4), release: "0.5.0", hold_min: 4 };

/// A rule that a version introduced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rule {
    /// Configs are checked, and take effect, as in Kafka.
    KafkaConfigs,
    /// Placement puts racks first, spreads successors, and considers existing partitions.
    SpreadPlacement,
    /// The state remembers the replicas from before a reassignment, and a cancel restores them.
    RestoringCancel,
    /// A new incarnation makes the pending ISR changes of its partitions stale.
    RenewedPartitions,
    /// A repeated registration updates the broker.
    AmendedRegistration,
    /// A controlled shutdown lasts while the broker is fenced.
    LastingShutdown,
    /// A cluster without brokers and topics may lower every feature level.
    ChosenFeatures,
    /// The state counts elections.
    CountedElections,
    /// After a restore or a recovery, no record offset is used again.
    SkippedOffsets,
    /// Refusals name their remedy. Their texts are replicated, for retries.
    HelpfulRefusals,
    /// Kafka mode has the features and levels of Kafka 3.9 to 4.4.
    KafkaLevels,
    /// Kafka mode refuses the configs by which brokers would lose messages, or exit.
    SafeConfigs,
    /// A refusal to add partitions names only its own cause.
    PlainCounts,
    /// A replica whose directory is gone is not in sync, even as the last member of its ISR.
    LostDirectories,
    /// After a restore or a recovery, partitions wait for the last members of their ISRs.
    AwaitedBrokers,
    /// Chosen producer ids cannot make a block skip the free ids.
    NearestBlock,
    /// Each offset of Kafka mode keeps the epoch that wrote it.
    KeptEpochs,
    /// The state keeps the latest commands, with their authors.
    History,
    /// In Kafka mode, an election that may lose messages needs a comparison of the replicas' logs.
    ComparedLogs,
    /// Stored config values are read by Kafka's rules.
    TypedValues,
    /// The records of SCRAM users are grouped so that brokers drop none of them.
    SeparatedUsers,
    /// A takeover removes the replicas of failed directories from the inherited ISRs.
    InheritedDirectories,
    /// An unclean election is counted even if an eligible leader replica wins it.
    EligibleWinners,
    /// A takeover keeps the proofs of its seal, and waits for the brokers.
    ProvenTakeovers,
    /// A repeated change does not push other changes out of the history.
    FairHistory,
    /// A cancel is not unclean while a replica of an earlier target is in sync.
    EarlierTargets,
    /// Kafka's log may register an earlier incarnation of a broker again.
    ReturningIncarnations,
    /// A job's redirected move ends with no fewer replicas than its origin or its earlier target.
    WholeRedirects,
    /// A partition that is added after a restore or a rescue skips the leader epochs that may be lost.
    FreshEpochs,
    /// Hashes cover the code of a refusal, so its text may change.
    HashedCodes,
    /// The history has an entry for each upgrade.
    RecordedUpgrades,
    /// An idempotency key belongs to its caller, and that of a deletion outlasts other keys.
    OwnedKeys,
    /// A switch between quorums or histories keeps every replica that may have the newest log.
    CheckedSwitches,
    /// A replica that has crashed leads only after the last full ISR has shown its logs.
    FullIsrs,
    /// The nodes store no minimum ISR before they have read the files of all brokers.
    ReadFiles,
    /// The reply to a command without a main record holds no record.
    BareReplies,
}

impl Rule {
    const fn since(self) -> u32 {
        match self {
            Self::KafkaConfigs
            | Self::SpreadPlacement
            | Self::RestoringCancel
            | Self::RenewedPartitions
            | Self::AmendedRegistration
            | Self::LastingShutdown
            | Self::ChosenFeatures
            | Self::CountedElections
            | Self::SkippedOffsets
            | Self::HelpfulRefusals => 2,
            Self::KafkaLevels
            | Self::SafeConfigs
            | Self::PlainCounts
            | Self::LostDirectories
            | Self::AwaitedBrokers
            | Self::NearestBlock
            | Self::History
            | Self::KeptEpochs => 3,
            Self::ComparedLogs
            | Self::TypedValues
            | Self::FairHistory
            | Self::SeparatedUsers
            | Self::InheritedDirectories
            | Self::EligibleWinners
            | Self::ProvenTakeovers
            | Self::ReturningIncarnations
            | Self::WholeRedirects
            | Self::FreshEpochs
            | Self::EarlierTargets => 4,
            Self::HashedCodes
            | Self::RecordedUpgrades
            | Self::OwnedKeys
            | Self::CheckedSwitches
            | Self::FullIsrs
            | Self::BareReplies
            | Self::ReadFiles => 5,
        }
    }
}

/// The rules in force: those of one version. The default is version 1, which did not store it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rules(pub(crate) u32);

impl Default for Rules {
    fn default() -> Self {
        Self(1)
    }
}

impl Rules {
    pub(crate) const fn has(self, rule: Rule) -> bool {
        rule.since() <= self.0
    }
}
