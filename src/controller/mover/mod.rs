//! Decides the next step of a drain, a rebalance or a change of the replication factor.
//!
//! The [`Mover`] does no I/O. Its driver shows it a [`Sight`] of the cluster, and takes the [`Step`]
//! that it returns. The leader drives one mover for each job. A mover can be dropped at any time:
//! the next one plans again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub(crate) use self::progress::{Copies, CopyProgress};
use self::progress::{Progress, STALL};
pub(crate) use self::sight::{Copying, Moving, Purpose, Sight};
use yakt_metadata::{BrokerId, JobOutlook, PartitionKey};

use crate::api::{MovePlan, PlannedMove};

mod progress;
mod sight;
#[cfg(test)]
mod tests;

/// Largest number of moves in one step. They fit into one command with any number of replicas.
const BATCH_MAX: usize = 100;

/// Shortest pause after a plan of which no move could begin.
const PLAN_PAUSE: Duration = Duration::from_secs(2);

/// That pause also lasts this many times as long as the plan took, because a plan reads all
/// partitions.
const PLAN_PAUSE_FACTOR: u32 = 20;

/// A plan may also be slow because it waits for a silent broker.
const PLAN_PAUSE_MAX: Duration = Duration::from_secs(30);

/// A rebalance fails after this wait for a broker that runs, but does not report its disks.
const SILENCE_MAX: Duration = Duration::from_mins(1);

#[derive(Debug, PartialEq)]
pub(crate) enum Step {
    /// Make a plan, and give it to [`Mover::adopt`].
    Plan,
    /// Begin these moves, and call [`Mover::note_outcome`].
    Begin(Vec<PlannedMove>),
    /// Give these moves in flight their new targets.
    Redirect(Vec<PlannedMove>),
    /// Elect the preferred leaders, and call [`Mover::note_elections`].
    Elect,
    /// The job is done, or has failed for this reason.
    End(Option<String>),
    Wait,
}

/// All times count from the mover's creation.
#[derive(Default)]
pub(crate) struct Mover {
    plan: Option<Adopted>,
    /// The time since which each new replica cannot copy.
    down: BTreeMap<(PartitionKey, BrokerId), Duration>,
    progress: Progress,
    /// The time since which each broker is absent, or is awaited for its rack.
    missed: BTreeMap<BrokerId, Duration>,
    /// The number of plans since a move last began.
    fruitless: u32,
    /// The time since which every plan was empty, and no broker could change that by its return.
    hopeless_since: Option<Duration>,
    /// The reason why the last moves did not begin, and the time since which none has.
    refusal: Option<(String, Duration)>,
    last_begin: Duration,
    has_elected: bool,
}

struct Adopted {
    /// Without the moves that were tried.
    rest: MovePlan,
    /// The planned moves that have not begun, and their bytes.
    left: (u64, Option<u64>),
    /// The same before the last step.
    left_before: (u64, Option<u64>),
    /// The time of its adoption, or of its last refused step.
    tried: Duration,
    /// The time since which one of its targets is absent.
    missed_since: Option<Duration>,
    /// The brokers for whose racks its moves wait.
    for_racks: BTreeSet<BrokerId>,
    pause: Duration,
    /// The brokers at that time, as in [`Sight`].
    open: BTreeSet<BrokerId>,
    absent: BTreeSet<BrokerId>,
    /// Whether it has no move, and no partition of the job has moved since.
    is_last: bool,
    is_outdated: bool,
}

impl Mover {
    /// Takes a plan that was begun after `sight`, and is complete at `now`.
    pub(crate) fn adopt(&mut self, mut plan: MovePlan, sight: &Sight, now: Duration) {
        let left = (
            plan.total.moves as u64,
            plan.total.bytes.or(sight.bytes.map(|it| if plan.moves.is_empty() { 0 } else { it })),
        );
        self.fruitless = self.fruitless.saturating_add(1);
        self.refusal.take_if(|_| plan.moves.is_empty());
        let is_last = plan.moves.is_empty() && sight.is_idle();
        let may_change = !sight.absent.is_empty() || !plan.silent_brokers.is_empty();
        let is_hopeless = is_last && (sight.purpose != Purpose::Move || !may_change);
        // Such a plan checks no disk, and so contains the very moves that did not fit.
        if sight.bytes.is_some() && plan.total.bytes.is_none() && plan.total.copies > 0 {
            plan.moves.clear();
            let reason =
                "waits for the brokers to report their disks again; a new job would check none";
            self.note_outcome(Err(reason.to_owned()), now);
        }
        self.hopeless_since = self.hopeless_since.or(Some(now)).filter(|_| is_hopeless);
        self.plan = Some(Adopted {
            left,
            left_before: left,
            tried: now,
            missed_since: None,
            for_racks: plan.moves.iter().filter_map(|it| it.awaited_broker).collect(),
            pause: (now.saturating_sub(sight.now) * PLAN_PAUSE_FACTOR)
                .clamp(PLAN_PAUSE, PLAN_PAUSE_MAX),
            open: sight.open.clone(),
            absent: sight.absent.clone(),
            is_last,
            is_outdated: false,
            rest: plan,
        });
    }

