//! The options with which every command reaches a cluster, and signs in.

use std::path::PathBuf;

use yakt::access::Secret;
use yakt::client::{Client, ClientError, Connection, Credentials};
use yakt::config::{ConfigError, read_secret};
use yakt::env::TokioEnv;
use yakt::transport::TlsOptions;

use super::Failure;

/// The HTTP address of the first node of `yakt up`.
const DEFAULT_ADDR: &str = "127.0.0.1:5011";

/// The HTTP address of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Url {
    addr: String,
    /// `None` without a scheme.
    is_https: Option<bool>,
}

impl std::str::FromStr for Url {
    type Err = String;

    /// Reads `HOST:PORT`, or a URL as `yakt up` prints it.
    fn from_str(text: &str) -> Result<Self, String> {
        let (is_https, addr) = match text.trim().split_once("://") {
            Some(("http", addr)) => (Some(false), addr),
            Some(("https", addr)) => (Some(true), addr),
            _ => (None, text.trim()),
        };
        let addr = addr.strip_suffix('/').unwrap_or(addr);
        if addr.is_empty() || addr.contains('/') {
            return Err(format!("expected HOST:PORT or http://HOST:PORT, but got {text:?}"));
        }
        Ok(Self { addr: addr.to_owned(), is_https })
    }
}

#[derive(Clone, Default, clap::Args)]
#[group(id = "remote")]
pub(super) struct Flags {
    /// The HTTP addresses of nodes. If one does not answer, the next one is asked [env: `YAKT_ADDR`]
    /// [default: 127.0.0.1:5011]
    #[arg(
        long,
        value_name = "HOST:PORT,…",
        value_delimiter = ',',
        global = true,
        help_heading = "Connection"
    )]
    addr: Vec<Url>,
    /// A file with a token [env: `YAKT_TOKEN_FILE`]
    #[arg(long, value_name = "FILE", global = true, help_heading = "Connection")]
    token_file: Option<PathBuf>,
    /// A token. Other users of this machine can see flags [env: `YAKT_TOKEN`]
    #[arg(long, global = true, conflicts_with = "token_file", help_heading = "Connection")]
    token: Option<String>,
    /// The authorities of the nodes' certificates; it turns TLS on [env: `YAKT_TLS_CA`]
    #[arg(long, value_name = "FILE", global = true, help_heading = "Connection")]
    tls_ca: Option<PathBuf>,
    /// A certificate with which to sign in [env: `YAKT_TLS_CERT`]
    #[arg(long, value_name = "FILE", global = true, help_heading = "Connection")]
    tls_cert: Option<PathBuf>,
    /// Its private key, if that is in another file [env: `YAKT_TLS_KEY`]
    #[arg(long, value_name = "FILE", global = true, help_heading = "Connection")]
    tls_key: Option<PathBuf>,
}

/// The options of a command that also takes the addresses as arguments.
#[derive(clap::Args)]
pub(super) struct Positional {
    /// The same as --addr
    #[arg(value_name = "HOST:PORT", value_delimiter = ',', conflicts_with = "addr")]
    nodes: Vec<Url>,
    #[command(flatten)]
    flags: Flags,
}

impl Positional {
    pub(super) fn open(&self) -> Result<Remote, Failure> {
        Flags { addr: [&self.nodes[..], &self.flags.addr].concat(), ..self.flags.clone() }.open()
    }
}

fn variable(name: &str) -> Option<String> {
    let value = std::env::var_os(name)?.to_string_lossy().trim().to_owned();
    (!value.is_empty()).then_some(value)
}

fn usage(text: impl Into<String>) -> Failure {
    ConfigError::Usage(text.into()).into()
}

impl Flags {
    pub(super) fn open(&self) -> Result<Remote, Failure> {
        let mut urls = self.addr.clone();
        if urls.is_empty() {
            let list = variable("YAKT_ADDR").unwrap_or_else(|| DEFAULT_ADDR.to_owned());
            let parsed: Result<_, String> = list.split(',').map(str::parse).collect();
            urls = parsed.map_err(|why| usage(format!("YAKT_ADDR: {why}")))?;
        }
        let has_scheme = |is_https| urls.iter().any(|url| url.is_https == Some(is_https));
        let path = |flag: &Option<PathBuf>, name| {
            flag.clone().or_else(|| variable(name).map(PathBuf::from))
        };
        let identity = [path(&self.tls_cert, "YAKT_TLS_CERT"), path(&self.tls_key, "YAKT_TLS_KEY")];
        let identity: Vec<_> = identity.into_iter().flatten().collect();
        let ca = match (path(&self.tls_ca, "YAKT_TLS_CA"), has_scheme(false)) {
            (_, true) if has_scheme(true) => {
                return Err(usage("the addresses mix http:// and https://"));
            }
            (_, true) if self.tls_ca.is_some() => {
                return Err(usage("--tls-ca needs https://, not http://"));
            }
            (None, false) if has_scheme(true) || !identity.is_empty() => {
                return Err(usage(
                    "TLS needs the nodes' authority: give --tls-ca FILE, or set YAKT_TLS_CA",
                ));
            }
            (ca, is_plain) => ca.filter(|_| !is_plain),
        };
        let tls = ca.clone().map(|ca| TlsOptions::from_files(ca, identity, None));
        let credentials =
            Credentials::new(&TokioEnv, self.token()?, tls).map_err(|error| match error {
                ClientError::InvalidRequest(why) => Failure::from(why),
                other => other.into(),
            })?;
        Ok(Remote { addrs: urls.into_iter().map(|url| url.addr).collect(), credentials, ca })
    }

    fn token(&self) -> Result<Option<Secret>, ConfigError> {
        let (text, file) = match (&self.token, &self.token_file) {
            (None, None) => {
                (variable("YAKT_TOKEN"), variable("YAKT_TOKEN_FILE").map(PathBuf::from))
            }
            (text, file) => (text.clone(), file.clone()),
        };
        let read = || file.map(|file| Ok(read_secret(&file)?.expose().clone()));
        Ok(text.map(Ok).or_else(read).transpose()?.map(|text| Secret::new(text.trim().to_owned())))
    }
}

/// A cluster, and the way into it.
#[derive(Clone, Default)]
pub(super) struct Remote {
    pub(super) addrs: Vec<String>,
    pub(super) credentials: Credentials,
    /// The file of authorities, if TLS is used.
    pub(super) ca: Option<PathBuf>,
}

impl Remote {
    pub(super) fn client(&self) -> Client<TokioEnv> {
        Client::new(TokioEnv, self.addrs.clone()).with_credentials(self.credentials.clone())
    }

    /// A client that sends each request once, to the node at `addr`.
    pub(super) fn node(&self, addr: &str) -> Client<TokioEnv> {
        Client::new(TokioEnv, [addr]).with_credentials(self.credentials.clone()).without_retries()
    }

    pub(super) fn connection(&self, addr: &str) -> Connection<TokioEnv> {
        Connection::new(TokioEnv, addr).with_credentials(self.credentials.clone())
    }

    /// The first node that answers, or else the last one, and its address. Its client does not retry
    /// after a temporary refusal.
    pub(super) async fn first_node(&self) -> (Client<TokioEnv>, &str) {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_read_as_up_prints_it() {
        for text in ["a:1", "http://a:1", "https://a:1/", " a:1"] {
            assert_eq!(text.parse::<Url>().unwrap().addr, "a:1");
        }
        for text in ["ftp://a:1", "http://a:1/cluster", "http://", ""] {
            assert!(text.parse::<Url>().is_err(), "{text}");
        }
    }
}
