//! A broker acts on the committed records in its copy of the metadata's log.

use yakt_sim_engine::record::hosts::node_of;

use super::super::disk::{Disk, Process};
use super::super::kraft::{Replica, is_node};
use super::Site;
use crate::exemptions;

impl Site {
    /// Applies the new records of `replica`, if it is a broker's.
    pub(super) fn catch_up(&self, replica: &Replica) -> Result<(), String> {
        let Some((disk, committed)) = self.broker(replica.id).zip(replica.high_watermark) else {
            return Ok(());
        };
        let (disk, log) = (&mut *disk.lock(), &replica.log);
        let (before, start) = (disk.applied, log.snapshot.position);
        if start.end > before {
            (disk.image, disk.applied) = (log.base.clone(), start.end);
            disk.configs.load_snapshot();
            self.saw(start.end - 1, start.epoch)?;
        }
        let new = log.batches_from(before).iter().take_while(|it| it.position.end <= committed);
        for batch in new.flat_map(|it| &it.batch) {
            for (offset, record) in (batch.offset..).zip(&batch.records).filter(|it| it.0 >= before)
            {
                self.saw(offset, batch.epoch)?;
                // Kafka does not reset the configs of a removed topic.
                if !self.has_controllers() {
                    disk.configs.replay(record, &disk.image);
                }
                disk.image.replay(record.clone())?;
                disk.applied = offset + 1;
            }
        }
        if disk.applied > before {
            self.judged(|judge| judge.replayed(disk.applied, &disk.image));
            self.with_judges(|it| it.ledger.published = it.ledger.published.max(disk.applied));
            if start.end > before
                && !exemptions::KAFKAS_SNAPSHOT.excuses(!replica.leader.is_some_and(is_node))
            {
                self.publish_snapshot(disk);
            } else {
                self.audit(|ledger| disk.publish(false, ledger));
            }
        }
        self.follow_early(disk);
        Ok(())
    }

    /// Checks the epoch of an offset.
    fn saw(&self, offset: i64, epoch: i32) -> Result<(), String> {
        self.with_judges(|it| it.epochs.saw(offset, epoch))
    }

    /// The node at `addr` has offered a snapshot. A running broker must get records from a node that
    /// has applied them itself, and has had room for them.
    pub(in super::super) fn check_offer(&self, disk: &Disk, addr: &str) {
        let has_records = disk.process.installs == Some(self.cluster.watch().installs())
            && node_of(addr).is_some_and(|id| self.cluster.has_faultless_disk(id))
            && !exemptions::EARLY_SNAPSHOT
                .excuses(self.judged(|judge| judge.model().has_inherited()))
            && !yakt_base::probe::buggify!("always: the archive of records is tiny");
        if has_records && disk.process.is_serving {
            self.report(format!(
                "messages: the running broker {} gets a snapshot, in which it would miss a move",
                disk.id
            ));
        }
    }

    /// The broker has replaced its records by the snapshot of a node. In a log that
    /// others have begun, the cluster asks for a restart only if a move may have ended since.
    fn publish_snapshot(&self, disk: &mut Disk) {
        let (is_named, has_inherited) = self.judged(|judge| {
            let mut named =
                judge.latest().into_iter().flat_map(|(_, state)| state.brokers_to_restart());
            (named.any(|it| it.get().cast_signed() == disk.id), judge.model().has_inherited())
        });
        let known = self.look(|image| Some(image.brokers.get(&disk.id)?.broker_epoch));
        let is_running = disk.process.is_serving && known == disk.process.broker_epoch;
        disk.process.needs_restart |= is_named;
        self.audit(|ledger| disk.publish(true, ledger));
        let Process { missed, missed_before_loss, .. } = &disk.process;
        let is_harmed = !has_inherited || !missed.is_empty();
        if is_running
            && is_harmed
            && !is_named
            && !exemptions::LOST_DEMAND
                .excuses(has_inherited && missed.is_subset(missed_before_loss))
        {
            self.report(format!("messages: the running broker {} gets a snapshot, but the cluster does not ask for its restart", disk.id));
        }
    }

    /// Removes the folder `__cluster_metadata-0` of broker `id`.
    pub(in super::super) fn lose_metadata(&self, id: i32) {
        self.step(id, |it| *it = Replica::new(id, it.setup.clone()));
        let disk = &mut *self.disk(id).lock();
        (disk.image, disk.applied, disk.configs, disk.is_outdated) = Default::default();
    }
}
