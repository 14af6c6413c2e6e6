//! The command line and the settings of every service. This crate is a part of `yakt`, which
//! exports its documented names.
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
//! has a trait `Extension`. Two programs implement them: `program` for any `App`, and `src/tool` for
//! the metadata. [`config`] reads the flags, the environment variables and the TOML file of a node.
//!
//! Every function on the way to a node is generic, `async` or `#[inline]`. So the program `yakt`
//! compiles its node itself, without optimisation.

#![allow(missing_docs, reason = "most public names are only for the other crates")]
#![expect(async_fn_in_trait, reason = "the commands run on one thread")]
#![expect(clippy::disallowed_methods, reason = "the command line is never simulated")]

use yakt_base::machine::Machine;

mod calls;
pub mod cert;
pub mod command;
pub mod common;
pub mod config;
mod enforce;
pub mod exit;
pub mod files;
mod handler;
pub mod health;
pub mod help;
pub mod key;
mod limits;
mod members;
mod memory;
pub mod node;
pub mod owner;
pub mod print;
mod program;
mod quota;
pub mod recovery;
pub mod remote;
pub mod report;
mod show_config;
pub mod signals;
mod status;
pub mod table;
mod tokens;
pub mod traits;
pub mod up;

pub use self::program::{Program, main};

/// An error that is printed for the user.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The service that a program runs.
pub trait Service: 'static {
    type Machine: Machine;

    /// The crate and the name of the machine, by which other programs recognise this service.
    fn machine_path() -> &'static str {
        std::any::type_name::<Self::Machine>()
    }
}

/// The paths of the crate `yakt`, for the examples in doc comments.
#[doc(hidden)]
pub mod yakt {
    pub use yakt_cluster::yakt::*;

    pub use crate::{Program, config, main, program};
}
