//! A TLS connection, and the certificate of its other end.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::TlsStream;

use super::Tls;
use super::steady::Steady;
use crate::transport::revocations::{CertificateId, id_of};
use crate::transport::rewound::{Rewound, write_through};
use crate::transport::{Certificate, Untrusted};

/// The certificates that the other end of a connection has sent.
#[derive(Debug)]
pub(in crate::transport) struct Presented {
    tls: Arc<Tls>,
    chain: Vec<CertificateDer<'static>>,
    /// The dialled host, if the other end is a server.
    host: Option<String>,
    certificate: Result<(Certificate, CertificateId), Untrusted>,
    /// The result of the last check, and the [round](Tls::round) in which it was made.
    checked: Mutex<(u64, Steady<Result<(), Untrusted>>)>,
}

impl Presented {
    pub(super) fn new(
        tls: &Arc<Tls>,
        chain: &[CertificateDer<'static>],
        host: Option<String>,
    ) -> Option<Arc<Self>> {
        let certificate = Certificate::of(chain.first()?).map(|it| {
            let id = id_of(&it.issuer, &it.serial);
            (it, id)
        });
        let (tls, chain, checked) =
            (Arc::clone(tls), chain.to_vec(), Mutex::new((0, Steady::UNKNOWN)));
        Some(Arc::new(Self { tls, chain, host, certificate, checked }))
    }

    /// The certificate, if it is valid.
    pub(in crate::transport) fn check(&self) -> Result<&Certificate, Untrusted> {
        let (round, mut checked) = (self.tls.round(), self.checked.lock());
        if checked.0 != round {
            *checked = (round, Steady::UNKNOWN);
        }
        let now = self.tls.clock.0().as_secs();
        checked.1.at(now, || match self.tls.material() {
            Ok(material) => {
                let chain: Result<Vec<_>, _> = self.chain.iter().map(Certificate::of).collect();
                let span = chain.map_or(now..now + 1, |it| material.trust.span(&it, now));
                let verdict = material.trust.verify_chain(&self.chain, self.host.as_deref(), now);
                (span, verdict.map_err(|refusal| refusal.why))
            }
            Err(why) => (now..now, Err(Untrusted(why))),
        })?;
        let (certificate, id) = self.certificate.as_ref().map_err(Clone::clone)?;
        if self.tls.options.remembered.contains(id) {
            return Err(Untrusted(format!("the certificate {:?} is revoked", certificate.subject)));
        }
        Ok(certificate)
    }
}

pub(in crate::transport) struct Secured<S> {
    pub(super) stream: TlsStream<Rewound<S>>,
    /// Reads fail while this is not valid.
    pub(super) enforced: Option<Arc<Presented>>,
    /// Whether writes fail then, too. A caller who was never admitted may still get the reason.
    pub(super) was_admitted: bool,
}

pub(in crate::transport) fn into_raw<S>(secured: Secured<S>) -> Rewound<S> {
    match secured.stream {
        TlsStream::Client(stream) => stream.into_inner().0,
        TlsStream::Server(stream) => stream.into_inner().0,
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Secured<S> {
    fn check(&self) -> io::Result<()> {
        let checked = self.enforced.as_deref().map(Presented::check).transpose();
        checked.map(drop).map_err(|why| io::Error::new(io::ErrorKind::PermissionDenied, why))
    }

    fn writable(&mut self) -> io::Result<&mut TlsStream<Rewound<S>>> {
        if self.was_admitted {
            self.check()?;
        }
        Ok(&mut self.stream)
    }

    fn is_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Secured<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check()?;
        self.was_admitted = true;
        Poll::Ready(match ready!(Pin::new(&mut self.stream).poll_read(context, buffer)) {
            // Many programs close without TLS's last message. Every protocol here has lengths of its
            // own, and so detects a truncated message.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
            read => read,
        })
    }
}

write_through!(Secured, this => this.writable()?);
