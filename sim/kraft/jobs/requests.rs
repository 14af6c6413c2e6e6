//! The requests of an operator who works with jobs. Most fit the present state.

use rand::RngExt;
use rand::seq::IteratorRandom;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use yakt_sim_engine::record::request::Request;
use yakt_sim_engine::world::rng::SeededRng;
use yakt_sim_model::Model;
use yakt_sim_model::jobs::{Job, LISTS, RATES};

use super::Brokers;
use crate::safety::configure;

/// The id of a job or broker that does not exist.
const MISSING: u32 = 999;

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Kind {
    Drain,
    Rebalance,
    Replicate,
    Pause,
    Resume,
    Cancel,
    /// Changes the throttle or another option of a job.
    Pace,
    Cordon,
    Uncordon,
    /// Sets or deletes a broker's rate by hand.
    Rate,
    /// Edits a topic's throttled replicas by hand.
    List,
    /// Sets a topic's `min.insync.replicas`.
    Minimum,
    /// Cancels a job's move, or gives it another target.
    Reassign,
    /// Deletes a topic without messages that a job moves.
    Delete,
    Read,
    /// Turns healing on or off, or changes its settings.
    Heal,
    /// Begins or ends the maintenance of a broker.
    Maintain,
    /// Starts a job with a scope.
    Scoped,
    ReadHealing,
}

pub(super) fn cordon(brokers: impl Serialize, is_cordoned: bool) -> Request {
    Request::post("/cordon_brokers", json!({ "brokers": brokers, "cordoned": is_cordoned }))
}

pub(crate) fn steer(id: u64, action: &str) -> Request {
    Request::post("/alter_job", json!({ "id": id, "action": action }))
}

pub(super) fn set_minimum(topic: &str, value: &str) -> Request {
    configure("TOPIC", topic, "min.insync.replicas", ("SET", value))
}

pub(super) struct Draw<'a> {
    rng: SeededRng,
    brokers: &'a dyn Brokers,
    model: Model,
}

impl<'a> Draw<'a> {
    pub(super) fn new(rng: &mut SeededRng, brokers: &'a dyn Brokers) -> Self {
        Self { rng: SeededRng::fork(rng), brokers, model: brokers.model() }
    }

