//! The partitions of one topic in a layout, and their numbers on each broker.

use yakt_metadata::BrokerId;

use super::Load;

#[derive(Clone, Default)]
pub(super) struct Topic {
    /// Those that may move.
    pub(super) places: Vec<usize>,
    /// The replicas and the first replicas of each broker, ordered by broker. A cluster may have a
    /// million topics, and a map would take several times the memory.
    counts: Vec<(BrokerId, [u32; 2])>,
}

impl Topic {
    pub(super) fn count(&self, load: Load, id: BrokerId) -> usize {
        let found = self.counts.binary_search_by_key(&id, |it| it.0);
        found.map_or(0, |at| self.counts[at].1[load as usize] as usize)
    }

    /// The largest count of any broker.
    pub(super) fn most(&self, load: Load) -> u32 {
        self.counts.iter().map(|it| it.1[load as usize]).max().unwrap_or(0)
    }

    pub(super) fn change(&mut self, load: Load, id: BrokerId, step: i8) {
        let at = self.counts.binary_search_by_key(&id, |it| it.0).unwrap_or_else(|at| {
            self.counts.insert(at, (id, [0; 2]));
            at
        });
        let count = &mut self.counts[at].1[load as usize];
        *count = count.saturating_add_signed(step.into());
    }
}
