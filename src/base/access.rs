//! The roles of callers, and secrets that stay out of logs.
//!
//! `http::access` checks the roles. `docs/security.md` is the manual.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The start of every token that a cluster creates. Scanners for leaked secrets can look for it.
pub const TOKEN_PREFIX: &str = "yakt_";

/// The start of a certificate's organizational unit that names a role, such as `yakt-admin`.
const UNIT_PREFIX: &str = "yakt-";

/// The rights of a token or a certificate. Its text is `read`, `write`, `broker:ID` or `admin`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
#[non_exhaustive]
pub enum AccessRole {
    /// Reads the state, the status and the metrics.
    Read,
    /// Also changes the service's objects, such as topics.
    Write,
    /// Reads, and acts as the broker with this id.
    Broker(u32),
    /// Does everything.
    Admin,
}

/// The roles that may call a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Need {
    /// The route is open to callers without credentials.
    Nothing,
    /// Every role.
    Read,
    /// `write` and `admin`.
    Write,
    /// `broker` and `admin`. The handler checks the broker's id.
    Broker,
    /// `write`, `broker` and `admin`. The handler checks the broker's id.
    WriteOrBroker,
    /// Only `admin`.
    Admin,
}

impl AccessRole {
    /// Whether this role may call a route that has `need`.
    pub const fn meets(self, need: Need) -> bool {
        matches!(
            (self, need),
            (Self::Admin, _)
                | (_, Need::Nothing | Need::Read)
                | (Self::Write, Need::Write | Need::WriteOrBroker)
                | (Self::Broker(_), Need::Broker | Need::WriteOrBroker)
        )
    }

    /// The organizational unit that gives a certificate this role, such as `yakt-broker-7`.
    #[doc(hidden)]
    pub fn unit(self) -> String {
        format!("{UNIT_PREFIX}{self}").replace(':', "-")
    }

    /// The role that an organizational unit gives.
    #[doc(hidden)]
    pub fn of_unit(unit: &str) -> Option<Self> {
        unit.strip_prefix(UNIT_PREFIX)?.parse().ok()
    }
}

impl fmt::Display for AccessRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read => f.write_str("read"),
            Self::Write => f.write_str("write"),
            Self::Broker(id) => write!(f, "broker:{id}"),
            Self::Admin => f.write_str("admin"),
        }
    }
}

impl fmt::Display for Need {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Nothing => "none",
            Self::Read => "read",
            Self::Write => "write",
            Self::Broker => "broker",
            Self::WriteOrBroker => "write or broker",
            Self::Admin => "admin",
        })
    }
}

impl FromStr for AccessRole {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim().to_ascii_lowercase();
        let broker = text.strip_prefix("broker").and_then(|id| id.strip_prefix([':', '-', '=']));
        let broker = broker.and_then(|id| u32::try_from(id.parse::<i32>().ok()?).ok());
        match (text.as_str(), broker) {
            ("read", _) => Ok(Self::Read),
            ("write", _) => Ok(Self::Write),
            ("admin", _) => Ok(Self::Admin),
            (_, Some(id)) => Ok(Self::Broker(id)),
            _ => Err("expected read, write, admin, or broker with its id, such as broker:7".into()),
        }
    }
}

impl From<AccessRole> for String {
    fn from(role: AccessRole) -> Self {
        role.to_string()
    }
}

impl TryFrom<String> for AccessRole {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

/// A value that `Debug` does not show.
///
/// ```
/// # use yakt_base as yakt;
/// let token = yakt::access::Secret::new("abc".to_owned());
/// assert_eq!((format!("{token:?}").as_str(), token.expose().as_str()), ("(secret)", "abc"));
/// ```
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Secret<T = String>(T);

impl<T> Secret<T> {
    /// Hides `value`.
    pub const fn new(value: T) -> Self {
        Self(value)
    }

    /// The value.
    pub const fn expose(&self) -> &T {
        &self.0
    }
}

impl<T> fmt::Debug for Secret<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_role_survives_its_text_and_its_unit() {
        for role in [AccessRole::Read, AccessRole::Write, AccessRole::Broker(7), AccessRole::Admin]
        {
            assert_eq!(role.to_string().parse(), Ok(role));
            assert_eq!(AccessRole::of_unit(&role.unit()), Some(role));
        }
        for text in ["", "broker", "broker:-1", "broker:2147483648", "root"] {
            assert!(text.parse::<AccessRole>().is_err(), "{text}");
        }
        assert_eq!(AccessRole::of_unit("admin"), None);
    }
}
