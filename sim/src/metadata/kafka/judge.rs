//! Compares what brokers and tools were told with the states of the nodes.
//!
//! The first contradiction is reported at the end of the run, unless the nodes have lost
//! acknowledged entries by then.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use yakt::kraft::kafka::protocol::brokers::IsrResult;
use yakt::machine::Inspect;
use yakt::metadata::{BrokerId, State, Uuid};

use super::image::{self, Image};
use crate::check::facts::Facts;
use crate::check::judge::{Judge, machine};
use crate::record::Violation;
use crate::record::exchanges::Exchange;

#[derive(Debug, Default)]
pub(super) struct KafkaJudge {
    /// Every state in Kafka mode, by its next offset.
    states: BTreeMap<i64, State>,
    /// The name of every topic that has existed, and its id.
    topics: BTreeMap<String, Uuid>,
    /// The topics whose creation was refused.
    refused: BTreeSet<String>,
    /// The leader that brokers were told for each epoch.
    leaders: BTreeMap<i32, i32>,
    producer_ids: Vec<Range<i64>>,
    contradiction: Option<String>,
    image: Option<Image>,
}

impl KafkaJudge {
    /// Notes a contradiction unless `holds`.
    pub(super) fn demand(&mut self, holds: bool, what: impl FnOnce() -> String) {
        if !holds {
            self.contradiction.get_or_insert_with(what);
        }
    }

    pub(super) fn verdict(&self) -> Result<(), Violation> {
        let created = self.refused.iter().find(|name| self.topics.contains_key(*name));
        let created =
            created.map(|name| format!("the topic {name} exists, although it was refused"));
        let what = self.contradiction.clone().or(created);
        what.map_or(Ok(()), |what| Err(Violation::safety(format!("kafka: {what}"))))
    }

    /// The newest state, and its next offset.
    pub(super) fn latest(&self) -> Option<(i64, &State)> {
        self.states.last_key_value().map(|(offset, state)| (*offset, state))
    }

    /// The newest metadata.
    pub(super) const fn image(&self) -> Option<&Image> {
        self.image.as_ref()
    }

    /// The nodes are about to start from a backup.
    pub(super) fn restored(&mut self, _index: u64) {
        (self.states, self.leaders, self.image) = Default::default();
    }

    /// A broker has `image` before `offset`. Only a snapshot must end between two commands.
    pub(super) fn replayed(&mut self, offset: i64, image: &Image, is_snapshot: bool) {
        let expected = self.states.get(&offset).map(Image::of);
        let is_inside = !is_snapshot && self.latest().is_some_and(|(end, _)| offset < end);
        self.demand(expected.as_ref().map_or(is_inside, |expected| expected == image), || {
            format!("a broker has other metadata than the nodes at {offset}: {image:?}, not {expected:?}")
        });
    }

    pub(super) fn named_leader(&mut self, epoch: i32, leader: i32) {
        let known = *self.leaders.entry(epoch).or_insert(leader);
        self.demand(known == leader, || {
            format!("epoch {epoch} has the leaders {known} and {leader}")
        });
    }

    pub(super) fn issued(&mut self, ids: Range<i64>) {
        let is_new = self.producer_ids.iter().all(|it| it.end <= ids.start || ids.end <= it.start);
        self.demand(is_new && !ids.is_empty(), || format!("the producer ids {ids:?} are not new"));
        self.producer_ids.push(ids);
    }

    /// A tool was told that it has created the topic `name` with this id, or has not.
    pub(super) fn created(&mut self, name: String, id: Option<Uuid>) {
        match id {
            Some(id) => {
                self.demand(self.topics.get(&name) == Some(&id), || format!("{name} is not {id}"));
            }
            None => drop(self.refused.insert(name)),
        }
    }

    /// A tool was told that it has deleted a topic.
    pub(super) fn deleted(&mut self, name: &str) {
        let is_gone = self.latest().is_some_and(|(_, state)| state.topic_by_name(name).is_none());
        self.demand(is_gone && self.topics.contains_key(name), || {
            format!("{name} was not deleted")
        });
    }

    /// A broker was told that its partition of `topic` is now as in `result`.
    pub(super) fn altered(&mut self, topic: Uuid, result: &IsrResult) {
        let is_so = |state: &State| {
            let id = result.index.cast_unsigned().try_into().ok()?;
            let it = image::partition(state, &state.partition(&topic, id)?.fields);
            let told = (result.leader, result.leader_epoch, result.partition_epoch, &result.isr);
            Some((it.leader, it.leader_epoch, it.partition_epoch, &it.isr) == told)
        };
        let was_so = self.states.values().rev().any(|state| is_so(state) == Some(true));
        self.demand(was_so, || format!("a partition of {topic} was never {result:?}"));
    }

    /// A broker was told to shut down.
    pub(super) fn dismissed(&mut self, broker: i32) {
        let id = BrokerId::try_from(broker.cast_unsigned()).ok();
        let led = self.latest().zip(id).map(|((_, state), id)| state.partitions_led_by(id));
        self.demand(led == Some(0), || {
            format!("broker {broker} may stop, but leads {led:?} partitions")
        });
    }
}

impl Judge for KafkaJudge {
    fn applied(&mut self, _index: u64, state: &dyn Inspect) -> Result<(), String> {
        let state: &State = machine::<State>(state);
        let offset = state.next_offset().get().cast_signed();
        if state.kafka().is_some() && !self.states.contains_key(&offset) {
            self.topics
                .extend(state.topics().map(|it| (it.fields.name.to_string(), it.fields.uuid)));
            self.states.insert(offset, state.clone());
            self.image = Some(Image::of(state));
        }
        Ok(())
    }

    fn finish(&self, _exchanges: &[Exchange], _facts: &Facts) -> Result<usize, Violation> {
        self.verdict().map(|()| 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_false_statement_is_a_contradiction() {
        let statements: [fn(&mut KafkaJudge); 7] = [
            |judge| judge.named_leader(1, 3002),
            |judge| judge.issued(999..1_999),
            |judge| judge.created("t".to_owned(), Some(Uuid::max())),
            |judge| judge.deleted("t"),
            |judge| judge.altered(Uuid::max(), &IsrResult::default()),
            |judge| judge.replayed(5, &Image::default(), false),
            |judge| judge.dismissed(1),
        ];
        for statement in statements {
            let mut judge = KafkaJudge::default();
            judge.named_leader(1, 3001);
            judge.issued(0..1_000);
            assert_eq!(judge.verdict(), Ok(()));
            statement(&mut judge);
            assert!(judge.verdict().is_err());
        }
    }
}
