//! How release 0.1.0 applied a command.

use super::LegacyState;
use super::layout::{
    Broker, Change, Code, Lists, NewPartition, Partition, PartitionRecord, Producer, Record,
    Registration, RegistrationChange, Rejection, Topic, Update,
};
use crate::{BrokerId, BrokerRef, BrokerStatus, Epoch, LeaderChoice, Uuid};

/// The limits of release 0.1.0.
const REPLICAS_MAX: usize = 64;
const PRODUCER_ID_MAX: u32 = i32::MAX as u32;

const fn may_lead(status: BrokerStatus) -> bool {
    matches!(status, BrokerStatus::Unfenced | BrokerStatus::Alive)
}

fn preferred_leader(lists: &Lists) -> Option<BrokerId> {
    lists.replicas.iter().copied().find(|id| lists.isr.contains(id))
}

impl LegacyState {
    /// Applies `change` at the last stamp.
    pub(super) fn change(&mut self, change: &Change) -> Result<Option<Record>, Rejection> {
        let record = match change {
            Change::Tick => return Ok(None),
            Change::RegisterBroker(change) => self.register_broker(change),
            Change::UpdateBroker(change) => self.update_broker(change),
            &Change::UnregisterBroker(broker, epoch) => {
                let status = Some(BrokerStatus::Closed);
                let (host, port, protocol) = (None, None, None);
                self.update_broker(&Update { broker, host, port, protocol, status, epoch })
            }
            Change::CreateTopic(topic) => self.create_topic(topic),
            Change::CreatePartition(change) => self.create_partition(change),
            Change::RegisterProducer(broker, id) => self.register_producer(broker, *id),
        };
        record.map(Some)
    }

    fn broker(&self, broker: &BrokerRef) -> Option<&Broker> {
        let found = match broker {
            BrokerRef::Id(id) => self.brokers.get(id),
            BrokerRef::Uuid(uuid) => {
                let latest = self.brokers.values().find(|(_, broker)| broker.uuid == *uuid);
                latest.or_else(|| self.former_brokers.get(uuid))
            }
        };
        found.map(|(_, broker)| broker)
    }

    fn live_broker(&self, name: &BrokerRef) -> Result<&Broker, Rejection> {
        match self.broker(name) {
            None => Err((Code::UnknownBroker, format!("there is no broker {name}"))),
            Some(broker) if broker.status == BrokerStatus::Closed => {
                Err((Code::BrokerClosed, format!("broker {name} is closed")))
            }
            Some(broker) => Ok(broker),
        }
    }

    fn may_lead(&self, id: BrokerId) -> bool {
        self.brokers.get(&id).is_some_and(|(_, broker)| may_lead(broker.status))
    }

    fn register_broker(&mut self, change: &Registration) -> Result<Record, Rejection> {
        let Registration { uuid, id, port, .. } = *change;
        if self.live_broker(&id.into()).is_ok() {
            return Err((Code::DuplicateBroker, format!("broker {id} is registered already")));
        }
        if self.broker(&uuid.into()).is_some() {
            return Err((
                Code::DuplicateUuid,
                format!("the UUID {uuid} belongs to another broker"),
            ));
        }
        let mut epoch = Epoch::ZERO;
        if let Some(former) = self.brokers.remove(&id) {
            epoch = former.1.epoch.next();
            self.former_brokers.insert(former.1.uuid, former);
        }
        let (host, protocol, rack) =
            (change.host.clone(), change.protocol.clone(), change.rack.clone());
        let status = BrokerStatus::Alive;
        let broker = Broker { uuid, id, host, port, protocol, status, rack, epoch };
        self.brokers.insert(id, (self.last_stamp, broker.clone()));
        self.lead_awaiting_partitions(id);
        Ok(Record::Broker(self.last_stamp, broker))
    }

