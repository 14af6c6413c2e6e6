//! The manual's procedure for brokers after a restore.

use std::cmp::Reverse;
use std::time::Duration;

use yakt_cluster::env::rt;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::world::env::SimEnv;

use super::super::check::epochs::Epochs;
use super::super::configs::RETENTION;
use super::super::image::DATA;
use super::super::process;
use super::super::site::BROKERS;
use super::{BrokerDriver, RETURN_LIMIT};
use crate::check::MetadataJudge;

/// The time in which the running brokers call the restored nodes, which must refuse them.
const OVERLAP: Duration = Duration::from_secs(1);

/// In every second run, the first broker is alone until no election waits for a starting replica.
const HEAD_START: Duration = Duration::from_secs(6);

impl BrokerDriver {
    pub(in super::super) fn lose_nodes(&self) {
        assert!(
            !self.site.has_controllers(),
            "no judge follows a restore beside Kafka's controllers"
        );
        self.reserve(true);
        *self.lost_configs.lock() =
            self.site.look(|image| Some(image.configs.clone())).unwrap_or_default();
        for id in 1..=BROKERS {
            // A broker that is still starting gives up without its controllers.
            if !self.site.disk(id).lock().process.is_serving {
                self.site.kill(id);
            }
            let disk = &mut *self.site.disk(id).lock();
            disk.is_outdated |= self.imported.lock().is_none();
            if disk.process.needs_restart {
                disk.process.missed_before_loss.clone_from(&disk.process.missed);
            }
        }
        self.mend_all();
    }

    /// The nodes are about to start from a backup, or from an import, that ends at `index`.
    pub(in super::super) fn restored(&self, index: u64) {
        let imported = self.imported.lock().clone();
        self.site
            .cluster
            .watch()
            .with_judge(|it: &mut MetadataJudge| it.start_over(index, imported.is_some()));
        self.site.with_judges(|it| {
            it.answers.restored(if imported.is_some() { 0 } else { index });
            it.ledger.restored();
            std::mem::take(&mut it.full_isrs);
            it.is_restored = true;
            it.epochs = Epochs::default();
        });
        if let Some(import) = imported {
            self.expect_import(import);
        }
    }

    /// Kills all brokers, takes their metadata away, and corrects the retentions. Then starts one
    /// broker after the other, those that are behind first.
    pub(in super::super) async fn follow_manual(&self) -> Result<(), Violation> {
        let site = &self.site;
        // After an import, the brokers keep running.
        if self.imported.lock().take().is_some() {
            self.reserve(false);
            return Ok(());
        }
        rt::sleep::<SimEnv>(OVERLAP).await;
        let mut order: Vec<_> = (1..=BROKERS).collect();
        for id in &order {
            site.kill(*id);
            site.lose_metadata(*id);
        }
        site.with_judges(|judges| {
            judges.ledger.await_heirs(|key, id, directory| {
                // A broker that a tool has registered has no disk.
                let disk = site.broker(id)?.lock();
                disk.replicas
                    .get(&key)
                    .filter(|it| it.directory == directory)
                    .map(|it| it.log.clone())
            });
        });
        let lost = std::mem::take(&mut *self.lost_configs.lock());
        for ((_, topic, name), value) in lost {
            if topic.starts_with(DATA) && name == RETENTION {
                self.configure(Some(topic), name, value).await;
            }
        }
        order.sort_by_cached_key(|id| Reverse(self.partitions_behind(*id)));
        for id in &order {
            self.start_and_wait(*id, 0).await?;
            if *id == order[0] && madsim::runtime::Handle::current().seed() % 2 == 1 {
                rt::sleep::<SimEnv>(HEAD_START).await;
            }
        }
        let end = site.end();
        for id in order {
            self.start_and_wait(id, end).await?;
        }
        site.with_judges(|judges| judges.ledger.dismiss_heirs());
        self.reserve(false);
        Ok(())
    }

    /// Keeps broker `id` running until it is active, and has read the records before `end`.
    async fn start_and_wait(&self, id: i32, end: i64) -> Result<(), Violation> {
        let is_back = || {
            process::start(&self.site, id);
            self.site.is_active(id, end)
        };
        self.site.cluster.wait_for(RETURN_LIMIT, is_back).await
    }

    /// The number of partitions of which another broker has a newer log than broker `id`.
    fn partitions_behind(&self, id: i32) -> usize {
        let end = |id, key| {
            self.site
                .disk(id)
                .lock()
                .replicas
                .get(&key)
                .map(|it| (it.log.last_epoch(), it.log.end()))
        };
        let keys: Vec<_> = self.site.disk(id).lock().replicas.keys().copied().collect();
        keys.into_iter()
            .filter(|key| (1..=BROKERS).any(|other| end(other, *key) > end(id, *key)))
            .count()
    }
}
