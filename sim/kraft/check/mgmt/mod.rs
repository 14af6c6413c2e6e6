//! Uses stamps to check the answers to polls of `/broker_mgmt` and `/client_mgmt`.
//!
//! A stamp is a cluster time. Every record has the stamp of its last change, and every answer to a
//! poll has the stamp of the state that it shows. The checker collects the versions of each record
//! from all answers of a run. An answer with the stamp `O` must show the last version of each
//! record up to `O`, even if the node is behind:
//!
//! - A *current* snapshot has every record that is live at `O`. A *complete* snapshot also has
//!   closed brokers.
//! - A *diff* since `P` has exactly the changes after `P` and up to `O`, with closed brokers as
//!   deleted. A poller that sends its last offset therefore receives every change once.
//! - The kind of snapshot depends on the age `O − P`. Up to ten minutes, the snapshot is current.
//!   Above ten minutes, it is complete. With `?mode=diff` or `?history=`, an offset that was never
//!   issued also gets a complete snapshot.
//! - A version of a record is the same in all answers.
//! - Stamps agree with real time. If request A was answered before request B was sent, B's stamp is
//!   not earlier than A's. A poll therefore shows every write that was answered before the poll
//!   began, and offsets never go back.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;
use yakt_base::machine::Timestamp;
use yakt_sim_engine::record::Blame;
use yakt_sim_engine::record::exchanges::{Effect, Exchange};

mod poll;

pub(crate) use poll::Poll;
use poll::is_refused_poll;

/// Largest age of an offset that gets a current snapshot.
const CURRENT_AGE_MAX: Duration = Duration::from_mins(10);

/// Identifies the object that a record describes, by kind and id.
type Key = (Kind, String);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Broker,
    Topic,
    Partition,
    Producer,
}

/// One version of a record.
#[derive(Clone, Debug, Default)]
struct Version {
    fields: Option<Value>,
    closed: bool,
}

/// Every version of every record that a client received.
#[derive(Debug, Default)]
pub(crate) struct Versions {
    records: BTreeMap<Key, BTreeMap<u64, Version>>,
    /// The objects that changed at each stamp. One change may affect several objects: the fencing
    /// of a broker also changes its partitions.
    stamps: BTreeMap<u64, Vec<Key>>,
    /// The incarnation of each broker id at each stamp that a client received.
    incarnations: BTreeMap<u64, BTreeMap<u64, String>>,
    /// The broker id of each incarnation.
    broker_ids: BTreeMap<String, u64>,
    /// The brokers that may be closed: a client asked to unregister them, and the outcome is
    /// unknown. Each entry is the broker id or UUID from the request.
    open_closings: BTreeSet<String>,
    /// The broker ids of registrations with an unknown outcome.
    open_registrations: BTreeSet<u64>,
    /// The replicas of each partition. They never change, because the checked runs do not reassign
    /// partitions.
    replicas: BTreeMap<Key, Value>,
    /// The latest time of a complete poll. Only complete polls show closed brokers.
    complete_until: u64,
    /// Every offset in an answer.
    issued: BTreeSet<u64>,
    /// Every history id in an answer.
    histories: BTreeSet<String>,
}

/// Converts a time in an answer from seconds to microseconds.
pub(super) fn micros(value: &Value) -> Option<u64> {
    Timestamp::from_seconds_f64(value.as_f64()?).map(Timestamp::micros)
}

/// The key and the stamp of `record`.
fn key(record: &Value) -> Option<(Key, u64)> {
    let fields = &record["fields"];
    let text = |name: &str| fields[name].as_str().map(str::to_owned);
    let key = match record["name"].as_str()? {
        "RegisterBrokerRecord" => (Kind::Broker, text("internalUUID")?),
        "RegistrationChangeBrokerRecord" => (Kind::Broker, text("brokerId")?),
        "TopicRecord" => (Kind::Topic, text("topicUUID")?),
        "PartitionRecord" => {
            (Kind::Partition, format!("{}/{}", text("topicUUID")?, fields["partitionId"]))
        }
        "ProducerIdsRecord" => (Kind::Producer, fields["producerId"].to_string()),
        _ => return None,
    };
    Some((key, micros(&record["timestamp"])?))
}

