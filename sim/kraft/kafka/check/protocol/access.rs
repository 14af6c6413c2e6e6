//! The requests about ACLs, quotas and SCRAM users, and those of SASL.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use hmac::Hmac;
use serde_json::json;
use sha2::{Digest, Sha256, Sha512};
use yakt_controller::kafka::inspect::Proposed;
use yakt_controller::kafka::protocol::records::AclRecord;
use yakt_controller::kafka::protocol::security::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, CreateAclsRequest,
    DeleteAclsRequest, DescribeAclsRequest, EntityPart, QuotaChange, QuotaEntry,
    SaslAuthenticateRequest, SaslHandshakeRequest, ScramUpsertion, acl,
};
use yakt_metadata::{Acl, Command, QuotaEntity, ScramKeys, ScramMechanism};
use yakt_sim_model::Model;

use super::case::{Case, Checked, Read, Sasl, Scene, ensure, is_about, range};
use super::points::error::{self, INVALID_REQUEST, UNACCEPTABLE_CREDENTIAL};
use super::writes::{Items, Wish, Write, legal, merged, require};
use crate::kafka::security::{PASSWORD, known_credential, sign};

/// The resource type, pattern, operation and permission of an ACL, and its name, principal and host.
type Rule = ([i8; 4], [String; 3]);

/// The [`Rule`] in the fields of a resource and of an entry. Several messages have them.
macro_rules! rule {
    ($on:expr, $it:expr) => {
        (
            [$on.resource_type, $on.pattern, $it.operation, $it.permission],
            [&$on.name, &$it.principal, &$it.host].map(String::clone),
        )
    };
}

fn sorted(rules: impl Iterator<Item = Rule>) -> Vec<Rule> {
    let mut rules: Vec<_> = rules.collect();
    rules.sort();
    rules
}

fn may_use_acls(at: &Scene<'_>, operation: i8) -> Result<(), i16> {
    at.may(operation).and(require(at.setup.allows_without_acl.is_some(), error::SECURITY_DISABLED))
}

/// Kafka's `AclBindingFilter`.
fn matching(filter: &DescribeAclsRequest, at: &Scene<'_>) -> Result<Vec<Rule>, i16> {
    let numbers = [filter.resource_type, filter.pattern, filter.operation, filter.permission];
    require(matches!(numbers, [1..=7, 1..=4, 1..=15, 1..=3]), INVALID_REQUEST)?;
    let is_selected = |it: &&AclRecord| {
        let mut texts = [
            (&filter.name, &it.name),
            (&filter.principal, &it.principal),
            (&filter.host, &it.host),
        ];
        let mut own = [it.resource_type, it.pattern, it.operation, it.permission];
        if filter.pattern == acl::MATCH
            && filter.name.as_ref().is_none_or(|name| is_about(it, name))
        {
            (own[1], texts[0].0) = (acl::MATCH, &None);
        }
        numbers.iter().zip(own).all(|(wanted, own)| [acl::ANY, own].contains(wanted))
            && texts.iter().all(|(wanted, own)| wanted.as_ref().is_none_or(|it| it == *own))
    };
    Ok(sorted(at.image.acls.values().filter(is_selected).map(|it| rule!(it, it))))
}

fn numbered<T>(all: impl Iterator<Item = T>) -> Items<T> {
    all.enumerate().map(|(place, it)| (place.to_string(), it)).collect()
}

/// The rules of all valid `items` are one command.
fn together(items: Vec<Result<Vec<Rule>, i16>>, exist: bool) -> Items<Wish> {
    let acls = items.iter().flatten().flatten().map(|([kind, pattern, operation, permission], [name, principal, host])| {
        let fields = json!({
            "resource_type": kind, "name": name, "is_prefix": *pattern == acl::PREFIXED,
            "principal": principal, "host": host, "operation": operation, "allows": *permission == acl::ALLOW,
        });
        legal::<Acl>(fields, INVALID_REQUEST)
    });
    let wish = acls
        .collect::<Result<_, _>>()
        .map(|acls| Proposed::Plain(Command::AlterAcls { acls, exist }));
    numbered(items.into_iter().map(|it| it.and(wish.clone())))
}

