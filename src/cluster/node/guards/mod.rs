//! Guards against bugs in the machine. `raft::machine_health` says what each fault prevents.
//!
//! | file | subject |
//! |---|---|
//! | `examinations` | the state is read back and hashed |
//! | `comparison` | members compare their results |
//! | `starting` | a starting node compares its state before it serves |
//! | `effects` | a majority confirms each effect before the leader runs it |
//! | `saving` | members that differ save their states |
//! | `withholding` | a faulty node serves nothing, and hands over its leadership |
//! | `skip` | an operator skips an entry at which the machine panics |
//! | `problems` | problems and metrics |

mod comparison;
mod effects;
mod examinations;
mod problems;
mod saving;
mod skip;
mod starting;
mod withholding;

pub(super) use comparison::Report;
