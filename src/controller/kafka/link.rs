//! A connection to one of Kafka's controllers or brokers.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use yakt_base::quote::quoted;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::http::sharing::step_aside;
use yakt_cluster::transport::{TlsMode, Transport, Wire};

use super::local::LocalController;
use super::protocol::security::{SaslAuthenticateRequest, SaslHandshakeRequest};
use super::protocol::{Request, code, decode_response, encode_request};
use super::security::scram::Greeting;
use super::security::{SaslLogin, SecurityProtocol};

/// Largest size of an answer. A batch has up to 8 MiB.
const ANSWER_BYTES_MAX: u32 = 64 << 20;

/// A larger answer is decoded on another thread.
const BRIEF_BYTES_MAX: usize = 256 << 10;

/// Longest time to connect and to sign in.
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

const ADVICE: &str = "if its security differs, give its settings with --kafka-properties";

const NO_LOGIN: &str =
    "--kafka-properties has no user of PLAIN or SCRAM for sasl.mechanism.controller.protocol";

/// Sends one request at a time. Drop it after an error, or after a call that was cancelled.
pub(super) struct Link<E: Env> {
    stream: Wire<E::Stream>,
    addr: String,
    correlation_id: i32,
}

/// Opens links with the credentials of this node.
pub(super) struct Dialer<E: Env> {
    local: Arc<LocalController<E>>,
}

impl<E: Env> Dialer<E> {
    pub(super) fn new(local: &Arc<LocalController<E>>) -> Self {
        Self { local: Arc::clone(local) }
    }

    /// Connects to the controller at `addr`, with the security of this node's own listener.
    pub(super) async fn connect(&self, addr: &str) -> Result<Link<E>, String> {
        self.connect_by(addr, self.calling_protocol()).await
    }

    /// The protocol for which this node has credentials.
    pub(super) fn calling_protocol(&self) -> SecurityProtocol {
        let mode =
            self.local.transport().mode().map(|it| self.local.options().tls_mode.unwrap_or(it));
        match (&self.local.options().security, mode) {
            (Some(own), _) => own.protocol,
            (None, None | Some(TlsMode::Allow)) => SecurityProtocol::Plaintext,
            (None, Some(_)) => SecurityProtocol::Ssl,
        }
    }

    /// Connects with those of the node's credentials that `protocol` needs.
    pub(super) async fn connect_by(
        &self,
        addr: &str,
        protocol: SecurityProtocol,
    ) -> Result<Link<E>, String> {
        let security = self.local.options().security.as_ref().filter(|_| protocol.has_sasl());
        let lack = || format!("cannot sign in at {addr}: {NO_LOGIN}");
        let login = security.map(|it| it.login.as_ref().ok_or_else(lack)).transpose()?;
        let transport = self.calling_transport(protocol).await;
        let transport = transport.map_err(|error| format!("cannot connect to {addr}: {error}"))?;
        self.connect_with(addr, &transport, login).await
    }

    /// Connects over `transport`, and signs in if there is a `login`.
    pub(super) async fn connect_with(
        &self,
        addr: &str,
        transport: &Transport,
        login: Option<&SaslLogin>,
    ) -> Result<Link<E>, String> {
        let env = self.local.node().env();
        let opening = async {
            let failed = |error| format!("cannot connect to {addr}: {error}");
            let stream = rt::dial(env, addr).await.map_err(failed)?;
            let stream = transport
                .open(stream, addr)
                .await
                .map_err(|error| format!("TLS with {addr} failed: {error}; {ADVICE}"))?;
            let mut link = Link { stream, addr: addr.to_owned(), correlation_id: 0 };
            if let Some(login) = login {
                link.sign_in(env, login).await.map_err(|why| {
                    format!("cannot sign in at {addr} as {}: {why}", quoted(&login.user))
                })?;
            }
            Ok(link)
        };
        let late = || format!("cannot connect to {addr} within {CONNECT_LIMIT:?}");
        rt::timeout::<E, _>(CONNECT_LIMIT, Box::pin(opening)).await.ok_or_else(late)?
    }

    pub(super) async fn calling_transport(
        &self,
        protocol: SecurityProtocol,
    ) -> io::Result<Transport> {
        let (own, env) = (self.local.transport(), self.local.node().env());
        if !protocol.has_tls() {
            return Ok(Transport::default());
        }
        if self.local.options().security.is_some() {
            return Ok(own.clone());
        }
        // The node's own transport accepts only nodes as servers.
        let (options, clock) = (own.options(), env.clone());
        env.blocking(move || Transport::of_client(&clock, options)).await
    }
}

