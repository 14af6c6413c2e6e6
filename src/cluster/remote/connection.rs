//! One HTTP/1.1 connection to a node.

use std::io;
use std::time::Duration;

use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{self, HeaderValue};
use hyper::{Request, Response, Uri};
use hyper_util::rt::TokioIo;

use super::address::Address;
use super::{ANSWER_LIMIT, CONNECT_LIMIT, ClientError, Credentials};
use crate::env::{Env, rt};

/// The reason why a request has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    /// There is no connection, so the node did not receive the request.
    #[error("no connection ({0})")]
    NoConnection(String),
    /// The node's certificate is refused, or it does not speak TLS. It did not receive the request.
    #[error("no TLS connection ({0})")]
    Untrusted(String),
    /// The connection failed. The node may have received the request.
    #[error("the connection was lost ({0})")]
    Lost(String),
    /// The answer was not complete after this time. The node may have received the request.
    #[error("no answer within {0:?}")]
    Late(Duration),
}

impl SendError {
    /// Whether the node may have received the request.
    pub const fn may_have_arrived(&self) -> bool {
        !matches!(self, Self::NoConnection(_) | Self::Untrusted(_))
    }

    /// The error of a request to the node at `addr`.
    #[doc(hidden)]
    pub fn of_request(&self, addr: &str, is_change: bool) -> ClientError {
        let reason = format!("{addr}: {self}");
        match self {
            Self::Untrusted(_) => ClientError::Untrusted(reason),
            _ if is_change && self.may_have_arrived() => ClientError::Unknown(reason),
            _ => ClientError::NoAnswer(reason),
        }
    }
}

/// A persistent connection to one node, for one request at a time.
///
/// A `Client` has typed methods, and retries requests. A `Connection` sends a
/// request once and returns the answer unchanged. It suits load generators, and callers that need
/// an answer from a specific node.
///
/// ```no_run
/// # use yakt_cluster::yakt;
/// use hyper::{Request, body::Bytes};
/// use yakt::client::Connection;
/// use yakt::env::TokioEnv;
///
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let mut connection = Connection::new(TokioEnv, "127.0.0.1:5011");
/// let metrics = connection.send(Request::get("/metrics").body(Bytes::new())?).await?;
/// println!("{} {:?}", metrics.status(), metrics.body());
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Connection<E: Env> {
    env: E,
    addr: String,
    limit: Duration,
    credentials: Credentials,
    /// `None` before the first request, during a request, and after an error.
    open: Option<Open>,
}

/// An open connection.
#[derive(Debug)]
struct Open {
    sender: SendRequest<Full<Bytes>>,
    /// The `Host` of every request.
    host: HeaderValue,
    /// The beginning of every path.
    prefix: String,
    authorization: Option<HeaderValue>,
}

impl<E: Env> Connection<E> {
    /// A connection to the node whose HTTP API is at `addr`, a `HOST:PORT` or `HOST:PORT/PREFIX`.
    /// The first request opens it.
    pub fn new(env: E, addr: impl Into<String>) -> Self {
        let credentials = Credentials::default();
        Self { env, addr: addr.into(), limit: ANSWER_LIMIT, credentials, open: None }
    }

    /// Signs in with `credentials`, from the next request on.
    #[must_use]
    pub fn with_credentials(self, credentials: Credentials) -> Self {
        Self { credentials, open: None, ..self }
    }

    /// Sets the timeout of each request. The default exceeds the node's own request deadline, so
    /// that the node has time to report why a request failed.
    #[must_use]
    pub fn with_limit(self, limit: Duration) -> Self {
        Self { limit, ..self }
    }

    /// The address of the node.
    pub fn addr(&self) -> &str {
        &self.addr
    }

    /// Sends a request, and waits for the whole answer. Adds the headers `Host` and, if there is a
    /// body, `Content-Type: application/json`.
    ///
    /// If the connection is closed, this opens a new one.
    ///
    /// Every HTTP response is returned as `Ok`, regardless of its status.
    pub async fn send(&mut self, request: Request<Bytes>) -> Result<Response<Bytes>, SendError> {
        let (mut open, left) = self.take_open().await?;
        let exchange = async {
            let (head, body) = open.begin(request).await?.into_parts();
            let body = body.collect().await.map_err(|error| lost(&error))?;
            Ok(Response::from_parts(head, body.to_bytes()))
        };
        let answer = rt::timeout::<E, _>(left, exchange).await;
        let answer = answer.ok_or(SendError::Late(self.limit)).flatten()?;
        self.open = Some(open);
        Ok(answer)
    }

