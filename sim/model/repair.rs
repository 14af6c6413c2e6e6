//! The repair of offline partitions in the model.

use std::collections::BTreeSet;

use yakt_base::machine::Timestamp;
use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::{
    ChosenLeader, ChosenLeaders, Command, ElectLeaders, Election, ElectionCause, PartitionRepair,
};

use super::marks::FormerPlace;
use super::partitions::Partition;
use super::{Answer, Model};

impl Model {
    pub(super) fn repair(&mut self, all: &[PartitionRepair]) -> Answer {
        let repaired = all.iter().filter_map(|it| self.repair_one(it)).count();
        if repaired == 0 { Err("stale_partition_epoch") } else { Ok(None) }
    }

    fn repair_one(&mut self, change: &PartitionRepair) -> Option<()> {
        let (at, mut next) = self.repaired(change)?;
        next.settle();
        self.put(at, next).then_some(())
    }

    fn repaired(&self, change: &PartitionRepair) -> Option<(usize, Partition)> {
        let (at, leader) =
            (self.partition(change.topic, change.partition_id).ok()?, change.leader.get());
        let before = &self.partitions[at];
        let mut next = before.clone();
        if let Some(replicas) = &change.replicas {
            next.replicas = replicas.iter().map(|it| it.get()).collect();
            (next.adding, next.removing, next.origin) = Default::default();
        }
        let mut new = next.replicas.iter().filter(|id| !before.replicas.contains(id));
        let is_possible = (before.leader, before.epoch) == (None, change.partition_epoch.get())
            && new.all(|id| self.is_electable(*id) && self.takes_replicas(*id))
            && BTreeSet::from_iter(&next.replicas).len() == next.replicas.len()
            && next.replicas.len() <= before.replicas.len()
            && next.replicas.contains(&leader)
            && self.is_electable(leader)
            && (!before.replicas.contains(&leader) || self.is_online(before, leader));
        (next.leader, next.isr, next.recovering) = (Some(leader), vec![leader], true);
        (next.elr, next.last_leader) = (vec![], None);
        is_possible.then_some((at, next))
    }

    /// The model has no logs, so it takes the winners from the command. The ledger judges them.
    pub(super) fn install_leaders(&mut self, change: &ChosenLeaders) -> Answer {
        let elected: Vec<_> =
            change.choices.iter().filter_map(|it| self.install(change, it)).collect();
        match (elected.first(), &change.cause) {
            (Some(at), ElectionCause::Request(_)) => {
                Ok(Some(self.partition_record(&self.partitions[*at])))
            }
            (Some(_), _) => Ok(None),
            (None, ElectionCause::Request(all)) if let Some((topic, id)) = all.first() => {
                let is_led = self.partitions[self.partition(*topic, *id)?].leader.is_some();
                Err(if is_led { "election_not_needed" } else { "eligible_leader_unavailable" })
            }
            (None, _) => Err("stale_partition_epoch"),
        }
    }

    /// The commands that an unclean election may become, as far as its first record shows. `None` if
    /// `asked` needs no comparison of logs.
    pub fn possible_choices(&self, asked: &Command) -> Option<Vec<Proposed>> {
        let Command::ElectLeaders(ElectLeaders { partitions, election: Election::Unclean }) = asked
        else {
            return None;
        };
        let mut all = vec![vec![]];
        for &(topic, partition_id) in partitions {
            let Ok(it) = self.partition(topic, partition_id).map(|at| &self.partitions[at]) else {
                continue;
            };
            for (id, is_proven) in it.replicas.iter().flat_map(|id| [(*id, false), (*id, true)]) {
                let (partition_epoch, leader) = (it.epoch.try_into().ok()?, id.try_into().ok()?);
                let repair = PartitionRepair {
                    topic,
                    partition_id,
                    partition_epoch,
                    leader,
                    replicas: None,
                };
                all.push(vec![ChosenLeader { repair, logs: vec![], is_proven }]);
            }
        }
        let command = |choices| {
            let (cause, asked) =
                (ElectionCause::Request(partitions.clone()), Timestamp::from_micros(self.now));
            Proposed::Plain(Command::InstallLeaders(ChosenLeaders { cause, asked, choices }))
        };
        self.compares_logs().then(|| all.into_iter().map(command).collect())
    }

    fn install(&mut self, change: &ChosenLeaders, choice: &ChosenLeader) -> Option<usize> {
        let (at, mut next) = self.repaired(&choice.repair)?;
        let before = &self.partitions[at];
        let runs = |id: &u32| self.runs(before, *id);
        let regained = self.former_place(before, choice.repair.leader.get()).filter(|_| {
            choice.is_proven
                && !self.rescue.witnesses.contains(&(before.key(), choice.repair.leader.get()))
        });
        let is_usual = self.is_election_due(before.key())
            || (regained > Some(FormerPlace::Behind) && before.replicas.iter().all(runs));
        let is_allowed = change.cause != ElectionCause::Automatic
            || self.may_settle(before, runs).unwrap_or(is_usual);
        let brokers = before.replicas.iter().filter_map(|id| self.latest(*id));
        let is_current = brokers
            .map(|it| it.stamp)
            .chain([before.stamp, self.last_arrival()])
            .all(|stamp| stamp <= change.asked.micros());
        let complete = if before.isr.is_empty() { &before.elr } else { &before.isr };
        if regained == Some(FormerPlace::Complete)
            || complete.contains(&choice.repair.leader.get())
            || self.is_intact(before, choice.repair.leader.get())
        {
            next.recovering = before.recovering;
        }
        if change.cause == ElectionCause::Repair {
            next.settle();
        }
        let written = choice.logs.iter().filter_map(|(_, end)| end.as_ref()?.epoch);
        next.leader_epoch = written.fold(before.leader_epoch, u32::max);
        next.epoch += next.leader_epoch - before.leader_epoch;
        (is_allowed && is_current && self.put(at, next)).then_some(at)
    }
}
