//! Judges the decisions of healing by the brokers' fate, and by the times in the manual.
//!
//! - A job starts only for a harm that exists, and that has lasted for its time. That time begins
//!   again after a hold, and after a broker's maintenance.
//! - A cancel is forgotten only after its harm was over.
//! - The leader notes only holds that exist.
//!
//! A decision reaches the log some time after the leader has made it. So the judge notes when each
//! decision was last right, and accepts it for [`DECISION_NANOS`].

use std::collections::BTreeMap;

use parking_lot::Mutex;
use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::{BrokerId, HealChange, JobChange, JobScope};
use yakt_sim_model::jobs::healing::Harm;
use yakt_sim_model::{Model, job_change_in};

use crate::kafka::capacity::is_recent;
use crate::kafka::disk::{BROKERS, Disk};

/// A leader's decision reaches the log within this time.
pub(in crate::kafka) const DECISION_NANOS: u64 = 20_000_000_000;

/// The leader of an undisturbed cluster notices a hold within this time.
const NOTICE_NANOS: u64 = 15_000_000_000;

/// A failed directory and the racks wait for the set time, but at most this long.
const SETTLING_MICROS: u64 = 60_000_000;

/// A new leader gives a broker that is down the set time to reach it, but at most this long.
const GRACE_MICROS: u64 = 30_000_000;

/// The brokers 1 and 2 share a rack, and so do the others.
pub(in crate::kafka) const fn rack(id: u32) -> bool {
    id > 2
}

pub(in crate::kafka) fn is_crowded(replicas: &[u32]) -> bool {
    replicas.len() > 1 && replicas.iter().all(|id| rack(*id) == rack(replicas[0]))
}

/// Whether broker `id` may get new replicas.
pub(in crate::kafka) fn is_open(model: &Model, id: u32) -> bool {
    model.is_active(id) && !model.is_cordoned(id) && !model.jobs.cordons.contains(&id)
}

/// The times of an entry of the log.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct EntryTime {
    /// The virtual time at which it was first applied.
    pub(super) nanos: u64,
    /// The cluster time, in microseconds. The manual's waits count in it.
    pub(super) stamp: u64,
    pub(super) term: u64,
}

/// The past of one harm.
#[derive(Debug, Default)]
struct Course {
    /// The cluster time since which it exists, outside maintenance.
    since: Option<u64>,
    is_over: bool,
    /// The last virtual time at which a job was due.
    due: Option<u64>,
    /// The last virtual time at which it was over.
    over: Option<u64>,
}

#[derive(Debug, Default)]
struct Hold {
    /// The virtual time since which healing is on, and must hold back.
    since: Option<u64>,
    /// The end of the last hold.
    ended: EntryTime,
    /// Whether the leader knows of a hold, and has not noted its end.
    is_known: bool,
    /// The cluster time at which the last known hold before that one has ended.
    calm: u64,
}

#[derive(Debug, Default)]
pub(in crate::kafka) struct HealingJudge {
    courses: BTreeMap<Harm, Course>,
    hold: Hold,
    /// The set time before the present entry, in microseconds.
    after: u64,
    /// The first entry of the present term.
    elected: EntryTime,
}

impl Hold {
    /// The cluster time from which all waits count. `None` during a known hold.
    fn calm_since(&self) -> Option<u64> {
        if self.is_known {
            self.since.is_none().then_some(self.ended.stamp)
        } else {
            Some(self.calm)
        }
    }
}

fn all_harms() -> impl Iterator<Item = Harm> {
    let scopes = [JobScope::DownBroker, JobScope::FailedDirectory, JobScope::FullDisk];
    let brokers = 1..=BROKERS.cast_unsigned();
    brokers.flat_map(move |id| scopes.map(|it| (it, Some(id)))).chain([(JobScope::Racks, None)])
}

/// Whether `harm` exists, and whether it is over. Neither holds for the directory of a broker that
/// is down. A full disk counts as both, because only the broker's reports show it.
fn observe(model: &Model, harm: Harm) -> (bool, bool) {
    match harm {
        (JobScope::DownBroker, Some(id)) => (!model.is_active(id), model.is_active(id)),
        (JobScope::FailedDirectory, Some(id)) => {
            let own = model.partitions.iter().filter(|it| it.target().contains(&id));
            let has_failed = own.into_iter().any(|it| !model.is_online(it, id));
            (has_failed, model.is_active(id) && !has_failed)
        }
        (JobScope::Racks, _) => {
            let crowded = model.partitions.iter().any(|it| is_crowded(&it.target()));
            (crowded, !crowded || !(1..=BROKERS.cast_unsigned()).all(|id| is_open(model, id)))
        }
        _ => (true, true),
    }
}

