//! The properties of a placement. The model judges the cluster's choice, and makes none itself.

use std::collections::BTreeMap;
use std::ops::Range;

use yakt_metadata::{Command, CreatePartitions, CreateTopic, Layout, PartitionId, State, Uuid};

use super::brokers::Broker;
use super::{Input, Model};

/// The replicas of a topic's partitions, by partition number.
pub type Placed = BTreeMap<u32, Vec<u32>>;

/// The placement that the cluster chose for `command`. `after` is its state after the command.
pub fn placed(command: &Input, after: &State) -> Placed {
    let Some(
        Command::CreateTopic(CreateTopic {
            uuid: topic, layout: Some(Layout::Counts { .. }), ..
        })
        | Command::CreatePartitions(CreatePartitions { topic, assignments: None, .. }),
    ) = command.content.command()
    else {
        return Placed::new();
    };
    let partitions = after.partitions_of(topic, PartitionId::MIN).map(|it| it.fields);
    partitions
        .map(|it| (it.partition_id.get(), it.replicas.iter().map(|id| id.get()).collect()))
        .collect()
}

impl Model {
    /// The brokers that may get new replicas.
    pub(super) fn usable(&self) -> impl Iterator<Item = &Broker> {
        self.brokers.iter().filter(|it| it.status != "CLOSED" && self.takes_replicas(it.id))
    }

    /// Whether a placement prefers a broker. One that lags counts only if all active ones do.
    fn is_available(&self, it: &Broker) -> bool {
        let is_current = |it: &Broker| it.is_active() && !self.lags(it.id);
        is_current(it) || (it.is_active() && !self.usable().any(is_current))
    }

    /// The replicas of the new partitions `ids`. Notes a rule that they break in `misplaced`.
    pub(super) fn placement(
        &mut self,
        placed: &Placed,
        topic: Uuid,
        ids: Range<u32>,
        factor: u32,
    ) -> Vec<Vec<u32>> {
        let lists: Vec<_> = ids.map(|id| placed.get(&id).cloned().unwrap_or_default()).collect();
        self.misplaced = if lists.iter().all(|list| list.len() == factor as usize) {
            self.check_placement(topic, &lists).err()
        } else {
            Some(format!("{lists:?} must have {factor} replicas each"))
        };
        lists
    }

    /// Checks the replicas of new partitions of `topic`.
    pub fn check_placement(&self, topic: Uuid, lists: &[Vec<u32>]) -> Result<(), String> {
        let existing = self.partitions.iter().filter(|partition| partition.topic == topic);
        let mut leaders: Vec<_> = existing.filter_map(|it| it.replicas.first().copied()).collect();
        let is_new = leaders.is_empty();
        for list in lists {
            self.check_replicas(list, &leaders).map_err(|rule| format!("{list:?}: {rule}"))?;
            leaders.push(list[0]);
        }
        if is_new { self.check_successors(lists) } else { Ok(()) }
    }

    /// `leaders` has the first replica of each earlier partition of the topic.
    fn check_replicas(&self, list: &[u32], leaders: &[u32]) -> Result<(), &'static str> {
        let (used, spare): (Vec<_>, Vec<_>) =
            self.usable().partition(|broker| list.contains(&broker.id));
        if used.len() != list.len() {
            return Err("the replicas must be distinct registered brokers without a cordon");
        }
        if !list.first().and_then(|id| self.latest(*id)).is_some_and(|it| self.is_available(it)) {
            return Err("the first replica must be active");
        }
        let leads = |id: u32| leaders.iter().filter(|leader| **leader == id).count();
        if self.usable().any(|it| self.is_available(it) && leads(it.id) < leads(list[0])) {
            return Err("another active broker leads fewer partitions of the topic");
        }
        let in_rack = |of: &Broker| used.iter().filter(|it| it.rack == of.rack).count();
        for (one, other) in used.iter().flat_map(|one| spare.iter().map(move |it| (one, it))) {
            if in_rack(other) + 1 < in_rack(one) {
                return Err("another broker would spread the replicas over more racks");
            }
            let is_as_even = one.rack == other.rack || in_rack(other) < in_rack(one);
            if is_as_even && self.is_available(other) && !self.is_available(one) {
                return Err("an active broker could replace an inactive one");
            }
        }
        Ok(())
    }

    /// Without racks, the second replicas of one leader's partitions are spread evenly.
    fn check_successors(&self, lists: &[Vec<u32>]) -> Result<(), String> {
        if self.brokers.iter().any(|it| it.status != "CLOSED" && !it.rack.is_empty()) {
            return Ok(());
        }
        let active = || self.usable().filter(|it| self.is_available(it)).map(|it| it.id);
        for leader in active() {
            let count = |next| lists.iter().filter(|it| it.starts_with(&[leader, next])).count();
            let counts: Vec<_> = active().filter(|next| *next != leader).map(count).collect();
            if counts.iter().any(|one| counts.iter().any(|other| other + 1 < *one)) {
                return Err(format!("the successors of broker {leader} are uneven: {counts:?}"));
            }
        }
        Ok(())
    }
}
