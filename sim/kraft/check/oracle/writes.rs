//! The answers to writes.
//!
//! A success needs a command in the log: the one that the request asks for, with the same answer. A
//! refusal may also come from a state alone, and so does the answer to `validateOnly`.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde_json::{Value, json};
use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::{
    BrokerRef, Command, CreatePartitions, CreateTopic, DeleteTopic, Layout, RegisterBroker,
    Session, Uuid,
};
use yakt_sim_engine::check::facts::Facts;
use yakt_sim_engine::check::linear::brief;
use yakt_sim_engine::check::operators::SLACK_NANOS;
use yakt_sim_engine::record::Blame;
use yakt_sim_engine::record::exchanges::{Effect, Exchange};
use yakt_sim_engine::record::request::Answer;
use yakt_sim_model::{Model, Placed, election_behind};

use super::{Checked, Claim, Logged, Oracle, history, intent, jobs, same};

impl Logged {
    pub(super) fn has_answer(&self, answer: &Answer) -> bool {
        match &self.answer {
            Ok(record) => answer.status.is_success() && record.as_ref() == Some(&answer.body),
            Err(code) => answer.body["code"] == *code,
        }
    }
}

impl Oracle {
    /// A leader accepts a heartbeat without waiting for the changes that it still has to apply
    /// (decision 0010), although a follower may have applied them. A refusal ends the broker's
    /// session, so it must fit the latest state.
    pub(super) fn claim_of_heartbeat<'a>(
        &self,
        exchange: &'a Exchange,
        answer: &'a Answer,
        states: RangeInclusive<usize>,
        facts: &Facts,
    ) -> Claim<'a> {
        let ((mut first, last), begun) =
            (states.into_inner(), exchange.begun.saturating_sub(SLACK_NANOS));
        if answer.status.is_success()
            && !exchange.only_validates()
            && let Some((term, (_, leader))) = facts.leaders.iter().rfind(|(_, it)| it.0 <= begun)
            && let Some(life) = facts.lives.get(leader)
        {
            let applied = life.applied_until(begun);
            let is_pending = |it: &&Logged| it.term == *term && it.index > applied;
            first -= self.log[..first].iter().rev().take_while(is_pending).count();
        }
        Claim::new(first..=last, |model| check_heartbeat(model, exchange, answer))
    }

    /// The claim of a write. `None` if the log alone explains the answer, or if the write is not
    /// about the metadata.
    pub(super) fn claim_of_write<'a>(
        &'a self,
        exchange: &'a Exchange,
        answer: &'a Answer,
        states: RangeInclusive<usize>,
    ) -> Result<Option<Claim<'a>>, String> {
        let during = &self.log[*states.start()..*states.end()];
        let mut answering = during.iter().filter(|logged| logged.has_answer(answer));
        if answer.status.is_success() && !exchange.only_validates() {
            history::check_way(answering.clone())?;
        }
        if let Some(topic) = exchange.path().strip_prefix("/delete_topic/") {
            let is_logged = answering.next().is_some();
            return Ok(claim_of_deletion(exchange, topic, answer, is_logged, states));
        }
        let Some(asked) = intent::of(exchange) else { return Ok(None) };
        if exchange.only_validates() && answer.status.is_success() {
            // A check may return a record of the log only if it has found that record in the state.
            let written =
                during.iter().position(|it| it.has_answer(answer) && !it.records.is_empty());
            let states = states.start() + written.map_or(0, |place| place + 1)..=*states.end();
            return Ok(Some(Claim::new(states, move |model| check_preview(model, &asked, answer))));
        }
        let logged = answering
            .map(|logged| &logged.command.content)
            .filter_map(|it| election_behind(it).or_else(|| it.command().cloned()))
            .find(|logged| intent::is_meant(&asked, logged));
        match logged {
            Some(logged) if answer.status.is_success() => {
                Ok(claim_of_placement(&asked, &logged, states))
            }
            Some(_) => Ok(None),
            None if answer.status.is_success() => {
                Err(format!("no command in the log explains the answer {}", brief(&answer.body)))
            }
            None => Ok(Some(Claim::new(states, move |model| check_preview(model, &asked, answer)))),
        }
    }

    /// Checks that a key changed the metadata only if one of its requests may have had an effect.
    pub(super) fn check_keys(&self, exchanges: &[Exchange]) -> Result<(), Blame> {
        let mut keys: BTreeMap<&str, (usize, bool)> = BTreeMap::new();
        for (number, exchange) in exchanges.iter().enumerate() {
            let Some(key) = exchange.request.key.as_deref() else { continue };
            keys.entry(key).or_insert((number, false)).1 |= may_change(exchange);
        }
        let changes = self.log[self.inherited..].iter().filter(|logged| !logged.records.is_empty());
        let mut used = changes.filter_map(|logged| keys.get(logged.command.key.as_ref()?.key()));
        used.find(|(_, may_change)| !may_change).map_or(Ok(()), |(number, _)| {
            Err((*number, "a request that must change nothing has changed the metadata".to_owned()))
        })
    }
}

