//! The metadata at one offset, as the records that a snapshot needs for it.

use std::collections::BTreeMap;
use std::sync::Arc;

use yakt::kraft::kafka::protocol::batch::{Batch, BatchWriter};
use yakt::kraft::kafka::protocol::records::{
    KRaftVersionRecord, LogRecord, PartitionChangeRecord, PartitionRecord, ProducerIdsRecord,
    RegisterBrokerRecord, SAME_LEADER, SnapshotFooterRecord, SnapshotHeaderRecord, Voter,
    VotersRecord,
};
use yakt::metadata::Uuid;

/// The name of an object. A snapshot has the objects in this order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    MetadataVersion,
    Feature(Arc<str>),
    Broker(i32),
    Controller(i32),
    Topic(Arc<str>),
    Partition(Uuid, i32),
    Config(Arc<(i8, String, String)>),
    ProducerIds,
}

type Objects = Arc<BTreeMap<Key, Arc<LogRecord>>>;

/// Clones share their objects.
#[derive(Clone, Debug, Default)]
pub(crate) struct Content {
    objects: Objects,
    /// The objects before the open transaction (KIP-868).
    before: Option<Objects>,
    pub(crate) voters: Option<Arc<[Voter]>>,
}

/// The control records that name `voters`.
pub(super) fn quorum_records(voters: &[Voter]) -> [LogRecord; 2] {
    [
        LogRecord::KRaftVersion(KRaftVersionRecord { version: 0, level: 1 }),
        LogRecord::Voters(VotersRecord { version: 0, voters: voters.to_vec() }),
    ]
}

impl Content {
    pub(crate) fn of_snapshot(bytes: &[u8]) -> Result<Self, String> {
        let (mut content, batches) =
            (Self::default(), Batch::read_all(bytes).map_err(|it| it.to_string())?);
        batches.into_iter().flat_map(|it| it.records).try_for_each(|it| content.replay(it))?;
        Ok(content)
    }

    pub(super) fn snapshot(&self, epoch: i32) -> Vec<u8> {
        let mut writer = BatchWriter::new(0, epoch);
        writer.push(&LogRecord::SnapshotHeader(SnapshotHeaderRecord::default()), 0);
        self.voters.iter().flat_map(|it| quorum_records(it)).for_each(|it| writer.push(&it, 0));
        self.objects.values().for_each(|it| writer.push(it, 0));
        writer.push(&LogRecord::SnapshotFooter(SnapshotFooterRecord::default()), 0);
        writer.finish()
    }

    pub(crate) const fn is_in_transaction(&self) -> bool {
        self.before.is_some()
    }

    fn visible(&self) -> &Objects {
        self.before.as_ref().unwrap_or(&self.objects)
    }

    pub(crate) fn get(&self, key: &Key) -> Option<&LogRecord> {
        self.visible().get(key).map(Arc::as_ref)
    }

