//! Envelopes and their users, and the requests about ACLs, quotas, SCRAM users and tokens.

use std::net::IpAddr;

use bytes::Bytes;
use yakt_controller::kafka::protocol::quorum::EnvelopeRequest;
use yakt_controller::kafka::protocol::records::TokenRecord;
use yakt_controller::kafka::protocol::security::{
    AclBinding, AlterClientQuotasRequest, AlterUserScramCredentialsRequest, CreateAclsRequest,
    DeleteAclsRequest, DescribeAclsRequest, EntityPart, QuotaChange, QuotaEntry,
    SaslAuthenticateRequest, SaslHandshakeRequest, ScramDeletion, ScramUpsertion, acl,
};
use yakt_controller::kafka::protocol::tokens::{
    CreateDelegationTokenRequest, ExpireDelegationTokenRequest, RenewDelegationTokenRequest,
    Renewer,
};

use super::super::security::{PASSWORD, known_credential, principal_bytes, token_password};
use super::draw::Draw;

/// The users whose rights depend on ACLs.
pub(super) const USERS: [&str; 2] = ["alice", "guest"];

/// The addresses of clients. They lie at both sides of the borders of [`HOSTS`].
const ADDRESSES: [&str; 7] =
    ["10.0.0.9", "10.0.0.9", "10.0.0.10", "11.0.0.9", "::ffff:10.0.0.9", "fd00::9", "fe00::9"];

pub(super) const HOSTS: [&str; 9] = [
    "10.0.0.9",
    "fd00:0:0:0:0:0:0:9",
    "fd00::9",
    "10.0.0.0/8",
    "10.0.0.8/31",
    "10.0.0.9/32",
    "0.0.0.0/0",
    "fc00::/7",
    "::/0",
];

/// The periods of tokens in milliseconds. Some end during a run.
const PERIODS: [i64; 6] = [-1, 0, 1, 3_000, 100_000_000, i64::MAX];

/// A `controller_mutation_rate` that saves up less than one partition.
pub(super) const TINY_RATE: f64 = 0.0625;