/// Whether `exchange` may have caused the command `logged`.
pub(crate) fn asks_for(exchange: &Exchange, logged: &Proposed) -> bool {
    may_change(exchange)
        && match logged {
            Proposed::Plain(logged) if let Some(asked) = super::safety::precaution_in(exchange) => {
                asked == *logged
            }
            Proposed::Plain(Command::Job(logged)) => jobs::is_meant(exchange, logged),
            Proposed::Plain(Command::AlterScram { user, changes }) => {
                let asked = intent::fields(exchange);
                exchange.path() == "/alter_scram_user"
                    && asked["name"] == *user
                    && changes
                        .iter()
                        .all(|(_, keys)| keys.is_some() == asked["password"].is_string())
            }
            Proposed::Plain(Command::InstallLeaders(_)) => {
                election_behind(logged).is_some_and(|it| intent::of(exchange) == Some(it))
            }
            Proposed::Plain(logged) => {
                intent::of(exchange).is_some_and(|asked| intent::is_meant(&asked, logged))
            }
            Proposed::Trusted(_) | Proposed::Tick | Proposed::Resume => false,
        }
}

fn may_change(exchange: &Exchange) -> bool {
    let may_succeed = match exchange.effect() {
        Effect::Decided(answer) => answer.status.is_success(),
        Effect::None => false,
        Effect::Unknown => true,
    };
    may_succeed && !exchange.only_validates()
}

fn check_heartbeat(model: &Model, exchange: &Exchange, answer: &Answer) -> Checked {
    let Some(broker) = intent::incarnation(intent::fields(exchange)) else { return Ok(()) };
    match model.is_fenced(broker) {
        _ if model.kafka.is_some() => {
            same("the error code", &answer.body["code"], &json!("harms_kafka"))
        }
        None => same("the error code", &answer.body["code"], &json!("stale_broker_epoch")),
        Some(is_fenced) => same("isFenced", &answer.body["isFenced"], &json!(is_fenced)),
    }
}

fn claim_of_deletion<'a>(
    exchange: &'a Exchange,
    topic: &'a str,
    answer: &'a Answer,
    is_logged: bool,
    states: RangeInclusive<usize>,
) -> Option<Claim<'a>> {
    if is_logged && !answer.status.is_success() && answer.body["code"] != "unknown_topic" {
        return None;
    }
    Some(Claim::new(states, move |model| match model.topic(topic) {
        None => same("the error code", &answer.body["code"], &json!("unknown_topic")),
        Some(topic) if exchange.only_validates() => {
            let uuid = topic["fields"]["topicUUID"].as_str().and_then(|it| it.parse().ok());
            let asked = Command::DeleteTopic(DeleteTopic { topic: uuid.unwrap_or_default() });
            check_preview(model, &asked, answer)
        }
        Some(_) if !is_logged => {
            Err(format!("no command in the log explains the answer {}", brief(&answer.body)))
        }
        Some(topic) => {
            same("the topic", &answer.body["fields"]["topicUUID"], &topic["fields"]["topicUUID"])
        }
    }))
}

