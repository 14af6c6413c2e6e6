//! The configs that decide about messages, as a real broker reads them.
//!
//! A broker can end up with other values than the metadata states, in three ways:
//!
//! - It refuses all defaults together, if one of them more than doubles or halves a thread pool.
//! - It refuses all configs of a topic that asks for tiered storage, if it has none.
//! - At its start, it replays its log as one change. The removal of a topic then misses the
//!   configs of that change, and the next topic with this name gets them.

use std::collections::BTreeMap;
use std::time::Duration;

use yakt_controller::kafka::protocol::records::{LogRecord, PartitionRecord};
use yakt_controller::kafka::protocol::resource::{BROKER, TOPIC};
use yakt_sim_model::jobs::LISTS;

use super::image::Image;
use crate::jobs::is_held_back;

/// Values by the kind of their owner, its name, and the name of the config.
pub(super) type Values = BTreeMap<(i8, String, String), String>;

pub(super) const RETENTION: &str = "retention.ms";
pub(super) const DEFAULT_RETENTION: &str = "log.retention.ms";
pub(super) const ISR_MIN: &str = "min.insync.replicas";
pub(super) const UNCLEAN: &str = "unclean.leader.election.enable";
pub(super) const THREADS: &str = "background.threads";
pub(super) const REMOTE: &str = "remote.storage.enable";

/// The retention in a broker's file, in milliseconds. It is shorter than a run.
const FILE_RETENTION_MILLIS: i64 = 3_000;

/// The value of [`THREADS`] in a broker's file.
const FILE_THREADS: i64 = 10;

fn value<'a>(values: &'a Values, kind: i8, owner: &str, name: &str) -> Option<&'a str> {
    values.get(&(kind, owner.to_owned(), name.to_owned())).map(|value| value.trim())
}

fn is_true(value: Option<&str>) -> bool {
    value.is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

pub(super) fn allows_unclean(values: &Values, topic: &str) -> bool {
    is_true(value(values, TOPIC, topic, UNCLEAN).or_else(|| value(values, BROKER, "", UNCLEAN)))
}

/// Whether a throttle keeps `broker` from fetching its new replica of `partition` now.
pub(super) fn is_throttled(image: &Image, partition: &PartitionRecord, broker: i32) -> bool {
    let is_new = partition.adding.contains(&broker) && !partition.isr.contains(&broker);
    let topic = image.topics.get(&partition.topic).filter(|_| is_new);
    let list = topic.and_then(|name| value(&image.configs, TOPIC, name, LISTS[1]));
    list.is_some_and(|it| is_held_back(it, partition.index.cast_unsigned(), broker.cast_unsigned()))
}

/// The settings of one topic on one broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Settings {
    pub(super) retention: Duration,
    /// `None` if the broker's file decides.
    pub(super) isr_min: Option<usize>,
}

impl Settings {
    pub(super) fn of(values: &Values, broker: i32, topic: &str) -> Self {
        let number = |name, default| {
            let own = || value(values, BROKER, &broker.to_string(), default);
            let found = value(values, TOPIC, topic, name).or_else(own);
            found.or_else(|| value(values, BROKER, "", default))?.parse::<i64>().ok()
        };
        let millis = number(RETENTION, DEFAULT_RETENTION).unwrap_or(FILE_RETENTION_MILLIS);
        Self {
            retention: millis.try_into().map_or(Duration::MAX, Duration::from_millis),
            isr_min: number(ISR_MIN, ISR_MIN).and_then(|it| it.try_into().ok()),
        }
    }
}

/// The configs of a broker.
#[derive(Debug, Default)]
pub(super) struct Configs {
    /// The values that the process has accepted.
    pub(super) accepted: Values,
    /// The configs that topics had at their removal, since the last snapshot.
    leftovers: Values,
    /// The leftovers that the process has found at its start.
    revived: Values,
}

impl Configs {
    pub(super) fn begin_process(&mut self) {
        (self.accepted, self.revived) = (Values::new(), self.leftovers.clone());
    }

