//! The start and the end of the scenario `healing`.
//!
//! After the faults, healing must come to rest, and the health must name exactly the true dangers.
//! Then a broker or a directory dies, or a disk fills up during a copy. Nobody gives a command.
//! At last, healing is off, and an operator [moves partitions](super::jobs).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use yakt::env::rt;

use super::super::capacity::Space;
use super::super::disk::below;
use super::super::plan::{Fault, HEAVY_TOPICS};
use super::super::site::{BROKERS, pause};
use super::super::space::UNIT;
use super::{Crew, name};
use crate::metadata::jobs::{self, Brokers};
use crate::metadata::model::{Model, Partition};
use crate::record::Violation;
use crate::record::request::Request;
use crate::world::env::SimEnv;
use crate::world::runtime::spawn;

/// Healing is at rest if it has had no job for this time. That outlasts its waits, the deletion of
/// files, and the age of reports.
const REST: Duration = Duration::from_secs(12);

/// Longest time until it is at rest, or has mended a harm.
const HEALING_LIMIT: Duration = Duration::from_mins(5);

/// Longest time until a copy that does not fit is given up.
const REACTION_LIMIT: Duration = Duration::from_secs(15);

/// A node asks a broker again within this time after a question that got no answer.
const SILENCE_LIMIT: Duration = Duration::from_secs(28);

/// Pause between two steps of growth, in milliseconds.
const GROWTH_MILLIS: u64 = 500;

type Checked = Result<(), Violation>;

fn is_idle(model: &Model) -> bool {
    model.jobs.all.values().all(|job| !job.is_open())
}

/// During a copy, any other partition would refuse writes.
fn may_move(model: &Model, it: &Partition) -> bool {
    model.strictest_minimum(it.topic, &it.replicas) <= it.replicas.len()
}

fn any_broker() -> u32 {
    (1..).nth(below(BROKERS as usize)).unwrap_or(1)
}

fn alter(body: Value) -> Request {
    Request::post("/alter_healing", body)
}

/// The brokers 1 and 2 share a rack, and so do the others.
const fn rack(id: u32) -> bool {
    id > 2
}

impl Crew {
    /// Gives the heavy topics their old data, and each disk a capacity that this fills to `percents`.
    pub(super) async fn stock(&self, percents: &[u64]) {
        let site = Arc::clone(&self.site);
        let topics = site.look(|image| {
            Some(HEAVY_TOPICS.filter_map(|it| image.topic_id(&name(it))).collect::<Vec<_>>())
        });
        let topics = topics.unwrap_or_default();
        let mut stored = [0; BROKERS as usize];
        for (key, replicas) in site.assignments().into_iter().filter(|it| topics.contains(&it.0.0))
        {
            let old = (1 + below(12) as u64) * UNIT;
            for id in replicas {
                site.disk(id).lock().replicas.entry(key).and_modify(|it| it.old = old);
                stored[id.unsigned_abs() as usize - 1] += old;
            }
        }
        for ((id, stored), percent) in (1..).zip(stored).zip(percents) {
            let mut space = Space::new((stored * 100 / percent).max(100 * UNIT));
            space.foreign =
                (space.capacity / 100 * percent).saturating_sub(stored) * below(2) as u64;
            site.disk(id).lock().space = Some(space);
        }
        let growing = any_broker().cast_signed();
        *self.growth.lock() = Some(spawn(async move {
            loop {
                pause(GROWTH_MILLIS).await;
                site.grow(growing);
            }
        }));
        self.send(alter(json!({ "enabled": true, "afterMs": 1_000 + 1_000 * below(5) }))).await;
    }

    pub(super) fn change_space(&self, id: i32, change: impl FnOnce(&mut Space)) {
        if let Some(space) = &mut self.site.disk(id).lock().space {
            change(space);
        }
    }