    /// `None` if no object suits the kind.
    pub(super) fn request(&mut self, kind: Kind) -> Option<Request> {
        let topics = self.model.topic_names().into_iter();
        let topic = topics.filter(|it| self.brokers.has_messages(it)).choose(&mut self.rng)?;
        let moves = self.model.jobs.all.values().flat_map(|job| job.moves.keys().copied());
        let moving = moves.choose(&mut self.rng);
        let moved = moving.and_then(|key| self.model.topic_name(key.0));
        let with_messages = moved.clone().filter(|it| self.brokers.has_messages(it));
        Some(match kind {
            Kind::Drain => {
                let (brokers, cordon) = (self.some_brokers(), self.rng.random_ratio(1, 3));
                self.paced(json!({ "kind": "drain", "brokers": brokers, "cordon": cordon }))
            }
            Kind::Rebalance => self.paced(json!({ "kind": "rebalance" })),
            Kind::Replicate => {
                let topic = if self.slips() { "none" } else { &topic };
                let factor = self.pick(&[1, 2, 2, 2, 3, 3, 3, 4, 9]);
                self.paced(
                    json!({ "kind": "replicate", "topic": topic, "replicationFactor": factor }),
                )
            }
            Kind::Pause => steer(self.job(Job::is_open)?, "pause"),
            Kind::Resume => steer(self.job(|it| it.state == "paused")?, "resume"),
            Kind::Cancel => steer(self.job(Job::is_open)?, "cancel"),
            Kind::Pace => self.job(Job::is_open).map(|id| self.paced(json!({ "id": id })))?,
            Kind::Cordon => cordon(self.some_brokers(), true),
            Kind::Uncordon => {
                cordon([self.model.jobs.cordons.iter().choose(&mut self.rng)?], false)
            }
            Kind::Rate => {
                // These differ from the rates of jobs, so that each value shows who has set it.
                let edit = self.pick(&[("SET", "7777"), ("SET", "7777777"), ("DELETE", "")]);
                configure("BROKER", &self.broker().to_string(), self.pick(&RATES), edit)
            }
            Kind::List => self.list(&moved.unwrap_or(topic)),
            Kind::Minimum => {
                set_minimum(&with_messages.unwrap_or(topic), self.pick(&["1", "2", "2", "3", "3"]))
            }
            Kind::Reassign => {
                let ((topic, number), all) = (moving?, 1..=self.brokers.count());
                let replicas = self.rng.random_bool(0.5).then(|| all.sample(&mut self.rng, 3));
                let replicas = replicas.filter(|_| !self.brokers.has_small_disks());
                let mut body =
                    json!({ "topicUUID": topic, "partitionId": number, "replicas": replicas });
                if replicas.is_some() && self.rng.random() {
                    body["force"] = json!(true);
                }
                Request::post("/reassign_partition", body)
            }
            Kind::Delete => Request::delete(format!("/delete_topic/{}", moved.xor(with_messages)?)),
            Kind::Heal => self.healing(),
            Kind::Maintain => {
                let marked = self.model.jobs.healing.maintenance.clone();
                let body = if marked.is_empty() {
                    json!({ "beginMaintenance": self.some_brokers() })
                } else {
                    json!({ "endMaintenance": marked })
                };
                Request::post("/alter_healing", body)
            }
            Kind::Scoped => {
                match self.pick(&["down_broker", "failed_directory", "full_disk", "racks"]) {
                    "racks" => self.paced(json!({ "kind": "rebalance", "scope": "racks" })),
                    scope => {
                        let brokers = self.some_brokers();
                        self.paced(json!({ "kind": "drain", "scope": scope, "brokers": brokers }))
                    }
                }
            }
            Kind::ReadHealing => Request::get("/describe_healing"),
            Kind::Read => {
                let one = format!("/get_jobs?id={}", self.job(|_| true).unwrap_or(1));
                Request::get(self.pick(&["/get_jobs", "/get_jobs", "/describe_health", &one]))
            }
        })
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.rng.random_range(0..all.len())]
    }

    fn slips(&mut self) -> bool {
        self.rng.random_ratio(1, 12)
    }

    fn broker(&mut self) -> u32 {
        self.rng.random_range(1..=self.brokers.count())
    }

    fn some_brokers(&mut self) -> Vec<u32> {
        let count = self.pick(&[1, 1, 1, 2]);
        let mut some = (1..=self.brokers.count()).sample(&mut self.rng, count);
        some.extend(self.slips().then_some(MISSING));
        some
    }

    /// The id of a job that mostly `suits` the request.
    fn job(&mut self, suits: fn(&Job) -> bool) -> Option<u64> {
        let slips = self.slips();
        let ids = self.model.jobs.all.iter().filter(|it| slips || suits(it.1)).map(|it| *it.0);
        ids.chain(slips.then_some(MISSING.into())).choose(&mut self.rng)
    }

    /// Starts or alters a job, with some options.
    fn paced(&mut self, mut body: Value) -> Request {
        let options = [
            ("maxMoves", [1, 2, 3, 5]),
            ("throttle", [0, 10_000, 50_000, 1_000_000]),
            ("replanAfterMs", [0, 0, 500, 2_000]),
        ];
        for (name, values) in options {
            if self.rng.random_ratio(5, 6) {
                body[name] = json!(self.pick(&values));
            }
        }
        Request::post(if body["id"].is_null() { "/start_job" } else { "/alter_job" }, body)
    }

    fn healing(&mut self) -> Request {
        let mut body =
            json!({ "enabled": !self.slips(), "retryCancelled": self.rng.random_ratio(1, 4) });
        let options = [
            ("afterMs", [1_000, 1_000, 2_000, 6_000]),
            ("maxDown", [0, 0, 1, 2]),
            ("maxMoves", [1, 2, 3, 5]),
            ("throttle", [0, 10_000, 50_000, 1_000_000]),
        ];
        for (name, values) in options {
            if self.rng.random() {
                body[name] = json!(self.pick(&values));
            }
        }
        Request::post("/alter_healing", body)
    }

    fn list(&mut self, topic: &str) -> Request {
        let item = format!("{}:{}", self.pick(&[0, 1]), self.broker());
        let operation = self.pick(&["SET", "APPEND", "APPEND", "SUBTRACT", "DELETE"]);
        let edit = if self.slips() { ("SET", "*") } else { (operation, item.as_str()) };
        configure("TOPIC", topic, self.pick(&LISTS), edit)
    }
}
