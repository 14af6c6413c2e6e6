//! A connection in Kafka's protocol.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use yakt::env::{Env, rt};
use yakt::kraft::kafka::protocol::{Request, decode_response, encode_request};

use super::site::Site;
pub(super) use super::site::listener;
use crate::world::env::SimEnv;

/// A broker's timeout for a request to a controller.
const REQUEST_LIMIT: Duration = Duration::from_secs(2);

/// At most one connection, to the address of the last call.
pub(super) struct Link {
    env: SimEnv,
    pub(super) site: Arc<Site>,
    open: Option<(String, <SimEnv as Env>::Stream)>,
    calls: i32,
}

impl Link {
    pub(super) const fn new(env: SimEnv, site: Arc<Site>) -> Self {
        Self { env, site, open: None, calls: 0 }
    }

    /// Sends `request` in its newest version. `None` if the outcome is unknown.
    ///
    /// # Panics
    ///
    /// When the answer is malformed, or belongs to another request.
    pub(super) async fn call<R: Request>(
        &mut self,
        addr: &str,
        request: &R,
    ) -> Option<R::Response> {
        self.call_in(*R::API.versions.end(), addr, request).await
    }

    /// Like [`call`](Self::call), in another version.
    pub(super) async fn call_in<R: Request>(
        &mut self,
        version: i16,
        addr: &str,
        request: &R,
    ) -> Option<R::Response> {
        self.calls += 1;
        let frame = encode_request(request, version, self.calls);
        let answer = self.send(addr, &frame).await?;
        let (id, response) = decode_response::<R>(&answer, version).expect("a well-formed answer");
        assert_eq!(id, self.calls, "answers keep the order of their requests");
        Some(response)
    }

    /// Sends a frame without its size, and returns that of the answer.
    pub(super) async fn send(&mut self, addr: &str, frame: &[u8]) -> Option<Vec<u8>> {
        rt::timeout::<SimEnv, _>(REQUEST_LIMIT, self.exchange(addr, frame)).await?.ok()
    }

    /// The connection stays open only after a whole exchange.
    async fn exchange(&mut self, addr: &str, frame: &[u8]) -> io::Result<Vec<u8>> {
        let mut stream = match self.open.take() {
            Some((open, stream)) if open == addr => stream,
            _ => rt::dial(&self.env, addr).await?,
        };
        let size = u32::try_from(frame.len()).map_err(io::Error::other)?;
        stream.write_all(&[&size.to_be_bytes(), frame].concat()).await?;
        let mut answer = vec![0; stream.read_u32().await? as usize];
        stream.read_exact(&mut answer).await?;
        self.open = Some((addr.to_owned(), stream));
        Ok(answer)
    }
}
