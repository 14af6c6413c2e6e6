//! The callers that a node serves today, and would refuse if its cluster enforced the checks.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use yakt_base::quote::shortened;

/// Largest number of callers in the list. Strangers can send any number of names.
const CALLERS_MAX: usize = 256;

/// A caller that the checks would refuse.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[schema(examples(json!({
    "port": "kafka",
    "name": "User:alice",
    "address": "10.0.0.7",
    "reason": "it lacks the permission Create on the topic \"orders\"",
    "requests": 3
})))]
pub struct UncheckedCaller {
    /// `http` or `kafka`.
    pub port: String,
    /// Its name or principal.
    pub name: String,
    /// Its IP address.
    pub address: String,
    /// Why its latest request would be refused.
    pub reason: String,
    /// The number of such requests since the node started.
    pub requests: u64,
}

#[derive(Default)]
pub struct Rehearsal(Mutex<(BTreeMap<[String; 3], UncheckedCaller>, u64)>);

impl Rehearsal {
    pub fn note(&self, port: &str, name: &str, address: &str, reason: String) {
        let key = [port, name, address].map(|text| shortened(text).into_owned());
        let (callers, omitted) = &mut *self.0.lock();
        if callers.len() >= CALLERS_MAX && !callers.contains_key(&key) {
            *omitted += 1;
            return;
        }
        let requests = callers.get(&key).map_or(0, |known| known.requests) + 1;
        let [port, name, address] = key.clone();
        callers.insert(key, UncheckedCaller { port, name, address, reason, requests });
    }

    /// The callers, and the number of requests whose callers found no room.
    pub(crate) fn callers(&self) -> (Vec<UncheckedCaller>, u64) {
        let (callers, omitted) = &*self.0.lock();
        (callers.values().cloned().collect(), *omitted)
    }
}
