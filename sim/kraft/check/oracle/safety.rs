//! The answers about stops of brokers, the minimum ISR, and guard rails.

use std::ops::RangeInclusive;

use serde_json::{Value, from_value, json};
use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::Command;
use yakt_sim_engine::check::operators::SLACK_NANOS;
use yakt_sim_engine::record::exchanges::{Effect, Exchange};
use yakt_sim_engine::record::request::Answer;
use yakt_sim_model::{Model, Placed, micros};

use super::{Checked, Claim, Oracle, intent, items, parameter, same, same_items};
use crate::safety::ALTER_RAILS;

/// Largest number of partitions in an answer.
const LISTED_MAX: usize = 100;

fn named(exchange: &Exchange) -> Vec<u32> {
    let ids = parameter(exchange, "brokers").unwrap_or_default().split(',');
    ids.filter_map(|id| id.parse().ok()).collect()
}

/// The command of a request that sets a precaution, or gives one up.
pub(super) fn precaution_in(exchange: &Exchange) -> Option<Command> {
    let fields = || intent::fields(exchange).clone();
    match exchange.path() {
        ALTER_RAILS => from_value(fields()).map(Command::AlterGuardRails).ok(),
        "/alter_election_rule" => {
            from_value(fields()["rule"].take()).map(Command::SetElectionRule).ok()
        }
        "/dismiss_broker" => {
            from_value(fields()["brokerId"].take()).map(Command::DismissBroker).ok()
        }
        _ => None,
    }
}

/// The model knows no heartbeats, so it takes the silent brokers from the answer.
pub(super) fn check_stop(model: &Model, exchange: &Exchange, body: &Value) -> Checked {
    let silent: Vec<u32> = from_value(body["silentBrokers"].clone()).unwrap_or_default();
    let all = match model.endangered(&named(exchange), &silent) {
        Ok(all) => all,
        Err(code) => return same("the error code", &body["code"], &json!(code)),
    };
    let accepts = parameter(exchange, "acceptUnavoidable") == Some("true");
    let offline = all.iter().filter(|it| it[2] == "offline").count();
    let unavoidable = all.iter().filter(|it| it[3] == true).count();
    let (mut can_stop, named) = (all.iter().all(|it| accepts && it[3] == true), named(exchange));
    for id in model.rescue.diverged.keys().filter(|id| model.has_diverged(**id)) {
        if named.contains(id) {
            // Its own metadata may have smaller ISRs.
            can_stop &= model.partitions.iter().all(|it| it.leader != Some(*id));
        } else if !silent.contains(id) {
            return Err(format!("the answer counts on broker {id}, which gets no metadata"));
        }
    }
    if let Some(id) = model.lagging_brokers().find(|id| !named.contains(id) && !silent.contains(id))
    {
        return Err(format!("the answer counts on broker {id}, which lags"));
    }
    let told = ["canStop", "offline", "belowMinIsr", "unavoidable"].map(|name| &body[name]);
    same(
        "the verdict",
        &json!(told),
        &json!([can_stop, offline, all.len() - offline, unavoidable]),
    )?;
    let row = |it: &Value| json!([it["topic"], it["partitionId"], it["effect"], it["unavoidable"]]);
    let listed: Vec<_> = items(&body["partitions"]).iter().map(row).collect();
    if listed.len() == LISTED_MAX && listed.iter().all(|it| all.contains(it)) {
        return Ok(());
    }
    same_items("the endangered partitions", &listed, &all)
}

/// Marks the partitions in the `body` of a list that are below the minimum ISR.
pub(super) fn with_minimum(model: &Model, mut body: Value) -> Value {
    if let Some(Value::Array(listed)) = body.pointer_mut("/records/PartitionRecord") {
        let below = model.below_min_isr();
        for record in listed.iter_mut().filter(|it| below.contains(it)) {
            record["fields"]["belowMinIsr"] = true.into();
        }
    }
    body
}

impl Oracle {
    /// A yes counts only on brokers whose heartbeats can have arrived during the question.
    pub(super) fn claim_of_roll_call<'a>(
        &'a self,
        asked: &'a Exchange,
        exchanges: &'a [Exchange],
    ) -> Option<Claim<'a>> {
        let Effect::Decided(Answer { body, .. }) = asked.effect() else { return None };
        let state = self.state_at(micros(&body["offset"]).filter(|_| body["canStop"] == true)?)?;
        let is_heard = move |id: &Value| {
            let is_during = |(broker, begun, ended): &(i32, u64, Option<u64>)| {
                id == broker
                    && Some(*begun) <= asked.ended
                    && ended.is_none_or(|it| it + SLACK_NANOS >= asked.begun)
            };
            self.heartbeats.iter().any(is_during)
                || exchanges.iter().any(|it| {
                    let is_over = matches!(it.effect(), Effect::Decided(_))
                        && it.ended.is_some_and(|ended| ended + SLACK_NANOS < asked.begun);
                    it.path() == "/broker_heartbeat"
                        && intent::fields(it)["brokerId"] == *id
                        && Some(it.begun) <= asked.ended
                        && !is_over
                })
        };
        Some(Claim::new(state..=state, move |model| {
            let is_unproven = |it: &&Value| {
                let id = &it["brokerId"];
                it["sessionTimeoutMs"].is_number()
                    && it["brokerStatus"] != "FENCED"
                    && it["inControlledShutdown"] != true
                    && named(asked).iter().all(|named| id != named)
                    && !items(&body["silentBrokers"]).contains(id)
                    && !is_heard(id)
            };
            match model.live_brokers().iter().map(|it| &it["fields"]).find(is_unproven) {
                Some(it) => {
                    Err(format!("a yes counts on broker {}, which is silent", it["brokerId"]))
                }
                None => Ok(()),
            }
        }))
    }

    /// The command is in the log with the request's values, unless it is a validation.
    pub(super) fn claim_of_precaution<'a>(
        &self,
        exchange: &Exchange,
        asked: Command,
        answer: &'a Answer,
        states: RangeInclusive<usize>,
    ) -> Result<Option<Claim<'a>>, String> {
        let (content, code) = (Proposed::Plain(asked), &answer.body["code"]);
        if exchange.only_validates() {
            return Ok(Some(Claim::new(states, move |model| {
                same(
                    "the error code",
                    code,
                    &json!(model.copy().run(&content, &Placed::new()).err()),
                )
            })));
        }
        let is_logged = self.log[*states.start()..*states.end()]
            .iter()
            .any(|it| it.command.content == content && json!(it.answer.as_ref().err()) == *code);
        if is_logged {
            Ok(None)
        } else {
            Err("no command in the log explains the answer".to_owned())
        }
    }
}
