//! Request bodies with the fields of a record, either flat or in the record's envelope.

use axum::extract::{FromRequest, Request};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use utoipa::ToSchema;
use utoipa::openapi::RefOr;
use utoipa::openapi::extensions::Extensions;
use utoipa::openapi::schema::{AnyOfBuilder, Object, ObjectBuilder, Schema, SchemaType, Type};
use yakt_base::quote::quoted;
use yakt_cluster::env::Env;
use yakt_cluster::http::fields::{Reading, names_of};
use yakt_cluster::http::operation::{Draft, Input};
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::Fields;

use super::placeholder::{self, ServerField};
use super::problems::WRONG_RECORD;
use super::write::Incoming;
use crate::service::{Service, WriteOptions};

/// A request that contains fields of a record. A client may send back a whole record that it read:
/// fields that only the server sets are ignored.
pub(super) trait RecordRequest: DeserializeOwned + ToSchema {
    /// The record whose fields the request contains. They may be in the record's envelope.
    type Record: Fields + DeserializeOwned;

    /// The request needs at least one of these fields. Empty if there is no such rule.
    const ONE_OF: &'static [&'static str] = &[];

    /// The fields in which a [`placeholder`] lets the server choose.
    const SERVER_FIELDS: &'static [(&'static str, ServerField)] = &[];

    /// The fields of another record that clients send here. They are ignored, with a warning.
    fn related() -> &'static [&'static str] {
        &[]
    }
}

const ENVELOPE: [&str; 4] = ["type", "name", "fields", "timestamp"];

/// A write whose body is a [`RecordRequest`].
pub struct Body<T>(pub(super) T, pub(super) WriteOptions);

impl<E: Env, T: RecordRequest> FromRequest<Service<E>> for Body<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &Service<E>) -> Result<Self, Problem> {
        let mut write = Incoming::read::<E>(request).await?;
        let known = names_of::<T>();
        let mut timestamp = None;
        if !write.members.keys().all(|name| known.contains(&name.as_str())) {
            timestamp = open_envelope::<T>(&mut write)?;
            remove_other_fields::<T>(&mut write);
            write.reading.respell(&mut write.members, known)?;
        }
        placeholder::remove(&mut write.members, T::SERVER_FIELDS, timestamp.as_ref());
        let (request, options) = write.finish()?;
        Ok(Self(request, options))
    }
}

/// If the body is an envelope, replaces it with its fields. Returns the timestamp of either form.
fn open_envelope<T: RecordRequest>(write: &mut Incoming) -> Result<Option<Value>, Problem> {
    let timestamp = write.members.remove("timestamp");
    // Another object beside the record's name is meant as its fields.
    let is_named = write.members.get("name").is_some_and(|name| name == T::Record::NAME);
    if is_named && write.members.values().any(Value::is_object) {
        Reading::default().respell(&mut write.members, &["fields"])?;
    }
    let Some(fields) = write.members.remove("fields") else { return Ok(timestamp) };
    check_name::<T::Record>(&write.members)?;
    let Value::Object(fields) = fields else {
        let detail = "fields: expected an object with the fields of the record";
        return Err(Problem::new(Code::INVALID_FIELD, detail));
    };
    write.take_validation(&ENVELOPE)?;
    let mut beside = std::mem::replace(&mut write.members, fields);
    beside.retain(|name, _| !ENVELOPE.contains(&name.as_str()));
    write.reading.respell(&mut beside, names_of::<T>())?;
    for (name, value) in beside {
        if !names_of::<T>().contains(&name.as_str()) {
            write.reading.ignore(&name);
        } else if write.members.get(&name) != Some(&value) {
            let detail = format!("{name}: in an envelope, this field belongs into `fields`");
            return Err(Problem::new(Code::INVALID_FIELD, detail));
        }
    }
    Ok(timestamp)
}

/// Removes the fields of records that the request does not have. Some of them resemble its fields.
fn remove_other_fields<T: RecordRequest>(write: &mut Incoming) {
    let Incoming { members, reading, .. } = write;
    members.retain(|name, _| {
        let name = name.as_str();
        if names_of::<T>().contains(&name) {
            return true;
        }
        let is_the_servers = names_of::<T::Record>().contains(&name);
        let is_related = !is_the_servers && T::related().contains(&name);
        if is_related {
            reading.ignore(name);
        }
        !is_the_servers && !is_related
    });
}

/// Checks the name in an envelope, if it has one.
fn check_name<R: Fields>(envelope: &Map<String, Value>) -> Result<(), Problem> {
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
impl<T: RecordRequest> Input for Body<T> {
    type Body = T;

    fn describe(draft: &mut Draft) {
        let name =
            ObjectBuilder::new().schema_type(Type::String).enum_values(Some([T::Record::NAME]));
        let misplaced = names_of::<T>().iter().filter(|field| !ENVELOPE.contains(field));
        let misplaced: Vec<_> = misplaced.map(|field| json!({ "required": [field] })).collect();
        let envelope = ObjectBuilder::new()
            .extensions(Some(Extensions::from_iter([("not", json!({ "anyOf": misplaced }))])))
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
        draft.body(&json!(AnyOfBuilder::new().item(Schema::Object(flat)).item(envelope).build()));
        draft.refuse(&[WRONG_RECORD]);
        draft.add_parts_of::<T>();
    }
}

/// A member of an envelope that the server does not read.
fn ignored() -> ObjectBuilder {
    ObjectBuilder::new().schema_type(SchemaType::AnyValue).description(Some("Ignored."))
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
