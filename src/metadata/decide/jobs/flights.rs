//! The moves of jobs: their begin, their end, and a change of their target.
//!
//! The leader's view is old by the time that its command is applied, so every condition is checked
//! here. A broker deletes a replica that a record takes from it. Therefore no step takes an in-sync
//! replica from a partition that would be left below its minimum.

use std::collections::BTreeSet;

use super::throttles::Room;
use super::{Draft, conflict};
use crate::decide::Decider;
use crate::decide::elections::Unclean;
use crate::decide::reassignments::begin;
use crate::limits::JOB_MOVES_MAX;
use crate::migrate::rules::Rule;
use crate::state::{Replicas, Row};
use crate::{
    BrokerId, Flight, JobGoal, JobMove, JobOutlook, JobState, PartitionKey, Rejection, StoredJob,
};

/// The course that a move has taken.
#[derive(PartialEq)]
enum Fate {
    Moving,
    Arrived,
    Deleted,
    /// An operator has cancelled it, or given it another target.
    Changed,
}

impl Replicas {
    const fn is_moving(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    fn target(&self) -> Vec<BrokerId> {
        self.all.iter().copied().filter(|id| !self.removing.contains(id)).collect()
    }
}

impl<'a> Decider<'a> {
    fn row_at(&self, (topic, id): &PartitionKey) -> Result<&'a Row, Rejection> {
        Ok(self.partitions().row(self.slot(topic, *id)?))
    }

    /// Whether the ISR shrinks to less than the minimum of a partition with the replicas `origin`,
    /// or to replicas that cannot lead.
    fn is_unsafe(
        &self,
        row: &Row,
        origin: &[BrokerId],
        before: &Replicas,
        after: &Replicas,
    ) -> bool {
        let of_leaders = after.isr.iter().map(|id| self.state.min_isr().of_broker(*id));
        let minimum =
            self.state.min_isr().of_topic(row.topic()).or_else(|| of_leaders.max()).unwrap_or(1);
        // An ISR from Kafka or from version 2 can contain a replica whose directory has failed.
        let has_heir = after.isr.iter().any(|id| self.state.can_lead(row, *id));
        after.isr.len() < minimum.min(origin.len()).max(1).min(before.isr.len())
            || (after.isr != before.isr && !has_heir)
    }

    fn complete_safely(&self, row: &Row, origin: &[BrokerId], next: &mut Replicas) {
        let mut completed = next.clone();
        completed.complete_reassignment();
        if !self.is_unsafe(row, origin, next, &completed) {
            *next = completed;
        }
    }

    /// Completes a move whose new replicas are in sync. A job's move is *held* while the partition
    /// needs its old replicas for the minimum.
    pub(in crate::decide) fn complete_move(&self, row: &Row, next: &mut Replicas) {
        if !next.is_moving() {
            return;
        }
        let key = (self.topics()[row.topic()].fields.uuid, row.partition_id());
        let goes_on = |it: &&Flight| self.fate(&key, Some(&it.origin), &it.target) == Fate::Moving;
        match self.state.jobs().flight(&key).filter(goes_on) {
            Some(flight) => self.complete_safely(row, &flight.origin, next),
            None => self.complete_unless_lost(row, next),
        }
    }

    fn fate(&self, key: &PartitionKey, origin: Option<&[BrokerId]>, target: &[BrokerId]) -> Fate {
        let Ok(slot) = self.slot(&key.0, key.1) else { return Fate::Deleted };
        let lists = self.partitions().row(slot).lists();
        let now = lists.to_replicas();
        let settled = self.partitions().origins().of(slot, &lists);
        if now.is_moving() && now.target() == target && origin.is_none_or(|it| it == settled) {
            Fate::Moving
        } else if settled == target {
            Fate::Arrived
        } else {
            Fate::Changed
        }
    }

