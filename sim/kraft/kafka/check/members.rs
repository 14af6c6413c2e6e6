//! The last full ISR of each partition with messages, by the minimums that its leaders really use.
//!
//! The nodes know less, so they may wait for more brokers. They must never wait for fewer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;
use yakt_base::machine::Timestamp;
use yakt_sim_engine::check::nanos;

use crate::fleet::wire::Key;
use crate::kafka::configs::Settings;
use crate::kafka::disk::Disk;
use crate::kafka::image::{DATA, Image, key};

#[derive(Debug, Default)]
struct FullIsr {
    members: BTreeSet<i32>,
    /// The ISR at the last look.
    isr: Vec<i32>,
    /// The times at which members were fenced, since the partition was last offline.
    fenced: BTreeMap<i32, Timestamp>,
    /// The virtual time at which it has lost its leader.
    offline: Option<u64>,
}

#[derive(Debug, Default)]
pub(in crate::kafka) struct FullIsrs(BTreeMap<Key, FullIsr>);

impl FullIsrs {
    pub(super) fn is_member(&self, key: Key, id: i32) -> bool {
        self.0.get(&key).is_some_and(|it| it.members.contains(&id))
    }

    pub(super) fn time_offline(&self, key: Key) -> Duration {
        let since = self.0.get(&key).and_then(|it| it.offline);
        Duration::from_nanos(since.map_or(0, |since| nanos() - since))
    }

    /// Follows a command with the stamp `now`. A follower that is fenced at most `session` before its
    /// leader has failed together with it.
    pub(super) fn follow(
        &mut self,
        image: &Image,
        disks: &[Mutex<Disk>],
        now: Timestamp,
        session: Duration,
    ) {
        self.0.retain(|key, _| image.partitions.contains_key(&(key.0, key.1.cast_signed())));
        for record in image.partitions.values() {
            let Some(name) = image.topics.get(&record.topic).filter(|it| it.starts_with(DATA))
            else {
                continue;
            };
            let it = self.0.entry(key(record)).or_default();
            let disk = usize::try_from(record.leader - 1).ok().and_then(|at| disks.get(at));
            let file = || disk.map_or(1, |it| it.lock().estate.file.min_isr as usize);
            let minimum =
                Settings::of(&image.configs, record.leader, name).isr_min.unwrap_or_else(file);
            let left = it.isr.iter().filter(|id| !record.isr.contains(id));
            let is_fenced = |id: &&i32| image.brokers.get(id).is_some_and(|it| it.is_fenced);
            it.fenced.extend(left.filter(is_fenced).map(|id| (*id, now)));
            if record.leader < 0 {
                let recent =
                    std::mem::take(&mut it.fenced).into_iter().filter(|it| now < it.1 + session);
                it.members.extend(recent.map(|it| it.0));
            } else if record.isr.len() >= minimum.min(record.replicas.len()) {
                it.members.clear();
            }
            it.members.extend(&record.isr);
            let stays = |id: &i32| record.replicas.contains(id) && image.brokers.contains_key(id);
            it.members.retain(stays);
            it.fenced.retain(|id, _| stays(id));
            it.isr.clone_from(&record.isr);
            it.offline = (record.leader < 0).then(|| it.offline.unwrap_or_else(nanos));
        }
    }
}
