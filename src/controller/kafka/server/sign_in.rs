//! The listener's side of SASL (KIP-152).

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::Consistency;
use yakt_metadata::ScramMechanism;
use yakt_metadata::security::clients::SCRAM_ITERATIONS;

use crate::kafka::fault::{Fault, verdict};
use crate::kafka::local::LocalController;
use crate::kafka::protocol::code;
use crate::kafka::protocol::security::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use crate::kafka::security::SaslMechanism;
use crate::kafka::security::scram::{Greeting, WRONG_PASSWORD, is_same};
use crate::kafka::session::{Call, Credential, Sasl, SignedIn};

/// Delay before the refusal of a password: Kafka's `connection.failed.authentication.delay.ms`.
const FAILURE_DELAY: Duration = Duration::from_millis(100);

/// The handlers of the two requests of SASL.
pub(super) struct SignIn<E: Env> {
    local: Arc<LocalController<E>>,
    /// One permit for each password that may be checked at the same time.
    hashing: Semaphore,
}

impl<E: Env> SignIn<E> {
    pub(super) fn new(local: &Arc<LocalController<E>>) -> Self {
        Self { local: Arc::clone(local), hashing: Semaphore::new(1) }
    }

    #[expect(clippy::unused_async, reason = "every handler has this signature")]
    pub(super) async fn begin_sasl(
        &self,
        request: SaslHandshakeRequest,
        call: &Call<'_>,
    ) -> SaslHandshakeResponse {
        let mut sasl = call.session.sasl.lock();
        let lacks_tls =
            self.local.options().security.is_none() && !call.session.caller.is_encrypted();
        let offered = if lacks_tls { Vec::new() } else { self.local.admission().mechanisms };
        let mechanisms: Vec<_> = offered.iter().map(SaslMechanism::to_string).collect();
        let chosen = offered.into_iter().find(|it| it.to_string() == request.mechanism);
        let advice = match mechanisms.first() {
            Some(name) => &format!("set sasl.mechanism.controller.protocol={name}"),
            None if lacks_tls => "SASL needs TLS; use SASL_SSL, or see --kafka-security-protocol",
            None => "this port offers no mechanism of SASL",
        };
        let (error, reason) = match (&*sasl, chosen) {
            (_, None) => (code::UNSUPPORTED_SASL_MECHANISM, advice),
            _ if call.version == 0 => (code::UNSUPPORTED_VERSION, "its SASL is too old"),
            (Sasl::Unused, Some(mechanism)) => {
                *sasl = Sasl::Begun(mechanism);
                return SaslHandshakeResponse { error: code::NONE, mechanisms };
            }
            _ => (code::ILLEGAL_SASL_STATE, "it begins SASL twice"),
        };
        *sasl = Sasl::Failed;
        self.local.note_failed_handshake("unknown", call.host, reason);
        SaslHandshakeResponse { error, mechanisms }
    }

    pub(super) async fn sign_in(
        &self,
        request: SaslAuthenticateRequest,
        call: &Call<'_>,
    ) -> SaslAuthenticateResponse {
        let before = std::mem::replace(&mut *call.session.sasl.lock(), Sasl::Failed);
        let (text, mut user) = (str::from_utf8(&request.bytes).unwrap_or_default(), None);
        let step = self.sasl_step(before, text, &mut user).await;
        let (error, message) = verdict(&step);
        let mut response = SaslAuthenticateResponse { error, message, ..Default::default() };
        match step {
            Ok((after, text)) => (*call.session.sasl.lock(), response.bytes) = (after, text.into()),
            Err(fault) => {
                self.local.note_failed_handshake(
                    user.as_deref().unwrap_or("unknown"),
                    call.host,
                    &fault.message,
                );
                rt::sleep::<E>(FAILURE_DELAY).await;
            }
        }
        response
    }