    /// A job pauses when an operator changes one of its moves. Its next plan would undo that.
    fn count_ended_moves(&self, job: &mut StoredJob) {
        let mut changed = None;
        let mut fate = |key: &PartitionKey, origin: Option<&[BrokerId]>, target: &[BrokerId]| {
            let fate = self.fate(key, origin, target);
            changed = changed.or((fate == Fate::Changed).then_some(*key));
            fate
        };
        job.watched.retain(|key, target| fate(key, None, target) == Fate::Moving);
        for (key, flight) in std::mem::take(&mut job.flights) {
            match fate(&key, Some(&flight.origin), &flight.target) {
                Fate::Moving => drop(job.flights.insert(key, flight)),
                Fate::Arrived => job.count(&flight),
                Fate::Deleted | Fate::Changed => {}
            }
        }
        if let Some(key) = changed.filter(|_| job.is_running()) {
            let reason =
                format!("the move of {} was cancelled or changed", self.state.partition_name(&key));
            job.enter(JobState::Paused, self.now, Some(reason));
        }
        if let JobGoal::Replicate { topic, .. } = &job.goal
            && !job.state.has_ended()
            && self.state.topic(topic).is_none()
        {
            job.enter(JobState::Cancelled, self.now, Some("its topic was deleted".to_owned()));
        }
    }

    /// The partition on its way to `target`, without the added replicas that `target` lacks. `None`
    /// if it needs them.
    fn redirected(&self, row: &Row, flight: &Flight, target: &[BrokerId]) -> Option<Replicas> {
        let before = row.lists().to_replicas();
        let mut next = before.clone();
        next.all.retain(|id| target.contains(id) || flight.origin.contains(id));
        next.isr.retain(|id| next.all.contains(id));
        let key = (self.topics()[row.topic()].fields.uuid, row.partition_id());
        let mut dropped = before.all.iter().filter(|id| !next.all.contains(id));
        if dropped.any(|id| self.state.moves().has_left_complete(&key, *id)) {
            return None;
        }
        if flight.is_restored
            || before.leader.is_none()
            || self.is_unsafe(row, &flight.origin, &before, &next)
        {
            return None;
        }
        begin(&mut next, &flight.origin, target.to_vec()).ok()?;
        self.complete_safely(row, &flight.origin, &mut next);
        Some(next)
    }

    /// The partition at the begin of a move.
    fn begun(&self, row: &Row, JobMove { from, to, .. }: &JobMove) -> Result<Replicas, Rejection> {
        let mut next = row.lists().to_replicas();
        if next.is_moving() || next.leader.is_none() {
            return Err(conflict("it is being moved, or has no leader"));
        }
        if let Some(id) = from.iter().find(|id| self.state.has_diverged(**id)) {
            return Err(conflict(format!("broker {id} gets no metadata since the rescue")));
        }
        if let Some(id) = from.iter().find(|id| self.state.is_awaited(**id)) {
            return Err(conflict(format!("broker {id} has not returned since the restore")));
        }
        let topic = &self.topics()[row.topic()].fields.name;
        self.state.guard_rails().check_move(topic, from.len(), to.len())?;
        begin(&mut next, from, to.clone())?;
        if let Some(id) = next.adding.iter().find(|id| !self.state.moves().is_target(**id)) {
            return Err(conflict(format!("broker {id} takes no new replicas")));
        }
        self.complete_safely(row, from, &mut next);
        if next.adding.is_empty() && next.is_moving() {
            return Err(conflict("too few of the replicas that would stay are in sync"));
        }
        Ok(next)
    }
}

impl StoredJob {
    /// Counts a move that has reached its target. An undone move does not count.
    fn count(&mut self, flight: &Flight) {
        if flight.target != flight.origin {
            self.done += 1;
            self.bytes_done = self.bytes_done.saturating_add(flight.bytes);
        }
    }
}

