//! The permissions that ACLs have given to the present request of a connection.

use imbl::OrdMap;
use yakt_metadata::{Acl, Uuid};

#[derive(Default)]
pub(super) struct Grants {
    pub(super) all: Vec<Grant>,
    /// The ACLs of the last check, and the number of first grants that they give. Without this, a
    /// request with many items would check all of them for each one.
    pub(super) checked: (OrdMap<i8, OrdMap<String, OrdMap<Acl, Uuid>>>, usize),
}

pub(super) struct Grant {
    pub(super) principal: String,
    pub(super) host: String,
    pub(super) operation: i8,
    /// The type and the name.
    pub(super) resource: (i8, String),
}
