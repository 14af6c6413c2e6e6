//! The names of actions and of kinds of objects. Snapshots store their positions, so a new one comes
//! last.

use serde::{Deserialize, Serialize};
use yakt_base::quote::quoted;

macro_rules! words {
    ($list:ident: $($word:ident = $text:literal,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum $list {
            $($word),*
        }

        impl $list {
            pub const NAMES: &[&str] = &[$($text),*];

            pub const fn as_str(self) -> &'static str {
                Self::NAMES[self as usize]
            }

            pub fn parse(text: &str) -> Result<Self, String> {
                match text.trim().to_ascii_lowercase().replace(['-', ' '], "_").as_str() {
                    $($text => Ok(Self::$word),)*
                    _ => Err(format!("{} is none of {}", quoted(text), Self::NAMES.join(", "))),
                }
            }
        }
    };
}

words! {
    Action:
    CreateTopic = "create_topic",
    DeleteTopic = "delete_topic",
    CreatePartitions = "create_partitions",
    ReassignPartition = "reassign_partition",
    ElectLeaders = "elect_leaders",
    AlterPartition = "alter_partition",
    RegisterBroker = "register_broker",
    UpdateBroker = "update_broker",
    UnregisterBroker = "unregister_broker",
    FenceBroker = "fence_broker",
    UnfenceBroker = "unfence_broker",
    ShutDownBroker = "shut_down_broker",
    FailDirectories = "fail_directories",
    CordonDirectories = "cordon_directories",
    AssignDirectories = "assign_directories",
    AllocateProducerIds = "allocate_producer_ids",
    AlterConfigs = "alter_configs",
    UpdateFeatures = "update_features",
    CreateAcls = "create_acls",
    DeleteAcls = "delete_acls",
    AlterUser = "alter_user",
    AlterQuotas = "alter_quotas",
    CreateToken = "create_token",
    RenewToken = "renew_token",
    ExpireToken = "expire_token",
    RegisterController = "register_controller",
    UnregisterController = "unregister_controller",
    EnableKafka = "enable_kafka",
    ShadowKafka = "shadow_kafka",
    TakeOverKafka = "take_over_kafka",
    LeadKafka = "lead_kafka",
    HandBackKafka = "hand_back_kafka",
    ReleaseKafka = "release_kafka",
    ReclaimKafka = "reclaim_kafka",
    FreezeKafka = "freeze_kafka",
    ThawKafka = "thaw_kafka",
    RetireSignposts = "retire_signposts",
    RepairPartitions = "repair_partitions",
    AlterGuardRails = "alter_guard_rails",
    CordonBrokers = "cordon_brokers",
    UncordonBrokers = "uncordon_brokers",
    DrainBrokers = "drain_brokers",
    Rebalance = "rebalance",
    ReplicateTopic = "replicate_topic",
    AlterJob = "alter_job",
    AdvanceJob = "advance_job",
    EndJob = "end_job",
    RefuseBroker = "refuse_broker",
    ConfirmStopped = "confirm_stopped",
    AlterHealing = "alter_healing",
    Heal = "heal",
    HoldHealing = "hold_healing",
    Upgrade = "upgrade",
    AlterElectionRule = "alter_election_rule",
    DismissBroker = "dismiss_broker",
    CancelMove = "cancel_move",
}

words! {
    Kind:
    Topic = "topic",
    Broker = "broker",
    Cluster = "cluster",
    Group = "group",
    ClientMetrics = "client_metrics",
    Feature = "feature",
    Controller = "controller",
    Acl = "acl",
    User = "user",
    Quota = "quota",
    Token = "token",
    Job = "job",
}

impl Kind {
    /// Whether its events name Kafka's users, and their rights.
    pub const fn is_for_admins(self) -> bool {
        matches!(self, Self::Acl | Self::User | Self::Quota | Self::Token)
    }
}
