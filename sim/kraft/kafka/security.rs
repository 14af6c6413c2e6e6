//! The security settings of the nodes in one run, and the credentials of their callers.

use std::time::Duration;

use hmac::{Hmac, Mac};
use sha2::Sha512;
use yakt_base::access::Secret;
use yakt_cluster::transport::authority::{Authority, Key, Validity};
use yakt_cluster::transport::{NODE_UNIT, Pem, TlsMode, TlsOptions};
use yakt_controller::kafka::KafkaOptions;
use yakt_controller::kafka::protocol::security::ScramUpsertion;

use crate::participants::Participants;

/// The user of connections without TLS, such as those of the brokers.
pub(super) const ANONYMOUS: &str = "User:ANONYMOUS";

pub(super) const SUPER_USERS: [&str; 2] = [ANONYMOUS, "User:root"];

/// The only password that a tool knows.
pub(super) const PASSWORD: &str = "sesame";

const TOKEN_SECRET: &str = "the key of the delegation tokens";

#[derive(Clone, Copy, Debug)]
pub(super) struct Setup {
    /// The authorizer's decision about a resource without ACLs. `None` if there is no authorizer.
    pub(super) allows_without_acl: Option<bool>,
    pub(super) has_tokens: bool,
    /// Whether the nodes also accept TLS.
    pub(super) has_tls: bool,
    pub(super) session_millis: u32,
}

/// The session timeout of brokers. Without Kafka's controllers it is short, so that most faults
/// outlast it.
pub(super) fn session_millis(participants: Participants) -> u32 {
    if participants.has_controllers { 9_000 } else { 3_000 }
}

impl Setup {
    /// A schedule contains the seed, so it keeps its settings when it shrinks.
    pub(super) fn of_run(participants: Participants) -> Self {
        let has_controllers = participants.has_controllers;
        let seed = madsim::runtime::Handle::try_current().map_or(0, |it| it.seed());
        Self {
            allows_without_acl: (seed % 8 != 5).then_some(seed % 4 == 2),
            has_tokens: seed % 11 != 3,
            has_tls: seed % 5 < 3 && !has_controllers,
            session_millis: session_millis(participants),
        }
    }

    /// The file of Kafka's controllers. It also has one default of topics.
    pub(super) fn file(self) -> impl Iterator<Item = (String, String)> {
        let mut all = vec![("num.partitions", "2".to_owned())];
        all.extend(
            self.has_tokens.then(|| ("delegation.token.secret.key", TOKEN_SECRET.to_owned())),
        );
        if let Some(allows) = self.allows_without_acl {
            let class = "org.apache.kafka.metadata.authorizer.StandardAuthorizer".to_owned();
            all.extend([("authorizer.class.name", class), ("super.users", SUPER_USERS.join(";"))]);
            all.push(("allow.everyone.if.no.acl.found", allows.to_string()));
        }
        all.into_iter().map(|(name, value)| (name.to_owned(), value))
    }

    pub(super) fn configure(self, options: &mut KafkaOptions) {
        options.session_timeout = self.session_millis.try_into().expect("a legal timeout");
        options.token_secret = self.has_tokens.then(|| Secret::new(TOKEN_SECRET.to_owned()));
        options.principal_rules =
            "RULE:^CN=(?<name>[^,]+),.*$/${name}/L".parse().expect("a legal rule");
        options.authorizes = Some(self.allows_without_acl.is_some());
        options.authorizer.super_users = SUPER_USERS.map(str::to_owned).into();
        options.authorizer.allows_without_acl = self.allows_without_acl.unwrap_or(false);
    }
}

/// The files of a node with these `hosts`, or of a client without any. The certificate is for `name`.
pub(super) fn tls(name: Option<&str>, hosts: &[String]) -> TlsOptions {
    let always = || Validity::new(Duration::ZERO, Duration::MAX);
    let authority =
        Authority::create("kafka", always(), Key::Seeded([1; 32])).expect("an authority");
    let unit = if hosts.is_empty() { "tools" } else { NODE_UNIT };
    let issue = |name: &str| {
        authority.issue(&name.to_uppercase(), unit, hosts, always(), Key::Seeded([2; 32]))
    };
    let identity = name.map(|name| issue(name).expect("a certificate")).unwrap_or_default();
    let pem = Pem::new(authority.pem(), identity.expose());
    let mut options = TlsOptions::new(move || Ok(pem.clone()));
    options.mode = if hosts.is_empty() { TlsMode::Require } else { TlsMode::Allow };
    options
}

/// The principal of `user`, as a broker writes it into an envelope.
pub(super) fn principal_bytes(user: &str, has_token: bool) -> Vec<u8> {
    let length = u8::try_from(user.len() + 1).expect("a short name");
    [b"\0\0\x05User", &[length][..], user.as_bytes(), &[has_token.into(), 0]].concat()
}

/// The credential with [`PASSWORD`]. Its salted form is a constant, because PBKDF2 is slow.
pub(super) fn known_credential(name: &str) -> ScramUpsertion {
    let salted = b"\xe6\x50\x91\x09\xc5\xc9\x24\x08\x31\x29\xc4\xc1\xc8\x83\x62\x15\
                   \xaf\x08\x53\x0c\xc3\xbc\x42\xf2\xae\x9c\x84\xfd\xa5\x1c\x66\x20";
    ScramUpsertion {
        name: name.to_owned(),
        mechanism: 1,
        iterations: 4_096,
        salt: "salt".into(),
        salted_password: salted[..].into(),
    }
}

/// The password of the delegation token `id`.
pub(super) fn token_password(id: &str) -> Vec<u8> {
    sign::<Hmac<Sha512>>(TOKEN_SECRET.as_bytes(), id)
}

pub(super) fn sign<M: Mac + hmac::digest::KeyInit>(key: &[u8], text: &str) -> Vec<u8> {
    let mac = <M as Mac>::new_from_slice(key).expect("HMAC takes a key of any length");
    mac.chain_update(text).finalize().into_bytes().to_vec()
}
