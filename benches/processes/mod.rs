//! Code that the benchmarks share with the tests of real processes. [`Place`] finds the `yakt`
//! binary.

#[allow(dead_code, reason = "the tests use the rest")]
#[path = "../../tests/processes/client.rs"]
pub(crate) mod client;
#[allow(dead_code, reason = "the tests use the rest")]
#[path = "../../tests/processes/cluster.rs"]
pub(crate) mod cluster;
#[allow(dead_code, reason = "each benchmark uses a part")]
pub(crate) mod measure;
#[allow(dead_code, reason = "the tests use the rest")]
#[path = "../../tests/processes/scratch.rs"]
mod scratch;

use std::path::PathBuf;

/// The arguments that the benchmarks share.
#[derive(clap::Args)]
pub(crate) struct Place {
    /// The yakt binary [default: the one that was built beside this program]
    #[arg(long, value_name = "PATH")]
    yakt: Option<PathBuf>,
    /// The directory for the data of the nodes [default: the system's temporary directory]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
}

impl Place {
    /// Returns the `yakt` binary and the data directory, or an error message if no binary is found.
    pub(crate) fn find(&self) -> Result<(PathBuf, PathBuf), &'static str> {
        let yakt = self.yakt.clone().or_else(sibling).ok_or(
            "there is no yakt binary beside this program: run `cargo build --release -p yakt`, or give --yakt PATH",
        )?;
        Ok((yakt, self.data.clone().unwrap_or_else(std::env::temp_dir)))
    }
}

/// `target/PROFILE/yakt`, as seen from `target/PROFILE/NAME`.
fn sibling() -> Option<PathBuf> {
    let profile = std::env::current_exe().ok()?.with_file_name("yakt");
    profile.is_file().then_some(profile)
}
