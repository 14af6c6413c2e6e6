//! The options that every node has.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use yakt_base::access::Secret;
use yakt_base::program_name::PROGRAM;
use yakt_cluster::node::{HTTP_CONNECTIONS_MAX, NodeId, NodeOptions};
use yakt_cluster::raft::config::{HEARTBEAT_INTERVAL, HEARTBEAT_INTERVAL_LIMIT, RaftOptions};
use yakt_cluster::remote::settings::read_secret_line;
use yakt_cluster::transport::{TlsMode, TlsOptions};

use super::ConfigError;
use super::addr::{Addr, Bind, Member, host_name};
use super::log::{Log, LogFormat};
use super::units::{parse_duration, parse_size};

/// The log's filter, unless `RUST_LOG` sets one.
///
/// openraft logs every vote at `info`, and every attempt to reach a dead peer at `warn`: 27 lines a
/// second. `yakt` itself reports such a peer in a few lines. openraft's `raft_inner` module logs an
/// error for every request after Raft has stopped: 40 lines a second. The node itself says why it
/// stopped.
///
/// openraft's `management` module logs an error for each refused membership change. That is 80
/// lines a second if nodes try to register new addresses during a leadership transfer. The
/// requesting node already reports these errors.
const LOG_FILTER: &str = "warn,openraft=error,openraft::raft::raft_inner=off,\
    openraft::raft::api::management=off,yakt=info";

/// Shortest admin token. Nothing limits the rate of guesses.
const TOKEN_CHARS_MIN: usize = 20;

/// The name of the cluster's key in a data directory.
pub(crate) const KEY_FILE: &str = "cluster.key";

/// Shortest lifetime of a certificate that a node issues. It must outlast a few reads of the key.
const CERTIFICATE_LIFETIME_MIN: Duration = Duration::from_secs(6);