/// All records that `answer` shows.
pub(super) fn all_records(answer: &Value) -> impl Iterator<Item = &Value> {
    let single = answer["fields"].is_object().then_some(answer);
    single.into_iter().chain(records(&answer["records"])).chain(records(&answer["upserted"]))
}

fn records(parts: &Value) -> impl Iterator<Item = &Value> {
    parts
        .as_object()
        .into_iter()
        .flat_map(|parts| parts.values())
        .filter_map(Value::as_array)
        .flatten()
}

/// The broker that `exchange` asks to unregister, as the request names it.
fn closed_by(exchange: &Exchange) -> Option<String> {
    if let Some(broker) = exchange.path().strip_prefix("/unregister_broker/") {
        return Some(broker.to_owned());
    }
    let sent = exchange.request.body.as_ref().filter(|_| exchange.path() == "/update_broker")?;
    let body = if sent["fields"].is_object() { &sent["fields"] } else { sent };
    let names = ["brokerId", "internalUUID"].map(|name| &body[name]);
    let named = names.into_iter().find(|name| !name.is_null())?;
    let name = named.as_str().map_or_else(|| named.to_string(), str::to_owned);
    (body["brokerStatus"] == "CLOSED").then_some(name)
}

/// The id of the broker that `exchange` asks to register.
fn registered_by(exchange: &Exchange) -> Option<u64> {
    let body = exchange.request.body.as_ref().filter(|_| exchange.path() == "/register_broker")?;
    body["brokerId"].as_u64().or_else(|| body["fields"]["brokerId"].as_u64())
}

/// Checks that the replicas of the partition `key` have not changed, and that its ISR contains only
/// replicas.
fn learn_replicas(
    replicas: &mut BTreeMap<Key, Value>,
    key: &Key,
    fields: &Value,
) -> Result<(), String> {
    let lists = ["replicas", "removingReplicas", "addingReplicas"].map(|name| fields[name].clone());
    let lists = Value::from(lists.to_vec());
    let known = replicas.entry(key.clone()).or_insert_with(|| lists.clone());
    if *known != lists {
        return Err(format!("{key:?} had the replicas {known}, but is shown as {fields}"));
    }
    let held = &known[0];
    let holds = |broker: &Value| held.as_array().is_some_and(|held| held.contains(broker));
    let in_sync = fields["ISR"].as_array().map(Vec::as_slice).unwrap_or_default();
    if let Some(other) = in_sync.iter().find(|broker| !holds(broker)) {
        return Err(format!(
            "{key:?}: broker {other} is in the ISR, but is not a replica: {fields}"
        ));
    }
    if in_sync.is_empty() && fields["leader"].as_str().is_some_and(|leader| !leader.is_empty()) {
        return Err(format!("{key:?} has a leader that is not in sync: {fields}"));
    }
    Ok(())
}

impl Versions {
    /// Adds the versions in one answer.
    ///
    /// # Errors
    ///
    /// A record that another answer shows differently under the same stamp.
    pub(crate) fn learn(&mut self, answer: &Value) -> Result<(), String> {
        for record in all_records(answer) {
            let Some((key, stamp)) = key(record) else { continue };
            let whole = record["name"] != "RegistrationChangeBrokerRecord";
            let versions = self.records.entry(key.clone()).or_default();
            if !versions.contains_key(&stamp) {
                self.stamps.entry(stamp).or_default().push(key.clone());
            }
            if key.0 == Kind::Partition {
                learn_replicas(&mut self.replicas, &key, &record["fields"])?;
            }
            let version = versions.entry(stamp).or_default();
            version.closed |= record["fields"]["brokerStatus"] == "CLOSED";
            if !whole {
                continue;
            }
            if let Some(broker) = record["fields"]["brokerId"].as_u64()
                && key.0 == Kind::Broker
            {
                self.broker_ids.insert(key.1.clone(), broker);
                self.incarnations.entry(broker).or_default().insert(stamp, key.1.clone());
            }
            match &version.fields {
                Some(known) if *known != record["fields"] => {
                    return Err(format!(
                        "{key:?} of {stamp} was shown as {known} and as {}",
                        record["fields"]
                    ));
                }
                Some(_) => {}
                None => version.fields = Some(record["fields"].clone()),
            }
        }
        Ok(())
    }