impl Read for DescribeAclsRequest {
    fn judge(&self, answer: &Self::Response, case: &mut Case<'_>) -> Result<Vec<i16>, String> {
        let told =
            sorted(answer.resources.iter().flat_map(|on| on.acls.iter().map(|it| rule!(on, it))));
        ensure(answer.error == error::NONE || told.is_empty(), "a refusal shows ACLs")?;
        case.expect(answer.error, told, |at| {
            may_use_acls(at, acl::DESCRIBE).and(matching(self, at))
        })?;
        Ok(vec![answer.error])
    }
}

impl Write for CreateAclsRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        let items = self.acls.iter().map(|it| {
            may_use_acls(at, acl::ALTER)?;
            let rule = rule!(it, it);
            let has_name = if it.resource_type == acl::CLUSTER {
                it.name == "kafka-cluster"
            } else {
                !it.name.is_empty()
            };
            require(
                matches!(rule.0, [2..=7, 3..=4, 2..=15, 2..=3])
                    && has_name
                    && it.principal.contains(':'),
                INVALID_REQUEST,
            )?;
            if it.host.contains('/') {
                require(at.model.has_level(32), error::UNSUPPORTED_VERSION)?;
                range(&it.host).ok_or(INVALID_REQUEST)?;
            }
            Ok(vec![rule])
        });
        together(items.collect(), true)
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        numbered(answer.results.iter().map(|it| it.error))
    }
}

impl Write for DeleteAclsRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        together(
            self.filters
                .iter()
                .map(|it| may_use_acls(at, acl::ALTER).and(matching(it, at)))
                .collect(),
            false,
        )
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        numbered(answer.results.iter().map(|it| it.error))
    }

    fn shows(&self, answer: &Self::Response, place: usize, _: &Model, case: &Case<'_>) -> Checked {
        let told = sorted(answer.results[place].acls.iter().map(|it| rule!(it, it)));
        case.expect(error::NONE, told, |at| matching(&self.filters[place], at))
    }
}

fn entity(parts: &[EntityPart]) -> QuotaEntity {
    parts
        .iter()
        .map(|it| (it.kind.clone(), it.name.clone()))
        .collect::<BTreeMap<_, _>>()
        .into_iter()
        .collect()
}

/// Kafka's `ClientQuotaControlManager`. YAKt also refuses a host name as an `ip`.
fn quotas(entry: &QuotaEntry) -> Wish {
    let entity = entity(&entry.entity);
    let kinds: Vec<_> = entity.iter().map(|it| it.0.as_str()).collect();
    let is_ip = kinds == ["ip"];
    let is_name =
        |name: &String| if is_ip { name.parse::<IpAddr>().is_ok() } else { !name.is_empty() };
    let is_legal = |it: &QuotaChange| {
        let value = f64::from_bits(it.value_bits.cast_unsigned());
        let fits = match (it.name.as_str(), is_ip) {
            ("connection_creation_rate", true) => {
                value.fract() == 0.0 && value <= f64::from(i32::MAX)
            }
            ("producer_byte_rate" | "consumer_byte_rate", false) => value.fract() == 0.0,
            ("controller_mutation_rate" | "request_percentage", false) => true,
            _ => false,
        };
        it.removes || (fits && value > 0.0)
    };
    let is_valid = matches!(kinds[..], ["ip" | "user" | "client-id"] | ["client-id", "user"])
        && entity.iter().filter_map(|it| it.1.as_ref()).all(is_name)
        && entry.changes.iter().all(is_legal)
        && entry.changes.iter().map(|it| &it.name).collect::<BTreeSet<_>>().len()
            == entry.changes.len();
    let changes = entry
        .changes
        .iter()
        .map(|it| (it.name.clone(), (!it.removes).then_some(it.value_bits.cast_unsigned())));
    require(is_valid, INVALID_REQUEST)
        .and(Ok(Proposed::Plain(Command::AlterQuotas { entity, changes: changes.collect() })))
}

impl Write for AlterClientQuotasRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        let admitted = at.may(acl::ALTER_CONFIGS);
        let items = self
            .entries
            .iter()
            .map(|it| (format!("{:?}", entity(&it.entity)), admitted.and(quotas(it))));
        merged(items, |_| admitted.and(Err(INVALID_REQUEST)))
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        answer.entries.iter().map(|it| (format!("{:?}", entity(&it.entity)), it.error)).collect()
    }

    fn only_validates(&self) -> bool {
        self.validate_only
    }
}