    pub(super) fn load_snapshot(&mut self) {
        (self.leftovers, self.revived) = Default::default();
    }

    /// `record` is about to change `image`.
    pub(super) fn replay(&mut self, record: &LogRecord, image: &Image) {
        match record {
            LogRecord::Config(it) => {
                let key = (it.kind, it.resource.clone(), it.name.clone());
                self.leftovers.remove(&key);
                self.revived.remove(&key);
            }
            LogRecord::RemoveTopic(it) => {
                let is_own = |key: &(i8, String, _)| {
                    key.0 == TOPIC && image.topics.get(&it.id) == Some(&key.1)
                };
                self.revived.retain(|key, _| !is_own(key));
                self.leftovers
                    .extend(image.configs.clone().into_iter().filter(|(key, _)| is_own(key)));
            }
            _ => {}
        }
    }

    /// Takes over the `stated` values, except those of owners that have a refused one.
    pub(super) fn accept(&mut self, stated: &Values) {
        let threads = |values| value(values, BROKER, "", THREADS).and_then(|it| it.parse().ok());
        let running = threads(&self.accepted).unwrap_or(FILE_THREADS);
        let fits = threads(stated).is_none_or(|it| (running / 2..=running * 2).contains(&it));
        let is_tiered = is_true(value(stated, BROKER, "", "remote.log.storage.system.enable"));
        let is_refused = |(kind, owner, _): &(i8, String, String)| match *kind {
            TOPIC => !is_tiered && is_true(value(stated, TOPIC, owner, REMOTE)),
            _ => owner.is_empty() && !fits,
        };
        let matters = |name: &str| [RETENTION, DEFAULT_RETENTION, ISR_MIN, THREADS].contains(&name);
        let new = self
            .revived
            .iter()
            .chain(stated)
            .filter(|(key, _)| matters(&key.2) && !is_refused(key));
        self.accepted.retain(|key, _| is_refused(key));
        self.accepted.extend(new.map(|(key, value)| (key.clone(), value.clone())));
    }
}

#[cfg(test)]
mod tests {
    use yakt_controller::kafka::protocol::records::RemoveTopicRecord;
    use yakt_metadata::Uuid;

    use super::*;

    fn values(kind: i8, owner: &str, pairs: &[(&str, &str)]) -> Values {
        let entry =
            |&(name, value): &(&str, &str)| ((kind, owner.into(), name.into()), value.into());
        pairs.iter().map(entry).collect()
    }

    fn keeps_for_ever(configs: &mut Configs, stated: &Values) -> bool {
        configs.accept(stated);
        Settings::of(&configs.accepted, 1, "t").retention == Duration::MAX
    }

    #[test]
    fn one_refused_value_costs_the_others_at_the_next_start() {
        for (kind, owner, pairs) in [
            (BROKER, "", [(DEFAULT_RETENTION, "-1"), (THREADS, "21")]),
            (TOPIC, "t", [(RETENTION, "-1"), (REMOTE, "true")]),
        ] {
            let configs = &mut Configs::default();
            assert!(keeps_for_ever(configs, &values(kind, owner, &pairs[..1])));
            assert!(keeps_for_ever(configs, &values(kind, owner, &pairs)));
            configs.begin_process();
            assert!(!keeps_for_ever(configs, &values(kind, owner, &pairs)));
        }
    }

    #[test]
    fn the_config_of_a_removed_topic_returns_at_the_next_start() {
        let (configs, mut image) = (&mut Configs::default(), Image::default());
        image.topics.insert(Uuid::nil(), "t".to_owned());
        image.configs = values(TOPIC, "t", &[(RETENTION, "1")]);
        configs.replay(&LogRecord::RemoveTopic(RemoveTopicRecord { id: Uuid::nil() }), &image);
        let stated = values(BROKER, "", &[(DEFAULT_RETENTION, "-1")]);
        assert!(keeps_for_ever(configs, &stated));
        configs.begin_process();
        assert!(!keeps_for_ever(configs, &stated));
    }
}
