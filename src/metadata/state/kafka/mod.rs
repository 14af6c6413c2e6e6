//! The part of the state that exists only while the cluster serves Kafka's brokers.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use yakt_base::machine::{Since, Timestamp};

use self::directories::{Directories, WrittenDirectories};
use self::epochs::Epochs;
use self::security::Security;
use super::{Entry, PartitionEntry, Slot, State};
use crate::command::Concealer;
use crate::migrate::rules::Rule;
use crate::record::Controllers;
use crate::{
    BrokerId, ClientConfig, ClientResource, ConfigName, ConfigValue, DelegationToken,
    KafkaClusterId, KafkaController, Record, RecordOffset, RegisteredController, SecurityRecord,
    Uuid,
};

mod directories;

mod divergence;
mod epochs;
mod inherit;
mod reimport;
mod resume;
mod security;
mod status;
mod succession;
mod takeover;

pub use self::divergence::Divergence;
pub(crate) use self::divergence::unfinished_rescue;
pub use self::inherit::Inheritor;
pub use self::reimport::has_leapt_since;
pub(crate) use self::resume::{first_epochs, resume_after_loss, skipped_producer_ids};
pub use self::succession::{Phase, Succession};
pub(crate) use self::succession::{PhaseSwitch, Tail, seal_uses};
pub use self::takeover::{SealProof, Takeover, seal_end};

type ClientConfigs = OrdMap<ClientResource, BTreeMap<ConfigName, ConfigValue>>;

/// The state of a cluster that serves Kafka's brokers: see [`State::kafka`].
#[derive(Clone, Debug)]
pub struct KafkaMode {
    cluster_id: KafkaClusterId,
    cluster_id_text: Arc<str>,
    first_offset: RecordOffset,
    pub(crate) controllers: Controllers,
    configs: ClientConfigs,
    pub(crate) directories: Directories,
    pub security: Security,
    /// The time from which configs were checked by [`Rule::SafeConfigs`].
    pub(crate) guarded_since: Option<Timestamp>,
    /// The cordoned directories of the live brokers that have reported them, sorted.
    pub(crate) cordons: OrdMap<BrokerId, Arc<[Uuid]>>,
    pub(crate) registered: OrdMap<BrokerId, Arc<RegisteredController>>,
    /// The brokers that have not become active since the last restore or recovery.
    pub(super) awaited: OrdSet<BrokerId>,
    pub epochs: Epochs,
    pub succession: Succession,
    pub(crate) diverged: OrdMap<BrokerId, Divergence>,
}

/// The form of a [`KafkaMode`] in a snapshot.
#[derive(PartialEq, Serialize, Deserialize)]
pub(super) struct WrittenKafkaMode {
    cluster_id: String,
    first_offset: RecordOffset,
    controllers: Vec<KafkaController>,
    configs: Vec<(ClientResource, BTreeMap<ConfigName, ConfigValue>)>,
    directories: WrittenDirectories,
    security: Vec<SecurityRecord>,
    #[serde(with = "Since::<3>")]
    guarded_since: Option<Timestamp>,
    #[serde(with = "Since::<3>")]
    cordons: Vec<(BrokerId, Arc<[Uuid]>)>,
    #[serde(with = "Since::<3>")]
    registered: Vec<Arc<RegisteredController>>,
    #[serde(with = "Since::<3>")]
    tokens: Vec<Arc<DelegationToken>>,
    #[serde(with = "Since::<3>")]
    awaited: Vec<BrokerId>,
    #[serde(with = "Since::<3>")]
    epochs: Epochs,
    #[serde(with = "Since::<3>")]
    succession: Succession,
    #[serde(with = "Since::<4>")]
    diverged: Vec<(BrokerId, Divergence)>,
    #[serde(with = "Since::<4>")]
    repeats_users: bool,
}

impl KafkaMode {
    fn new(id: &str, first_offset: RecordOffset, guarded_since: Option<Timestamp>) -> Self {
        Self {
            cluster_id: KafkaClusterId::standing_for(id),
            cluster_id_text: id.into(),
            first_offset,
            guarded_since,
            controllers: Controllers::default(),
            configs: ClientConfigs::default(),
            directories: Directories::default(),
            security: Security::default(),
            cordons: OrdMap::new(),
            registered: OrdMap::new(),
            awaited: OrdSet::new(),
            epochs: Epochs::default(),
            succession: Succession::default(),
            diverged: OrdMap::new(),
        }
    }