    fn update_broker(&mut self, change: &Update) -> Result<Record, Rejection> {
        let previous = self.live_broker(&change.broker)?.clone();
        if let Some(epoch) = change.epoch.filter(|epoch| *epoch != previous.epoch) {
            let message = format!("the broker's epoch is {}, not {epoch}", previous.epoch);
            return Err((Code::StaleEpoch, message));
        }
        if change.status == Some(BrokerStatus::Init) {
            return Err((Code::IllegalStatus, "a registered broker cannot become INIT".to_owned()));
        }
        let next = Broker {
            host: change.host.clone().unwrap_or(previous.host),
            port: change.port.unwrap_or(previous.port),
            protocol: change.protocol.clone().unwrap_or(previous.protocol),
            status: change.status.unwrap_or(previous.status),
            epoch: previous.epoch.next(),
            ..previous
        };
        let record = RegistrationChange {
            broker: next.uuid,
            broker_host: next.host.clone(),
            broker_port: next.port,
            security_protocol: next.protocol.clone(),
            broker_status: next.status,
            epoch: next.epoch,
        };
        self.registration_changes.push((self.last_stamp, record.clone()));
        self.brokers.insert(previous.id, (self.last_stamp, next));
        match (may_lead(previous.status), may_lead(record.broker_status)) {
            (true, false) => self.leave_partitions(previous.id),
            (false, true) => self.lead_awaiting_partitions(previous.id),
            _ => {}
        }
        Ok(Record::RegistrationChange(self.last_stamp, record))
    }

    fn leave_partitions(&mut self, id: BrokerId) {
        for partition in self.partitions.iter_mut().filter(|it| it.lists.isr.contains(&id)) {
            partition.lists.isr.retain(|in_sync| *in_sync != id);
            if partition.leader == Some(id) {
                partition.leader = preferred_leader(&partition.lists);
            }
            if partition.lists.isr.is_empty() {
                self.awaited.insert((id, (self.topics[partition.topic].1.uuid, partition.id)));
            }
            (partition.stamp, partition.epoch) = (self.last_stamp, partition.epoch.next());
        }
    }

    fn lead_awaiting_partitions(&mut self, id: BrokerId) {
        for (_, (topic, partition)) in self.awaited.extract_if(.., |(broker, _)| *broker == id) {
            let topic = self.index.topics.get(&topic);
            let place = topic.and_then(|topic| self.index.partitions.get(&(*topic, partition)));
            let Some(partition) = place.map(|place| &mut self.partitions[*place]) else { continue };
            partition.lists.isr = vec![id];
            partition.leader = preferred_leader(&partition.lists);
            (partition.stamp, partition.epoch) = (self.last_stamp, partition.epoch.next());
        }
    }

    fn create_topic(&mut self, topic: &Topic) -> Result<Record, Rejection> {
        let Topic { uuid, name } = topic;
        if self.index.names.contains(name) {
            return Err((Code::DuplicateTopic, format!("there is a topic {name} already")));
        }
        if self.index.topics.contains_key(uuid) {
            return Err((Code::DuplicateUuid, format!("the UUID {uuid} belongs to another topic")));
        }
        self.index.names.insert(name.clone());
        self.index.topics.insert(*uuid, self.topics.len());
        self.topics.push((self.last_stamp, topic.clone()));
        Ok(Record::Topic(self.last_stamp, topic.clone()))
    }

