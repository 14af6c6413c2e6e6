//! Kafka mode in the model.
//!
//! | module | content |
//! |---|---|
//! | `records` | the records and the snapshot that brokers must get |
//! | `configs`, `known_configs` | the rules for configs, and the configs for which the model knows them |
//! | `inherit` | the records of Kafka's controllers, and of an import |
//! | `arrivals` | the brokers for which a takeover waits |
//! | `security` | ACLs, SCRAM users, quotas and delegation tokens |
//! | `users` | the transactions around the records of SCRAM users |

use std::collections::{BTreeMap, BTreeSet};

use yakt_controller::kafka::protocol::records::{LogRecord, UnregisterControllerRecord};
use yakt_metadata::{
    BrokerRef, BrokerStatus, Command, FEATURES, KafkaController, LeaderChoice, ReassignPartition,
    RecordOffset, RegisteredController, UnregisterBroker, UpdateBroker, Uuid,
};

use self::security::Security;
use super::brokers::Broker;
use super::features::{ELR, KRAFT, first_level};
use super::partitions::Partition;
use super::{Answer, Model, NO_OP, Placed, Route};

mod arrivals;
pub(super) mod configs;
pub mod inherit;
pub mod known_configs;
pub mod records;
mod security;
mod start;
mod users;

/// The name under which brokers fetch the metadata.
const RESERVED: &str = "__cluster_metadata";

/// Largest number of problems of one kind in an answer.
const REPORTED_MAX: usize = 20;

/// The base of the epochs after their first raise.
const RAISED_BASE_MIN: u64 = 1 << 20;

#[derive(Clone, Debug, Default)]
pub struct Kafka {
    pub cluster_id: String,
    /// The first offset since the start of the mode, or since the last restore.
    pub first_offset: u64,
    /// The nodes with a listener, by node id.
    pub voters: BTreeMap<u64, KafkaController>,
    /// Kafka's own controllers.
    pub controllers: BTreeMap<u32, RegisteredController>,
    /// The difference between the epoch of the log and its Raft term.
    epoch_base: u64,
    /// The incarnations that got a snapshot while they ran.
    outdated: BTreeSet<Uuid>,
    /// The brokers that have not been active since a restore.
    awaited: BTreeSet<u32>,
    /// The configs that only brokers get, by the kind of their owner, its name, and their own name.
    hidden: BTreeMap<(i8, String, String), String>,
    /// The configs of brokers whose values a broker has checked, with the same keys.
    checked: BTreeSet<(i8, String, String)>,
    security: Security,
    /// `None` if the cluster has written all its records itself.
    heritage: Option<inherit::Heritage>,
    arrivals: arrivals::Arrivals,
    /// Whether the next no-op writes all SCRAM users again.
    repeats_users: bool,
}

impl Model {
    fn mode(&mut self) -> &mut Kafka {
        self.kafka.as_mut().expect("Kafka mode is on")
    }

    /// The epoch that a record gets in `term`. `None` in a log that others have begun.
    pub fn log_epoch(&self, term: u64) -> Option<i32> {
        let kafka = self.kafka.as_ref().filter(|_| !self.has_inherited())?;
        (term + kafka.epoch_base).try_into().ok()
    }

