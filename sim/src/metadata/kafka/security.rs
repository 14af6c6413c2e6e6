//! The requests of operators about ACLs, quotas and SCRAM users, and the principals in envelopes.

use hyper::body::Bytes;
use yakt::kraft::kafka::protocol::security::{
    AclBinding, AlterClientQuotasRequest, AlterUserScramCredentialsRequest, CreateAclsRequest,
    DeleteAclsRequest, DescribeAclsRequest, EntityPart, QuotaChange, QuotaEntry, ScramDeletion,
    ScramUpsertion, acl,
};

/// The user of the operators, and of the brokers, whose connections have no TLS.
pub(super) const OPERATOR: &str = "ANONYMOUS";

/// A user who gets ACLs only for topics whose names begin with `open-`.
pub(super) const GUEST: &str = "guest";

/// `User:NAME`, as Kafka's default principal builder writes it.
pub(super) fn principal(name: &str) -> Bytes {
    let length = u8::try_from(name.len() + 1).expect("a short name");
    [&[0, 0, 5][..], b"User", &[length], name.as_bytes(), &[0, 0]].concat().into()
}

pub(super) fn create_acl(number: u32) -> CreateAclsRequest {
    let binding = AclBinding {
        resource_type: acl::TOPIC,
        name: format!("open-{}", number % 3),
        pattern: if number % 5 < 2 { acl::PREFIXED } else { acl::LITERAL },
        principal: format!("User:{GUEST}"),
        host: "*".to_owned(),
        operation: acl::ALL,
        permission: if number % 7 < 2 { acl::DENY } else { acl::ALLOW },
    };
    CreateAclsRequest { acls: vec![binding] }
}

pub(super) fn delete_acls(number: u32) -> DeleteAclsRequest {
    let (resource_type, pattern, operation, permission) =
        (acl::ANY, acl::MATCH, acl::ANY, acl::ANY);
    let name = Some(format!("open-{}", number % 3));
    DeleteAclsRequest {
        filters: vec![DescribeAclsRequest {
            resource_type,
            name,
            pattern,
            principal: None,
            host: None,
            operation,
            permission,
        }],
    }
}

pub(super) fn alter_quota(number: u32) -> AlterClientQuotasRequest {
    let entity = vec![EntityPart {
        kind: "user".to_owned(),
        name: (!number.is_multiple_of(3)).then(|| GUEST.to_owned()),
    }];
    let value_bits = f64::from(1_000 + number).to_bits().cast_signed();
    let changes = vec![QuotaChange {
        name: "producer_byte_rate".to_owned(),
        value_bits,
        removes: number % 7 < 2,
    }];
    AlterClientQuotasRequest { entries: vec![QuotaEntry { entity, changes }], validate_only: false }
}

pub(super) fn alter_user(number: u32) -> AlterUserScramCredentialsRequest {
    let (name, mechanism) = (GUEST.to_owned(), 1);
    if number % 7 < 2 {
        return AlterUserScramCredentialsRequest {
            deletions: vec![ScramDeletion { name, mechanism }],
            upsertions: Vec::new(),
        };
    }
    let salt = Bytes::from(number.to_be_bytes().repeat(8));
    let upsertion =
        ScramUpsertion { name, mechanism, iterations: 4_096, salted_password: salt.clone(), salt };
    AlterUserScramCredentialsRequest { deletions: Vec::new(), upsertions: vec![upsertion] }
}