    /// Sends a request, and waits for the response headers. The connection closes when the response
    /// body ends.
    pub(crate) async fn stream(
        mut self,
        request: Request<Bytes>,
    ) -> Result<Response<Incoming>, SendError> {
        let (mut open, left) = self.take_open().await?;
        let answer = rt::timeout::<E, _>(left, open.begin(request)).await;
        answer.ok_or(SendError::Late(self.limit)).flatten()
    }

    /// Asks for a stream of events. A refusal is an error.
    #[doc(hidden)]
    pub async fn events(self, request: Request<Bytes>) -> Result<Incoming, ClientError> {
        let (addr, limit) = (self.addr.clone(), self.limit);
        let failed = |error: SendError| error.of_request(&addr, false);
        let (head, body) = self.stream(request).await.map_err(failed)?.into_parts();
        if head.status.is_success() {
            return Ok(body);
        }
        let body = rt::timeout::<E, _>(limit, body.collect()).await;
        let body =
            body.ok_or(SendError::Late(limit)).and_then(|it| it.map_err(|error| lost(&error)));
        Err(ClientError::of_answer(head.status.as_u16(), &body.map_err(failed)?.to_bytes()))
    }

    /// Whether the connection is open and can be reused.
    pub(crate) fn is_open(&self) -> bool {
        self.open.as_ref().is_some_and(|open| !open.sender.is_closed())
    }

    /// Takes the open connection, or opens one. Also returns the time that is left for the request.
    async fn take_open(&mut self) -> Result<(Open, Duration), SendError> {
        if let Some(open) = self.open.take().filter(|open| !open.sender.is_closed()) {
            return Ok((open, self.limit));
        }
        let (begun, limit) = (rt::now::<E>(), CONNECT_LIMIT.min(self.limit));
        let connected = rt::timeout::<E, _>(limit, self.connect()).await;
        let late = || io::Error::other(format!("not open within {limit:?}"));
        let open =
            connected.unwrap_or_else(|| Err(late())).map_err(|error| match error.kind() {
                io::ErrorKind::InvalidData => SendError::Untrusted(error.to_string()),
                _ => SendError::NoConnection(error.to_string()),
            })?;
        Ok((open, self.limit.saturating_sub(rt::now::<E>() - begun)))
    }

    /// The parts of the address. Fails if it is malformed, asks for TLS without certificates, or
    /// would get a token in plain text by mistake.
    pub(super) fn address(&self) -> Result<Address<'_>, String> {
        let address = Address::parse(&self.addr)?;
        let exposes_token =
            || self.credentials.authorization.is_some() && !self.env.is_loopback(address.authority);
        match address.is_https {
            _ if self.credentials.transport.mode().is_some() => Ok(address),
            Some(true) => Err(format!("{}: https:// needs credentials with TLS", self.addr)),
            None if exposes_token() => Err(format!(
                "the token was not sent, because the connection to {0} has no TLS; give the nodes' \
                 authority, as in YAKT_TLS_CA, or write http://{0}",
                self.addr
            )),
            _ => Ok(address),
        }
    }

    async fn connect(&self) -> io::Result<Open> {
        let Address { authority, prefix, .. } = self.address().map_err(io::Error::other)?;
        let host = HeaderValue::from_str(authority).map_err(io::Error::other)?;
        let stream = self.credentials.transport.dial(&self.env, authority).await?;
        let opened = http1::handshake(TokioIo::new(stream)).await;
        let (sender, connection) = opened.map_err(io::Error::other)?;
        // The task ends with the connection. The sender receives the connection's error.
        rt::detach::<E>(async move { drop(connection.await) });
        let authorization = self.credentials.authorization.clone();
        Ok(Open { sender, host, prefix: prefix.to_owned(), authorization })
    }
}

impl Open {
    /// Sends a request, and waits for the response headers.
    async fn begin(&mut self, request: Request<Bytes>) -> Result<Response<Incoming>, SendError> {
        let has_body = !request.body().is_empty();
        let mut request = request.map(Full::new);
        if !self.prefix.is_empty() {
            let uri = Uri::try_from(format!("{}{}", self.prefix, request.uri()));
            *request.uri_mut() = uri.map_err(|error| SendError::NoConnection(error.to_string()))?;
        }
        let headers = request.headers_mut();
        headers.entry(header::HOST).or_insert_with(|| self.host.clone());
        if let Some(authorization) = &self.authorization {
            headers.entry(header::AUTHORIZATION).or_insert_with(|| authorization.clone());
        }
        if has_body {
            let json = HeaderValue::from_static("application/json");
            headers.entry(header::CONTENT_TYPE).or_insert(json);
        }
        let ready = self.sender.ready().await;
        ready.map_err(|error| SendError::NoConnection(error.to_string()))?;
        self.sender.send_request(request).await.map_err(|error| lost(&error))
    }
}

fn lost(error: &hyper::Error) -> SendError {
    SendError::Lost(error.to_string())
}