impl HealingJudge {
    /// Follows an entry, after which the cluster is as `model`. `content` is its accepted command.
    pub(super) fn applied(
        &mut self,
        now: EntryTime,
        model: &Model,
        content: &Proposed,
        disks: &[Mutex<Disk>],
    ) -> Result<(), String> {
        if now.term != self.elected.term {
            self.elected = now;
        }
        // The leader has decided in the earlier state, but maybe only just now.
        self.note_verdicts(now);
        self.follow(now, model, disks);
        self.note_verdicts(now);
        match job_change_in(content) {
            Some(JobChange::Heal(HealChange::Start { scope, brokers, .. })) => {
                yakt_base::probe::sometimes!(
                    "healing replaces a broker",
                    *scope == JobScope::DownBroker
                );
                yakt_base::probe::sometimes!(
                    "healing replaces a directory",
                    *scope == JobScope::FailedDirectory
                );
                yakt_base::probe::sometimes!(
                    "healing relieves a disk",
                    *scope == JobScope::FullDisk
                );
                yakt_base::probe::sometimes!(
                    "healing spreads over the racks",
                    *scope == JobScope::Racks
                );
                let all = brokers.iter().map(|id| Some(id.get()));
                let mut all = all.chain(brokers.is_empty().then_some(None));
                all.try_for_each(|broker| self.check_start(now, (*scope, broker), disks))
            }
            Some(JobChange::Heal(HealChange::Note { hold, gone, .. })) => {
                self.note_hold(now, hold.as_deref())?;
                let mut all = gone.iter().map(|(scope, id)| (*scope, id.map(BrokerId::get)));
                all.try_for_each(|harm| self.check_gone(now, harm, disks))
            }
            _ => Ok(()),
        }
    }

    fn follow(&mut self, now: EntryTime, model: &Model, disks: &[Mutex<Disk>]) {
        let (settings, hold) = (&model.jobs.healing, &mut self.hold);
        self.after = u64::from(settings.after_ms) * 1_000;
        if settings.is_on && model.holds_healing() {
            let since = *hold.since.get_or_insert(now.nanos);
            let is_noticed = |it: u64| now.nanos > it.max(since) + NOTICE_NANOS;
            hold.is_known |=
                disks.iter().any(|it| it.lock().process.reachable.is_some_and(is_noticed));
        } else if hold.since.take().is_some() {
            hold.ended = now;
        }
        // The operator who turns healing on again sees in the dry run what is due.
        hold.is_known &= settings.is_on;
        for harm in all_harms() {
            let (course, (exists, is_over)) =
                (self.courses.entry(harm).or_default(), observe(model, harm));
            let is_marked = harm.1.is_some_and(|id| settings.maintenance.contains(&id));
            course.since = (exists && !is_marked).then(|| course.since.unwrap_or(now.stamp));
            course.is_over = is_over;
        }
    }

    /// Notes the harms for which a job is due now, and those that are over.
    fn note_verdicts(&mut self, now: EntryTime) {
        let had_grace = now.nanos >= self.elected.nanos + self.after.min(GRACE_MICROS) * 1_000;
        for ((scope, _), course) in &mut self.courses {
            let (wait, since) = match scope {
                JobScope::DownBroker => (self.after, course.since.filter(|_| had_grace)),
                JobScope::FailedDirectory => (self.after.min(SETTLING_MICROS), course.since),
                // The nodes do not store since when a partition is crowded.
                JobScope::Racks => (self.after.min(SETTLING_MICROS), course.since.map(|_| 0)),
                JobScope::FullDisk => (0, course.since.map(|_| 0)),
            };
            let begun = since.zip(self.hold.calm_since()).map(|(since, calm)| since.max(calm));
            course.due =
                begun.filter(|it| now.stamp >= it + wait).map(|_| now.nanos).or(course.due);
            course.over = course.is_over.then_some(now.nanos).or(course.over);
        }
    }

    fn note_hold(&mut self, now: EntryTime, reason: Option<&str>) -> Result<(), String> {
        let hold = &mut self.hold;
        if let Some(reason) = reason {
            if hold.since.is_none() && now.nanos > hold.ended.nanos + DECISION_NANOS {
                return Err(format!("healing: it holds back without a cause: {reason}"));
            }
            // The leader decides about each later job after this note.
            self.courses.values_mut().for_each(|it| it.due = None);
        } else if hold.is_known {
            hold.calm = hold.ended.stamp;
        }
        hold.is_known = reason.is_some();
        Ok(())
    }