    /// Does nothing unless the disks can fill up.
    pub(super) async fn check_healing(&self) -> Checked {
        let Some(growth) = self.growth.lock().take() else { return Ok(()) };
        growth.abort();
        let cluster = &self.site.cluster;
        let checked = async {
            let marked = self.model().jobs.healing.maintenance;
            let on = json!({
                "enabled": true, "afterMs": 2_000, "maxDown": 0, "throttle": 1_000_000,
                "maxMoves": 5, "endMaintenance": marked, "retryCancelled": true,
            });
            self.insist(on, |it| {
                it.jobs.healing.maintenance.is_empty() && it.jobs.healing.after_ms == 2_000
            })
            .await?;
            self.await_rest().await?;
            // A node with a damaged disk may stop at any time.
            if !cluster.has_rotten() {
                self.check_warnings().await?;
                match cluster.world().draw() % 4 {
                    0 => self.lose_broker_for_good().await?,
                    1 => self.fill_disk_during_copy().await?,
                    2 => self.lose_directory_for_good().await?,
                    _ => {}
                }
            }
            self.insist(json!({ "enabled": false }), |it| !it.jobs.healing.is_on).await?;
            if cluster.has_rotten() { Ok(()) } else { self.check_manual_moves().await }
        };
        let checked =
            checked.await.or_else(|it| if cluster.is_unrecoverable() { Ok(()) } else { Err(it) });
        (1..=BROKERS).for_each(|id| self.site.disk(id).lock().space = None);
        checked
    }

    /// Repeats a change until the model has it.
    async fn insist(&self, body: Value, is_done: impl Fn(&Model) -> bool) -> Checked {
        let deadline = rt::now::<SimEnv>() + super::RETURN_LIMIT;
        while jobs::ask(self, alter(body.clone())).await.is_none() || !is_done(&self.model()) {
            if rt::now::<SimEnv>() > deadline {
                return Err(Violation::liveness(format!("healing: {body} has no effect")));
            }
            pause(200).await;
        }
        Ok(())
    }

    async fn await_rest(&self) -> Checked {
        let deadline = rt::now::<SimEnv>() + HEALING_LIMIT;
        loop {
            jobs::wind_up(self).await?;
            let before = self.model().jobs.all;
            rt::sleep::<SimEnv>(REST).await;
            let after = self.model();
            if is_idle(&after) && after.jobs.all.keys().eq(before.keys()) {
                return Ok(());
            }
            if rt::now::<SimEnv>() > deadline {
                return Err(Violation::liveness(format!(
                    "healing: it does not come to rest\n{:?}",
                    after.jobs
                )));
            }
        }
    }

    /// The use of a disk in percent, if it gets these further bytes.
    fn percent(&self, id: u32, further: u64) -> u64 {
        let (used, capacity) = self.site.committed(id.cast_signed());
        (used + further) * 100 / capacity
    }

    /// Whether a replica of this `size` and the smaller ones that may move take a percent of a disk.
    /// Healing leaves less than that where it is.
    fn is_worth_a_move(&self, model: &Model, id: u32, size: u64) -> bool {
        let disk = self.site.disk(id.cast_signed()).lock();
        let movable = model.partitions.iter().filter(|it| may_move(model, it));
        let smaller = movable.map(|it| disk.bytes((it.topic, it.id))).filter(|it| *it < size);
        disk.space.as_ref().is_some_and(|it| size + smaller.sum::<u64>() >= it.capacity / 100)
    }

    fn describe_disk(&self, id: u32) -> String {
        let disk = self.site.disk(id.cast_signed()).lock();
        let sizes: Vec<_> = disk.replicas.keys().map(|key| (key, disk.bytes(*key))).collect();
        format!("broker {id} has {sizes:?} in {:?}", disk.space)
    }

    async fn check_warnings(&self) -> Checked {
        let asked_again = rt::now::<SimEnv>() + SILENCE_LIMIT.saturating_sub(REST);
        while !self.compare_with_disks(asked_again).await? {
            self.await_rest().await?;
        }
        Ok(())
    }

