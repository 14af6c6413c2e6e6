//! The contents of a report.

use serde::{Deserialize, Serialize};

/// The contents of a run's report.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Recording {
    /// The scenario's name.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
    /// The command that repeats the run.
    pub command: String,
    /// The revision, dependencies, toolchain and target of the program that executed it.
    #[serde(default)]
    pub build: String,
    /// The verdict.
    pub verdict: RecordedVerdict,
    /// The hosts of the nodes, in the order in which the report shows them.
    pub nodes: Vec<String>,
    /// The virtual time of the run in milliseconds.
    pub millis: f64,
    /// The events of the nodes, by time.
    pub events: Vec<RecordedEvent>,
    /// The last messages between the nodes, by time.
    pub messages: Vec<RecordedMessage>,
    /// The number of earlier messages that were left out.
    #[serde(default)]
    pub messages_left_out: usize,
    /// The requests of the clients, in the order in which they were sent.
    pub operations: Vec<RecordedOperation>,
    /// The changes of the metadata, by index. Empty for a service without records.
    #[serde(default)]
    pub changes: Vec<RecordedChange>,
}

/// The verdict on a run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RecordedVerdict {
    /// `clean`, `unrecoverable`, `safety`, `liveness`, `crash` or `hang`.
    pub kind: String,
    /// The rule that was broken, and how. Empty for a clean run.
    pub what: String,
}

/// An event at one moment.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RecordedEvent {
    /// Virtual milliseconds since the start.
    pub at: f64,
    /// The host on which it happened. `None` for the whole cluster.
    pub node: Option<String>,
    /// The kind of event, such as `start`, `exit`, `kill`, `crash`, `pause`, `resume`, `role`,
    /// `vote`, `disk`, `clock`, `network`, `heal`, `operator`, `violation` or `note`.
    ///
    /// The following kinds have an `index`, and determine the log of a node: `append` (to the log
    /// in memory), `sync` (the same entries are on the disk), `commit`, `apply`, `truncate`,
    /// `purge` and `install`. For a `membership` event, `index` identifies the log entry with that
    /// membership. A `ballot` is a saved vote for the host in `others`.
    pub kind: String,
    /// A description.
    pub text: String,
    /// For `role`: the new role of the node (`follower`, `candidate`, `leader` or `learner`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The term, if the event has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// The log index, if the event has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    /// The other hosts involved in the event, such as the other ends of cut links.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<String>,
}

/// The records that one log entry wrote.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RecordedChange {
    /// The index of the entry.
    pub index: u64,
    /// The term of the entry.
    pub term: u64,
    /// The records, as in the HTTP API.
    pub records: Vec<serde_json::Value>,
}

/// A message from one node to another.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RecordedMessage {
    /// The time when it was sent, in virtual milliseconds.
    pub sent: f64,
    /// The time when the answer arrived. `None` without an answer.
    pub answered: Option<f64>,
    /// The sender.
    pub from: String,
    /// The receiver.
    pub to: String,
    /// `append`, `vote`, …
    pub kind: String,
    /// The request and the answer.
    pub text: String,
}

/// A client's request.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RecordedOperation {
    /// The client's host.
    pub client: String,
    /// The node that received the request.
    pub node: String,
    /// The time when it was sent, in virtual milliseconds.
    pub begin: f64,
    /// The time when the answer arrived or the client gave up. `None` if the outcome is unknown.
    pub end: Option<f64>,
    /// The request.
    pub text: String,
    /// The answer.
    pub outcome: String,
    /// `ok`, `rejected`, `failed` (certainly without effect) or `unknown`.
    pub kind: String,
    /// Whether this operation shows the violation.
    pub offending: bool,
}
