//! The owner of a certificate that a [cluster's key](crate::transport::cluster_key) issues.

#![cfg_attr(not(feature = "authority"), expect(dead_code, reason = "only a key reads a holder"))]

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use yakt_base::access::Secret;

use super::material::Clock;

/// The content of a certificate that is yet to be issued.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::transport) struct Subject {
    pub(in crate::transport) name: String,
    pub(in crate::transport) unit: String,
    pub(in crate::transport) hosts: BTreeSet<String>,
    pub(in crate::transport) lifetime: Duration,
}

/// One node or client.
#[derive(Debug)]
pub(in crate::transport) struct Holder {
    pub(in crate::transport) subject: Mutex<Subject>,
    pub(in crate::transport) issued: Mutex<Option<Issued>>,
    /// From the environment, so that a simulation has the same keys in each execution.
    pub(in crate::transport) seed: [u8; 32],
    pub(super) clock: Arc<Clock>,
}

/// The present certificate, and everything that it was issued from.
#[derive(Debug)]
pub(in crate::transport) struct Issued {
    pub(in crate::transport) key: Secret,
    pub(in crate::transport) subject: Subject,
    pub(in crate::transport) at: Duration,
    pub(in crate::transport) authorities: String,
    pub(in crate::transport) identity: Secret,
}

impl Holder {
    /// The wall clock.
    pub(in crate::transport) fn now(&self) -> Duration {
        self.clock.0()
    }
}