/// The flags of a node with any machine.
#[derive(Clone, Debug, clap::Args)]
#[command(about = None, long_about = None)]
pub struct NodeFlags {
    /// A TOML file with any of these options, such as `tls-cert = "node.pem"`
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// This node's id, 1 or more, unique in the cluster [default: from -e, by -a or by the name of
    /// this machine]
    #[arg(short = 'i', long, value_parser = clap::value_parser!(u64).range(1..))]
    id: Option<NodeId>,
    /// The host and Raft port at which other nodes reach this node [default: from -e]
    #[arg(short = 'a', long, value_name = "HOST:PORT")]
    addr: Option<Addr>,
    /// The address and port on which to listen for other nodes [default: -a]
    #[arg(long, value_name = "HOST:PORT")]
    listen: Option<Bind>,
    /// Members of the cluster to join, or all nodes of a new cluster
    #[arg(short = 'e', long, value_name = "ID/HOST:PORT,…", value_delimiter = ',')]
    ensemble: Vec<Member>,
    /// Join without a vote, until the command `promote`; only for a new data directory
    #[arg(long, value_name = "BOOL", default_value = "false", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", action = clap::ArgAction::Set,
        value_parser = clap::builder::BoolishValueParser::new(), hide_possible_values = true)]
    non_voter: bool,
    /// The address and port for HTTP [default: the host and the port + 1 of --listen]
    #[arg(long, value_name = "HOST:PORT")]
    http: Option<Bind>,
    /// The host and port at which clients reach this node [default: --http, with the host of -a for
    /// 0.0.0.0 or [::]]
    #[arg(long, value_name = "HOST:PORT")]
    http_advertise: Option<Addr>,
    /// A further host name under which clients reach this node, such as that of a proxy; may be
    /// repeated
    #[arg(long, value_name = "NAME", value_parser = host_name)]
    http_name: Vec<String>,
    /// The data directory [default: yakt-data/node-ID]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Milliseconds between heartbeats, 40 to 1000: more than the longest round trip between nodes,
    /// and the same on all of them
    #[arg(long, value_name = "MS", default_value = "40", value_parser = heartbeat_interval)]
    heartbeat_interval: Duration,
    /// HTTP connections to accept, at most half of them from one client address; each takes a file
    /// descriptor and about 20 KiB
    #[arg(long, value_name = "N", default_value_t = HTTP_CONNECTIONS_MAX)]
    http_connections: usize,
    /// The largest size of the state in memory, such as 512M or 2GiB, the same on all nodes; beyond
    /// it, changes that add to the state are refused [default: 2GiB, or less than a quarter of the
    /// memory limit]
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    quota: Option<u64>,
    /// The form of log lines
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    log_format: LogFormat,
    /// The cluster's key, which secures all ports; it is reloaded when it changes [default: cluster.key
    /// in the data directory, if that exists]
    #[arg(long, value_name = "FILE", conflicts_with_all = ["tls_cert", "tls_key", "tls_ca"], help_heading = "Security")]
    cluster_key: Option<PathBuf>,

    /// The lifetime of the certificates that this node issues to itself from the key [default: 365d]
    #[arg(long, value_name = "DURATION", value_parser = certificate_lifetime, help_heading = "Security")]
    cert_lifetime: Option<Duration>,

    /// Start although strangers can use a port beyond loopback, or the directory was secured before
    #[arg(long, value_name = "BOOL", default_value = "false", num_args = 0..=1, require_equals = true,
          default_missing_value = "true", action = clap::ArgAction::Set,
          value_parser = clap::builder::BoolishValueParser::new(), hide_possible_values = true, help_heading = "Security")]
    insecure: bool,

    /// This node's certificate as PEM, in place of the cluster's key; it is reloaded when it changes
    #[arg(long, value_name = "FILE", requires = "tls_ca", help_heading = "Security")]
    tls_cert: Option<PathBuf>,
    /// The private key [default: in the file of --tls-cert]
    #[arg(long, value_name = "FILE", requires = "tls_cert", help_heading = "Security")]
    tls_key: Option<PathBuf>,
    /// The authorities that sign the certificates of nodes and clients
    #[arg(long, value_name = "FILE", requires = "tls_cert", help_heading = "Security")]
    tls_ca: Option<PathBuf>,
    /// Lists of revoked certificates [default: crl.pem beside the key or the authorities, if that exists]
    #[arg(long, value_name = "FILE", help_heading = "Security")]
    tls_crl: Option<PathBuf>,

    /// The use of TLS; a running cluster passes through all three modes [default: require]
    #[arg(long, value_name = "MODE", help_heading = "Security")]
    tls_mode: Option<TlsMode>,

    /// The use of TLS on the HTTP port [default: --tls-mode]
    #[arg(long, value_name = "MODE", hide_possible_values = true, help_heading = "Security")]
    http_tls_mode: Option<TlsMode>,

    /// Serve only HTTP clients with a token or a certificate [default: true with the cluster's key, and
    /// in a cluster that was founded with TLS]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_missing_value = "true", action = clap::ArgAction::Set,
          value_parser = clap::builder::BoolishValueParser::new(), hide_possible_values = true, help_heading = "Security")]
    auth: Option<bool>,

    /// A file with a token that this node accepts as that of an admin
    #[arg(long, value_name = "FILE", help_heading = "Security")]
    admin_token_file: Option<PathBuf>,
}

fn heartbeat_interval(text: &str) -> Result<Duration, String> {
    let range = HEARTBEAT_INTERVAL..=HEARTBEAT_INTERVAL_LIMIT;
    let interval = text.parse().map(Duration::from_millis).or_else(|_| parse_duration(text));
    let known = interval.ok().filter(|interval| range.contains(interval));
    let (least, most) = (range.start().as_millis(), range.end().as_millis());
    known.ok_or_else(|| format!("expected a number of milliseconds, {least} to {most}"))
}

fn certificate_lifetime(text: &str) -> Result<Duration, String> {
    let lifetime = Some(parse_duration(text)?).filter(|it| *it >= CERTIFICATE_LIFETIME_MIN);
    lifetime.ok_or_else(|| format!("expected at least {CERTIFICATE_LIFETIME_MIN:?}"))
}

/// The token or the password in the file at `path`: its only line, without the end of that line.
/// Blank lines do not count.
///
/// # Errors
///
/// When the file cannot be read, is empty, or has several lines.
pub fn read_secret(path: &Path) -> Result<Secret, ConfigError> {
    read_secret_line(path).map(Secret::new).map_err(ConfigError::Unusable)
}

/// The first label of a host name.
fn label(host: &str) -> String {
    host.trim().split('.').next().unwrap_or_default().to_ascii_lowercase()
}