    /// The id by which the brokers know the cluster.
    pub fn cluster_id_text(&self) -> &str {
        &self.cluster_id_text
    }

    /// The same id in its usual form. If [the text](Self::cluster_id_text) has another form, this is
    /// only a hash of it.
    pub const fn cluster_id(&self) -> KafkaClusterId {
        self.cluster_id
    }

    /// The first offset since the start of Kafka mode, or since the last restore or recovery. A
    /// broker with an earlier offset may have records that this cluster lacks.
    pub const fn first_offset(&self) -> RecordOffset {
        self.first_offset
    }

    /// The nodes that have a listener for brokers, by node id.
    pub fn controllers(&self) -> impl Iterator<Item = &KafkaController> {
        self.controllers.values()
    }

    /// The directories of a broker that take no new replicas. `None` until the broker reports them.
    pub fn cordoned_directories(&self, broker: BrokerId) -> Option<&[Uuid]> {
        self.cordons.get(&broker).map(|it| &**it)
    }

    /// Kafka's own controllers that have registered, by id.
    pub fn registered_controllers(&self) -> impl Iterator<Item = &RegisteredController> {
        self.registered.values().map(|it| &**it)
    }

    /// The delegation tokens, by id. Expired ones stay until the next sweep.
    pub fn delegation_tokens(&self) -> impl Iterator<Item = &DelegationToken> {
        self.security.tokens.values().map(|it| &**it)
    }

    /// The configs of groups and client metrics, sorted by resource and name.
    pub fn client_configs(
        &self,
    ) -> impl Iterator<Item = (&ClientResource, &ConfigName, &ConfigValue)> {
        self.configs.iter().flat_map(|(resource, configs)| {
            configs.iter().map(move |(name, value)| (resource, name, value))
        })
    }

    /// The ACLs, SCRAM credentials, client quotas and secret configs.
    pub fn security_records(&self) -> impl Iterator<Item = SecurityRecord> {
        self.security.records()
    }

    pub fn configs_of(&self, resource: &ClientResource) -> BTreeMap<ConfigName, ConfigValue> {
        self.configs.get(resource).cloned().unwrap_or_default()
    }

    /// The log directory of the replicas of `broker` that have not moved.
    pub fn home_directory(&self, broker: BrokerId) -> Uuid {
        self.directories.home(broker)
    }

    /// The log directory of each replica of `partition`.
    pub fn directories_in(&self, partition: &PartitionEntry) -> Vec<Uuid> {
        let homes = partition.row.lists().all.iter().map(|id| self.home_directory(*id));
        partition.moved.as_deref().map_or_else(|| homes.collect(), Vec::from)
    }

    fn replay_config(&mut self, config: &ClientConfig) {
        let mut all = self.configs.remove(&config.resource).unwrap_or_default();
        match &config.value {
            Some(value) => all.insert(config.name.clone(), value.clone()),
            None => all.remove(&config.name),
        };
        if !all.is_empty() {
            self.configs.insert(config.resource.clone(), all);
        }
    }

    /// Replaces the secrets of Kafka mode.
    pub(super) fn conceal(&mut self, concealer: &mut dyn Concealer) {
        for (resource, configs) in self.configs.clone() {
            for (name, value) in configs {
                let mut it = ClientConfig { resource: resource.clone(), name, value: Some(value) };
                concealer.client_config(&mut it);
                self.replay_config(&it);
            }
        }
        let mut security =
            Security { repeats_users: self.security.repeats_users, ..Security::default() };
        for mut record in self.security.records() {
            concealer.security(&mut record);
            security.replay(record);
        }
        for mut token in self.security.tokens.values().cloned() {
            concealer.token_id(&mut Arc::make_mut(&mut token).id);
            security.replay_token(token, true);
        }
        self.security = security;
        let tail = self.succession.tail.iter_mut().flat_map(|it| &mut Arc::make_mut(it).pieces);
        tail.chain(&mut self.succession.inbox.1).for_each(|piece| concealer.piece(piece));
    }

