//! The user of a connection.
//!
//! | connection | principal |
//! |---|---|
//! | without TLS | `User:ANONYMOUS` |
//! | TLS with a certificate | the mapped subject |
//! | TLS with SASL PLAIN | the user's name; its SCRAM credential checks the password |
//!
//! A connection gets no further answer after its certificate or its credential became invalid.

use std::time::Duration;

use super::fault::{Fault, verdict};
use super::front::Front;
use super::grants::Grants;
use super::protocol::code;
use super::protocol::security::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use crate::env::{Env, rt};
use crate::kraft::metadata::{ScramKeys, ScramMechanism, State};
use crate::kraft::service::SCRAM_ITERATIONS;
use crate::node::Consistency;
use crate::quote::quoted;
use crate::sync::Mutex;
use crate::transport::Caller;

pub(super) const ANONYMOUS: &str = "User:ANONYMOUS";

const PLAIN: &str = "PLAIN";

/// Delay before the refusal of a password: Kafka's `connection.failed.authentication.delay.ms`.
const FAILURE_DELAY: Duration = Duration::from_millis(100);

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
        }
    }
}

type Credential = ((String, ScramMechanism), ScramKeys);

#[derive(Clone)]
enum Sasl {
    Unused,
    Begun,
    Done(Credential),
    /// The connection ends after the present answer.
    Failed,
}

/// One connection.
pub(super) struct Session {
    caller: Caller,
    pub(super) host: String,
    /// The principal without SASL, or the reason why there is none.
    own: Result<String, String>,
    sasl: Mutex<Sasl>,
    pub(super) grants: Mutex<Grants>,
    /// The time after the present answer in which no request is read.
    pub(super) pause: Mutex<Duration>,
}

/// `address` as Java writes it: an IPv6 address has all eight groups.
pub(super) fn java_host(address: &str) -> String {
    let Ok(six) = address.parse::<std::net::Ipv6Addr>() else { return address.to_owned() };
    six.segments().map(|group| format!("{group:x}")).join(":")
}

fn credentials(state: &State, user: &str) -> Vec<Credential> {
    let found = ScramMechanism::ALL.into_iter().filter_map(|mechanism| {
        let key = (user.to_owned(), mechanism);
        state.kafka()?.security.scram.get(&key).cloned().map(|keys| (key, keys))
    });
    found.collect()
}

impl Session {
    pub(super) fn has_password(&self) -> bool {
        matches!(*self.sasl.lock(), Sasl::Done(_))
    }

    pub(super) fn has_failed(&self) -> bool {
        matches!(*self.sasl.lock(), Sasl::Failed)
    }
}

impl<E: Env> Front<E> {
    pub(super) fn session(&self, caller: Caller) -> Session {
        let own = match caller.certificate() {
            Ok(Some(it)) => (self.options.principal_rules.name(&it.subject))
                .map(|name| format!("User:{name}"))
                .ok_or_else(|| format!("no mapping rule matches the subject {:?}", it.subject)),
            Ok(None) if caller.is_encrypted() => {
                Err("it has sent no certificate, and has not signed in with SASL PLAIN".to_owned())
            }
            Ok(None) => Ok(ANONYMOUS.to_owned()),
            Err(why) => Err(why.to_string()),
        };
        Session {
            host: java_host(caller.address()),
            caller,
            own,
            sasl: Mutex::new(Sasl::Unused),
            grants: Mutex::default(),
            pause: Mutex::default(),
        }
    }

    /// The principal of the next request, or the reason why there is none.
    pub(super) fn principal(&self, session: &Session) -> Result<String, String> {
        session.caller.certificate().map_err(|why| why.to_string())?;
        match &*session.sasl.lock() {
            Sasl::Unused => session.own.clone(),
            Sasl::Begun | Sasl::Failed => Err("it has not finished SASL".to_owned()),
            Sasl::Done((key @ (user, _), keys)) => {
                let view = self.service.node().image();
                let now = view.as_ref().and_then(|it| it.state.kafka()?.security.scram.get(key));
                let changed = || format!("the password of {} was changed or deleted", quoted(user));
                (now == Some(keys)).then(|| format!("User:{user}")).ok_or_else(changed)
            }
        }
    }

