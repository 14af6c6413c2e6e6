//! The source of certificates, and the modes of the ports.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use yakt_base::access::Secret;

use super::files::read_pem;
use super::holder::{Holder, Subject};
use crate::transport::revocations::Remembered;
use crate::transport::{NODE_UNIT, TlsMode};

/// The texts of PEM files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Pem {
    /// The trusted authorities.
    pub ca: String,
    /// The own certificate, its intermediate authorities, and its private key. A client may have
    /// none.
    pub identity: Secret,
    /// Lists of revoked certificates. May be empty.
    pub crl: String,
}

impl Pem {
    /// These texts, without revoked certificates.
    pub fn new(ca: impl Into<String>, identity: impl Into<String>) -> Self {
        Self { ca: ca.into(), identity: Secret::new(identity.into()), crl: String::new() }
    }
}

/// The result of one read. Each file may fail by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::transport) struct Texts {
    pub(in crate::transport) ca: Result<String, String>,
    pub(in crate::transport) identity: Result<Secret, String>,
    pub(in crate::transport) crl: Result<String, String>,
}

impl Texts {
    pub(super) fn of(read: io::Result<Pem>) -> Self {
        match read.map_err(|error| error.to_string()) {
            Ok(Pem { ca, identity, crl }) => {
                Self { ca: Ok(ca), identity: Ok(identity), crl: Ok(crl) }
            }
            Err(why) => Self { ca: Err(why.clone()), identity: Err(why.clone()), crl: Err(why) },
        }
    }
}

/// The certificates of a node or a client.
///
/// ```
/// # use yakt_cluster::yakt;
/// use yakt::node::NodeOptions;
/// use yakt::transport::TlsOptions;
///
/// let mut options = NodeOptions::new(1, "node-1:5010", "node-1:5011", "data");
/// options.tls = Some(TlsOptions::from_files("ca.pem".into(), vec!["node-1.pem".into()], None));
/// ```
#[derive(Clone)]
#[non_exhaustive]
pub struct TlsOptions {
    pub(super) source: Arc<dyn Fn(&Holder) -> Texts + Send + Sync>,
    /// The own certificate, if `source` issues it from a cluster's key.
    pub(in crate::transport) subject: Option<Subject>,
    pub(super) remembered: Remembered,
    /// The mode of the Raft port.
    pub mode: TlsMode,
    /// The mode of the HTTP port, if it differs.
    pub http_mode: Option<TlsMode>,
}

impl TlsOptions {
    /// Certificates that `source` returns. A node calls it twice a second, and a client before each
    /// connection. It may block.
    pub fn new(source: impl Fn() -> io::Result<Pem> + Send + Sync + 'static) -> Self {
        Self::reading(move |_| Texts::of(source()))
    }

    pub(in crate::transport) fn reading(
        source: impl Fn(&Holder) -> Texts + Send + Sync + 'static,
    ) -> Self {
        let (source, remembered) = (Arc::new(source), Remembered::default());
        Self { source, subject: None, remembered, mode: TlsMode::Require, http_mode: None }
    }

    pub(in crate::transport) fn required(self) -> Self {
        Self { mode: TlsMode::Require, ..self }
    }

    pub(in crate::transport) const fn has_key(&self) -> bool {
        self.subject.is_some()
    }

    /// The options of the node `name`. A cluster's key issues its certificate for these `hosts`.
    pub(crate) fn issuing_for(mut self, name: String, hosts: Vec<String>) -> Self {
        self.remembered = Remembered::default();
        if let Some(subject) = &mut self.subject {
            (subject.name, subject.unit) = (name, NODE_UNIT.to_owned());
            subject.hosts = hosts.into_iter().filter(|it| super::trust::name(it).is_ok()).collect();
        }
        self
    }

    /// Certificates in files. The `identity` files together contain a certificate and its key. Without
    /// `crl`, a file `crl.pem` beside `ca` counts.
    pub fn from_files(ca: PathBuf, identity: Vec<PathBuf>, crl: Option<PathBuf>) -> Self {
        let lists = revocations(&ca, crl);
        Self::reading(move |_| {
            let own: Result<Vec<_>, _> = identity.iter().map(|path| read(path)).collect();
            Texts {
                ca: read(&ca),
                identity: own.map(|own| Secret::new(own.join("\n"))),
                crl: lists(),
            }
        })
    }
}

/// Reads the lists in the file `named`, or in `crl.pem` beside `authority`. That file may be missing,
/// but not after it was read: its loss would undo every revocation.
pub(in crate::transport) fn revocations(
    authority: &Path,
    named: Option<PathBuf>,
) -> impl Fn() -> Result<String, String> + use<> {
    let is_expected = AtomicBool::new(named.is_some());
    let path = named.unwrap_or_else(|| authority.with_file_name("crl.pem"));
    move || {
        let is_missing = || path.try_exists().is_ok_and(|exists| !exists);
        if !is_expected.load(Ordering::Relaxed) && is_missing() {
            return Ok(String::new());
        }
        read_crl(&path).inspect(|_| is_expected.store(true, Ordering::Relaxed))
    }
}

pub(in crate::transport) fn read(path: &Path) -> Result<String, String> {
    read_pem(path).map_err(|error| error.to_string())
}

/// An empty file is the rest of a failed copy. To use it would undo every revocation.
fn read_crl(path: &Path) -> Result<String, String> {
    let text = read(path)?;
    if text.trim().is_empty() {
        return Err(format!("{}: the file is empty; expected a CRL in PEM form", path.display()));
    }
    Ok(text)
}

impl std::fmt::Debug for TlsOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TlsOptions").field("mode", &self.mode).finish_non_exhaustive()
    }
}
