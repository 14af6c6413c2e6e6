//! One harm in a cluster that healing has brought to rest. Nobody mends it by hand.
//!
//! Among faults, these orders of events are rare, and growing files hide the limits of a plan. The
//! [judge](super::super::check::healing) sees each decision, so most stories only set the scene.

use std::time::Duration;

use serde_json::json;
use yakt_cluster::env::rt;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::request::Request;
use yakt_sim_engine::world::env::SimEnv;
use yakt_sim_model::Model;

use super::super::capacity::REPORT_NANOS;
use super::super::check::healing::DECISION_NANOS;
use super::super::disk::below;
use super::super::plan::Fault;
use super::super::site::BROKERS;
use super::super::space::{ROOMY_PERCENT, UNIT};
use super::BrokerDriver;
use super::healing::{HEALING_LIMIT, REST, any_broker, is_idle};
use crate::fleet::wire::Key;
use crate::jobs::{self, Brokers, steer};

/// Longest time until healing has begun a job, or has given up a copy that does not fit.
const REACTION_LIMIT: Duration = Duration::from_secs(15);

/// By the manual, a plan leaves a tenth of each volume free.
const PLANNED_PERCENT: u64 = 90;

type Checked = Result<(), Violation>;

/// An event after which the wait for a broker that is down begins again.
enum Interruption {
    Hold,
    Maintenance,
    Election,
}

impl BrokerDriver {
    /// Any 13 consecutive seeds play all stories.
    pub(super) async fn do_harm(&self) -> Checked {
        match madsim::runtime::Handle::current().seed() % 13 {
            0 => self.lose_broker_for_good().await,
            1 => self.fill_disk_during_copy().await,
            2 => self.lose_directory_for_good().await,
            3 => self.interrupt_wait(Interruption::Hold).await,
            4 => self.interrupt_wait(Interruption::Maintenance).await,
            5 => self.interrupt_wait(Interruption::Election).await,
            6 | 7 => self.restart_after_cancel().await,
            8 => self.move_among_tight_volumes(true).await,
            9 => self.move_among_tight_volumes(false).await,
            10 => self.turn_off_during_copy().await,
            11 => self.lose_target_twice().await,
            _ => self.lose_two_brokers().await,
        }
    }

    /// Other files fill each volume of a broker to `percent`.
    fn fill(&self, id: u32, percent: u64) {
        let all = self.site.committed(id.cast_signed());
        self.change_space(id.cast_signed(), |space| {
            for (volume, it) in space.volumes.iter_mut().zip(all) {
                volume.foreign += it.room(percent).max(0).unsigned_abs();
            }
        });
    }

    fn stall(&self, is_stalled: bool) {
        (1..=BROKERS).for_each(|id| self.change_space(id, |it| it.is_stalled = is_stalled));
    }

    /// A broker is down, and the wait for it must begin again.
    async fn interrupt_wait(&self, by: Interruption) -> Checked {
        let (cluster, down) = (&self.site.cluster, any_broker().cast_signed());
        let (other, due) = (down % BROKERS + 1, Duration::from_nanos(DECISION_NANOS));
        self.enlarge_disks();
        self.insist(json!({ "afterMs": 8_000 }), |it| it.jobs.healing.after_ms == 8_000).await?;
        self.begin(down, Fault::Kill);
        match by {
            Interruption::Hold => {
                self.begin(other, Fault::Kill);
                rt::sleep::<SimEnv>(due).await;
                self.mend(other, Some(Fault::Kill));
            }
            Interruption::Maintenance => {
                let is_unmarked = |it: &Model| it.jobs.healing.maintenance.is_empty();
                self.insist(json!({ "beginMaintenance": [down] }), |it| !is_unmarked(it)).await?;
                rt::sleep::<SimEnv>(due).await;
                self.insist(json!({ "endMaintenance": [down] }), is_unmarked).await?;
            }
            Interruption::Election => {
                let is_fenced = || {
                    let stays = || format!("sessions: the dead broker {down} stays active");
                    self.model().is_active(down.cast_unsigned()).then(stays).map_or(Ok(()), Err)
                };
                cluster.wait_for(HEALING_LIMIT, is_fenced).await?;
                // Most of the wait is over, so only a new one explains a late job.
                rt::sleep::<SimEnv>(Duration::from_secs(5)).await;
                let leader = cluster.wait_for_leader().await?;
                cluster.kill(leader);
                cluster.start(leader);
            }
        }
        rt::sleep::<SimEnv>(REST).await;
        self.mend(down, Some(Fault::Kill));
        jobs::wind_up(self).await
    }

