//! Decides from a node's options, ports and directory which callers it checks, and whether it may
//! start. This file does no I/O.
//!
//! | the node has | HTTP clients sign in |
//! |---|---|
//! | `--auth` | always |
//! | no TLS, or `--auth=false` | never |
//! | the cluster's key, in the mode `require` | always |
//! | other TLS | if the cluster enforces [`Checks`], or the directory remembers sign-ins |

use yakt_base::machine::tokens::Checks;

use crate::raft::storage::Safeguards;
use crate::transport::TlsMode;

/// The security of one node.
#[derive(Clone, Copy, Debug, Default)]
pub struct Posture {
    /// The modes of the Raft port and of the HTTP port. `None` without TLS.
    pub(crate) raft_tls: Option<TlsMode>,
    pub(crate) http_tls: Option<TlsMode>,
    pub(crate) has_key: bool,
    /// The operator's choice about the sign-in of HTTP clients.
    pub(crate) auth: Option<bool>,
    /// Whether the operator accepts open ports. That permits a start, and turns no check off that the
    /// options or the cluster ask for.
    pub(crate) is_insecure: bool,
    /// Whether the port is bound beyond loopback.
    pub(crate) exposes_raft: bool,
    /// `None` if the library does not serve the HTTP port.
    pub(crate) exposes_http: Option<bool>,
    pub kafka: Option<KafkaPort>,
    /// The memory of the directory.
    pub(crate) remembered: Safeguards,
}

/// The security of a node's Kafka port.
#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct KafkaPort {
    /// Whether it is bound beyond loopback.
    pub is_exposed: bool,
    /// Whether a caller needs neither a certificate nor a password.
    pub admits_strangers: bool,
    /// Whether the operator has stated its protocol.
    pub is_stated: bool,
    /// Whether it presents and trusts the same certificates as the other ports.
    pub shares_certificates: bool,
    /// The operator's choice about the authorizer.
    pub authorizer: Option<bool>,
    /// Whether the node follows Kafka's controllers, or has taken over from them.
    pub is_shadow: bool,
}

const RAFT: &str = "the Raft port";
const HTTP: &str = "the HTTP port";
const KAFKA: &str = "the Kafka port";