/// RFC 5802 §3.
fn keys(it: &ScramUpsertion) -> Result<ScramKeys, i16> {
    require(
        (4_096..=16_384).contains(&it.iterations) && !it.salted_password.is_empty(),
        UNACCEPTABLE_CREDENTIAL,
    )?;
    let sign = if it.mechanism == 1 { sign::<Hmac<Sha256>> } else { sign::<Hmac<Sha512>> };
    let [client, server] = ["Client Key", "Server Key"].map(|text| sign(&it.salted_password, text));
    let stored = if it.mechanism == 1 {
        Sha256::digest(client).to_vec()
    } else {
        Sha512::digest(client).to_vec()
    };
    let fields = json!({ "salt": it.salt[..], "iterations": it.iterations, "stored_key": stored, "server_key": server });
    legal(fields, INVALID_REQUEST)
}

impl Write for AlterUserScramCredentialsRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        let wish = |user: &String, mechanism, keys: Result<_, i16>| {
            at.may(acl::ALTER).and(require(!user.is_empty(), UNACCEPTABLE_CREDENTIAL))?;
            let mechanism = match mechanism {
                1 => ScramMechanism::Sha256,
                2 => ScramMechanism::Sha512,
                _ => return Err(error::UNSUPPORTED_SASL_MECHANISM),
            };
            Ok(Proposed::Plain(Command::AlterScram {
                user: user.clone(),
                changes: vec![(mechanism, keys?)],
            }))
        };
        let deletions = self.deletions.iter().map(|it| (&it.name, it.mechanism, Ok(None)));
        let all = deletions
            .chain(self.upsertions.iter().map(|it| (&it.name, it.mechanism, keys(it).map(Some))));
        let items = all
            .map(|(user, mechanism, keys)| (format!("user {user}"), wish(user, mechanism, keys)));
        merged(items, |first| first.and(Err(error::DUPLICATE_RESOURCE)))
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        answer.users.iter().map(|it| (format!("user {}", it.name), it.error)).collect()
    }
}

/// Whether [`PASSWORD`] is that of `principal`. No other credential has its salt.
pub(super) fn has_password(at: &Scene<'_>, principal: &str) -> bool {
    let known = known_credential(principal.trim_start_matches("User:"));
    at.image.users.get(&(known.name, known.mechanism)).is_some_and(|it| it.salt == known.salt)
}

impl Read for SaslHandshakeRequest {
    fn judge(&self, answer: &Self::Response, case: &mut Case<'_>) -> Result<Vec<i16>, String> {
        let offered =
            Vec::from_iter((case.caller.sasl != Sasl::Impossible).then(|| "PLAIN".to_owned()));
        let code = match case.caller.sasl {
            _ if !offered.contains(&self.mechanism) => error::UNSUPPORTED_SASL_MECHANISM,
            _ if case.version == 0 => error::UNSUPPORTED_VERSION,
            Sasl::Unused => error::NONE,
            _ => error::ILLEGAL_SASL_STATE,
        };
        case.expect_local(&(answer.error, &answer.mechanisms), |_| (code, &offered))?;
        case.caller.sasl = if code == error::NONE { Sasl::Begun } else { Sasl::Failed };
        Ok(vec![code])
    }
}

impl Read for SaslAuthenticateRequest {
    fn judge(&self, answer: &Self::Response, case: &mut Case<'_>) -> Result<Vec<i16>, String> {
        let text = String::from_utf8_lossy(&self.bytes);
        let principal = match text.split('\0').collect::<Vec<_>>()[..] {
            [acting, user, PASSWORD] if ["", user].contains(&acting) => format!("User:{user}"),
            _ => String::new(),
        };
        // A node without a leader cannot know a new password, and says so.
        let is_unsure = answer.message.as_ref().is_some_and(|it| it.contains("try again"));
        let is_right = match (case.caller.sasl == Sasl::Begun, answer.error) {
            (true, error::NONE) => case.local().any(|at| has_password(&at, &principal)),
            (true, error::SASL_AUTHENTICATION_FAILED) => {
                is_unsure || case.current().any(|at| !has_password(&at, &principal))
            }
            (has_begun, code) => !has_begun && code == error::ILLEGAL_SASL_STATE,
        };
        ensure(is_right, "it does not fit the password, or the state of the connection")?;
        case.caller.sasl = if answer.error == error::NONE { Sasl::Done } else { Sasl::Failed };
        case.caller.principal = principal;
        Ok(vec![answer.error])
    }
}