    /// The last version of `key` up to the cluster time `offset`.
    fn last(&self, key: &Key, offset: u64) -> Option<(u64, &Version)> {
        let (stamp, version) = self.records.get(key)?.range(..=offset).next_back()?;
        Some((*stamp, version))
    }

    /// Whether the broker `key` must have been closed by the cluster time `offset`, although no
    /// answer shows it. This is the case if the same broker id has registered again by then. (Found
    /// by simulation: swarm, seed 1000000825.)
    fn is_superseded(&self, (kind, uuid): &Key, stamp: u64, offset: u64) -> bool {
        let Some(broker) = self.broker_ids.get(uuid).filter(|_| *kind == Kind::Broker) else {
            return false;
        };
        let incarnations = self.incarnations.get(broker);
        let mut later = incarnations.into_iter().flat_map(|known| known.range(stamp + 1..));
        later.any(|(first, other)| *first <= offset && other != uuid)
    }

    /// Whether the broker `key` may be closed, although no answer shows it. This is so if a client
    /// asked to unregister the broker, the outcome is unknown, and no complete poll followed. It
    /// happens in a run that ends without a majority. (Found by simulation: swarm, seed 770000110.)
    fn is_uncertain(&self, key: &Key, offset: u64) -> bool {
        let (kind, uuid) = key;
        if *kind != Kind::Broker || offset <= self.complete_until {
            return false;
        }
        match self.broker_ids.get(uuid) {
            Some(id) => {
                self.open_closings.contains(&id.to_string()) || self.open_closings.contains(uuid)
            }
            // This broker appeared only in change records, which contain its UUID but not its
            // integer id.
            None => self.records.contains_key(key) && !self.open_closings.is_empty(),
        }
    }

    /// Whether the broker `key` may have been registered and closed, although no answer shows it.
    /// This is so if a registration of its `id` has an unknown outcome, and no complete poll
    /// followed. (Found by simulation: swarm, seed 80000000611.)
    fn is_unseen(&self, key: &Key, id: Option<u64>, offset: u64) -> bool {
        let asked = id.is_some_and(|id| self.open_registrations.contains(&id));
        asked && offset > self.complete_until && !self.records.contains_key(key)
    }

    /// Remembers the broker that `exchange` asks to register or to unregister, if the outcome is
    /// unknown.
    fn note_unknown(&mut self, exchange: &Exchange) {
        if exchange.effect() == Effect::Unknown {
            self.open_closings.extend(closed_by(exchange));
            self.open_registrations.extend(registered_by(exchange));
        }
    }

    /// Judges a list of active brokers. Each broker in the list must be alive, and must be shown as
    /// it was at the list's offset.
    ///
    /// Missing brokers are not judged here, because a fencing may have an unknown outcome. The
    /// search for a linearizable order judges them, except in stale lists.
    ///
    /// # Errors
    ///
    /// A wrong record.
    fn judge_list(&self, list: &Value) -> Result<(), String> {
        let Some(offset) = micros(&list["offset"]) else {
            return Err(format!("a list without an offset: {list}"));
        };
        let mut shown = BTreeSet::new();
        for record in records(&list["records"]) {
            let Some((key, stamp)) = key(record).filter(|(key, _)| key.0 == Kind::Broker) else {
                return Err(format!("an unexpected record {record}"));
            };
            let last = self.last(&key, offset).map(|(last, _)| last);
            if last != Some(stamp) || self.is_superseded(&key, stamp, offset) {
                return Err(format!(
                    "{key:?} is listed as of {stamp} at {offset}, but it changed at {last:?} or was closed"
                ));
            }
            if record["fields"]["brokerStatus"] != "ALIVE" {
                return Err(format!("{key:?} is listed as active, but is not alive: {record}"));
            }
            if !shown.insert(record["fields"]["brokerId"].to_string()) {
                return Err(format!(
                    "{key:?} is listed together with another broker of the same id"
                ));
            }
        }
        Ok(())
    }

