//! The messages about delegation tokens.

use bytes::Bytes;

use super::wire::{Field, Malformed, Reader, Writer, messages};

messages! {
    CreateDelegationTokenRequest {
        owner_kind: Option<String> [3..], owner_name: Option<String> [3..],
        renewers: Vec<Renewer>, lifetime_ms: i64,
    }
    Renewer { kind: String, name: String }
    CreateDelegationTokenResponse {
        error: i16, owner_kind: String, owner_name: String, requester_kind: String [3..],
        requester_name: String [3..], issued_ms: i64, expires_ms: i64, expires_max_ms: i64,
        id: String, hmac: Bytes, throttle_ms: i32,
    }

    RenewDelegationTokenRequest { hmac: Bytes, period_ms: i64 }
    ExpireDelegationTokenRequest { hmac: Bytes, period_ms: i64 }
    TokenExpiryResponse { error: i16, expires_ms: i64, throttle_ms: i32 }
}
