//! A program's additions to `up`.

use std::path::Path;

use super::process::Process;
use super::secure::Secrets;
use crate::Failure;
use crate::remote::Endpoints;

/// Further flags of `up`, and the further processes that they start. `up` calls the methods in
/// this order.
pub trait Extension: clap::Args {
    /// The number of a node's ports after those for Raft and HTTP.
    fn ports(&self) -> u32 {
        0
    }

    /// Further flags of the node with this Raft port.
    fn node_flags(&self, _port: u32, _is_secure: bool) -> Vec<String> {
        Vec::new()
    }

    /// Creates further certificates.
    fn certify(&self, _: &Secrets) -> Result<(), Failure> {
        Ok(())
    }

    /// The user's next step, when the nodes are ready.
    async fn next_step(&self, _: &[Process]) -> Option<String> {
        None
    }

    /// Starts the further processes.
    async fn start(
        &mut self,
        _: &Endpoints,
        _: Option<&Secrets>,
        _data: &Path,
    ) -> Result<(), Failure> {
        Ok(())
    }

    /// A failure that the user could try.
    fn experiment(&self) -> Option<&'static str> {
        None
    }

    /// Reports the processes that have ended since the last call.
    fn check(&mut self) -> Result<(), Failure> {
        Ok(())
    }

    /// Asks the processes to stop.
    fn stop(&mut self) {}
}

impl Extension for () {}
