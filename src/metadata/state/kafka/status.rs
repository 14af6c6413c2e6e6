//! The questions about Kafka mode: the phase, the open ends of a takeover or a rescue, and the
//! brokers and replicas that may lead. Each also has an answer outside that mode.

use std::collections::BTreeSet;
use std::sync::Arc;

use yakt_base::machine::Timestamp;

use super::directories::is_unknown;
use super::takeover::Takeover;
use crate::migrate::rules::Rule;
use crate::state::{Divergence, KafkaMode, LeadClaim, Row, SealProof, Slot, State};
use crate::{
    BrokerId, FeatureLevelRecord, KafkaVoter, METADATA_VERSION, PartitionKey, Phase, Position,
    Rejection, RejectionCode, Uuid, level, named,
};

/// The states of an unfinished migration from `ZooKeeper`.
const ZK_MIGRATING: [i8; 2] = [1, 2];

impl State {
    /// The state for Kafka's brokers, if the cluster serves them.
    pub const fn kafka(&self) -> Option<&KafkaMode> {
        self.kafka.as_ref()
    }

    pub fn phase(&self) -> Phase {
        self.kafka().map_or(Phase::Leading, |kafka| kafka.succession.phase)
    }

    pub fn has_inherited(&self) -> bool {
        self.kafka().is_some_and(|kafka| kafka.succession.has_inherited)
    }

    /// The end of the applied records.
    pub fn kafka_position(&self) -> Position {
        let end = self.next_offset.get();
        Position { epoch: self.kafka().and_then(|it| it.epochs.at(end)).unwrap_or(0), end }
    }

    /// The end of the log, with a sealed tail.
    pub fn sealed_position(&self) -> Position {
        let tail = self.kafka().and_then(|kafka| kafka.succession.tail.as_ref());
        tail.map_or_else(|| self.kafka_position(), |tail| tail.end)
    }

    /// Refuses a change of the metadata, unless YAKt leads.
    pub fn check_control(&self) -> Result<(), Rejection> {
        let reason = match self.phase() {
            Phase::Leading => return Ok(()),
            Phase::Shadow => {
                "this cluster is a shadow of Kafka's controllers; make the change in Kafka, or run \
                 `yakt kafka takeover`"
            }
            Phase::Standing | Phase::Sealing(_) | Phase::Rescuing(_) => {
                "a takeover from Kafka's controllers is under way; try again"
            }
            Phase::Returning(_) => {
                "a handback to Kafka's controllers is under way; make the change in Kafka"
            }
            Phase::Frozen(_) => {
                "this cluster is frozen, because it was exported; if no controller has run on the \
                 export, `yakt kafka thaw` lifts the freeze"
            }
        };
        Err(Rejection::new(RejectionCode::NotInControl, reason))
    }

    /// Refuses a change that a handback could not undo, or that needs every broker's log.
    pub fn check_arrivals(&self) -> Result<(), Rejection> {
        self.check_control()?;
        if self.absent_brokers().next().is_none() {
            return Ok(());
        }
        let absent = named("broker", self.absent_brokers());
        let reason =
            format!("the takeover still waits for {absent}; try again, and see `yakt health`");
        Err(Rejection::new(RejectionCode::NotInControl, reason))
    }

    /// The reasons why YAKt cannot control the inherited metadata, each with its repair.
    pub fn takeover_obstacles(&self) -> Vec<String> {
        let Some(kafka) = self.kafka() else { return Vec::new() };
        let mut all: Vec<_> =
            self.features().filter_map(|it| self.fault_of_level(&it.fields)).collect();
        if ZK_MIGRATING.contains(&kafka.succession.zk_state) {
            all.push("the migration from ZooKeeper is unfinished; finalize it first".to_owned());
        }
        if !kafka.epochs.has_room_after(self.kafka_position().epoch) {
            all.push("the leader epoch of Kafka's controllers is too high for YAKt".to_owned());
        }
        let clashes = kafka.controllers().filter(|node| {
            self.brokers.is_live(node.id)
                || kafka.succession.voters.iter().any(|voter| voter.id == node.id)
        });
        all.extend(clashes.map(|it| {
            format!(
                "node {} has the id {}, which the Kafka cluster uses; restart it with another \
                 --kafka-id-offset",
                it.node, it.id
            )
        }));
        all
    }

    fn fault_of_level(&self, feature: &FeatureLevelRecord) -> Option<String> {
        let (name, level) = (feature.name.as_str(), feature.feature_level);
        let known = self.known_features().iter().find(|it| it.name == name);
        match level {
            0 if name == METADATA_VERSION => Some("the metadata is still empty".to_owned()),
            ..level::OLDEST if name == METADATA_VERSION => Some(format!(
                "{name} is at level {level}; upgrade to Kafka 3.9 or later, and run \
                 `kafka-features.sh upgrade --metadata 3.9`"
            )),
            _ if level == 0 || known.is_some_and(|it| it.supports(level)) => None,
            _ => Some(format!("{name} is at level {level}, which is too new; upgrade YAKt")),
        }
    }

