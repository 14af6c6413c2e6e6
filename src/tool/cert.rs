//! `yakt cert broker`.

use yakt_base::access::AccessRole;
use yakt_cli::cert::{Extension, host};

#[derive(clap::Subcommand)]
pub(crate) enum Command {
    /// Create the certificate broker-ID of a broker
    Broker {
        /// The broker's id
        #[arg(value_parser = |id: &str| format!("broker:{id}").parse::<AccessRole>().map(|role| (id.to_owned(), role)))]
        id: (String, AccessRole),
        /// Every name and IP address of its own TLS listeners
        #[arg(long, value_name = "HOST,…", value_delimiter = ',', value_parser = host)]
        host: Vec<String>,
    },
}

impl Extension for Command {
    fn subject(self) -> (String, String, Vec<String>) {
        let Self::Broker { id: (id, role), host } = self;
        (format!("broker-{id}"), role.unit(), host)
    }
}
