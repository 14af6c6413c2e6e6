//! Compares the options of a node with the settings of Kafka's controllers.
//!
//! Any difference in security is an obstacle. A looser node opens the cluster, and a stricter one
//! locks brokers out. Kafka hides some values, which must then come from a controller's file.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use yakt_base::quote::quoted;
use yakt_cluster::env::Env;
use yakt_cluster::node::NodeId;
use yakt_metadata::{Fallbacks, GuardRails};

use super::MigrationChecks;
use crate::kafka::migration::inquiry::settings::{Settings, items};

const AUTHORIZER: &str = "authorizer.class.name";
const SUPER_USERS: &str = "super.users";
const EVERYONE: &str = "allow.everyone.if.no.acl.found";
const TOKEN_SECRET: &str = "delegation.token.secret.key";

const WITH_FILE: &str = "restart with a controller's file as --kafka-properties";

/// The settings that name a Java class, and Kafka's own classes whose work a node does.
const PLUG_INS: [(&str, &[&str]); 7] = [
    ("alter.config.policy.class.name", &[]),
    (AUTHORIZER, &["StandardAuthorizer"]),
    ("client.quota.callback.class", &[]),
    ("create.topic.policy.class.name", &[]),
    ("principal.builder.class", &["DefaultKafkaPrincipalBuilder"]),
    (
        "sasl.server.callback.handler.class",
        &["PlainServerCallbackHandler", "ScramServerCallbackHandler"],
    ),
    ("ssl.engine.factory.class", &["DefaultSslEngineFactory"]),
];

/// The options of one node that a takeover checks. It contains no secret.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(Default))]
pub(super) struct Profile {
    pub(super) node: NodeId,
    pub(super) quota: u64,
    listener_name: String,
    protocols: String,
    mechanisms: String,
    client_auth: String,
    principal_rules: String,
    /// Whether the listener has authorities of its own, and not those of the node.
    has_own_trust: bool,
    allows_tls_1_2: bool,
    /// The users of PLAIN. `None` if every user with SCRAM credentials is one.
    plain_users: Option<BTreeSet<String>>,
    /// The super users, and whether a resource without ACLs is open.
    authorizer: Option<(BTreeSet<String>, bool)>,
    token_digest: Option<[u8; 32]>,
    /// The other ports that have no protection.
    exposures: Vec<String>,
    /// The settings of `--kafka-properties`, and the reasons why the node ignores some.
    file: BTreeMap<String, String>,
    unhonoured: BTreeMap<String, String>,
}

impl<E: Env> MigrationChecks<E> {
    pub(super) fn profile(&self) -> Profile {
        let (options, admission) = (self.local.options(), self.local.admission());
        let security = options.security.as_ref();
        Profile {
            node: self.local.own().node,
            quota: self.local.node().quota(),
            listener_name: self.local.own().listener_name.to_string(),
            protocols: sorted(admission.protocols.iter()),
            mechanisms: sorted(admission.mechanisms.iter()),
            client_auth: admission.client_auth.to_string(),
            principal_rules: options.principal_rules.to_string(),
            has_own_trust: security.is_some_and(|it| it.tls.is_some()),
            allows_tls_1_2: security.is_none_or(|it| it.allows_tls_1_2),
            plain_users: security
                .and_then(|it| Some(it.passwords.as_ref()?.keys().cloned().collect())),
            authorizer: self.access.authorizes().then(|| {
                (options.authorizer.super_users.clone(), options.authorizer.allows_without_acl)
            }),
            token_digest: options
                .token_secret
                .as_ref()
                .map(|it| Sha256::digest(it.expose()).into()),
            exposures: (self.local.node().posture().side_doors())
                .map(|port| format!("{port} without credentials; restart with --cluster-key"))
                .collect(),
            file: options.properties.clone(),
            unhonoured: options
                .unhonoured
                .clone()
                .into_iter()
                .chain(options.malformed.clone())
                .collect(),
        }
    }
}

/// A list in upper case, which equals every other spelling of it.
fn sorted(names: impl Iterator<Item: ToString>) -> String {
    let names: BTreeSet<_> = names.map(|it| it.to_string().to_ascii_uppercase()).collect();
    Vec::from_iter(names).join(",")
}

/// Whether both options are set, and differ.
fn conflict<T: PartialEq>(one: Option<T>, other: Option<T>) -> bool {
    one.zip(other).is_some_and(|(one, other)| one != other)
}

impl Settings {
    fn listener_name(&self) -> Option<String> {
        Some(items(self.get("controller.listener.names")?).next()?.to_ascii_uppercase())
    }

    /// The start of the settings that hold only for the controller's listener.
    fn prefix(&self) -> String {
        format!("listener.name.{}.", self.listener_name().unwrap_or_default().to_ascii_lowercase())
    }

    fn protocol(&self) -> String {
        // Without a map, a listener that is named after a protocol has that protocol.
        let map = self
            .get("listener.security.protocol.map")
            .unwrap_or("SSL:SSL,SASL_SSL:SASL_SSL,SASL_PLAINTEXT:SASL_PLAINTEXT");
        let name = self.listener_name().unwrap_or_default();
        let pair = items(map)
            .filter_map(|it| it.rsplit_once(':'))
            .find(|it| it.0.trim().eq_ignore_ascii_case(&name));
        pair.map_or("PLAINTEXT", |it| it.1.trim()).to_ascii_uppercase()
    }