    pub(super) fn written(&self) -> WrittenKafkaMode {
        WrittenKafkaMode {
            cluster_id: self.cluster_id_text.to_string(),
            first_offset: self.first_offset,
            guarded_since: self.guarded_since,
            controllers: self.controllers().cloned().collect(),
            configs: self.configs.clone().into_iter().collect(),
            directories: self.directories.written(),
            security: self.security_records().collect(),
            repeats_users: self.security.repeats_users,
            cordons: self.cordons.clone().into_iter().collect(),
            registered: self.registered.values().cloned().collect(),
            tokens: self.security.tokens.values().cloned().collect(),
            epochs: self.epochs.clone(),
            succession: self.succession.clone(),
            diverged: self.diverged.clone().into_iter().collect(),
            awaited: self.awaited.iter().copied().collect(),
        }
    }

    pub(super) fn restore(written: WrittenKafkaMode) -> Self {
        let mut security = Security { repeats_users: written.repeats_users, ..Security::default() };
        written.security.into_iter().for_each(|record| security.replay(record));
        written.tokens.into_iter().for_each(|token| security.replay_token(token, true));
        Self {
            security,
            cluster_id: KafkaClusterId::standing_for(&written.cluster_id),
            cluster_id_text: written.cluster_id.into(),
            first_offset: written.first_offset,
            guarded_since: written.guarded_since,
            controllers: Arc::new(written.controllers.into_iter().map(|c| (c.node, c)).collect()),
            configs: written.configs.into_iter().collect(),
            directories: Directories::restore(written.directories),
            cordons: written.cordons.into_iter().collect(),
            registered: written.registered.into_iter().map(|it| (it.id, it)).collect(),
            epochs: written.epochs,
            succession: written.succession,
            diverged: written.diverged.into_iter().collect(),
            awaited: written.awaited.into_iter().collect(),
        }
    }
}

impl State {
    /// A shadow of the cluster `id` that has no record yet.
    pub fn shadow_of(id: &str, now: Timestamp) -> Self {
        let mut state = Self::new();
        PhaseSwitch(&mut state).begin_shadow(id, now);
        state
    }

    /// Turns Kafka mode on. The offsets skip ahead, so that they differ from those of every earlier
    /// cluster with the same id. Its brokers would otherwise delete the topics that this one lacks.
    pub(crate) fn enable_kafka(&mut self, now: Timestamp, id: &str) {
        self.skip_offsets(now);
        let mut kafka =
            KafkaMode::new(id, self.next_offset, self.rules.has(Rule::SafeConfigs).then_some(now));
        kafka.directories.adopt(&self.brokers);
        self.kafka = Some(kafka);
    }

    /// Makes the next restore of this state a rescue. `epoch` is the highest one in its sources.
    pub fn declare_rescue(&mut self, epoch: i32) {
        let (last, now) = (self.kafka_position().epoch, self.last_change);
        let claimed = match self.phase() {
            Phase::Sealing(claim) | Phase::Returning(claim) => claim.epoch,
            Phase::Frozen(epoch) | Phase::Rescuing(epoch) => epoch,
            Phase::Leading | Phase::Shadow | Phase::Standing => 0,
        };
        self.inheritor().apply_tail(now);
        if let Some(kafka) = &mut self.kafka {
            kafka.succession.enter(Phase::Rescuing(epoch.max(last).max(claimed)));
        }
    }

    /// Gives the offsets from `offset` on the epoch of the present command.
    pub(crate) fn note_epoch(&mut self, offset: u64) {
        if let Some(kafka) = self.kafka.as_mut().filter(|_| self.rules.has(Rule::KeptEpochs)) {
            kafka.epochs.note(offset, self.term);
        }
    }