    pub(crate) fn plan(&self) -> Option<&MovePlan> {
        self.plan.as_ref().map(|plan| &plan.rest)
    }

    /// Takes the result of a [`Step::Begin`]. It has failed if no move has begun.
    pub(crate) fn note_outcome(&mut self, outcome: Result<(), String>, now: Duration) {
        let since = self.refusal.take().map_or(now, |(_, since)| since);
        self.refusal = outcome.err().map(|reason| (reason, since));
        if self.refusal.is_none() {
            (self.fruitless, self.last_begin, self.has_elected) = (0, now, false);
        } else if let Some(plan) = &mut self.plan {
            (plan.left, plan.tried) = (plan.left_before, now);
        }
    }

    pub(crate) const fn note_elections(&mut self) {
        self.has_elected = true;
    }

    pub(crate) fn next(&mut self, sight: &Sight) -> Step {
        self.progress.observe(sight);
        let for_racks = self.plan.iter().flat_map(|plan| &plan.for_racks);
        let since = |id: &BrokerId| (*id, self.missed.get(id).copied().unwrap_or(sight.now));
        self.missed = sight.absent.iter().chain(for_racks).map(since).collect();
        let redirected = self.redirections(sight);
        if !redirected.is_empty() {
            self.plan.iter_mut().for_each(|plan| plan.is_outdated = true);
            return Step::Redirect(redirected);
        }
        if !sight.is_running || sight.hold.is_some() {
            self.plan.iter_mut().for_each(|plan| plan.is_outdated = true);
            return Step::Wait;
        }
        let patient: Vec<_> = self.patient_for(sight).collect();
        let Some(plan) = self.plan.as_mut().filter(|it| it.holds(sight)) else { return Step::Plan };
        plan.is_last &= sight.is_idle();
        plan.missed_since = plan.missed(sight).and(plan.missed_since.or(Some(sight.now)));
        let moves = plan.take(sight, &patient);
        if !moves.is_empty() {
            return Step::Begin(moves);
        }
        if plan.is_last && !self.has_elected {
            return Step::Elect;
        }
        if let Some(end) = plan.end(sight, self.hopeless_since) {
            // The cluster refuses the end if a partition was added meanwhile.
            plan.is_outdated = true;
            return end;
        }
        if plan.is_spent(sight, self.fruitless) { Step::Plan } else { Step::Wait }
    }

    /// The brokers that may only be restarting.
    fn patient_for(&self, sight: &Sight) -> impl Iterator<Item = BrokerId> {
        self.missed
            .iter()
            .filter(|(_, since)| sight.now < **since + sight.replan_after)
            .map(|it| *it.0)
    }

    /// The moves that have waited long enough for a new replica, or that would fill its disk, with
    /// targets that lack it.
    fn redirections(&mut self, sight: &Sight) -> Vec<PlannedMove> {
        let (before, mut moves) = (std::mem::take(&mut self.down), Vec::new());
        for flight in &sight.flights {
            let mut lost: Vec<_> = flight.overfilled().collect();
            for id in flight.missed() {
                let since = before.get(&(flight.key(), id)).copied().unwrap_or(sight.now);
                self.down.insert((flight.key(), id), since);
                if sight.now >= since + sight.replan_after || !sight.live.contains(&id) {
                    lost.push(id);
                }
            }
            moves.extend(flight.without(&lost));
        }
        moves.truncate(BATCH_MAX);
        moves
    }

    /// The work that is left, and the cause of a wait. `None` before the first plan.
    pub(crate) fn outlook(&self, sight: &Sight) -> Option<JobOutlook> {
        let plan = self.plan.as_ref()?;
        let (reason, is_blocked) = self.wait(plan, sight).unzip();
        Some(JobOutlook {
            waiting: Some(plan.left.0),
            bytes: plan.left.1,
            stuck: plan.rest.total.stuck as u64,
            reason,
            is_blocked: is_blocked == Some(true),
            fewer_racks: 0,
        })
    }

