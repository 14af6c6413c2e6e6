//! Applies commands to the metadata and to a simple model of it, and compares the two.
//!
//! `tests/metadata_model` generates the commands, and the fuzz target `commands` reads them from
//! bytes. Both include this folder by its path, so its code must not refer to either of them.

use std::collections::BTreeMap;

use serde_json::Value;
use yakt::machine::{Applied, Machine, Outcome, Proposal, Replicated, Snapshot, Timestamp};
use yakt::metadata::{BrokerId, Record};
use yakt_base::codec::{decode_versioned, encode_versioned};
use yakt_controller::kafka::inspect::{self};
use yakt_metadata::limits::HISTORY_WINDOW;
use yakt_metadata::{Audience, Changes, Deleted, SnapshotKind, State};
use yakt_sim_model::kafka::records::same_records;
use yakt_sim_model::{Input, Model, placed};

use self::plan::Step;

pub(crate) mod kafka;
pub(crate) mod plan;

/// The metadata as nodes replicate it.
pub(crate) type Metadata = Replicated<State>;

/// The two implementations, after the same commands.
#[derive(Default)]
pub(crate) struct Pair {
    pub(crate) state: Metadata,
    pub(crate) model: Model,
    /// A state that is built only from the plain records, while they describe all of it.
    follower: State,
    /// The state before `log`.
    first: Metadata,
    log: Vec<Proposal>,
    /// The result of each check: the offset, the image, and a clone of the state.
    seen: Vec<(Timestamp, Value, Metadata)>,
}

impl Pair {
    /// A pair whose machine begins with the version of the previous release.
    pub(crate) fn of_previous_release() -> Self {
        let mut pair = Self { state: Metadata::at_version(4), ..Self::default() };
        pair.begin_log();
        pair
    }

    fn begin_log(&mut self) {
        (self.first, self.log, self.seen) = (self.state.clone(), vec![], vec![]);
        self.model.now = self.state.last_stamp().micros();
        self.model.version = self.state.active_version().machine;
        self.model.load_members(&self.state);
        self.follower.upgrade_to(self.state.last_stamp(), self.model.version);
    }

    fn is_followed(&self) -> bool {
        self.model.kafka.is_none()
    }

    /// Runs one step, and checks its results.
    pub(crate) fn step(&mut self, step: &Step) {
        match step {
            Step::Apply(plan) => self.apply(&plan.command(&self.model)),
            Step::Kafka(kind, number) => self.apply(&kafka::command(kind, *number, &self.model)),
            Step::Upgrade => {
                self.finish();
                self.state.upgrade(Timestamp::ZERO, State::VERSION);
                self.begin_log();
            }
            Step::Check => self.check(),
            Step::Restore => self.restore(),
        }
    }

    fn apply(&mut self, command: &Input) {
        let Some(proposal) = command.proposal(self.state.active_version().machine) else { return };
        let coded = decode_versioned::<Proposal>(&encode_versioned(&proposal));
        assert_eq!(coded.as_ref(), Ok(&proposal));
        let before = self.state.clone();
        let applied = self.state.apply(&proposal).unwrap();
        self.model.version = self.state.active_version().machine;
        let expected = self.model.apply(command, &placed(command, &self.state));
        self.model.load_members(&self.state);
        assert_eq!(self.model.misplaced, None, "{command:?}");
        assert_eq!(self.model.broken_promise, None, "{command:?}");
        assert!(applied.stamp > before.last_stamp() && applied.stamp == self.state.last_stamp());
        assert_eq!(applied.stamp.micros(), self.model.now);
        let output = applied.output::<State>().unwrap();
        let outcome = match &output {
            Some(Ok(reply)) => {
                let record = command.record_in(reply, self.model.now, self.model.version).unwrap();
                Ok(record.filter(|_| expected != Ok(None)))
            }
            Some(Err(rejection)) => Err(rejection.code.as_str()),
            None if applied.outcome == Outcome::KeyReused => Err("idempotency_key_reused"),
            None => Ok(None),
        };
        assert_eq!(outcome, expected, "the outcome of {command:?}");
        assert_eq!(decode_versioned::<Applied>(&encode_versioned(&applied)).as_ref(), Ok(&applied));
        self.state.check_invariants().unwrap();
        if !self.is_followed() {
            let first = self.model.records - self.model.fetched.len() as u64;
            let fetched = inspect::records(&self.state, first).unwrap();
            let [old, new] = [&before, &self.state].map(|it| inspect::records(it, first - 1));
            assert!(
                old.zip(new).is_none_or(|(old, new)| new.starts_with(&old)),
                "a record has changed"
            );
            if let Err(what) = same_records(&fetched, &self.model.fetched) {
                panic!("{what}\nafter {command:?}");
            }
        }
        assert_eq!(self.state.next_offset().get(), self.model.records, "records of {command:?}");
        // An upgrade writes no record.
        self.follower.upgrade_to(applied.stamp, self.model.version);
        let batches = self
            .is_followed()
            .then(|| self.state.batches_from(self.follower.next_offset()).unwrap());
        for batch in batches.into_iter().flatten() {
            assert_eq!((batch.offset, batch.stamp), (self.follower.next_offset(), applied.stamp));
            batch.records().for_each(|record| self.follower.replay(record));
        }
        if matches!(output, Some(Err(_))) && command.key.is_none() {
            let mut idle = before;
            idle.apply(&Proposal::tick(command.clock)).unwrap();
            assert!(
                self.state == idle,
                "a rejected command changed more than the last stamp: {command:?}"
            );
        }
        self.log.push(proposal);
    }

