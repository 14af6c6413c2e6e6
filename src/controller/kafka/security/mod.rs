//! The security of the listener, and of its calls to Kafka's controllers.
//!
//! | file | job |
//! |---|---|
//! | `names`, `settings` | the options |
//! | `scram` | the messages of SCRAM |

mod authorizer;
mod names;
pub(super) mod scram;
mod settings;
pub(super) mod super_units;

pub use self::authorizer::Authorizer;
pub use self::names::{ClientAuth, SaslMechanism, SecurityProtocol};
pub use self::settings::{BrokerAccess, ListenerSecurity, SaslLogin};
