//! `yakt cert`: a certificate authority in one directory.

use std::convert::Infallible;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Subcommand;
use yakt_base::access::AccessRole;
use yakt_base::program_name::PROGRAM;
use yakt_cluster::env::{Env, TokioEnv, rt};
use yakt_cluster::remote::settings::variable;
use yakt_cluster::transport::authority::{Authority, Key, Validity};
use yakt_cluster::transport::{Certificate, NODE_UNIT, read_pem};

use super::files::{PRIVATE, PUBLIC, save_text};
use super::{Failure, key, print, table};
use crate::config::host_name;

/// Days for which an authority is valid by default.
pub(super) const AUTHORITY_DAYS: u32 = 3_650;

/// Days for which another certificate is valid by default.
pub const LEAF_DAYS: u32 = 365;

/// Create and revoke certificates, with the cluster's key or with an authority of its own.
///
/// With the key, NAME.pem is all that a client needs, and crl.pem lies beside the key. Otherwise, the
/// directory holds ca.pem, the authority's key ca.key, the list of revoked certificates crl.pem,
/// and NAME.pem with each certificate and its key. Keep ca.key away from the nodes.
#[derive(clap::Args)]
pub(crate) struct Args<C: Subcommand> {
    /// The cluster's key [env: `YAKT_CLUSTER_KEY`, unless the directory has an authority]
    #[arg(long, value_name = "FILE", global = true)]
    cluster_key: Option<PathBuf>,
    /// The directory of the certificates, and of their authority
    #[arg(long, value_name = "DIR", default_value = ".", global = true)]
    dir: PathBuf,
    /// Days for which the certificate is valid [default: 365, and 3650 for an authority]
    #[arg(long, global = true, value_parser = clap::value_parser!(u32).range(1..))]
    days: Option<u32>,
    /// Replace a certificate that exists
    #[arg(long, global = true)]
    force: bool,
    #[command(subcommand)]
    command: Command<C>,
}

#[derive(Subcommand)]
enum Command<C: Subcommand> {
    /// Create the authority
    Ca,
    /// Create the certificate of a node
    Node {
        /// A name, such as node-1
        #[arg(value_parser = name)]
        name: String,
        /// Every name and IP address at which nodes and clients reach it
        #[arg(long, value_name = "HOST,…", required = true, value_delimiter = ',', value_parser = host)]
        host: Vec<String>,
    },
    #[command(flatten)]
    Further(C),
    /// Create the certificate of a person or a program
    Client {
        /// The name under which it appears in logs
        #[arg(value_parser = name)]
        name: String,
        /// Its role: read, write or admin
        #[arg(long)]
        role: Option<AccessRole>,
    },
    /// Add certificates to crl.pem
    Revoke {
        /// Their files, or their names in the directory
        #[arg(value_name = "FILE", required = true)]
        files: Vec<PathBuf>,
    },
    /// Describe certificates
    Show {
        /// Their files, or their names in the directory
        #[arg(value_name = "FILE", required = true)]
        files: Vec<PathBuf>,
    },
}

/// A program's commands for further kinds of certificates.
pub trait Extension: Subcommand {
    /// The name, the organizational unit and the hosts of the certificate.
    fn subject(self) -> (String, String, Vec<String>);
}

impl Extension for Infallible {
    fn subject(self) -> (String, String, Vec<String>) {
        match self {}
    }
}

pub fn name(text: &str) -> Result<String, String> {
    let is_legal = |c: char| c.is_ascii_alphanumeric() || "-._@".contains(c);
    if ["ca", "crl"].contains(&text.to_ascii_lowercase().as_str()) {
        return Err(format!("{text}.pem belongs to the authority; choose another name"));
    }
    let is_name = text.starts_with(|c: char| c.is_ascii_alphanumeric()) && text.len() <= 64;
    let legal = (is_name && text.chars().all(is_legal)).then(|| text.to_owned());
    legal.ok_or_else(|| "expected up to 64 ASCII letters, digits and -._@".to_owned())
}

pub fn host(text: &str) -> Result<String, String> {
    let text = text.trim();
    match text.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(ip) => Ok(ip.to_string()),
        Err(_) => {
            host_name(text.strip_prefix("*.").unwrap_or(text)).map(|_| text.to_owned()).map_err(
                |_| "expected a host name or an IP address, without scheme and port".to_owned(),
            )
        }
    }
}

/// The organizational unit of a client with this `role`.
pub fn unit_of(role: Option<AccessRole>) -> String {
    role.map_or_else(|| "kafka".to_owned(), AccessRole::unit)
}

pub fn validity(days: u32) -> Validity {
    Validity::new(TokioEnv.wall_clock(), Duration::from_hours(24) * days)
}

/// The directory of an authority, and the cluster's key if that stands in for the authority.
pub(super) struct Folder(pub(super) PathBuf, pub(super) Option<PathBuf>);

impl Folder {
    pub(super) fn pem(&self, name: &str) -> PathBuf {
        self.0.join(format!("{name}.pem"))
    }

    fn key(&self) -> PathBuf {
        self.0.join("ca.key")
    }

    pub(super) fn create(&self, days: u32) -> Result<(), Failure> {
        if let Some(path) = [self.pem("ca"), self.key()].iter().find(|path| path.exists()) {
            return Err(format!(
                "{} exists, and is never replaced; choose another --dir",
                path.display()
            )
            .into());
        }
        std::fs::create_dir_all(&self.0)
            .map_err(|error| format!("cannot create {}: {error}", self.0.display()))?;
        // During a rotation, two authorities need different names.
        let name = format!("YAKt CA {:08x}", rt::random_uuid::<TokioEnv>().as_fields().0);
        let authority = Authority::create(&name, validity(days), Key::Random)?;
        save_text(&self.key(), authority.key().expose(), PRIVATE)?;
        save_text(&self.pem("crl"), &authority.revoke("", &[], TokioEnv.wall_clock())?, PUBLIC)?;
        save_text(&self.pem("ca"), authority.pem(), PUBLIC)
    }

