//! Guards against bugs in the machine. `raft::machine_health` says what each fault prevents.
//!
//! | file | subject |
//! |---|---|
//! | `examinations` | the state is read back and hashed |
//! | `comparison` | members compare their results |
//! | `withholding` | a faulty node serves nothing, and hands over its leadership |
//! | `skip` | an operator skips an entry at which the machine panics |
//! | `problems` | problems and metrics |

mod comparison;
mod examinations;
mod problems;
mod skip;
mod withholding;

pub(super) use comparison::Report;
