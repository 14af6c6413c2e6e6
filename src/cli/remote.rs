//! The options with which every command reaches a cluster, and signs in.

use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::join_all;
use yakt_base::program_name::{PROGRAM, SERVICE_HEADER};
use yakt_cluster::env::TokioEnv;
use yakt_cluster::http::cluster::CLUSTER;
use yakt_cluster::node::MemberStatus;
use yakt_cluster::remote::connection::Connection;
use yakt_cluster::remote::settings::{Opened, Settings, SettingsError, Url};
use yakt_cluster::remote::{Credentials, Remote, address};

use super::{Failure, owner};
use crate::config::ConfigError;

/// Longest time that a node may take to name its service.
const NAME_LIMIT: Duration = Duration::from_secs(1);

// The ids differ from those of any field, because a service's own commands get these flags, too.
#[derive(Clone, Default, clap::Args)]
#[group(skip)]
pub struct Flags {
    /// The HTTP addresses of nodes, with /PREFIX if their routes have one. If one does not answer,
    /// the next one is asked [env: `YAKT_ADDR`] [default: 127.0.0.1:5011]
    #[arg(
        id = "remote-addr",
        long = "addr",
        value_name = "HOST:PORT,…",
        value_delimiter = ',',
        global = true,
        help_heading = "Connection"
    )]
    addr: Vec<Url>,
    /// The cluster's key, with which to sign in as an admin [env: `YAKT_CLUSTER_KEY`]
    #[arg(
        id = "remote-cluster-key",
        long = "cluster-key",
        value_name = "FILE",
        global = true,
        conflicts_with = "remote-tls-ca",
        help_heading = "Connection"
    )]
    cluster_key: Option<PathBuf>,

    /// A file with a token [env: `YAKT_TOKEN_FILE`]
    #[arg(
        id = "remote-token-file",
        long = "token-file",
        value_name = "FILE",
        global = true,
        help_heading = "Connection"
    )]
    token_file: Option<PathBuf>,
    /// A token. Other users of this machine can see flags [env: `YAKT_TOKEN`]
    #[arg(
        id = "remote-token",
        long = "token",
        global = true,
        value_name = "TOKEN",
        conflicts_with = "remote-token-file",
        help_heading = "Connection"
    )]
    token: Option<String>,
    /// The authorities of the nodes' certificates; it turns TLS on [env: `YAKT_TLS_CA`]
    #[arg(
        id = "remote-tls-ca",
        long = "tls-ca",
        value_name = "FILE",
        global = true,
        help_heading = "Connection"
    )]
    tls_ca: Option<PathBuf>,
    /// A certificate with which to sign in; it may contain the authorities [env: `YAKT_TLS_CERT`]
    #[arg(
        id = "remote-tls-cert",
        long = "tls-cert",
        value_name = "FILE",
        global = true,
        help_heading = "Connection"
    )]
    tls_cert: Option<PathBuf>,
    /// Its private key, if that is in another file [env: `YAKT_TLS_KEY`]
    #[arg(
        id = "remote-tls-key",
        long = "tls-key",
        value_name = "FILE",
        global = true,
        help_heading = "Connection"
    )]
    tls_key: Option<PathBuf>,
}

/// The options of a command that also takes the addresses as arguments.
#[derive(clap::Args)]
pub struct Positional {
    /// The same as --addr
    #[arg(value_name = "HOST:PORT", value_delimiter = ',', conflicts_with = "remote-addr")]
    nodes: Vec<Url>,
    #[command(flatten)]
    flags: Flags,
}

impl Positional {
    pub fn open(&self) -> Result<Endpoints, Failure> {
        Flags { addr: [&self.nodes[..], &self.flags.addr].concat(), ..self.flags.clone() }.open()
    }
}

impl Flags {
    pub fn open(&self) -> Result<Endpoints, Failure> {
        let Self { addr, cluster_key, token_file, token, tls_ca, tls_cert, tls_key } = self.clone();
        match (Settings { addr, token_file, token, cluster_key, tls_ca, tls_cert, tls_key }).open()
        {
            Ok(Opened { addrs, credentials, ca, key }) => {
                Ok(Endpoints { addrs, credentials, ca, key })
            }
            Err(SettingsError::Usage(why)) => Err(ConfigError::Usage(why).into()),
            Err(SettingsError::Unusable(why)) => Err(why.into()),
        }
    }
}

/// A cluster, and the way into it.
#[derive(Clone, Default)]
pub struct Endpoints {
    pub addrs: Vec<String>,
    pub(super) credentials: Credentials,
    /// The file of authorities, if TLS is used.
    pub ca: Option<PathBuf>,
    /// The file of the cluster's key, if the command has it.
    pub key: Option<PathBuf>,
}

impl Endpoints {
    /// Fails if a node says that it runs another service. The command itself reports other failures.
    pub(super) async fn verified(self) -> Result<Self, Failure> {
        let ask = async |addr: &String| {
            let request = hyper::Request::get(CLUSTER.path).body([].as_slice().into()).ok()?;
            let answer = self.connection(addr).with_limit(NAME_LIMIT).send(request).await.ok()?;
            let other = owner::stranger(answer.headers().get(SERVICE_HEADER)?.to_str().ok()?)?;
            Some(format!("the node at {addr} runs the service {other:?}; give another --addr"))
        };
        let asked = self.addrs.iter().filter(|_| PROGRAM.is_of_service()).map(ask);
        let refusal = join_all(asked).await.into_iter().flatten().next();
        refusal.map_or(Ok(self), |text| Err(text.into()))
    }

    /// The address of the member that advertises `http`. It has the prefix of the given addresses.
    pub fn of_member(&self, http: &str) -> String {
        address::of_member(http, self.addrs.first().map_or("", String::as_str))
    }

    /// Adds the addresses of `members`, so that a command outlasts the given nodes.
    pub fn add_members(&mut self, members: &[MemberStatus]) {
        let addrs: Vec<_> = members.iter().map(|member| self.of_member(&member.http)).collect();
        self.addrs.extend(addrs);
    }

    /// A client that asks the given addresses in turn.
    pub fn any_node(&self) -> Remote<()> {
        Remote::fixed(TokioEnv, self.addrs.clone()).with_credentials(self.credentials.clone())
    }

    /// A client that sends each request once, to the node at `addr`.
    pub fn node(&self, addr: &str) -> Remote<()> {
        Remote::fixed(TokioEnv, [addr]).with_credentials(self.credentials.clone()).without_retries()
    }

    /// Like [`node`](Self::node), for the member that advertises `http`.
    pub(super) fn member(&self, http: &str) -> Remote<()> {
        self.node(&self.of_member(http))
    }

    pub fn connection(&self, addr: &str) -> Connection<TokioEnv> {
        Connection::new(TokioEnv, addr).with_credentials(self.credentials.clone())
    }

    /// The first node that answers, or else the last one, and its address. Its client does not retry
    /// after a temporary refusal.
    pub async fn first_node(&self) -> (Remote<()>, &str) {
        let mut chosen = "";
        for (place, addr) in self.addrs.iter().enumerate() {
            chosen = addr;
            if place + 1 == self.addrs.len() || self.node(addr).cluster().await.is_ok() {
                break;
            }
        }
        (self.node(chosen), chosen)
    }
}
