//! The command line of every service, and of `yakt`.
//!
//! | command | does |
//! |---|---|
//! | `node` | runs one node |
//! | `up` | runs a whole cluster on this machine, one `node` process per node |
//! | `status`, `health` | shows and checks the nodes of a cluster |
//! | `config` | prints the settings of a node |
//! | `cert`, `tokens` | creates and revokes credentials |
//! | `remove`, `promote`, `transfer` | changes the members or the leader |
//! | `upgrade` | activates the newest version |
//! | `backup`, `restore` | copies the state of a cluster, and founds a cluster from the copy |
//! | `report` | writes one file about an incident |
//! | `inspect`, `recover` | verifies a stopped node, and makes it the only voter |
//! | `completions` | prints a script that completes commands in a shell |
//!
//! `command` parses and runs these general commands. A command whose work depends on the service
//! has a trait `Extension`. Two programs implement them: `program` for any `App`, and `kraft` for
//! the metadata.
//!
//! Every function on the way to a node is generic, `async` or `#[inline]`. So the program `yakt`
//! compiles its node itself, without optimisation.

#![expect(clippy::disallowed_methods, reason = "the command line is never simulated")]

use crate::machine::Machine;

mod calls;
mod cert;
mod command;
mod common;
mod config;
mod enforce;
mod exit;
mod files;
mod handler;
mod health;
mod help;
mod key;
#[cfg(feature = "cli")]
mod kraft;
mod limits;
mod members;
mod memory;
mod node;
mod owner;
mod print;
mod program;
mod quota;
mod recovery;
mod remote;
mod report;
mod signals;
mod status;
mod table;
mod tokens;
pub(crate) mod traits;
mod up;

#[cfg(feature = "cli")]
pub use self::kraft::main_of_yakt;
pub use self::program::{Program, main};

/// An error that is printed for the user.
type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The service that a program runs.
trait Service: 'static {
    type Machine: Machine;
}
