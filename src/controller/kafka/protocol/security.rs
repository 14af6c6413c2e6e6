//! The messages about signing in, ACLs, SCRAM credentials and client quotas. A field whose name ends
//! with `bits` has those of an `f64`.

use bytes::Bytes;

use super::admin::NamedResult;
use super::wire::{Field, Malformed, Reader, Writer, messages};

messages! {
    SaslHandshakeRequest { mechanism: String }
    SaslHandshakeResponse { error: i16, mechanisms: Vec<String> }
    SaslAuthenticateRequest { bytes: Bytes }
    SaslAuthenticateResponse { error: i16, message: Option<String>, bytes: Bytes, lifetime_ms: i64 [1..] }
    Principal { kind: String, name: String, has_token: bool }

    AclBinding {
        resource_type: i8,
        name: String,
        pattern: i8,
        principal: String,
        host: String,
        operation: i8,
        permission: i8,
    }
    DescribeAclsRequest {
        resource_type: i8,
        name: Option<String>,
        pattern: i8,
        principal: Option<String>,
        host: Option<String>,
        operation: i8,
        permission: i8,
    }
    DescribeAclsResponse { throttle_ms: i32, error: i16, message: Option<String>, resources: Vec<AclResource> }
    AclResource { resource_type: i8, name: String, pattern: i8, acls: Vec<AclEntry> }
    AclEntry { principal: String, host: String, operation: i8, permission: i8 }
    CreateAclsRequest { acls: Vec<AclBinding> }
    CreateAclsResponse { throttle_ms: i32, results: Vec<AclResult> }
    AclResult { error: i16, message: Option<String> }
    DeleteAclsRequest { filters: Vec<DescribeAclsRequest> }
    DeleteAclsResponse { throttle_ms: i32, results: Vec<FilterResult> }
    FilterResult { error: i16, message: Option<String>, acls: Vec<DeletedAcl> }
    DeletedAcl {
        error: i16,
        message: Option<String>,
        resource_type: i8,
        name: String,
        pattern: i8,
        principal: String,
        host: String,
        operation: i8,
        permission: i8,
    }

    AlterClientQuotasRequest { entries: Vec<QuotaEntry>, validate_only: bool }
    QuotaEntry { entity: Vec<EntityPart>, changes: Vec<QuotaChange> }
    EntityPart { kind: String, name: Option<String> }
    QuotaChange { name: String, value_bits: i64, removes: bool }
    AlterClientQuotasResponse { throttle_ms: i32, entries: Vec<QuotaResult> }
    QuotaResult { error: i16, message: Option<String>, entity: Vec<EntityPart> }

    AlterUserScramCredentialsRequest { deletions: Vec<ScramDeletion>, upsertions: Vec<ScramUpsertion> }
    ScramDeletion { name: String, mechanism: i8 }
    ScramUpsertion { name: String, mechanism: i8, iterations: i32, salt: Bytes, salted_password: Bytes }
    AlterUserScramCredentialsResponse { throttle_ms: i32, users: Vec<NamedResult> }
}

pub use yakt_metadata::security::acl;
