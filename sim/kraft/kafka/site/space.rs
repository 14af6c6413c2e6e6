//! The use and the growth of the brokers' disks.

use super::super::capacity::Usage;
use super::super::disk::below;
use super::super::image::key;
use super::super::space::{GROWN_PERCENT, UNIT, committed, size};
use super::Site;
use crate::fleet::wire::Key;

impl Site {
    /// Each partition with its replicas, by the newest metadata.
    pub(in super::super) fn assignments(&self) -> Vec<(Key, Vec<i32>)> {
        let all = self.look(|image| {
            Some(image.partitions.values().map(|it| (key(it), it.replicas.clone())).collect())
        });
        all.unwrap_or_default()
    }

    /// The use of each volume of a broker, once its replicas are complete.
    pub(in super::super) fn committed(&self, id: i32) -> Vec<Usage> {
        let own = self.assignments().into_iter().filter(|it| it.1.contains(&id));
        committed(self.disks(), self.disk(id), own.map(|it| it.0))
    }

    /// Lets the files of other programs on one broker grow, and one partition.
    pub(in super::super) fn grow(&self, growing: i32) {
        let bytes = UNIT / 4;
        let fits = |it: &Usage| it.room(GROWN_PERCENT) >= bytes.cast_signed();
        let has_room = |id: &i32| self.committed(*id).iter().all(fits);
        if has_room(&growing)
            && let Some(space) = &mut self.disk(growing).lock().space
        {
            space.volumes[0].foreign += bytes;
        }
        let mut all = self.assignments();
        all.retain(|it| size(self.disks(), it.0) >= UNIT);
        let Some((key, replicas)) = all.get(below(all.len().max(1))) else { return };
        if replicas.iter().all(has_room) {
            for id in replicas {
                self.disk(*id).lock().replicas.entry(*key).and_modify(|it| it.old += bytes);
            }
        }
    }
}
