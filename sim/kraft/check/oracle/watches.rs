//! The streams of `/watch`. A stream has every record that its filter selects, once and in order.
//! A snapshot in it has the selected objects of one state.

use serde_json::{Value, json};
use yakt_base::machine::Timestamp;
use yakt_controller::kafka::protocol::records::LogRecord;
use yakt_sim_engine::record::exchanges::Exchange;
use yakt_sim_engine::record::request::Answer;

use super::{Checked, Claim, Logged, Oracle, flatten, items, kafka, parameter, same, same_items};

/// The query of a watch.
#[derive(Clone, Copy)]
struct Filter<'a> {
    is_complete: bool,
    kinds: Option<&'a str>,
    topic: Option<&'a str>,
    /// The record that created `topic`.
    created: Option<&'a Value>,
    /// The record that deleted `topic`. Later configs under its name belong to another topic.
    removed: Option<&'a Value>,
}

impl Filter<'_> {
    fn selects(&self, record: &Value) -> bool {
        let fields = &record["fields"];
        let is_own_config = |created: &Value| {
            fields["resourceType"] == "TOPIC"
                && fields["resourceName"] == created["fields"]["name"]
                && record["timestamp"].as_f64() >= created["timestamp"].as_f64()
                && self
                    .removed
                    .is_none_or(|it| record["timestamp"].as_f64() < it["timestamp"].as_f64())
        };
        let is_of = |topic| fields["topicUUID"] == topic || self.created.is_some_and(is_own_config);
        self.kinds.is_none_or(|kinds| kinds.split(',').any(|kind| record["name"] == kind))
            && self.topic.is_none_or(is_of)
    }

    /// Compares the records that were `sent` with the selected ones among `all`. A complete watch
    /// has no other filter here, and also shows what brokers have `fetched`.
    fn compare(&self, what: &str, sent: &[Value], all: &[Value], fetched: &[LogRecord]) -> Checked {
        if self.is_complete {
            return kafka::compare_complete(what, sent, all, fetched);
        }
        let due = all.iter().filter(|it| self.selects(it));
        same_items(what, sent, &due.cloned().collect::<Vec<_>>())
    }
}

/// The name, the id and the data of each complete event.
fn events(text: &str) -> impl Iterator<Item = (&str, Option<u64>, Value)> {
    let complete = text.rsplit_once("\n\n").map_or("", |(complete, _)| complete);
    complete.split("\n\n").map(|event| {
        let line = |name: &str| event.lines().rev().find_map(|line| line.strip_prefix(name));
        let id = line("id: ").and_then(|id| id.split('-').next()?.parse().ok());
        let data = line("data: ").and_then(|data| serde_json::from_str(data).ok());
        (line("event: ").unwrap_or_default(), id, data.unwrap_or_default())
    })
}

impl Logged {
    /// The offset after the last record.
    fn end(&self) -> u64 {
        self.offset + self.records.len() as u64
    }
}

impl Oracle {
    /// Checks the batches of a stream, and returns the claims of its snapshots.
    pub(super) fn claims_of_watch<'a>(
        &'a self,
        exchange: &'a Exchange,
        answer: &Answer,
    ) -> Result<Vec<Claim<'a>>, String> {
        let filter = self.filter(exchange);
        // The offset of the first record that the watcher lacks.
        let mut next = match parameter(exchange, "since").and_then(|it| it.parse::<f64>().ok()) {
            None => exchange.path().rsplit('/').next().and_then(|it| it.parse::<u64>().ok()),
            Some(_) if parameter(exchange, "allowGap") == Some("true") => None,
            Some(since) => {
                let is_known =
                    |it: &&Logged| Timestamp::from_micros(it.stamp).seconds_f64() <= since;
                Some(self.log.iter().take_while(is_known).last().map_or(0, Logged::end))
            }
        };
        let (mut objects, mut claims) = (Vec::new(), Vec::new());
        for (name, id, data) in events(answer.body.as_str().unwrap_or_default()) {
            match (name, id) {
                ("batch", Some(id)) => {
                    let offset = data["offset"].as_u64().unwrap_or_default();
                    self.check_skipped(filter, next.unwrap_or(offset), offset)?;
                    self.check_batch(filter, offset, id, &data)?;
                }
                ("progress", Some(id)) => self.check_skipped(filter, next.unwrap_or(id), id)?,
                ("snapshot", _) => objects.clear(),
                ("objects", _) => objects.extend_from_slice(items(&data["records"])),
                ("ready", Some(id)) => {
                    let state = self.log.partition_point(|logged| logged.end() <= id);
                    let objects = std::mem::take(&mut objects);
                    claims.push(Claim::new(state..=state, move |model| {
                        same("the offset of a snapshot", &json!(id), &json!(model.records))?;
                        filter.compare(
                            "the objects",
                            &objects,
                            &flatten(&model.image(false)),
                            &model.snapshot(),
                        )
                    }));
                }
                _ => {}
            }
            next = id.or(next);
        }
        Ok(claims)
    }

    fn filter<'a>(&'a self, exchange: &'a Exchange) -> Filter<'a> {
        let topic = parameter(exchange, "topicUUID");
        let find = |name: &str| {
            let mut records = self.log.iter().flat_map(|logged| &logged.records);
            let topic = topic?;
            records.find(|it| it["name"] == name && it["fields"]["topicUUID"] == topic)
        };
        let (created, removed) = (find("TopicRecord"), find("RemoveTopicRecord"));
        Filter {
            is_complete: parameter(exchange, "complete") == Some("true")
                && self.model.kafka.is_some(),
            kinds: parameter(exchange, "kinds"),
            topic,
            created,
            removed,
        }
    }

    /// The commands with records at `offset` or later.
    fn batches_from(&self, offset: u64) -> impl Iterator<Item = &Logged> {
        let first = self.log.partition_point(|logged| logged.end() <= offset);
        self.log[first..].iter().filter(|logged| !logged.records.is_empty())
    }

    /// Checks that the filter selects no record from offset `from` to offset `to`.
    fn check_skipped(&self, filter: Filter<'_>, from: u64, to: u64) -> Checked {
        if to < from {
            return Err(format!("the stream went back from offset {from} to {to}"));
        }
        let mut skipped = self.batches_from(from).take_while(|logged| logged.offset < to);
        skipped.try_for_each(|logged| {
            filter.compare("the skipped records", &[], &logged.records, &logged.fetched)
        })
    }

    fn check_batch(&self, filter: Filter<'_>, offset: u64, id: u64, data: &Value) -> Checked {
        let logged = self.batches_from(offset).next().ok_or("a batch is not in the log")?;
        let expected = json!([logged.offset, logged.end(), logged.term]);
        same("a batch's offset, id and term", &json!([offset, id, data["term"]]), &expected)?;
        filter.compare(
            "the records of a batch",
            items(&data["records"]),
            &logged.records,
            &logged.fetched,
        )
    }
}
