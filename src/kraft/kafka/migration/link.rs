//! A connection to one of Kafka's controllers.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::env::{Env, rt};
use crate::kraft::kafka::front::Front;
use crate::kraft::kafka::protocol::{Request, decode_response, encode_request};
use crate::transport::Wire;

/// Largest size of an answer. A batch has up to 8 MiB.
const ANSWER_BYTES_MAX: u32 = 64 << 20;

/// Longest time to connect and to sign in.
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

/// Sends one request at a time. Drop it after an error, or after a call that was cancelled.
pub(in crate::kraft::kafka) struct Link<E: Env> {
    stream: Wire<E::Stream>,
    addr: String,
    correlation_id: i32,
}

impl<E: Env> Front<E> {
    /// Connects to the controller at `addr`, with the security of this node's own listener.
    pub(in crate::kraft::kafka) async fn connect(&self, addr: &str) -> Result<Link<E>, String> {
        let transport = crate::transport::Transport::default();
        let dialing = transport.dial(self.service.node().env(), addr);
        let late = || format!("cannot connect to {addr} within {CONNECT_LIMIT:?}");
        let stream = rt::timeout::<E, _>(CONNECT_LIMIT, dialing).await.ok_or_else(late)?;
        let stream = stream.map_err(|error| format!("cannot connect to {addr}: {error}"))?;
        Ok(Link { stream, addr: addr.to_owned(), correlation_id: 0 })
    }
}

impl<E: Env> Link<E> {
    /// Sends `request`, and waits at most `limit` for its answer.
    pub(in crate::kraft::kafka) fn call<'a, R: Request>(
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
                .map_err(|error| format!("{addr} did not answer {name}: {error}"))?;
            match decode_response::<R>(&answer, version) {
                Ok((id, response)) if id == self.correlation_id => Ok(response),
                Ok(_) => Err(format!("{addr} answered another request than {name}")),
                Err(error) => Err(format!("{addr} sent a bad answer to {name}: {error}")),
            }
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
