//! Applies the records of Kafka's own controllers.
//!
//! Each record becomes one entry at its own offset. Its other effects are applied *aside*: they take
//! no offset, so watchers continue with a diff. The records come from outside, so one that
//! contradicts the state is an error. The caller must then drop the state.

use std::collections::VecDeque;
use std::sync::Arc;

use yakt_base::machine::Timestamp;

use super::KafkaMode;
use crate::limits::{FEATURES_MAX, LISTENERS_MAX, LOG_DIRS_MAX};
use crate::migrate::rules::Rule;
use crate::state::invariants::check_shape;
use crate::state::{BrokerEntry, Entry, Replicas, Row, State, Topics, kraft_version};
use crate::{
    BrokerChange, BrokerId, BrokerStatus, Epoch, FEATURES, Fact, FeatureLevelRecord, Inherited,
    Original, PartitionChange, PartitionId, Piece, Position, ProducerIdBlockRecord, RackId,
    RecordOffset, RegisterBrokerRecord, RemoveTopicRecord, SecurityProtocol, SecurityRecord,
    Stamped, TransferPiece, Uuid,
};

/// A closed broker for replicas whose broker is no longer registered.
fn stand_in(broker_id: BrokerId) -> RegisterBrokerRecord {
    RegisterBrokerRecord {
        uuid: Uuid::from_u64_pair(u64::MAX, broker_id.get().into()),
        broker_id,
        broker_host: "unregistered.invalid".parse().expect("a legal host"),
        broker_port: "9092".parse().expect("a legal port"),
        security_protocol: SecurityProtocol::default(),
        broker_status: BrokerStatus::Closed,
        rack_id: RackId::default(),
        epoch: Epoch::ZERO,
        broker_epoch: RecordOffset::ZERO,
        session_timeout_ms: None,
        in_controlled_shutdown: false,
        listeners: Vec::new(),
        log_dirs: Vec::new(),
        features: [].into(),
        cordoned_log_dirs: Vec::new(),
    }
}

/// Applies the records of another quorum to a state.
pub struct Inheritor<'a>(pub(in crate::state) &'a mut State);