impl Draft<'_> {
    pub(super) fn count_ended_moves(&mut self) {
        self.jobs.all.values_mut().for_each(|job| self.decider.count_ended_moves(job));
        let state = self.decider.state;
        self.jobs.forced.retain(|(key, id)| {
            let now = state.partition(&key.0, key.1);
            now.is_some_and(|it| it.fields.replicas.contains(id))
                && !state.moves().origin_of(key).contains(id)
        });
    }

    /// Writes the next record of a partition, and keeps or counts its flight.
    fn write(&mut self, id: u64, key: PartitionKey, row: &Row, mut next: Replicas, flight: Flight) {
        let Some(job) = self.jobs.all.get_mut(&id) else { return };
        if next.is_moving() {
            job.flights.insert(key, flight);
        } else {
            job.flights.remove(&key);
            job.count(&flight);
        }
        self.decider.elect(row, &mut next, Unclean::Never);
        let row = self.decider.next_row(row, &next);
        self.rows.extend(row.map(|row| (key, self.decider.state.partition_entry(row))));
    }

    /// A hold can end without a report of the partition's leader, such as by a lower minimum.
    pub(super) fn complete_held_moves(&mut self) {
        for (id, job) in self.jobs.all.clone() {
            for (key, flight) in job.flights.into_iter().filter(|(_, it)| !it.is_restored) {
                let Ok(row) = self.decider.row_at(&key) else { continue };
                let mut next = row.lists().to_replicas();
                self.decider.complete_safely(row, &flight.origin, &mut next);
                if next.leader.is_some() && !next.recovering && !next.is_moving() {
                    self.write(id, key, row, next, flight);
                }
            }
        }
    }

    pub(super) fn watch_running_moves(&mut self, id: u64) -> Result<(), Rejection> {
        let (state, goal) = (self.decider.state, self.job(id)?.goal.clone());
        let watched = state.partition_table().reassigned().take(JOB_MOVES_MAX).filter_map(|slot| {
            let row = state.partition_table().row(slot);
            let key = state.key_of(slot);
            let now = row.lists().to_replicas();
            (goal.concerns(key.0, &now.removing) && self.jobs.flight(&key).is_none())
                .then(|| (key, now.target()))
        });
        self.job(id)?.watched = watched.collect();
        Ok(())
    }

    /// The moves that cannot be undone safely go on.
    pub(super) fn undo_moves(&mut self, id: u64) -> Result<(), Rejection> {
        for (key, flight) in self.job(id)?.flights.clone() {
            let row = self.decider.row_at(&key)?;
            if let Some(next) = self.decider.redirected(row, &flight, &flight.origin) {
                self.write(id, key, row, next, Flight { target: flight.origin.clone(), ..flight });
            }
        }
        Ok(())
    }

    pub(super) fn advance(
        &mut self,
        id: u64,
        moves: &[JobMove],
        outlook: &JobOutlook,
    ) -> Result<(), Rejection> {
        let job = self.job(id)?;
        if job.is_running() {
            job.outlook = outlook.clone();
        }
        let (mut room, mut refused) = (Room::default(), None);
        for one in moves {
            let key = (one.topic, one.partition_id);
            if let Err(Rejection { code, message }) = self.take(id, key, one, &mut room) {
                let message =
                    format!("{} cannot move: {message}", self.decider.state.partition_name(&key));
                refused.get_or_insert(Rejection::new(code, message));
            }
        }
        refused.filter(|_| self.rows.is_empty()).map_or(Ok(()), Err)
    }

    /// Begins or redirects one move.
    fn take(
        &mut self,
        id: u64,
        key: PartitionKey,
        one: &JobMove,
        room: &mut Room,
    ) -> Result<(), Rejection> {
        let (decider, JobMove { from, to, bytes, .. }) = (self.decider, one);
        let row = decider.row_at(&key)?;
        let is_distinct = !to.is_empty() && BTreeSet::from_iter(to).len() == to.len();
        if row.lists().all != from.as_slice() || self.rows.contains_key(&key) || !is_distinct {
            return Err(conflict("it has changed since the plan"));
        }
        let (moving, flights) = (self.moving, self.jobs.flight_count());
        let job = self.job(id)?;
        if let Some(flight) = job.flights.get(&key).cloned() {
            let shrinks = to.len() < flight.origin.len().min(flight.target.len());
            if shrinks && decider.state.rules().has(Rule::WholeRedirects) {
                return Err(conflict("the new target has too few replicas"));
            }
            let is_kept = |id: &BrokerId| to.contains(id) || flight.origin.contains(id);
            let fits = to.iter().all(|id| from.contains(id)) && row.lists().isr.iter().all(is_kept);
            let next = decider.redirected(row, &flight, to).filter(|_| fits);
            let next = next.ok_or_else(|| conflict("it needs the replicas that were added"))?;
            self.write(id, key, row, next, Flight { target: to.clone(), bytes: *bytes, ..flight });
            return Ok(());
        }
        if !job.is_running() || moving >= job.max_moves.into() || flights >= JOB_MOVES_MAX {
            return Err(conflict("the job is not running, or too many moves are in flight"));
        }
        if let Some(scope) = job.goal.scope().filter(|_| job.goal.is_automatic()) {
            decider.check_automatic_move(scope, one)?;
        }
        let next = decider.begun(row, one)?;
        let flight =
            Flight { origin: from.clone(), target: to.clone(), bytes: *bytes, is_restored: false };
        if next.is_moving() && job.throttle.is_some() {
            room.reserve(decider.state, &key, &flight)?;
        }
        self.moving += usize::from(next.is_moving());
        self.write(id, key, row, next, flight);
        Ok(())
    }
}
