//! The router that a gate guards. It decides how the gate finds the [prefix] of a request.

use std::sync::Arc;

use axum::extract::{MatchedPath, Request};

use crate::http::prefix::{self, Prefixes};

pub(crate) enum Scope {
    /// The whole router of a server, with these prefixes.
    Server(Arc<Prefixes>),
    /// A router with the library's routes, which a program may nest.
    Library,
    /// A router with a service's own routes. Under `/admin`, its `/` is not the open console.
    Own,
}

impl Scope {
    /// The path of `request`, without a prefix.
    pub(super) fn path<'a>(&self, request: &'a Request) -> &'a str {
        match self {
            Self::Server(prefixes) => prefixes.strip(request.uri().path()),
            // axum has removed it.
            Self::Library | Self::Own => request.uri().path(),
        }
    }

    /// Whether the route of `request` is where the library has its routes.
    pub(super) fn may_be_built_in(&self, request: &Request) -> bool {
        match (self, request.extensions().get()) {
            (Self::Server(prefixes), Some(matched)) => prefixes.covers(matched),
            (Self::Server(_) | Self::Library, _) => true,
            (Self::Own, _) => false,
        }
    }

    /// The pattern of the route of `request`, without the prefix of the library's routes.
    pub(super) fn pattern<'a>(&self, request: &Request, matched: &'a MatchedPath) -> &'a str {
        match self {
            Self::Server(prefixes) => prefixes.strip_pattern(matched),
            Self::Library => {
                prefix::rest_of(matched.as_str(), prefix::of_nested(request.extensions()).len())
            }
            Self::Own => matched.as_str(),
        }
    }
}
