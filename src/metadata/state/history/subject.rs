//! The action and the object of each command. The history and the audit log use the same ones.
//!
//! Snapshots store the positions of actions and of kinds of objects, so a new one comes last.

use std::borrow::Cow;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use yakt_base::quote::{quoted, shortened};

use super::Lane;
use crate::security::acl;
use crate::{
    Acl, BrokerId, BrokerRef, ClientResource, Command, ConfigResource, DivergentFetch, ELR_VERSION,
    ElectionCause, Finding, HealChange, JobChange, JobGoal, KafkaResource, QuotaEntity,
    ReassignPartition, State, Switch, TokenPeriod, Uuid,
};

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

/// The kind and the name of an object.
pub(super) type Object<'a> = (Kind, Cow<'a, str>);

pub(super) const CLUSTER: Object<'static> = (Kind::Cluster, Cow::Borrowed(""));

pub struct Subject<'a> {
    #[doc(hidden)]
    pub action: Action,
    pub(super) lane: Lane,
    pub(super) object: Object<'a>,
}

impl<'a> Subject<'a> {
    #[doc(hidden)]
    pub fn is_routine(&self) -> bool {
        self.lane == Lane::Routine
    }

    #[doc(hidden)]
    pub fn object_text(&self) -> String {
        text_of(&self.object)
    }

    /// `None` for the leader's bookkeeping. An object that `state` lacks is named by its id.
    #[expect(clippy::too_many_lines, reason = "one arm for each command")]
    pub fn of(state: &'a State, command: &'a Command) -> Option<Self> {
        use Action as A;
        use Lane::{Brokers, Layout, Removals, Routine, Settings};

        let (topic, broker) = (|it| topic_object(state, it), |id| numbered(Kind::Broker, id));
        let (action, lane, object) = match command {
            Command::CreateTopic(it) => {
                (A::CreateTopic, Layout, (Kind::Topic, it.name.as_str().into()))
            }
            // The service sends this for a name that it cannot find. It deletes nothing.
            Command::DeleteTopic(it) if it.topic.is_nil() && state.topic(&it.topic).is_none() => {
                return None;
            }
            Command::DeleteTopic(it) => (A::DeleteTopic, Removals, topic(it.topic)),
            Command::CreatePartitions(it) => (A::CreatePartitions, Layout, topic(it.topic)),
            Command::CreatePartition(it) => (A::CreatePartitions, Layout, topic(it.topic)),
            Command::ReassignPartition(it) | Command::ReassignEqually(it) => {
                (A::ReassignPartition, Layout, topic(it.topic))
            }
            Command::ElectLeaders(it) => {
                let topics = it.partitions.iter().map(|it| topic(it.0));
                (A::ElectLeaders, Layout, common(topics, Kind::Cluster))
            }
            Command::AlterPartition(it) => (A::AlterPartition, Routine, topic(it.topic)),
            Command::RegisterBroker(it) | Command::Register { broker: it, .. } => {
                (A::RegisterBroker, Brokers, broker(it.broker_id))
            }
            Command::UpdateBroker(it) => {
                (A::UpdateBroker, Brokers, broker_object(state, &it.broker))
            }
            Command::UnregisterBroker(it) => {
                (A::UnregisterBroker, Removals, broker_object(state, &it.broker))
            }
            Command::FenceBroker(it) => (A::FenceBroker, Brokers, broker(it.broker_id)),
            Command::UnfenceBroker(it) => (A::UnfenceBroker, Brokers, broker(it.broker_id)),
            Command::BeginShutdown(it) => (A::ShutDownBroker, Brokers, broker(it.broker_id)),
            Command::RegisterProducer(it) => {
                (A::AllocateProducerIds, Routine, broker_object(state, &it.broker))
            }
            Command::AllocateProducerIds(it) => {
                (A::AllocateProducerIds, Routine, broker(it.broker.broker_id))
            }
            Command::AlterConfigs(it) => (A::AlterConfigs, Settings, of_configs(&it.resource)),
            Command::UpdateFeature(it) => {
                (A::UpdateFeatures, Settings, (Kind::Feature, it.name.as_str().into()))
            }
            Command::Repair(all) => (
                A::RepairPartitions,
                Lane::Unclean,
                common(all.iter().map(|it| topic(it.topic)), Kind::Cluster),
            ),
            Command::InstallLeaders(it) => {
                let asked =
                    if let ElectionCause::Request(all) = &it.cause { &all[..] } else { &[] };
                let topics =
                    it.choices.iter().map(|it| it.repair.topic).chain(asked.iter().map(|it| it.0));
                let action = if it.cause == ElectionCause::Repair {
                    A::RepairPartitions
                } else {
                    A::ElectLeaders
                };
                (action, Lane::Unclean, common(topics.map(topic), Kind::Cluster))
            }
            Command::NoteDivergence(it, fetch) => {
                let is_refused = *fetch != DivergentFetch::Follows;
                is_refused.then(|| (A::RefuseBroker, Brokers, broker(it.broker_id)))?
            }
            Command::FailDirectories { broker: it, .. } => {
                (A::FailDirectories, Brokers, broker(it.broker_id))
            }
            Command::Cordon { broker: it, .. } => {
                (A::CordonDirectories, Routine, broker(it.broker_id))
            }
            Command::AssignDirectories { broker: it, .. } => {
                (A::AssignDirectories, Routine, broker(it.broker_id))
            }
            Command::AlterKafkaConfigs { resource, .. }
            | Command::ForwardConfigs { resource, .. } => {
                (A::AlterConfigs, Settings, of_any_configs(resource))
            }
            Command::UpdateFeatures(all) => {
                let names = all.iter().map(|it| (Kind::Feature, it.name.as_str().into()));
                (A::UpdateFeatures, Settings, common(names, Kind::Feature))
            }
            Command::AlterAcls { acls, exist } => {
                let action = if *exist { A::CreateAcls } else { A::DeleteAcls };
                let resources = acls.iter().map(|it| (Kind::Acl, acl_resource(it).into()));
                (action, Settings, common(resources, Kind::Acl))
            }
            Command::AlterScram { user, .. } => (A::AlterUser, Settings, (Kind::User, user.into())),
            Command::AlterQuotas { entity, .. } => (A::AlterQuotas, Settings, of_quota(entity)),
            Command::CreateToken(it) => {
                (A::CreateToken, Settings, (Kind::Token, (&it.owner).into()))
            }
            Command::AlterToken { id, change, .. } => match change {
                TokenPeriod::Renew(_) => (A::RenewToken, Settings, token_object(state, id)),
                TokenPeriod::Expire(_) => (A::ExpireToken, Settings, token_object(state, id)),
            },
            Command::SweepTokens { .. } => (A::ExpireToken, Routine, (Kind::Token, "".into())),
            Command::RegisterController(it) => {
                (A::RegisterController, Brokers, numbered(Kind::Controller, it.id))
            }
            Command::UnregisterController(id) => {
                (A::UnregisterController, Removals, numbered(Kind::Controller, id))
            }
            Command::Found { .. } => (A::EnableKafka, Removals, CLUSTER),
            Command::Switch { step, .. } => (action_of(step)?, Removals, CLUSTER),
            Command::Job(change) => job_subject(state, change),
            Command::AlterGuardRails(_) => (A::AlterGuardRails, Settings, CLUSTER),
            Command::SetElectionRule(_) => (A::AlterElectionRule, Settings, CLUSTER),
            Command::TurnOnEligible => {
                (A::UpdateFeatures, Settings, (Kind::Feature, ELR_VERSION.into()))
            }
            Command::NoteBroker(it, Finding::Ahead) => {
                (A::RefuseBroker, Removals, broker(it.broker_id))
            }
            Command::DismissBroker(id) => (A::DismissBroker, Removals, broker(*id)),
            Command::Announce(_)
            | Command::NoteBroker(..)
            | Command::Retire(_)
            | Command::Idle
            | Command::RaiseEpoch
            | Command::NoteSnapshot(_)
            | Command::NoteSettings(_)
            | Command::NoteSilences(_)
            | Command::NoteUnreached(_) => return None,
        };
        Some(Subject { action, lane, object })
    }
}

