//! A stream whose first bytes can be read twice.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

/// Implements `AsyncWrite` for `$type<S>` by the stream that `$inner` returns.
macro_rules! write_through {
    ($type:ident, $this:ident => $inner:expr) => {
        impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for $type<S> {
            fn poll_write(
                self: Pin<&mut Self>,
                context: &mut Context<'_>,
                bytes: &[u8],
            ) -> Poll<io::Result<usize>> {
                let $this = self.get_mut();
                Pin::new($inner).poll_write(context, bytes)
            }

            fn poll_write_vectored(
                self: Pin<&mut Self>,
                context: &mut Context<'_>,
                slices: &[IoSlice<'_>],
            ) -> Poll<io::Result<usize>> {
                let $this = self.get_mut();
                Pin::new($inner).poll_write_vectored(context, slices)
            }

            fn is_write_vectored(&self) -> bool {
                self.is_vectored()
            }

            fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
                let $this = self.get_mut();
                Pin::new($inner).poll_flush(context)
            }

            fn poll_shutdown(
                self: Pin<&mut Self>,
                context: &mut Context<'_>,
            ) -> Poll<io::Result<()>> {
                let $this = self.get_mut();
                Pin::new($inner).poll_shutdown(context)
            }
        }
    };
}

pub(super) use write_through;

pub(super) struct Rewound<S> {
    /// Bytes that come before those of `stream`.
    again: Vec<u8>,
    stream: S,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Rewound<S> {
    pub(super) const fn new(stream: S) -> Self {
        Self { again: Vec::new(), stream }
    }

    /// Waits for the first two bytes. The returned stream still begins with them.
    pub(super) async fn peek(mut stream: S) -> io::Result<(Self, [u8; 2])> {
        let mut start = [0; 2];
        stream.read_exact(&mut start).await?;
        Ok((Self { again: start.to_vec(), stream }, start))
    }

    fn is_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Rewound<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.again.is_empty() {
            return Pin::new(&mut self.stream).poll_read(context, buffer);
        }
        let count = self.again.len().min(buffer.remaining());
        buffer.put_slice(self.again.drain(..count).as_slice());
        Poll::Ready(Ok(()))
    }
}

write_through!(Rewound, this => &mut this.stream);