    /// Judges a poll. The answer must contain every record that the rules of this module require,
    /// and no others.
    ///
    /// # Errors
    ///
    /// A wrong record.
    pub(crate) fn judge(&self, poll: &Poll<'_>) -> Result<(), String> {
        let Poll { offset, previous, kind, .. } = *poll;
        let age = Duration::from_micros(offset.saturating_sub(previous));
        // An offset was certainly not issued if it lies in the future, or if the request's history
        // id appears in no answer. Otherwise, it may be foreign if it appears in no answer itself.
        let is_of_another =
            poll.asks_history.is_some_and(|history| !self.histories.contains(history));
        let is_foreign = (poll.asks_diff || poll.asks_history.is_some())
            && (previous > offset
                || is_of_another
                || (kind == "complete" && !self.issued.contains(&previous)));
        let expected = match (age <= CURRENT_AGE_MAX && !is_foreign, poll.asks_diff) {
            (false, _) => "complete",
            (true, true) => "diff",
            (true, false) => "current",
        };
        if kind != expected {
            return Err(format!(
                "the snapshot is {kind} for an offset of age {age:?}, but should be {expected}"
            ));
        }
        let since = if kind == "diff" { previous } else { 0 };
        let part = if kind == "diff" { "upserted" } else { "records" };
        let mut shown: BTreeMap<Key, u64> = BTreeMap::new();
        for record in records(&poll.body[part]) {
            let Some((key, stamp)) = key(record) else {
                return Err(format!("an unexpected record {record}"));
            };
            if record["name"] == "RegistrationChangeBrokerRecord" {
                continue;
            }
            if !poll.sees(key.0) {
                return Err(format!("{key:?} is shown in `client_mgmt`, but is only for brokers"));
            }
            if stamp > offset || (kind == "diff" && stamp <= since) {
                return Err(format!(
                    "{key:?} of {stamp} is outside the {kind} from {since} to {offset}"
                ));
            }
            if shown.insert(key.clone(), stamp).is_some() {
                return Err(format!("{key:?} is shown twice"));
            }
        }
        let mut deleted: BTreeMap<Key, Option<u64>> = BTreeMap::new();
        for broker in records(&poll.body["deleted"]) {
            let uuid = broker["internalUUID"].as_str().unwrap_or_default();
            deleted.insert((Kind::Broker, uuid.to_owned()), broker["brokerId"].as_u64());
        }
        // Only a diff lists deleted brokers. They were closed after the offset at which the diff
        // begins.
        let wrong = deleted.iter().find(|(key, id)| {
            let last = self.last(key, offset);
            let closed = last.is_some_and(|(stamp, version)| {
                version.closed && stamp > since || self.is_superseded(key, stamp, offset)
            });
            let closed =
                closed || self.is_uncertain(key, offset) || self.is_unseen(key, **id, offset);
            kind != "diff" || !closed
        });
        if let Some((key, _)) = wrong {
            return Err(format!("{key:?} is deleted in a {kind} from {since} to {offset}"));
        }
        let from = since + u64::from(kind == "diff");
        let changed = (from <= offset).then(|| self.stamps.range(from..=offset));
        for key in changed.into_iter().flatten().flat_map(|(_, keys)| keys) {
            let Some((stamp, version)) = self.last(key, offset).filter(|_| poll.sees(key.0)) else {
                continue;
            };
            let closed = version.closed || self.is_superseded(key, stamp, offset);
            let live = !closed || kind == "complete";
            let told = shown.remove(key);
            // A diff lists a closed broker as deleted. A current snapshot omits it.
            let gone = kind == "diff" && closed;
            let uncertain = !closed && self.is_uncertain(key, offset);
            if live && told.is_none() && !uncertain {
                return Err(format!(
                    "{key:?} of {stamp} is missing in a {kind} from {since} to {offset}"
                ));
            }
            if let Some(told) = told
                && (!live || told != stamp || closed != version.closed)
            {
                return Err(format!(
                    "{key:?} is shown as of {told} in a {kind} from {since} to {offset}, but was last changed at {stamp} (closed: {closed})"
                ));
            }
            if gone && !deleted.contains_key(key) {
                return Err(format!(
                    "{key:?}, closed at {stamp}, is not deleted in a diff from {since} to {offset}"
                ));
            }
            if !gone && deleted.contains_key(key) && !uncertain {
                return Err(format!(
                    "{key:?} of {stamp} is deleted in a diff from {since} to {offset}"
                ));
            }
            // The loop visits a key once for each of its versions, so the key must stay in `shown`.
            if let Some(told) = told {
                shown.insert(key.clone(), told);
            }
        }
        for (key, stamp) in shown {
            if self.last(&key, offset).is_none_or(|(last, _)| last != stamp) {
                return Err(format!("{key:?} of {stamp} is shown, but no such version exists"));
            }
        }
        Ok(())
    }
}

