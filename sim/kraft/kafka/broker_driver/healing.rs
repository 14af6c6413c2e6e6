//! The start and the end of the scenario `healing`.
//!
//! After the faults, healing must come to rest, and the health must name exactly the true dangers.
//! Then healing meets one more [harm](super::harms).
//! At last, healing is off, and an operator [moves partitions](super::jobs).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use yakt_cluster::env::rt;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::request::Request;
use yakt_sim_engine::world::env::SimEnv;
use yakt_sim_engine::world::runtime::spawn;
use yakt_sim_model::{Model, Partition};

use super::super::capacity::{Space, Usage};
use super::super::check::healing::{is_crowded, rack};
use super::super::disk::below;
use super::super::plan::HEAVY_TOPICS;
use super::super::site::{BROKERS, pause};
use super::super::space::{FULL_PERCENT, UNIT};
use super::{BrokerDriver, name};
use crate::fleet::wire::Key;
use crate::jobs::{self, Brokers};

/// Healing is at rest if it has had no job for this time. That outlasts its waits, the deletion of
/// files, and the age of reports.
pub(super) const REST: Duration = Duration::from_secs(12);

/// Longest time until it is at rest, or has mended a harm.
pub(super) const HEALING_LIMIT: Duration = Duration::from_mins(5);

/// A node asks a broker again within this time after a question that got no answer.
const SILENCE_LIMIT: Duration = Duration::from_secs(28);

/// Pause between two steps of growth, in milliseconds.
const GROWTH_MILLIS: u64 = 500;

type Checked = Result<(), Violation>;

pub(super) fn is_idle(model: &Model) -> bool {
    model.jobs.all.values().all(|job| !job.is_open())
}

/// During a copy, any other partition would refuse writes.
fn may_move(model: &Model, it: &Partition) -> bool {
    model.strictest_minimum(it.topic, &it.replicas) <= it.replicas.len()
}

pub(super) fn any_broker() -> u32 {
    (1..).nth(below(BROKERS as usize)).unwrap_or(1)
}

fn alter(body: Value) -> Request {
    Request::post("/alter_healing", body)
}

impl BrokerDriver {
    /// Gives the heavy topics their old data, and each volume a capacity that this fills to its
    /// percentage.
    pub(super) async fn stock(&self, percents: &[u64], second_volumes: &[(i32, u64)]) {
        let site = Arc::clone(&self.site);
        let topics = site.look(|image| {
            Some(HEAVY_TOPICS.filter_map(|it| image.topic_id(&name(it))).collect::<Vec<_>>())
        });
        let topics = topics.unwrap_or_default();
        for (key, replicas) in site.assignments().into_iter().filter(|it| topics.contains(&it.0.0))
        {
            let old = (1 + below(12) as u64) * UNIT;
            for id in replicas {
                site.disk(id).lock().replicas.entry(key).and_modify(|it| it.old = old);
            }
        }
        for (id, first) in (1..=BROKERS).zip(percents) {
            let second = second_volumes.iter().filter(|it| it.0 == id).map(|it| it.1);
            let percents: Vec<_> = [*first].into_iter().chain(second).collect();
            site.disk(id).lock().space = Some(Space::of(percents.len()));
            for (place, percent) in percents.into_iter().enumerate() {
                self.resize(id, place, percent, below(2) == 0);
            }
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

    /// Makes a volume so large that its replicas take `percent` of it, but not very small. If it
    /// `is_exact`, other files make up for that.
    pub(super) fn resize(&self, id: i32, place: usize, percent: u64, is_exact: bool) {
        self.change_space(id, |it| it.volumes[place].foreign = 0);
        let stored = self.site.committed(id)[place].used;
        // Two volumes with equal numbers would look like one.
        let capacity = (stored * 100 / percent).max((100 + 30 * place as u64) * UNIT);
        let foreign = (capacity / 100 * percent).saturating_sub(stored) * u64::from(is_exact);
        self.change_space(id, |it| {
            (it.volumes[place].capacity, it.volumes[place].foreign) = (capacity, foreign);
        });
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
                self.check_racks().await?;
                self.do_harm().await?;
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
    pub(super) async fn insist(&self, body: Value, is_done: impl Fn(&Model) -> bool) -> Checked {
        let deadline = rt::now::<SimEnv>() + super::RETURN_LIMIT;
        while jobs::ask(self, alter(body.clone())).await.is_none() || !is_done(&self.model()) {
            if rt::now::<SimEnv>() > deadline {
                return Err(Violation::liveness(format!("healing: {body} has no effect")));
            }
            pause(200).await;
        }
        Ok(())
    }

    pub(super) async fn await_rest(&self) -> Checked {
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

    /// The use of the fullest volume of a broker in percent, if it gets these further bytes.
    fn percent(&self, id: u32, further: u64) -> u64 {
        let all = self.site.committed(id.cast_signed());
        all.into_iter().map(|it| it.percent(further)).max().unwrap_or(0)
    }

    /// Whether the replica of `key` is on a nearly full volume, and takes a percent of it together with
    /// the smaller ones that may move. Healing leaves less than that where it is.
    fn is_worth_a_move(&self, model: &Model, id: u32, key: Key) -> bool {
        let all = self.site.committed(id.cast_signed());
        let disk = self.site.disk(id.cast_signed()).lock();
        let (place, size) = (disk.volume_of(key), disk.bytes(key));
        let movable = model.partitions.iter().filter(|it| may_move(model, it));
        let beside = movable.map(|it| (it.topic, it.id)).filter(|it| disk.volume_of(*it) == place);
        let smaller = beside.map(|it| disk.bytes(it)).filter(|it| *it < size).sum::<u64>();
        let is_worth =
            |it: Usage| it.percent(0) >= FULL_PERCENT && size + smaller >= it.capacity / 100;
        place.is_some_and(|place| is_worth(all[place]))
    }

    fn describe_disk(&self, id: u32) -> String {
        let disk = self.site.disk(id.cast_signed()).lock();
        let sizes: Vec<_> = disk.replicas.keys().map(|key| (key, disk.bytes(*key))).collect();
        format!("broker {id} has {sizes:?} in {:?}", disk.space)
    }

    pub(super) async fn check_warnings(&self) -> Checked {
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
        let full: BTreeSet<_> =
            all.clone().filter(|id| self.percent(*id, 0) >= FULL_PERCENT).map(u64::from).collect();
        let crowded = model.partitions.iter().filter(|it| is_crowded(&it.replicas));
        let crowded: BTreeSet<_> =
            crowded.flat_map(|it| it.replicas.iter().copied().map(u64::from)).collect();
        yakt_base::probe::sometimes!("the health names a nearly full disk", !full.is_empty());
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
                    rack(*from) == rack(*to)
                        && self.is_worth_a_move(&model, *from, (it.topic, it.id))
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
                let disks = it.replicas.iter().chain([&to]).map(|id| self.describe_disk(*id));
                let disks = disks.collect::<Vec<_>>().join("\n");
                return Err(Violation::liveness(format!("{harm}\n{status:?}\n{disks}")));
            }
        }
        Ok(true)
    }

    /// Gives all disks so much room that every move fits.
    pub(super) fn enlarge_disks(&self) {
        for id in 1..=BROKERS {
            self.change_space(id, |it| {
                it.volumes.iter_mut().for_each(|it| it.capacity += 1_000 * UNIT);
            });
        }
    }
}
