//! The requests that create, renew and expire delegation tokens (KIP-48). Brokers show the tokens,
//! and check their passwords.

use hmac::{Hmac, Mac};
use sha2::Sha512;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::Consistency;
use yakt_metadata::{Command, DelegationToken, KafkaClusterId, KafkaMode, State, TokenPeriod};

use super::AdminRequests;
use crate::kafka::fault::Fault;
use crate::kafka::number::{long, millis};
use crate::kafka::protocol::code;
use crate::kafka::protocol::security::acl;
use crate::kafka::protocol::tokens::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest, TokenExpiryResponse,
};
use crate::kafka::readers::observers::wall_clock_ms;
use crate::kafka::session::{ANONYMOUS, Call};

/// The setting for the whole life of a token.
const LIFETIME: &str = "delegation.token.max.lifetime.ms";

/// The setting for the time from a creation or renewal to the expiry.
const RENEWAL: &str = "delegation.token.expiry.time.ms";

/// Largest size of a principal. Kafka's records have no room for a longer one.
const PRINCIPAL_BYTES_MAX: usize = i16::MAX as usize;

/// Largest age of the cluster time that a read returns, in milliseconds.
const STAMP_AGE_MAX_MS: i64 = 1_000;

/// The value of `setting`, or the positive `wish_ms` if that is less.
fn limited(state: &State, setting: &str, wish_ms: i64) -> i64 {
    let max = state.configs_in_force().controller_number(setting).map_or(0, long);
    if wish_ms > 0 { wish_ms.min(max) } else { max }
}

/// A token must not prolong itself, and must not stand for everybody. A broker checks the latter
/// before it forwards a request.
fn check_caller(call: &Call<'_>) -> Result<(), Fault> {
    if call.has_token || (!call.is_forwarded && call.principal == ANONYMOUS) {
        return Err(Fault::new(
            code::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
            "sign in without a token",
        ));
    }
    Ok(())
}

fn kind_and_name(principal: &str) -> (String, String) {
    let (kind, name) = principal.split_once(':').unwrap_or_default();
    (kind.to_owned(), name.to_owned())
}

impl<E: Env> AdminRequests<E> {
    /// The function from the id of a token to its password.
    fn signer(&self) -> Result<Hmac<Sha512>, Fault> {
        let key = self.local.options().token_secret.as_ref();
        let off =
            || Fault::new(code::DELEGATION_TOKEN_AUTH_DISABLED, "this node has no key for tokens");
        key.and_then(|key| Hmac::new_from_slice(key.expose().as_bytes()).ok()).ok_or_else(off)
    }

    /// The present time in milliseconds. This node's clock only refines cluster time. Otherwise one
    /// wrong clock would issue tokens that live for years, or end valid ones.
    async fn token_time(&self) -> Result<i64, Fault> {
        let view = self.local.service().read_with_time(Consistency::Linearizable).await?;
        let stamp = millis(view.state.last_stamp());
        Ok(wall_clock_ms(self.local.node().env()).clamp(stamp, stamp + STAMP_AGE_MAX_MS))
    }

    pub(in crate::kafka) async fn create_token(
        &self,
        request: CreateDelegationTokenRequest,
        call: &Call<'_>,
    ) -> CreateDelegationTokenResponse {
        let owner = match request.owner_name.as_deref() {
            None | Some("") => call.principal.to_owned(),
            Some(name) => format!("{}:{name}", request.owner_kind.as_deref().unwrap_or_default()),
        };
        let (owner_kind, owner_name) = kind_and_name(&owner);
        let (requester_kind, requester_name) = kind_and_name(call.principal);
        let created = self.created_token(&request, owner, call).await.unwrap_or_else(|fault| {
            CreateDelegationTokenResponse { error: fault.code, ..Default::default() }
        });
        CreateDelegationTokenResponse {
            owner_kind,
            owner_name,
            requester_kind,
            requester_name,
            ..created
        }
    }

