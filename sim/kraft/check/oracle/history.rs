//! The history of changes.
//!
//! - Each command's entry must fit the model's records, and the earlier values in the model's log.
//! - The name of a topic must find each entry about single partitions of it.
//! - A write that succeeds over HTTP must be named as such. `kafka::judge` compares Kafka's callers.
//! - A page must have exactly these entries, from any node and after any restart.
//! - The audit log's line about an unclean election is no sign of a loop, if the model has it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use serde_json::{Value, json};
use yakt_base::machine::Timestamp;
use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::{Command, ElectionCause, HistoryEntry, HistoryQuery, State};
use yakt_sim_engine::record::exchanges::Exchange;
use yakt_sim_engine::record::request::Answer;
use yakt_sim_model::Model;

use super::{Checked, Claim, Logged, Oracle, items, parameter, same};

/// The actions that may write records without changing a value.
const REWRITING: [&str; 3] = ["alter_configs", "update_broker", "update_features"];

/// The actions that no node takes by itself.
const REQUESTED: [&str; 7] = [
    "create_topic",
    "delete_topic",
    "create_partitions",
    "alter_configs",
    "create_acls",
    "delete_acls",
    "alter_user",
];

/// The actions that are about single partitions.
const LISTING: [&str; 6] = [
    "advance_job",
    "alter_job",
    "alter_partition",
    "elect_leaders",
    "reassign_partition",
    "repair_partitions",
];

/// The nodes' entry for their last command, which has `stamp`.
pub(super) fn entry_in(state: &State, stamp: u64) -> Option<HistoryEntry> {
    let mut query = HistoryQuery::default();
    (query.since, query.routine) = (Some(Timestamp::from_micros(stamp)), true);
    state.history().page(&query, true).ok()?.entries.pop()
}

/// The action of a command that has an entry exactly if it writes records.
fn action_of(command: &Proposed) -> Option<&'static str> {
    Some(match command.command()? {
        Command::RegisterBroker(_) | Command::Register { .. } => "register_broker",
        Command::UpdateBroker(_) => "update_broker",
        Command::UnregisterBroker(_) => "unregister_broker",
        Command::FenceBroker(_) => "fence_broker",
        Command::UnfenceBroker(_) => "unfence_broker",
        Command::BeginShutdown(_) => "shut_down_broker",
        Command::CreateTopic(_) => "create_topic",
        Command::DeleteTopic(_) => "delete_topic",
        Command::CreatePartition(_) | Command::CreatePartitions(_) => "create_partitions",
        Command::AlterPartition(_) => "alter_partition",
        Command::ReassignPartition(_) | Command::ReassignEqually(_) => "reassign_partition",
        Command::RegisterProducer(_) | Command::AllocateProducerIds(_) => "allocate_producer_ids",
        Command::InstallLeaders(it) if it.cause == ElectionCause::Repair => "repair_partitions",
        Command::ElectLeaders(_) | Command::InstallLeaders(_) => "elect_leaders",
        Command::AlterConfigs(_)
        | Command::AlterKafkaConfigs { .. }
        | Command::ForwardConfigs { .. } => "alter_configs",
        Command::UpdateFeature(_) | Command::UpdateFeatures(_) | Command::TurnOnEligible => {
            "update_features"
        }
        Command::AlterAcls { exist: true, .. } => "create_acls",
        Command::AlterAcls { exist: false, .. } => "delete_acls",
        Command::AlterScram { .. } => "alter_user",
        Command::AlterQuotas { .. } => "alter_quotas",
        Command::CreateToken(_) => "create_token",
        _ => return None,
    })
}

/// The fields of the last record in `log` that has the name of `record`, and its values for `keys`.
fn previous<'a>(log: &'a [Logged], record: &Value, keys: &[&str]) -> Option<&'a Value> {
    let (mut all, fields) =
        (log.iter().flat_map(|it| it.baseline.iter().chain(&it.records)), &record["fields"]);
    let found = all.rfind(|it| match it["name"].as_str() {
        Some("RemoveTopicRecord") => {
            fields["resourceType"] == "TOPIC" && it["fields"]["name"] == fields["resourceName"]
        }
        _ => {
            it["name"] == record["name"] && keys.iter().all(|key| it["fields"][key] == fields[key])
        }
    });
    found.map(|it| &it["fields"])
}