    #[expect(clippy::unused_async, reason = "every handler has this signature")]
    pub(super) async fn begin_sasl(
        &self,
        request: SaslHandshakeRequest,
        call: &Call<'_>,
    ) -> SaslHandshakeResponse {
        let (mut sasl, is_encrypted) =
            (call.session.sasl.lock(), call.session.caller.is_encrypted());
        let mechanisms = Vec::from_iter(is_encrypted.then(|| PLAIN.to_owned()));
        let (error, reason) = match *sasl {
            _ if !is_encrypted => {
                (code::UNSUPPORTED_SASL_MECHANISM, "SASL needs TLS; use SASL_SSL")
            }
            _ if request.mechanism != PLAIN => {
                (code::UNSUPPORTED_SASL_MECHANISM, "set sasl.mechanism.controller.protocol=PLAIN")
            }
            _ if call.version == 0 => (code::UNSUPPORTED_VERSION, "its SASL is too old"),
            Sasl::Unused => {
                *sasl = Sasl::Begun;
                return SaslHandshakeResponse { error: code::NONE, mechanisms };
            }
            _ => (code::ILLEGAL_SASL_STATE, "it begins SASL twice"),
        };
        *sasl = Sasl::Failed;
        self.log_refusal("unknown", call.host, reason);
        SaslHandshakeResponse { error, mechanisms }
    }

    pub(super) async fn sign_in(
        &self,
        request: SaslAuthenticateRequest,
        call: &Call<'_>,
    ) -> SaslAuthenticateResponse {
        let before = std::mem::replace(&mut *call.session.sasl.lock(), Sasl::Failed);
        let refused = |message: &str| Err(Fault::new(code::SASL_AUTHENTICATION_FAILED, message));
        // RFC 4616: the user to act as, the user, and the password.
        let fields: Vec<_> =
            str::from_utf8(&request.bytes).unwrap_or_default().split('\0').collect();
        let (user, signed) = match (before, &fields[..]) {
            (Sasl::Begun, [other, user, password]) if other.is_empty() || other == user => {
                (*user, self.credential(user, password).await)
            }
            (Sasl::Begun, _) => ("unknown", refused("this is no message of SASL PLAIN")),
            _ => ("unknown", Err(Fault::new(code::ILLEGAL_SASL_STATE, "no handshake came before"))),
        };
        let (error, message) = verdict(&signed);
        match signed {
            Ok(credential) => *call.session.sasl.lock() = Sasl::Done(credential),
            Err(fault) => {
                self.log_refusal(user, call.host, &fault.message);
                rt::sleep::<E>(FAILURE_DELAY).await;
            }
        }
        SaslAuthenticateResponse { error, message, ..Default::default() }
    }

    /// The credential of `user` that fits `password`. This node's own state may lack a new one.
    async fn credential(&self, user: &str, password: &str) -> Result<Credential, Fault> {
        let failed = |message: &str| Fault::new(code::SASL_AUTHENTICATION_FAILED, message);
        let mut tried = None;
        for consistency in [Consistency::Stale, Consistency::Linearizable] {
            let view = self.service.read(consistency).await;
            let view =
                view.map_err(|_| failed("the node cannot check the password yet; try again"))?;
            let known = credentials(&view.state, user);
            drop(view);
            if tried.replace(known.clone()).as_ref() == Some(&known) {
                break;
            }
            let (password, _turn) = (password.to_owned(), self.hashing.acquire().await);
            let checking = self.service.node().env().blocking(move || fitting(known, &password));
            if let Ok(Some(credential)) = checking.await {
                return Ok(credential);
            }
        }
        Err(failed("the user is unknown, or the password is wrong"))
    }
}

fn fitting(known: Vec<Credential>, password: &str) -> Option<Credential> {
    if known.is_empty() {
        // An unknown user takes as long as a known one.
        for mechanism in ScramMechanism::ALL {
            std::hint::black_box(mechanism.derive(
                password.as_bytes(),
                Vec::new(),
                SCRAM_ITERATIONS,
            ));
        }
    }
    known.into_iter().find(|((_, mechanism), keys)| {
        mechanism.derive(password.as_bytes(), keys.salt.clone(), keys.iterations) == *keys
    })
}
