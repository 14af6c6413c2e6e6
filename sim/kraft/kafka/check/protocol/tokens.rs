//! The requests about delegation tokens, after Kafka's `DelegationTokenControlManager`.
//!
//! A client cannot know the leader's time. So a wish counts from the time 0, and takes the real time
//! from the log. `site::tokens` judges that time.

use serde_json::json;
use yakt_controller::kafka::inspect::Proposed;
use yakt_controller::kafka::protocol::records::LogRecord;
use yakt_controller::kafka::protocol::security::acl;
use yakt_controller::kafka::protocol::tokens::{
    CreateDelegationTokenRequest, ExpireDelegationTokenRequest, RenewDelegationTokenRequest,
};
use yakt_metadata::{Command, TokenPeriod};
use yakt_sim_model::Model;

use super::case::{Case, Checked, Scene, Step, ensure};
use super::points::error;
use super::writes::{Items, Wish, Write, legal, require, whole};
use crate::kafka::security::{ANONYMOUS, token_password};

const RENEWAL: &str = "delegation.token.expiry.time.ms";

fn limited(at: &Scene<'_>, setting: &str, wish_ms: i64) -> i64 {
    at.model.setting(setting).min(if wish_ms > 0 { wish_ms } else { i64::MAX })
}

fn admit(at: &Scene<'_>) -> Result<(), i16> {
    let is_known = at.caller.is_forwarded || at.caller.principal != ANONYMOUS;
    require(is_known && !at.caller.has_token, error::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED)
}

fn creation(it: &CreateDelegationTokenRequest, at: &Scene<'_>) -> Wish {
    admit(at)?;
    let requester = &at.caller.principal;
    let other = it.owner_kind.as_ref().zip(it.owner_name.as_ref().filter(|it| !it.is_empty()));
    let owner = other.map_or_else(|| requester.clone(), |(kind, name)| format!("{kind}:{name}"));
    if owner != *requester {
        at.authorize(acl::CREATE_TOKENS, acl::USER, &owner)?;
    }
    require(at.setup.has_tokens, error::DELEGATION_TOKEN_AUTH_DISABLED)?;
    require(it.renewers.iter().all(|it| it.kind == "User"), error::INVALID_PRINCIPAL_TYPE)?;
    let renewers: Vec<_> = it.renewers.iter().map(|it| format!("User:{}", it.name)).collect();
    let life_ms = limited(at, "delegation.token.max.lifetime.ms", it.lifetime_ms);
    let fields = json!({
        "id": "", "owner": owner, "requester": requester, "renewers": renewers,
        "issuedMs": 0, "expiresMs": limited(at, RENEWAL, life_ms), "expiresMaxMs": life_ms,
    });
    Ok(Proposed::Plain(Command::CreateToken(legal(fields, error::INVALID_REQUEST)?)))
}

impl Write for CreateDelegationTokenRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        whole(creation(self, at))
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        whole(answer.error)
    }

    fn choices(wish: &Proposed, _: &Model, next: Option<&Step>, _: &Case<'_>) -> Vec<Proposed> {
        let mut wish = wish.clone();
        if let Proposed::Plain(Command::CreateToken(it)) = &mut wish
            && let Some([LogRecord::Token(logged)]) = next.map(|it| &it.records[..])
        {
            it.id.clone_from(&logged.id);
            for time in [&mut it.issued_ms, &mut it.expires_ms, &mut it.expires_max_ms] {
                *time += logged.issued_ms;
            }
        }
        vec![wish]
    }

    fn shows(&self, told: &Self::Response, _: usize, after: &Model, case: &Case<'_>) -> Checked {
        let is_right = matches!(&after.fetched[..], [LogRecord::Token(it)]
            if (&it.id, it.issued_ms, it.expires_ms) == (&told.id, told.issued_ms, told.expires_ms)
                && it.expires_max_ms == told.expires_max_ms
                && it.owner == format!("{}:{}", told.owner_kind, told.owner_name)
                && (case.version < 3 || it.requester == format!("{}:{}", told.requester_kind, told.requester_name)));
        ensure(is_right && told.hmac == token_password(&told.id), "the token is different")
    }
}

fn alteration(password: &[u8], change: TokenPeriod, at: &Scene<'_>) -> Wish {
    admit(at).and(require(at.setup.has_tokens, error::DELEGATION_TOKEN_AUTH_DISABLED))?;
    let id = at.image.tokens.keys().find(|id| token_password(id) == password);
    let (id, caller) =
        (id.ok_or(error::DELEGATION_TOKEN_NOT_FOUND)?.clone(), at.caller.principal.clone());
    Ok(Proposed::Plain(Command::AlterToken { id, caller, now_ms: 0, change }))
}

/// The leader's time is before or after the token's expiry, or it is in the log.
fn at_any_time(wish: &Proposed, next: Option<&Step>) -> Vec<Proposed> {
    let mut times = vec![0, i64::MAX];
    if let Some(Proposed::Plain(Command::AlterToken { now_ms, .. })) = next.map(|it| &it.content) {
        times.push(*now_ms);
    }
    let at_time = |time| {
        let mut wish = wish.clone();
        if let Proposed::Plain(Command::AlterToken { now_ms, .. }) = &mut wish {
            *now_ms = time;
        }
        wish
    };
    times.into_iter().map(at_time).collect()
}

macro_rules! alterations {
    ($($request:ty => $period:expr;)*) => {$(
        impl Write for $request {
            fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
                whole(alteration(&self.hmac, $period(at, self.period_ms), at))
            }

            fn errors(answer: &Self::Response) -> Items<i16> {
                whole(answer.error)
            }

            fn choices(wish: &Proposed, _: &Model, next: Option<&Step>, _: &Case<'_>) -> Vec<Proposed> {
                at_any_time(wish, next)
            }

            fn shows(&self, told: &Self::Response, _: usize, after: &Model, _: &Case<'_>) -> Checked {
                let [LogRecord::Token(it)] = &after.fetched[..] else { return Ok(()) };
                ensure(it.expires_ms == told.expires_ms, "the token has another expiry")
            }
        }
    )*};
}

alterations! {
    RenewDelegationTokenRequest => |at, wish_ms| TokenPeriod::Renew(limited(at, RENEWAL, wish_ms));
    ExpireDelegationTokenRequest => |_, wish_ms| TokenPeriod::Expire(wish_ms);
}