    /// The settings of a controller that no option of a node can match.
    pub(super) fn obstacles(&self) -> Vec<String> {
        let prefix = self.prefix();
        let plug_ins = self.names().filter(|name| {
            let class = self
                .get(name)
                .and_then(|it| it.strip_prefix("org.apache.kafka.")?.rsplit('.').next());
            PLUG_INS.iter().any(|(setting, known)| {
                (name == setting || (name.starts_with(&prefix) && name.ends_with(setting)))
                    && class.is_none_or(|it| !known.contains(&it))
            })
        });
        let plug_ins = plug_ins.map(|name| {
            format!(
                "{} names a plug-in, and YAKt runs no Java; restart without that setting if the \
             cluster can do without it{}",
                name.escape_debug(),
                GuardRails::hint_for(name)
            )
        });
        let refused = Fallbacks::choose(&self.own)
            .1
            .into_iter()
            .map(|why| format!("{why}; restart with such a value"));
        let mut all: Vec<_> = plug_ins.chain(refused).collect();
        for name in ["max.connections.per.ip", "max.connections.per.ip.overrides"] {
            let limits =
                items(self.get(name).unwrap_or_default()).filter_map(|it| it.rsplit(':').next());
            if limits.map(str::trim).any(|it| it.parse() == Ok(0)) {
                all.push(format!(
                    "{name} bars addresses, and YAKt does not; use a firewall, and remove the limit of 0"
                ));
            }
        }
        if self.is_on("controller.quorum.auto.join.enable") {
            all.push("controller.quorum.auto.join.enable is true; restart with false".to_owned());
        }
        if self.get("controller.listener.names").is_some_and(|it| items(it).count() > 1) {
            let text = "controller.listener.names has several listeners, and a node has one; restart \
                        with only the one that the brokers use";
            all.push(text.to_owned());
        }
        all
    }
}

impl Profile {
    /// The faults of this node's own options, and their differences from those of the `leader`.
    pub(super) fn faults(&self, leader: &Self) -> Vec<String> {
        let ignored =
            self.unhonoured.iter().map(|(name, why)| format!("{}: {why}", name.escape_debug()));
        let mut rest = self.file.clone();
        rest.retain(|name, _| !self.unhonoured.contains_key(name));
        let ignored = ignored.chain(Fallbacks::choose(&rest).1);
        let mut all: Vec<_> = ignored.map(|it| format!("--kafka-properties has {it}")).collect();
        if self.authorizer.is_some() || self.protocols != "PLAINTEXT" {
            all.extend(
                self.exposures
                    .iter()
                    .map(|it| format!("the Kafka port is secured, but other machines reach {it}")),
            );
        }
        for (subject, differs) in [
            (
                "the users of PLAIN differ",
                conflict(self.plain_users.as_ref(), leader.plain_users.as_ref()),
            ),
            (
                "the authorizer's settings differ",
                conflict(self.authorizer.as_ref(), leader.authorizer.as_ref()),
            ),
            (
                "the secret of delegation tokens differs",
                conflict(self.token_digest, leader.token_digest),
            ),
        ] {
            all.extend(differs.then(|| {
                format!(
                    "{subject} from node {}; restart all nodes with the same options",
                    leader.node
                )
            }));
        }
        all
    }

    /// The differences from the settings that a controller has shown.
    pub(super) fn differences(&self, old: &Settings) -> Vec<String> {
        let repair = match (
            old.has(TOKEN_SECRET) || old.has("delegation.token.master.key"),
            self.token_digest,
        ) {
            (true, None) => {
                Some("is missing; restart with --kafka-token-secret-file or --kafka-properties")
            }
            (false, Some(_)) => Some("is set, but not at Kafka's controllers; restart without it"),
            _ => None,
        };
        let mut all = self.of_listener(old);
        all.extend(self.of_authorizer(old));
        all.extend(repair.map(|it| format!("{TOKEN_SECRET} {it}")));
        all
    }

    /// The differences from a controller that has refused to show its settings. Only an authorizer
    /// refuses, so a file without one is not that of a controller.
    pub(super) fn differences_by_file(&self) -> Vec<String> {
        let file = Settings::of_file(&self.file);
        if !file.has(AUTHORIZER) {
            return vec![format!(
                "Kafka's controllers have an authorizer, which denies DescribeConfigs; {WITH_FILE}"
            )];
        }
        [self.of_listener(&file), self.of_authorizer(&file), file.obstacles()].concat()
    }