impl Draw {
    pub(super) fn user(&mut self) -> &'static str {
        self.among(&USERS, &["root"])
    }

    /// `frame` as a broker forwards it.
    pub(super) fn envelope(&mut self, frame: &[u8]) -> EnvelopeRequest {
        let user = if self.one_in(3) { self.user() } else { self.mostly("root", &["ANONYMOUS"]) };
        let user = self.suited.clone().unwrap_or_else(|| user.to_owned());
        let principal = principal_bytes(&user, self.slips());
        let address = match self.pick(&ADDRESSES).parse().expect("an address") {
            IpAddr::V4(it) => it.octets().to_vec(),
            IpAddr::V6(it) => it.octets().to_vec(),
        };
        EnvelopeRequest {
            request: frame.to_vec().into(),
            principal: Some(principal.into()),
            client_address: address.into(),
        }
    }

    pub(super) fn binding(&mut self) -> AclBinding {
        let resource_type = self.pick(&[
            acl::TOPIC,
            acl::TOPIC,
            acl::TOPIC,
            acl::CLUSTER,
            acl::CLUSTER,
            acl::GROUP,
            acl::USER,
        ]);
        let (names, operations): (&[&str], &[i8]) = match resource_type {
            acl::CLUSTER => (&[acl::CLUSTER_NAME], &[2, 5, 6, 7, 8, 9, 10, 11]),
            acl::USER => (&["User:alice", "User:", "*"], &[2, 13, 14]),
            _ => (&["open", "open-1", "kafka", "kafka-1", "*"], &[2, 2, 3, 4, 5, 6, 7, 8, 10, 11]),
        };
        let mut it = AclBinding {
            resource_type,
            name: self.pick(names).to_owned(),
            pattern: self.pick(&[acl::LITERAL, acl::PREFIXED]),
            principal: format!("User:{}", self.among(&["alice", "guest", "*"], &["root", "Alice"])),
            host: if self.one_in(2) { "*" } else { self.among(&HOSTS, &["10.0.0.0/33", "host/8"]) }
                .to_owned(),
            operation: self.pick(operations),
            permission: self.pick(&[acl::ALLOW, acl::ALLOW, acl::DENY]),
        };
        match self.mostly("", &["type", "name", "pattern", "principal", "operation", "permission"])
        {
            "type" => it.resource_type = self.pick(&[acl::ANY, acl::CLUSTER, 8]),
            "name" => it.name.clear(),
            "pattern" => it.pattern = acl::MATCH,
            "principal" => it.principal = it.principal.replace(':', ""),
            "operation" => it.operation = self.pick(&[acl::ANY, 16]),
            "permission" => it.permission = acl::ANY,
            _ => {}
        }
        it
    }

    fn existing_binding(&mut self) -> AclBinding {
        let existing = self.image.acls.values().cloned().map(|it| AclBinding {
            resource_type: it.resource_type,
            name: it.name,
            pattern: it.pattern,
            principal: it.principal,
            host: it.host,
            operation: it.operation,
            permission: it.permission,
        });
        let (existing, other) = (existing.collect::<Vec<_>>(), self.binding());
        self.among(&existing, &[other])
    }

    pub(super) fn create_acls(&mut self) -> CreateAclsRequest {
        CreateAclsRequest {
            acls: self
                .items(|draw| if draw.slips() { draw.existing_binding() } else { draw.binding() }),
        }
    }

    pub(super) fn acl_filter(&mut self) -> DescribeAclsRequest {
        let it = self.existing_binding();
        DescribeAclsRequest {
            resource_type: self.among(&[it.resource_type, acl::ANY], &[0]),
            name: self.pick(&[Some(it.name.clone()), Some(it.name + "-1"), None]),
            pattern: self.pick(&[it.pattern, acl::ANY, acl::MATCH]),
            principal: self.one_in(2).then_some(it.principal),
            host: self.one_in(2).then_some(it.host),
            operation: self.pick(&[it.operation, acl::ANY]),
            permission: self.pick(&[it.permission, acl::ANY]),
        }
    }

    pub(super) fn delete_acls(&mut self) -> DeleteAclsRequest {
        DeleteAclsRequest { filters: self.items(Self::acl_filter) }
    }

    fn quota_entry(&mut self) -> QuotaEntry {
        let kinds = self.among::<&[&str]>(
            &[&["user"], &["user"], &["client-id"], &["user", "client-id"], &["ip"]],
            &[&[], &["ip", "user"], &["rack"]],
        );
        let entity = kinds.iter().map(|kind| {
            let own = if *kind == "ip" { "10.0.0.9" } else { self.pick(&["alice", "root"]) };
            let name = self.among(&[Some(own), Some(own), None], &[Some(""), Some("gone.invalid")]);
            EntityPart { kind: (*kind).to_owned(), name: name.map(str::to_owned) }
        });
        let entity: Vec<_> = entity.collect();
        let names: &[&str] = if kinds == ["ip"] {
            &["connection_creation_rate"]
        } else {
            &["controller_mutation_rate", "producer_byte_rate", "request_percentage"]
        };
        // A low rate for every user would hold up the topics with messages.
        let is_personal = entity.iter().any(|it| it.name.is_some());
        let change = |draw: &mut Self| {
            let name =
                draw.among(names, &["consumer_byte_rate", "connection_creation_rate", "speed"]);
            let low = if is_personal && name.starts_with("controller") { TINY_RATE } else { 2.0 };
            let value: f64 = draw.among(&[low, 1_000.0], &[0.0, -1.0, 1.5, 3e9]);
            QuotaChange {
                name: name.to_owned(),
                value_bits: value.to_bits().cast_signed(),
                removes: draw.one_in(3),
            }
        };
        QuotaEntry { entity, changes: self.items(change) }
    }

    pub(super) fn alter_quotas(&mut self) -> AlterClientQuotasRequest {
        AlterClientQuotasRequest {
            entries: self.items(Self::quota_entry),
            validate_only: self.one_in(6),
        }
    }

    pub(super) fn alter_users(&mut self) -> AlterUserScramCredentialsRequest {
        let mut request = AlterUserScramCredentialsRequest::default();
        for name in self.items(|draw| draw.among(&USERS, &["", "root"]).to_owned()) {
            let (mechanism, salt) =
                (self.among(&[1, 2], &[0, 3]), Bytes::from(self.uuid().to_string()));
            let (iterations, salted_password) = (
                self.among(&[4_096, 4_097], &[4_095, 16_384, 16_385]),
                self.mostly(salt.slice(4..), &[Bytes::new()]),
            );
            match self.pick(&["delete", "known", "other"]) {
                "delete" => request.deletions.push(ScramDeletion { name, mechanism }),
                "known" => request.upsertions.push(known_credential(&name)),
                _ => request.upsertions.push(ScramUpsertion {
                    name,
                    mechanism,
                    iterations,
                    salt,
                    salted_password,
                }),
            }
        }
        request
    }

    pub(super) fn handshake(&mut self) -> SaslHandshakeRequest {
        SaslHandshakeRequest { mechanism: self.mostly("PLAIN", &["GSSAPI"]).to_owned() }
    }

    pub(super) fn authenticate(&mut self) -> SaslAuthenticateRequest {
        let known: Vec<_> = USERS
            .into_iter()
            .filter(|it| self.image.users.contains_key(&((*it).to_owned(), 1)))
            .collect();
        let (user, password) =
            (self.among(&known, &["root"]), self.mostly(PASSWORD, &["guessed", ""]));
        SaslAuthenticateRequest {
            bytes: format!("{}\0{user}\0{password}", self.among(&["", user], &["root", "\0"]))
                .into(),
        }
    }

    pub(super) fn create_token(&mut self) -> CreateDelegationTokenRequest {
        let renewers = self.some(&USERS, 0..=1).into_iter();
        let renewers = renewers
            .map(|name| Renewer {
                kind: self.mostly("User", &["Group"]).to_owned(),
                name: name.to_owned(),
            })
            .collect();
        let owner_name =
            self.pick(&[None, Some(""), Some("alice"), Some("guest")]).map(str::to_owned);
        CreateDelegationTokenRequest {
            owner_kind: Some("User".to_owned()),
            owner_name,
            renewers,
            lifetime_ms: self.pick(&PERIODS),
        }
    }

    /// The password of a token that mostly exists.
    fn token(&mut self) -> Bytes {
        let it = self.among(
            &self.image.tokens.values().cloned().collect::<Vec<_>>(),
            &[TokenRecord::default()],
        );
        let users = [vec![it.owner, it.requester, "User:guest".to_owned()], it.renewers].concat();
        self.suited = self.pick(&users).strip_prefix("User:").map(str::to_owned);
        token_password(&it.id).into()
    }

    pub(super) fn renew_token(&mut self) -> RenewDelegationTokenRequest {
        RenewDelegationTokenRequest { hmac: self.token(), period_ms: self.pick(&PERIODS) }
    }

    pub(super) fn expire_token(&mut self) -> ExpireDelegationTokenRequest {
        ExpireDelegationTokenRequest { hmac: self.token(), period_ms: self.pick(&PERIODS) }
    }
}