    /// Compares the health with the disks. No harm may be left that one move would lessen. Returns
    /// `false` if the health or a plan lacks a report before the time `asked_again`.
    async fn compare_with_disks(
        &self,
        asked_again: rt::Instant<SimEnv>,
    ) -> Result<bool, Violation> {
        let (all, model) = (1..=self.count(), self.model());
        let may_lack_report = || rt::now::<SimEnv>() < asked_again;
        let health = jobs::ask(self, Request::get("/describe_health")).await.unwrap_or_default();
        let mut warnings = health["warnings"].as_array().into_iter().flatten();
        if may_lack_report() && warnings.any(|it| it["kind"] == "unchecked") {
            return Ok(false);
        }
        let named = |kind: &str| -> BTreeSet<u64> {
            let own =
                health["warnings"].as_array().into_iter().flatten().filter(|it| it["kind"] == kind);
            own.flat_map(|it| {
                it["brokers"].as_array().into_iter().flatten().filter_map(Value::as_u64)
            })
            .collect()
        };
        let is_crowded =
            |ids: &[u32]| ids.len() > 1 && ids.iter().all(|id| rack(*id) == rack(ids[0]));
        let full: BTreeSet<_> =
            all.clone().filter(|id| self.percent(*id, 0) >= 85).map(u64::from).collect();
        let crowded = model.partitions.iter().filter(|it| is_crowded(&it.replicas));
        let crowded: BTreeSet<_> =
            crowded.flat_map(|it| it.replicas.iter().copied().map(u64::from)).collect();
        yakt::sometimes!("the health names a nearly full disk", !full.is_empty());
        if (named("full_disk"), named("one_rack"), named("unchecked").len())
            != (full.clone(), crowded.clone(), 0)
        {
            let what =
                format!("healing: {full:?} are nearly full, and {crowded:?} crowded, but {health}");
            return Err(Violation::safety(what));
        }
        for it in &model.partitions {
            let size = self.site.disk(it.replicas[0].cast_signed()).lock().bytes((it.topic, it.id));
            let mut free = all.clone().filter(|id| {
                may_move(&model, it) && !it.replicas.contains(id) && self.percent(*id, size) < 79
            });
            let helps = |to: &u32| {
                let relieves = |from: &u32| {
                    full.contains(&(*from).into())
                        && rack(*from) == rack(*to)
                        && self.is_worth_a_move(&model, *from, size)
                };
                it.replicas.iter().any(relieves)
                    || (is_crowded(&it.replicas) && rack(*to) != rack(it.replicas[0]))
            };
            if let Some(to) = free.find(helps) {
                let status = jobs::ask(self, Request::get("/describe_healing")).await;
                let is_silent = |it: &Value| it.to_string().contains("does not report its disks");
                if may_lack_report() && status.as_ref().is_some_and(is_silent) {
                    return Ok(false);
                }
                let harm = format!("healing: it rests, but broker {to} could take {it:?}");
                let disks = it.replicas.iter().map(|id| self.describe_disk(*id));
                let disks = disks.collect::<Vec<_>>().join("\n");
                return Err(Violation::liveness(format!("{harm}\n{status:?}\n{disks}")));
            }
        }
        Ok(true)
    }

    /// Gives all disks so much room that every move fits.
    pub(super) fn enlarge_disks(&self) {
        for id in 1..=BROKERS {
            self.change_space(id, |it| it.capacity += 1_000 * UNIT);
        }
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
        let fill = |id: u32, percent: u64| {
            let (used, capacity) = self.site.committed(id.cast_signed());
            self.change_space(id.cast_signed(), |it| {
                it.foreign += (capacity / 100 * percent).saturating_sub(used);
            });
        };
        let stall = |is_stalled| {
            (1..=BROKERS).for_each(|id| self.change_space(id, |it| it.is_stalled = is_stalled));
        };
        let copies = || {
            let moves = self.model().jobs.all.into_values().flat_map(|job| job.moves);
            let heavy = moves.filter(|(key, it)| {
                self.site.disk(it.origin[0].cast_signed()).lock().bytes(*key) >= UNIT
            });
            heavy.flat_map(|(_, it)| it.added().collect::<Vec<_>>()).collect::<Vec<_>>()
        };
        stall(true);
        fill(full, 88);
        // Its partitions may have no other broker to go to. The check of the warnings judges that.
        let target = cluster.wait_for(REACTION_LIMIT, || copies().pop().ok_or(String::new())).await;
        if let Ok(target) = target {
            if cluster.world().draw().is_multiple_of(8) {
                self.await_blocked_job().await?;
            }
            fill(target, 100);
            let is_given_up = || {
                let goes_on = || format!("disks: a copy goes on that will fill broker {target}");
                copies().contains(&target).then(goes_on).map_or(Ok(()), Err)
            };
            cluster.wait_for(REACTION_LIMIT, is_given_up).await?;
            yakt::sometimes!("a copy that no longer fits is given up", true);
        }
        stall(false);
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
