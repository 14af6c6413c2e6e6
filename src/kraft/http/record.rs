//! Request bodies with the fields of a record, either flat or in the record's envelope.

use axum::extract::{FromRequest, Request};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use utoipa::openapi::RefOr;
use utoipa::openapi::extensions::Extensions;
use utoipa::openapi::schema::{AnyOfBuilder, Object, ObjectBuilder, Schema, SchemaType, Type};
use utoipa::{PartialSchema, ToSchema};

use super::Node;
use super::placeholder::{self, ServerField};
use super::problems::WRONG_RECORD;
use crate::env::Env;
use crate::http::body::parse;
use crate::http::idempotency::read_keyed;
use crate::http::{Code, Problem};
use crate::kraft::metadata::Fields;
use crate::machine::IdempotencyKey;
use crate::quote::quoted;

/// A request that contains fields of a record. A client may send back a whole record that it read:
/// fields that only the server sets are ignored.
pub(super) trait RecordRequest: DeserializeOwned + ToSchema {
    /// The record whose fields the request contains. They may be in the record's envelope.
    type Record: Fields;

    /// The request needs at least one of these fields. Empty if there is no such rule.
    const ONE_OF: &'static [&'static str] = &[];

    /// The fields in which a [`placeholder`] lets the server choose.
    const SERVER_FIELDS: &'static [(&'static str, ServerField)] = &[];
}

/// The body of a [`RecordRequest`].
pub(super) struct Body<T> {
    pub(super) request: T,
    /// The idempotency key, if the request has one.
    pub(super) idempotency: Option<IdempotencyKey>,
}

impl<E: Env, T: RecordRequest> FromRequest<Node<E>> for Body<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _node: &Node<E>) -> Result<Self, Problem> {
        let (mut body, idempotency) = read_keyed::<E>(request).await?;
        let timestamp = body.get_mut("timestamp").map(Value::take);
        if let Some(fields) = body.get_mut("fields").map(Value::take) {
            check_name::<T::Record>(&body)?;
            if !fields.is_object() {
                let detail = "fields: expected an object with the fields of the record";
                return Err(Problem::new(Code::INVALID_FIELD, detail));
            }
            body = fields;
        }
        if let Some(fields) = body.as_object_mut() {
            placeholder::remove(fields, T::SERVER_FIELDS, timestamp.as_ref());
        }
        Ok(Self { request: parse(&body)?, idempotency })
    }
}

/// Checks the name in an envelope, if it has one.
fn check_name<R: Fields>(envelope: &Value) -> Result<(), Problem> {
    let shown = match envelope.get("name") {
        None => return Ok(()),
        Some(Value::String(name)) if name == R::NAME => return Ok(()),
        Some(Value::String(name)) => quoted(name),
        Some(other) => quoted(&other.to_string()),
    };
    let detail = format!("name: {shown} is not {}, the record of this endpoint", R::NAME);
    Err(Problem::new(WRONG_RECORD, detail))
}

/// The schema accepts both the flat fields and the envelope.
impl<T: RecordRequest> PartialSchema for Body<T> {
    fn schema() -> RefOr<Schema> {
        let name =
            ObjectBuilder::new().schema_type(Type::String).enum_values(Some([T::Record::NAME]));
        let envelope = ObjectBuilder::new()
            .description(Some(format!("The same fields in a {}'s envelope.", T::Record::NAME)))
            .property("type", ignored())
            .property("name", name)
            .property("fields", RefOr::T(Schema::Object(fields::<T>())))
            .property("timestamp", ignored())
            .required("fields");
        let mut flat = fields::<T>();
        // A body with a member `fields` is an envelope.
        let not_an_envelope = json!({ "required": ["fields"] });
        flat.extensions.get_or_insert_default().insert("not".to_owned(), not_an_envelope);
        AnyOfBuilder::new().item(Schema::Object(flat)).item(envelope).into()
    }
}

/// A member of an envelope that the server does not read.
fn ignored() -> ObjectBuilder {
    ObjectBuilder::new().schema_type(SchemaType::AnyValue).description(Some("Ignored."))
}

impl<T: RecordRequest> ToSchema for Body<T> {
    fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
        T::schemas(schemas);
    }
}

/// The schema of `T`, an object, with its placeholders and the constraint of
/// [`RecordRequest::ONE_OF`].
fn fields<T: RecordRequest>() -> Object {
    let RefOr::T(Schema::Object(mut fields)) = T::schema() else {
        panic!("a request is a struct, whose schema is an object")
    };
    if !T::ONE_OF.is_empty() {
        let has_value = |field: &&str| {
            let value =
                [json!(fields.properties.get(*field)), json!({ "type": ["integer", "string"] })];
            let types = json!({ *field: { "allOf": value } });
            json!({ "required": [field], "properties": types })
        };
        let choices: Vec<Value> = T::ONE_OF.iter().map(has_value).collect();
        fields.extensions = Some(Extensions::from_iter([("anyOf", choices)]));
    }
    for (name, field) in T::SERVER_FIELDS {
        if let Some(values) = fields.properties.get_mut(*name) {
            *values = field.schema(values.clone());
        }
    }
    fields
}
