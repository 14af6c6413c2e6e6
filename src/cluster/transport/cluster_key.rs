//! The key of a cluster: one file from which each node and each command issues its own certificate.
//!
//! The file has the certificates of all trusted authorities, and private keys. The first private key
//! signs. A key is replaced in three steps, and neighbouring steps accept each other's certificates:
//!
//! | after | trusted | private keys |
//! |---|---|---|
//! | [`create`](ClusterKey::create) | old | old |
//! | [`prepare`](ClusterKey::prepare) | old, new | old, new |
//! | [`switch`](ClusterKey::switch) | old, new | new |
//! | [`finish`](ClusterKey::finish) | new | new |

use std::path::PathBuf;
use std::time::Duration;

use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use yakt_base::access::{AccessRole, Secret};
use yakt_base::program_name::PROGRAM;

use super::authority::{Authority, AuthorityError, Key, Validity, encode};
use super::tls::holder::{Holder, Issued, Subject};
use super::tls::options::{Texts, read, revocations};
use super::tls::pem::objects;
use super::{Certificate, TlsOptions};

/// The time for which a key is valid: ten years.
const KEY_LIFETIME: Duration = Duration::from_hours(3_650 * 24);

/// A key is valid this long before its creation, for machines whose clocks are behind.
const BACKDATING: Duration = Duration::from_hours(24);

/// The lifetime of a certificate that its holder renews. The holder has the key anyway, so a shorter
/// one would protect nothing.
const CERTIFICATE_LIFETIME: Duration = Duration::from_hours(365 * 24);

/// The name of a client that signs in with the key.
const CLIENT_NAME: &str = "cluster-key";

/// The content of a key's file.
#[derive(Clone, Debug)]
pub struct ClusterKey {
    /// Each is one certificate as PEM text.
    authorities: Vec<String>,
    /// There is at least one.
    keys: Vec<Secret>,
}

fn refusal(text: impl Into<String>) -> AuthorityError {
    AuthorityError(text.into())
}

impl ClusterKey {
    /// A new key. `number` distinguishes its name from those of other keys.
    pub fn create(number: u32, now: Duration, key: Key) -> Result<Self, AuthorityError> {
        let validity = Validity::new(now.saturating_sub(BACKDATING), KEY_LIFETIME);
        let authority = Authority::create(&format!("YAKt CA {number:08x}"), validity, key)?;
        Ok(Self { authorities: vec![authority.pem().to_owned()], keys: vec![authority.key()] })
    }

    /// The key in the text of its file.
    pub fn parse(text: &str) -> Result<Self, AuthorityError> {
        let other = |lack| {
            refusal(format!(
                "this is not the key of a cluster: the file has {lack}; copy the whole file that the \
                 first node or `{PROGRAM} key create` has written"
            ))
        };
        let damaged = |_| other("a damaged or incomplete part");
        let all: Vec<CertificateDer<'_>> = objects(text).map_err(damaged)?;
        let keys: Vec<PrivatePkcs8KeyDer<'_>> = objects(text).map_err(damaged)?;
        let first = Certificate::all_in(text).ok().and_then(|all| all.into_iter().next());
        let lack = match first {
            None => "no certificate",
            Some(_) if keys.is_empty() => "no private key",
            Some(first) if first.subject != first.issuer => {
                "the certificate of a node or a client, which belongs in --tls-cert"
            }
            Some(_) => {
                let key =
                    |it: &PrivatePkcs8KeyDer<'_>| encode("PRIVATE KEY", it.secret_pkcs8_der());
                return Ok(Self {
                    authorities: all.iter().map(|it| encode("CERTIFICATE", it)).collect(),
                    keys: keys.iter().map(key).map(Secret::new).collect(),
                });
            }
        };
        Err(other(lack))
    }

    /// The text of its file.
    pub fn text(&self) -> Secret {
        let keys = self.keys.iter().map(|key| key.expose().as_str());
        Secret::new(self.authorities() + &keys.collect::<String>())
    }

    /// The certificates of the trusted authorities. They are no secret.
    pub fn authorities(&self) -> String {
        self.authorities.concat()
    }

    /// The authority that signs.
    pub fn signer(&self) -> Result<Authority, AuthorityError> {
        Authority::open(&self.authorities(), self.keys[0].expose())
    }

    /// The first step of a replacement: trusts `next` too.
    pub fn prepare(mut self, next: Self) -> Result<Self, AuthorityError> {
        if self.authorities.len() > 1 {
            let step = if self.keys.len() > 1 { "switch" } else { "finish" };
            return Err(refusal(format!("a replacement is under way; its next step is `{step}`")));
        }
        self.authorities.extend(next.authorities);
        self.keys.extend(next.keys);
        Ok(self)
    }

    /// The second step: signs with the new authority.
    pub fn switch(mut self) -> Result<Self, AuthorityError> {
        if self.keys.len() == 1 {
            let step = if self.authorities.len() > 1 { "finish" } else { "prepare" };
            return Err(refusal(format!("no new authority waits; the next step is `{step}`")));
        }
        self.keys.remove(0);
        Ok(self)
    }

    /// The last step: trusts only the authority that signs.
    pub fn finish(mut self) -> Result<Self, AuthorityError> {
        if self.keys.len() > 1 || self.authorities.len() == 1 {
            let step = if self.keys.len() > 1 { "switch" } else { "prepare" };
            return Err(refusal(format!("there is nothing to finish; the next step is `{step}`")));
        }
        let own = vec![self.signer()?.certificate().clone()];
        self.authorities.retain(|it| Certificate::all_in(it).as_ref() == Ok(&own));
        Ok(self)
    }
}