    /// Healing may act while two brokers are down. Each of them has its own wait.
    async fn lose_two_brokers(&self) -> Checked {
        let (first, settings) =
            (any_broker().cast_signed(), json!({ "afterMs": 8_000, "maxDown": 2 }));
        let both = [first, first % BROKERS + 1];
        self.enlarge_disks();
        self.insist(settings, |it| it.jobs.healing.after_ms == 8_000).await?;
        for id in both {
            self.begin(id, Fault::Kill);
            rt::sleep::<SimEnv>(Duration::from_secs(5)).await;
        }
        rt::sleep::<SimEnv>(REST).await;
        for id in both {
            self.mend(id, Some(Fault::Kill));
        }
        jobs::wind_up(self).await
    }

    /// The new replicas of all running moves of large partitions.
    fn copies(&self) -> Vec<(Key, u32)> {
        let moves = self.model().jobs.all.into_values().flat_map(|job| job.moves);
        let heavy = moves.filter(|(key, it)| {
            self.site.disk(it.origin[0].cast_signed()).lock().bytes(*key) >= UNIT
        });
        heavy.flat_map(|(key, it)| it.added().map(|id| (key, id)).collect::<Vec<_>>()).collect()
    }

    /// Waits for a copy that makes no progress. Its partition may have no other broker to go to.
    async fn stalled_copy(&self) -> Option<(Key, u32)> {
        let copy = || self.copies().pop().ok_or(String::new());
        self.site.cluster.wait_for(REACTION_LIMIT, copy).await.ok()
    }

    async fn turn_off_during_copy(&self) -> Checked {
        self.enlarge_disks();
        self.stall(true);
        self.fill(any_broker(), 88);
        self.stalled_copy().await;
        self.insist(json!({ "enabled": false }), |it| !it.jobs.healing.is_on).await?;
        self.stall(false);
        jobs::wind_up(self).await
    }

    /// The target of a copy is down twice, each time for less than the job's patience.
    async fn lose_target_twice(&self) -> Checked {
        const PATIENCE: Duration = Duration::from_secs(10);
        self.insist(json!({ "enabled": false }), |it| !it.jobs.healing.is_on).await?;
        self.enlarge_disks();
        self.stall(true);
        let drain = json!({ "kind": "drain", "brokers": [any_broker()], "replanAfterMs": PATIENCE.as_millis() });
        jobs::ask(self, Request::post("/start_job", drain)).await;
        if let Some((key, target)) = self.stalled_copy().await {
            for _ in 0..2 {
                self.begin(target.cast_signed(), Fault::Kill);
                rt::sleep::<SimEnv>(PATIENCE / 2).await;
                if !self.copies().contains(&(key, target)) {
                    let what = format!(
                        "jobs: the copy of {key:?} to broker {target} is given up too early"
                    );
                    return Err(Violation::safety(what));
                }
                self.mend(target.cast_signed(), Some(Fault::Kill));
                rt::sleep::<SimEnv>(PATIENCE).await;
            }
        }
        self.stall(false);
        jobs::wind_up(self).await
    }

    /// The operator cancels a job, and the broker dies while its harm lasts.
    async fn restart_after_cancel(&self) -> Checked {
        let (id, is_full) = (any_broker().next_multiple_of(2), below(2) == 0);
        self.enlarge_disks();
        self.stall(true);
        if is_full {
            self.fill(id, 88);
        } else {
            self.begin(id.cast_signed(), Fault::FailDirectory);
        }
        let open =
            || self.model().jobs.all.into_iter().find(|it| it.1.is_open()).ok_or(String::new());
        // The broker may have nothing that could move.
        if let Ok((job, _)) = self.site.cluster.wait_for(REACTION_LIMIT, open).await {
            jobs::ask(self, steer(job, "cancel")).await;
            // No decision from before the harm is under way after this time.
            let age = if is_full { REPORT_NANOS } else { DECISION_NANOS };
            rt::sleep::<SimEnv>(Duration::from_nanos(age)).await;
            self.begin(id.cast_signed(), Fault::Kill);
            rt::sleep::<SimEnv>(REST).await;
        }
        self.stall(false);
        self.mend_all();
        self.site.disk(id.cast_signed()).lock().process.wants_to_stop |= !is_full;
        jobs::wind_up(self).await
    }