/// Counts the `records` whose partition was not recovering, and lacked their leader in its ISR. One
/// command can have thousands, so this reads `log` only once.
fn unclean_among<'a>(records: impl Iterator<Item = &'a Value>, log: &'a [Logged]) -> usize {
    let key = |it: &'a Value| {
        let fields = &it["fields"];
        (it["name"].as_str(), fields["topicUUID"].as_str(), fields["partitionId"].to_string())
    };
    let mut leaders = BTreeMap::<_, Vec<&Value>>::new();
    // A cancelled move leaves its partition without an ISR, until the logs are compared.
    for record in records.filter(|it| !items(&it["fields"]["ISR"]).is_empty()) {
        leaders.entry(key(record)).or_default().push(&record["fields"]["ISR"][0]);
    }
    let mut unclean = 0;
    for record in log.iter().flat_map(|it| it.baseline.iter().chain(&it.records)).rev() {
        if leaders.is_empty() {
            break;
        }
        let before = &record["fields"];
        if let Some(elected) = leaders.remove(&key(record))
            && before["recovering"] == false
        {
            unclean += elected.into_iter().filter(|it| !items(&before["ISR"]).contains(it)).count();
        }
    }
    unclean
}

/// The recovering partitions in `records` with their leaders, in the form of the audit log.
pub(super) fn recovering_in(records: &[Value], model: &Model) -> BTreeSet<String> {
    let named = |fields: &Value| {
        let topic = model.topic_name(fields["topicUUID"].as_str()?.parse().ok()?)?;
        Some(format!("\"{topic}-{}\" leader={}", fields["partitionId"], fields["ISR"][0]))
    };
    let all = records.iter().map(|it| &it["fields"]);
    all.filter(|it| it["recovering"] == true).filter_map(named).collect()
}

/// Judges the entry of the command `last`.
pub(super) fn check_entry(last: &Logged, earlier: &[Logged]) -> Checked {
    if let Some(before) = earlier.last().map(|it| it.version).filter(|it| *it != last.version) {
        let entry = last.entry.as_ref().map(|it| json!([it.action, it.changes]));
        let after = last.version;
        let fields = [
            ("format", before.format.into(), after.format.into()),
            ("machine", before.machine, after.machine),
        ];
        let changes = fields.into_iter().filter(|(_, old, new)| old != new).map(|(field, old, new)| {
            json!({"field": field, "before": old.to_string(), "after": new.to_string()})
        });
        // The history has activations from version 5 on.
        let expected =
            json!((after.machine >= 5).then(|| ("upgrade", changes.collect::<Vec<_>>())));
        return same("the upgrade in the history", &json!(entry), &expected);
    }
    let Some(action) = action_of(&last.command.content) else { return Ok(()) };
    let action = (!last.records.is_empty()).then_some(action);
    let found = last.entry.as_ref().map(|it| &it.action);
    same("the action in the history", &json!(found), &json!(action))?;
    let Some(entry) = &last.entry else { return Ok(()) };
    let mut partitions = 0;
    for record in &last.records {
        let fields = &record["fields"];
        match record["name"].as_str().unwrap_or_default() {
            "TopicRecord" | "RemoveTopicRecord" => {
                same("the topic in the history", &json!(entry.name), &fields["name"])?;
                let len = |it: &Value| Some(it["last"].as_u64()? + 1 - it["first"].as_u64()?);
                partitions += items(&fields["partitions"]).iter().filter_map(len).sum::<u64>();
            }
            "PartitionRecord" => partitions += 1,
            "ConfigRecord" if fields["resourceName"] == entry.name => {
                check_config(entry, record, earlier)?;
            }
            _ => {}
        }
    }
    let recovering = last.records.iter().filter(|it| it["fields"]["recovering"] == true);
    let (unclean, recovering) = (unclean_among(recovering.clone(), earlier), recovering.count());
    // These records do not show whether a partition that was still recovering had an eligible leader.
    let counts = json!([partitions, entry.unclean_elections.clamp(unclean, recovering)]);
    same(
        "the counts in the history",
        &json!([entry.partitions, entry.unclean_elections]),
        &counts,
    )?;
    if REWRITING.contains(&&*entry.action) {
        let is_idle = entry.changes.is_empty() && partitions == 0;
        same("whether the entry is routine", &json!(entry.routine), &json!(is_idle))?;
    }
    let mut secrets =
        entry.changes.iter().filter(|it| entry.kind == "user" || it.field.ends_with("password"));
    let shown = secrets.find(|it| it.before.iter().chain(&it.after).any(|it| it != "[hidden]"));
    shown.map_or(Ok(()), |it| Err(format!("the history shows the secret {it:?}")))
}

