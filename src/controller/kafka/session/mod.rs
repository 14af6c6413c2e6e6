//! The user of a connection.
//!
//! | connection | principal |
//! |---|---|
//! | without TLS | `User:ANONYMOUS` |
//! | TLS with a certificate | the mapped subject |
//! | TLS without one | `User:ANONYMOUS` if the options name the protocol `SSL`; otherwise none |
//! | SASL | the user's name |
//!
//! If the options name a protocol with SASL, only the last row gives a principal.
//!
//! A connection gets no further answer after its certificate became invalid, or its credential was
//! deleted. It outlasts a new password, as in Kafka: a running broker cannot learn one, and would be
//! fenced.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use yakt_base::quote::quoted;
use yakt_cluster::env::Env;
use yakt_cluster::transport::Caller;
use yakt_metadata::{ScramKeys, ScramMechanism, State};

use self::dead_end::DeadEnd;
use self::grants::Grants;
use self::introduction::Introduction;
use super::archive::Borrowed;
use super::options::KafkaOptions;
use super::security::scram::Challenge;
use super::security::super_units::is_super_unit;
use super::security::{SaslMechanism, SecurityProtocol};
use crate::service::Node;

mod dead_end;
pub(super) mod grants;
mod introduction;

pub(super) const ANONYMOUS: &str = "User:ANONYMOUS";

/// The sender and the version of one request.
#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) version: i16,
    /// For example `User:alice`. Empty before the caller has signed in.
    pub(super) principal: &'a str,
    /// The IP address, as Java writes it.
    pub(super) host: &'a str,
    pub(super) session: &'a Session,
    /// The `client.id` in the request's header.
    pub(super) client_id: &'a str,
    /// Whether the request came from a broker in an envelope.
    pub(super) is_forwarded: bool,
    /// Whether the client has signed in at its broker with a delegation token.
    pub(super) has_token: bool,
    /// Whether the principal is the certificate of a node, a broker or an admin.
    pub(super) has_super_unit: bool,
}

impl<'a> Call<'a> {
    /// A direct request whose header is not read yet.
    pub(super) const fn new(principal: &'a str, host: &'a str, session: &'a Session) -> Self {
        Self {
            version: 0,
            principal,
            host,
            session,
            client_id: "",
            is_forwarded: false,
            has_token: false,
            has_super_unit: false,
        }
    }
}

pub(super) type Credential = ((String, ScramMechanism), ScramKeys);

/// A SCRAM user that has proven its password.
pub(super) struct SignedIn {
    credential: Credential,
    /// Tells this user from a later one with the same name.
    account: Option<Arc<()>>,
}

impl SignedIn {
    /// `None` if `credential` was replaced while the caller proved it.
    pub(super) fn new(credential: Credential, state: &State) -> Option<Self> {
        let mut this = Self { credential, account: None };
        this.follow(state).then_some(this)
    }

    /// Whether the user still exists. A new password replaces its keys, and a snapshot replaces its
    /// marker. If both are new, it may have been deleted in between.
    pub(super) fn follow(&mut self, state: &State) -> bool {
        let (key, known) = &mut self.credential;
        let security = state.kafka().map(|kafka| &kafka.security);
        let now = security.and_then(|it| it.scram.get(key).zip(it.accounts.get(key)));
        let Some((keys, account)) = now else { return false };
        let has_account = self.account.as_ref().is_some_and(|own| Arc::ptr_eq(own, account));
        match (keys == known, has_account) {
            (false, false) => return false,
            (false, true) => known.clone_from(keys),
            (true, _) => self.account = Some(Arc::clone(account)),
        }
        true
    }
}

pub(super) enum Sasl {
    Unused,
    Begun(SaslMechanism),
    Challenged(Credential, Challenge),
    Done(SignedIn),
    /// This user has sent a password from the options, which never change.
    Listed(String),
    /// The connection ends after the present answer.
    Failed,
}

/// One connection.
pub(super) struct Session {
    pub(super) caller: Caller,
    pub(super) host: String,
    /// The principal without SASL, or the reason why there is none.
    own: Result<String, String>,
    pub(super) has_super_unit: bool,
    pub(super) sasl: Mutex<Sasl>,
    pub(super) grants: Mutex<Grants>,
    /// The time after the present answer in which no request is read.
    pub(super) pause: Mutex<Duration>,
    pub(super) dead_end: Mutex<DeadEnd>,
    pub(super) introduction: Mutex<Introduction>,
    pub(super) borrowed: Mutex<Borrowed>,
}

/// `address` as Java writes it: an IPv6 address has all eight groups.
pub(super) fn java_host(address: &str) -> String {
    let Ok(six) = address.parse::<std::net::Ipv6Addr>() else { return address.to_owned() };
    six.segments().map(|group| format!("{group:x}")).join(":")
}

impl Session {
    pub(super) fn new(caller: Caller, options: &KafkaOptions) -> Self {
        let protocol = options.security.as_ref().map(|it| it.protocol);
        let own = match caller.certificate() {
            _ if protocol.is_some_and(SecurityProtocol::has_sasl) => {
                Err("this port needs SASL, and it has not signed in".to_owned())
            }
            Ok(Some(it)) => (options.principal_rules.name(&it.subject))
                .map(|name| format!("User:{name}"))
                .ok_or_else(|| format!("no mapping rule matches the subject {:?}", it.subject)),
            Ok(None) if caller.is_encrypted() && protocol.is_none() => {
                Err("it has sent no certificate, and has not signed in with SASL PLAIN".to_owned())
            }
            Ok(None) => Ok(ANONYMOUS.to_owned()),
            Err(why) => Err(why.to_string()),
        };
        let certificate = caller.certificate().ok().flatten().filter(|_| own.is_ok());
        Self {
            has_super_unit: certificate
                .is_some_and(|it| it.units.iter().any(|it| is_super_unit(it))),
            host: java_host(caller.address()),
            caller,
            own,
            sasl: Mutex::new(Sasl::Unused),
            grants: Mutex::default(),
            pause: Mutex::default(),
            dead_end: Mutex::default(),
            introduction: Mutex::default(),
            borrowed: Mutex::default(),
        }
    }

    /// The principal of the next request, or the reason why there is none.
    pub(super) fn principal<E: Env>(&self, node: &Node<E>) -> Result<String, String> {
        self.caller.certificate().map_err(|why| why.to_string())?;
        match &mut *self.sasl.lock() {
            Sasl::Unused => self.own.clone(),
            Sasl::Listed(user) => Ok(format!("User:{user}")),
            Sasl::Begun(_) | Sasl::Challenged(..) | Sasl::Failed => {
                Err("it has not finished SASL".to_owned())
            }
            Sasl::Done(signed_in) => {
                let exists = node.image().is_some_and(|it| signed_in.follow(&it.state));
                let ((user, _), _) = &signed_in.credential;
                let deleted = || format!("the credential of {} was deleted", quoted(user));
                exists.then(|| format!("User:{user}")).ok_or_else(deleted)
            }
        }
    }

    pub(super) fn has_password(&self) -> bool {
        matches!(*self.sasl.lock(), Sasl::Done(_))
    }

    pub(super) fn has_failed(&self) -> bool {
        matches!(*self.sasl.lock(), Sasl::Failed)
    }
}
