//! A client's connection to a controller of either quorum.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use yakt::env::rt;
use yakt::kraft::kafka::protocol::quorum::Endpoint;
use yakt::kraft::kafka::protocol::{Request, decode_response, encode_request};

use crate::world::env::SimEnv;
use crate::world::net::SimStream;

/// Kafka's `controller.quorum.request.timeout.ms`.
const REQUEST_LIMIT: Duration = Duration::from_secs(2);

pub(in crate::metadata::kafka) async fn read_frame(stream: &mut SimStream) -> io::Result<Vec<u8>> {
    let mut frame = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut frame).await.map(|_| frame)
}

pub(in crate::metadata::kafka) async fn write_frame(
    stream: &mut SimStream,
    frame: &[u8],
) -> io::Result<()> {
    let size = u32::try_from(frame.len()).map_err(io::Error::other)?;
    stream.write_all(&[&size.to_be_bytes(), frame].concat()).await
}

/// At most one connection, to the endpoint of the last call.
pub(super) struct Line {
    env: SimEnv,
    open: Option<(Endpoint, SimStream)>,
}

impl Line {
    pub(super) fn new(env: &SimEnv) -> Self {
        Self { env: env.clone(), open: None }
    }

    /// `None` if the outcome is unknown.
    pub(super) async fn call<R: Request>(
        &mut self,
        to: &Endpoint,
        request: &R,
        version: i16,
    ) -> Option<R::Response> {
        let frame = encode_request(request, version, 0);
        let answer =
            rt::timeout::<SimEnv, _>(REQUEST_LIMIT, self.exchange(to, &frame)).await?.ok()?;
        Some(decode_response::<R>(&answer, version).expect("a well-formed answer").1)
    }

    async fn exchange(&mut self, to: &Endpoint, frame: &[u8]) -> io::Result<Vec<u8>> {
        let mut stream = match self.open.take() {
            Some((open, stream)) if open == *to => stream,
            _ => rt::dial(&self.env, &format!("{}:{}", to.host, to.port)).await?,
        };
        write_frame(&mut stream, frame).await?;
        let answer = read_frame(&mut stream).await?;
        self.open = Some((to.clone(), stream));
        Ok(answer)
    }
}
