//! The revoked certificates that a cluster remembers, whatever becomes of the files that named them.

#![cfg_attr(not(feature = "tls"), allow(dead_code, reason = "only TLS has certificates"))]

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::RwLock;

/// Names one certificate.
pub(crate) type CertificateId = [u8; 32];

#[cfg(feature = "tls")]
pub(super) fn id_of(issuer: &str, serial: &[u8]) -> CertificateId {
    use sha2::{Digest, Sha256};
    Sha256::new().chain_update(issuer).chain_update([0]).chain_update(serial).finalize().into()
}

/// All transports of one node share it.
#[derive(Clone, Debug, Default)]
pub(super) struct Remembered(Arc<RwLock<Arc<BTreeSet<CertificateId>>>>);

impl Remembered {
    pub(super) fn replace(&self, ids: &Arc<BTreeSet<CertificateId>>) {
        *self.0.write() = Arc::clone(ids);
    }

    pub(super) fn contains(&self, id: &CertificateId) -> bool {
        self.0.read().contains(id)
    }
}