/// The name of this machine. In Kubernetes, it is that of the pod.
fn machine() -> String {
    let of_system = || std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    label(&std::env::var("HOSTNAME").unwrap_or_else(|_| of_system()))
}

impl NodeFlags {
    /// Starts the log of this process: see [`Log::start`].
    ///
    /// # Errors
    ///
    /// When the process has a log already, or cannot start a thread.
    pub fn start_log(&self) -> std::io::Result<Log> {
        Log::start(LOG_FILTER, self.log_format)
    }

    /// Like [`start_log`](Self::start_log), and also shows the `info` lines of the crate `name`.
    pub(crate) fn start_log_of(&self, name: &str) -> std::io::Result<Log> {
        Log::start(&format!("{LOG_FILTER},{name}=info"), self.log_format)
    }

    /// The form of log lines.
    pub(crate) const fn log_format(&self) -> LogFormat {
        self.log_format
    }

    /// The quota, if the operator has chosen one.
    pub const fn quota(&self) -> Option<u64> {
        self.quota
    }

    /// The id and the Raft address of this node.
    ///
    /// # Errors
    ///
    /// When neither the flags nor the ensemble have them.
    pub fn identity(&self) -> Result<(NodeId, Addr), ConfigError> {
        let machine = machine();
        let is_own = |it: &&Member| match (self.id, &self.addr) {
            (Some(id), _) => it.id == Some(id),
            (None, Some(addr)) => it.addr == *addr,
            (None, None) => label(&it.addr.host) == machine,
        };
        let listed: Vec<_> = self.ensemble.iter().filter(is_own).collect();
        let own = listed.first().filter(|_| listed.len() == 1);
        let id = self.id.or(own.and_then(|own| own.id));
        id.zip(self.addr.clone().or(own.map(|own| own.addr.clone()))).ok_or_else(|| {
            ConfigError::Usage(format!(
                "a node needs --id and --addr, or exactly one entry ID/HOST:PORT in --ensemble that \
                 has its id, its address, or the name of this machine, {machine:?}"
            ))
        })
    }

    /// The settings of the node, and the address on which it listens for HTTP.
    pub fn options(&self) -> Result<(NodeOptions, String), ConfigError> {
        let (id, addr) = self.identity()?;
        let unusable = ConfigError::Unusable;
        let is_own = |member: &Member| member.id == Some(id) || member.addr == addr;
        if !self.ensemble.is_empty() && self.ensemble.iter().all(is_own) {
            return Err(unusable(format!(
                "-e names only this node, {id} at {addr}: name other members, or leave -e out to found a cluster"
            )));
        }
        let (listen, advertised) = self.http(&addr)?;
        let data = self.data.clone().unwrap_or_else(|| format!("yakt-data/node-{id}").into());
        let mut options = NodeOptions::new(id, addr.to_string(), advertised.to_string(), data);
        options.raft_listen = self.listen.as_ref().map(Bind::to_string);
        options.ensemble = self.ensemble.iter().map(|member| member.addr.to_string()).collect();
        options.non_voter = self.non_voter;
        options.http_names.clone_from(&self.http_name);
        options.raft = RaftOptions::DEFAULT.with_heartbeat_interval(self.heartbeat_interval);
        options.connections.http = self.http_connections;
        options.quota = self.quota.unwrap_or(options.quota);
        options.tls = self.tls(&options.data)?;
        (options.authenticates, options.declines_auth) =
            (self.auth == Some(true), self.auth == Some(false));
        options.insecure = self.insecure;
        let may_authenticate = self.auth.unwrap_or(options.tls.is_some());
        options.admin_token = (self.admin_token_file.as_deref())
            .map(|it| admin_token(it, may_authenticate))
            .transpose()?;
        Ok((options, listen.to_string()))
    }