    /// The next state, and the answer to `text`. Sets `claimed` to the user that the caller names.
    async fn sasl_step(
        &self,
        before: Sasl,
        text: &str,
        claimed: &mut Option<String>,
    ) -> Result<(Sasl, String), Fault> {
        match before {
            Sasl::Begun(mechanism) => match mechanism.scram() {
                Some(mechanism) => {
                    let greeting = Greeting::parse(text).map_err(failed)?;
                    *claimed = Some(greeting.user.clone());
                    self.challenge(mechanism, greeting).await
                }
                // RFC 4616: the user to act as, the user, and the password.
                None => match text.split('\0').collect::<Vec<_>>()[..] {
                    [other, user, password] if other.is_empty() || other == user => {
                        *claimed = Some(user.to_owned());
                        Ok((self.check_password(user, password).await?, String::new()))
                    }
                    _ => Err(failed("this is no message of SASL PLAIN")),
                },
            },
            Sasl::Challenged(credential, challenge) => {
                let ((user, mechanism), keys) = &credential;
                *claimed = Some(user.clone());
                let signature = challenge.check(*mechanism, keys, text).map_err(failed)?;
                Ok((self.signed_in(credential)?, signature))
            }
            _ => Err(Fault::new(code::ILLEGAL_SASL_STATE, "no handshake came before")),
        }
    }

    fn signed_in(&self, credential: Credential) -> Result<Sasl, Fault> {
        let view = self.local.node().image().ok_or_else(|| failed("the node stops; try again"))?;
        SignedIn::new(credential, &view.state).map(Sasl::Done).ok_or_else(|| failed(WRONG_PASSWORD))
    }

    async fn challenge(
        &self,
        mechanism: ScramMechanism,
        greeting: Greeting,
    ) -> Result<(Sasl, String), Fault> {
        for consistency in [Consistency::Stale, Consistency::Linearizable] {
            let mut known = self.credentials(&greeting.user, consistency).await?.into_iter();
            if let Some(credential) = known.find(|((_, it), _)| *it == mechanism) {
                let nonce = rt::random_uuid::<E>().simple().to_string();
                let challenge = greeting.challenge(&credential.1, &nonce);
                let text = challenge.text.clone();
                return Ok((Sasl::Challenged(credential, challenge), text));
            }
        }
        Err(failed(WRONG_PASSWORD))
    }

    async fn check_password(&self, user: &str, password: &str) -> Result<Sasl, Fault> {
        let Some(all) = self.local.options().security.as_ref().and_then(|it| it.passwords.as_ref())
        else {
            return self.signed_in(self.credential(user, password).await?);
        };
        // Kafka refuses an empty name or password, even if it is listed.
        let listed = all.get(user).filter(|_| !user.is_empty() && !password.is_empty());
        let fits = listed.is_some_and(|it| is_same(it.expose().as_bytes(), password.as_bytes()));
        fits.then(|| Sasl::Listed(user.to_owned())).ok_or_else(|| failed(WRONG_PASSWORD))
    }

    async fn credentials(
        &self,
        user: &str,
        consistency: Consistency,
    ) -> Result<Vec<Credential>, Fault> {
        let view = self.local.service().read(consistency).await;
        let view = view.map_err(|_| failed("the node cannot check the password yet; try again"))?;
        let found = ScramMechanism::ALL.into_iter().filter_map(|mechanism| {
            let key = (user.to_owned(), mechanism);
            view.state.kafka()?.security.scram.get(&key).cloned().map(|keys| (key, keys))
        });
        Ok(found.collect())
    }

    /// The credential of `user` that fits `password`. This node's own state may lack a new one.
    async fn credential(&self, user: &str, password: &str) -> Result<Credential, Fault> {
        let mut tried = None;
        for consistency in [Consistency::Stale, Consistency::Linearizable] {
            let known = self.credentials(user, consistency).await?;
            if tried.replace(known.clone()).as_ref() == Some(&known) {
                break;
            }
            let (password, _turn) = (password.to_owned(), self.hashing.acquire().await);
            let checking = self.local.node().env().blocking(move || fitting(known, &password));
            if let Ok(Some(credential)) = checking.await {
                return Ok(credential);
            }
        }
        Err(failed(WRONG_PASSWORD))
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

fn failed(message: &str) -> Fault {
    Fault::new(code::SASL_AUTHENTICATION_FAILED, message)
}
