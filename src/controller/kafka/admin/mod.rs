//! The requests of operators' tools. A broker may forward most of them in an envelope.

use std::sync::Arc;

use yakt_cluster::env::Env;

use self::mutations::Buckets;
use super::access::AccessControl;
use super::local::LocalController;

mod acls;
mod clients;
mod configs;
mod features;
mod mutations;
mod partitions;
mod tokens;
mod topics;

/// The handlers of those requests, in one file for each kind of object.
pub(super) struct AdminRequests<E: Env> {
    local: Arc<LocalController<E>>,
    access: AccessControl<E>,
    buckets: Buckets<E>,
}

impl<E: Env> AdminRequests<E> {
    pub(super) fn new(local: &Arc<LocalController<E>>) -> Self {
        Self {
            local: Arc::clone(local),
            access: AccessControl::new(local),
            buckets: Buckets::<E>::default(),
        }
    }
}