/// Such as `topic orders`.
pub(super) fn text_of((kind, name): &Object<'_>) -> String {
    [kind.as_str(), if name.is_empty() { "" } else { " " }, &shortened(name)].concat()
}

fn numbered(kind: Kind, id: impl std::fmt::Display) -> Object<'static> {
    (kind, id.to_string().into())
}

/// The object of all items, or `otherwise` if they differ.
fn common<'a>(mut all: impl Iterator<Item = Object<'a>>, otherwise: Kind) -> Object<'a> {
    all.next().filter(|first| all.all(|it| it == *first)).unwrap_or((otherwise, Cow::Borrowed("")))
}

pub(super) fn of_configs(resource: &ConfigResource) -> Object<'_> {
    match resource {
        ConfigResource::Topic(name) => (Kind::Topic, name.as_str().into()),
        ConfigResource::Broker(Some(id)) => numbered(Kind::Broker, id),
        ConfigResource::Broker(None) => CLUSTER,
    }
}

fn of_any_configs(resource: &KafkaResource) -> Object<'_> {
    match resource {
        KafkaResource::Cluster(resource) => of_configs(resource),
        KafkaResource::Client(ClientResource::Group(name)) => (Kind::Group, name.into()),
        KafkaResource::Client(ClientResource::Metrics(name)) => (Kind::ClientMetrics, name.into()),
    }
}

/// Such as `Topic:LITERAL:orders`, as Kafka's authorizer logs it.
pub(super) fn acl_resource(rule: &Acl) -> String {
    let pattern = if rule.is_prefix { "PREFIXED" } else { "LITERAL" };
    format!("{}:{pattern}:{}", acl::resource_type_name(rule.resource_type), rule.name)
}