impl<E: Env> Link<E> {
    /// Sends `request`, and waits at most `limit` for its answer.
    pub(super) fn call<'a, R: Request>(
        &'a mut self,
        request: &R,
        version: i16,
        limit: Duration,
    ) -> impl Future<Output = Result<R::Response, String>> + Send + use<'a, E, R> {
        self.correlation_id = self.correlation_id.checked_add(1).unwrap_or(0);
        let frame = encode_request(request, version, self.correlation_id);
        async move {
            let answer = rt::timeout::<E, _>(limit, self.exchange(&frame)).await;
            let (addr, name) = (&self.addr, R::API.name.trim_end_matches("Request"));
            let answer = answer
                .ok_or_else(|| format!("{addr} did not answer {name} within {limit:?}"))?
                .map_err(|error| match error.kind() {
                    // A listener with SASL treats the first request of a stranger like this.
                    io::ErrorKind::UnexpectedEof if self.correlation_id == 1 => {
                        format!("{addr} closed the connection after {name}; {ADVICE}")
                    }
                    _ => format!("{addr} did not answer {name}: {error}"),
                })?;
            if answer.len() > BRIEF_BYTES_MAX {
                step_aside(true).await;
            }
            match decode_response::<R>(&answer, version) {
                Ok((id, response)) if id == self.correlation_id => Ok(response),
                Ok(_) => Err(format!("{addr} answered another request than {name}")),
                Err(error) => Err(format!("{addr} sent a bad answer to {name}: {error}")),
            }
        }
    }

    async fn sign_in(&mut self, env: &E, login: &SaslLogin) -> Result<(), String> {
        let SaslLogin { mechanism, user, password } = login.clone();
        let request = SaslHandshakeRequest { mechanism: mechanism.to_string() };
        let offer = self.call(&request, 1, CONNECT_LIMIT).await?;
        if offer.error != code::NONE {
            let offered = quoted(&offer.mechanisms.join(","));
            return Err(format!("it refuses {mechanism}, and offers {offered}"));
        }
        let Some(mechanism) = mechanism.scram() else {
            return self.authenticate(format!("\0{user}\0{}", password.expose())).await.map(drop);
        };
        let greeting = Greeting::new(&user, rt::random_uuid::<E>().simple().to_string());
        let challenge = self.authenticate(greeting.text()).await?;
        let proving =
            env.blocking(move || greeting.prove(mechanism, password.expose(), &challenge));
        let (proof, signature) = proving.await.map_err(|error| error.to_string())??;
        if self.authenticate(proof).await?.split(',').next() != Some(&signature) {
            return Err("it does not prove that it knows the user".to_owned());
        }
        Ok(())
    }

    async fn authenticate(&mut self, text: String) -> Result<String, String> {
        let request = SaslAuthenticateRequest { bytes: text.into() };
        let answer = self.call(&request, 2, CONNECT_LIMIT).await?;
        match answer.error {
            code::NONE => Ok(String::from_utf8_lossy(&answer.bytes).into_owned()),
            // Kafka's own message may quote the request.
            code::SASL_AUTHENTICATION_FAILED => Err("it refuses the user or the password".into()),
            error => Err(format!("it answers with the error {error}")),
        }
    }

    async fn exchange(&mut self, frame: &[u8]) -> io::Result<Vec<u8>> {
        let size = u32::try_from(frame.len()).map_err(io::Error::other)?;
        self.stream.write_all(&[&size.to_be_bytes(), frame].concat()).await?;
        self.stream.flush().await?;
        let size = checked_size(self.stream.read_u32().await?).map_err(io::Error::other)?;
        // The buffer grows with the bytes that arrive.
        let mut answer = Vec::new();
        (&mut self.stream).take(size.into()).read_to_end(&mut answer).await?;
        if answer.len() < size as usize {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(answer)
    }
}

/// Checks the first four bytes of an answer. The start of another protocol reads as a huge size.
fn checked_size(size: u32) -> Result<u32, String> {
    match &size.to_be_bytes() {
        _ if size <= ANSWER_BYTES_MAX => Ok(size),
        [0x15, 0x03, ..] => Err("it speaks TLS; give its settings with --kafka-properties".into()),
        b"HTTP" => Err("it speaks HTTP; give the port of a controller's listener".into()),
        _ => Err(format!("{size} bytes exceed {ANSWER_BYTES_MAX}; is it Kafka's protocol?")),
    }
}
