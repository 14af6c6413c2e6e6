//! The log lines of simulated nodes. A checker limits their number, and the HTML report of a run
//! shows them.
//!
//! This is a `tracing` subscriber for the thread of a simulation. It takes the lines that pass the
//! program's default filter, and assigns each one to the process that runs at that moment.
//!
//! A failing log sink is not simulated. The `yakt` binary owns the sink, and a node only passes
//! events to `tracing`. `tests/processes` closes and fills the real sink.

use std::fmt::{self, Write};

use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::{DefaultGuard, Interest};
use tracing::{Event, Level, Metadata, Subscriber};
use yakt_cluster::node::LogLine;

use crate::check::Watch;
use crate::record::hosts::{self, NODES_MAX};
use crate::world::World;

/// The subscriber. See the [module documentation](self).
struct Lines {
    world: World,
    watch: Watch,
}

/// Collects the log lines of this thread until the guard is dropped.
#[must_use]
pub(crate) fn count(world: World, watch: Watch) -> DefaultGuard {
    tracing::subscriber::set_default(Lines { world, watch })
}

/// Whether an event passes the program's default filter (`LOG_FILTER` in `src/cli/config/flags.rs`).
fn is_written(metadata: &Metadata<'_>) -> bool {
    let target = metadata.target();
    let is_of = |name: &str| target == name || target.starts_with(&format!("{name}::"));
    if is_of("openraft::raft::raft_inner") || is_of("openraft::raft::api::management") {
        return false;
    }
    let most = if LogLine::is_of_library(target) {
        Level::INFO
    } else if is_of("openraft") {
        Level::ERROR
    } else {
        Level::WARN
    };
    metadata.is_event() && *metadata.level() <= most
}

/// The text of an event: its message, then its fields.
#[derive(Default)]
struct Line {
    message: String,
    fields: String,
}

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // Writing to a string does not fail.
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }
}

impl Subscriber for Lines {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        if is_written(metadata) { Interest::always() } else { Interest::never() }
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        is_written(metadata)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::INFO)
    }

    fn event(&self, event: &Event<'_>) {
        let host = self.world.current_host();
        let node = host.and_then(|host| (1..=NODES_MAX).find(|id| hosts::host(*id) == *host));
        if let Some(node) = node {
            let mut line = Line::default();
            event.record(&mut line);
            self.watch.wrote_line(node, &format!("{}{}", line.message, line.fields));
        }
    }

    // Spans are never enabled.
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