/// The authorities in the text of a `key`, and the certificate of `holder`. That is issued again when
/// the key or the hosts change, and after half of its lifetime.
fn current(holder: &Holder, key: &str) -> Result<(String, Secret), AuthorityError> {
    let (now, subject, mut issued) =
        (holder.now(), holder.subject.lock().clone(), holder.issued.lock());
    let fits = |it: &&Issued| {
        it.key.expose() == key && it.subject == subject && now < it.at + subject.lifetime / 2
    };
    if let Some(issued) = issued.as_ref().filter(fits) {
        return Ok((issued.authorities.clone(), issued.identity.clone()));
    }
    let signer = ClusterKey::parse(key)?.signer()?;
    let mut seed = holder.seed;
    seed.iter_mut().zip(now.as_nanos().to_le_bytes()).for_each(|(byte, time)| *byte ^= time);
    // It begins with the key, so that a holder whose clock is ahead is not locked out.
    let start = signer.certificate().not_before.min(now);
    let validity = Validity::new(start, now.saturating_sub(start).saturating_add(subject.lifetime));
    let hosts = Vec::from_iter(subject.hosts.clone());
    let identity =
        signer.issue(&subject.name, &subject.unit, &hosts, validity, signer.matching_key(seed))?;
    let (key, authorities) = (Secret::new(key.to_owned()), signer.pem().to_owned());
    *issued = Some(Issued {
        key,
        subject,
        at: now,
        authorities: authorities.clone(),
        identity: identity.clone(),
    });
    Ok((authorities, identity))
}

impl TlsOptions {
    /// Certificates from the cluster's key in the file at `path`. A node issues and renews its own
    /// certificate, and makes its HTTP clients sign in. A client signs in as an admin. A file
    /// `crl.pem` beside the key counts.
    ///
    /// ```
    /// # use yakt_cluster::yakt;
    /// use yakt::node::NodeOptions;
    /// use yakt::transport::TlsOptions;
    ///
    /// let mut options = NodeOptions::new(1, "10.0.0.1:5010", "10.0.0.1:5011", "data");
    /// options.tls = Some(TlsOptions::from_cluster_key("cluster.key".into()));
    /// ```
    pub fn from_cluster_key(path: PathBuf) -> Self {
        Self::from_key_files(path, None)
    }

    /// Like [`from_cluster_key`](Self::from_cluster_key), with the revocations in the file `crl`.
    #[doc(hidden)]
    pub fn from_key_files(path: PathBuf, crl: Option<PathBuf>) -> Self {
        let (lists, name) = (revocations(&path, crl), path.display().to_string());
        Self::from_key_source(name, move || (read(&path), lists()))
    }

    /// Certificates from the texts of a key and of its revocations, for the simulator.
    #[doc(hidden)]
    pub fn from_key_texts(source: impl Fn() -> (Secret, String) + Send + Sync + 'static) -> Self {
        Self::from_key_source("the key".to_owned(), move || {
            let (key, lists) = source();
            (Ok(key.expose().clone()), Ok(lists))
        })
    }

    fn from_key_source(
        name: String,
        source: impl Fn() -> (Result<String, String>, Result<String, String>) + Send + Sync + 'static,
    ) -> Self {
        let mut options = Self::reading(move |holder| {
            let (key, crl) = source();
            let both =
                key.and_then(|key| current(holder, &key).map_err(|why| format!("{name}: {why}")));
            Texts { ca: both.clone().map(|it| it.0), identity: both.map(|it| it.1), crl }
        });
        let (name, unit) = (CLIENT_NAME.to_owned(), AccessRole::Admin.unit());
        options.subject =
            Some(Subject { name, unit, lifetime: CERTIFICATE_LIFETIME, ..Subject::default() });
        options
    }

    /// Sets the lifetime of the certificates that a cluster's key issues.
    #[doc(hidden)]
    #[must_use]
    pub const fn with_certificate_lifetime(mut self, lifetime: Duration) -> Self {
        if let Some(subject) = &mut self.subject {
            subject.lifetime = lifetime;
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u32) -> ClusterKey {
        ClusterKey::create(number, Duration::from_hours(500_000), Key::Random).unwrap()
    }

    /// The signer's name, and the number of trusted authorities, after a trip through the file.
    fn stage(key: &ClusterKey) -> (String, usize) {
        let key = ClusterKey::parse(key.text().expose()).unwrap();
        (key.signer().unwrap().certificate().subject.clone(), key.authorities.len())
    }

    #[test]
    fn a_replacement_takes_its_three_steps_only_in_order() {
        let [old, new] = [1, 2].map(|it| format!("CN=YAKt CA 0000000{it}"));
        let first = key(1);
        assert!(first.clone().switch().is_err() && first.clone().finish().is_err());
        let second = first.prepare(key(2)).unwrap();
        assert_eq!(stage(&second), (old, 2));
        assert!(second.clone().prepare(key(3)).is_err() && second.clone().finish().is_err());
        let third = second.switch().unwrap();
        assert_eq!(stage(&third), (new.clone(), 2));
        assert!(third.clone().prepare(key(3)).is_err() && third.clone().switch().is_err());
        assert_eq!(stage(&third.finish().unwrap()), (new, 1));
    }

    #[test]
    fn another_file_is_refused_with_its_kind() {
        let (key, always) = (key(1), Validity::new(Duration::ZERO, Duration::MAX));
        let client =
            key.signer().unwrap().issue("alice", "kafka", &[], always, Key::Random).unwrap();
        for (text, cause) in [
            (String::new(), "no certificate"),
            (key.authorities(), "no private key"),
            (client.expose().clone(), "--tls-cert"),
        ] {
            let error = ClusterKey::parse(&text).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}
