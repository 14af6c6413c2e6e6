//! Delegation tokens (KIP-48).

use serde::{Deserialize, Serialize};

/// A token with which a client signs in at brokers as its owner. Its password is derived from its
/// id and a secret key, and is not stored. Times are Unix milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[schema(examples(json!({
    "id": "q1Sh-9_ISia_zwGINzRvyQ", "owner": "User:alice", "requester": "User:alice", "renewers": [],
    "issuedMs": 1_766_016_000_000_i64, "expiresMs": 1_766_102_400_000_i64,
    "expiresMaxMs": 1_766_620_800_000_i64
})))]
#[serde(rename_all = "camelCase")]
pub struct DelegationToken {
    /// Its id.
    pub id: String,
    /// The principal for which it stands, such as `User:alice`.
    pub owner: String,
    /// The principal that created it.
    pub requester: String,
    /// The principals beside the owner that may renew and expire it.
    pub renewers: Vec<String>,
    /// The time of its creation.
    pub issued_ms: i64,
    /// The time after which it is invalid.
    pub expires_ms: i64,
    /// The latest expiry that a renewal can set.
    pub expires_max_ms: i64,
}

impl DelegationToken {
    /// The expiry if the token is to last for `period_ms` from `now_ms` on.
    #[doc(hidden)]
    pub fn expiry_after(&self, now_ms: i64, period_ms: i64) -> i64 {
        now_ms.saturating_add(period_ms).min(self.expires_max_ms)
    }

    #[doc(hidden)]
    pub const fn has_expired(&self, now_ms: i64) -> bool {
        self.expires_ms < now_ms
    }
}
