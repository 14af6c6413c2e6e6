//! Answers a request whose head cannot be parsed with a [`Problem`].
//!
//! hyper answers such a request by itself, without a body, and has no hook to change that answer.
//! [`Guarded`] therefore holds back a write that looks like this answer. If hyper then reports a
//! parse error, a problem takes its place. Otherwise the bytes are sent unchanged.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};

use super::HEAD_BYTES_MAX;
use super::code::Code;
use super::farewell::farewell;
use super::problem::Problem;
use crate::env::Env;

/// hyper's limit on the number of headers in a request.
const HEADERS_MAX: usize = 100;

/// A connection as hyper sees it. Call [`finish`](Self::finish) when hyper is done with it.
pub(super) struct Guarded<S> {
    stream: S,
    /// Bytes that hyper has written, and that were not sent.
    held: Vec<u8>,
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Guarded<S> {
    pub(super) const fn new(stream: S) -> Self {
        Self { stream, held: Vec::new() }
    }

    /// Sends the last answer, if one was held back. `ended` is hyper's result.
    pub(super) async fn finish<E: Env>(mut self, ended: hyper::Result<()>) -> io::Result<()> {
        match ended {
            _ if self.held.is_empty() => {}
            Err(error) if error.is_parse() => {
                Box::pin(farewell::<E>(self.stream, problem(&error))).await;
                return Ok(());
            }
            _ => {
                self.stream.write_all(&self.held).await?;
                self.stream.shutdown().await?;
            }
        }
        ended.map_err(io::Error::other)
    }

    /// Sends the held bytes, because more follow them.
    fn poll_release(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.held.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, &self.held))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => drop(self.held.drain(..sent)),
            }
        }
        Poll::Ready(Ok(()))
    }
}

fn problem(error: &hyper::Error) -> Problem {
    if error.is_parse_too_large() {
        let detail = format!(
            "the request's line and headers may have at most {HEAD_BYTES_MAX} bytes, and at most \
             {HEADERS_MAX} headers; shorten the URL, or send fewer headers and cookies"
        );
        return Problem::new(Code::HEAD_TOO_LARGE, detail);
    }
    let detail = format!("the request is not valid HTTP/1.1: {error}");
    Problem::new(Code::MALFORMED_HEAD, detail)
}

/// Whether `bytes` are a whole answer that refuses a head, has no body, and ends the connection.
fn is_bare_refusal(bytes: &[u8]) -> bool {
    let has = |line: &[u8]| bytes.windows(line.len()).any(|window| window == line);
    matches!(bytes.get(8..13), Some(b" 400 " | b" 414 " | b" 431 "))
        && bytes.starts_with(b"HTTP/1.")
        && bytes.ends_with(b"\r\n\r\n")
        && has(b"\r\ncontent-length: 0\r\n")
        && (bytes.starts_with(b"HTTP/1.0") || has(b"\r\nconnection: close\r\n"))
        && !has(b"\r\nconnection: keep-alive\r\n")
}

impl<S: AsyncRead + Unpin> AsyncRead for Guarded<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> AsyncWrite for Guarded<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_release(context))?;
        if is_bare_refusal(bytes) {
            self.held = bytes.to_vec();
            return Poll::Ready(Ok(bytes.len()));
        }
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if let [bytes] = slices {
            return self.poll_write(context, bytes);
        }
        ready!(self.poll_release(context))?;
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.held.is_empty() {
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;
    use crate::env::TokioEnv;

    #[tokio::test]
    async fn a_routes_own_answer_that_looks_like_a_refusal_is_sent_unchanged() {
        let bare = "HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
        for writes in [&[bare][..], &[bare, "more"], &[bare, bare]] {
            let (mut client, server) = tokio::io::duplex(1_024);
            let mut guarded = Guarded::new(server);
            for bytes in writes {
                guarded.write_all(bytes.as_bytes()).await.unwrap();
            }
            guarded.shutdown().await.unwrap();
            guarded.finish::<TokioEnv>(Ok(())).await.unwrap();
            let mut received = String::new();
            client.read_to_string(&mut received).await.unwrap();
            assert_eq!(received, writes.concat());
        }
    }
}
