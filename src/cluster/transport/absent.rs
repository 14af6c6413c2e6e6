//! The types of `tls` for a build without that feature. None of them has a value.

#![allow(clippy::unused_async, clippy::needless_pass_by_value, reason = "as in `tls`")]

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;

use super::revocations::CertificateId;
use super::rewound::Rewound;
use super::{Certificate, JavaRules, Scrutiny, TlsMode, Untrusted};

/// The certificates of a node or a client. They need the feature `tls`.
#[derive(Clone, Debug)]
pub struct TlsOptions(Infallible);

impl TlsOptions {
    pub(super) fn required(self) -> Self {
        self
    }

    pub(super) fn has_key(&self) -> bool {
        match self.0 {}
    }

    pub(crate) fn issuing_for(self, _: String, _: Vec<String>) -> Self {
        self
    }
}

pub(super) type Secured<S> = Rewound<S>;

pub(super) fn into_raw<S>(stream: Secured<S>) -> Rewound<S> {
    stream
}

#[derive(Debug)]
pub(super) enum Presented {}

impl Presented {
    pub(super) fn check(&self) -> Result<&Certificate, Untrusted> {
        match *self {}
    }
}

#[derive(Debug)]
pub(super) struct Tls(Infallible);

impl Tls {
    pub(super) fn new<E>(
        _: &E,
        options: TlsOptions,
        _: Option<String>,
        _: Option<JavaRules>,
    ) -> Self {
        Self(options.0)
    }

    pub(super) fn options(&self) -> TlsOptions {
        match self.0 {}
    }

    pub(super) fn fault(&self) -> Option<String> {
        match self.0 {}
    }

    pub(super) fn mode(&self) -> TlsMode {
        match self.0 {}
    }

    pub(super) fn http_mode(&self) -> TlsMode {
        match self.0 {}
    }

    pub(super) fn certificates(&self) -> Vec<(&'static str, Certificate)> {
        match self.0 {}
    }

    pub(super) fn has_failed_reload(&self) -> bool {
        match self.0 {}
    }

    pub(super) fn problems(&self) -> Vec<String> {
        match self.0 {}
    }

    pub(super) fn authorities(&self) -> Vec<String> {
        match self.0 {}
    }

    pub(super) fn exchange_revocations(
        &self,
        _: &Arc<BTreeSet<CertificateId>>,
    ) -> Vec<CertificateId> {
        match self.0 {}
    }

    pub(super) fn expiries(&self) -> Vec<String> {
        match self.0 {}
    }

    pub(super) fn advertise(&self, _: String) {
        match self.0 {}
    }

    pub(super) fn check_host(&self, _: &str) -> Result<(), Untrusted> {
        match self.0 {}
    }

    pub(super) async fn keep_current<E>(&self, _: &E) -> Infallible {
        self.0
    }

    pub(super) async fn reload<E>(&self, _: &E) {
        match self.0 {}
    }

    pub(super) async fn accept<S>(
        &self,
        _: Rewound<S>,
        _: Scrutiny,
    ) -> io::Result<(Secured<S>, Option<Arc<Presented>>)> {
        match self.0 {}
    }

    pub(super) async fn open<S>(&self, _: Rewound<S>, _: String) -> io::Result<Secured<S>> {
        match self.0 {}
    }
}