    /// Applies the part of `entry` that only Kafka mode stores, before the other part. New replicas
    /// get their directories here, unless an inherited entry names them.
    pub(super) fn replay_for_kafka(&mut self, entry: &mut Entry, is_inherited: bool) {
        let Some(kafka) = &mut self.kafka else { return };
        match entry {
            Entry::Broker(broker, cordoned) => {
                let (broker, id) = (&broker.fields, broker.fields.broker_id);
                kafka.directories.note_broker(broker);
                kafka.cordons.remove(&id);
                kafka.cordons.extend(cordoned.clone().map(|cordoned| (id, cordoned)));
                if broker.is_active() && broker.broker_epoch >= kafka.first_offset {
                    kafka.awaited.remove(&id);
                }
                let takeover = &mut kafka.succession.takeover;
                if broker.is_closed()
                    || self.brokers.latest(id).is_none_or(|it| it.fields.uuid != broker.uuid)
                {
                    takeover.forget_broker(id);
                } else if !broker.is_active() && takeover.absent.remove(&id) {
                    takeover.missing.insert(id);
                }
            }
            Entry::Plain(Record::RemoveTopic(topic)) => {
                if let Some(number) = self.topics.number(&topic.fields.uuid) {
                    kafka.directories.remove_topic(number);
                }
            }
            Entry::Plain(_)
            | Entry::Idle
            | Entry::Begin
            | Entry::End
            | Entry::Voters(_)
            | Entry::Inherited(_) => {}
            Entry::Token(token, exists) => kafka.security.replay_token(Arc::clone(token), *exists),
            Entry::Registration(it, true) => _ = kafka.registered.insert(it.id, Arc::clone(it)),
            Entry::Registration(it, false) => _ = kafka.registered.remove(&it.id),
            Entry::Partition(PartitionEntry { row, moved, .. }) => {
                let slot = self.partitions.slot(row.topic(), row.partition_id());
                let before = slot.map_or(&[][..], |slot| self.partitions.row(slot).lists().all);
                let named = moved.take_if(|_| is_inherited);
                if before != row.lists().all {
                    kafka.directories.change(row, before, &self.brokers);
                    *moved = kafka.directories.moved(row);
                    if slot.is_some() && self.rules.has(Rule::KeptEpochs) {
                        kafka.succession.settled_from = self.next_offset.get();
                    }
                }
                if let Some(named) = named {
                    for (broker, directory) in row.lists().all.iter().zip(&*named) {
                        kafka.directories.set(row, *broker, *directory);
                    }
                    *moved = kafka.directories.moved(row);
                }
            }
            Entry::Controllers(controllers) => kafka.controllers = Arc::clone(controllers),
            Entry::ClientConfig(config) => kafka.replay_config(config),
            Entry::Security(record) => kafka.security.replay((**record).clone()),
        }
    }

    /// Sets the controllers without an entry, while the offsets belong to Kafka.
    pub(crate) fn set_controllers(&mut self, controllers: &Controllers) {
        if let Some(kafka) = &mut self.kafka {
            kafka.controllers = Arc::clone(controllers);
        }
    }

    /// Notes that [`Rule::SafeConfigs`] checks the configs from `now` on, unless it did so before.
    pub(crate) fn begin_guarding_configs(&mut self, now: Timestamp) {
        if let Some(kafka) = self.kafka.as_mut().filter(|_| self.rules.has(Rule::SafeConfigs)) {
            kafka.guarded_since.get_or_insert(now);
        }
    }

    /// Moves a replica to a directory. The caller then replays the partition.
    pub(crate) fn assign_directory(&mut self, slot: Slot, broker: BrokerId, directory: Uuid) {
        if let Some(kafka) = &mut self.kafka {
            kafka.directories.set(self.partitions.row(slot), broker, directory);
        }
    }

    pub fn set_divergence(&mut self, broker: BrokerId, divergence: Option<Divergence>) {
        if let Some(kafka) = self.kafka.as_mut().filter(|_| self.rules.has(Rule::ComparedLogs)) {
            kafka.diverged.remove(&broker);
            kafka.diverged.extend(divergence.map(|it| (broker, it)));
        }
    }

    /// Awaits the brokers from before the last restore or recovery, which version 2 may have made.
    pub(crate) fn await_brokers(&mut self) {
        let Some(kafka) = self.kafka.as_mut().filter(|_| self.rules.has(Rule::AwaitedBrokers))
        else {
            return;
        };
        let all = self.brokers.by_id().values().map(|it| &it.fields);
        kafka.awaited = all
            .filter(|it| !it.is_closed() && kafka.is_lost(it.broker_epoch))
            .map(|it| it.broker_id)
            .collect();
    }

    /// Notes that Kafka's controllers or an earlier version have written the log so far. Brokers
    /// may drop SCRAM users when they replay it: see `decide/security.rs`.
    pub(crate) fn doubt_users(&mut self) {
        if let Some(kafka) = self.kafka.as_mut().filter(|_| self.rules.has(Rule::SeparatedUsers)) {
            kafka.security.repeats_users = !kafka.security.scram.is_empty();
        }
    }

    pub(crate) const fn note_repeated_users(&mut self) {
        if let Some(kafka) = &mut self.kafka {
            kafka.security.repeats_users = false;
        }
    }
}