    fn open(&self) -> Result<Authority, Failure> {
        if let Some(path) = &self.1 {
            return Ok(key::read(path)?.signer()?);
        }
        if !self.key().exists() {
            return Err(format!(
                "{} does not exist; give --cluster-key or the authority's --dir, or run `{PROGRAM} cert ca`",
                self.key().display()
            )
            .into());
        }
        let opened = Authority::open(&read_pem(&self.pem("ca"))?, &read_pem(&self.key())?);
        opened.map_err(|error| format!("{}: {error}", self.0.display()).into())
    }

    pub(super) fn issue(
        &self,
        name: &str,
        unit: &str,
        hosts: &[String],
        days: u32,
    ) -> Result<(), Failure> {
        let authority = self.open()?;
        let pem = authority.issue(name, unit, hosts, validity(days), Key::Random)?;
        let trusted = if self.1.is_some() && hosts.is_empty() { authority.pem() } else { "" };
        save_text(&self.pem(name), &format!("{}{trusted}", pem.expose()), PRIVATE)
    }

    /// The certificates in `file`, which may also be a name in this directory.
    fn read(&self, file: &Path) -> Result<Vec<Certificate>, Failure> {
        let named = [self.0.join(file), self.pem(&file.to_string_lossy())];
        let path = [file]
            .into_iter()
            .chain(named.iter().map(PathBuf::as_path))
            .find(|it| *it == Path::new("-") || (it.exists() && !it.is_dir()))
            .ok_or_else(|| {
                format!(
                    "there is neither {} nor {}; check --dir",
                    file.display(),
                    named[1].display()
                )
            })?;
        // The settings from `yakt kafka config` have escaped line ends. The last certificate counts.
        let text = read_pem(path)?;
        let chain =
            text.lines().rev().find_map(|it| it.strip_prefix("ssl.keystore.certificate.chain="));
        let found = Certificate::all_in(&chain.map_or(text.clone(), |it| it.replace("\\n", "\n")))
            .map_err(|error| format!("{}: {error}", path.display()))?;
        if found.is_empty() {
            Err(format!("{} has no certificate", path.display()).into())
        } else {
            Ok(found)
        }
    }
}

pub(super) fn run(
    Args { cluster_key, dir, days, force, command }: Args<impl Extension>,
) -> Result<(), Failure> {
    let of_variable = variable("YAKT_CLUSTER_KEY").filter(|_| !dir.join("ca.key").exists());
    let folder = Folder(dir, cluster_key.or(of_variable.map(PathBuf::from)));
    let (name, unit, hosts) = match command {
        Command::Ca => {
            folder.create(days.unwrap_or(AUTHORITY_DAYS))?;
            return print::result(format_args!(
                "wrote ca.pem, ca.key and crl.pem in {}",
                folder.0.display()
            ));
        }
        Command::Node { name, host } => (name, NODE_UNIT.to_owned(), host),
        Command::Further(command) => command.subject(),
        Command::Client { name, role } => (name, unit_of(role), Vec::new()),
        Command::Revoke { files } => return revoke(&folder, &files),
        Command::Show { files } => return show(&folder, &files),
    };
    let path = folder.pem(&name);
    if path.exists() && !force {
        return Err(format!("{} exists; give --force to renew it", path.display()).into());
    }
    folder.issue(&name, &unit, &hosts, days.unwrap_or(LEAF_DAYS))?;
    let issued = folder.read(&path)?.swap_remove(0);
    print::result(format_args!(
        "wrote {}: {}, valid until {}",
        path.display(),
        issued.subject,
        issued.expiry()
    ))
}

fn revoke(folder: &Folder, files: &[PathBuf]) -> Result<(), Failure> {
    let first = |file: &PathBuf| Ok(folder.read(file)?.swap_remove(0));
    let revoked = files.iter().map(first).collect::<Result<Vec<_>, Failure>>()?;
    if let Some(root) = revoked.iter().find(|it| it.subject == it.issuer) {
        return Err(format!(
            "{} is an authority; take it out of the nodes' --tls-ca instead",
            root.subject
        )
        .into());
    }
    let path = folder.1.as_ref().map_or(folder.pem("crl"), |key| key.with_file_name("crl.pem"));
    let earlier = if path.exists() { read_pem(&path)? } else { String::new() };
    if path.exists() && earlier.trim().is_empty() {
        return Err(format!(
            "{} is empty, so earlier revocations would be lost; restore it, or delete it to begin \
             a new list",
            path.display()
        )
        .into());
    }
    save_text(&path, &folder.open()?.revoke(&earlier, &revoked, TokioEnv.wall_clock())?, PUBLIC)?;
    let place = if folder.1.is_some() {
        "beside the key of a node"
    } else {
        "to each node, beside its authority, or to its --tls-crl; append it if that has another authority's list"
    };
    print::result(format_args!(
        "revoked {}; copy {} {place}",
        revoked.iter().map(|it| it.subject.as_str()).collect::<Vec<_>>().join(" and "),
        path.display()
    ))
}

fn show(folder: &Folder, files: &[PathBuf]) -> Result<(), Failure> {
    let all = files.iter().map(|file| folder.read(file)).collect::<Result<Vec<_>, _>>()?;
    let row =
        |it: Certificate| [it.subject.clone(), it.hosts.join(","), it.expiry().clone(), it.issuer];
    print::result(table::table(
        ["subject", "hosts", "expires", "issuer"],
        all.into_iter().flatten().map(row),
    ))
}
