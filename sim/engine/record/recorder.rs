//! Records the contents of a report.
//!
//! Formatting all messages costs more than simulating them, so a recorder is off unless a report
//! was requested.
//!
//! A recorder outlives a panic of the run, because it is created outside of the simulation. The
//! panic hook calls [`Recorder::crash`], and [`Recorder::finish_crashed`] returns a recording up to
//! that time. If a run does not end, another thread calls [`Recorder::finish_hung`].

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use madsim::time::TimeHandle;
use parking_lot::Mutex;
use serde_json::Value;
use yakt_base::machine::Inspect;
use yakt_cluster::node::NodeId;
use yakt_cluster::raft::observe::Step;
use yakt_cluster::raft::{EntryId, LogEntry, Reply};

use crate::record::exchanges::{Effect, Exchange, Exchanges};
use crate::record::hosts::{NODES, NODES_MAX, host};
use crate::record::recording::{
    RecordedChange, RecordedEvent, RecordedMessage, RecordedOperation, RecordedVerdict, Recording,
};

/// Maximum number of messages in a recording. More would make the report too large. The last ones
/// are kept, because a run fails at its end.
const MESSAGES_MAX: usize = 60_000;

/// Maximum length of a message or an answer in characters.
const TEXT_CHARS_MAX: usize = 400;

/// Describes an applied entry and its answer for a report.
pub(crate) type Describe = Arc<dyn Fn(&LogEntry, &Reply) -> String + Send + Sync>;

/// Returns the records that the last command wrote to a state, as JSON.
pub(crate) type Written = Arc<dyn Fn(&dyn Inspect) -> Vec<Value> + Send + Sync>;

/// A recorder, on or off. Clones share their records.
#[derive(Clone, Default)]
pub struct Recorder {
    recorded: Option<Arc<Mutex<Recorded>>>,
    /// Whether the history of the cluster may have forked. Recorded even if the recorder is off.
    forked: Arc<AtomicBool>,
}

impl fmt::Debug for Recorder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Recorder").field(&self.is_on()).finish()
    }
}

#[derive(Default)]
struct Recorded {
    events: Vec<RecordedEvent>,
    messages: Messages,
    /// The requests of the clients. They can still be read after a panic.
    exchanges: Exchanges,
    describe: Option<Describe>,
    written: Option<Written>,
    /// The records that each entry wrote, by index and term. They are identical on all nodes.
    changes: BTreeMap<(u64, u64), Vec<Value>>,
    /// The time and the message of the first panic.
    crash: Option<(f64, String)>,
}

impl Recorded {
    /// The time of the last event or message of a node, in virtual milliseconds.
    fn last_time(&self) -> f64 {
        let event = self.events.last().map(|event| event.at);
        let message = self.messages.kept.back().map(|(_, message)| message.sent);
        event.into_iter().chain(message).fold(0.0, f64::max)
    }
}

/// The sender and the number of a message: see
/// [`Message::number`](yakt_cluster::raft::observe::Message::number).
type MessageId = (NodeId, u64);

/// The last [`MESSAGES_MAX`] messages.
#[derive(Debug, Default)]
struct Messages {
    kept: VecDeque<(MessageId, RecordedMessage)>,
    /// The number of earlier messages that were left out.
    left_out: usize,
    /// The indexes of the kept messages that have no answer yet, counted from the first message of
    /// the run.
    waiting: BTreeMap<MessageId, usize>,
}

impl Messages {
    fn sent(&mut self, id: MessageId, message: RecordedMessage) {
        if self.kept.len() == MESSAGES_MAX
            && let Some((oldest, _)) = self.kept.pop_front()
        {
            // A restarted node numbers its messages from the start, so a later message may have the
            // same id.
            if self.waiting.get(&oldest) == Some(&self.left_out) {
                self.waiting.remove(&oldest);
            }
            self.left_out += 1;
        }
        self.waiting.insert(id, self.left_out + self.kept.len());
        self.kept.push_back((id, message));
    }

    /// Marks message `id` as answered. Returns the message, unless it has been evicted.
    fn answered(&mut self, id: MessageId) -> Option<&mut RecordedMessage> {
        let place = self.waiting.remove(&id)?.checked_sub(self.left_out)?;
        self.kept.get_mut(place).map(|(_, message)| message)
    }
}