    pub(crate) fn broker(&self, id: i32) -> Option<&RegisterBrokerRecord> {
        match self.get(&Key::Broker(id))? {
            LogRecord::RegisterBroker(it) => Some(it),
            _ => None,
        }
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = &PartitionRecord> {
        self.objects.values().filter_map(|record| match &**record {
            LogRecord::Partition(it) => Some(it),
            _ => None,
        })
    }

    /// The first object that `other` has in another form.
    pub(crate) fn difference(&self, other: &Self) -> Option<String> {
        if self.visible() == other.visible() {
            return None;
        }
        let mut pairs = self
            .visible()
            .keys()
            .chain(other.visible().keys())
            .map(|key| (self.get(key), other.get(key)));
        pairs
            .find(|(own, other)| own != other)
            .map(|(own, other)| format!("{own:?} in place of {other:?}"))
    }

    fn put(&mut self, key: Key, record: Option<LogRecord>) {
        match record {
            Some(record) => Arc::make_mut(&mut self.objects).insert(key, record.into()),
            None => Arc::make_mut(&mut self.objects).remove(&key),
        };
    }

    /// Applies `record`. Records of equal meaning are stored in one form.
    pub(super) fn replay(&mut self, record: LogRecord) -> Result<(), String> {
        use LogRecord as R;
        match record {
            R::FeatureLevel(it) => {
                let key = if it.name == "metadata.version" {
                    Key::MetadataVersion
                } else {
                    Key::Feature(it.name.as_str().into())
                };
                self.put(key, (it.level > 0).then_some(R::FeatureLevel(it)));
            }
            R::RegisterBroker(mut it) | R::BrokerWithCordons(mut it) => {
                it.features.sort_by(|a, b| a.name.cmp(&b.name));
                self.put(Key::Broker(it.broker_id), Some(R::RegisterBroker(it)));
            }
            R::BrokerChange(it) => {
                let known =
                    self.broker(it.broker_id).filter(|known| known.broker_epoch == it.broker_epoch);
                let known = known.ok_or("an unknown broker changes")?.clone();
                self.replay(R::RegisterBroker(RegisterBrokerRecord {
                    is_fenced: it.fenced > 0,
                    ..known
                }))?;
            }
            R::UnregisterBroker(it) => self.put(Key::Broker(it.broker_id), None),
            R::RegisterController(mut it) => {
                it.features.sort_by(|a, b| a.name.cmp(&b.name));
                self.put(Key::Controller(it.id), Some(R::RegisterController(it)));
            }
            R::Topic(it) => self.put(Key::Topic(it.name.as_str().into()), Some(R::Topic(it))),
            R::RemoveTopic(it) => {
                Arc::make_mut(&mut self.objects).retain(|_, record| match &**record {
                    R::Topic(topic) => topic.id != it.id,
                    R::Partition(partition) => partition.topic != it.id,
                    _ => true,
                });
            }
            R::Partition(mut it) | R::PartitionWithoutElr(mut it) => {
                it.elr.take_if(|ids| ids.is_empty());
                it.last_known_elr.take_if(|ids| ids.is_empty());
                self.put(Key::Partition(it.topic, it.index), Some(R::Partition(it)));
            }
            R::PartitionChange(it) => self.change_partition(it)?,
            R::Config(it) => {
                let key = Key::Config((it.kind, it.resource.clone(), it.name.clone()).into());
                self.put(key, it.value.is_some().then_some(R::Config(it)));
            }
            R::ProducerIds(ProducerIdsRecord { next_id, .. }) => {
                let record = ProducerIdsRecord { broker_id: -1, broker_epoch: -1, next_id };
                self.put(Key::ProducerIds, (next_id > 0).then_some(R::ProducerIds(record)));
            }
            R::BeginTransaction(_) if self.before.is_none() => {
                self.before = Some(Arc::clone(&self.objects));
            }
            R::EndTransaction(_) if self.before.is_some() => self.before = None,
            R::AbortTransaction(_) => {
                self.objects = self.before.take().ok_or("no transaction is open")?;
            }
            R::Voters(it) => self.voters = Some(it.voters.into()),
            R::NoOp(_) => {}
            other if other.control_type().is_some() => {}
            other => return Err(format!("{other:?} is unexpected")),
        }
        Ok(())
    }

    fn change_partition(&mut self, change: PartitionChangeRecord) -> Result<(), String> {
        let Some(LogRecord::Partition(mut it)) =
            self.get(&Key::Partition(change.topic, change.index)).cloned()
        else {
            return Err("an unknown partition changes".to_owned());
        };
        it.partition_epoch += 1;
        if change.leader != SAME_LEADER {
            (it.leader, it.leader_epoch) = (change.leader, it.leader_epoch + 1);
        }
        it.isr = change.isr.unwrap_or(it.isr);
        it.elr = change.elr.or(it.elr);
        it.last_known_elr = change.last_known_elr.or(it.last_known_elr);
        self.replay(LogRecord::Partition(it))
    }
}
