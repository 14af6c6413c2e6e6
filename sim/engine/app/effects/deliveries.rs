//! Judges the attempts of all nodes, across restores.
//!
//! - An effect runs only after a committed state has had it in its outbox.
//! - One effect has one key, and one key names one effect.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use yakt_cluster::app::EffectId;

use crate::check::linear::brief;

#[derive(Default)]
pub(in crate::app) struct Deliveries {
    /// The effects of all committed states, each with its key after its first attempt.
    added: Vec<(EffectId, Value, Option<String>)>,
    /// The commands that the replies of the stand-in allow.
    results: BTreeSet<String>,
    /// The place in `added` of the effect with each key.
    keys: BTreeMap<String, usize>,
}

impl Deliveries {
    pub(in crate::app) fn add(&mut self, id: EffectId, effect: Value) {
        self.added.push((id, effect, None));
    }

    pub(in crate::app) fn attempted(&mut self, key: &str, effect: &Value) -> Result<(), String> {
        let is_it = |(id, added, _): &(EffectId, Value, _)| {
            added == effect && key.starts_with(&format!("{id}-"))
        };
        let Some(place) = self.added.iter().rposition(is_it) else {
            return Err(format!("effects: {} runs as {key}, but no outbox had it", brief(effect)));
        };
        let first = *self.keys.entry(key.to_owned()).or_insert(place);
        if first != place {
            let (one, other) = (brief(&self.added[first].1), brief(effect));
            return Err(format!("effects: the key {key} names both {one} and {other}"));
        }
        match self.added[place].2.get_or_insert_with(|| key.to_owned()) {
            earlier if earlier == key => Ok(()),
            earlier => Err(format!("effects: {} runs as {earlier}, and as {key}", brief(effect))),
        }
    }

    pub(in crate::app) fn replied(&mut self, result: &Value) {
        self.results.insert(result.to_string());
    }

    /// Whether `command` is the result of a reply.
    pub(in crate::app) fn is_result(&self, command: &Value) -> bool {
        !self.results.is_empty() && self.results.contains(&command.to_string())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_effect_is_committed_and_has_its_key_for_itself() {
        let mut deliveries = Deliveries::default();
        let id = "5-1".parse().unwrap();
        deliveries.add(id, json!("a"));
        let mut run = |key, effect: &str| deliveries.attempted(key, &json!(effect)).err();
        assert_eq!([run("5-1-f", "a"), run("5-1-f", "a")], [None, None]);
        assert!(run("5-2-f", "a").unwrap().contains("no outbox"));
        assert!(run("5-1-f", "b").unwrap().contains("no outbox"));
        assert!(run("5-1-e", "a").unwrap().contains("and as"));
        // A restore has brought the id back.
        deliveries.add(id, json!("b"));
        assert!(deliveries.attempted("5-1-f", &json!("b")).unwrap_err().contains("names both"));
    }
}
