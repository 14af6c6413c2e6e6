//! Requests in a schedule, in place of the seeds of a generator.
//!
//! A drawn operation of a tool, a job or a retry has a kind and a seed, because its details depend on the
//! metadata. The run writes its requests to the trace, from which `shrink` and `replay --store` take
//! them. Ids differ between runs, so a request has `<topic open=ID>` in place of an ID. The name
//! counts if its object exists.

use std::cell::RefCell;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use yakt_metadata::State;
use yakt_sim_engine::check::judge::machine;
use yakt_sim_engine::check::nanos;
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::cluster::service::Pinned;
use yakt_sim_engine::load::Session;
use yakt_sim_engine::load::client::Client;
use yakt_sim_engine::load::operation::{Operation, STORED};
use yakt_sim_engine::record::hosts::{client_host, node_of};
use yakt_sim_engine::record::request::Request;

use super::retries;

/// A puppet mostly claims to be this far ahead, so that it holds up no controlled shutdown.
pub(super) const LEAD_OFFSETS: i64 = 1_000_000;

/// A request, with its time and its address.
type Taped = (u64, String, Value);

thread_local! {
    /// By host, the frames of the drawn operation under way. Each run has its own thread.
    static TAPES: RefCell<BTreeMap<String, Vec<Taped>>> = const { RefCell::new(BTreeMap::new()) };
}

/// A request in Kafka's protocol.
#[derive(Serialize, Deserialize)]
pub(super) struct Frame {
    /// Its bytes, escaped as in a URL.
    frame: String,
    /// The number of its connection with TLS, and the user in the certificate.
    pub(super) tls: Option<(u64, Option<String>)>,
}

impl Frame {
    pub(super) fn bytes(&self) -> Vec<u8> {
        let mut parts = self.frame.split('%');
        let mut bytes = Vec::from(parts.next().unwrap_or_default());
        for (code, rest) in parts.map(|it| it.split_at(2)) {
            bytes.push(u8::from_str_radix(code, 16).expect("two digits follow a %"));
            bytes.extend(rest.bytes());
        }
        bytes
    }

    /// The client on `host` sends `frame`.
    pub(super) fn note(host: &str, addr: &str, frame: &[u8], tls: Option<(u64, Option<String>)>) {
        let taped = || (nanos(), addr.to_owned(), json!(Self { frame: escaped(frame), tls }));
        TAPES.with_borrow_mut(|all| all.get_mut(host).map(|tape| tape.push(taped())));
    }
}

fn escaped(bytes: &[u8]) -> String {
    let is_plain = |it: &u8| it.is_ascii_alphanumeric() || b"-._:*".contains(it);
    bytes
        .iter()
        .map(|it| if is_plain(it) { char::from(*it).to_string() } else { format!("%{it:02X}") })
        .collect()
}

/// The values that differ between runs, with their names.
fn names(cluster: &Cluster) -> Vec<(String, String)> {
    let Some(state) = cluster.latest_state() else { return Vec::new() };
    let state = machine::<State>(state.as_ref());
    let (mut all, end) = (Vec::new(), state.next_offset().get());
    let mut offsets =
        vec![("end".to_owned(), end), ("ahead".to_owned(), end + LEAD_OFFSETS.unsigned_abs())];
    for it in state.topics().map(|it| &it.fields) {
        all.push((format!("topic {}", it.name), escaped(it.uuid.as_bytes())));
        all.push((format!("uuid {}", it.name), it.uuid.to_string()));
    }
    offsets.extend(
        state
            .brokers()
            .map(|it| (format!("epoch {}", it.fields.broker_id), it.fields.broker_epoch.get())),
    );
    // A small number could be any field.
    offsets.retain(|it| it.1 > u32::MAX.into());
    all.extend(offsets.into_iter().rev().map(|(name, it)| (name, escaped(&it.to_be_bytes()))));
    all
}

fn with_names(mut text: String, names: &[(String, String)]) -> String {
    for (name, value) in names {
        if !text.contains(&format!("={value}>")) {
            text = text.replace(value, &format!("<{name}={value}>"));
        }
    }
    text
}

