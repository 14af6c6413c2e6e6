//! Middleware that only some requests need.
//!
//! An axum middleware allocates memory for each request and clones the rest of the route. A node
//! answers many small requests. Running the `Host` and `Origin` middleware on all of them would
//! take 5% of its CPU time. [`only`] calls a middleware only for the requests that need it.

use std::convert::Infallible;
use std::task::{Context, Poll};

use axum::extract::Request;
use axum::response::Response;
use futures_util::future::Either;
use tower::{Layer, Service};

/// Applies the middleware `layer` to a request only if `needs` returns true.
pub(super) const fn only<L>(needs: fn(&Request) -> bool, layer: L) -> Only<L> {
    Only { needs, layer }
}

/// See [`only`].
#[derive(Clone)]
pub(super) struct Only<L> {
    needs: fn(&Request) -> bool,
    layer: L,
}

impl<L: Clone, S> Layer<S> for Only<L> {
    type Service = Selective<L, S>;

    fn layer(&self, inner: S) -> Selective<L, S> {
        Selective { only: self.clone(), inner }
    }
}

/// The service `inner` with the middleware of `only`.
#[derive(Clone)]
pub(super) struct Selective<L, S> {
    only: Only<L>,
    inner: S,
}

impl<L, S> Service<Request> for Selective<L, S>
where
    L: Layer<S>,
    L::Service: Service<Request, Response = Response, Error = Infallible>,
    S: Service<Request, Response = Response, Error = Infallible> + Clone,
{
    type Response = Response;
    type Error = Infallible;
    type Future = Either<S::Future, <L::Service as Service<Request>>::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request) -> Self::Future {
        if (self.only.needs)(&request) {
            // Routes are always ready, and so are their clones.
            Either::Right(self.only.layer.layer(self.inner.clone()).call(request))
        } else {
            Either::Left(self.inner.call(request))
        }
    }
}
