//! Backups, and the restore of a cluster that has lost all its disks.
//!
//! A restore loses acknowledged writes. So it takes place only for a service with
//! [`Dependents`](crate::cluster::restore::Dependents), whose judge can follow that.

use std::path::Path;
use std::time::Duration;

use yakt_cluster::env::rt;
use yakt_cluster::raft::EntryId;
use yakt_cluster::recovery::Backup;
use yakt_cluster::remote::Remote;

use super::{MEND_LIMIT, Stage};
use crate::cluster::restore::{Dependents, FOUNDER};
use crate::record::Violation;
use crate::record::hosts::{host, http};
use crate::world::env::SimEnv;

/// Longest time for a backup.
const BACKUP_LIMIT: Duration = Duration::from_secs(3);

/// The time without nodes. Every request of a broker ends within it, and every attempt to connect.
const OUTAGE: Duration = Duration::from_secs(3);

impl Stage {
    /// Downloads a backup. The previous one remains if the cluster does not answer.
    pub(in crate::faults) async fn back_up(&self) {
        let nodes = (1..=self.cluster.size()).map(http);
        let download = move |env| async move {
            let client = Remote::<(), _>::in_env(env, nodes);
            rt::timeout::<SimEnv, _>(BACKUP_LIMIT, client.backup(|_, _| {})).await?.ok()
        };
        let downloaded = self.world().start(&format!("backups{}", self.next_client()), download);
        match downloaded.await.ok().flatten().map(Backup::read) {
            Some(Ok(backup)) => *self.backup.lock() = Some(backup),
            Some(Err(error)) => {
                self.cluster.watch().report(Violation::safety(format!("backups: {error}")));
            }
            None => {}
        }
    }

    /// Waits until the earlier faults `have_ended`. Then destroys all nodes, and restores the last
    /// backup. With `import`, it restores the copies of all dependents except these.
    pub(in crate::faults) async fn restore_backup(
        &self,
        import: Option<&[i32]>,
        have_ended: impl Fn() -> bool,
    ) {
        let cluster = &self.cluster;
        self.mend();
        let is_calm = || have_ended() && self.operator.is_idle() && !cluster.holds_any();
        let calm = cluster.wait_for(MEND_LIMIT, || is_calm().then_some(()).ok_or_else(String::new));
        // The end of the run reports a fault that does not end.
        if calm.await.is_err() || cluster.watch().has_forked() {
            return;
        }
        if let Some(dependents) = cluster.dependents()
            && let Err(violation) = self.follow_manual(import, dependents.as_ref()).await
        {
            cluster.watch().report(violation);
        }
    }

    async fn follow_manual(
        &self,
        import: Option<&[i32]>,
        dependents: &dyn Dependents,
    ) -> Result<(), Violation> {
        let (cluster, saved) = (&self.cluster, self.backup.lock().take());
        let copy = |otherwise| import.map_or(Ok(otherwise), |without| dependents.import(without));
        let backup = copy(saved)?;
        yakt_base::probe::sometimes!("a cluster is restored from a backup", backup.is_some());
        if backup.is_none() {
            return Ok(());
        }
        cluster.lose_all();
        dependents.lose_nodes();
        let before_loss = cluster.exchanges().all().len();
        rt::sleep::<SimEnv>(OUTAGE).await;
        // The last answers of the nodes have changed the copies.
        let backup =
            copy(backup)?.ok_or_else(|| Violation::safety("backups: the copies are gone"))?;
        let last = backup.summary().last;
        self.note("operator", Some(FOUNDER), || format!("restores entry {}", last.index));
        let restore =
            move |env| async move { backup.restore(&env, Path::new("/data"), FOUNDER).await };
        let restored = self.world().start(&host(FOUNDER), restore).await;
        if !matches!(restored, Ok(Ok(()))) {
            return Err(Violation::safety(format!("backups: a restore ends with {restored:?}")));
        }
        let entry = EntryId::new_term_index(last.term, last.index);
        cluster.watch().restored(&cluster.exchanges().all(), before_loss, FOUNDER, entry)?;
        dependents.restored(last.index);
        (1..=cluster.size()).for_each(|id| cluster.release(id));
        cluster.settle_under_load(cluster.size()).await?;
        dependents.bring_back().await
    }
}
