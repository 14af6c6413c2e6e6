//! Finds the certificates of the listener: in files that flags name, or through a controller's file.
//!
//! The content of a store decides its format. Java also opens PKCS#12 under its default type, JKS.

use std::io;
use std::path::PathBuf;

use parking_lot::Mutex;
use yakt_cli::config::read_secret;
use yakt_cluster::env::text_file::read_bytes;
use yakt_cluster::transport::{Pem, TlsOptions};

use super::file::ControllerFile;
use super::keystore::{self, Opening, Purpose};

/// The flags about the certificates of the listener.
#[derive(Default, clap::Args)]
#[command(next_help_heading = "Kafka")]
pub(super) struct Stores {
    /// The certificate for the port of --kafka, in PEM or PKCS#12 [default: --tls-cert]
    #[arg(long, value_name = "FILE", requires = "kafka")]
    kafka_tls_cert: Option<PathBuf>,

    /// The key of --kafka-tls-cert, unless it is in the same file
    #[arg(long, value_name = "FILE", requires = "kafka_tls_cert")]
    kafka_tls_key: Option<PathBuf>,

    /// The authorities of Kafka's brokers and controllers, in PEM or PKCS#12
    #[arg(long, value_name = "FILE", requires = "kafka")]
    kafka_tls_ca: Option<PathBuf>,

    /// A file with the password of these three files
    #[arg(long, value_name = "FILE", requires = "kafka")]
    kafka_tls_password_file: Option<PathBuf>,
}

#[derive(PartialEq, Eq)]
enum Place {
    File(PathBuf),
    /// The key and the value of a setting.
    Inline(String, String),
}

struct Store {
    place: Place,
    opening: Opening,
    /// The last content, and its result. A node reads twice a second, and decryption is slow.
    last: Option<(Vec<u8>, Result<String, String>)>,
}

impl Stores {
    pub(super) fn is_given(&self) -> bool {
        [&self.kafka_tls_cert, &self.kafka_tls_ca, &self.kafka_tls_password_file]
            .iter()
            .any(|it| it.is_some())
    }

    /// `None` if the listener has no certificates of its own.
    pub(super) fn options(&self, file: &ControllerFile) -> Result<Option<TlsOptions>, String> {
        let (own, trusted) =
            (self.find(file, Purpose::Identity)?, self.find(file, Purpose::Trust)?);
        let lack = match (own.is_empty(), trusted.is_empty()) {
            (true, true) if file.listener.is_none() && !self.is_given() => return Ok(None),
            (true, _) => Some("--kafka-tls-cert, or ssl.keystore.location"),
            (_, true) => Some("--kafka-tls-ca, or ssl.truststore.location"),
            _ => None,
        };
        if let Some(lack) = lack {
            return Err(format!("the Kafka port needs {lack} in --kafka-properties"));
        }
        Ok(Some(reading(trusted, own)))
    }

    /// The stores for calls to the listener of `brokers`, which need no keystore. A flag replaces a
    /// store of the controllers' `file`, so it counts here if both listeners share that store.
    pub(super) fn for_brokers(
        &self,
        file: &ControllerFile,
        brokers: &ControllerFile,
    ) -> Result<TlsOptions, String> {
        let find = |purpose| {
            let [ours, theirs] = [file, brokers].map(|it| Self::default().places(it, purpose));
            if ours == theirs {
                self.find(brokers, purpose)
            } else {
                Self::default().find(brokers, purpose)
            }
        };
        let trusted = find(Purpose::Trust)?;
        if trusted.is_empty() {
            return Err(
                brokers.fault(&brokers.prefixed("ssl.truststore.location"), "it is missing")
            );
        }
        Ok(reading(trusted, find(Purpose::Identity)?))
    }

    /// The parts of a store, and whether flags name them.
    fn places(
        &self,
        file: &ControllerFile,
        purpose: Purpose,
    ) -> Result<(Vec<Place>, bool), String> {
        let (store, flags, inline): (_, &[_], &[_]) = match purpose {
            Purpose::Identity => (
                "keystore",
                &[&self.kafka_tls_cert, &self.kafka_tls_key],
                &["certificate.chain", "key"],
            ),
            Purpose::Trust => ("truststore", &[&self.kafka_tls_ca], &["certificates"]),
        };
        let key = |name: &str| file.of_listener(&format!("ssl.{store}.{name}"));
        let mut places: Vec<_> =
            flags.iter().copied().flatten().cloned().map(Place::File).collect();
        let is_flag = !places.is_empty();
        if !is_flag {
            for key in inline.iter().map(|name| key(name)) {
                places.extend(text(file, &key)?.map(|value| Place::Inline(key, value)));
            }
        }
        if places.is_empty() {
            places.extend(text(file, &key("location"))?.map(|path| Place::File(path.into())));
        }
        Ok((places, is_flag))
    }

    fn find(&self, file: &ControllerFile, purpose: Purpose) -> Result<Vec<Store>, String> {
        let (places, is_flag) = self.places(file, purpose)?;
        let key = file.of_listener(match purpose {
            Purpose::Identity => "ssl.keystore.password",
            Purpose::Trust => "ssl.truststore.password",
        });
        let given = self.kafka_tls_password_file.as_deref().map(read_secret).transpose();
        let given = given.map_err(|error| error.to_string())?.map(|it| it.expose().clone());
        let opening = match (given, text(file, &key)) {
            (Some(password), written) if is_flag || !matches!(written, Ok(Some(_))) => {
                Opening { purpose, key_password: password.clone(), password }
            }
            (_, written) => {
                let password = written?.unwrap_or_default();
                let of_key = match purpose {
                    Purpose::Identity => text(file, &file.of_listener("ssl.key.password"))?,
                    Purpose::Trust => None,
                };
                Opening {
                    purpose,
                    key_password: of_key.unwrap_or_else(|| password.clone()),
                    password,
                }
            }
        };
        Ok(places
            .into_iter()
            .map(|place| Store { place, opening: opening.clone(), last: None })
            .collect())
    }
}

/// The value of `key`, unless it is empty.
fn text(file: &ControllerFile, key: &str) -> Result<Option<String>, String> {
    Ok(file.text(key)?.filter(|it| !it.is_empty()).map(str::to_owned))
}

fn reading(trusted: Vec<Store>, own: Vec<Store>) -> TlsOptions {
    let stores = Mutex::new([trusted, own]);
    TlsOptions::new(move || {
        let mut stores = stores.lock();
        let [trusted, own] = stores
            .each_mut()
            .map(|all| all.iter_mut().map(Store::read).collect::<io::Result<String>>());
        Ok(Pem::new(trusted?, own?))
    })
}

impl Store {
    /// The content as PEM without a password.
    fn read(&mut self) -> io::Result<String> {
        let (name, bytes) = match &self.place {
            Place::File(path) => (path.display().to_string(), read_bytes(path)?),
            Place::Inline(key, value) => (key.clone(), value.clone().into_bytes()),
        };
        self.last.take_if(|(earlier, _)| *earlier != bytes);
        let (_, text) = self.last.get_or_insert_with(|| {
            let text = keystore::to_pem(&bytes, &name, &self.opening);
            (bytes, text)
        });
        text.clone().map_err(|why| io::Error::other(format!("{name}: {why}")))
    }
}
