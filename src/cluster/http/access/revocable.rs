//! Bodies that end with the credentials of their caller.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use futures_util::StreamExt;
use hyper::body::{Frame, SizeHint};

use crate::env::{Env, rt};

/// The credentials are checked again after this many bytes. A backup is one large frame.
const PIECE_BYTES: usize = 64 << 10;

/// The credentials of a silent stream are checked this often.
const CHECK_PAUSE: Duration = Duration::from_secs(1);

/// A stream of events that ends when `is_valid` fails.
pub(super) fn events<E: Env>(
    body: Body,
    is_valid: impl Fn() -> bool + Clone + Send + 'static,
) -> Body {
    let stays_valid = is_valid.clone();
    let revoked = async move {
        while stays_valid() {
            rt::sleep::<E>(CHECK_PAUSE).await;
        }
    };
    let events = body.into_data_stream().take_while(move |_| std::future::ready(is_valid()));
    Body::from_stream(events.take_until(revoked))
}

/// A body that breaks when `is_valid` fails, so that its reader does not take a part for the whole.
pub(super) fn whole(inner: Body, is_valid: impl Fn() -> bool + Send + 'static) -> Body {
    Body::new(Revocable { inner, rest: Bytes::new(), is_valid: Box::new(is_valid) })
}

struct Revocable {
    inner: Body,
    /// The unsent part of the last frame.
    rest: Bytes,
    is_valid: Box<dyn Fn() -> bool + Send>,
}

impl HttpBody for Revocable {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let mut frame = if self.rest.is_empty() {
            ready!(Pin::new(&mut self.inner).poll_frame(context)).transpose()?
        } else {
            Some(Frame::data(std::mem::take(&mut self.rest)))
        };
        if !(self.is_valid)() {
            return Poll::Ready(Some(Err(axum::Error::new("the credentials are no longer valid"))));
        }
        if let Some(data) =
            frame.as_mut().and_then(Frame::data_mut).filter(|it| it.len() > PIECE_BYTES)
        {
            self.rest = data.split_off(PIECE_BYTES);
        }
        Poll::Ready(frame.map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let exact = self.inner.size_hint().exact();
        exact.map(|bytes| SizeHint::with_exact(bytes + self.rest.len() as u64)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use http_body_util::BodyExt;

    use super::*;

    #[tokio::test]
    async fn a_download_keeps_its_length_and_breaks_at_a_revocation() {
        let valid = Arc::new(AtomicBool::new(true));
        let seen = Arc::clone(&valid);
        let mut body = whole(vec![7; 3 * PIECE_BYTES].into(), move || seen.load(Ordering::Relaxed));
        body.frame().await.unwrap().unwrap();
        assert_eq!(body.size_hint().exact(), Some(2 * PIECE_BYTES as u64));
        valid.store(false, Ordering::Relaxed);
        body.frame().await.unwrap().unwrap_err();
    }
}