impl Inheritor<'_> {
    /// Drops all objects, before the records of a snapshot that ends at `end`.
    pub fn clear_for_snapshot(&mut self, now: Timestamp, end: Position) {
        let Some(old) = self.0.kafka.take() else { return };
        let mut kafka = KafkaMode::new(&old.cluster_id_text, old.first_offset, old.guarded_since);
        (kafka.controllers, kafka.succession, kafka.epochs) =
            (old.controllers, old.succession, old.epochs);
        kafka.epochs.begin_at(end);
        let own = &mut kafka.succession;
        (own.kept_from, own.settled_from, own.is_dynamic, own.zk_state) =
            (end.end, end.end, false, 0);
        *self.0 = State {
            rules: self.0.rules,
            history: self.0.history.clone(),
            jobs: Arc::clone(&self.0.jobs),
            term: self.0.term,
            work: self.0.work,
            notes: self.0.notes.clone(),
            last_change: now,
            next_offset: end.end.try_into().unwrap_or(RecordOffset::MAX),
            // No diff reaches back over this moment.
            topics: Topics::restore(now, Vec::new(), Vec::new(), now),
            kafka: Some(kafka),
            ..State::default()
        };
        // In Kafka, a feature without a record is off.
        for name in FEATURES.iter().filter_map(|feature| feature.name.parse().ok()) {
            let fields = FeatureLevelRecord { name, feature_level: 0 };
            self.0.apply_aside(now, Stamped { timestamp: now, fields }.into());
        }
        self.0.apply_aside(now, kraft_version(now).into());
    }

    /// All pieces of the transfer whose last piece is `transfer`.
    pub(crate) fn take_pieces(&mut self, transfer: &TransferPiece) -> VecDeque<Piece> {
        let Some(kafka) = &mut self.0.kafka else { return VecDeque::new() };
        kafka.succession.receive(transfer);
        std::mem::take(&mut kafka.succession.inbox).1.into()
    }

    pub(super) fn apply_tail(&mut self, now: Timestamp) {
        let tail = self.0.kafka.as_mut().and_then(|kafka| kafka.succession.tail.take());
        for piece in tail.iter().flat_map(|tail| &tail.pieces) {
            self.inherit_piece(now, piece).expect("the seal has tried these records on this state");
        }
    }

    /// Appends one control batch in the present epoch: see [`Switch::Reseal`].
    pub(super) fn reseal(
        &mut self,
        now: Timestamp,
        records: &Piece,
        fillers: u16,
    ) -> Result<(), String> {
        let epoch =
            self.0.kafka().and_then(|it| it.epochs.of_term(self.0.term)).unwrap_or(i32::MAX);
        for (record, count) in records.records()?.into_iter().zip([fillers, 1]) {
            let original = record.original.map(|it| Original { epoch, ..it });
            let record = Inherited { fact: Fact::Nothing, original };
            (0..count).try_for_each(|_| self.inherit(now, record.clone()))?;
        }
        if let Some(kafka) = &mut self.0.kafka {
            kafka.succession.takeover.resealed_at = self.0.next_offset.get();
        }
        Ok(())
    }

    pub(crate) fn inherit_piece(&mut self, now: Timestamp, piece: &Piece) -> Result<(), String> {
        piece.records()?.into_iter().try_for_each(|record| self.inherit(now, record))
    }

    /// Applies the next record of the log, or of a snapshot.
    pub fn inherit(&mut self, now: Timestamp, record: Inherited) -> Result<(), String> {
        let Position { epoch, end } = self.0.kafka_position();
        let Some(original) = record.original else {
            let entry = self.entry_for(now, record.fact);
            self.0.apply_aside(
                now,
                entry.map_err(|why| format!("in the snapshot at offset {end}, {why}"))?,
            );
            return Ok(());
        };
        if original.epoch < epoch || self.0.next_offset == RecordOffset::MAX {
            return Err(format!("offset {end} cannot have the epoch {}", original.epoch));
        }
        self.kafka_mut()?.epochs.note_epoch(end, original.epoch);
        self.0.advance(now);
        let mut entry =
            self.entry_for(now, record.fact).map_err(|why| format!("at offset {end}, {why}"))?;
        self.0.apply_entry(now, &mut entry, true);
        self.0.log.push(
            now,
            Entry::Inherited(Arc::new((entry, original))),
            Some(self.0.partitions.len()),
        );
        Ok(())
    }

    /// Gives the brokers the session timeout of the fallbacks. Inherited ones never register again.
    pub(crate) fn renew_timeouts(&mut self, timestamp: Timestamp) {
        let state = &mut *self.0;
        let session_timeout_ms =
            state.fallbacks().session_timeout().filter(|_| state.has_inherited());
        let stale = state.brokers().map(|it| &it.fields).filter(|it| {
            session_timeout_ms.is_some() && it.session_timeout_ms != session_timeout_ms
        });
        for before in stale.cloned().collect::<Vec<_>>() {
            let fields =
                RegisterBrokerRecord { session_timeout_ms, epoch: before.epoch.next(), ..before };
            state.apply_aside(timestamp, state.broker_entry(Stamped { timestamp, fields }.into()));
        }
    }

    fn kafka_mut(&mut self) -> Result<&mut KafkaMode, String> {
        self.0.kafka.as_mut().ok_or_else(|| "Kafka mode is off".to_owned())
    }

    fn entry_for(&mut self, timestamp: Timestamp, fact: Fact) -> Result<Entry, String> {
        let kafka = self.kafka_mut()?;
        Ok(match fact {
            Fact::Nothing => Entry::Idle,
            Fact::Voters(voters) => {
                (kafka.succession.voters, kafka.succession.is_dynamic) = (voters, true);
                Entry::Idle
            }
            Fact::ZkState(state) => {
                kafka.succession.zk_state = state;
                Entry::Idle
            }
            Fact::Broker(broker, cordoned) => {
                self.inherited_broker(timestamp, *broker, cordoned)?
            }
            Fact::BrokerChange(change) => self.changed_broker(timestamp, change)?,
            Fact::Topic(fields) => {
                if self.0.topics.number(&fields.uuid).is_some()
                    || self.0.topics.named(fields.name.as_str()).is_some()
                {
                    return Err(format!("topic {} is created twice", fields.name));
                }
                Stamped { timestamp, fields }.into()
            }
            Fact::RemoveTopic(uuid) => {
                let topic = self.0.topics.number(&uuid).ok_or("an unknown topic is deleted")?;
                let ids = self.0.partitions.of_topic(topic, PartitionId::MIN).map(|(id, _)| id);
                let (name, partitions) =
                    (self.0.topics[topic].fields.name.clone(), RemoveTopicRecord::ranges(ids));
                Stamped { timestamp, fields: RemoveTopicRecord { uuid, name, partitions } }.into()
            }
            Fact::Partition(change) => self.inherited_partition(timestamp, change)?,
            Fact::ClearEligible(name) => {
                self.clear_eligible(timestamp, &name);
                Entry::Idle
            }
            Fact::Config(fields) => Stamped { timestamp, fields }.into(),
            Fact::ClientConfig(config) => Entry::ClientConfig(config.into()),
            Fact::Feature(fields) => Stamped { timestamp, fields }.into(),
            Fact::ProducerIds { broker, broker_epoch, next: next_producer_id } => {
                let broker = broker
                    .and_then(|id| self.0.brokers.latest(id))
                    .map_or(Uuid::nil(), |it| it.fields.uuid);
                let first = self.0.producers.next_id().filter(|first| *first < next_producer_id);
                first.map_or(Entry::Idle, |first_producer_id| {
                    let fields = ProducerIdBlockRecord {
                        broker,
                        broker_epoch,
                        first_producer_id,
                        next_producer_id,
                    };
                    Stamped { timestamp, fields }.into()
                })
            }
            Fact::Security(record) => Entry::Security(record.into()),
            Fact::RemoveAcl(id) => kafka.security.acl_with_id(id).map_or(Entry::Idle, |acl| {
                Entry::Security(SecurityRecord::Acl(acl.clone(), id, false).into())
            }),
            Fact::Token(token) => Entry::Token(token.into(), true),
            Fact::RemoveToken(id) => kafka
                .security
                .tokens
                .get(&id)
                .map_or(Entry::Idle, |it| Entry::Token(Arc::clone(it), false)),
            Fact::Controller(controller) => Entry::Registration(controller.into(), true),
            Fact::RemoveController(id) => kafka
                .registered
                .get(&id)
                .map_or(Entry::Idle, |it| Entry::Registration(Arc::clone(it), false)),
        })
    }

    fn changed_broker(&mut self, now: Timestamp, change: BrokerChange) -> Result<Entry, String> {
        let id = change.id;
        let live = self.0.brokers.latest(id).filter(|it| !it.fields.is_closed());
        let mut next = live.ok_or_else(|| format!("broker {id} is not registered"))?.fields.clone();
        next.in_controlled_shutdown |= change.begins_shutdown;
        next.log_dirs = change.log_dirs.unwrap_or(next.log_dirs);
        next.broker_status = match change.is_fenced {
            _ if change.is_closed => BrokerStatus::Closed,
            Some(true) => BrokerStatus::Fenced,
            Some(false) => BrokerStatus::Alive,
            None => next.broker_status,
        };
        let before = self.kafka_mut()?.cordoned_directories(id).map(Vec::from);
        self.inherited_broker(now, next, change.cordoned.or(before).filter(|_| !change.is_closed))
    }

    fn inherited_broker(
        &mut self,
        now: Timestamp,
        mut next: RegisterBrokerRecord,
        mut cordoned: Option<Vec<Uuid>>,
    ) -> Result<Entry, String> {
        let id = next.broker_id;
        self.check_inherited(&next).map_err(|why| format!("broker {id} {why}"))?;
        if self
            .0
            .brokers
            .latest(id)
            .is_some_and(|it| it.fields.uuid != next.uuid && !it.fields.is_closed())
        {
            let closed = self.changed_broker(
                now,
                BrokerChange { id, is_closed: true, ..BrokerChange::default() },
            )?;
            self.0.apply_aside(now, closed);
        }
        next.epoch = self.0.brokers.latest(id).map_or(Epoch::ZERO, |it| it.fields.epoch.next());
        next.session_timeout_ms =
            next.session_timeout_ms.map(|it| self.0.fallbacks().session_timeout().unwrap_or(it));
        next.in_controlled_shutdown &= !next.is_closed();
        if next.in_controlled_shutdown && next.broker_status == BrokerStatus::Alive {
            next.broker_status = BrokerStatus::Unfenced;
        }
        if let Some(cordoned) = &mut cordoned {
            cordoned.sort_unstable();
        }
        Ok(Entry::Broker(Stamped { timestamp: now, fields: next }.into(), cordoned.map(Arc::from)))
    }

    fn check_inherited(&self, next: &RegisterBrokerRecord) -> Result<(), String> {
        let state = &*self.0;
        let RegisterBrokerRecord { uuid, broker_id, broker_epoch, log_dirs, .. } = next;
        for (items, count, max) in [
            ("listeners", next.listeners.len(), LISTENERS_MAX),
            ("log directories", log_dirs.len(), LOG_DIRS_MAX),
            ("features", next.features.len(), FEATURES_MAX),
        ] {
            if count > max {
                return Err(format!("has {count} {items}, more than {max}"));
            }
        }
        let before = state.brokers.latest(*broker_id).map(|it| &it.fields);
        let is_same = before.is_some_and(|it| it.uuid == *uuid);
        // Kafka remembers only the latest incarnation. So a delayed registration of process A can
        // replace process B, which has replaced A.
        let is_refused = |earlier: &BrokerEntry| {
            earlier.fields.broker_id != *broker_id || !state.rules.has(Rule::ReturningIncarnations)
        };
        if !is_same && state.brokers.get(&(*uuid).into()).is_some_and(is_refused) {
            return Err(format!("has the incarnation {uuid} of an earlier registration"));
        }
        let min = before.map_or(0, |it| it.broker_epoch.get() + u64::from(!is_same));
        if !(min..state.next_offset.get()).contains(&broker_epoch.get()) {
            return Err(format!("cannot have the epoch {broker_epoch}"));
        }
        let is_taken = |(n, dir): (usize, &Uuid)| {
            log_dirs[..n].contains(dir)
                || state.brokers.owner_of_dir(dir).is_some_and(|it| it != *broker_id)
        };
        if log_dirs.iter().enumerate().any(is_taken) {
            return Err("has a log directory whose id is not unique".to_owned());
        }
        Ok(())
    }

    fn inherited_partition(
        &mut self,
        now: Timestamp,
        mut change: PartitionChange,
    ) -> Result<Entry, String> {
        let topic = self.0.topics.number(&change.topic).ok_or("a partition has no topic")?;
        let (id, name) = (change.id, self.0.topics[topic].fields.name.clone());
        let refused = |why: &str| format!("partition {id} of {name}: {why}");
        let before =
            self.0.partitions.slot(topic, id).map(|slot| self.0.partitions.row(slot).clone());
        let known = before.as_ref().map(|row| (row.partition_epoch(), row.leader_epoch()));
        let epochs = match (change.epochs, known) {
            (Some(new), Some(old)) if new.0 < old.0 || new.1 < old.1 => {
                return Err(refused("an epoch falls"));
            }
            (Some(new), _) => new,
            // Kafka raises the leader epoch even if the record names the same leader.
            (None, Some(old)) => {
                (old.0.next(), if change.leader.is_some() { old.1.next() } else { old.1 })
            }
            (None, None) => return Err(refused("it does not exist")),
        };
        let (before, directories) =
            (before.filter(|_| change.epochs.is_none()), change.directories.take());
        let next = merged(
            before.as_ref().map(|row| row.lists().to_replicas()).unwrap_or_default(),
            change,
        );
        let row = Row::new(topic, id, now, &next).with_epochs(epochs);
        check_shape(&row.lists()).map_err(|why| refused(&why))?;
        for id in &next.all {
            if self.0.brokers.latest(*id).is_none() {
                let entry = self.inherited_broker(now, stand_in(*id), None)?;
                self.0.apply_aside(now, entry);
            }
        }
        // Below level 17, records name no directories. Kafka then uses the nil id.
        let all = &self.kafka_mut()?.directories;
        let kept = |id: &BrokerId| {
            before
                .as_ref()
                .filter(|it| it.lists().all.contains(id))
                .map_or(Uuid::nil(), |it| all.of(it, *id))
        };
        let directories = directories.unwrap_or_else(|| next.all.iter().map(kept).collect());
        if directories.len() != next.all.len() {
            return Err(refused("its directories do not match its replicas"));
        }
        let mut entry = self.0.partition_entry(row);
        if let Entry::Partition(partition) = &mut entry {
            partition.moved = Some(directories.into());
        }
        Ok(entry)
    }

    fn clear_eligible(&mut self, now: Timestamp, name: &str) {
        let topic = self.0.topics.by_name().get(name);
        let slots: Vec<_> = match topic {
            Some(topic) => {
                self.0.partitions.of_topic(*topic, PartitionId::MIN).map(|it| it.1).collect()
            }
            None if name.is_empty() => self.0.partitions.with_eligible().collect(),
            None => Vec::new(),
        };
        for slot in slots {
            let row = self.0.partitions.row(slot);
            if row.lists().has_eligible() {
                let next =
                    Replicas { elr: Vec::new(), last_leader: None, ..row.lists().to_replicas() };
                self.0.apply_aside(
                    now,
                    self.0.partition_entry(row.changed(now, row.leader_epoch(), &next)),
                );
            }
        }
    }
}

fn merged(before: Replicas, change: PartitionChange) -> Replicas {
    let mut elr = change.elr.unwrap_or(before.elr);
    elr.sort_unstable();
    elr.dedup();
    Replicas {
        all: change.replicas.unwrap_or(before.all),
        isr: change.isr.unwrap_or(before.isr),
        removing: change.removing.unwrap_or(before.removing),
        adding: change.adding.unwrap_or(before.adding),
        leader: change.leader.unwrap_or(before.leader),
        elr,
        last_leader: change.last_known_elr.map_or(before.last_leader, |ids| ids.first().copied()),
        recovering: change.recovering.unwrap_or(before.recovering),
    }
}
