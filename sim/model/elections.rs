//! Elections and eligible leader replicas in the model, after Kafka's `PartitionChangeBuilder`.

use yakt_metadata::{ElectLeaders, Election, PartitionId, Uuid};

use super::ballot::Ballot;
use super::partitions::Partition;
use super::{Answer, Model};

impl Model {
    /// Gives `next` its eligible replicas and its leader, and puts it in the place of the partition
    /// at `at`. Returns whether they differ.
    pub(super) fn hold(&mut self, at: usize, mut next: Partition, ballot: Ballot) -> bool {
        let (before, keeps_elr) = (&self.partitions[at], self.keeps_elr());
        let left = before.isr.iter().filter(|id| keeps_elr && !self.is_awaited(**id));
        next.elr.extend(left);
        next.elr.sort_unstable();
        next.elr.retain(|id| {
            next.replicas.contains(id) && !next.isr.contains(id) && Some(*id) != ballot.suspect
        });
        next.last_leader.take_if(|id| !next.replicas.contains(id));
        if keeps_elr && next.isr.len() >= self.isr_min(next.topic) {
            next.elr.clear();
        }
        self.choose(before, &mut next, ballot);
        if !next.elr.is_empty() && next.isr.len() >= self.isr_min(next.topic) {
            next.elr.clear();
        }
        if next.isr.is_empty() {
            next.isr.extend(ballot.leaving.filter(|id| !keeps_elr || self.is_awaited(*id)));
        }
        let last = next
            .last_leader
            .or(before.leader.filter(|id| keeps_elr && Some(*id) != ballot.suspect));
        next.last_leader = last.filter(|id| next.leader.is_none() && next.replicas.contains(id));
        if !(keeps_elr || before.isr.is_empty() && next.isr.is_empty()) {
            (next.elr, next.last_leader) = (vec![], None);
        }
        self.put(at, next)
    }

    /// A broker that may miss records gains no leadership, and a held partition gets no new leader.
    pub(super) fn may_get_lead(&self, it: &Partition, id: u32) -> bool {
        !(self.misses_records(id) || self.is_held(it)) || it.leader == Some(id)
    }

    fn choose(&self, before: &Partition, next: &mut Partition, ballot: Ballot) {
        let may_lead = |id: &u32| {
            Some(*id) != ballot.leaving
                && self.is_active(*id)
                && self.is_online(next, *id)
                && self.may_get_lead(before, *id)
        };
        let candidates = if next.isr.is_empty() { &next.elr } else { &next.isr };
        let first = next.replicas.first().filter(|_| ballot.prefers_first);
        let mut order = first.into_iter().chain(&next.leader).chain(&next.replicas).copied();
        let clean = order.find(|id| candidates.contains(id) && may_lead(id));
        let last = next.last_leader.filter(|id| candidates.is_empty() && may_lead(id));
        let known = before.isr.iter().chain(&before.elr).chain(&before.last_leader);
        let allows_any = ballot.is_unclean.unwrap_or_else(|| self.allows_any(next.topic, known));
        let any = self.least_harmed(
            &Partition { adding: before.adding.clone(), ..next.clone() },
            next.replicas.iter().copied().filter(|id| allows_any && may_lead(id)),
        );
        let waits =
            self.compares_logs() && next.replicas.len() > 1 && ballot.is_unclean != Some(true);
        next.leader = clean.or(last.or(any).filter(|_| !waits));
        match next.leader {
            Some(id) if clean.is_none() => {
                (next.isr, next.elr, next.recovering) = (vec![id], vec![], true);
            }
            Some(id) if next.isr.is_empty() => {
                next.isr = vec![id];
                next.elr.retain(|other| *other != id);
            }
            _ => {}
        }
    }

    /// Whether the controller may elect any replica. After a restore, one of the `known` candidates
    /// that has not returned yet may have the newest messages.
    fn allows_any<'a>(&self, topic: Uuid, mut known: impl Iterator<Item = &'a u32>) -> bool {
        self.unclean(topic) && !known.any(|id| self.is_awaited(*id))
    }

    /// Whether the controller may hold an unclean election by itself.
    pub(super) fn elects_uncleanly(&self, it: &Partition) -> bool {
        self.allows_any(it.topic, it.isr.iter().chain(&it.elr).chain(&it.last_leader))
    }

    /// Takes broker `id` out of the ISRs of the partitions that `concerns` selects.
    pub(super) fn leave_isrs(&mut self, id: u32, concerns: impl Fn(&Self, &Partition) -> bool) {
        for at in 0..self.partitions.len() {
            if self.partitions[at].isr.contains(&id) && concerns(self, &self.partitions[at]) {
                self.leave_isr(at, self.partitions[at].clone(), id);
            }
        }
    }

    pub(super) fn leave_isr(&mut self, at: usize, mut next: Partition, id: u32) {
        let leaving = next.isr.contains(&id).then_some(id);
        next.isr.retain(|other| *other != id);
        self.hold(at, next, Ballot { leaving, ..Ballot::USUAL });
    }

    pub(super) fn broker_became_active(&mut self, id: u32) {
        for at in 0..self.partitions.len() {
            let it = &self.partitions[at];
            if it.leader.is_none() && it.replicas.contains(&id) {
                self.hold(at, it.clone(), Ballot::USUAL);
            }
        }
    }

    /// Forgets the eligible replicas of one topic or of all, because their minimum has changed.
    pub(super) fn clear_elr(&mut self, topic: Option<Uuid>) {
        for at in 0..self.partitions.len() {
            let it = self.partitions[at].clone();
            if topic.is_none_or(|topic| topic == it.topic) && !it.isr.is_empty() {
                self.put(at, Partition { elr: vec![], last_leader: None, ..it });
            }
        }
    }

    /// The size of an ISR below which no message is committed.
    fn isr_min(&self, topic: Uuid) -> usize {
        let first = self.partitions.iter().find(|it| (it.topic, it.id) == (topic, 0));
        first.map_or(1, |first| first.replicas.len().min(self.wanted_isr(topic)))
    }

    /// The `min.insync.replicas` of a topic.
    pub(super) fn wanted_isr(&self, topic: Uuid) -> usize {
        self.of_topic(topic, "min.insync.replicas").and_then(|it| it.parse().ok()).unwrap_or(1)
    }

    pub(super) fn elect_leaders(&mut self, change: &ElectLeaders) -> Answer {
        let elect = |(topic, id): &(Uuid, PartitionId)| self.elect(*topic, *id, change.election);
        let answers: Vec<_> = change.partitions.iter().map(elect).collect();
        let first = answers.iter().find(|answer| answer.is_ok()).or(answers.first());
        first.cloned().unwrap_or(Err("unknown_partition"))
    }

    fn elect(&mut self, topic: Uuid, id: PartitionId, election: Election) -> Answer {
        let (at, prefers_first) = (self.partition(topic, id)?, election == Election::Preferred);
        let it = self.partitions[at].clone();
        if it.leader.is_some_and(|leader| !prefers_first || it.replicas.first() == Some(&leader)) {
            return Err("election_not_needed");
        }
        if it.leader.is_some_and(|id| self.misses_records(id)) {
            return Err("preferred_leader_unavailable");
        }
        if self.hold(
            at,
            it,
            Ballot { is_unclean: Some(!prefers_first), prefers_first, ..Ballot::USUAL },
        ) {
            return Ok(Some(self.partition_record(&self.partitions[at])));
        }
        Err(if prefers_first {
            "preferred_leader_unavailable"
        } else {
            "eligible_leader_unavailable"
        })
    }
}