    /// Whether Kafka mode is on, with the commands and levels of version 3.
    pub(crate) const fn has_kafka_levels(&self) -> bool {
        self.kafka.is_some() && self.rules.has(Rule::KafkaLevels)
    }

    /// Whether the tables and the rules of Kafka mode apply.
    pub(crate) const fn guards_configs(&self) -> bool {
        self.kafka.is_some() && self.rules.has(Rule::SafeConfigs)
    }

    /// Whether partitions keep eligible leader replicas.
    pub(crate) const fn keeps_elr(&self) -> bool {
        self.kafka.is_some() && self.features.elr_level > 0
    }

    /// Whether Kafka's record of a partition has the fields for eligible leader replicas.
    pub fn has_elr_fields(&self) -> bool {
        self.kafka.is_some() && self.has_level(level::ELR)
    }

    /// Whether the elections that may lose messages wait for the command that names their winners.
    pub(crate) const fn compares_logs(&self) -> bool {
        self.kafka.is_some() && self.rules.has(Rule::ComparedLogs)
    }

    /// Whether `id` may have configs as a controller.
    pub fn is_controller(&self, id: BrokerId) -> bool {
        // One of Kafka's controllers may also be a broker.
        let is_broker = self.brokers.is_live(id);
        self.kafka().filter(|_| self.guards_configs() && !is_broker).is_some_and(|kafka| {
            kafka.controllers().any(|it| it.id == id) || kafka.registered.contains_key(&id)
        })
    }

    pub fn takeover(&self) -> Option<&Takeover> {
        Some(&self.kafka()?.succession.takeover)
    }

    /// The brokers for which the takeover waits.
    pub fn absent_brokers(&self) -> impl Iterator<Item = BrokerId> {
        self.takeover().into_iter().flat_map(|it| it.absent.iter().copied())
    }

    /// The same, and those for which it has waited in vain.
    pub fn unarrived_brokers(&self) -> impl Iterator<Item = BrokerId> {
        self.takeover().into_iter().flat_map(|it| it.absent.union(&it.missing).copied())
    }

    pub fn is_absent(&self, broker: BrokerId) -> bool {
        self.takeover().is_some_and(|it| it.absent.contains(&broker))
    }

    /// The voters that the takeover has replaced, while YAKt leads.
    pub fn former_voters(&self) -> BTreeSet<BrokerId> {
        let own = self.kafka().map(|it| &it.succession).filter(|it| it.phase == Phase::Leading);
        let Some(own) = own else { return BTreeSet::new() };
        own.voters.iter().map(|it| it.id).chain(own.takeover.proofs.keys().copied()).collect()
    }

    /// Those of them that are not known to have read a seal.
    pub fn unproven_voters(&self) -> BTreeSet<BrokerId> {
        let mut all = self.former_voters();
        all.retain(|id| self.takeover().and_then(|it| it.proofs.get(id)) != Some(&SealProof::Read));
        all
    }

    /// The signposts that have led a quorum of their own, and have not begun a new log since.
    pub fn foreign_voters(&self) -> impl Iterator<Item = BrokerId> {
        let own = self.kafka().map(|it| &it.succession).filter(|it| it.phase == Phase::Leading);
        let voters = own.into_iter().flat_map(|it| &it.voters);
        voters.filter(|it| it.directory == KafkaVoter::FOREIGN).map(|it| it.id)
    }

    /// Whether a live broker has not become active since the last restore or recovery.
    pub fn is_awaited(&self, broker: BrokerId) -> bool {
        self.kafka().is_some_and(|kafka| kafka.awaited.contains(&broker))
            && self.brokers.is_live(broker)
    }

    /// Like [`divergence`](Self::divergence), also for an unregistered broker.
    pub fn stored_divergence(&self, broker: BrokerId) -> Option<Divergence> {
        self.kafka()?.diverged.get(&broker).copied()
    }

    pub fn divergence(&self, broker: BrokerId) -> Option<Divergence> {
        let known = self.stored_divergence(broker);
        known.filter(|_| self.brokers.is_live(broker))
    }

    pub fn is_refused_and_unregistered(&self, broker: BrokerId) -> bool {
        self.stored_divergence(broker) == Some(Divergence::Refused)
            && self.divergence(broker).is_none()
    }

    /// Whether a new process of `broker` reads the metadata. Only its registration shows its directories.
    pub(crate) fn is_returning(&self, broker: BrokerId) -> bool {
        self.stored_divergence(broker) == Some(Divergence::Returning)
    }

    /// Whether the registered process of `broker` gets no records.
    pub fn has_diverged(&self, broker: BrokerId) -> bool {
        self.divergence(broker).is_some_and(|it| it != Divergence::Unseen)
    }

