//! The token buckets of the quota `controller_mutation_rate`.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use yakt_cluster::env::rt;

/// The hashes of the user and the client id that share a bucket. Each may have 32 KiB.
pub(super) type Owner = [Option<u128>; 2];

/// The tokens of each owner, and the time of their last change.
pub(super) type Buckets<E> = Mutex<BTreeMap<Owner, (f64, rt::Instant<E>)>>;