fn with_values(text: &str, names: &[(String, String)]) -> String {
    let filled = |part: &str| {
        let ((name, stored), rest) =
            part.split_once('>').and_then(|(it, rest)| Some((it.split_once('=')?, rest)))?;
        Some(names.iter().find(|it| it.0 == name).map_or(stored, |it| &it.1).to_owned() + rest)
    };
    let mut parts = text.split('<');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| text + &filled(part).unwrap_or_else(|| format!("<{part}")))
}

/// A client that plays stored requests, and notes those of its drawn operations.
pub(super) struct Storing<S> {
    pub(super) inner: S,
    pub(super) client: Client,
    pub(super) cluster: Cluster,
    pub(super) is_retrier: bool,
    /// The number of the client, and that of its operations so far.
    pub(super) place: (usize, usize),
}

impl<S: Session> Storing<S> {
    async fn play_stored(&mut self, operation: &Operation) {
        let text = with_values(&json!(operation).to_string(), &names(&self.cluster));
        let operation: Operation = serde_json::from_str(&text).expect("values need no escapes");
        let Some(sent) = operation.request.get("send") else {
            return self.inner.play(&operation).await;
        };
        let Some((method, path)) = sent.as_str().and_then(|it| it.split_once(' ')) else { return };
        let field = |name| operation.request.get(name).filter(|it| !it.is_null());
        let (method, key) = (
            method.parse().expect("a method"),
            field("key").and_then(Value::as_str).map(str::to_owned),
        );
        let request = Request { method, key, body: field("body").cloned(), ..Request::get(path) };
        retries::send(
            &mut self.client,
            &self.cluster,
            operation.node,
            &request,
            field("twice").is_some(),
        )
        .await;
    }

    async fn play_drawn(&mut self, operation: &Operation) {
        let (cluster, host) = (&self.cluster, client_host(self.place.0));
        let (mut known, first) = (names(cluster), cluster.exchanges().all().len());
        TAPES.with_borrow_mut(|all| all.insert(host.clone(), Vec::new()));
        self.inner.play(operation).await;
        known.extend(names(cluster));
        let mut tape = TAPES.with_borrow_mut(|all| all.remove(&host)).unwrap_or_default();
        for it in cluster.exchanges().all()[first..].iter().filter(|it| it.client == host) {
            let Request { method, path, body, key, .. } = &it.request;
            tape.push((
                it.begun,
                it.addr.clone(),
                json!({ "send": format!("{method} {path}"), "body": body, "key": key }),
            ));
        }
        tape.sort_by_key(|it| it.0);
        if operation.request.contains_key("race") && !tape.is_empty() {
            tape.retain(|it| node_of(&it.1) == Some(operation.node));
            tape[0].2["twice"] = true.into();
        }
        let mut all: Vec<_> = tape
            .into_iter()
            .map(|(_, addr, it)| (node_of(&addr).filter(|it| *it != operation.node), it))
            .collect();
        // An operation without a request still has its pause.
        all.resize(all.len().max(1), (None, json!({ "send": null })));
        let line = with_names(json!([self.place, all]).to_string(), &known);
        cluster.world().trace().record(format_args!("{STORED}{line}"));
    }
}

impl<S: Session> Session for Storing<S> {
    fn play<'a>(&'a mut self, operation: &'a Operation) -> Pinned<'a, ()> {
        self.place.1 += 1;
        let either = |one, other| operation.request.get(one).or(operation.request.get(other));
        match (either("send", "frame"), either("tool", "job")) {
            (Some(_), _) => Box::pin(self.play_stored(operation)),
            // These two read the log from an offset, and have no values.
            (_, Some(drawn)) if drawn[0] != "watch" && drawn[0] != "history" => {
                Box::pin(self.play_drawn(operation))
            }
            _ if self.is_retrier => Box::pin(self.play_drawn(operation)),
            _ => self.inner.play(operation),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_frame_follows_the_id_of_its_topic_and_keeps_all_other_bytes() {
        let known = |id: &[u8]| [("topic t".to_owned(), escaped(id))];
        let text = with_names(escaped(b"<%=\xffid"), &known(b"\xffid"));
        let bytes = |names: &[_]| Frame { frame: with_values(&text, names), tls: None }.bytes();
        assert_eq!(bytes(&known(b"\0new")), b"<%=\0new");
        assert_eq!(bytes(&[]), b"<%=\xffid");
    }
}
