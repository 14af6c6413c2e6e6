//! The header `Warning`, which names the fields and parameters that had no effect.

use std::convert::Infallible;
use std::fmt::Write;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::extract::Request;
use axum::http::{Extensions, HeaderValue, header};
use axum::response::Response;
use parking_lot::Mutex;
use tower::Service;

/// Largest number of names in the header, and of characters in each. Proxies refuse long heads.
const NAMES_MAX: usize = 16;
const CHARS_MAX: usize = 40;

/// The ignored names of one request.
#[derive(Clone, Default)]
struct Ignored(Arc<Mutex<Vec<String>>>);

/// Makes the answer to the request with these `extensions` say that `names` were ignored. This
/// needs a router that has passed [`protect`](super::protect).
pub fn warn_of_ignored(extensions: &Extensions, names: &[String]) {
    if !names.is_empty()
        && let Some(Ignored(ignored)) = extensions.get()
    {
        ignored.lock().extend_from_slice(names);
    }
}

/// The header for `names`, which are a client's text. Unusual characters become `?`.
fn header_value(names: &[String]) -> Option<HeaderValue> {
    let is_plain = |c: &char| c.is_ascii_alphanumeric() || "._-[] ".contains(*c);
    let mut shown: Vec<String> = Vec::new();
    let mut more = 0;
    for name in names {
        let name = name.chars().take(CHARS_MAX).map(|c| Some(c).filter(is_plain).unwrap_or('?'));
        let name = name.collect();
        if shown.contains(&name) {
            continue;
        }
        if shown.len() < NAMES_MAX { shown.push(name) } else { more += 1 }
    }
    let mut text = format!("299 - \"this endpoint ignores: {}", shown.join(", "));
    if more > 0 {
        write!(text, " and {more} more").ok()?;
    }
    HeaderValue::try_from(text + "\"").ok()
}

/// Adds the header to the answers of a service. Unlike an axum middleware, it clones no route.
#[derive(Clone)]
pub(super) struct Warned<S>(pub(super) S);

impl<S> Service<Request> for Warned<S>
where
    S: Service<Request, Response = Response, Error = Infallible, Future: Unpin>,
{
    type Response = Response;
    type Error = Infallible;
    type Future = Answering<S::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, mut request: Request) -> Self::Future {
        let ignored = Ignored::default();
        request.extensions_mut().insert(ignored.clone());
        Answering(self.0.call(request), ignored)
    }
}

/// The answer of a [`Warned`] service.
pub(super) struct Answering<F>(F, Ignored);

impl<F: Future<Output = Result<Response, Infallible>> + Unpin> Future for Answering<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let Ok(mut response) = ready!(Pin::new(&mut self.0).poll(context));
        let names = std::mem::take(&mut *self.1.0.lock());
        if !names.is_empty()
            && let Some(warning) = header_value(&names)
        {
            response.headers_mut().append(header::WARNING, warning);
        }
        Poll::Ready(Ok(response))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clients_text_stays_text_in_the_header() {
        let names = ["note", "a\"\r\nSet-Cookie: ü", "note"].map(str::to_owned);
        let expected = "299 - \"this endpoint ignores: note, a???Set-Cookie? ?\"";
        assert_eq!(header_value(&names).unwrap(), expected);
        let many: Vec<_> = (0..5_000).map(|n| format!("{n}{}", "x".repeat(99))).collect();
        let value = header_value(&many).unwrap();
        assert!(value.len() < 1_000 && value.to_str().unwrap().ends_with(" and 4984 more\""));
    }
}
