//! The sender of a request, as commands and the history store it.

use serde::{Deserialize, Serialize};

/// The name of an HTTP client that has not signed in.
pub const ANONYMOUS: &str = "anonymous";

/// The way by which a request came.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Via {
    Http,
    /// A broker has forwarded it in an envelope.
    Broker,
    /// Directly at the Kafka listener.
    Kafka,
}

impl Via {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Broker => "broker",
            Self::Kafka => "kafka",
        }
    }
}

/// The sender of a request. Commands and the history store it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Author<T = String> {
    pub via: Via,
    pub name: T,
    pub address: T,
}

impl Author {
    pub fn borrowed(&self) -> Author<&str> {
        Author { via: self.via, name: &self.name, address: &self.address }
    }
}