    fn check_start(&self, now: EntryTime, harm: Harm, disks: &[Mutex<Disk>]) -> Result<(), String> {
        let Some(course) = self.courses.get(&harm) else { return Ok(()) };
        let is_told = harm.0 != JobScope::FullDisk || reports(disks, harm).0;
        if is_told && course.due.is_some_and(|it| now.nanos <= it + DECISION_NANOS) {
            return Ok(());
        }
        let Self { hold, after, elected, .. } = self;
        Err(format!(
            "healing: a job for {harm:?} is not due\n{now:?}, after {after} µs\n{course:?}\n{hold:?}\n\
             elected at {elected:?}"
        ))
    }

    fn check_gone(&self, now: EntryTime, harm: Harm, disks: &[Mutex<Disk>]) -> Result<(), String> {
        let Some(course) = self.courses.get(&harm) else { return Ok(()) };
        yakt_base::probe::sometimes!("healing forgets the cancel of a harm that is over", true);
        let is_told = harm.0 != JobScope::FullDisk || reports(disks, harm).1;
        if is_told && course.over.is_some_and(|it| now.nanos <= it + DECISION_NANOS) {
            return Ok(());
        }
        Err(format!("healing: it forgets the cancel of {harm:?}, which is not over\n{course:?}"))
    }
}

/// Whether the broker of `harm` has lately reported a nearly full volume, and room on all volumes.
fn reports(disks: &[Mutex<Disk>], (_, broker): Harm) -> (bool, bool) {
    let disk = broker.and_then(|id| disks.get(id as usize - 1)).map(|it| it.lock());
    let space = disk.as_ref().and_then(|it| it.space.as_ref());
    // Without such volumes, the broker has room, and its last reports are not kept.
    space.map_or((false, true), |it| (is_recent(it.told_full), is_recent(it.told_roomy)))
}

#[cfg(test)]
mod tests {
    use yakt_metadata::Command;

    use super::*;

    /// Healing with its default of 15 minutes, and no active broker.
    #[derive(Default)]
    struct History {
        judge: HealingJudge,
        model: Model,
    }

    impl History {
        fn at(&mut self, minute: u64, change: Option<HealChange>) -> Result<(), String> {
            let now =
                EntryTime { nanos: minute * 60_000_000_000, stamp: minute * 60_000_000, term: 1 };
            let job = change.map(|it| Proposed::Plain(Command::Job(JobChange::Heal(it))));
            self.model.jobs.healing.is_on = true;
            self.judge.applied(now, &self.model, &job.unwrap_or(Proposed::Tick), &[])
        }

        fn start(&mut self, minute: u64, scope: JobScope) -> Result<(), String> {
            let brokers = [1.try_into().unwrap()].into();
            self.at(minute, Some(HealChange::Start { scope, brokers, reason: String::new() }))
        }

        fn note(&mut self, minute: u64, holds: bool, gone: &[JobScope]) -> Result<(), String> {
            let gone = gone.iter().map(|scope| (*scope, 1.try_into().ok())).collect();
            let (hold, obstacles) = (holds.then(String::new), BTreeMap::new());
            self.at(minute, Some(HealChange::Note { hold, obstacles, gone }))
        }
    }

    #[test]
    fn a_job_needs_a_harm_that_has_lasted_for_the_set_time() {
        let mut history = History::default();
        history.at(1, None).unwrap();
        assert!(history.start(15, JobScope::DownBroker).unwrap_err().contains("not due"));
        assert_eq!(history.start(16, JobScope::DownBroker), Ok(()));
        assert!(history.start(16, JobScope::FailedDirectory).unwrap_err().contains("not due"));
        assert!(history.start(16, JobScope::FullDisk).unwrap_err().contains("not due"));
    }

    #[test]
    fn the_wait_begins_again_after_a_hold_and_after_maintenance() {
        for is_hold in [true, false] {
            let mut history = History::default();
            history.at(1, None).unwrap();
            history.model.jobs.healing.is_suspended = is_hold;
            history.model.jobs.healing.maintenance.extend((!is_hold).then_some(1));
            history.note(2, is_hold, &[]).unwrap();
            history.model = Model::default();
            history.note(30, false, &[]).unwrap();
            assert!(history.start(44, JobScope::DownBroker).unwrap_err().contains("not due"));
            assert_eq!(history.start(45, JobScope::DownBroker), Ok(()));
        }
    }

    #[test]
    fn a_false_hold_and_a_cancel_that_a_restart_ends_are_caught() {
        let mut history = History::default();
        assert!(history.note(1, true, &[]).unwrap_err().contains("without a cause"));
        for scope in [JobScope::DownBroker, JobScope::FailedDirectory] {
            assert!(history.note(1, false, &[scope]).unwrap_err().contains("not over"));
        }
    }
}
