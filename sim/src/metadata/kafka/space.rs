//! Disks that can fill up, for the scenario `healing`. All directories of a broker share one.
//!
//! Messages are too few to fill a disk. So a replica also has *old data*: a number of bytes that a
//! follower must copy, a little with each fetch, before it gets messages. Partitions and other files
//! grow, but only while every replica that the metadata has assigned would still fit. So only a
//! move can make a disk overflow.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use yakt::internal::kafka::inspect::Proposed;
use yakt::internal::metadata::{HealChange, JobChange};
use yakt::metadata::JobScope;

use super::capacity::{MESSAGE_BYTES, Space};
use super::disk::{BROKERS, Disk};
use crate::check::nanos;
use crate::metadata::exemptions::{BLIND_JOB, UNKNOWN_SIZE};
use crate::metadata::fleet::wire::Key;
use crate::metadata::model::{Model, job_change_in};

/// The unit of sizes. The smallest disk has 100 of them, and a partition up to 12.
pub(super) const UNIT: u64 = 500 * MESSAGE_BYTES;

/// The bytes that a broker copies with one round of fetches.
pub(super) const FETCH_BYTES: u64 = UNIT / 2;

/// Nothing grows beyond this use of a disk, in percent.
pub(super) const GROWN_PERCENT: u64 = 95;

/// A node has a report of a broker that has been reachable for this time, in nanoseconds.
const ANSWER_NANOS: u64 = 25_000_000_000;

/// A leader's decision reaches the log within this time, in microseconds.
const DECISION_MICROS: u64 = 20_000_000;

impl Disk {
    pub(super) fn used(&self) -> u64 {
        let Some(Space { foreign, trash, .. }) = &self.space else { return 0 };
        let trash = trash.iter().filter(|it| it.0 > nanos()).map(|it| it.1).sum::<u64>();
        foreign + trash + self.replicas.keys().map(|key| self.bytes(*key)).sum::<u64>()
    }

    /// Copies some of the `old` data of a leader, within the `budget` of this round. Returns whether
    /// the replica had all of it.
    pub(super) fn copy_old(
        &mut self,
        key: Key,
        old: u64,
        budget: &mut u64,
    ) -> Result<bool, String> {
        let Some(replica) = self.replicas.get_mut(&key) else { return Ok(true) };
        let lacking = old.saturating_sub(replica.old);
        let copied = match &self.space {
            None => lacking,
            Some(space) if space.is_stalled => 0,
            Some(_) => lacking.min(*budget),
        };
        (replica.old, *budget) = (old - lacking + copied, budget.saturating_sub(copied));
        match &self.space {
            Some(space) if copied > 0 && self.used() > space.capacity => {
                Err(format!("disks: broker {} has no space left for {key:?}\n{space:?}", self.id))
            }
            _ => Ok(lacking == 0),
        }
    }
}

/// The largest copy of a partition.
pub(super) fn size(disks: &[Mutex<Disk>], key: Key) -> u64 {
    disks.iter().map(|it| it.lock().bytes(key)).max().unwrap_or(0)
}

/// The use of `disk` once its replicas of these partitions are complete, and its capacity.
pub(super) fn committed(
    disks: &[Mutex<Disk>],
    disk: &Mutex<Disk>,
    own: impl Iterator<Item = Key>,
) -> (u64, u64) {
    let full: Vec<_> = own.map(|key| (key, size(disks, key))).collect();
    let disk = disk.lock();
    let owed = full.into_iter().map(|(key, size)| size - disk.bytes(key)).sum::<u64>();
    (disk.used() + owed, disk.space.as_ref().map_or(0, |it| it.capacity))
}

/// A restore gives replicas back to brokers that have deleted them. No job could prevent that.
fn make_room(model: &Model, disks: &[Mutex<Disk>]) {
    for (id, disk) in (1..).zip(disks) {
        let own = model.partitions.iter().filter(|it| it.replicas.contains(&id));
        let (used, _) = committed(disks, disk, own.map(|it| (it.topic, it.id)));
        if let Some(space) = &mut disk.lock().space {
            space.capacity = space.capacity.max(used / GROWN_PERCENT * 100);
        }
    }
}

/// Enlarges the disk of a job's target by the bytes of which the job cannot know: `unseen`, and those
/// that its replicas lack of partitions without a leader that answers.
fn allow_for_unknown(model: &Model, disks: &[Mutex<Disk>], target: u32, unseen: u64) {
    let disk = |id: u32| disks.get(id.wrapping_sub(1) as usize);
    let Some(own) = disk(target).filter(|it| it.lock().space.is_some()) else { return };
    let answers = |id| {
        disk(id)
            .and_then(|it| it.lock().process.reachable)
            .is_some_and(|since| nanos() > since + ANSWER_NANOS)
    };
    let lagging = model
        .partitions
        .iter()
        .filter(|it| it.origin().contains(&target) && !it.isr.contains(&target));
    let unknown = lagging.filter(|it| !it.leader.is_some_and(answers)).map(|it| {
        let full = size(disks, (it.topic, it.id));
        full - own.lock().bytes((it.topic, it.id))
    });
    let unknown = unknown.filter(|bytes| UNKNOWN_SIZE.excuses(*bytes >= UNIT)).sum::<u64>();
    if let Some(space) = &mut own.lock().space {
        space.capacity += unseen + unknown;
    }
}