/// Searches the nodes' history for the command `last`, by each topic that the model has changed.
pub(super) fn check_search(last: &Logged, model: &Model, state: &State) -> Checked {
    let Some(entry) = last.entry.as_ref().filter(|it| LISTING.contains(&&*it.action)) else {
        return Ok(());
    };
    let topics: BTreeSet<_> =
        last.records.iter().filter_map(|it| it["fields"]["topicUUID"].as_str()).collect();
    let mut query = HistoryQuery::default();
    (query.since, query.routine) = (Some(entry.timestamp), true);
    for name in topics.into_iter().filter_map(|it| model.topic_name(it.parse().ok()?)) {
        query.name = Some(name.clone());
        if state.history().page(&query, true)?.entries.is_empty() {
            return Err(format!("the history of topic {name} lacks this {}", entry.action));
        }
    }
    Ok(())
}

fn check_config(entry: &HistoryEntry, record: &Value, earlier: &[Logged]) -> Checked {
    let fields = &record["fields"];
    let before = previous(earlier, record, &["resourceType", "resourceName", "name"]);
    let values = [before.and_then(|it| it["value"].as_str()), fields["value"].as_str()];
    let fits = |shown: Option<&str>, value: Option<&str>| match shown.zip(value) {
        Some(("[hidden]", _)) => fields["resourceType"] == "BROKER",
        Some((shown, value)) => {
            shown.strip_suffix('…').map_or(shown == value, |it| value.starts_with(it))
        }
        None => shown == value,
    };
    // An entry about several features names the owner of a config, as in "NAME of OWNER".
    match entry.changes.iter().find(|it| fields["name"].as_str() == it.field.split(" of ").next()) {
        None if values[0] == values[1] || entry.omitted_changes > 0 => Ok(()),
        Some(it)
            if fits(it.before.as_deref(), values[0]) && fits(it.after.as_deref(), values[1]) =>
        {
            Ok(())
        }
        found => Err(format!("the history has {found:?} for {}, not {values:?}", fields["name"])),
    }
}

/// One of the `commands` that can have answered a request must not have come by Kafka's protocol.
pub(super) fn check_way<'a>(commands: impl Iterator<Item = &'a Logged>) -> Checked {
    let ways: Vec<_> = commands.map(|it| it.entry.as_ref().map(|it| it.via.as_str())).collect();
    if !ways.is_empty() && ways.iter().all(|it| matches!(it, Some("kafka" | "broker"))) {
        return Err("the history ascribes this request to a client of Kafka".to_owned());
    }
    Ok(())
}

impl Oracle {
    /// The index of the command that has held the unclean election in `line` of the audit log.
    pub(crate) fn command_behind(&self, line: &str) -> Option<u64> {
        let (election, id) =
            line.strip_prefix("unclean election partition=")?.rsplit_once(" id=")?;
        let command = self.log.get(self.state_at(id.parse().ok()?)?.checked_sub(1)?)?;
        let named: Vec<_> = election.split(' ').take(2).collect();
        command.recovering.contains(&named.join(" ")).then_some(command.index)
    }

    pub(super) fn claim_of_history<'a>(
        &'a self,
        exchange: &'a Exchange,
        answer: &'a Answer,
        states: RangeInclusive<usize>,
    ) -> Claim<'a> {
        let first = if exchange.is_stale() { 0 } else { *states.start() };
        Claim::new(first..=*states.end(), move |model| {
            self.check_page(exchange, &answer.body, model.now)
        })
    }

    fn check_page(&self, exchange: &Exchange, page: &Value, now: u64) -> Checked {
        let asked = |name| parameter(exchange, name);
        let limit = asked("limit").and_then(|it| it.parse().ok()).unwrap_or(100);
        let is_wanted = |it: &&HistoryEntry| {
            it.id <= now
                && asked("action")
                    .map_or(!it.routine || asked("routine").is_some(), |action| it.action == action)
        };
        let mut all = self.log.iter().rev().filter_map(|it| it.entry.as_ref()).filter(is_wanted);
        let entries: Vec<_> = all.by_ref().take(limit).collect();
        same("the history", &page["entries"], &json!(entries))?;
        same("next", &page["next"], &json!(all.next().and(entries.last()).map(|it| it.id)))?;
        let nameless =
            entries.iter().find(|it| it.caller.is_none() && REQUESTED.contains(&&*it.action));
        nameless.map_or(Ok(()), |it| Err(format!("{it:?} has no caller")))
    }
}
