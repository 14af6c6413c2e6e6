//! The answers about jobs, cordons, healing and manual moves. A write shows its job as it is at some
//! time after the command.

use std::ops::RangeInclusive;

use serde_json::{Value, json};
use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::{
    Command, HealChange, HealSettings, JobChange, JobGoal, JobPace, ReassignPartition, ScopedGoal,
    Uuid,
};
use yakt_sim_engine::record::exchanges::Exchange;
use yakt_sim_engine::record::request::Answer;
use yakt_sim_model::jobs::healing::covers;
use yakt_sim_model::{Model, Placed, job_change_in};

use super::intent::{field, fields};
use super::{Checked, Claim, Logged, Oracle, items, parameter, same};

/// The command of a write, if its topic's name stands for `topic`.
fn intent(exchange: &Exchange, topic: Uuid) -> Option<JobChange> {
    let it = fields(exchange);
    let pace = JobPace {
        max_moves: field(it, "maxMoves"),
        throttle: field(it, "throttle"),
        replan_after_ms: field(it, "replanAfterMs"),
    };
    let start = |goal| JobChange::Start { goal, pace, cordon: it["cordon"] == true };
    Some(match (exchange.path(), it["kind"].as_str()) {
        ("/start_job", _) if let Some(scope) = field(it, "scope") => {
            let brokers = field(it, "brokers").unwrap_or_default();
            start(JobGoal::Scoped(ScopedGoal { scope, brokers, is_automatic: false }))
        }
        ("/alter_healing", _) => JobChange::Heal(HealChange::Alter(HealSettings {
            is_on: field(it, "enabled"),
            after_ms: field(it, "afterMs"),
            throttle: pace.throttle,
            max_moves: pace.max_moves,
            max_down: field(it, "maxDown"),
            begin_maintenance: field(it, "beginMaintenance").unwrap_or_default(),
            end_maintenance: field(it, "endMaintenance").unwrap_or_default(),
            forgets_cancels: it["retryCancelled"] == true,
        })),
        ("/start_job", Some("drain")) => start(JobGoal::Drain(field(it, "brokers")?)),
        ("/start_job", Some("rebalance")) => start(JobGoal::Rebalance),
        ("/start_job", _) => {
            start(JobGoal::Replicate { topic, factor: field(it, "replicationFactor")? })
        }
        ("/alter_job", _) => {
            JobChange::Alter { id: field(it, "id")?, action: field(it, "action"), pace }
        }
        ("/cordon_brokers", _) => JobChange::Cordon {
            brokers: field(it, "brokers")?,
            is_cordoned: field(it, "cordoned")?,
        },
        _ => return None,
    })
}

fn move_in(exchange: &Exchange) -> Option<ReassignPartition> {
    if let Command::ReassignPartition(it) = super::intent::of(exchange)? { Some(it) } else { None }
}

pub(super) fn is_write(exchange: &Exchange) -> bool {
    intent(exchange, Uuid::nil()).is_some() || move_in(exchange).is_some()
}

/// Whether `exchange` asks for `logged`. Only its answer shows whether the topic is the right one.
pub(super) fn is_meant(exchange: &Exchange, logged: &JobChange) -> bool {
    let is_forced = || fields(exchange)["force"] == true;
    let topic = match logged {
        JobChange::ForceMove(it) => return move_in(exchange).as_ref() == Some(it) && is_forced(),
        JobChange::RefuseMove { topic, .. } => {
            return move_in(exchange).is_some_and(|it| it.topic == *topic) && !is_forced();
        }
        JobChange::Start { goal: JobGoal::Replicate { topic, .. }, .. } => *topic,
        _ => Uuid::nil(),
    };
    intent(exchange, topic).as_ref() == Some(logged)
}

impl Oracle {
    /// The claim of a write. `None` if the log alone explains the answer.
    pub(super) fn claim_of_job<'a>(
        &'a self,
        exchange: &'a Exchange,
        answer: &'a Answer,
        states: RangeInclusive<usize>,
    ) -> Result<Option<Claim<'a>>, String> {
        if let Some(asked) = move_in(exchange) {
            return self.claim_of_move(exchange, asked, answer, states);
        }
        if let Some(JobChange::Alter { action: None, pace, .. }) = intent(exchange, Uuid::nil())
            && pace == JobPace::default()
        {
            let code = &answer.body["code"];
            return same("the error code", code, &json!("invalid_field")).map(|()| None);
        }
        let explains = |it: &Logged| {
            job_change_in(&it.command.content).is_some_and(|logged| is_meant(exchange, logged))
                && it.answer.as_ref().err().copied() == answer.body["code"].as_str()
        };
        let (first, last) = states.into_inner();
        let place = self.log[first..last].iter().position(explains);
        match (place, answer.status.is_success()) {
            // The proposer looks the topic up, so the log cannot show that it was missing.
            (Some(_), false) if answer.body["code"] != "unknown_topic" => Ok(None),
            (_, is_success) if !is_success || exchange.only_validates() => {
                Ok(Some(Claim::new(first..=last, |model| check_preview(model, exchange, answer))))
            }
            (Some(place), _) => {
                let after = first + place + 1..=last;
                Ok(Some(Claim::new(after, |model| check_answer(model, exchange, &answer.body))))
            }
            (None, _) => Err("no command in the log explains the success".to_owned()),
        }
    }

    /// A node may put another command in the place of a manual move.
    fn claim_of_move<'a>(
        &'a self,
        exchange: &'a Exchange,
        asked: ReassignPartition,
        answer: &'a Answer,
        states: RangeInclusive<usize>,
    ) -> Result<Option<Claim<'a>>, String> {
        let is_replaced = !exchange.only_validates()
            && self.log[*states.start()..*states.end()].iter().any(|it| {
                let logged = job_change_in(&it.command.content);
                it.has_answer(answer) && logged.is_some_and(|logged| is_meant(exchange, logged))
            });
        let is_vetoed = answer.body["detail"].as_str().is_some_and(|it| it.contains("--force"));
        if is_vetoed && (is_replaced || exchange.only_validates()) {
            return Ok(Some(Claim::new(states, move |model| {
                same(
                    "whether the move is refused",
                    &json!(true),
                    &json!(model.may_refuse_move(&asked)),
                )
            })));
        }
        if is_replaced { Ok(None) } else { self.claim_of_write(exchange, answer, states) }
    }
}

