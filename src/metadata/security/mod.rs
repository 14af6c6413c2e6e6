//! The form and the meaning of ACLs, client quotas and SCRAM credentials, for every front end.

pub mod acl;
mod authorization;
pub mod clients;

pub use self::authorization::{AclFault, acls_allow, check_acl};
