//! The form and the meaning of ACLs, client quotas and SCRAM credentials, for every front end.

#[allow(unreachable_pub, reason = "the feature `inspect` exports it")]
pub mod acl;
mod authorization;
pub(crate) mod clients;

pub(crate) use self::authorization::AclFault;
