//! The parts of a write: its body, its `Idempotency-Key` and `validateOnly`.

use axum::extract::{FromRequest, Request};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use utoipa::ToSchema;
use yakt_base::machine::IdempotencyKey;
use yakt_base::quote::quoted;
use yakt_cluster::env::Env;
use yakt_cluster::http::body::{parse_with, read_json};
use yakt_cluster::http::fields::{Reading, names_of};
use yakt_cluster::http::idempotency::key_of;
use yakt_cluster::http::operation::{Draft, Input, NoBody};
use yakt_cluster::http::{Code, Problem, validation, warn_of_ignored};
use yakt_metadata::{Reply, ResourceType, config_definitions};

use super::answer::answer;
use super::synonyms::reading;
use crate::service::{Service, WriteOptions};

/// A write whose body is being read.
pub(super) struct Incoming {
    head: Parts,
    /// The members of the body that are not read yet.
    pub(super) members: Map<String, Value>,
    pub(super) reading: Reading,
    options: WriteOptions,
}

impl Incoming {
    pub(super) async fn read<E: Env>(request: Request) -> Result<Self, Problem> {
        let (head, body) = request.into_parts();
        let body = read_json::<E>(&head.headers, body).await?;
        let key = key_of(&head, &body)?;
        Self::new(head, body, key)
    }

    /// Like [`read`](Self::read). The stored fingerprint of the body does not cover the field
    /// `secret`, because its hash is quick to guess from.
    pub(super) async fn read_secret<E: Env>(
        request: Request,
        secret: &str,
    ) -> Result<Self, Problem> {
        let (head, body) = request.into_parts();
        let body = read_json::<E>(&head.headers, body).await?;
        let mut public = body.clone();
        if let Value::Object(members) = &mut public {
            members.retain(|name, _| !name.eq_ignore_ascii_case(secret));
        }
        let key = key_of(&head, &public)?;
        Self::new(head, body, key)
    }

    fn new(head: Parts, body: Value, key: Option<IdempotencyKey>) -> Result<Self, Problem> {
        let options = WriteOptions::new(key, false);
        let Value::Object(members) = body else {
            return Err(Problem::new(Code::INVALID_BODY, "the body is not a JSON object"));
        };
        Ok(Self { head, members, reading: reading(), options })
    }

    /// Removes `validateOnly` from the members. The `known` names are those of other members.
    pub(super) fn take_validation(&mut self, known: &[&str]) -> Result<(), Problem> {
        self.options.validate_only |= validation::take_from(&mut self.members, known)?;
        Ok(())
    }

    /// A name in the query or the body that is neither `known` nor `validateOnly`.
    pub(super) fn unknown_name(&self, known: &[&str]) -> Option<String> {
        let query = form_urlencoded::parse(self.head.uri.query().unwrap_or_default().as_bytes());
        let mut names = self.members.keys().cloned().chain(query.map(|(name, _)| name.into()));
        names.find(|name| !known.contains(&name.as_str()) && !validation::is_its_name(name))
    }

    /// Reads the members as a `T`.
    pub(super) fn finish<T: DeserializeOwned>(mut self) -> Result<(T, WriteOptions), Problem> {
        let known = names_of::<T>();
        if self.members.get("fields").is_some_and(Value::is_object) {
            let detail = "fields: this endpoint takes no envelope; send its fields alone";
            return Err(Problem::new(Code::INVALID_FIELD, detail));
        }
        self.options.validate_only |= validation::in_query(&self.head, known, &self.reading)?;
        self.take_validation(known)?;
        let request = parse_with(&Value::Object(self.members), &mut self.reading)?;
        if let Some(name) = self.reading.ignored().iter().find(|it| validation::is_its_name(it)) {
            let detail =
                format!("{} is unknown; send validateOnly at the top of the body", quoted(name));
            return Err(Problem::new(Code::INVALID_FIELD, detail));
        }
        if known.contains(&"configs")
            && let Some(config) = self.reading.ignored().iter().find(|name| is_config(name))
        {
            let detail = format!("{} is a config; send it in `configs`", quoted(config));
            return Err(Problem::new(Code::INVALID_FIELD, detail));
        }
        warn_of_ignored(&self.head.extensions, self.reading.ignored());
        Ok((request, self.options))
    }
}

/// Whether `name` is written like a config, or is a topic's config in another style, such as
/// `retentionMs`.
fn is_config(name: &str) -> bool {
    fn letters(name: &str) -> impl Iterator<Item = char> {
        name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase())
    }
    let mut known = config_definitions(ResourceType::Topic).iter();
    (name.contains('.') && name.chars().all(|c| c.is_ascii_lowercase() || c == '.'))
        || known.any(|config| letters(config.name).eq(letters(name)))
}

/// A write whose body has the fields of a `T`.
pub struct Write<T>(pub(super) T, pub(super) WriteOptions);

impl<E: Env, T: DeserializeOwned> FromRequest<Service<E>> for Write<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &Service<E>) -> Result<Self, Problem> {
        let (request, options) = Incoming::read::<E>(request).await?.finish()?;
        Ok(Self(request, options))
    }
}

impl<T: ToSchema> Input for Write<T> {
    type Body = T;

    fn describe(draft: &mut Draft) {
        draft.body(&json!(T::schema()));
        draft.add_parts_of::<T>();
    }
}

/// A write that needs no body.
pub struct Bare(pub(super) WriteOptions);

impl<E: Env> FromRequest<Service<E>> for Bare {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &Service<E>) -> Result<Self, Problem> {
        let (head, validate_only) = validation::without_body::<E>(request).await?;
        Ok(Self(WriteOptions::new(key_of(&head, &Value::Null)?, validate_only)))
    }
}

impl Input for Bare {
    type Body = NoBody;

    fn describe(draft: &mut Draft) {
        validation::Validation::describe(draft);
    }
}

/// The status of a write that creates an object. A check creates nothing.
pub(super) const fn creation(options: &WriteOptions) -> StatusCode {
    if options.validate_only { StatusCode::OK } else { StatusCode::CREATED }
}

/// The answer to a write that changes an object.
pub(super) fn changed(reply: Reply) -> Result<Response, Problem> {
    replied(StatusCode::OK, reply)
}

/// The answer to a write whose command has a main record.
pub(super) fn replied(status: StatusCode, reply: Reply) -> Result<Response, Problem> {
    answer(status, &reply.into_record().ok_or_else(Problem::internal)?)
}