/// If the proposer has placed the replicas, they must be right for a state that it may have read.
fn claim_of_placement<'a>(
    asked: &Command,
    logged: &Command,
    states: RangeInclusive<usize>,
) -> Option<Claim<'a>> {
    let (topic, lists) = placement_by_proposer(asked, logged)?;
    Some(Claim::new(states, move |model| {
        model.check_placement(topic, &lists).map_err(|rule| format!("placement: {rule}"))
    }))
}

/// The topic and the replicas of its new partitions, if the proposer has chosen them.
pub(crate) fn placement_by_proposer(
    asked: &Command,
    logged: &Command,
) -> Option<(Uuid, Vec<Vec<u32>>)> {
    let (topic, lists) = match (asked, logged) {
        (
            Command::CreateTopic(CreateTopic { layout: Some(Layout::Counts { .. }), .. }),
            Command::CreateTopic(CreateTopic { layout: Some(Layout::Assignments(lists)), .. }),
        ) => (Uuid::nil(), lists),
        (
            Command::CreatePartitions(CreatePartitions { assignments: None, .. }),
            Command::CreatePartitions(CreatePartitions { topic, assignments: Some(lists), .. }),
        ) => (*topic, lists),
        _ => return None,
    };
    let id = |broker: &BrokerRef| match broker {
        BrokerRef::Id(id) => id.get(),
        BrokerRef::Uuid(_) => u32::MAX,
    };
    Some((topic, lists.iter().map(|list| list.iter().map(id).collect()).collect()))
}

fn check_preview(model: &mut Model, asked: &Command, answer: &Answer) -> Checked {
    if let Some(all) = model.possible_choices(asked) {
        let fits = |content: &Proposed| match model.copy().run(content, &Placed::new()) {
            Ok(record) => record.is_some_and(|it| it["fields"] == answer.body["fields"]),
            Err(code) => answer.body["code"] == code,
        };
        let unexplained = || format!("no choice of leaders explains {}", brief(&answer.body));
        return all.iter().any(fits).then_some(()).ok_or_else(unexplained);
    }
    let Command::RegisterBroker(registration @ RegisterBroker { session: Some(session), .. }) =
        asked
    else {
        return compare_preview(model, asked, answer);
    };
    // The proposer chooses the default directory. Only the leader's memory tells whether the session
    // of a fenced broker is over.
    let chosen = serde_json::from_value(answer.body["fields"]["logDirs"].clone()).ok();
    let chosen = chosen.filter(|_| session.log_dirs == [Uuid::nil()]);
    let log_dirs: Vec<Uuid> = chosen.unwrap_or_else(|| session.log_dirs.clone());
    let over = model.broker_epoch(registration.broker_id.get()).and_then(|it| it.try_into().ok());
    let mut compare = |replaces| {
        let session = Some(Session { replaces, log_dirs: log_dirs.clone(), ..session.clone() });
        let asked = Command::RegisterBroker(RegisterBroker { session, ..registration.clone() });
        compare_preview(model, &asked, answer)
    };
    compare(None).or_else(|_| compare(over))
}

fn compare_preview(model: &mut Model, asked: &Command, answer: &Answer) -> Checked {
    let mut expected = match model.preview(asked) {
        Ok(record) => record.unwrap_or_default(),
        Err(code) => return same("the error code", &answer.body["code"], &json!(code)),
    };
    // The proposer chooses these values.
    let chosen: &[&str] = match asked {
        Command::CreateTopic(_) => &["topicUUID"],
        Command::RegisterBroker(_) => &["internalUUID", "logDirs"],
        Command::CreatePartitions(CreatePartitions { assignments: None, .. }) => {
            &["replicas", "ISR", "leader"]
        }
        _ => &[],
    };
    for name in chosen {
        expected["fields"][name] = answer.body["fields"][name].clone();
    }
    expected["timestamp"] = answer.body.get("timestamp").cloned().unwrap_or(Value::Null);
    same("the answer", &answer.body, &expected)
}
