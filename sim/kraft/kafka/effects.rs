//! The effects of new metadata, of retention and of faults on the messages of a broker. The ledger
//! sees each of them.

use std::time::Duration;

use yakt_metadata::Uuid;
use yakt_sim_engine::check::nanos;

use super::capacity::is_recent;
use super::check::ledger::{Ledger, Loss};
use super::configs::Settings;
use super::disk::{Disk, Replica, UNASSIGNED, below, released, stated_directory};
use super::image::key;
use crate::exemptions::VOLUME_CHOICE;

impl Disk {
    /// Creates, leads and deletes replicas as the metadata says.
    pub(super) fn publish(&mut self, is_snapshot: bool, ledger: &mut Ledger) -> Result<(), String> {
        self.process.is_serving |= self.is_registered();
        let Self { id, image, configs, directories, replicas, process, space, estate, .. } = self;
        if !process.is_serving {
            return Ok(());
        }
        configs.accept(&image.configs);
        replicas.retain(|key, replica| {
            let record = image.partitions.get(&(key.0, key.1.cast_signed()));
            let is_own = record.is_some_and(|it| it.replicas.contains(id));
            // A snapshot does not say which replicas a partition had before.
            let is_unaware = process.missed.remove(key)
                || (is_snapshot && process.roles.leading.contains_key(key));
            if is_unaware && !is_own && record.is_some() {
                return process.missed.insert(*key);
            }
            if !is_own {
                process.roles.resign(*key);
                if let Some(space) = space {
                    let place = space.place_of(&replica.directory, directories);
                    space.volumes[place].discard(replica.old);
                }
            }
            is_own
        });
        let working: Vec<_> =
            directories.iter().filter(|it| Some(**it) != process.failed).collect();
        for record in image.partitions.values() {
            let (key, Some(stated)) = (key(record), stated_directory(record, *id)) else {
                continue;
            };
            let is_working = working.contains(&&stated);
            // Unless a directory has failed, a broker creates a missing replica again, empty.
            if is_working || stated == UNASSIGNED || process.failed.is_none() {
                replicas.entry(key).or_insert_with(|| {
                    let directory =
                        if is_working { stated } else { *working[below(working.len())] };
                    // With several volumes, this choice matters. The nodes expect it only for a new
                    // replica, and only among the directories that were open.
                    let is_unforeseen = space.as_ref().is_some_and(|it| {
                        it.volumes.len() > 1
                            && !is_working
                            && (!record.adding.contains(id) || is_recent(it.told_closed))
                            && VOLUME_CHOICE.excuses(true)
                    });
                    Replica { is_unforeseen, ..Replica::empty(directory) }
                });
            }
            let led = replicas
                .get_mut(&key)
                .filter(|it| record.leader == *id && working.contains(&&it.directory));
            let Some(Replica { log, led, .. }) = led else {
                process.roles.resign(key);
                continue;
            };
            let settings = Settings::of(&configs.accepted, *id, &image.topics[&key.0]);
            let isr_min =
                settings.isr_min.unwrap_or(estate.file.min_isr as usize).min(record.replicas.len());
            if process.roles.lead(id.cast_unsigned(), released(record), isr_min, log) {
                *led = Some((record.leader_epoch.cast_unsigned(), log.end()));
                ledger.leads(key, *id, record.leader_epoch.cast_unsigned(), log)?;
            }
        }
        Ok(())
    }

    /// Deletes the messages whose retention has passed, by the configs that the process has.
    pub(super) fn delete_expired(&mut self, ledger: &mut Ledger) -> Result<(), String> {
        for (key, replica) in self.replicas.iter_mut().filter(|(_, it)| it.log.end() > 0) {
            let Some(topic) = self.image.topics.get(&key.0).filter(|_| self.process.is_serving)
            else {
                continue;
            };
            let oldest_kept = |values| {
                let retention = Settings::of(values, self.id, topic).retention;
                u64::try_from(Duration::from_nanos(nanos()).saturating_sub(retention).as_nanos())
                    .unwrap_or_default()
            };
            if let Some(newest) = replica.log.erase_below(oldest_kept(&self.configs.accepted)) {
                ledger.deleted(*key, newest, oldest_kept(&self.image.configs))?;
            }
        }
        Ok(())
    }

    pub(super) fn lose_unsynced(&mut self, ledger: &mut Ledger) {
        for (key, it) in self.replicas.iter_mut().filter(|(_, it)| it.synced < it.log.end()) {
            it.log.cut(it.synced + below(it.log.end() - it.synced));
            ledger.damaged(*key, self.id, Loss::Unsynced, &self.directories);
        }
    }

    /// Replaces the last `count` directories by empty ones.
    pub(super) fn lose_directories(&mut self, count: usize, ledger: &mut Ledger) {
        for directory in self.directories.iter_mut().rev().take(count) {
            *directory = Uuid::from_u128(directory.as_u128() + 2);
        }
        for (key, _) in
            self.replicas.extract_if(.., |_, it| !self.directories.contains(&it.directory))
        {
            ledger.damaged(key, self.id, Loss::Directory, &self.directories);
        }
        self.clean_epoch = None;
    }
}
