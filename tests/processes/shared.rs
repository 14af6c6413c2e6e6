//! One cluster for all tests that do not damage it.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use serde_json::{Value, json};

use crate::client::Request;
use crate::cluster::Cluster;

/// A reference to the shared cluster. The first reference starts the cluster, and dropping the last
/// one stops it.
pub(crate) struct Shared(Arc<Cluster>);

impl Shared {
    pub(crate) fn new() -> Self {
        static CLUSTER: Mutex<Weak<Cluster>> = Mutex::new(Weak::new());
        let mut cluster = CLUSTER.lock().unwrap_or_else(PoisonError::into_inner);
        let held = cluster.upgrade().unwrap_or_else(|| {
            let started = Arc::new(crate::five());
            *cluster = Arc::downgrade(&started);
            started
        });
        Self(held)
    }

    pub(crate) fn cluster(&self) -> &Cluster {
        &self.0
    }

    /// A node that does not lead at the moment.
    pub(crate) fn follower(&self) -> SocketAddr {
        self.0.follower().http
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.show_logs();
        }
    }
}

/// A broker, producer or partition id that no other test uses. The ids start high, because the
/// server assigns its own producer ids from 0.
pub(crate) fn fresh_id() -> u32 {
    static NEXT: AtomicU32 = AtomicU32::new(1_000_000);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// A topic name or idempotency key that no other test uses.
pub(crate) fn fresh_name(prefix: &str) -> String {
    format!("{prefix}-{}", fresh_id())
}

/// A valid registration of a new broker.
pub(crate) fn registration() -> Value {
    json!({"brokerId": fresh_id(), "brokerHost": "10.0.0.1", "brokerPort": "9092"})
}

/// Registers a new broker, and returns the fields of its record.
pub(crate) fn broker(addr: SocketAddr) -> Value {
    let record = Request::post("/register_broker", &registration()).ask(addr).expect(201);
    record["fields"].clone()
}

/// Creates a new topic, and returns the fields of its record.
pub(crate) fn topic(addr: SocketAddr) -> Value {
    let record =
        Request::post("/create_topic", &json!({"name": fresh_name("topic")})).ask(addr).expect(201);
    record["fields"].clone()
}