/// Virtual milliseconds since the start.
fn now() -> f64 {
    TimeHandle::try_current().map_or(0.0, |time| time.elapsed().as_secs_f64() * 1_000.0)
}

fn shorten(text: String) -> String {
    match text.char_indices().nth(TEXT_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

impl Recorder {
    /// A recorder that records only if `on` is true.
    #[must_use]
    pub fn new(on: bool) -> Self {
        Self { recorded: on.then(Arc::default), forked: Arc::default() }
    }

    /// Whether the recorder is on.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.recorded.is_some()
    }

    fn with(&self, write: impl FnOnce(&mut Recorded)) {
        if let Some(recorded) = &self.recorded {
            write(&mut recorded.lock());
        }
    }

    /// Records an event. `more` sets its further fields.
    pub fn event(
        &self,
        node: Option<String>,
        kind: &str,
        text: impl FnOnce() -> String,
        more: impl FnOnce(&mut RecordedEvent),
    ) {
        if self.recorded.is_some() {
            self.push_event(node, kind, text(), Box::new(more));
        }
    }

    fn push_event(
        &self,
        node: Option<String>,
        kind: &str,
        text: String,
        more: Box<dyn FnOnce(&mut RecordedEvent) + '_>,
    ) {
        let kind = kind.to_owned();
        let mut event = RecordedEvent { at: now(), node, kind, text, ..RecordedEvent::default() };
        more(&mut event);
        self.with(|recorded| recorded.events.push(event));
    }

    /// Records an event of `node`, or of the whole cluster.
    pub fn note(&self, node: Option<String>, kind: &str, text: impl FnOnce() -> String) {
        self.event(node, kind, text, |_| {});
    }

    /// Records a new role of `node`.
    pub fn role(&self, node: NodeId, role: &str, term: u64) {
        self.event(
            Some(host(node)),
            "role",
            || format!("{role} in term {term}"),
            |event| {
                event.role = Some(role.to_owned());
                event.term = Some(term);
            },
        );
    }

    /// Records a step of `node`.
    pub fn step(&self, node: NodeId, step: &Step<'_>) {
        if self.recorded.is_none() {
            return;
        }
        let lane = Some(host(node));
        match step {
            Step::Recovered(found) => {
                let last = found.entries.last().map(|entry| entry.log_id).or(found.purged);
                self.note(lane, "note", || {
                    format!(
                        "found a log up to {last:?}, vote {:?}, snapshot {:?}",
                        found.vote, found.snapshot
                    )
                });
                self.recovered(node, found);
            }
            Step::Appended(entries) => self.appended(node, entries),
            Step::Stored(changes) => self.stored(node, changes),
            Step::Truncated(from) => self.event(
                lane,
                "truncate",
                || format!("truncates its log from {from}"),
                |event| event.index = Some(*from),
            ),
            Step::Committed(id) => self.entry(node, "commit", *id, || format!("committed {id}")),
            Step::Purged(upto) => {
                self.entry(node, "purge", *upto, || format!("purges up to {upto}"));
            }
            Step::Applied(entry, reply, state) => {
                let mut describe = None;
                self.with(|recorded| describe.clone_from(&recorded.describe));
                let text = describe.map(|describe| describe(entry, reply)).unwrap_or_default();
                let id = entry.log_id;
                self.entry(node, "apply", id, || shorten(format!("applied {id}: {text}")));
                // Skip entries without a command. For them, the state's latest records belong to an
                // earlier entry.
                if reply.0.is_some() {
                    self.changed(id, *state);
                }
            }
            Step::Alarm(problem) => self.note(lane, "note", || (*problem).to_owned()),
            Step::SnapshotBegun(last) => {
                self.note(lane, "snapshot", || format!("takes a snapshot up to {last:?}"));
            }
            Step::Installed(meta, _) => {
                if let Some(last) = meta.last_log_id {
                    let text = || format!("installed a snapshot up to {last}");
                    self.entry(node, "install", last, text);
                }
                if let Some(id) = meta.last_membership.log_id() {
                    self.members(node, *id, meta.last_membership.membership());
                }
            }
            Step::VoteAnswered { vote, granted, pre } => {
                let kind = if *pre { "pre-vote" } else { "vote" };
                let answer = if *granted { "grants" } else { "refuses" };
                self.note(lane, "vote", || format!("{answer} a {kind}: {vote}"));
            }
            Step::Sent(message) => self.with(|recorded| {
                let sent = RecordedMessage {
                    sent: now(),
                    answered: None,
                    from: host(node),
                    to: host(message.peer),
                    kind: message.kind.to_owned(),
                    text: shorten(message.what.to_string()),
                };
                recorded.messages.sent((node, message.number), sent);
            }),
            Step::Heard(message) => self.with(|recorded| {
                let id = (node, message.number);
                let Some(sent) = recorded.messages.answered(id) else { return };
                sent.answered = Some(now());
                sent.text = format!("{} → {}", sent.text, shorten(message.what.to_string()));
            }),
            Step::Installing(_)
            | Step::Certain
            | Step::Proved { .. }
            | Step::Published(_)
            | Step::Acknowledged(..) => {}
        }
    }

    /// Saves the metadata records that entry `id` wrote to `state`. Does nothing if another node
    /// has applied this entry before.
    fn changed(&self, id: EntryId, state: &dyn Inspect) {
        let key = (id.index, id.committed_leader_id().term);
        let mut written = None;
        self.with(|recorded| {
            if !recorded.changes.contains_key(&key) {
                written.clone_from(&recorded.written);
            }
        });
        let records = written.map(|written| written(state)).unwrap_or_default();
        if !records.is_empty() {
            self.with(|recorded| {
                recorded.changes.insert(key, records);
            });
        }
    }

    /// Takes the clients' requests from `exchanges`. `describe` and `written` describe the entries
    /// that nodes apply.
    pub fn follow(&self, exchanges: &Exchanges, describe: Describe, written: Written) {
        self.with(|recorded| {
            recorded.exchanges = exchanges.clone();
            recorded.describe = Some(describe);
            recorded.written = Some(written);
        });
    }

    /// Notes that the nodes lost more data than Raft tolerates, so their histories may diverge.
    pub fn fork(&self) {
        self.forked.store(true, Ordering::Relaxed);
    }

    /// Records that a recovery has left one history.
    pub(crate) fn end_fork(&self) {
        self.forked.store(false, Ordering::Relaxed);
    }

    /// Whether [`fork`](Self::fork) was called since the last recovery.
    #[must_use]
    pub fn has_forked(&self) -> bool {
        self.forked.load(Ordering::Relaxed)
    }

    /// Records the first panic. The panic hook calls this function, so it must neither panic nor
    /// wait. The panicking thread may hold the lock, and then nothing is recorded.
    pub fn crash(&self, what: &str) {
        let Some(recorded) = &self.recorded else { return };
        let Some(mut recorded) = recorded.try_lock() else { return };
        recorded.crash.get_or_insert_with(|| (now(), what.to_owned()));
    }

    /// A recording up to the [`crash`](Self::crash). `None` without a crash.
    #[must_use]
    pub fn finish_crashed(&self, mut frame: Recording) -> Option<Recording> {
        let (mut crash, mut exchanges) = (None, Exchanges::default());
        self.with(|recorded| {
            crash = recorded.crash.take();
            exchanges = recorded.exchanges.clone();
            if let Some((at, _)) = crash {
                // `Drop` code may have recorded events while the panic unwound.
                recorded.events.retain(|event| event.at <= at);
            }
        });
        let (at, what) = crash?;
        frame.verdict = verdict("crash", &what);
        Some(self.finish_at(at, frame, &exchanges.all(), &[]))
    }

    /// A recording up to now, for a run that does not end. `None` if the recorder is off.
    ///
    /// Another thread calls this function. That thread has no virtual clock, so the recording ends
    /// at the last event of a node or client. If the run hangs while it holds the recorder's lock,
    /// this function never returns.
    #[must_use]
    pub fn finish_hung(&self, mut frame: Recording, what: &str) -> Option<Recording> {
        let mut seen = None;
        self.with(|recorded| seen = Some((recorded.last_time(), recorded.exchanges.clone())));
        let (at, exchanges) = seen?;
        let exchanges = exchanges.all();
        let times = exchanges.iter().map(|exchange| exchange.ended.unwrap_or(exchange.begun));
        let at = times.map(millis).fold(at, f64::max);
        frame.verdict = verdict("hang", what);
        Some(self.finish_at(at, frame, &exchanges, &[]))
    }

    /// The recording of a run that ended. `offending` contains the indexes of the exchanges that
    /// show the violation.
    #[must_use]
    pub fn finish(
        &self,
        frame: Recording,
        exchanges: &[Exchange],
        offending: &[usize],
    ) -> Recording {
        self.finish_at(now(), frame, exchanges, offending)
    }

    fn finish_at(
        &self,
        millis: f64,
        mut frame: Recording,
        exchanges: &[Exchange],
        offending: &[usize],
    ) -> Recording {
        self.with(|recorded| {
            frame.events = std::mem::take(&mut recorded.events);
            let Messages { kept, left_out, .. } = std::mem::take(&mut recorded.messages);
            frame.messages = kept.into_iter().map(|(_, message)| message).collect();
            frame.messages_left_out = left_out;
            let changes = std::mem::take(&mut recorded.changes).into_iter();
            let changes =
                changes.map(|((index, term), records)| RecordedChange { index, term, records });
            frame.changes = changes.collect();
        });
        let has_events =
            |node: &String| frame.events.iter().any(|event| event.node.as_ref() == Some(node));
        let nodes: Vec<_> = (1..=NODES_MAX).map(host).filter(has_events).collect();
        if !nodes.is_empty() {
            frame.nodes = nodes;
        }
        frame.millis = millis;
        if !frame.verdict.what.is_empty() {
            frame.events.push(RecordedEvent {
                at: frame.millis,
                kind: "violation".to_owned(),
                text: frame.verdict.what.clone(),
                ..RecordedEvent::default()
            });
        }
        frame.operations = exchanges
            .iter()
            .enumerate()
            .map(|(number, exchange)| operation(exchange, offending.contains(&number)))
            .collect();
        frame
    }
}

#[expect(clippy::cast_precision_loss, reason = "a few hours in nanoseconds are exact in a double")]
fn millis(nanos: u64) -> f64 {
    nanos as f64 / 1e6
}

fn operation(exchange: &Exchange, offending: bool) -> RecordedOperation {
    let (kind, outcome) = match (exchange.effect(), &exchange.answer) {
        (Effect::Decided(answer), _) if answer.status.is_success() => {
            ("ok", format!("{} {}", answer.status, answer.body))
        }
        (Effect::Decided(answer), _) => {
            ("rejected", format!("{} {}", answer.status, answer.body["code"]))
        }
        (Effect::None, Some(Ok(answer))) => {
            ("failed", format!("{} {}", answer.status, answer.body["code"]))
        }
        (Effect::None, _) => ("failed", "not sent".to_owned()),
        (Effect::Unknown, Some(Ok(answer))) => {
            ("unknown", format!("{} {}", answer.status, answer.body["code"]))
        }
        (Effect::Unknown, _) => ("unknown", "no answer".to_owned()),
    };
    let request = &exchange.request;
    let body = request.body.as_ref().map(|body| format!(" {body}")).unwrap_or_default();
    let key = request.key.as_ref().map(|key| format!(" key {key}")).unwrap_or_default();
    RecordedOperation {
        client: exchange.client.clone(),
        node: exchange.addr.split(':').next().unwrap_or_default().to_owned(),
        begin: millis(exchange.begun),
        end: if kind == "unknown" { None } else { exchange.ended.map(millis) },
        text: shorten(format!("{} {}{body}{key}", request.method, request.path)),
        outcome: shorten(outcome),
        kind: kind.to_owned(),
        offending,
    }
}

/// An empty recording of `scenario`. `command` repeats the run.
#[must_use]
pub(crate) fn frame(scenario: &str, seed: u64, command: String) -> Recording {
    Recording {
        scenario: scenario.to_owned(),
        seed,
        command,
        nodes: (1..=NODES).map(host).collect(),
        ..Recording::default()
    }
}

/// A verdict for a report.
#[must_use]
pub(crate) fn verdict(kind: &str, what: &str) -> RecordedVerdict {
    RecordedVerdict { kind: kind.to_owned(), what: what.to_owned() }
}

#[cfg(test)]
mod tests {
    use yakt_cluster::raft::observe::Message;

    use super::*;
    use crate::record::request::Request;

    fn message(number: u64, what: &u64) -> Message<'_> {
        Message { number, peer: 2, kind: "append", what }
    }

    #[test]
    fn only_the_last_messages_are_kept_and_answered() {
        let recorder = Recorder::new(true);
        let more = 10;
        let count = MESSAGES_MAX as u64 + more;
        for number in 0..count {
            recorder.step(1, &Step::Sent(message(number, &number)));
        }
        // Answer the oldest kept message, the last evicted message, and the newest message.
        for number in [more, more - 1, count - 1] {
            recorder.step(1, &Step::Heard(message(number, &7)));
        }
        recorder.with(|recorded| {
            assert_eq!(
                recorded.messages.waiting.len(),
                MESSAGES_MAX - 2,
                "only kept messages wait for an answer"
            );
        });
        let recording = recorder.finish(Recording::default(), &[], &[]);
        assert_eq!((recording.messages.len(), recording.messages_left_out), (MESSAGES_MAX, 10));
        assert_eq!(recording.messages[0].text, format!("{more} → 7"));
        assert_eq!(recording.messages[1].text, format!("{}", more + 1));
        assert_eq!(recording.messages[MESSAGES_MAX - 1].text, format!("{} → 7", count - 1));
        let answered = recording.messages.iter().filter(|message| message.answered.is_some());
        assert_eq!(answered.count(), 2);
    }

    #[test]
    fn a_message_after_a_restart_is_not_confused_with_one_before() {
        let recorder = Recorder::new(true);
        recorder.step(1, &Step::Sent(message(0, &1)));
        // The node restarts and numbers its messages from the start. Its second message 0 is kept
        // longer than its first.
        recorder.step(1, &Step::Sent(message(0, &2)));
        for number in 1..MESSAGES_MAX as u64 {
            recorder.step(1, &Step::Sent(message(number, &number)));
        }
        recorder.step(1, &Step::Heard(message(0, &3)));
        let recording = recorder.finish(Recording::default(), &[], &[]);
        assert_eq!(
            (recording.messages_left_out, recording.messages[0].text.as_str()),
            (1, "2 → 3")
        );
    }

    #[test]
    fn events_before_a_panic_are_kept() {
        let recorder = Recorder::new(true);
        assert!(
            recorder.finish_crashed(frame("x", 7, String::new())).is_none(),
            "nothing panicked"
        );
        recorder.note(None, "note", || "before".to_owned());
        recorder.crash("it broke");
        recorder.crash("and so did what needed it");
        let recording = recorder.finish_crashed(frame("x", 7, String::new())).unwrap();
        assert_eq!(
            (recording.verdict.kind.as_str(), recording.verdict.what.as_str()),
            ("crash", "it broke")
        );
        let texts: Vec<_> = recording.events.iter().map(|event| event.text.as_str()).collect();
        assert_eq!(texts, ["before", "it broke"]);
    }

    #[test]
    fn a_run_that_hangs_is_recorded_up_to_its_last_event() {
        let recorder = Recorder::new(true);
        assert!(Recorder::new(false).finish_hung(frame("x", 7, String::new()), "").is_none());
        recorder.event(None, "note", || "last".to_owned(), |event| event.at = 250.0);
        let recording = recorder.finish_hung(frame("x", 7, String::new()), "no end").unwrap();
        assert_eq!(
            (recording.verdict.kind.as_str(), recording.verdict.what.as_str()),
            ("hang", "no end")
        );
        assert!((recording.millis - 250.0).abs() < f64::EPSILON);
        let exchanges = Exchanges::default();
        exchanges.begin("c1", "n1:1", &Request::get("/healthz"), 300_000_000);
        recorder.follow(&exchanges, Arc::new(|_, _| String::new()), Arc::new(|_| Vec::new()));
        let asked = recorder.finish_hung(frame("x", 7, String::new()), "no end").unwrap();
        assert!((asked.millis - 300.0).abs() < 1e-3, "{}", asked.millis);
        let texts: Vec<_> = recording.events.iter().map(|event| event.text.as_str()).collect();
        assert_eq!(texts, ["last", "no end"]);
    }

    #[test]
    fn a_panic_while_recording_does_not_deadlock() {
        let recorder = Recorder::new(true);
        let (sender, returned) = std::sync::mpsc::channel();
        #[expect(clippy::disallowed_methods, reason = "a deadlock must not block the test")]
        std::thread::spawn(move || {
            recorder.with(|_| recorder.crash("it broke"));
            sender.send(())
        });
        assert_eq!(returned.recv_timeout(std::time::Duration::from_mins(1)), Ok(()));
    }
}