    pub fn diverged_brokers(&self) -> impl Iterator<Item = BrokerId> {
        let all = self.kafka().into_iter().flat_map(|it| it.diverged.keys().copied());
        all.filter(|id| self.has_diverged(*id))
    }

    /// Whether `broker` may run without getting the records of this cluster.
    pub fn misses_records(&self, broker: BrokerId) -> bool {
        self.has_diverged(broker) || self.is_absent(broker)
    }

    /// Whether a broker is active, and would hear of an election.
    pub fn is_electable(&self, broker: BrokerId) -> bool {
        self.brokers.is_active(broker) && !self.misses_records(broker)
    }

    /// Whether all log directories of a broker are cordoned. It then gets no new replicas.
    pub fn is_cordoned(&self, broker: BrokerId) -> bool {
        let Some(cordoned) = self.kafka().and_then(|kafka| kafka.cordoned_directories(broker))
        else {
            return false;
        };
        let all = self.brokers.latest(broker).map_or(&[][..], |it| &it.fields.log_dirs);
        !all.is_empty() && all.iter().all(|directory| cordoned.contains(directory))
    }

    /// Whether neither an operator's cordon nor its directories keep new replicas from a broker.
    pub fn takes_replicas(&self, broker: BrokerId) -> bool {
        !self.jobs().has_cordon(broker) && !self.is_cordoned(broker)
    }

    /// Whether the log directory of a replica works. Always true outside Kafka mode.
    pub(crate) fn is_online(&self, row: &Row, broker: BrokerId) -> bool {
        let Some(kafka) = &self.kafka else { return true };
        self.is_working(kafka.directories.of(row, broker), broker)
    }

    pub(in crate::state) fn is_working(&self, directory: Uuid, broker: BrokerId) -> bool {
        is_unknown(directory) || self.brokers.owner_of_dir(&directory) == Some(broker)
    }

    /// Whether the replica of `broker` is in a failed directory.
    pub fn has_failed(&self, (topic, id): &PartitionKey, broker: BrokerId) -> bool {
        let slot = self.slot_of(topic, *id);
        slot.is_some_and(|slot| !self.is_online(self.partitions.row(slot), broker))
    }

    /// Whether the log directory of a replica is known. Never true outside Kafka mode.
    pub(crate) fn knows_directory(&self, row: &Row, broker: BrokerId) -> bool {
        self.kafka().is_some_and(|kafka| !is_unknown(kafka.directories.of(row, broker)))
    }

    /// The directories of a partition's replicas, unless all of them are certainly at home.
    pub fn moved_directories(&self, row: &Row) -> Option<Arc<[Uuid]>> {
        self.kafka()?.directories.moved(row)
    }

    /// Whether a replica may lead, provided that it is in sync.
    pub(crate) fn can_lead(&self, row: &Row, broker: BrokerId) -> bool {
        self.brokers.is_active(broker)
            && self.is_online(row, broker)
            && (!(self.misses_records(broker) || self.is_held(row))
                || row.lists().leader == Some(broker))
    }

    /// Whether a partition gets no new leader, because the lost records of a witness may have changed
    /// its ISR.
    fn is_held(&self, row: &Row) -> bool {
        self.findings().has_seen_loss && self.witnesses().any(|id| row.lists().all.contains(&id))
    }

    /// The replica with the lowest rank is the best guess for the newest log. The rank consists of
    /// the time at which its directory was lost, and of whether a move is adding it.
    pub(crate) fn rank(&self, row: &Row, broker: BrokerId) -> (Option<Timestamp>, bool) {
        let loss = self.brokers.losses.get(&broker).copied();
        if !self.rules.has(Rule::ComparedLogs) {
            return (loss, false);
        }
        let slot = self.partitions.slot(row.topic(), row.partition_id());
        let is_displaced = !self.is_online(row, broker)
            || slot.is_some_and(|slot| self.partitions.marks.of(slot, broker).is_displaced);
        (
            is_displaced.then(|| loss.unwrap_or(Timestamp::ZERO)),
            row.lists().adding.contains(&broker),
        )
    }

    /// The replicas for which disputed partitions wait, ordered by partition.
    pub(crate) fn disputed_replicas(&self) -> impl Iterator<Item = (Slot, BrokerId)> {
        let all = self
            .kafka()
            .filter(|it| it.succession.has_inherited || self.findings().has_seen_loss)
            .map(|_| self.partitions.marks.iter());
        all.into_iter()
            .flatten()
            .filter(|it| it.1.claim == Some(LeadClaim::Disputed))
            .map(|it| it.0)
    }

    /// The number of disputed partitions, and the absent brokers for which they wait.
    pub fn disputes(&self) -> (usize, BTreeSet<BrokerId>) {
        let (mut count, mut last, mut awaited) = (0, None, BTreeSet::new());
        for (slot, id) in self.disputed_replicas() {
            count += usize::from(last.replace(slot) != Some(slot));
            awaited.extend((!self.can_lead(self.partitions.row(slot), id)).then_some(id));
        }
        (count, awaited)
    }
}