    /// The cause of a wait, and whether it needs an operator.
    fn wait(&self, plan: &Adopted, sight: &Sight) -> Option<(String, bool)> {
        if let Some(first) = sight.flights.first() {
            let troubles = sight.flights.iter().filter_map(|it| it.trouble(sight.replan_after));
            let stall = sight.flights.iter().find_map(|it| self.progress.stall(it));
            let is_blind = first.copies.iter().all(|it| it.progress.is_none());
            let slow = (is_blind && sight.now >= self.last_begin + STALL).then(|| {
                let throttle = first.copies.iter().find_map(|it| it.throttle).map(|rate| {
                    format!("; it ends only if the throttle of {rate} bytes per second exceeds the traffic")
                });
                let hint = throttle.unwrap_or_default();
                (format!("waits for the copy of {first}, whose progress no broker reports{hint}"), false)
            });
            let troubles = stall.map(|text| (text, true)).into_iter().chain(troubles);
            return troubles.max_by_key(|(_, is_blocked)| *is_blocked).or(slow);
        }
        if sight.free == 0 && plan.left.0 > 0 {
            let text = "waits for other moves, which use up its limit; see `yakt partitions moves`";
            return Some((text.to_owned(), false));
        }
        if let Some(other) = sight.other.as_ref().filter(|_| plan.left.0 == 0) {
            let plain =
                || (format!("waits for the move of {other}, which it did not begin"), false);
            return Some(other.trouble(sight.replan_after).unwrap_or_else(plain));
        }
        if plan.is_last {
            return plan.obstacle(sight).map(|text| (text, sight.purpose != Purpose::Healing));
        }
        // A single refusal is usual: a partition has changed since the plan.
        let lasting = self.refusal.clone().filter(|(_, since)| sight.now >= *since + PLAN_PAUSE);
        let awaited = plan
            .awaited(sight)
            .map(|id| (format!("waits for broker {id}, which is not active"), false));
        let rack = self.patient_for(sight).find(|id| plan.for_racks.contains(id)).map(|id| {
            let text = format!(
                "waits for broker {id}, because partitions would otherwise lack its rack; goes on \
                 without it after {:?}",
                sight.replan_after
            );
            (text, false)
        });
        lasting.map(|(text, _)| (text, true)).or(awaited).or(rack)
    }
}

impl Adopted {
    /// A broker that has returned may free stuck partitions, and should get its share.
    fn holds(&self, sight: &Sight) -> bool {
        !self.is_outdated
            && sight.open.is_subset(&self.open)
            && self.absent.is_subset(&sight.absent)
    }

    /// The next moves. Those to an absent broker stay, because it may only be restarting. So do
    /// those that leave out the rack of a broker for which the job is `patient`.
    fn take(&mut self, sight: &Sight, patient: &[BrokerId]) -> Vec<PlannedMove> {
        let is_possible = |it: &mut PlannedMove| {
            it.added().all(|id| sight.open.contains(&id))
                && it.awaited_broker.is_none_or(|id| !patient.contains(&id))
        };
        let moves: Vec<_> =
            self.rest.moves.extract_if(.., is_possible).take(sight.free.min(BATCH_MAX)).collect();
        let bytes = moves.iter().filter_map(|it| it.bytes).fold(0, u64::saturating_add);
        self.left_before = self.left;
        self.left.0 = self.left.0.saturating_sub(moves.len() as u64);
        self.left.1 = self.left.1.map(|left| left.saturating_sub(bytes));
        moves
    }

    fn missed(&self, sight: &Sight) -> Option<BrokerId> {
        self.open.intersection(&sight.absent).next().copied()
    }

    /// A target that may only be restarting, and for which the remaining moves wait. A plan without
    /// it may put two replicas into one rack, and a rebalance would end without it.
    fn awaited(&self, sight: &Sight) -> Option<BrokerId> {
        let is_patient = sight.now < self.missed_since? + sight.replan_after;
        self.missed(sight).filter(|_| is_patient && self.left.0 > 0)
    }

    /// Whether another plan is due, now that no move of this one can begin.
    fn is_spent(&self, sight: &Sight, fruitless: u32) -> bool {
        let age = sight.now.saturating_sub(self.tried);
        if self.left.0 == 0 {
            return sight.is_idle() && (!self.is_last || age >= self.pause);
        }

        sight.free > 0 && self.awaited(sight).is_none() && (fruitless == 0 || age >= self.pause)
    }

    /// A job fails only if no broker can return, and a second plan has confirmed the obstacle.
    fn end(&self, sight: &Sight, hopeless_since: Option<Duration>) -> Option<Step> {
        let failure = self.is_last.then(|| self.obstacle(sight))?;
        let patience = if sight.purpose == Purpose::Rebalance { SILENCE_MAX } else { PLAN_PAUSE };
        let is_confirmed = hopeless_since.is_some_and(|since| self.tried >= since + patience);
        (failure.is_none() || is_confirmed).then_some(Step::End(failure))
    }

    /// The reason why a plan without moves has not reached the goal.
    fn obstacle(&self, sight: &Sight) -> Option<String> {
        let Some(first) = self.rest.stuck.first() else {
            // A silent broker gets no copies, which matters only if it has too few.
            let mut open = self.rest.brokers.iter().filter(|it| {
                sight.purpose == Purpose::Rebalance && sight.open.contains(&it.broker_id)
            });
            let most = open.clone().map(|it| it.replicas[1]).max()?;
            let silent = open
                .find(|it| {
                    self.rest.silent_brokers.contains(&it.broker_id) && it.replicas[1] + 1 < most
                })?
                .broker_id;
            return Some(format!("broker {silent} gets no replicas, because it reports no disks"));
        };
        let who = match self.rest.total.stuck {
            ..=1 => "stays".to_owned(),
            count => format!("and {} more stay", count - 1),
        };
        let hope = sight
            .absent
            .first()
            .filter(|_| sight.purpose != Purpose::Healing)
            .map(|id| format!("; broker {id} is not active"));
        let (topic, number, reason) = (&first.topic, first.partition_id, &first.reason);
        Some(format!("{topic}/{number} {who}: {reason}{}", hope.unwrap_or_default()))
    }
}
