//! The addresses and credentials of a client, from flags or from environment variables.

use std::path::{Path, PathBuf};

use yakt_base::access::Secret;

use super::address::Address;
use super::{ClientError, Credentials};
use crate::env::{TokioEnv, read_text};
use crate::transport::{Certificate, TlsOptions, read_pem};

/// The HTTP address of the first node of `yakt up`.
const DEFAULT_ADDR: &str = "127.0.0.1:5011";

/// The HTTP address of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Url {
    addr: String,
    /// `None` without a scheme.
    is_https: Option<bool>,
}

impl std::str::FromStr for Url {
    type Err = String;

    /// Reads `HOST:PORT`, or a URL as `yakt up` prints it. Both may have a prefix.
    fn from_str(text: &str) -> Result<Self, String> {
        let address = Address::parse(text)?;
        // `http://` stays, because it allows a token without TLS.
        let addr = Address { is_https: address.is_https.filter(|it| !it), ..address }.to_string();
        Ok(Self { addr, is_https: address.is_https })
    }
}

/// The values of flags. A variable stands in for each one that is missing.
#[derive(Clone, Default)]
pub struct Settings {
    pub addr: Vec<Url>,
    pub token_file: Option<PathBuf>,
    pub token: Option<String>,
    pub cluster_key: Option<PathBuf>,
    pub tls_ca: Option<PathBuf>,
    pub tls_cert: Option<PathBuf>,
    pub tls_key: Option<PathBuf>,
}

/// A cluster, and the way into it.
#[derive(Clone, Default)]
pub struct Opened {
    pub addrs: Vec<String>,
    pub credentials: Credentials,
    /// The file of authorities, if TLS is used.
    pub ca: Option<PathBuf>,
    /// The file of the cluster's key, if that is the file of authorities.
    pub key: Option<PathBuf>,
}

#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The settings are malformed, or contradict each other.
    #[error("{0}")]
    Usage(String),
    /// A file or the token cannot be used.
    #[error("{0}")]
    Unusable(String),
}

/// The only line of a file with a token or a password. Blank lines do not count.
pub fn read_secret_line(path: &Path) -> Result<String, String> {
    let text = read_text(path).map_err(|error| error.to_string())?;
    let mut lines = text.lines().filter(|line| !line.trim().is_empty());
    let line = lines.next().filter(|_| lines.next().is_none()).map(|it| it.trim_end_matches('\r'));
    line.map(str::to_owned)
        .ok_or_else(|| format!("{}: expected one line with a secret", path.display()))
}

/// Whether a client's file also has the nodes' authorities.
fn has_authorities(path: &Path) -> bool {
    let all = read_pem(path).ok().and_then(|text| Certificate::all_in(&text).ok());
    all.is_some_and(|all| all.iter().skip(1).any(|it| it.subject == it.issuer))
}

pub fn variable(name: &str) -> Option<String> {
    let value = std::env::var_os(name)?.to_string_lossy().trim().to_owned();
    (!value.is_empty()).then_some(value)
}

fn usage(text: impl Into<String>) -> SettingsError {
    SettingsError::Usage(text.into())
}

impl Settings {
    pub fn open(&self) -> Result<Opened, SettingsError> {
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
        let key = self.key();
        let of_client = || identity.first().filter(|it| has_authorities(it)).cloned();
        let named = key.clone().or_else(|| path(&self.tls_ca, "YAKT_TLS_CA"));
        let ca = match (named.or_else(of_client), has_scheme(false)) {
            (_, true) if has_scheme(true) => {
                return Err(usage("the addresses mix http:// and https://"));
            }
            (_, true) if self.tls_ca.is_some() || self.cluster_key.is_some() => {
                return Err(usage("--cluster-key and --tls-ca need https://, not http://"));
            }
            (None, false) if has_scheme(true) || !identity.is_empty() => {
                // A missing or damaged file is the more likely cause.
                if let Some(Err(error)) = identity.first().map(|it| read_pem(it)) {
                    return Err(SettingsError::Unusable(error.to_string()));
                }
                return Err(usage(
                    "TLS needs the nodes' authority: give --cluster-key FILE or --tls-ca FILE, or set \
                     YAKT_CLUSTER_KEY or YAKT_TLS_CA",
                ));
            }
            (ca, is_plain) => ca.filter(|_| !is_plain),
        };
        let tls = ca.clone().map(|ca| match &key {
            #[cfg(feature = "authority")]
            Some(_) if identity.is_empty() => TlsOptions::from_cluster_key(ca),
            _ => TlsOptions::from_files(ca, identity, None),
        });
        let credentials =
            Credentials::new(&TokioEnv, self.token()?, tls).map_err(|error| match error {
                ClientError::InvalidRequest(why) => SettingsError::Unusable(why),
                other => SettingsError::Unusable(other.to_string()),
            })?;
        let (addrs, key) =
            (urls.into_iter().map(|url| url.addr).collect(), key.filter(|_| ca.is_some()));
        Ok(Opened { addrs, credentials, ca, key })
    }

    /// The file of the cluster's key. The flag `--tls-ca` overrides its variable.
    fn key(&self) -> Option<PathBuf> {
        let of_variable = || variable("YAKT_CLUSTER_KEY").filter(|_| self.tls_ca.is_none());
        self.cluster_key.clone().or_else(|| of_variable().map(PathBuf::from))
    }

    fn token(&self) -> Result<Option<Secret>, SettingsError> {
        let (text, file) = match (&self.token, &self.token_file) {
            (None, None) => {
                (variable("YAKT_TOKEN"), variable("YAKT_TOKEN_FILE").map(PathBuf::from))
            }
            (text, file) => (text.clone(), file.clone()),
        };
        let read = || file.map(|file| read_secret_line(&file).map_err(SettingsError::Unusable));
        Ok(text.map(Ok).or_else(read).transpose()?.map(|text| Secret::new(text.trim().to_owned())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_read_as_up_prints_it() {
        for text in ["a:1", "https://a:1/", " a:1"] {
            assert_eq!(text.parse::<Url>().unwrap().addr, "a:1");
        }
        assert_eq!("http://a:1/locks/".parse::<Url>().unwrap().addr, "http://a:1/locks");
        for text in ["ftp://a:1", "http://a:1/#/cluster", "http://", ""] {
            assert!(text.parse::<Url>().is_err(), "{text}");
        }
    }
}
