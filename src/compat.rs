//! Items of release 0.1.0 that today's code does not need. Their modules re-export them, hidden.
//!
//! This file may import every module, and every module may import it.

#![allow(missing_docs, reason = "each item names its replacement")]

/// The machine of `Node<E>`. In release 0.1.0, a node could replicate only the metadata.
#[cfg(feature = "metadata")]
pub(crate) type DefaultMachine = crate::kraft::metadata::State;

/// Without the metadata, every node must name its machine. This one only fills the default.
#[cfg(not(feature = "metadata"))]
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct DefaultMachine;

#[cfg(not(feature = "metadata"))]
impl crate::machine::Machine for DefaultMachine {
    type Command = ();
    type Output = ();

    fn apply(&mut self, _: crate::machine::Timestamp, (): &()) {}
}

/// Items of the service that releases offer in the library's modules.
#[cfg(feature = "metadata")]
pub(crate) mod moved {
    pub use crate::kraft::http::{Node, openapi, router};
    pub use crate::kraft::{run, run_on};
}

pub(crate) mod env {
    pub use crate::env::{TaskWorker as TaskLane, Worker as Lane};
}

pub(crate) mod raft {
    use crate::raft::Counter;

    #[deprecated(note = "use `Counter`")]
    pub type Tally = Counter;

    #[doc(hidden)]
    impl Counter {
        #[deprecated(note = "use `record`")]
        pub fn add(&self, bytes: usize) {
            self.record(bytes);
        }

        #[deprecated(note = "use `events`")]
        pub fn times(&self) -> u64 {
            self.events()
        }
    }
}

pub(crate) mod raft_config {
    #[deprecated(note = "use `COMMIT_NOTICE_DELAY_MAX`")]
    pub const COMMIT_LINGER: std::time::Duration = crate::raft::config::COMMIT_NOTICE_DELAY_MAX;
}

#[cfg(feature = "http")]
pub(crate) mod http {
    #[deprecated(note = "use `node::HTTP_CONNECTIONS_MAX`")]
    pub const CONNECTIONS_MAX: usize = crate::node::HTTP_CONNECTIONS_MAX;

    /// A constant cannot be computed from the code, so it is a file. A test keeps the file current.
    #[cfg(feature = "metadata")]
    #[deprecated(note = "use the function `openapi`")]
    pub const OPENAPI: &str = include_str!("kraft/http/openapi.json");
}

#[cfg(feature = "metadata")]
pub(crate) mod metadata {
    use crate::kraft::metadata::BrokerStatus;

    #[deprecated(note = "use `machine::IdempotencyKey`")]
    pub type IdempotencyKey = crate::machine::IdempotencyKey;

    #[doc(hidden)]
    impl BrokerStatus {
        #[deprecated(note = "use `RegisterBrokerRecord::is_active`")]
        pub const fn may_lead(self) -> bool {
            matches!(self, Self::Unfenced | Self::Alive)
        }
    }
}

#[cfg(feature = "metadata")]
pub(crate) mod metadata_limits {
    pub use crate::machine::{
        CLOCK_MAX_MICROS, IDEMPOTENCY_ENTRIES_MAX, IDEMPOTENCY_KEY_BYTES_MAX,
        IDEMPOTENCY_RETENTION, STAMP_MAX_MICROS,
    };

    #[deprecated(note = "it has no use outside the library")]
    pub const IDEMPOTENCY_PRUNE_MAX: usize = 16;
}

#[cfg(all(test, feature = "metadata"))]
mod tests {
    #[test]
    #[expect(deprecated, clippy::disallowed_methods, reason = "it keeps the constant current")]
    fn the_constant_is_the_served_document() {
        let document = crate::http::openapi();
        if std::env::var_os("YAKT_UPDATE").is_some() {
            let path = concat!(env!("CARGO_MANIFEST_DIR"), "/src/kraft/http/openapi.json");
            return std::fs::write(path, document).unwrap();
        }
        assert!(crate::http::OPENAPI == document, "run `YAKT_UPDATE=1 cargo test --lib compat`");
    }
}