/// The reason why a node does not start.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Opening {
    /// Strangers could use these ports.
    Ports(Vec<&'static str>),
    /// The directory was secured by this, which the options lack.
    Directory(&'static str),
}

impl Posture {
    /// Whether the checks of the cluster decide about the sign-in.
    pub(crate) fn leaves_sign_in_to_cluster(&self) -> bool {
        self.auth.is_none() && self.http_tls.is_some()
    }

    /// Whether the node refuses strangers while it does not know the checks. With an open Raft port,
    /// that would keep nobody out.
    pub(crate) fn is_wary(&self) -> bool {
        self.raft_tls == Some(TlsMode::Require) && !self.is_insecure
    }

    /// Whether HTTP clients must sign in.
    pub(crate) fn authenticates(&self) -> bool {
        let is_implied = (self.has_key && self.http_tls == Some(TlsMode::Require))
            || self.remembered.checks >= Checks::SignIn
            || (self.remembered.authenticates && !self.is_insecure);
        self.auth.unwrap_or(self.http_tls.is_some() && is_implied)
    }

    /// Whether the Kafka port enforces ACLs.
    pub fn authorizes(&self) -> bool {
        let is_implied = self.raft_tls.is_some() && self.remembered.checks == Checks::All;
        self.kafka.is_some_and(|port| port.authorizer.unwrap_or(is_implied))
    }

    /// Whether the certificates of nodes, brokers and admins are super users of Kafka. In a cluster that
    /// enforces ACLs by a flag alone, such a certificate keeps the rights that it had.
    pub fn has_super_units(&self) -> bool {
        self.kafka.is_some_and(|port| port.shares_certificates)
            && (self.has_key || self.remembered.checks == Checks::All)
    }

    pub(super) fn is_exposed(&self) -> bool {
        self.exposes_raft
            || self.exposes_http == Some(true)
            || self.kafka.is_some_and(|port| port.is_exposed)
    }

    /// The memory of a directory without data. It has given no rights yet, so an exposed HTTP port
    /// asks for credentials even if the cluster does not.
    pub(super) fn of_new_directory(self) -> Safeguards {
        let closes = self.leaves_sign_in_to_cluster()
            && self.http_tls == Some(TlsMode::Require)
            && self.exposes_http == Some(true)
            && !self.is_insecure;
        Safeguards { authenticates: closes, ..Safeguards::default() }
    }

    /// The checks of a cluster that this node founds. Clients that come from elsewhere keep their
    /// rights at the Kafka port.
    pub(super) fn founding_checks(&self) -> Checks {
        let is_declined = self.auth == Some(false) || (self.is_insecure && !self.has_key);
        let has_own_rights = |port: KafkaPort| {
            port.is_shadow
                || port.authorizer == Some(false)
                || !port.shares_certificates
                || port.admits_strangers
        };
        if self.raft_tls != Some(TlsMode::Require) || is_declined {
            Checks::None
        } else if self.kafka.is_some_and(has_own_rights) {
            Checks::SignIn
        } else {
            Checks::All
        }
    }

    /// The memory of the directory, with the security that the node has now.
    pub(super) fn to_remember(self) -> Safeguards {
        let before = self.remembered;
        Safeguards {
            requires_tls: before.requires_tls || self.raft_tls == Some(TlsMode::Require),
            authenticates: before.authenticates || self.authenticates(),
            ..before
        }
    }

    /// The ports that strangers can use. Each has whether the operator has asked for that, with the
    /// mode `allow` or `prefer`, or with a protocol.
    fn open_ports(&self) -> impl Iterator<Item = (&'static str, bool)> {
        let is_changing = |mode: Option<TlsMode>| mode.is_some_and(|it| it != TlsMode::Require);
        let kafka = self.kafka.unwrap_or_default();
        [
            (self.exposes_raft && self.raft_tls != Some(TlsMode::Require))
                .then_some((RAFT, is_changing(self.raft_tls))),
            (self.exposes_http == Some(true) && !self.authenticates())
                .then_some((HTTP, is_changing(self.http_tls))),
            (kafka.is_exposed && kafka.admits_strangers)
                .then_some((KAFKA, kafka.is_stated || self.raft_tls.is_some())),
        ]
        .into_iter()
        .flatten()
    }

    /// The names of the ports that strangers can use.
    pub(crate) fn exposures(&self) -> Vec<&'static str> {
        self.open_ports().map(|(port, _)| port).collect()
    }

    /// The same without the Kafka port. A stranger can pass by Kafka's security at these.
    pub fn side_doors(&self) -> impl Iterator<Item = &'static str> {
        self.exposures().into_iter().filter(|port| *port != KAFKA)
    }

    /// Whether it has TLS, and would start without the operator's permission too.
    pub(crate) fn is_needlessly_insecure(&self) -> bool {
        let strict = Self { is_insecure: false, ..*self };
        self.is_insecure
            && self.raft_tls == Some(TlsMode::Require)
            && self.authenticates()
            && strict.opening(false).is_none()
    }

    /// Why the node must not start. Its directory `is_new` if it has no data.
    pub(super) fn opening(&self, is_new: bool) -> Option<Opening> {
        if self.is_insecure {
            return None;
        }
        if self.remembered.requires_tls && self.raft_tls != Some(TlsMode::Require) {
            return Some(Opening::Directory("TLS, or also accepts plain text"));
        }
        if self.remembered.authenticates && !self.authenticates() {
            return Some(Opening::Directory("sign-in for HTTP clients"));
        }
        // A new shadow has no clients that need a gradual change, and is about to copy secrets.
        let is_guarded = |port: KafkaPort| !port.admits_strangers || port.authorizer == Some(true);
        let copies_secrets = is_new && self.kafka.is_some_and(|it| it.is_shadow && is_guarded(it));
        let unasked = self.open_ports();
        let unasked =
            unasked.filter(|(port, is_asked)| !is_asked || (copies_secrets && *port != KAFKA));
        let ports: Vec<_> = unasked.map(|(port, _)| port).collect();
        (!ports.is_empty()).then_some(Opening::Ports(ports))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node with three exposed ports, whose TLS has `mode`.
    fn exposed(mode: Option<TlsMode>) -> Posture {
        let kafka = KafkaPort {
            is_exposed: true,
            admits_strangers: mode != Some(TlsMode::Require),
            shares_certificates: mode.is_some(),
            ..KafkaPort::default()
        };
        Posture {
            raft_tls: mode,
            http_tls: mode,
            exposes_raft: true,
            exposes_http: Some(true),
            kafka: Some(kafka),
            ..Posture::default()
        }
    }

    #[expect(clippy::unnecessary_wraps, reason = "as `opening` returns it")]
    fn ports(names: &[&'static str]) -> Option<Opening> {
        Some(Opening::Ports(names.to_vec()))
    }

    #[test]
    fn a_half_secured_node_does_not_start() {
        assert_eq!(exposed(None).opening(false), ports(&[RAFT, HTTP, KAFKA]));
        assert_eq!(
            Posture { auth: Some(true), ..exposed(None) }.opening(true),
            ports(&[RAFT, KAFKA])
        );
        let tls = exposed(Some(TlsMode::Require));
        assert_eq!(tls.opening(false), ports(&[HTTP]));
        assert_eq!(
            Posture { has_key: true, auth: Some(false), ..tls }.opening(true),
            ports(&[HTTP])
        );
        for closed in [
            Posture { has_key: true, ..tls },
            Posture { auth: Some(true), ..tls },
            Posture { remembered: tls.of_new_directory(), ..tls },
        ] {
            assert_eq!((closed.opening(false), closed.exposures()), (None, vec![]));
        }
    }

    #[test]
    fn a_node_that_is_open_by_choice_starts_and_keeps_its_rights() {
        for open in [
            Posture { is_insecure: true, ..exposed(None) },
            Posture { has_key: true, ..exposed(Some(TlsMode::Allow)) },
            Posture { has_key: true, ..exposed(Some(TlsMode::Prefer)) },
        ] {
            assert_eq!((open.opening(false), open.exposures().len()), (None, 3));
            assert!(!open.authenticates() && !open.authorizes());
            assert_eq!(open.founding_checks(), Checks::None);
        }
    }

    #[test]
    fn a_secured_directory_does_not_start_open_even_on_loopback() {
        let remembered = Posture { has_key: true, ..exposed(Some(TlsMode::Require)) }.to_remember();
        for mode in [None, Some(TlsMode::Prefer)] {
            let local =
                Posture { raft_tls: mode, http_tls: mode, remembered, ..Posture::default() };
            assert!(matches!(local.opening(false), Some(Opening::Directory(_))));
            assert_eq!(Posture { is_insecure: true, ..local }.opening(false), None);
        }
        assert!(Posture { remembered, ..exposed(Some(TlsMode::Require)) }.authenticates());
    }

    #[test]
    fn a_shadow_gets_no_authorizer_and_no_open_side_door() {
        let shadow = |mode| {
            let port = KafkaPort { is_shadow: true, is_stated: true, ..KafkaPort::default() };
            Posture { has_key: true, kafka: Some(port), ..exposed(Some(mode)) }
        };
        assert_eq!(exposed(Some(TlsMode::Require)).founding_checks(), Checks::All);
        assert_eq!(shadow(TlsMode::Require).founding_checks(), Checks::SignIn);
        assert_eq!(shadow(TlsMode::Allow).opening(true), ports(&[RAFT, HTTP]));
        assert_eq!(shadow(TlsMode::Allow).opening(false), None);
    }
}