    /// The kind of each problem that `yakt health` must name, apart from harmful configs.
    pub fn problems(&self) -> Vec<&'static str> {
        let blocked = self
            .jobs
            .all
            .values()
            .filter(|it| it.outlook.is_blocked)
            .take(REPORTED_MAX)
            .map(|_| "blocked_job");
        let Some(kafka) = &self.kafka else { return blocked.collect() };
        let live = || self.brokers.iter().filter(|it| it.status != "CLOSED");
        let awaited = live().filter(|it| it.registered_at < kafka.first_offset);
        let outdated = live().filter(|it| kafka.outdated.contains(&it.uuid));
        let is_range = |it| matches!(it, LogRecord::Acl(it) if it.host.contains('/'));
        let is_ignored = !self.has_level(32) && kafka.security.records().any(is_range);
        let each = |has: &dyn Fn(u32) -> bool, kind| {
            vec![kind; self.live_ids().filter(|id| has(*id)).count()]
        };
        let waits = self.keeps_findings() && self.partitions.iter().any(|it| self.waits(it));
        (awaited.map(|_| "awaited_broker"))
            .chain(self.rescue.witnesses.first().map(|_| "disputed_partitions"))
            .chain(each(&|id| self.has_diverged(id) && !self.is_witness(id), "diverged_broker"))
            .chain(is_ignored.then_some("ignored_acl"))
            .chain(each(&|id| self.lags(id), "lagging_broker"))
            .chain(each(&|id| self.is_witness(id), "lost_records"))
            .chain(outdated.map(|_| "outdated_broker"))
            .chain(self.has_overridden_file().then_some("overridden_minimum"))
            .chain(each(&|id| self.has_safe_rule() && self.is_unreadable(id), "unreadable_broker"))
            .chain(waits.then_some("waiting_partitions"))
            .chain(self.is_frozen().then_some("frozen"))
            .chain(self.unheard_brokers().into_iter().map(|_| "absent_broker"))
            .chain(blocked)
            .collect()
    }

    /// Whether a node has the Kafka id `id`.
    pub(crate) fn is_voter(&self, id: u32) -> bool {
        self.kafka.iter().flat_map(|it| it.voters.values()).any(|it| it.id.get() == id)
    }

    pub(super) fn is_awaited(&self, id: u32) -> bool {
        self.is_live(id) && self.kafka.as_ref().is_some_and(|it| it.awaited.contains(&id))
    }

    pub(super) fn note_return(&mut self, broker: &Broker) {
        if let Some(kafka) = &mut self.kafka
            && broker.is_active()
            && broker.registered_at >= kafka.first_offset
        {
            kafka.awaited.remove(&broker.id);
        }
    }

    /// Writes a record that only brokers understand. Watchers get `kraft.version` again.
    fn write_hidden(&mut self, fetched: LogRecord) {
        let stand_in = self.store_level(KRAFT, 1).record();
        self.write(stand_in, fetched);
    }

    pub(super) fn change(&mut self, change: &Command, placed: &Placed) -> Answer {
        match change {
            Command::RegisterBroker(change) => self.register(change, None),
            Command::UpdateBroker(change) => self.update(change),
            Command::UnregisterBroker(change) => self.unregister(change),
            Command::FenceBroker(session) => self.fence(*session),
            Command::UnfenceBroker(session) => self.unfence(*session),
            Command::BeginShutdown(session) => self.begin_shutdown(*session),
            Command::CreateTopic(change) => self.create_topic(change, placed),
            Command::CreatePartitions(change) => self.create_partitions(change, placed),
            Command::DeleteTopic(change) => self.delete_topic(change.topic),
            Command::CreatePartition(change) => self.create_partition(change),
            Command::AlterPartition(change) => self.alter_partition(change),
            Command::ElectLeaders(change) => self.elect_leaders(change),
            Command::ReassignPartition(change) => self.reassign(change),
            Command::RegisterProducer(change) => self.register_producer(change),
            Command::AllocateProducerIds(change) => self.allocate(change.broker),
            Command::AlterConfigs(change) => self.alter_configs(change),
            Command::UpdateFeature(change) => self.update_feature(change),
            Command::Found { cluster_id, level, only_if_unused } => {
                self.enable(cluster_id.clone(), *level, *only_if_unused)
            }
            Command::Job(change) => self.change_jobs(change),
            Command::NoteSilences(_) => Ok(None),
            Command::AlterGuardRails(change) => self.alter_guard_rails(change),
            Command::Switch { .. } | Command::NoteSettings(_) => {
                panic!("a switch needs `Model::inherit`")
            }
            Command::Repair(all) => self.repair(all),
            Command::InstallLeaders(change) => self.install_leaders(change),
            _ if self.kafka.is_none() => Err("kafka_mode_off"),
            Command::NoteDivergence(broker, fetch) => self.note_divergence(*broker, *fetch),
            Command::NoteUnreached(_) => Ok(None),
            Command::NoteBroker(broker, finding) => self.note_broker(*broker, finding),
            Command::TurnOnEligible => self.turn_on_eligible(),
            Command::SetElectionRule(rule) => {
                self.findings.rule = *rule;
                Ok(None)
            }
            Command::DismissBroker(id) => self.dismiss(*id),
            Command::RaiseEpoch => {
                self.mode().epoch_base = RAISED_BASE_MIN.max(self.mode().epoch_base + 1);
                Ok(None)
            }
            Command::NoteSnapshot(incarnation) => {
                self.mode().outdated.insert(*incarnation);
                Ok(None)
            }
            Command::Announce(voter) => self.set_voter(voter.node, Some(voter)),
            Command::Retire(node) => self.set_voter(*node, None),
            Command::Register { broker, previous_epoch } => {
                self.register(broker, previous_epoch.map(RecordOffset::get))
            }
            Command::FailDirectories { broker, directories } => {
                self.fail_directories(*broker, directories)
            }
            Command::AssignDirectories { broker, replicas } => self.assign(*broker, replicas),
            Command::Cordon { broker, directories } => self.cordon(*broker, directories),
            Command::AlterKafkaConfigs { resource, changes, is_whole } => {
                self.alter_any(resource, changes, *is_whole, Route::Direct)
            }
            Command::ForwardConfigs { resource, changes, is_whole } => {
                self.alter_any(resource, changes, *is_whole, Route::Forwarded)
            }
            Command::UpdateFeatures(changes) => self.update_features(changes),
            Command::ReassignEqually(change) => self.reassign_equally(change),
            Command::RegisterController(it) => {
                self.mode().controllers.insert(it.id.get(), it.clone());
                self.write_hidden(records::controller(it));
                Ok(None)
            }
            Command::UnregisterController(id) => self.unregister_controller(id.get()),
            Command::Idle => self.idle(),
            Command::AlterAcls { acls, exist } => {
                self.secure(|it, now| Ok(it.alter_acls(acls, *exist, now)))
            }
            Command::AlterScram { user, changes } => self.alter_user(user, changes),
            Command::AlterQuotas { entity, changes } => {
                self.secure(|it, _| Ok(it.alter_quotas(entity, changes)))
            }
            Command::CreateToken(token) => self.secure(|it, _| Ok(it.create_token(token))),
            Command::AlterToken { id, caller, now_ms, change } => {
                self.secure(|it, _| it.alter_token(id, caller, *now_ms, *change))
            }
            Command::SweepTokens { now_ms } => self.secure(|it, _| Ok(it.sweep_tokens(*now_ms))),
        }
    }

    /// Writes the records that `change` returns. It gets the command's stamp.
    fn secure(
        &mut self,
        change: impl FnOnce(&mut Security, u64) -> Result<Vec<LogRecord>, &'static str>,
    ) -> Answer {
        let now = self.now;
        for record in change(&mut self.mode().security, now)? {
            self.write_hidden(record);
        }
        Ok(None)
    }

    fn has_obstacle(&self) -> bool {
        let is_unfit = |(uuid, name, _): &(Uuid, String, u64)| {
            let last = self.sizes(*uuid).last().map(|it| it.0 + 1);
            name == RESERVED || last != Some(self.partition_count(*uuid))
        };
        self.brokers.iter().any(|it| it.status != "CLOSED")
            || self.topics.iter().any(is_unfit)
            || self.partitions.iter().any(|it| it.isr.is_empty())
    }

    fn enable(&mut self, cluster_id: String, level: Option<u16>, only_if_unused: bool) -> Answer {
        if self.kafka.is_some() {
            return Ok(None);
        }
        let is_too_old = !self.has_level(21);
        if (only_if_unused && !self.is_unused()) || is_too_old || self.has_obstacle() {
            return Err("kafka_mode_off");
        }
        self.records = self.records.max(self.now);
        self.kafka = Some(Kafka { cluster_id, first_offset: self.records, ..Kafka::default() });
        self.write_hidden(NO_OP);
        let defers = self.version >= 5 && level.is_none_or(|it| first_level(ELR, it) > 0);
        self.findings.wants_eligible = defers;
        let Some(level) = level else {
            for feature in FEATURES {
                let is_deferred = defers && feature.name == ELR;
                self.set_level(
                    feature.name,
                    if is_deferred { 0 } else { self.feature_level(feature.name) },
                );
            }
            return Ok(None);
        };
        if first_level(ELR, level) > 0 && !defers {
            self.unify_isr_min();
        }
        for (name, ..) in self.known_features().into_iter().filter(|it| it.0 != KRAFT) {
            self.set_level(name, if defers && name == ELR { 0 } else { first_level(name, level) });
        }
        Ok(None)
    }

    /// A node keeps its Kafka id, and shares it with no other process. The last voter stays.
    fn set_voter(&mut self, node: u64, voter: Option<&KafkaController>) -> Answer {
        let mut voters = self.mode().voters.clone();
        let known = voters.remove(&node);
        if let Some(voter) = voter {
            let is_taken =
                self.is_live(voter.id.get()) || voters.values().any(|it| it.id == voter.id);
            if is_taken || known.is_some_and(|it| it.id != voter.id) {
                return Err("invalid_registration");
            }
            voters.insert(node, voter.clone());
        }
        if !voters.is_empty() && voters != self.mode().voters {
            self.write_hidden(records::voters(&voters));
            self.write_hidden(NO_OP);
            self.mode().voters = voters;
        }
        Ok(None)
    }

    fn unregister_controller(&mut self, id: u32) -> Answer {
        if !self.has_level(33) {
            return Err("unsupported_version");
        }
        self.mode().controllers.remove(&id).ok_or("unknown_controller")?;
        self.write_hidden(LogRecord::UnregisterController(UnregisterControllerRecord {
            id: id.cast_signed(),
        }));
        Ok(None)
    }

    fn reassign_equally(&mut self, change: &ReassignPartition) -> Answer {
        self.copy().reassign(change)?;
        let it = &self.partitions[self.partition(change.topic, change.partition_id)?];
        let factor = it.replicas.len() - it.removing.len();
        if change.replicas.as_ref().is_some_and(|target| target.len() != factor) {
            return Err("invalid_replication_factor");
        }
        self.reassign(change)
    }

    /// The table "HTTP in Kafka mode" of `docs/kafka/mode.md`.
    pub(super) fn would_harm_kafka(&self, change: &Command) -> bool {
        let Some(kafka) = &self.kafka else { return false };
        let may_run = |broker: &BrokerRef| {
            self.live(broker)
                .is_ok_and(|it| it.status != "FENCED" && it.registered_at >= kafka.first_offset)
        };
        match change {
            Command::UnregisterBroker(UnregisterBroker { broker, .. })
            | Command::UpdateBroker(UpdateBroker {
                broker,
                status: Some(BrokerStatus::Closed),
                ..
            }) => may_run(broker),
            Command::RegisterBroker(_) | Command::UpdateBroker(_) | Command::AlterPartition(_) => {
                true
            }
            Command::CreateTopic(it) => it.layout.is_none() || it.name.as_str() == RESERVED,
            Command::CreatePartition(it) if self.topic_uuids().contains(&it.topic) => {
                it.partition_id.get() > self.partition_count(it.topic)
                    || it.replicas.is_empty()
                    || it.isr.as_ref().is_some_and(Vec::is_empty)
                    || it.leader == LeaderChoice::Nobody
            }
            _ => false,
        }
    }

    /// Continues after a restore. Offsets, producer ids and epochs skip the values that the lost
    /// commands may have used.
    pub(super) fn resume(&mut self) {
        self.pause_jobs();
        self.records = self.records.max(self.now);
        let Some(kafka) = &mut self.kafka else { return };
        kafka.first_offset = self.records;
        kafka.awaited =
            self.brokers.iter().filter(|it| it.status != "CLOSED").map(|it| it.id).collect();
        let seconds = (self.now - self.last_change) / 1_000_000;
        let skipped = u32::try_from(1_000 + seconds).unwrap_or(u32::MAX).min(1 << 26);
        self.write_hidden(NO_OP);
        if let Some(first) = self.free_producer_id() {
            self.issue(Uuid::nil(), self.records, first..self.now.max(first + 1));
        }
        for at in 0..self.partitions.len() {
            let mut it = self.partitions[at].clone();
            // The ISR may have committed messages since the backup.
            if !it.isr.is_empty() {
                (it.elr, it.last_leader) = (vec![], None);
            }
            let (epoch, leader_epoch) = (it.epoch + skipped, it.leader_epoch + skipped);
            self.replace(at, Partition { epoch, leader_epoch, stamp: self.now, ..it });
        }
    }
}
