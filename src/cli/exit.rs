//! The message and the exit status of a failure.

use std::error::Error;
use std::process::ExitCode;

use yakt_base::program_name::PROGRAM;
use yakt_cluster::node::{OpenError, RunError};
use yakt_cluster::remote::ClientError;

use super::owner::OtherService;
use super::print;
use crate::config::ConfigError;

/// Exit status of a node that was removed from its cluster. A supervisor must not start it again,
/// because it would join again. `yakt node --help` lists the other statuses.
pub(super) const REMOVED_STATUS: u8 = 3;

/// Exit status of a node whose data directory lacks data that the cluster relies on. A supervisor
/// must not start the node again, because it would stop again.
pub(super) const CONDEMNED_STATUS: u8 = 4;

/// Exit status of a node whose program does not support the version of the data. A supervisor must
/// not start the same program again.
pub(super) const INCOMPATIBLE_STATUS: u8 = 5;

/// Exit status after wrong flags, as clap has it.
const USAGE_STATUS: u8 = 2;

/// A failure that the command's output has explained.
#[derive(Debug, thiserror::Error)]
#[error("see above")]
pub struct Reported(pub ExitCode);

pub(super) fn failed(error: &(dyn Error + 'static)) -> ExitCode {
    if !error.is::<Reported>() {
        print::notice(format_args!("{PROGRAM}: {error}\n"));
    }
    if let Some(ConfigError::Usage(_)) = error.downcast_ref() {
        print::notice("For more information, try '--help'.\n");
    }
    match error.downcast_ref().and_then(ClientError::code) {
        Some("tls_required") => print::notice(
            "Give --cluster-key FILE or --tls-ca FILE, or set YAKT_CLUSTER_KEY or YAKT_TLS_CA.\n",
        ),
        Some("unauthenticated") => {
            print::notice(
                "Give --cluster-key, --token-file or --tls-cert, or set its variable, such as YAKT_TOKEN.\n",
            );
        }
        _ => {}
    }
    if let Some(ClientError::NoAnswer(_) | ClientError::Invalid(_)) = error.downcast_ref() {
        print::notice(
            "Start the node, or give the HTTP address of another one. Unless --http says \
             otherwise, a node's HTTP port is its Raft port + 1.\n",
        );
    }
    exit_code(error)
}

pub(super) fn exit_code(error: &(dyn Error + 'static)) -> ExitCode {
    if let Some(Reported(code)) = error.downcast_ref() {
        return *code;
    }
    if let Some(ConfigError::Usage(_)) = error.downcast_ref() {
        return ExitCode::from(USAGE_STATUS);
    }
    match error.downcast_ref() {
        Some(RunError::Insecure(_) | RunError::NoCluster(_)) => ExitCode::from(USAGE_STATUS),
        Some(RunError::Removed(_)) => ExitCode::from(REMOVED_STATUS),
        Some(RunError::Breach(_) | RunError::Open(OpenError::Condemned)) => {
            ExitCode::from(CONDEMNED_STATUS)
        }
        Some(RunError::Incompatible(_) | RunError::Open(OpenError::Newer(_))) => {
            ExitCode::from(INCOMPATIBLE_STATUS)
        }
        _ if error.is::<OtherService>() => ExitCode::from(INCOMPATIBLE_STATUS),
        _ => ExitCode::FAILURE,
    }
}
