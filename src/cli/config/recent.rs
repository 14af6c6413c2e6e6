//! Keeps the last log lines of this library, for reports.
//!
//! A report leaves the operator's hands. So the lines of other crates are not kept, and neither are
//! the texts of fields that may quote a client or the service.

use std::fmt::{Debug, Write};

use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};
use yakt_base::machine::Timestamp;
use yakt_cluster::env::{Env, TokioEnv};
use yakt_cluster::node::LogLine;

/// Largest length of a kept line, in bytes.
const LINE_BYTES_MAX: usize = 1_000;

/// The fields whose texts are kept. Numbers and flags are kept under any name.
const PLAIN_FIELDS: [&str; 16] = [
    "action",
    "addr",
    "address",
    "broker",
    "caller",
    "cluster",
    "data",
    "first",
    "lasted",
    "method",
    "partition",
    "raft",
    "result",
    "took",
    "version",
    "via",
];

/// The modules whose fields `reason` and `error` quote only the system and the other nodes.
const PLAIN_REASONS: [&str; 6] = [
    "yakt_cluster::node::leadership",
    "yakt_cluster::node::timeline",
    "yakt_cluster::raft::log",
    "yakt_cluster::raft::network",
    "yakt_cluster::transport",
    "yakt_controller::service",
];

pub(super) struct RecentLines;

impl<S: Subscriber> Layer<S> for RecentLines {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let (level, target) = (*event.metadata().level(), event.metadata().target());
        if level > Level::INFO || !LogLine::is_of_library(target) {
            return;
        }
        let has_plain_reasons = PLAIN_REASONS.iter().any(|it| target.starts_with(it));
        let mut line = Text { text: String::new(), has_plain_reasons };
        event.record(&mut line);
        let mut text = line.text;
        text.truncate(text.floor_char_boundary(LINE_BYTES_MAX));
        let micros = u64::try_from(TokioEnv.wall_clock().as_micros()).unwrap_or(u64::MAX);
        let (level, target) = (level.to_string(), target.to_owned());
        LogLine { time: Timestamp::from_micros(micros), level, target, text }.keep();
    }
}

struct Text {
    text: String,
    has_plain_reasons: bool,
}

impl Text {
    fn add(&mut self, field: &Field, value: &dyn Debug) {
        // Only a broken `Debug` fails, and the line then ends there.
        let _ = match field.name() {
            "message" => write!(self.text, "{value:?}"),
            name => write!(self.text, " {name}={value:?}"),
        };
    }
}

impl Visit for Text {
    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, &value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, &value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, &value);
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        let is_plain = match field.name() {
            "message" => true,
            "reason" | "error" => self.has_plain_reasons,
            name => PLAIN_FIELDS.contains(&name),
        };
        if is_plain { self.add(field, value) } else { self.add(field, &format_args!("[hidden]")) }
    }
}
