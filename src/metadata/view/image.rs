//! Snapshots for brokers and clients: either the objects that exist now, or the complete metadata
//! with the history of brokers.

use std::sync::Arc;

use imbl::OrdMap;
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use yakt_base::probe::buggify;

use crate::state::{Slot, State, TopicNumber};
use crate::{
    ConfigRecord, FeatureLevelRecord, Fields, PartitionId, PartitionRecord, ProducerIdBlockRecord,
    ProducerIdsRecord, Record, RegisterBrokerRecord, RegistrationChangeBrokerRecord, SnapshotKind,
    TopicRecord,
};

/// Number of slots that a reader of a snapshot copies at a time.
const SLOTS_IN_GROUP: usize = 256;

/// The reader of a snapshot or diff.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    /// A broker, which gets all kinds of records.
    Broker,
    /// A client, which gets only topics, partitions and brokers.
    Client,
}

/// A snapshot for an audience.
///
/// Serialises as `{NAME:[RECORD…]}`. The record kinds of the original API have a list even if it is
/// empty. Newer kinds (configs, features, producer id blocks) have a list only if there are
/// records.
#[derive(Clone, Copy, Debug)]
pub struct Image<'a> {
    pub(super) state: &'a State,
    pub(super) kind: SnapshotKind,
    pub(super) audience: Audience,
}

/// An iterator over the records of one kind. It owns its contents, so commands can be applied while
/// it is read.
pub type Records = Box<dyn Iterator<Item = Record> + Send + Sync>;

/// A list of records, and its name.
fn list<R: Fields>(
    records: impl Iterator<Item = Record> + Send + Sync + 'static,
) -> (&'static str, Records) {
    (R::NAME, Box::new(records))
}

impl Image<'_> {
    /// The lists, in the order in which the image serialises them. For readers that serialise a
    /// large image piece by piece.
    pub fn lists(&self) -> Vec<(&'static str, Records)> {
        let Self { state, kind, audience } = *self;
        let is_complete = kind == SnapshotKind::Complete;
        let latest = state.broker_table().by_id().clone().into_iter().map(|(_, broker)| broker);
        let latest = latest.filter(move |broker| is_complete || !broker.fields.is_closed());
        let former =
            if is_complete { state.broker_table().former().clone() } else { OrdMap::new() };
        let brokers = latest.chain(former.into_iter().map(|(_, broker)| broker));
        let topics = || state.topic_table().by_uuid().clone().into_iter().map(|(_, number)| number);
        let (frozen, own) = (state.clone(), Arc::new(state.clone()));
        let slots = topics().flat_map(move |topic| slots_of(Arc::clone(&own), topic));
        let named = state.clone();
        let mut lists = vec![
            list::<RegisterBrokerRecord>(brokers.map(Record::from)),
            list::<TopicRecord>(
                topics().map(move |number| Record::from(named.topic_table()[number].clone())),
            ),
            list::<PartitionRecord>(
                slots.map(move |slot| Record::from(frozen.polled_partition_in(slot))),
            ),
        ];
        if audience == Audience::Broker {
            let producers = state.producer_table().by_id().clone().into_iter();
            lists.push(list::<ProducerIdsRecord>(
                producers.map(|(_, producer)| Record::from(producer)),
            ));
            if is_complete {
                let changes = state.broker_table().changes().clone().into_iter();
                lists.push(list::<RegistrationChangeBrokerRecord>(changes.map(Record::from)));
            }
            self.add_settings(&mut lists);
        }
        lists
    }

    /// Adds the lists of the newer kinds of records, if they are not empty.
    fn add_settings(&self, lists: &mut Vec<(&'static str, Records)>) {
        let block = self.state.producer_table().block().cloned();
        let configs =
            self.state.config_table().shared().filter(|config| config.fields.value.is_some());
        let features: Vec<_> = self.state.features().cloned().collect();
        if block.is_some() {
            lists.push(list::<ProducerIdBlockRecord>(block.into_iter().map(Record::from)));
        }
        if self.state.configs().next().is_some() {
            lists.push(list::<ConfigRecord>(configs.map(Record::from)));
        }
        if !features.is_empty() {
            lists.push(list::<FeatureLevelRecord>(features.into_iter().map(Record::from)));
        }
    }
}

/// The slots of a topic's partitions, in order. They are copied a few at a time, because thousands
/// of watchers may read a large topic at once.
fn slots_of(state: Arc<State>, topic: TopicNumber) -> impl Iterator<Item = Slot> {
    let mut next = Some(PartitionId::MIN);
    let groups = std::iter::from_fn(move || {
        let mut slots = state.partition_table().of_topic(topic, next?);
        let count = if buggify!("an image copies one slot at a time") { 1 } else { SLOTS_IN_GROUP };
        let group: Vec<_> = slots.by_ref().take(count).map(|(_, slot)| slot).collect();
        next = slots.next().map(|(id, _)| id);
        Some(group)
    });
    groups.flatten()
}

impl Serialize for Image<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        for (name, records) in self.lists() {
            map.serialize_entry(name, &List(std::cell::Cell::new(Some(records))))?;
        }
        map.end()
    }
}

/// Serialises the records as a list. Works only once.
struct List(std::cell::Cell<Option<Records>>);

impl Serialize for List {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.take().into_iter().flatten())
    }
}
