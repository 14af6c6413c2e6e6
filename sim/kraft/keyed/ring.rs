//! The copies of the cluster's key, and the flags of each node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use yakt_base::access::{AccessRole, Secret};
use yakt_cluster::node::{NodeId, NodeOptions};
use yakt_cluster::transport::authority::{Key, Validity};
use yakt_cluster::transport::cluster_key::ClusterKey;
use yakt_cluster::transport::{Certificate, Pem, TlsMode, TlsOptions};
use yakt_sim_engine::record::hosts::host;

use crate::secured::ADMIN_TOKEN;

#[derive(Clone, Copy)]
pub(super) enum Flags {
    Insecure,
    Keyed { raft: TlsMode, http: TlsMode, insecure: bool },
}

pub(super) struct Ring {
    seed: [u8; 32],
    created: Duration,
    size: NodeId,
    /// Of the nodes' certificates, if it is not the default.
    lifetime: Option<Duration>,
    files: Arc<Mutex<Files>>,
}

struct Files {
    of_operator: ClusterKey,
    of_nodes: BTreeMap<NodeId, Secret>,
    /// The revoked certificates beside each node's key.
    lists: BTreeMap<NodeId, String>,
    flags: BTreeMap<NodeId, Flags>,
}

fn seeded(mut seed: [u8; 32], number: u8) -> Key {
    seed[0] = number;
    Key::Seeded(seed)
}

fn create(seed: [u8; 32], number: u8, now: Duration) -> ClusterKey {
    ClusterKey::create(number.into(), now, seeded(seed, number)).expect("a key")
}

/// The certificates of a holder whose `key` does not change.
pub(super) fn tls_of(key: &ClusterKey) -> TlsOptions {
    let text = key.text();
    TlsOptions::from_key_texts(move || (text.clone(), String::new()))
}

impl Ring {
    pub(super) fn new(
        seed: [u8; 32],
        created: Duration,
        size: NodeId,
        lifetime: Option<Duration>,
    ) -> Self {
        let of_operator = create(seed, 0, created);
        let of_nodes = (1..=size).map(|id| (id, of_operator.text())).collect();
        let (lists, flags) = Default::default();
        let files = Arc::new(Mutex::new(Files { of_operator, of_nodes, lists, flags }));
        Self { seed, created, size, lifetime, files }
    }

    /// A key that has nothing to do with the first one.
    pub(super) fn another(&self, number: u8) -> ClusterKey {
        create(self.seed, number, self.created)
    }

    pub(super) fn newest(&self) -> ClusterKey {
        self.files.lock().of_operator.clone()
    }

    pub(super) fn give_clients(&self, key: &ClusterKey) {
        self.files.lock().of_operator = key.clone();
    }

    pub(super) fn install(&self, id: NodeId, key: &ClusterKey) {
        self.files.lock().of_nodes.insert(id, key.text());
    }

    pub(super) fn set_list(&self, id: NodeId, list: String) {
        self.files.lock().lists.insert(id, list);
    }

    /// The certificates of a client with `role`, and a list that revokes them.
    pub(super) fn certificate(&self, role: AccessRole) -> (TlsOptions, String) {
        let (key, always) = (self.newest(), Validity::new(Duration::ZERO, Duration::MAX));
        let (signer, unit) = (key.signer().expect("an authority"), role.unit());
        let own = signer.issue("client", &unit, &[], always, seeded(self.seed, u8::MAX));
        let own = own.expect("a certificate").expose().clone();
        let revoked = Certificate::all_in(&own).expect("a certificate");
        let list = signer.revoke("", &revoked, self.created).expect("a list");
        (TlsOptions::new(move || Ok(Pem::new(key.authorities(), own.clone()))), list)
    }

    /// Sets the flags for the next start of node `id`.
    pub(super) fn set_flags(&self, id: NodeId, flags: Flags) {
        self.files.lock().flags.insert(id, flags);
    }

    pub(super) fn configure(&self, options: &mut NodeOptions) {
        let (id, files) = (options.id, Arc::clone(&self.files));
        options.ensemble = (1..=self.size).map(|id| format!("{}:5010", host(id))).collect();
        let Flags::Keyed { raft, http, insecure } = self.files.lock().flags[&id] else {
            options.insecure = true;
            return;
        };
        let source = move || {
            let files = files.lock();
            (files.of_nodes[&id].clone(), files.lists.get(&id).cloned().unwrap_or_default())
        };
        let tls = TlsOptions::from_key_texts(source);
        let mut tls = self.lifetime.into_iter().fold(tls, TlsOptions::with_certificate_lifetime);
        options.insecure = insecure;
        (tls.mode, tls.http_mode) = (raft, Some(http));
        options.tls = Some(tls);
        options.admin_token = Some(Secret::new(ADMIN_TOKEN.to_owned()));
    }

    /// TLS without a certificate. Everyone may know the authorities.
    pub(super) fn of_client(&self) -> TlsOptions {
        let files = Arc::clone(&self.files);
        TlsOptions::new(move || Ok(Pem::new(files.lock().of_operator.authorities(), "")))
    }
}
