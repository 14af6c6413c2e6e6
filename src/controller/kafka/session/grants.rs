//! The permissions that ACLs have given to the present request of a connection.

use imbl::OrdMap;
use yakt_metadata::{Acl, Uuid};

#[derive(Default)]
pub(in crate::kafka) struct Grants {
    pub(in crate::kafka) all: Vec<Grant>,
    /// The ACLs of the last check, and the number of first grants that they give. Without this, a
    /// request with many items would check all of them for each one.
    pub(in crate::kafka) checked: (OrdMap<i8, OrdMap<String, OrdMap<Acl, Uuid>>>, usize),
}

pub(in crate::kafka) struct Grant {
    pub(in crate::kafka) principal: String,
    pub(in crate::kafka) host: String,
    pub(in crate::kafka) operation: i8,
    /// The type and the name.
    pub(in crate::kafka) resource: (i8, String),
}
