//! The facts of a certificate that decide about a caller's rights.

use std::time::Duration;

/// The organizational unit that a certificate needs on the Raft port.
pub const NODE_UNIT: &str = "yakt-node";

/// The content of an X.509 certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Certificate {
    /// The subject as Java writes it (RFC 2253), such as `CN=node-1,OU=yakt-node`.
    pub subject: String,
    /// The issuer, in the same form.
    pub issuer: String,
    /// The organizational units of the subject.
    pub units: Vec<String>,
    /// The names and IP addresses for which it is valid as a server.
    pub hosts: Vec<String>,
    /// The serial number.
    pub serial: Vec<u8>,
    /// The start of its validity, since the Unix epoch.
    pub not_before: Duration,
    /// The end of its validity, since the Unix epoch.
    pub not_after: Duration,
}

impl Certificate {
    /// Whether it belongs to a node.
    pub(crate) fn is_of_node(&self) -> bool {
        self.units.iter().any(|unit| unit == NODE_UNIT)
    }

    pub(crate) fn check_node(&self) -> Result<(), Untrusted> {
        let subject = &self.subject;
        let lack =
            || format!("the certificate {subject:?} is not a node's: it lacks OU={NODE_UNIT}");
        if self.is_of_node() { Ok(()) } else { Err(Untrusted(lack())) }
    }
}

/// The reason why a certificate is not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Untrusted(pub(super) String);

impl Untrusted {
    /// Whether a connection has failed with `error` because a certificate was not accepted.
    pub(crate) fn is_cause_of(error: &std::io::Error) -> bool {
        error.get_ref().is_some_and(<dyn std::error::Error + Send + Sync>::is::<Self>)
    }
}