    fn create_partition(&mut self, change: &NewPartition) -> Result<Record, Rejection> {
        let (stamp, id, epoch) = (self.last_stamp, change.id, Epoch::ZERO);
        let Some(&topic) = self.index.topics.get(&change.topic) else {
            return Err((Code::UnknownTopic, format!("there is no topic {}", change.topic)));
        };
        if self.index.partitions.contains_key(&(topic, id)) {
            return Err((
                Code::DuplicatePartition,
                format!("the topic has a partition {id} already"),
            ));
        }
        let replicas = self.distinct(&change.replicas, Code::InvalidReplicas, "replicas")?;
        let isr = match &change.isr {
            Some(isr) => self.among(&replicas, isr, Code::InvalidIsr, "ISR")?,
            None => replicas.iter().copied().filter(|id| self.may_lead(*id)).collect(),
        };
        if let Some(id) = isr.iter().find(|id| !self.may_lead(**id)) {
            return Err((
                Code::BrokerFenced,
                format!("broker {id} is fenced and cannot be in sync"),
            ));
        }
        let mut lists = Lists { replicas, isr, removing: Vec::new(), adding: Vec::new() };
        let leader = self.chosen_leader(change.leader, &lists)?;
        let code = Code::InvalidReassignment;
        lists.removing =
            self.among(&lists.replicas, &change.removing, code, "removing replicas")?;
        lists.adding = self.among(&lists.replicas, &change.adding, code, "adding replicas")?;
        if change.isr.is_none()
            && lists.isr.is_empty()
            && let Some(first) = lists.replicas.first()
        {
            self.awaited.insert((*first, (change.topic, id)));
        }
        self.index.partitions.insert((topic, id), self.partitions.len());
        self.partitions.push(Partition { stamp, topic, id, epoch, lists: lists.clone(), leader });
        let leader = leader.and_then(|id| self.uuid_of(id));
        Ok(Record::Partition(
            stamp,
            PartitionRecord { id, topic: change.topic, lists, leader, epoch },
        ))
    }

    fn uuid_of(&self, id: BrokerId) -> Option<Uuid> {
        self.brokers.get(&id).map(|(_, broker)| broker.uuid)
    }

    fn distinct(
        &self,
        brokers: &[BrokerRef],
        code: Code,
        what: &str,
    ) -> Result<Vec<BrokerId>, Rejection> {
        if brokers.len() > REPLICAS_MAX {
            return Err((code, format!("there may be at most {REPLICAS_MAX} {what}")));
        }
        let mut ids = Vec::new();
        for broker in brokers {
            let id = self.live_broker(broker)?.id;
            if ids.contains(&id) {
                return Err((code, format!("broker {broker} stands twice in the {what}")));
            }
            ids.push(id);
        }
        Ok(ids)
    }

    fn among(
        &self,
        replicas: &[BrokerId],
        brokers: &[BrokerRef],
        code: Code,
        what: &str,
    ) -> Result<Vec<BrokerId>, Rejection> {
        let ids = self.distinct(brokers, code, what)?;
        match ids.iter().find(|id| !replicas.contains(id)) {
            Some(id) => Err((code, format!("broker {id} of the {what} is no replica"))),
            None => Ok(ids),
        }
    }

    fn chosen_leader(
        &self,
        choice: LeaderChoice,
        lists: &Lists,
    ) -> Result<Option<BrokerId>, Rejection> {
        match choice {
            LeaderChoice::Preferred => Ok(preferred_leader(lists)),
            LeaderChoice::Nobody => Ok(None),
            LeaderChoice::Broker(broker) => match self.live_broker(&broker)?.id {
                id if lists.isr.contains(&id) => Ok(Some(id)),
                _ => Err((
                    Code::InvalidLeader,
                    format!("broker {broker} is not in sync and cannot lead"),
                )),
            },
        }
    }

    fn register_producer(
        &mut self,
        broker: &BrokerRef,
        id: Option<u32>,
    ) -> Result<Record, Rejection> {
        let Broker { uuid, epoch, .. } = *self.live_broker(broker)?;
        let id = match id {
            Some(id) if self.producers.contains_key(&id) => {
                return Err((Code::DuplicateProducer, format!("there is a producer {id} already")));
            }
            Some(id) => id,
            None => self.free_producer_id()?,
        };
        let producer = Producer { broker: uuid, broker_epoch: epoch, id };
        self.producers.insert(id, (self.last_stamp, producer.clone()));
        Ok(Record::Producer(self.last_stamp, producer))
    }

    fn free_producer_id(&mut self) -> Result<u32, Rejection> {
        while self.producer_id_next <= PRODUCER_ID_MAX {
            let id = self.producer_id_next;
            self.producer_id_next += 1;
            if !self.producers.contains_key(&id) {
                return Ok(id);
            }
        }
        Err((Code::ProducerIdsExhausted, "every producer id is taken".to_owned()))
    }
}
