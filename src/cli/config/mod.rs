//! The settings of a node from flags, environment variables and a TOML file, and its log.
//!
//! Each option is defined once, as a flag of clap. [`Layers`] derives the rest:
//!
//! | source, the strongest first | example |
//! |---|---|
//! | flag | `--tls-cert node.pem` |
//! | environment | `LOCKS_TLS_CERT=node.pem` |
//! | file, named by `--config` | `tls-cert = "node.pem"` |
//!
//! A service gets the options of `yakt node` from [`NodeFlags`], and may add its own:
//!
//! ```no_run
//! # use yakt_cli::yakt;
//! use clap::Parser;
//! use yakt::config::{Layers, NodeFlags};
//!
//! #[derive(Parser)]
//! struct Flags {
//!     #[command(flatten)]
//!     node: NodeFlags,
//!     /// Seconds after which a lock is free again
//!     #[arg(long, default_value_t = 30)]
//!     lease: u64,
//! }
//!
//! let flags: Flags = Layers::new("LOCKS_").parse();
//! let log = flags.node.start_log()?;
//! let (options, http_addr) = flags.node.options()?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

#![expect(clippy::disallowed_methods, reason = "the start of a program is never simulated")]

mod addr;
mod file;
mod flags;
mod layers;
mod log;
mod recent;
mod units;

pub(crate) use self::addr::host_name;
pub use self::addr::{Addr, Bind};
pub(crate) use self::flags::KEY_FILE;
pub use self::flags::{NodeFlags, read_secret};
pub use self::layers::{Layered, Layers, Setting, Source};
pub use self::log::{Log, LogFormat};
pub use self::units::{parse_duration, parse_size};

/// The reason why the settings cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// An option is unknown, missing or illegal. A program then ends with the status 2.
    #[error("{0}")]
    Usage(String),
    /// The options contradict each other, or a file that they name cannot be used.
    #[error("{0}")]
    Unusable(String),
}