    async fn created_token(
        &self,
        request: &CreateDelegationTokenRequest,
        owner: String,
        call: &Call<'_>,
    ) -> Result<CreateDelegationTokenResponse, Fault> {
        check_caller(call)?;
        let view = self.local.lead()?;
        if owner != call.principal {
            self.access.authorize(&view.state, call, acl::CREATE_TOKENS, (acl::USER, &owner))?;
        }
        let signer = self.signer()?;
        if request.renewers.iter().any(|renewer| renewer.kind != "User") {
            return Err(Fault::new(code::INVALID_PRINCIPAL_TYPE, "a renewer must be a User"));
        }
        let renewers: Vec<_> =
            request.renewers.iter().map(|it| format!("User:{}", it.name)).collect();
        let requester = call.principal.to_owned();
        if renewers.iter().chain([&owner, &requester]).any(|it| it.len() > PRINCIPAL_BYTES_MAX) {
            return Err(Fault::new(code::INVALID_REQUEST, "a principal is too long"));
        }
        let life_ms = limited(&view.state, LIFETIME, request.lifetime_ms);
        let period_ms = limited(&view.state, RENEWAL, life_ms);
        drop(view);
        let issued_ms = self.token_time().await?;
        let expires_max_ms = issued_ms.saturating_add(life_ms);
        let expires_ms = issued_ms.saturating_add(period_ms);
        // Kafka writes both kinds of ids in the same form.
        let id = KafkaClusterId::of(rt::random_uuid::<E>()).to_string();
        let token = DelegationToken {
            id: id.clone(),
            owner,
            requester,
            renewers,
            issued_ms,
            expires_ms,
            expires_max_ms,
        };
        self.local.write(Command::CreateToken(token), false).await?;
        let hmac = signer.chain_update(&id).finalize().into_bytes().to_vec().into();
        Ok(CreateDelegationTokenResponse {
            issued_ms,
            expires_ms,
            expires_max_ms,
            id,
            hmac,
            ..Default::default()
        })
    }

    pub(in crate::kafka) async fn renew_token(
        &self,
        request: RenewDelegationTokenRequest,
        call: &Call<'_>,
    ) -> TokenExpiryResponse {
        self.alter_token(&request.hmac, TokenPeriod::Renew(request.period_ms), call).await
    }

    pub(in crate::kafka) async fn expire_token(
        &self,
        request: ExpireDelegationTokenRequest,
        call: &Call<'_>,
    ) -> TokenExpiryResponse {
        self.alter_token(&request.hmac, TokenPeriod::Expire(request.period_ms), call).await
    }

    async fn alter_token(
        &self,
        hmac: &[u8],
        mut change: TokenPeriod,
        call: &Call<'_>,
    ) -> TokenExpiryResponse {
        let altered = async {
            check_caller(call)?;
            let (view, signer) = (self.local.read().await?, self.signer()?);
            let is_named = |it: &&DelegationToken| {
                signer.clone().chain_update(&it.id).verify_slice(hmac).is_ok()
            };
            let token = view
                .state
                .kafka()
                .into_iter()
                .flat_map(KafkaMode::delegation_tokens)
                .find(is_named)
                .cloned();
            let token = token.ok_or_else(|| {
                Fault::new(code::DELEGATION_TOKEN_NOT_FOUND, "there is no such token")
            })?;
            if let TokenPeriod::Renew(period_ms) = &mut change {
                *period_ms = limited(&view.state, RENEWAL, *period_ms);
            }
            drop(view);
            let now_ms = self.token_time().await?;
            let (id, caller) = (token.id.clone(), call.principal.to_owned());
            self.local.write(Command::AlterToken { id, caller, now_ms, change }, false).await?;
            let (TokenPeriod::Renew(period_ms) | TokenPeriod::Expire(period_ms)) = change;
            Ok::<_, Fault>(if period_ms < 0 {
                now_ms
            } else {
                token.expiry_after(now_ms, period_ms)
            })
        };
        let (error, expires_ms) =
            altered.await.map_or_else(|it| (it.code, 0), |at| (code::NONE, at));
        TokenExpiryResponse { error, expires_ms, throttle_ms: 0 }
    }
}
