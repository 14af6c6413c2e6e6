//! The form of a reply. It is stored and hashed, so each version must keep its own.

use serde_json::{Value, json};
use yakt_metadata::{Command, KRAFT_VERSION, Record, Reply};

use super::Input;

/// The first version whose replies may lack a record.
const BARE_SINCE: u32 = 5;

impl Input {
    /// The record in `reply`, which the nodes gave at the time `now` and under `version`.
    ///
    /// # Errors
    ///
    /// If the reply has the form of another version.
    pub fn record_in(
        &self,
        reply: &Reply,
        now: u64,
        version: u32,
    ) -> Result<Option<Value>, String> {
        // A retry repeats the reply of its first attempt.
        let is_repeated = self.key.is_some() && reply.timestamp().micros() < now;
        let may_set_level = matches!(
            self.content.command(),
            Some(Command::Found { .. } | Command::UpdateFeature(_))
        );
        let is_right = match reply {
            Reply::Done(stamp) => version >= BARE_SINCE && (is_repeated || stamp.micros() == now),
            Reply::Record(Record::FeatureLevel(it)) if it.fields.name.as_str() == KRAFT_VERSION => {
                version < BARE_SINCE || is_repeated || may_set_level
            }
            Reply::Record(_) => true,
        };
        if !is_right {
            return Err(format!("version {version} must not reply with {reply:?}"));
        }
        Ok(reply.clone().into_record().map(|record| json!(record)))
    }
}
