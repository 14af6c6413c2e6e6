//! `yakt up --secure`: an authority, certificates and a token in `DATA/tls`.

use std::path::{Path, PathBuf};

use yakt::access::AccessRole;
use yakt::client::Credentials;
use yakt::config::read_secret;
use yakt::env::TokioEnv;
use yakt::node::random_token;
use yakt::transport::{NODE_UNIT, TlsOptions};

use super::demo::BROKERS;
use crate::cli::cert::{AUTHORITY_DAYS, Folder};
use crate::cli::files::PRIVATE;
use crate::cli::{Failure, print};

pub(super) struct Secrets(Folder);

impl Secrets {
    /// Creates the files that are missing.
    pub(super) fn prepare(data: &Path, nodes: u16, has_brokers: bool) -> Result<Self, Failure> {
        let secrets = Self(Folder(std::path::absolute(data.join("tls"))?));
        let folder = &secrets.0;
        if !folder.pem("ca").exists() {
            folder.create(AUTHORITY_DAYS)?;
        }
        let mut wanted = vec![("admin".to_owned(), AccessRole::Admin.unit())];
        wanted.extend((1..=nodes).map(|id| (format!("node-{id}"), NODE_UNIT.to_owned())));
        for id in (1..=BROKERS).filter(|_| has_brokers) {
            wanted.push((
                format!("broker-{id}"),
                format!("broker:{id}").parse::<AccessRole>()?.unit(),
            ));
        }
        for (name, unit) in wanted.iter().filter(|(name, _)| !folder.pem(name).exists()) {
            let hosts = ["127.0.0.1", "localhost"].map(str::to_owned);
            folder.issue(name, unit, if name == "admin" { &[] } else { &hosts }, AUTHORITY_DAYS)?;
        }
        if !secrets.token().exists() {
            Folder::write(
                &secrets.token(),
                &format!("{}\n", random_token::<TokioEnv>().expose()),
                PRIVATE,
            )?;
        }
        Ok(secrets)
    }

    pub(super) fn ca(&self) -> PathBuf {
        self.0.pem("ca")
    }

    fn token(&self) -> PathBuf {
        self.0.0.join("admin.token")
    }

    pub(super) fn credentials(&self) -> Result<Credentials, Failure> {
        let tls = TlsOptions::from_files(self.ca(), Vec::new(), None);
        Ok(Credentials::new(&TokioEnv, Some(read_secret(&self.token())?), Some(tls))?)
    }

    /// The flags of a command that signs in as the broker `id`.
    pub(super) fn broker_flags(&self, id: u16) -> [String; 2] {
        let own = self.0.pem(&format!("broker-{id}"));
        [format!("--tls-ca={}", self.ca().display()), format!("--tls-cert={}", own.display())]
    }

    pub(super) fn node_flags(&self, id: u16, has_kafka_users: bool) -> Vec<String> {
        let files = [
            ("tls-cert", self.0.pem(&format!("node-{id}"))),
            ("tls-ca", self.ca()),
            ("tls-crl", self.0.pem("crl")),
            ("admin-token-file", self.token()),
        ];
        let mut flags = Vec::from(files.map(|(flag, path)| format!("--{flag}={}", path.display())));
        flags.push("--auth".to_owned());
        if has_kafka_users {
            let brokers =
                (1..=BROKERS).map(|id| format!(";User:CN=broker-{id},OU=yakt-broker-{id}"));
            let users =
                brokers.fold("User:CN=admin,OU=yakt-admin".to_owned(), |all, user| all + &user);
            flags.extend(["--kafka-authorizer".to_owned(), format!("--kafka-super-users={users}")]);
        }
        flags
    }

    /// Tells the user how to sign in.
    pub(super) fn advice(&self) -> String {
        let [ca, token] =
            [self.ca(), self.token()].map(|path| print::word(&path.to_string_lossy()));
        format!(
            "for commands: export YAKT_TLS_CA={ca} YAKT_TOKEN_FILE={token}\nfor the console: trust {ca}, and sign in with the token in {token}"
        )
    }
}
