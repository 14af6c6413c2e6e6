//! Chooses the replicas that leave a nearly full volume.

use yakt_metadata::BrokerId;

use super::disks::{RELIEVED_PERCENT, ROOMY_PERCENT, Volume};
use super::layout::Layout;

/// One volume of a broker that is to be relieved.
pub(super) struct Relief<'a> {
    pub(super) broker: BrokerId,
    pub(super) volume: &'a Volume,
    /// The bytes of its replicas once the running moves have ended.
    pub(super) bytes: u64,
    /// The partitions of the layout that it holds.
    pub(super) places: Vec<usize>,
}

impl Relief<'_> {
    /// Moves few replicas, and few bytes. Returns a partition that stays, if the volume is still too
    /// full. A move keeps the partition's racks.
    pub(super) fn carry_out(mut self, layout: &mut Layout) -> Option<usize> {
        let mut used = self.bytes.saturating_add(self.volume.foreign());
        let [aim, limit] = [RELIEVED_PERCENT, ROOMY_PERCENT].map(|it| self.volume.part(it));
        if used <= limit {
            return None;
        }
        self.places.sort_by_key(|place| layout.size(*place));
        // First the largest that take no more than is needed, and then the smallest of the others.
        let (mut passed, mut stuck) = (Vec::new(), None);
        let mut shed = |place: usize, layout: &mut Layout, used: &mut u64| {
            if layout.shed(place, self.broker) {
                *used = used.saturating_sub(layout.size(place));
            } else {
                stuck.get_or_insert(place);
            }
        };
        let mut rest = self.places.iter().map(|it| layout.size(*it)).fold(0, u64::saturating_add);
        for &place in self.places.iter().rev() {
            // Small partitions are worth their moves only if they free a percent together.
            if rest < self.volume.part(1) {
                break;
            }
            rest = rest.saturating_sub(layout.size(place));
            if layout.size(place) <= used.saturating_sub(aim) {
                shed(place, layout, &mut used);
            } else {
                passed.push(place);
            }
        }
        while let Some(place) = passed.pop().filter(|_| used > limit) {
            shed(place, layout, &mut used);
        }
        stuck.filter(|_| used > limit)
    }
}
