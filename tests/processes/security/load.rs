//! A client that keeps writing with credentials. None of its calls may fail.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::JoinHandle;

use serde_json::{Value, json};
use yakt::Remote;
use yakt::access::Secret;
use yakt::client::Credentials;
use yakt::env::TokioEnv;
use yakt::transport::TlsOptions;

use super::block_on;
use crate::cluster::{Cluster, PATIENCE, wait_for};

pub(crate) struct Load {
    stop: Arc<AtomicBool>,
    written: Arc<AtomicUsize>,
    thread: JoinHandle<()>,
}

impl Load {
    /// It sets a config and reads it back, because a Kafka cluster without brokers takes no topics.
    pub(crate) fn start(cluster: &Cluster, token: Option<&str>, tls: Option<TlsOptions>) -> Self {
        let (stop, written) = (Arc::<AtomicBool>::default(), Arc::<AtomicUsize>::default());
        let addrs: Vec<_> = cluster.nodes().iter().map(|node| node.http.to_string()).collect();
        let token = token.map(|it| Secret::new(it.to_owned()));
        let (is_over, count) = (Arc::clone(&stop), Arc::clone(&written));
        let write = async move {
            let credentials = Credentials::new(&TokioEnv, token, tls).unwrap();
            let client =
                Remote::<()>::new(addrs).with_credentials(credentials).with_limit(PATIENCE);
            for number in (1_000_001..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
                let config = json!({ "name": "log.roll.ms", "operation": "SET", "value": number.to_string() });
                let change =
                    json!({ "resourceType": "BROKER", "resourceName": "", "configs": [config] });
                client.change::<Value>("/alter_configs", &change).await.unwrap();
                let read: Value =
                    client.get("/describe_configs?resourceType=BROKER").await.unwrap();
                assert!(read.to_string().contains(&format!("\"{number}\"")), "{number}: {read}");
                count.fetch_add(1, Ordering::Relaxed);
            }
        };
        Self { stop, written, thread: std::thread::spawn(|| block_on(write)) }
    }

    pub(crate) fn wait_for_progress(&self, count: usize) {
        let goal = self.written.load(Ordering::Relaxed) + count;
        wait_for("writes succeed", || {
            assert!(!self.thread.is_finished(), "a call has failed");
            (self.written.load(Ordering::Relaxed) >= goal).then_some(())
        });
    }

    pub(crate) fn finish(self) {
        self.wait_for_progress(1);
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().unwrap();
    }
}