fn of_quota(entity: &QuotaEntity) -> Object<'static> {
    let parts = entity
        .iter()
        .map(|(kind, name)| format!("{kind}={}", name.as_deref().unwrap_or("<default>")));
    (Kind::Quota, parts.collect::<Vec<_>>().join(",").into())
}

const fn action_of(step: &Switch) -> Option<Action> {
    Some(match step {
        Switch::Shadow => Action::ShadowKafka,
        Switch::Stand => Action::TakeOverKafka,
        Switch::Lead => Action::LeadKafka,
        Switch::Yield { .. } | Switch::Retreat { .. } => Action::HandBackKafka,
        Switch::ConfirmStopped(_) => Action::ConfirmStopped,
        Switch::Release { .. } => Action::ReleaseKafka,
        Switch::Reclaim(_) => Action::ReclaimKafka,
        Switch::Freeze(_) => Action::FreezeKafka,
        Switch::Thaw => Action::ThawKafka,
        Switch::Forget(_) => Action::RetireSignposts,
        Switch::Meet { .. }
        | Switch::Receive(_)
        | Switch::Inherit { .. }
        | Switch::Seal { .. }
        | Switch::Confirm
        | Switch::Outbid(_)
        | Switch::Pad(_)
        | Switch::Prove(_)
        | Switch::Reseal { .. }
        | Switch::StandAgain
        | Switch::Arrive(_)
        | Switch::StopWaiting => return None,
    })
}

/// A job that starts is named by its goal, because its id is not known yet.
fn job_subject<'a>(state: &'a State, change: &JobChange) -> (Action, Lane, Object<'a>) {
    let of = |brokers: &BTreeSet<BrokerId>| {
        let ids: Vec<_> = brokers.iter().map(BrokerId::to_string).collect();
        if ids.is_empty() { CLUSTER } else { numbered(Kind::Broker, ids.join(",")) }
    };
    let (action, object) = match change {
        JobChange::Start { goal, .. } => match goal {
            JobGoal::Drain(brokers) => (Action::DrainBrokers, of(brokers)),
            JobGoal::Scoped(it) if !it.brokers.is_empty() => {
                (Action::DrainBrokers, of(&it.brokers))
            }
            JobGoal::Rebalance | JobGoal::Scoped(_) => (Action::Rebalance, CLUSTER),
            JobGoal::Replicate { topic, .. } => {
                (Action::ReplicateTopic, topic_object(state, *topic))
            }
        },
        JobChange::Cordon { brokers, is_cordoned: true } => (Action::CordonBrokers, of(brokers)),
        JobChange::Cordon { brokers, .. } => (Action::UncordonBrokers, of(brokers)),
        JobChange::Alter { id, .. } => (Action::AlterJob, numbered(Kind::Job, id)),
        JobChange::End { id, .. } => (Action::EndJob, numbered(Kind::Job, id)),
        JobChange::Advance { id, .. } => (Action::AdvanceJob, numbered(Kind::Job, id)),
        JobChange::Settle => (Action::AdvanceJob, (Kind::Job, "".into())),
        JobChange::Heal(HealChange::Alter(it)) => {
            (Action::AlterHealing, of(&(&it.begin_maintenance | &it.end_maintenance)))
        }
        JobChange::Heal(HealChange::Start { brokers, .. }) => (Action::Heal, of(brokers)),
        JobChange::Heal(HealChange::Note { .. }) => (Action::HoldHealing, CLUSTER),
        JobChange::CancelMove { topic, .. } => (Action::CancelMove, topic_object(state, *topic)),
        JobChange::ForceMove(ReassignPartition { topic, .. })
        | JobChange::RefuseMove { topic, .. } => {
            (Action::ReassignPartition, topic_object(state, *topic))
        }
    };
    let lane = match action {
        Action::AdvanceJob => Lane::Routine,
        Action::HoldHealing => Lane::Brokers,
        Action::CancelMove | Action::ReassignPartition => Lane::Layout,
        _ => Lane::Settings,
    };
    (action, lane, object)
}

fn topic_object(state: &State, uuid: Uuid) -> Object<'_> {
    let name = state.topics.number(&uuid).map(|it| state.topics[it].fields.name.as_str());
    name.map_or_else(|| numbered(Kind::Topic, uuid), |name| (Kind::Topic, name.into()))
}

fn broker_object(state: &State, broker: &BrokerRef) -> Object<'static> {
    let id = state.brokers.get(broker).map(|it| BrokerRef::Id(it.fields.broker_id));
    numbered(Kind::Broker, id.as_ref().unwrap_or(broker))
}

/// A token is named by its owner, because its id is one half of a credential.
fn token_object<'a>(state: &'a State, id: &str) -> Object<'a> {
    let token = state.kafka().and_then(|kafka| kafka.security.tokens.get(id));
    (Kind::Token, token.map_or("", |it| &it.owner).into())
}