    /// The file of the cluster's key, for a node with the directory `data`.
    pub(crate) fn key_file(&self, data: &Path) -> Option<PathBuf> {
        // A key that cannot be examined must stop the node, and not leave it open.
        let is_there = |path: &PathBuf| {
            !matches!(path.symlink_metadata(),
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory))
        };
        let own = || Some(data.join(KEY_FILE)).filter(|it| self.tls_cert.is_none() && is_there(it));
        self.cluster_key.clone().or_else(own)
    }

    fn tls(&self, data: &Path) -> Result<Option<TlsOptions>, ConfigError> {
        let needless = |flag, needed| {
            Err(ConfigError::Usage(format!("{flag} has no effect without {needed}")))
        };
        let mut tls = match (self.key_file(data), &self.tls_ca, self.cert_lifetime) {
            (Some(key), _, None) => TlsOptions::from_key_files(key, self.tls_crl.clone()),
            (Some(key), _, Some(lifetime)) => TlsOptions::from_key_files(key, self.tls_crl.clone())
                .with_certificate_lifetime(lifetime),
            (None, _, Some(_)) => return needless("--cert-lifetime", "--cluster-key"),
            (None, Some(ca), None) => {
                let identity = self.tls_cert.iter().chain(&self.tls_key).cloned().collect();
                TlsOptions::from_files(ca.clone(), identity, self.tls_crl.clone())
            }
            (None, None, None) => {
                let flags = [
                    self.tls_crl.as_ref().map(|_| "--tls-crl"),
                    self.tls_mode.map(|_| "--tls-mode"),
                    self.http_tls_mode.map(|_| "--http-tls-mode"),
                ];
                let given = flags.into_iter().flatten().next();
                return given
                    .map_or(Ok(None), |flag| needless(flag, "--cluster-key or --tls-cert"));
            }
        };
        (tls.mode, tls.http_mode) = (self.tls_mode.unwrap_or_default(), self.http_tls_mode);
        Ok(Some(tls))
    }

    /// The address on which the node at `addr` listens for HTTP, and the one that it advertises.
    fn http(&self, addr: &Addr) -> Result<(Bind, Addr), ConfigError> {
        let next = |addr: &Addr| {
            let wrong = "-a has the port 65535, and HTTP needs the next one: give --http HOST:PORT";
            let port = addr.port.checked_add(1).ok_or(ConfigError::Unusable(wrong.to_owned()))?;
            Ok(Addr { host: addr.host.clone(), port })
        };
        let (listen, derived) = match &self.http {
            Some(bind) => (bind.clone(), bind.advertised(&addr.host)),
            None => (Bind(next(self.listen.as_ref().map_or(addr, |bind| &bind.0))?), next(addr)?),
        };
        Ok((listen, self.http_advertise.clone().unwrap_or(derived)))
    }
}

fn admin_token(path: &Path, may_authenticate: bool) -> Result<Secret, ConfigError> {
    if !may_authenticate {
        return Err(ConfigError::Usage(
            "--admin-token-file has no effect without --cluster-key or --auth".into(),
        ));
    }
    let token = read_secret(path).map_err(|error| ConfigError::Usage(error.to_string()))?;
    let token = token.expose().trim().to_owned();
    if token.len() < TOKEN_CHARS_MIN || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(ConfigError::Usage(format!(
            "{}: a token needs at least {TOKEN_CHARS_MIN} ASCII characters without spaces; \
                 `{PROGRAM} tokens random` prints one",
            path.display()
        )));
    }
    Ok(Secret::new(token))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        flags: NodeFlags,
    }

    fn options(line: &str) -> (NodeOptions, String) {
        Line::parse_from(["node"].into_iter().chain(line.split(' '))).flags.options().unwrap()
    }

    #[test]
    fn election_timeouts_follow_the_heartbeat_interval() {
        let usual = options("-i 1 -a a:1").0.raft;
        assert_eq!(usual.heartbeat_interval, HEARTBEAT_INTERVAL);
        let far = options("-i 1 -a a:1 --heartbeat-interval 120").0.raft;
        assert_eq!(far.heartbeat_interval, 3 * HEARTBEAT_INTERVAL);
        assert_eq!(far.election_timeout_min, 3 * usual.election_timeout_min);
        assert_eq!(far.election_timeout_max, 3 * usual.election_timeout_max);
    }

    #[test]
    fn the_listening_and_the_advertised_addresses_may_differ() {
        let (node, http) = options("-i 2 -e 1/a:10,2/b:20 --listen 0.0.0.0:30");
        assert_eq!([&node.raft_addr, &node.http_addr, &http], ["b:20", "b:21", "0.0.0.0:31"]);
        let (node, http) =
            options("-a b:20 -e 1/a:10,2/b:20 --http [::]:80 --http-advertise c:443");
        assert_eq!((node.id, node.http_addr.as_str(), http.as_str()), (2, "c:443", "[::]:80"));
    }
}
