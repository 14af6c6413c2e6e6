//! The security of the listener, and of its calls to Kafka's controllers.

mod admission;
mod names;

pub use self::names::{ClientAuth, SaslMechanism, SecurityProtocol};
