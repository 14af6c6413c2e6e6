//! The warnings about the certificates that a node uses.

use std::collections::BTreeSet;
use std::time::Duration;

use super::material::Material;
use crate::transport::Certificate;

/// Warnings begin this long before an expiry, or after two thirds of a shorter lifetime.
const NOTICE_MAX: Duration = Duration::from_hours(30 * 24);

/// A later warning would leave an operator no time.
const NOTICE_MIN: Duration = Duration::from_mins(5);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Warning {
    Refused(String),
    Expiry { subject: String, expiry: String },
    Lapsed(String),
    Undated,
    Unlisted(String),
    Host(String),
}

impl Warning {
    /// The warnings about `material` at `now`, for a node that advertises `hosts`. A node that
    /// `renews` its own certificate needs no warning of its end.
    pub(super) fn all(
        material: &Material,
        hosts: &BTreeSet<String>,
        now: Duration,
        renews: bool,
    ) -> BTreeSet<Self> {
        let (trust, authorities) = (&material.trust, &material.trust.authorities);
        let own = material.chain().iter().filter(|_| !renews);
        let ending = own.chain(authorities.certificates()).filter(|it| it.ends_soon(now));
        let mut all: BTreeSet<_> = ending
            .map(|it| Self::Expiry { subject: it.subject.clone(), expiry: it.expiry() })
            .collect();
        all.extend(material.own_refusal().map(|it| Self::Refused(it.why.0)));
        all.extend(trust.at(now.as_secs()).lapses.iter().flatten().cloned().map(Self::Lapsed));
        all.extend(authorities.undated.first().map(|_| Self::Undated));
        let unlisted = authorities.certificates().find(|it| trust.lists.omit(it));
        all.extend(unlisted.map(|it| Self::Unlisted(it.subject.clone())));
        all.extend(
            hosts.iter().filter_map(|it| material.check_host(it).err()).map(|it| Self::Host(it.0)),
        );
        all
    }

    /// The text for the node's health, if this is about an expiry.
    pub(super) fn expiry(&self) -> Option<String> {
        let Self::Expiry { subject, expiry } = self else { return None };
        Some(format!("the certificate {subject:?} expires at {expiry}; replace its file"))
    }

    pub(super) fn log(&self) {
        match self {
            Self::Refused(reason) => {
                tracing::warn!(reason, "this node's own certificate is not valid; replace it");
            }
            Self::Expiry { subject, expiry } => {
                tracing::warn!(subject, expiry, "a certificate expires soon; replace its file");
            }
            Self::Lapsed(reason) => tracing::warn!(reason, "a trusted authority admits nobody"),
            Self::Undated => {
                tracing::warn!(
                    "an authority is malformed, so its expiry and revocation go unnoticed"
                );
            }
            Self::Unlisted(authority) => tracing::warn!(
                authority,
                "a trusted authority has no CRL, so none of its certificates counts as revoked"
            ),
            Self::Host(reason) => {
                tracing::warn!(
                    reason,
                    "the certificate lacks an advertised host, so clients refuse it"
                );
            }
        }
    }
}

impl Certificate {
    /// Whether it is still valid at `now`, but should be replaced.
    #[doc(hidden)]
    pub fn ends_soon(&self, now: Duration) -> bool {
        let lifetime = self.not_after.saturating_sub(self.not_before);
        let notice = (lifetime / 3).clamp(NOTICE_MIN, NOTICE_MAX);
        self.not_after.checked_sub(now).is_some_and(|left| left <= notice)
    }
}
