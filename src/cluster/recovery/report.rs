//! The file that `yakt report` writes, and that the simulator reads. It is JSON.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use yakt_base::machine::{IdempotencyKey, Timestamp};

use crate::node::{ClusterStatus, NodeId, NodeReport};

/// The number of the file's form.
pub const FORM: u32 = 1;

/// Everything that a cluster says about an incident.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// The number of the file's form.
    pub yakt_report: u32,
    /// What the file contains, in sentences.
    pub contains: Vec<String>,
    /// What it never contains.
    pub omits: Vec<String>,
    /// What it should contain, but does not, and why.
    pub missing: Vec<String>,
    /// The name and the version of the program that wrote it.
    pub program: String,
    /// The time on that program's wall clock.
    pub created: Timestamp,
    /// Every node that was asked.
    pub nodes: Vec<AskedNode>,
    /// The service's own list of its last changes.
    pub history: Option<Value>,
    /// The state and the recent commands.
    pub data: Option<Excerpt>,
}

/// The answers of one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AskedNode {
    /// Its id, if any node knows it.
    pub id: Option<NodeId>,
    /// The address at which it was asked.
    pub addr: String,
    /// The reason why `report` is absent.
    pub failure: Option<String>,
    /// By how many microseconds its clock was ahead of that of the report's program.
    pub clock_ahead_micros: i64,
    /// Its own part.
    pub report: Option<NodeReport>,
    /// Its status, if its release has no such part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<ClusterStatus>,
    /// Its answers to further requests, by path.
    pub pages: BTreeMap<String, Value>,
}

impl AskedNode {
    /// The cluster as this node knows it, if it has answered.
    pub fn cluster(&self) -> Option<&ClusterStatus> {
        self.report.as_ref().map(|report| &report.status).or(self.status.as_ref())
    }
}

/// A state, and the committed commands that followed it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Excerpt {
    /// The commands, the oldest first.
    pub commands: Vec<RecordedCommand>,
    /// The state before them, as a backup without tokens.
    #[serde(with = "self")]
    pub state: Bytes,
}

/// A committed command.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RecordedCommand {
    /// Its index in the log.
    pub index: u64,
    /// The leader's reading of the cluster time.
    pub time: Timestamp,
    /// Stands for its idempotency key: the indexes of the first commands with the same key, and with
    /// the same key and request.
    pub key: Option<(u64, u64)>,
    /// The command for people.
    pub text: String,
    /// The command for the simulator.
    #[serde(with = "self")]
    pub bytes: Bytes,
}

impl RecordedCommand {
    /// A key under which this command and its recorded retries take effect once.
    #[expect(clippy::missing_panics_doc, reason = "the key is short and plain")]
    pub fn stand_in_key(&self) -> IdempotencyKey {
        let (key, request) = self.key.unwrap_or((self.index, self.index));
        IdempotencyKey::new(format!("recorded-{key}"), request).expect("a legal key")
    }
}

impl Report {
    /// Whether `bytes` begin like a report.
    pub fn begins(bytes: &[u8]) -> bool {
        let start = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
        start.trim_ascii_start().starts_with(b"{")
    }

    /// Reads the file.
    ///
    /// # Errors
    ///
    /// The reason why `bytes` are no report that this release can read.
    pub fn read(bytes: &[u8]) -> Result<Self, String> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Form {
            yakt_report: Option<u32>,
        }
        let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
        let damaged = |error| format!("the report is incomplete or damaged: {error}");
        match serde_json::from_slice::<Form>(bytes).map_err(damaged)?.yakt_report {
            None => Err("this is neither a report nor a backup of YAKt".to_owned()),
            Some(FORM) => serde_json::from_slice(bytes).map_err(damaged),
            Some(form) => Err(format!("the report has form {form}; this release reads {FORM}")),
        }
    }
}

/// Writes bytes in Base64.
fn serialize<S: Serializer>(bytes: &Bytes, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(&STANDARD.encode(bytes))
}

fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Bytes, D::Error> {
    let decoded = STANDARD.decode(String::deserialize(from)?);
    decoded.map(Bytes::from).map_err(serde::de::Error::custom)
}
