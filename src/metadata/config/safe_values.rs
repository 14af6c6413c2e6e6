//! The values that the brokers of one Kafka cluster can live with.
//!
//! A broker's own check passes some values that stop it later. Other values depend on its release.

use std::net::IpAddr;

use super::definition::{INT_MAX, int};
use super::releases::{CORDONED, LEVEL_4_0};
use super::{ConfigDefinition, edit_list, items, plain_value};
use crate::METADATA_VERSION;
use crate::state::State;

/// The size of one entry of a time index. A broker cannot open a segment with a smaller index.
const INDEX_BYTES_MIN: i64 = 12;

/// The smallest segment up to Kafka 4.0. Later brokers cannot load a log below 1 MiB.
const OLD_SEGMENT_BYTES_MIN: i64 = 14;

/// The releases that `message.format.version` can name, each with its number of suffixes `-IVn`.
const FORMATS: &str = "0.8.0:0 0.8.1:0 0.8.2:0 0.9.0:0 0.10.0:2 0.10.1:3 0.10.2:1 0.11.0:3 1.0:1 \
    1.1:1 2.0:2 2.1:3 2.2:2 2.3:2 2.4:2 2.5:1 2.6:1 2.7:3 2.8:2 3.0:2 3.1:1 3.2:1 3.3:4 3.4:1 \
    3.5:3 3.6:3 3.7:5 3.8:1 3.9:1";

impl State {
    /// Like [`plain_value`], for Kafka mode.
    pub(crate) fn safe_value(
        &self,
        definition: &ConfigDefinition,
        value: &str,
    ) -> Result<String, String> {
        let from = |min| {
            plain_value(&ConfigDefinition { value_type: int(min, INT_MAX), ..*definition }, value)
        };
        match definition.name {
            "max.connection.creation.rate" | "max.connections" => from(1),
            "log.index.size.max.bytes" | "segment.index.bytes" => from(INDEX_BYTES_MIN),
            "log.segment.bytes" | "segment.bytes" if self.takes_small_segments() => {
                from(OLD_SEGMENT_BYTES_MIN)
            }
            "max.connections.per.ip.overrides" => plain_value(definition, value).and_then(resolved),
            "message.format.version" => plain_value(definition, value).and_then(format),
            CORDONED => Ok(edit_list("", value, true)),
            _ => plain_value(definition, value),
        }
    }

    fn takes_small_segments(&self) -> bool {
        let live = self.brokers.by_id().values().map(|it| &it.fields).filter(|it| !it.is_closed());
        let mut levels = live.filter_map(|broker| broker.features.get(METADATA_VERSION));
        self.is_at_3_9() && levels.all(|it| it.max() <= LEVEL_4_0)
    }
}

fn resolved(limits: String) -> Result<String, String> {
    let is_resolved = |(host, _): (&str, _)| host == "localhost" || host.parse::<IpAddr>().is_ok();
    if items(&limits).filter_map(|item| item.rsplit_once(':')).all(is_resolved) {
        return Ok(limits);
    }
    Err("a list of IP-ADDRESS:NUMBER, because a broker does not start while it cannot resolve a \
         host name"
        .to_owned())
}

fn format(version: String) -> Result<String, String> {
    let is_named = |(release, suffixes): (&str, &str)| {
        version.strip_prefix(release).is_some_and(|rest| match rest.strip_prefix("-IV") {
            Some(number) => number.len() == 1 && ("0"..suffixes).contains(&number),
            None => rest.is_empty() || rest.starts_with('.'),
        })
    };
    let is_known = FORMATS.split(' ').filter_map(|it| it.split_once(':')).any(is_named);
    is_known.then_some(version).ok_or_else(|| "a release up to 3.9, such as 3.0-IV1".to_owned())
}