    fn check(&mut self) {
        let (state, model) = (&self.state, &self.model);
        assert_eq!(state.object_count(), model.object_count());
        if self.is_followed() {
            assert!(
                encode_versioned(&inspect::without_jobs(state).written())
                    == encode_versioned(&self.follower.written()),
                "a replay of the records leads to another state"
            );
        } else {
            assert_eq!(model.check_snapshot(&inspect::snapshot(state)), Ok(()));
        }
        let current = json(state.image(SnapshotKind::Current, Audience::Broker));
        assert_eq!(current, model.image(false), "the current snapshot");
        let complete = json(state.image(SnapshotKind::Complete, Audience::Broker));
        assert_eq!(complete, model.image(true), "the complete snapshot");
        for (kind, full) in [(SnapshotKind::Current, &current), (SnapshotKind::Complete, &complete)]
        {
            let client = json(state.image(kind, Audience::Client));
            assert_eq!(client, for_clients(full), "the client's snapshot");
        }
        let active = state.active_brokers().map(json).collect::<Vec<_>>();
        let mut alive = list(&current, "RegisterBrokerRecord").clone();
        alive.retain(|broker| broker["fields"]["brokerStatus"] == "ALIVE");
        assert_eq!(active, alive);
        let ids = (0..5).map(|id| BrokerId::try_from(id).unwrap().into());
        for broker in ids.chain(model.broker_uuids().into_iter().map(Into::into)) {
            assert_eq!(state.broker(&broker).map(json), model.broker(&broker), "{broker}");
        }
        for topic in list(&current, "TopicRecord") {
            let name = topic["fields"]["name"].as_str().unwrap();
            assert_eq!(state.topic_by_name(name).map(json).as_ref(), Some(topic));
        }
        self.seen.push((state.last_stamp(), current, state.clone()));
        for (offset, image, _) in &self.seen {
            check_diff(state, *offset, image);
        }
    }

    fn restore(&mut self) {
        let bytes = self.state.encode();
        let restored = Metadata::decode(&bytes).unwrap();
        assert!(restored == self.state, "a snapshot restores another state");
        assert!(restored.encode() == bytes, "a restored state encodes differently");
        assert_eq!(restored.digest(), self.state.digest());
        self.state = restored;
    }

    /// Makes the checks that need the results of all earlier steps.
    pub(crate) fn finish(&mut self) {
        self.check();
        self.restore();
        let mut replayed = self.first.clone();
        let mut clones = self.seen.iter().peekable();
        for proposal in &self.log {
            while let Some((_, _, state)) = clones.next_if(|seen| seen.0 == replayed.last_stamp()) {
                assert_eq!(state.digest(), replayed.digest(), "a clone of the state has changed");
            }
            replayed.apply(proposal).unwrap();
        }
        assert!(replayed == self.state, "a replay without snapshots ends in another state");
        assert_eq!(replayed.digest(), self.state.digest());
    }
}

