//! The security of the listener, and of its calls to Kafka's controllers.
//!
//! | file | job |
//! |---|---|
//! | `names`, `settings` | the options |
//! | `admission` | the protocols and mechanisms that result from them |
//! | `sign_in` | the listener's side of SASL. The caller's side is in `migration::link` |
//! | `scram` | the messages of SCRAM |

pub(super) mod admission;
mod names;
pub(super) mod scram;
mod settings;
mod sign_in;

pub use self::names::{ClientAuth, SaslMechanism, SecurityProtocol};
pub use self::settings::{ListenerSecurity, SaslLogin};
