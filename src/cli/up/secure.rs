//! `yakt up --secure`: an authority, certificates and a token in `DATA/tls`.

use std::path::{Path, PathBuf};

use yakt_base::access::AccessRole;
use yakt_cluster::env::TokioEnv;
use yakt_cluster::node::random_token;
use yakt_cluster::remote::Credentials;
use yakt_cluster::transport::{NODE_UNIT, TlsOptions};

use crate::cert::{AUTHORITY_DAYS, Folder};
use crate::config::read_secret;
use crate::files::{PRIVATE, save_text};
use crate::{Failure, print};

/// The hosts in the certificate of a server.
pub const LOOPBACK: [&str; 2] = ["127.0.0.1", "localhost"];

pub struct Secrets(Folder);

impl Secrets {
    /// Creates the files that are missing.
    pub(super) fn prepare(data: &Path, nodes: u16) -> Result<Self, Failure> {
        let secrets = Self(Folder(std::path::absolute(data.join("tls"))?, None));
        let folder = &secrets.0;
        if !folder.pem("ca").exists() {
            folder.create(AUTHORITY_DAYS)?;
        }
        secrets.provide("admin", &AccessRole::Admin.unit(), &[])?;
        for id in 1..=nodes {
            secrets.provide(&format!("node-{id}"), NODE_UNIT, &LOOPBACK)?;
        }
        if !secrets.token().exists() {
            let line = format!("{}\n", random_token::<TokioEnv>().expose());
            save_text(&secrets.token(), &line, PRIVATE)?;
        }
        Ok(secrets)
    }

    /// Creates the certificate `name`, if it is missing.
    pub fn provide(&self, name: &str, unit: &str, hosts: &[&str]) -> Result<(), Failure> {
        if self.pem(name).exists() {
            return Ok(());
        }
        let hosts: Vec<_> = hosts.iter().map(ToString::to_string).collect();
        self.0.issue(name, unit, &hosts, AUTHORITY_DAYS)
    }

    pub fn pem(&self, name: &str) -> PathBuf {
        self.0.pem(name)
    }

    fn token(&self) -> PathBuf {
        self.0.0.join("admin.token")
    }

    pub(super) fn credentials(&self) -> Result<Credentials, Failure> {
        let tls = TlsOptions::from_files(self.pem("ca"), Vec::new(), None);
        Ok(Credentials::new(&TokioEnv, Some(read_secret(&self.token())?), Some(tls))?)
    }

    pub(super) fn node_flags(&self, id: u16) -> Vec<String> {
        let files = [
            ("tls-cert", self.pem(&format!("node-{id}"))),
            ("tls-ca", self.pem("ca")),
            ("tls-crl", self.pem("crl")),
            ("admin-token-file", self.token()),
        ];
        let mut flags = Vec::from(files.map(|(flag, path)| format!("--{flag}={}", path.display())));
        flags.push("--auth".to_owned());
        flags
    }

    /// Tells the user how to sign in.
    pub(super) fn advice(&self) -> String {
        let [ca, token] =
            [self.pem("ca"), self.token()].map(|path| print::word(&path.to_string_lossy()));
        format!(
            "for commands: export YAKT_TLS_CA={ca} YAKT_TOKEN_FILE={token}\nfor the console: trust {ca}, and sign in with the token in {token}"
        )
    }
}