    /// Each volume has its own room, and nothing grows. Then one disk is relieved, or one broker is
    /// drained. No volume that gets a copy may end above the manual's limit.
    async fn move_among_tight_volumes(&self, is_drain: bool) -> Checked {
        let source = any_broker().cast_signed();
        let limit = if is_drain { PLANNED_PERCENT } else { ROOMY_PERCENT };
        self.insist(json!({ "enabled": false }), |it| !it.jobs.healing.is_on).await?;
        for id in 1..=BROKERS {
            for place in 0..self.site.committed(id).len() {
                let percent = limit - [1, 1, 4, 8, 40][below(4 + usize::from(is_drain))];
                self.resize(id, place, if id == source { 88 } else { percent }, true);
            }
        }
        rt::sleep::<SimEnv>(REST).await;
        let before: Vec<_> = (1..=BROKERS).map(|id| self.site.committed(id)).collect();
        if is_drain {
            let drain = json!({ "kind": "drain", "brokers": [source] });
            jobs::ask(self, Request::post("/start_job", drain)).await;
        } else {
            self.insist(json!({ "enabled": true }), |it| it.jobs.healing.is_on).await?;
        }
        let overfull = || {
            (1..=BROKERS).zip(&before).find_map(|(id, before)| {
                // A replica without a folder counts for every volume, so only real bytes show a copy.
                let now = self.site.disk(id).lock().usage();
                let mut both = now.into_iter().zip(before);
                let found =
                    both.find(|(now, before)| now.used > before.used && now.room(limit) < 0);
                found.map(|(now, _)| {
                    format!("disks: a job fills broker {id} above {limit}%: {now:?}")
                })
            })
        };
        // The wait ends with an error if no volume gets too full.
        let found = self.site.cluster.wait_for(2 * REST, || overfull().ok_or(String::new())).await;
        if let Ok(what) = found {
            return Err(Violation::safety(what));
        }
        self.enlarge_disks();
        jobs::wind_up(self).await
    }

    async fn lose_broker_for_good(&self) -> Checked {
        let (cluster, dead) = (&self.site.cluster, any_broker());
        self.enlarge_disks();
        self.begin(dead.cast_signed(), Fault::Kill);
        let is_replaced = || {
            let model = self.model();
            let mut own = model.partitions.iter().filter(|it| it.replicas.contains(&dead));
            match own.find(|it| {
                it.moves() || (it.leader.is_some() && it.replicas.len() < BROKERS as usize)
            }) {
                None if !model.is_active(dead) && is_idle(&model) => Ok(()),
                left => Err(format!(
                    "healing: broker {dead} is not replaced\n{left:?}\n{:?}",
                    model.jobs
                )),
            }
        };
        cluster.wait_for(HEALING_LIMIT, is_replaced).await?;
        self.mend(dead.cast_signed(), Some(Fault::Kill));
        jobs::wind_up(self).await
    }

    async fn lose_directory_for_good(&self) -> Checked {
        // The even brokers have a second directory.
        let id = any_broker().next_multiple_of(2);
        self.enlarge_disks();
        self.begin(id.cast_signed(), Fault::FailDirectory);
        let has_failed = |key| {
            let disk = self.site.disk(id.cast_signed()).lock();
            disk.replicas.get(&key).is_some_and(|it| Some(it.directory) == disk.process.failed)
        };
        let is_replaced = || {
            let model = self.model();
            let mut own = model
                .partitions
                .iter()
                .filter(|it| it.replicas.contains(&id) && has_failed((it.topic, it.id)));
            match own.find(|it| {
                it.moves() || (it.leader.is_some() && it.replicas.len() < BROKERS as usize)
            }) {
                None if is_idle(&model) => Ok(()),
                left => Err(format!(
                    "healing: a directory of broker {id} is not replaced\n{left:?}\n{:?}",
                    model.jobs
                )),
            }
        };
        self.site.cluster.wait_for(HEALING_LIMIT, is_replaced).await?;
        self.mend(id.cast_signed(), Some(Fault::FailDirectory));
        jobs::wind_up(self).await
    }

    /// One disk is nearly full. While healing relieves it, the target's own files grow.
    async fn fill_disk_during_copy(&self) -> Checked {
        let (cluster, full) = (&self.site.cluster, any_broker());
        self.enlarge_disks();
        self.stall(true);
        self.fill(full, 88);
        // Without a copy, the check of the warnings judges whether one is possible.
        if let Some((_, target)) = self.stalled_copy().await {
            if cluster.world().draw().is_multiple_of(8) {
                self.await_blocked_job().await?;
            }
            self.fill(target, 100);
            let is_given_up = || {
                let goes_on = || format!("disks: a copy goes on that will fill broker {target}");
                self.copies().iter().any(|it| it.1 == target).then(goes_on).map_or(Ok(()), Err)
            };
            cluster.wait_for(REACTION_LIMIT, is_given_up).await?;
            yakt_base::probe::sometimes!("a copy that no longer fits is given up", true);
        }
        self.stall(false);
        self.await_rest().await?;
        self.check_warnings().await
    }

    async fn await_blocked_job(&self) -> Checked {
        let is_blocked = || {
            let mut all = self.model().jobs.all.into_values().map(|job| job.outlook);
            let names_cause = |reason: &String| reason.contains("fetches nothing");
            let found = all.find(|it| it.is_blocked && it.reason.as_ref().is_some_and(names_cause));
            found.map(drop).ok_or("jobs: a copy without progress is not blocked".to_owned())
        };
        self.site.cluster.wait_for(HEALING_LIMIT, is_blocked).await
    }
}