fn check_preview(model: &mut Model, exchange: &Exchange, answer: &Answer) -> Checked {
    let topic = fields(exchange)["topic"].as_str().and_then(|name| model.topic(name));
    let topic = topic.and_then(|it| field(&it["fields"], "topicUUID")).unwrap_or_default();
    let asked = Command::Job(intent(exchange, topic).ok_or("the request is malformed")?);
    let mut after = model.copy();
    let refusal = after.run(&Proposed::Plain(asked), &Placed::new()).err();
    same("the error code", &answer.body["code"], &json!(refusal))?;
    if refusal.is_some() { Ok(()) } else { check_answer(&after, exchange, &answer.body) }
}

/// The answer must show the job that the request names.
fn check_answer(model: &Model, exchange: &Exchange, body: &Value) -> Checked {
    if ["/cordon_brokers", "/alter_healing"].contains(&exchange.path()) {
        return Ok(());
    }
    for name in ["id", "kind", "scope", "topic", "replicationFactor"] {
        fields(exchange).get(name).map_or(Ok(()), |asked| same(name, &body[name], asked))?;
    }
    check_job(model, body)
}

fn check_job(model: &Model, found: &Value) -> Checked {
    let job = found["id"].as_u64().and_then(|id| model.jobs.all.get_key_value(&id));
    let expected = job.map(|(id, job)| job.describe(*id)).ok_or("the job does not exist")?;
    let mut known = expected.as_object().into_iter().flatten();
    known.try_for_each(|(name, value)| same(&format!("the job's {name}"), &found[name], value))
}

/// Judges the answer to `/get_jobs`.
pub(super) fn check_list(model: &Model, exchange: &Exchange, body: &Value) -> Checked {
    let is_asked = |id: &&u64| parameter(exchange, "id").is_none_or(|it| it == id.to_string());
    let ids: Vec<_> = model.jobs.all.keys().filter(is_asked).collect();
    let found = items(&body["jobs"]).iter().map(|job| job["id"].clone()).collect();
    same("the ids of the jobs", &found, &json!(ids))?;
    same("available", &body["available"], &json!(true))?;
    same("cordonedBrokers", &body["cordonedBrokers"], &json!(model.jobs.cordons))?;
    let healing = &model.jobs.healing;
    same("healing", &body["healing"], &json!(healing.is_on))?;
    same(
        "maintenanceBrokers",
        &json!(items(&body["maintenanceBrokers"])),
        &json!(healing.maintenance),
    )?;
    items(&body["jobs"]).iter().try_for_each(|job| check_job(model, job))
}

/// Judges the answer to `/describe_healing`. The end of a run compares the harms with the disks.
pub(super) fn check_healing(model: &Model, body: &Value) -> Checked {
    let (healing, expected) = (&model.jobs.healing, model.jobs.healing.describe());
    let mut settings = expected.as_object().into_iter().flatten();
    settings.try_for_each(|(name, value)| same(name, &body[name], value))?;
    same("the hold", &json!(body["hold"].is_string()), &json!(model.holds_healing()))?;
    for finding in items(&body["findings"]) {
        let harm = (
            field(finding, "scope").ok_or("no scope")?,
            field::<Vec<u32>>(finding, "brokers").and_then(|mut it| it.pop()),
        );
        let mut unfinished =
            model.jobs.all.values().filter(|it| ["running", "paused"].contains(&it.state));
        let allowed: &[&str] = if harm.1.is_some_and(|id| healing.maintenance.contains(&id)) {
            &["maintenance"]
        } else if unfinished.any(|job| covers(&job.goal, harm)) {
            &["job"]
        } else if healing.cancelled.contains(&harm) {
            &["cancelled"]
        } else if model.holds_healing() {
            &["hold"]
        } else {
            &["start", "wait", "impossible"]
        };
        if !allowed.iter().any(|it| finding["decision"] == *it) {
            return Err(format!("healing decides {finding}, not one of {allowed:?}"));
        }
    }
    Ok(())
}