/// A node may stop a manual move for lack of room only if a disk can fill up.
pub(super) fn check_room(content: &Proposed, disks: &[Mutex<Disk>]) -> Result<(), String> {
    let is_small = |disk: &Mutex<Disk>| disk.lock().space.is_some();
    let has_room = match job_change_in(content) {
        Some(JobChange::CancelMove { broker, .. }) => {
            !disks.get(broker.get().wrapping_sub(1) as usize).is_some_and(is_small)
        }
        Some(JobChange::RefuseMove { reason, .. }) => {
            reason.contains("lacks room") && !disks.iter().any(is_small)
        }
        _ => false,
    };
    if has_room {
        Err("disks: a move is stopped, but its broker has room".to_owned())
    } else {
        Ok(())
    }
}

/// Judges the leader's own decisions by the brokers' fate.
#[derive(Debug, Default)]
pub(super) struct HealingJudge {
    /// The cluster time since which each broker is not active.
    down: BTreeMap<u32, u64>,
    /// The last cluster time at which it had been down for the set time.
    due: BTreeMap<u32, u64>,
    /// Whether the next state is that of a backup or an import.
    pub(super) is_restored: bool,
}

impl HealingJudge {
    /// `model` has applied the accepted command `content`.
    pub(super) fn applied(
        &mut self,
        model: &Model,
        content: &Proposed,
        disks: &[Mutex<Disk>],
    ) -> Result<(), String> {
        if std::mem::take(&mut self.is_restored) {
            make_room(model, disks);
        }
        for id in 1..=BROKERS.cast_unsigned() {
            let since = self.down.remove(&id).unwrap_or(model.now);
            if model.now >= since + u64::from(model.jobs.healing.after_ms) * 1_000 {
                self.due.insert(id, model.now);
            }
            self.down.extend((!model.is_active(id)).then_some((id, since)));
        }
        match job_change_in(content) {
            Some(JobChange::Heal(HealChange::Start { scope, brokers, .. })) => {
                yakt::sometimes!("healing replaces a broker", *scope == JobScope::DownBroker);
                yakt::sometimes!(
                    "healing replaces a directory",
                    *scope == JobScope::FailedDirectory
                );
                yakt::sometimes!("healing relieves a disk", *scope == JobScope::FullDisk);
                yakt::sometimes!("healing spreads over the racks", *scope == JobScope::Racks);
                let is_due =
                    |id: u32| self.due.get(&id).is_some_and(|at| model.now <= at + DECISION_MICROS);
                if *scope == JobScope::DownBroker && !brokers.iter().all(|id| is_due(id.get())) {
                    return Err(format!("healing: {brokers:?} were not down for the set time"));
                }
            }
            Some(JobChange::Advance { id, moves, outlook }) => {
                for planned in moves {
                    for broker in planned.to.iter().filter(|id| !planned.from.contains(id)) {
                        let is_blind = outlook.bytes.is_none();
                        if is_blind && model.jobs.all[id].is_automatic() {
                            return Err(format!(
                                "healing: it copies to the unknown disk of {broker}"
                            ));
                        }
                        let size = size(disks, (planned.topic, planned.partition_id.get()));
                        let unseen = if BLIND_JOB.excuses(is_blind) { 2 * size } else { 0 };
                        allow_for_unknown(model, disks, broker.get(), unseen);
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use yakt::metadata::Uuid;

    use super::super::disk::Replica;
    use super::super::release::Release;
    use super::*;

    #[test]
    fn a_copy_that_overflows_its_disk_is_caught() {
        let (mut disk, key) =
            (Disk::new(1, Release::NEWEST, super::super::estate::Estate::PLAIN), (Uuid::max(), 0));
        disk.space = Some(Space::new(10));
        disk.replicas.insert(key, Replica::empty(Uuid::nil()));
        assert_eq!(disk.copy_old(key, 20, &mut 10), Ok(false));
        assert!(disk.copy_old(key, 20, &mut 1).is_err());
    }

    #[test]
    fn a_job_for_a_broker_that_was_only_briefly_down_is_caught() {
        let (mut judge, mut model) = (HealingJudge::default(), Model::default());
        let (scope, brokers) = (JobScope::DownBroker, [1.try_into().unwrap()].into());
        let start = JobChange::Heal(HealChange::Start { scope, brokers, reason: String::new() });
        let start = Proposed::Kafka(yakt::internal::metadata::KafkaChange::Job(start));
        assert!(judge.applied(&model, &start, &[]).is_err());
        model.now += u64::from(model.jobs.healing.after_ms) * 1_000;
        assert_eq!(judge.applied(&model, &start, &[]), Ok(()));
    }
}