    fn of_listener(&self, old: &Settings) -> Vec<String> {
        let mut all = Vec::new();
        let mut compare = |subject: &str, own: &str, old: &str, repair: &str| {
            all.extend((own != old).then(|| {
                format!(
                    "the listener's {subject} is {}, but {} at Kafka's controllers; {repair}",
                    quoted(own),
                    quoted(old)
                )
            }));
        };
        if let Some(name) = old.listener_name() {
            compare(
                "name",
                &self.listener_name,
                &name,
                "restart with that as --kafka-listener-name",
            );
        }
        let protocol = old.protocol();
        compare(
            "protocol",
            &self.protocols,
            &protocol,
            "restart with that as --kafka-security-protocol",
        );
        let prefixed = |name: &str| old.get(&(old.prefix() + name));
        let in_force = |name: &str| prefixed(name).or_else(|| old.get(name));
        if protocol.ends_with("SSL") {
            // With SASL, Kafka ignores this setting without a prefix.
            let name = "ssl.client.auth";
            let value = if protocol == "SSL" { in_force(name) } else { prefixed(name) };
            compare(
                name,
                &self.client_auth,
                &value.unwrap_or("none").to_ascii_lowercase(),
                WITH_FILE,
            );
        }
        if protocol.ends_with("SSL")
            && let Some(versions) = in_force("ssl.enabled.protocols")
        {
            let oldest = |allows_1_2| if allows_1_2 { "1.2" } else { "1.3" };
            compare(
                "oldest version of TLS",
                oldest(self.allows_tls_1_2),
                oldest(versions.contains("TLSv1.2")),
                WITH_FILE,
            );
        }
        if protocol == "SSL" {
            let name = "ssl.principal.mapping.rules";
            compare(
                name,
                self.principal_rules.trim(),
                in_force(name).unwrap_or("DEFAULT"),
                WITH_FILE,
            );
        }
        if protocol.starts_with("SASL") {
            let name = "sasl.enabled.mechanisms";
            compare(
                name,
                &self.mechanisms,
                &sorted(items(in_force(name).unwrap_or("GSSAPI"))),
                WITH_FILE,
            );
        }
        if self.protocols == protocol {
            all.extend(self.strangers());
        }
        all
    }

    /// The callers that the listener admits without any source in Kafka's settings.
    fn strangers(&self) -> impl Iterator<Item = String> {
        let by_password = self.mechanisms.contains("PLAIN") && self.plain_users.is_none();
        let by_certificate = self.client_auth != "none" && !self.has_own_trust;
        [
        by_password.then(|| format!("Kafka hides the users of PLAIN; {WITH_FILE}")),
        by_certificate.then(|| format!("the listener trusts the node's own authorities; {WITH_FILE}, or with --kafka-tls-ca")),
    ].into_iter().flatten()
    }

    fn of_authorizer(&self, old: &Settings) -> Vec<String> {
        let (users, is_open) = match (old.has(AUTHORIZER), &self.authorizer) {
            (false, None) => return Vec::new(),
            (true, None) => {
                return vec![format!(
                    "no authorizer enforces the ACLs, as Kafka's controllers do; {WITH_FILE}"
                )];
            }
            (false, Some(_)) => {
                return vec![
                    "an authorizer is on, but not at Kafka's controllers; restart without it"
                        .to_owned(),
                ];
            }
            (true, Some(own)) => own,
        };
        let file = Settings::of_file(&self.file);
        let listed = file.get(SUPER_USERS).unwrap_or_default().split(';').map(str::trim);
        let listed: BTreeSet<_> = listed.filter(|it| !it.is_empty()).map(str::to_owned).collect();
        let settings = [
            (SUPER_USERS, !users.is_empty(), listed == *users),
            (EVERYONE, *is_open, file.is_on(EVERYONE) == *is_open),
        ];
        let differences = settings.into_iter().filter_map(|(name, is_set, fits_file)| {
            if !old.has(name) {
                is_set.then(|| {
                    format!("{name} is set, but not at Kafka's controllers; restart without it")
                })
            } else if self.file.contains_key(name) {
                (!fits_file).then(|| {
                    format!("an option overrides {name} of the file; restart without that option")
                })
            } else {
                Some(format!("Kafka's controllers set {name}, and hide its value; {WITH_FILE}"))
            }
        });
        differences.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_port_is_an_obstacle_only_beside_a_secured_listener() {
        for (protocol, has_authorizer, count) in
            [("PLAINTEXT", false, 0), ("PLAINTEXT", true, 1), ("SSL", false, 1)]
        {
            let node = Profile {
                protocols: protocol.to_owned(),
                authorizer: has_authorizer.then(Default::default),
                exposures: vec!["the HTTP port".to_owned()],
                ..Profile::default()
            };
            let fault = "the Kafka port is secured, but other machines reach the HTTP port";
            assert_eq!(node.faults(&node), vec![fault; count], "{protocol}");
        }
    }

    #[test]
    fn a_node_must_admit_the_same_callers_as_the_leader() {
        let node = |user: &str, secret| Profile {
            plain_users: Some([user.to_owned()].into()),
            authorizer: Some(([user.to_owned()].into(), false)),
            token_digest: Some([secret; 32]),
            ..Profile::default()
        };
        assert_eq!(node("a", 1).faults(&node("a", 1)), [""; 0]);
        let faults = node("b", 2).faults(&node("a", 1)).concat();
        for subject in ["users of PLAIN", "authorizer's settings", "delegation tokens"] {
            assert!(faults.contains(subject), "{faults}");
        }
    }
}
