//! A connection with or without TLS.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::rewound::{Rewound, write_through};
use super::tls::Secured;

/// A connection with or without TLS. Written bytes may wait until it is flushed.
pub struct Wire<S>(Kind<S>);

enum Kind<S> {
    Plain(Rewound<S>),
    Secured(Box<Secured<S>>),
}

trait Duplex: AsyncRead + AsyncWrite + Unpin {}

impl<T: AsyncRead + AsyncWrite + Unpin> Duplex for T {}

impl<S: AsyncRead + AsyncWrite + Unpin> Wire<S> {
    pub(super) const fn plain(stream: Rewound<S>) -> Self {
        Self(Kind::Plain(stream))
    }

    pub(crate) const fn is_encrypted(&self) -> bool {
        matches!(self.0, Kind::Secured(_))
    }

    pub(super) fn secured(stream: Secured<S>) -> Self {
        Self(Kind::Secured(Box::new(stream)))
    }

    /// The bytes below TLS, for a listener that discards them.
    pub(crate) fn into_raw(self) -> impl AsyncRead + Unpin {
        match self.0 {
            Kind::Plain(stream) => stream,
            Kind::Secured(stream) => super::tls::into_raw(*stream),
        }
    }

    fn inner(&mut self) -> &mut (dyn Duplex + '_) {
        match &mut self.0 {
            Kind::Plain(stream) => stream,
            Kind::Secured(stream) => &mut **stream,
        }
    }

    fn is_vectored(&self) -> bool {
        match &self.0 {
            Kind::Plain(stream) => stream.is_write_vectored(),
            Kind::Secured(stream) => stream.is_write_vectored(),
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Wire<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(self.get_mut().inner()).poll_read(context, buffer)
    }
}

write_through!(Wire, this => this.inner());
