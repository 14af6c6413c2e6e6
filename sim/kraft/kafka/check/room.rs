//! No move may fill a [disk](crate::kafka::space), and none is stopped while its broker has room. A
//! disk grows by the bytes of which the nodes cannot know.

use parking_lot::Mutex;
use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::JobChange;
use yakt_sim_model::{Model, job_change_in};

use crate::exemptions::{BLIND_JOB, UNKNOWN_SIZE};
use crate::kafka::disk::Disk;
use crate::kafka::space::{GROWN_PERCENT, UNIT, committed, size};

/// A restore gives replicas back to brokers that have deleted them. No job could prevent that.
pub(super) fn make_room(model: &Model, disks: &[Mutex<Disk>]) {
    for (id, disk) in (1..).zip(disks) {
        let own = model.partitions.iter().filter(|it| it.replicas.contains(&id));
        let all = committed(disks, disk, own.map(|it| (it.topic, it.id)));
        for (volume, it) in disk.lock().space.iter_mut().flat_map(|it| &mut it.volumes).zip(all) {
            volume.capacity = volume.capacity.max(it.used / GROWN_PERCENT * 100);
        }
    }
}

/// Enlarges the volumes of the targets of a job's new moves by the bytes of which the job cannot know.
pub(super) fn allow_for_moves(
    model: &Model,
    content: &Proposed,
    disks: &[Mutex<Disk>],
) -> Result<(), String> {
    let Some(JobChange::Advance { id, moves, outlook }) = job_change_in(content) else {
        return Ok(());
    };
    for planned in moves {
        for broker in planned.to.iter().filter(|id| !planned.from.contains(id)) {
            let is_blind = outlook.bytes.is_none();
            if is_blind && model.jobs.all[id].is_automatic() {
                return Err(format!("healing: it copies to the unknown disk of {broker}"));
            }
            let size = size(disks, (planned.topic, planned.partition_id.get()));
            allow_for_unknown(model, disks, broker.get(), is_blind.then_some(size));
        }
    }
    Ok(())
}

/// The unknown bytes are an `unchecked` copy, and those that the replicas of `target` lack of
/// partitions without a leader that answers.
fn allow_for_unknown(model: &Model, disks: &[Mutex<Disk>], target: u32, unchecked: Option<u64>) {
    let disk = |id: u32| disks.get(id.wrapping_sub(1) as usize);
    let Some(own) = disk(target).filter(|it| it.lock().space.is_some()) else { return };
    let answers = |id| disk(id).is_some_and(|it| it.lock().has_answered());
    let lagging = model
        .partitions
        .iter()
        .filter(|it| it.origin().contains(&target) && !it.isr.contains(&target));
    let unknown = lagging.filter(|it| !it.leader.is_some_and(answers)).map(|it| {
        let full = size(disks, (it.topic, it.id));
        full - own.lock().bytes((it.topic, it.id))
    });
    let unknown = unknown.filter(|bytes| UNKNOWN_SIZE.excuses(*bytes >= UNIT)).sum::<u64>();
    let unseen = unchecked.filter(|_| BLIND_JOB.excuses(!answers(target))).map_or(0, |it| 2 * it);
    for volume in own.lock().space.iter_mut().flat_map(|it| &mut it.volumes) {
        volume.capacity += unseen + unknown;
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
