//! Checks that the reads served by one process never go back in time. This also holds for stale
//! reads.
//!
//! A stale read may show an old state. But the state of a process only moves forward, and every
//! read shows a state that the process has reached. So the later of two reads never shows the older
//! state.
//!
//! Two answers on one connection come from one process. Between two connections, the node may have
//! been restarted. After a restart, a node applies committed entries only when a leader confirms
//! them. Until then, the node may show an older state than before.
//!
//! Answers to writes are ignored. They come from the leader, and the node that was asked may apply
//! the write later.

use std::collections::BTreeMap;

use hyper::{Method, StatusCode};
use serde_json::Value;
use yakt_sim_engine::record::Blame;
use yakt_sim_engine::record::exchanges::Exchange;
use yakt_sim_engine::record::exemptions::runs;

use super::mgmt::{self, micros};
use crate::exemptions::OBJECTS;

/// The answers to reads on one connection.
#[derive(Debug, Default)]
struct Session {
    /// The latest cluster time in an answer, in microseconds.
    time: u64,
    /// The objects seen so far, keyed by the path that reads them. The value is a broker's highest
    /// epoch, or 0 for a topic.
    seen: BTreeMap<String, u64>,
}

impl Session {
    fn see(&mut self, path: String, epoch: u64) {
        let known = self.seen.entry(path).or_default();
        *known = epoch.max(*known);
    }

    /// Remembers everything that `answer` shows.
    fn learn(&mut self, answer: &Value) {
        for record in mgmt::all_records(answer) {
            let fields = &record["fields"];
            self.time = self.time.max(micros(&record["timestamp"]).unwrap_or(0));
            match record["name"].as_str() {
                Some("TopicRecord") => {
                    let name = fields["name"].as_str().unwrap_or_default();
                    self.see(format!("/get_topic_by_name/{name}"), 0);
                }
                Some("RegisterBrokerRecord") => {
                    let epoch = fields["epoch"].as_u64().unwrap_or(0);
                    let uuid = fields["internalUUID"].as_str().unwrap_or_default();
                    self.see(format!("/get_broker_by_id/{}", fields["brokerId"]), epoch);
                    self.see(format!("/get_broker_by_id/{uuid}"), epoch);
                }
                _ => {}
            }
        }
    }

    /// Judges the next read.
    fn judge(&self, path: &str, status: StatusCode, answer: &Value) -> Result<(), String> {
        if let Some(epoch) = self.seen.get(path) {
            if status == StatusCode::NOT_FOUND {
                return Err(format!("{path} is unknown now, but an earlier answer showed it"));
            }
            let shown = answer["fields"]["epoch"].as_u64();
            if let Some(shown) = shown.filter(|shown| shown < epoch) {
                return Err(format!("{path} had epoch {epoch}, but has epoch {shown} now"));
            }
        }
        match micros(&answer["offset"]) {
            Some(offset) if offset < self.time => Err(format!(
                "{path} shows time {offset}, but an earlier answer showed {}",
                self.time
            )),
            _ => Ok(()),
        }
    }
}

/// Judges all reads of a run, separately for each connection.
///
/// # Errors
///
/// The first read that shows an older state than a read before it.
pub(crate) fn check(exchanges: &[Exchange]) -> Result<(), Blame> {
    let mut sessions: BTreeMap<u64, Session> = BTreeMap::new();
    // Other clients than those of `swarm` delete topics, and the model judges their reads.
    let objects_last = runs(OBJECTS);
    // A connection carries one request at a time, so its exchanges are in order.
    for (number, exchange) in exchanges.iter().enumerate() {
        let (Some(connection), Some(Ok(answer))) = (exchange.connection, &exchange.answer) else {
            continue;
        };
        let is_read = exchange.request.method == Method::GET && exchange.request.refusal.is_none();
        if !is_read || !(answer.status.is_success() || answer.status == StatusCode::NOT_FOUND) {
            continue;
        }
        let session = sessions.entry(connection).or_default();
        let judged = session.judge(exchange.path(), answer.status, &answer.body);
        judged.map_err(|what| (number, format!("{} goes back: {what}", exchange.addr)))?;
        session.time = session.time.max(micros(&answer.body["offset"]).unwrap_or(0));
        session.learn(&answer.body);
        if !objects_last {
            session.seen.clear();
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(connection: u64, path: &str, status: u16, body: Value) -> Exchange {
        Exchange::answered(connection, &format!("{path}?consistency=stale"), status, body)
    }

    fn topic(connection: u64) -> Exchange {
        let body = json!({ "name": "TopicRecord", "timestamp": 5.0, "fields": { "name": "t" } });
        read(connection, "/get_topic_by_name/t", 200, body)
    }

    fn no_topic(connection: u64) -> Exchange {
        read(connection, "/get_topic_by_name/t", 404, json!({ "code": "unknown_topic" }))
    }

    fn broker(epoch: u64) -> Value {
        json!({ "name": "RegisterBrokerRecord", "timestamp": 5.0,
            "fields": { "brokerId": 1, "internalUUID": "u", "epoch": epoch } })
    }

    #[test]
    fn a_process_does_not_forget_a_topic_that_it_showed() {
        assert_eq!(check(&[no_topic(1), topic(1), topic(1)]), Ok(()));
        assert!(check(&[topic(1), no_topic(1)]).unwrap_err().1.contains("unknown"));
        // On another connection, the node may have been restarted.
        assert_eq!(check(&[topic(1), no_topic(2)]), Ok(()));
    }

    #[test]
    fn the_epoch_of_a_broker_does_not_go_back() {
        for path in ["/get_broker_by_id/1", "/get_broker_by_id/u"] {
            let list = json!({ "offset": 6.0, "records": { "RegisterBrokerRecord": [broker(3)] } });
            let listed = read(1, "/get_active_brokers", 200, list);
            assert_eq!(check(&[listed.clone(), read(1, path, 200, broker(3))]), Ok(()));
            let back = [listed, read(1, path, 200, broker(2))];
            assert!(check(&back).unwrap_err().1.contains("epoch 3"), "{path}");
        }
    }

    #[test]
    fn cluster_time_does_not_go_back_in_one_process() {
        let poll = |offset: f64| {
            read(1, "/client_mgmt/0", 200, json!({ "offset": offset, "records": {} }))
        };
        assert_eq!(check(&[poll(7.0), poll(7.0)]), Ok(()));
        assert!(check(&[poll(7.0), poll(6.0)]).unwrap_err().1.contains("an earlier answer"));
        // The topic was created at time 5, so the node cannot show time 4 after it.
        assert!(check(&[topic(1), poll(4.0)]).is_err());
    }
}