/// An answered operation, with the stamp in its answer, and the real times of its request and
/// answer.
#[derive(Clone, Copy, Debug)]
struct Stamped {
    number: usize,
    begun: u64,
    ended: u64,
    stamp: u64,
    writes: bool,
}

/// Checks that stamps agree with real time.
fn check_real_time(mut events: Vec<Stamped>) -> Result<(), Blame> {
    let mut by_end = events.clone();
    by_end.sort_by_key(|event| event.ended);
    events.sort_by_key(|event| event.begun);
    let mut ended = by_end.iter().peekable();
    let mut latest: Option<Stamped> = None;
    for event in &events {
        while let Some(before) = ended.next_if(|before| before.ended < event.begun) {
            if latest.is_none_or(|latest| latest.stamp < before.stamp) {
                latest = Some(*before);
            }
        }
        // The stamp of a write is later than every stamp before it. A read may have the same stamp
        // as the operation before it.
        let back = latest.filter(|latest| {
            latest.stamp > event.stamp
                || (event.writes && latest.stamp == event.stamp && latest.number != event.number)
        });
        if let Some(latest) = back {
            let what = format!(
                "cluster time went back: an answer with {} arrived before this request was sent, but the answer to this request has {}",
                latest.stamp, event.stamp
            );
            return Err((event.number, what));
        }
    }
    Ok(())
}

/// Judges all `exchanges` of a run. `begun` returns the time at which the operation of an exchange
/// began, or `None` if the exchange is only a repetition.
///
/// # Errors
///
/// The first broken rule, and the number of the exchange that shows it.
pub(crate) fn check(
    exchanges: &[Exchange],
    begun: &dyn Fn(usize) -> Option<u64>,
) -> Result<(), Blame> {
    let mut versions = Versions::default();
    let mut stamped = Vec::new();
    for (number, exchange) in exchanges.iter().enumerate() {
        versions.note_unknown(exchange);
        if let Some(poll) = Poll::of(exchange).filter(|poll| poll.kind == "complete") {
            versions.complete_until = versions.complete_until.max(poll.offset);
        }
        let Effect::Decided(answer) = exchange.effect() else { continue };
        if !answer.status.is_success() {
            continue;
        }
        versions.learn(&answer.body).map_err(|what| (number, what))?;
        versions.histories.extend(answer.body["history"].as_str().map(str::to_owned));
        // A node that has applied no command yet has no cluster time, and shows 0.
        versions.issued.extend(micros(&answer.body["offset"]).filter(|offset| *offset > 0));
        let (Some(begun), Some(ended)) = (begun(number), exchange.ended) else { continue };
        let writes = exchange.request.method != hyper::Method::GET;
        let stamp =
            if writes { micros(&answer.body["timestamp"]) } else { micros(&answer.body["offset"]) };
        let Some(stamp) = stamp.filter(|_| !exchange.is_stale()) else { continue };
        stamped.push(Stamped { number, begun, ended, stamp, writes });
    }
    check_real_time(stamped)?;
    for (number, exchange) in exchanges.iter().enumerate() {
        match Poll::of(exchange) {
            Some(poll) => versions.judge(&poll).map_err(|what| (number, what))?,
            None if exchange.path() == "/get_active_brokers" => {
                let Some(Ok(answer)) = &exchange.answer else { continue };
                if answer.status.is_success() {
                    versions.judge_list(&answer.body).map_err(|what| (number, what))?;
                }
            }
            None if is_refused_poll(exchange) => {
                return Err((number, "a valid poll is refused".to_owned()));
            }
            None => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
