//! The moves of jobs in the model. It knows no limit for their number, apart from `maxMoves`.

use std::collections::BTreeSet;

use yakt_metadata::{JobGoal, JobMove};

use super::super::Model;
use super::super::ballot::Ballot;
use super::super::partitions::Partition;
use super::{Accepted, CONFLICT, Jobs, Key, Move, Rows, numbers, require};

impl Model {
    fn place(&self, key: Key) -> Option<usize> {
        self.partitions.iter().position(|it| it.key() == key)
    }

    fn move_of(&self, key: Key) -> Option<&Move> {
        self.jobs.all.values().find_map(|job| job.moves.get(&key))
    }

    /// Whether a job may leave the moving partition `before` with this ISR.
    fn may_shrink(&self, before: &Partition, isr: &[u32]) -> bool {
        let enough =
            [self.strictest_minimum(before.topic, isr), before.origin().len(), before.isr.len()];
        let has_heir = isr.iter().any(|id| {
            self.is_active(*id) && self.is_online(before, *id) && self.may_get_lead(before, *id)
        });
        enough.iter().any(|count| isr.len() >= *count) && (has_heir || isr == before.isr)
    }

    fn settle_safely(&self, next: &mut Partition) {
        let mut settled = next.clone();
        settled.settle();
        if self.may_shrink(next, &settled.isr) {
            *next = settled;
        }
    }

    /// Ends a move whose new replicas are in sync. A job's move also waits for the minimum.
    pub(in super::super) fn settle(&self, next: &mut Partition) {
        if self.move_of(next.key()).is_some_and(|it| it.is_under_way(next)) {
            self.settle_safely(next);
        } else {
            self.settle_on_good_disks(next);
        }
    }

    /// A job pauses if an operator has changed one of its moves.
    pub(super) fn count_ended_moves(&mut self) {
        for job in self.jobs.all.values_mut() {
            let find = |key: &Key| self.partitions.iter().find(|it| it.key() == *key);
            let mut is_disturbed = false;
            job.watched.retain(|key, target| {
                let goes_on = find(key).is_some_and(|it| it.moves() && it.target() == *target);
                is_disturbed |= !goes_on && find(key).is_some_and(|it| it.origin() != *target);
                goes_on
            });
            for (key, one) in std::mem::take(&mut job.moves) {
                match find(&key) {
                    Some(it) if one.is_under_way(it) => drop(job.moves.insert(key, one)),
                    Some(it) if it.origin() == one.target => job.done += 1,
                    found => is_disturbed |= found.is_some(),
                }
            }
            if is_disturbed && job.runs() {
                job.enter("paused", self.now, true);
            }
            if let JobGoal::Replicate { topic, .. } = job.goal
                && !job.has_ended()
                && self.topics.iter().all(|it| it.0 != topic)
            {
                job.enter("cancelled", self.now, false);
            }
        }
    }

    /// Job `id` may change its moves from before a restore again, if their brokers are back.
    pub(super) fn release_moves(&mut self, id: u64) -> Accepted {
        let mut job = self.job(id)?.clone();
        for it in job.moves.values_mut() {
            it.is_restored &= it.origin.iter().chain(&it.target).any(|id| self.is_awaited(*id));
        }
        *self.job(id)? = job;
        Ok(())
    }

    /// Job `id` is resumed, and finds these moves of operators.
    pub(super) fn watch_moves(&mut self, id: u64) -> Accepted {
        let job = self.job(id)?.clone();
        let serving = self.partitions.iter().filter(|it| {
            it.moves() && self.move_of(it.key()).is_none() && job.concerns(it.topic, &it.removing)
        });
        self.job(id)?.watched = serving.map(|it| (it.key(), it.target())).collect();
        Ok(())
    }

    /// Job `id` turns the partition at `at` into `next`.
    fn note_move(&mut self, id: u64, at: usize, next: Partition, rows: &mut Rows) {
        let (origin, target) = (self.partitions[at].origin(), next.target());
        let job = self.job(id).expect("the caller has found the job");
        if next.moves() {
            job.moves.insert(next.key(), Move { origin, target, is_restored: false });
        } else {
            job.moves.remove(&next.key());
            job.done += u64::from(origin != target);
        }
        if self.copy().hold(at, next.clone(), Ballot::CLEAN) {
            rows.insert(at, next);
        }
    }

