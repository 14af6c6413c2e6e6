//! Decides the next step of a drain, a rebalance or a change of the replication factor.
//!
//! The [`Mover`] does no I/O. Its driver shows it the [`JobFacts`], and takes the [`Step`]
//! that it returns. The leader drives one mover for each job. A mover can be dropped at any time:
//! the next one plans again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub(crate) use self::facts::{Copying, JobFacts, Moving, Purpose};
pub(crate) use self::progress::{Copies, CopyProgress};
use self::progress::{Progress, STALL};
use yakt_metadata::{BrokerId, JobOutlook, PartitionKey};

use crate::api::{MovePlan, PlannedMove};

mod facts;
mod progress;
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
    /// The brokers at that time, as in [`JobFacts`].
    open: BTreeSet<BrokerId>,
    absent: BTreeSet<BrokerId>,
    /// Whether it has no move, and no partition of the job has moved since.
    is_last: bool,
    is_outdated: bool,
}

impl Mover {
    /// Takes a plan that was begun after `facts`, and is complete at `now`.
    pub(crate) fn adopt(&mut self, mut plan: MovePlan, facts: &JobFacts, now: Duration) {
        let left = (
            plan.total.moves as u64,
            plan.total.bytes.or(facts.bytes.map(|it| if plan.moves.is_empty() { 0 } else { it })),
        );
        self.fruitless = self.fruitless.saturating_add(1);
        self.refusal.take_if(|_| plan.moves.is_empty());
        let is_last = plan.moves.is_empty() && facts.is_idle();
        let may_change = !facts.absent.is_empty() || !plan.silent_brokers.is_empty();
        let is_hopeless = is_last && (facts.purpose != Purpose::Move || !may_change);
        // Such a plan checks no disk, and so contains the very moves that did not fit.
        if facts.bytes.is_some() && plan.total.bytes.is_none() && plan.total.copies > 0 {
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
            pause: (now.saturating_sub(facts.now) * PLAN_PAUSE_FACTOR)
                .clamp(PLAN_PAUSE, PLAN_PAUSE_MAX),
            open: facts.open.clone(),
            absent: facts.absent.clone(),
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

    pub(crate) fn next(&mut self, facts: &JobFacts) -> Step {
        self.progress.observe(facts);
        let for_racks = self.plan.iter().flat_map(|plan| &plan.for_racks);
        let since = |id: &BrokerId| (*id, self.missed.get(id).copied().unwrap_or(facts.now));
        self.missed = facts.absent.iter().chain(for_racks).map(since).collect();
        let redirected = self.redirections(facts);
        if !redirected.is_empty() {
            self.plan.iter_mut().for_each(|plan| plan.is_outdated = true);
            return Step::Redirect(redirected);
        }
        if !facts.is_running || facts.hold.is_some() {
            self.plan.iter_mut().for_each(|plan| plan.is_outdated = true);
            return Step::Wait;
        }
        let patient: Vec<_> = self.patient_for(facts).collect();
        let Some(plan) = self.plan.as_mut().filter(|it| it.holds(facts)) else { return Step::Plan };
        plan.is_last &= facts.is_idle();
        plan.missed_since = plan.missed(facts).and(plan.missed_since.or(Some(facts.now)));
        let moves = plan.take(facts, &patient);
        if !moves.is_empty() {
            return Step::Begin(moves);
        }
        if plan.is_last && !self.has_elected {
            return Step::Elect;
        }
        if let Some(end) = plan.end(facts, self.hopeless_since) {
            // The cluster refuses the end if a partition was added meanwhile.
            plan.is_outdated = true;
            return end;
        }
        if plan.is_spent(facts, self.fruitless) { Step::Plan } else { Step::Wait }
    }

    /// The brokers that may only be restarting.
    fn patient_for(&self, facts: &JobFacts) -> impl Iterator<Item = BrokerId> {
        self.missed
            .iter()
            .filter(|(_, since)| facts.now < **since + facts.replan_after)
            .map(|it| *it.0)
    }

    /// The moves that have waited long enough for a new replica, or that would fill its disk, with
    /// targets that lack it.
    fn redirections(&mut self, facts: &JobFacts) -> Vec<PlannedMove> {
        let (before, mut moves) = (std::mem::take(&mut self.down), Vec::new());
        for flight in &facts.flights {
            let mut lost: Vec<_> = flight.overfilled().collect();
            for id in flight.missed() {
                let since = before.get(&(flight.key(), id)).copied().unwrap_or(facts.now);
                self.down.insert((flight.key(), id), since);
                if facts.now >= since + facts.replan_after || !facts.live.contains(&id) {
                    lost.push(id);
                }
            }
            moves.extend(flight.without(&lost));
        }
        moves.truncate(BATCH_MAX);
        moves
    }

    /// The work that is left, and the cause of a wait. `None` before the first plan.
    pub(crate) fn outlook(&self, facts: &JobFacts) -> Option<JobOutlook> {
        let plan = self.plan.as_ref()?;
        let (reason, is_blocked) = self.wait(plan, facts).unzip();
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
    fn wait(&self, plan: &Adopted, facts: &JobFacts) -> Option<(String, bool)> {
        if let Some(first) = facts.flights.first() {
            let troubles = facts.flights.iter().filter_map(|it| it.trouble(facts.replan_after));
            let stall = facts.flights.iter().find_map(|it| self.progress.stall(it));
            let is_blind = first.copies.iter().all(|it| it.progress.is_none());
            let slow = (is_blind && facts.now >= self.last_begin + STALL).then(|| {
                let throttle = first.copies.iter().find_map(|it| it.throttle).map(|rate| {
                    format!("; it ends only if the throttle of {rate} bytes per second exceeds the traffic")
                });
                let hint = throttle.unwrap_or_default();
                (format!("waits for the copy of {first}, whose progress no broker reports{hint}"), false)
            });
            let troubles = stall.map(|text| (text, true)).into_iter().chain(troubles);
            return troubles.max_by_key(|(_, is_blocked)| *is_blocked).or(slow);
        }
        if facts.free == 0 && plan.left.0 > 0 {
            let text = "waits for other moves, which use up its limit; see `yakt partitions moves`";
            return Some((text.to_owned(), false));
        }
        if let Some(other) = facts.other.as_ref().filter(|_| plan.left.0 == 0) {
            let plain =
                || (format!("waits for the move of {other}, which it did not begin"), false);
            return Some(other.trouble(facts.replan_after).unwrap_or_else(plain));
        }
        if plan.is_last {
            return plan.obstacle(facts).map(|text| (text, facts.purpose != Purpose::Healing));
        }
        // A single refusal is usual: a partition has changed since the plan.
        let lasting = self.refusal.clone().filter(|(_, since)| facts.now >= *since + PLAN_PAUSE);
        let awaited = plan
            .awaited(facts)
            .map(|id| (format!("waits for broker {id}, which is not active"), false));
        let rack = self.patient_for(facts).find(|id| plan.for_racks.contains(id)).map(|id| {
            let text = format!(
                "waits for broker {id}, because partitions would otherwise lack its rack; goes on \
                 without it after {:?}",
                facts.replan_after
            );
            (text, false)
        });
        lasting.map(|(text, _)| (text, true)).or(awaited).or(rack)
    }
}

impl Adopted {
    /// A broker that has returned may free stuck partitions, and should get its share.
    fn holds(&self, facts: &JobFacts) -> bool {
        !self.is_outdated
            && facts.open.is_subset(&self.open)
            && self.absent.is_subset(&facts.absent)
    }

    /// The next moves. Those to an absent broker stay, because it may only be restarting. So do
    /// those that leave out the rack of a broker for which the job is `patient`.
    fn take(&mut self, facts: &JobFacts, patient: &[BrokerId]) -> Vec<PlannedMove> {
        let is_possible = |it: &mut PlannedMove| {
            it.added().all(|id| facts.open.contains(&id))
                && it.awaited_broker.is_none_or(|id| !patient.contains(&id))
        };
        let moves: Vec<_> =
            self.rest.moves.extract_if(.., is_possible).take(facts.free.min(BATCH_MAX)).collect();
        let bytes = moves.iter().filter_map(|it| it.bytes).fold(0, u64::saturating_add);
        self.left_before = self.left;
        self.left.0 = self.left.0.saturating_sub(moves.len() as u64);
        self.left.1 = self.left.1.map(|left| left.saturating_sub(bytes));
        moves
    }

    fn missed(&self, facts: &JobFacts) -> Option<BrokerId> {
        self.open.intersection(&facts.absent).next().copied()
    }

    /// A target that may only be restarting, and for which the remaining moves wait. A plan without
    /// it may put two replicas into one rack, and a rebalance would end without it.
    fn awaited(&self, facts: &JobFacts) -> Option<BrokerId> {
        let is_patient = facts.now < self.missed_since? + facts.replan_after;
        self.missed(facts).filter(|_| is_patient && self.left.0 > 0)
    }

    /// Whether another plan is due, now that no move of this one can begin.
    fn is_spent(&self, facts: &JobFacts, fruitless: u32) -> bool {
        let age = facts.now.saturating_sub(self.tried);
        if self.left.0 == 0 {
            return facts.is_idle() && (!self.is_last || age >= self.pause);
        }

        facts.free > 0 && self.awaited(facts).is_none() && (fruitless == 0 || age >= self.pause)
    }

    /// A job fails only if no broker can return, and a second plan has confirmed the obstacle.
    fn end(&self, facts: &JobFacts, hopeless_since: Option<Duration>) -> Option<Step> {
        let failure = self.is_last.then(|| self.obstacle(facts))?;
        let patience = if facts.purpose == Purpose::Rebalance { SILENCE_MAX } else { PLAN_PAUSE };
        let is_confirmed = hopeless_since.is_some_and(|since| self.tried >= since + patience);
        (failure.is_none() || is_confirmed).then_some(Step::End(failure))
    }

    /// The reason why a plan without moves has not reached the goal.
    fn obstacle(&self, facts: &JobFacts) -> Option<String> {
        let Some(first) = self.rest.stuck.first() else {
            // A silent broker gets no copies, which matters only if it has too few.
            let mut open = self.rest.brokers.iter().filter(|it| {
                facts.purpose == Purpose::Rebalance && facts.open.contains(&it.broker_id)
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
        let hope = facts
            .absent
            .first()
            .filter(|_| facts.purpose != Purpose::Healing)
            .map(|id| format!("; broker {id} is not active"));
        let (topic, number, reason) = (&first.topic, first.partition_id, &first.reason);
        Some(format!("{topic}/{number} {who}: {reason}{}", hope.unwrap_or_default()))
    }
}
