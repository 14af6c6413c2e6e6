//! Two authorities, and the files and flags of each node.
//!
//! Ed25519 keys from the run's seed keep the length of every handshake the same in each execution.
//! The bytes on the wire differ, but the trace has only lengths.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use yakt_base::access::{AccessRole, Secret};
use yakt_cluster::node::{NodeId, NodeOptions};
use yakt_cluster::transport::authority::{Authority, Key, Validity};
use yakt_cluster::transport::{Certificate, NODE_UNIT, Pem, TlsMode, TlsOptions};
use yakt_sim_engine::record::hosts::host;

pub(crate) const ADMIN_TOKEN: &str = "the-token-of-the-simulated-admin";

pub(super) struct Keys {
    seed: [u8; 32],
    size: NodeId,
    authorities: [Authority; 2],
    files: Arc<Mutex<Files>>,
}

#[derive(Default)]
struct Files {
    /// The number of keys so far.
    issued: u8,
    nodes: BTreeMap<NodeId, Pem>,
    /// The mode of each node that has TLS, and whether it authenticates.
    stages: BTreeMap<NodeId, (TlsMode, bool)>,
    /// The authorities that clients trust.
    of_clients: String,
}

fn key(mut seed: [u8; 32], number: u8) -> Key {
    seed[0] = number;
    Key::Seeded(seed)
}

/// From 1970 on, either for ever or for a day.
fn validity(is_valid: bool) -> Validity {
    Validity::new(Duration::ZERO, if is_valid { Duration::MAX } else { Duration::from_hours(24) })
}

impl Keys {
    pub(super) fn new(seed: [u8; 32], size: NodeId) -> Self {
        let authorities = [("old", u8::MAX), ("new", u8::MAX - 1)].map(|(name, number)| {
            Authority::create(name, validity(true), key(seed, number)).expect("an authority")
        });
        let keys = Self { seed, size, authorities, files: Arc::default() };
        (1..=size).for_each(|id| keys.install(id, &[0], 0));
        keys.let_clients_trust(&[0]);
        keys
    }

    fn bundle(&self, trusted: &[usize]) -> String {
        trusted.iter().map(|number| self.authorities[*number].pem()).collect()
    }

    /// A certificate and a key for the host `name`.
    pub(super) fn issue(&self, issuer: usize, name: &str, unit: &str, is_valid: bool) -> Secret {
        let mut files = self.files.lock();
        files.issued += 1;
        let key = key(self.seed, files.issued);
        self.authorities[issuer]
            .issue(name, unit, &[name.to_owned()], validity(is_valid), key)
            .expect("a certificate")
    }

    pub(super) fn client(&self, issuer: usize, role: AccessRole, is_valid: bool) -> Secret {
        self.issue(issuer, "visitor", &role.unit(), is_valid)
    }

    /// Replaces the files of node `id`.
    pub(super) fn install(&self, id: NodeId, trusted: &[usize], issuer: usize) {
        let identity = self.issue(issuer, &host(id), NODE_UNIT, true);
        self.files.lock().nodes.insert(id, Pem::new(self.bundle(trusted), identity.expose()));
    }

    pub(super) fn let_clients_trust(&self, trusted: &[usize]) {
        self.files.lock().of_clients = self.bundle(trusted);
    }

    /// Gives all nodes a list that also revokes `identity`, which the new authority has signed.
    pub(super) fn revoke(&self, identity: &Secret) {
        let certificates = Certificate::all_in(identity.expose()).expect("a certificate");
        for pem in self.files.lock().nodes.values_mut() {
            pem.crl = self.authorities[1]
                .revoke(&pem.crl, &certificates, Duration::ZERO)
                .expect("a list");
        }
    }

    /// Changes the files of node `id`.
    pub(super) fn edit<T>(&self, id: NodeId, change: impl FnOnce(&mut Pem) -> T) -> T {
        change(self.files.lock().nodes.get_mut(&id).expect("a node"))
    }

    /// Makes all nodes trust a third authority until `end`. Returns a certificate that outlasts it.
    pub(super) fn trust_until(&self, end: Duration) -> Secret {
        // Both have the same name and key.
        let [brief, lasting] =
            [Validity::new(Duration::ZERO, end), validity(true)].map(|validity| {
                Authority::create("brief", validity, key(self.seed, u8::MAX - 2))
                    .expect("an authority")
            });
        self.files.lock().nodes.values_mut().for_each(|pem| pem.ca += brief.pem());
        let (unit, key) = (AccessRole::Write.unit(), key(self.seed, u8::MAX - 3));
        lasting.issue("visitor", &unit, &[], validity(true), key).expect("a certificate")
    }

    /// Sets the flags for the next start of node `id`.
    pub(super) fn set_stage(&self, id: NodeId, mode: TlsMode, authenticates: bool) {
        self.files.lock().stages.insert(id, (mode, authenticates));
    }

    pub(super) fn configure(&self, options: &mut NodeOptions) {
        let (id, files) = (options.id, Arc::clone(&self.files));
        // The same list on every node founds one cluster.
        options.ensemble = (1..=self.size).map(|id| format!("{}:5010", host(id))).collect();
        let Some((mode, authenticates)) = self.files.lock().stages.get(&id).copied() else {
            return;
        };
        let mut tls = TlsOptions::new(move || Ok(files.lock().nodes[&id].clone()));
        tls.mode = mode;
        options.tls = Some(tls);
        options.authenticates = authenticates;
        options.admin_token = Some(Secret::new(ADMIN_TOKEN.to_owned()));
    }

    pub(super) fn of_client(&self, identity: Option<Secret>) -> TlsOptions {
        let (files, identity) = (Arc::clone(&self.files), identity.map(|it| it.expose().clone()));
        TlsOptions::new(move || {
            Ok(Pem::new(files.lock().of_clients.clone(), identity.clone().unwrap_or_default()))
        })
    }
}