/// Checks the diff since `offset`, the time at which `image` was taken. The diff must turn `image`
/// into the current image, and contain only records that changed after `offset`.
fn check_diff(state: &Metadata, offset: Timestamp, image: &Value) {
    let Some(changes) = Changes::since(state, state.last_stamp(), offset, Audience::Broker) else {
        let age = state.last_stamp().saturating_since(offset);
        assert!(age > HISTORY_WINDOW, "no diff at an age of {age:?}");
        return;
    };
    assert!(state.last_stamp().saturating_since(offset) <= HISTORY_WINDOW);
    assert!(changes.upserted.is_sorted_by_key(Record::timestamp));
    let mut patched = by_key(image);
    changes.deleted.iter().for_each(|deleted| delete(&mut patched, deleted));
    for record in &changes.upserted {
        assert!(record.timestamp() > offset, "{record:?} is not newer than {offset}");
        let record = json(record);
        if record["name"] == "ConfigRecord" && record["fields"]["value"].is_null() {
            patched.remove(&key(&record));
        } else {
            patched.insert(key(&record), record);
        }
    }
    let current = json(state.image(SnapshotKind::Current, Audience::Broker));
    assert_eq!(patched, by_key(&current), "the diff from {offset}");

    let client = Changes::since(state, state.last_stamp(), offset, Audience::Client).unwrap();
    let mut upserted = changes.upserted.clone();
    let for_all = ["RegisterBrokerRecord", "TopicRecord", "PartitionRecord"];
    upserted.retain(|record| for_all.contains(&record.name()));
    assert_eq!((client.upserted, client.deleted), (upserted, changes.deleted));
}

/// Removes a deleted object. If it is a topic, also removes its configs.
fn delete(image: &mut BTreeMap<String, Value>, deleted: &Deleted) {
    let key = match deleted {
        Deleted::Broker(broker) => format!("RegisterBrokerRecord {}", json(broker.uuid)),
        Deleted::Topic(topic) => {
            let config = format!("ConfigRecord {} {} ", json("TOPIC"), json(&topic.name));
            image.retain(|key, _| !key.starts_with(&config));
            format!("TopicRecord {}", json(topic.uuid))
        }
        Deleted::Partition(partition) => {
            let (topic, id) = (json(partition.topic), json(partition.partition_id));
            format!("PartitionRecord {topic} {id}")
        }
    };
    image.remove(&key);
}

fn json(value: impl serde::Serialize) -> Value {
    serde_json::to_value(value).unwrap()
}

fn list<'a>(image: &'a Value, name: &str) -> &'a Vec<Value> {
    image[name].as_array().unwrap()
}

fn for_clients(image: &Value) -> Value {
    let mut image = image.clone();
    let lists = image.as_object_mut().unwrap();
    let for_all = ["RegisterBrokerRecord", "TopicRecord", "PartitionRecord"];
    lists.retain(|name, _| for_all.contains(&name.as_str()));
    image
}

/// The identity of the object that a record describes.
fn key(record: &Value) -> String {
    let name = record["name"].as_str().unwrap();
    let fields = &record["fields"];
    match name {
        "RegisterBrokerRecord" => format!("{name} {}", fields["internalUUID"]),
        "TopicRecord" => format!("{name} {}", fields["topicUUID"]),
        "PartitionRecord" => format!("{name} {} {}", fields["topicUUID"], fields["partitionId"]),
        "ProducerIdsRecord" => format!("{name} {}", fields["producerId"]),
        "ProducerIdBlockRecord" => name.to_owned(),
        "ConfigRecord" => {
            let resource = (&fields["resourceType"], &fields["resourceName"]);
            format!("{name} {} {} {}", resource.0, resource.1, fields["name"])
        }
        "FeatureLevelRecord" => format!("{name} {}", fields["name"]),
        _ => panic!("the current snapshot must not contain a {name}"),
    }
}

fn by_key(image: &Value) -> BTreeMap<String, Value> {
    let lists = image.as_object().unwrap().values();
    let records = lists.flat_map(|list| list.as_array().unwrap());
    records.map(|record| (key(record), record.clone())).collect()
}