    /// The job, and the place, of each partition whose move a job may change.
    fn steerable(&self) -> Vec<(u64, usize)> {
        let all = self.jobs.all.iter().flat_map(|(id, job)| job.moves.iter().map(|it| (*id, it)));
        all.filter(|(_, (_, it))| !it.is_restored)
            .filter_map(|(id, (key, _))| Some((id, self.place(*key)?)))
            .filter(|(_, at)| self.partitions[*at].leader.is_some())
            .collect()
    }

    pub(super) fn complete_held_moves(&mut self, rows: &mut Rows) {
        for (id, at) in self.steerable() {
            let mut next = self.partitions[at].clone();
            self.settle_safely(&mut next);
            if !next.moves() && !next.recovering {
                self.note_move(id, at, next, rows);
            }
        }
    }

    pub(super) fn undo_moves(&mut self, id: u64, rows: &mut Rows) {
        for (_, at) in self.steerable().into_iter().filter(|it| it.0 == id) {
            let it = &self.partitions[at];
            if let Some(next) = self.redirected(it, it.origin()) {
                self.note_move(id, at, next, rows);
            }
        }
    }

    /// The partition on its way to `target`. It immediately loses the other added replicas. `None`
    /// if it needs them.
    fn redirected(&self, before: &Partition, target: Vec<u32>) -> Option<Partition> {
        let mut next = before.clone();
        next.replicas.retain(|id| target.contains(id) || before.origin().contains(id));
        next.isr.retain(|id| next.replicas.contains(id));
        let stays = |id: &u32| next.replicas.contains(id) || !self.has_left_complete(before, *id);
        (self.may_shrink(before, &next.isr) && before.replicas.iter().all(stays)).then_some(())?;
        next.aim(target);
        self.settle_safely(&mut next);
        Some(next)
    }

    fn is_move_target(&self, id: u32, jobs: &Jobs) -> bool {
        let is_drained = jobs.all.values().any(|it| it.runs() && it.drained().contains(&id));
        self.is_electable(id)
            && !self.is_awaited(id)
            && !self.lags(id)
            && self.takes_replicas(id)
            && !is_drained
    }

    /// Begins or redirects a move of job `id`. A drain counts if it ran `before` the command.
    pub(super) fn take_move(
        &mut self,
        id: u64,
        planned: &JobMove,
        before: &Jobs,
        rows: &mut Rows,
    ) -> Accepted {
        let at = self.partition(planned.topic, planned.partition_id)?;
        let (it, job, to) = (&self.partitions[at], &self.jobs.all[&id], numbers(&planned.to));
        require(it.replicas == numbers(&planned.from) && !rows.contains_key(&at))?;
        require(!to.is_empty() && BTreeSet::from_iter(&to).len() == to.len())?;
        let next = self.redirected(it, to.clone()).ok_or(CONFLICT)?;
        if it.moves() {
            require(self.steerable().contains(&(id, at)))?;
            require(to.iter().all(|id| it.replicas.contains(id)))?;
            let shrinks = [it.origin(), it.target()].iter().all(|old| to.len() < old.len());
            require(!shrinks)?;
            require(it.isr.iter().all(|id| to.contains(id) || it.origin().contains(id)))?;
        } else {
            let moves = |at: &usize| {
                self.partitions[*at].moves() || rows.get(at).is_some_and(Partition::moves)
            };
            let moving = (0..self.partitions.len()).filter(moves).count();
            require(job.runs() && moving < usize::from(job.max_moves))?;
            require(self.allows_healing(job, &it.replicas, &to))?;
            require(it.leader.is_some() && !it.replicas.iter().any(|id| self.is_awaited(*id)))?;
            require(!it.replicas.iter().any(|id| self.has_diverged(*id)))?;
            self.allow_move(it.replicas.len(), to.len())?;
            require(next.adding.iter().all(|id| self.is_move_target(*id, before)))?;
            require(!next.adding.is_empty() || !next.moves())?;
        }
        self.note_move(id, at, next, rows);
        Ok(())
    }
}

impl Move {
    fn is_under_way(&self, it: &Partition) -> bool {
        it.moves() && it.target() == self.target && it.origin() == self.origin
    }
}
