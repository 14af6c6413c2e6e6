//! The types of requests and answers, and their parts of an `OpenAPI` document.

use std::marker::PhantomData;

use axum::Json;
use axum::body::Bytes;
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::openapi::{Ref, RefOr, Schema};
use utoipa::{IntoParams, ToSchema};
use yakt_base::machine::IDEMPOTENCY_KEY_BYTES_MAX;

use super::Route;
use crate::http::code::Code;
use crate::http::description::BODY;
use crate::http::validation::{Validation, WITHOUT_BODY};

/// The request of an operation. This is usually the type by which its handler reads it. `()` has no
/// parameters, and a pair has those of a path and of the rest.
pub trait Input {
    /// The body that a client sends.
    type Body;

    /// Adds the parameters, the body, and the errors of reading them.
    fn describe(draft: &mut Draft);
}

/// The answer of an operation. `()` has no body, `String` is text, and `Value` is any JSON object.
///
/// The type should name no lifetime. Otherwise rustc cannot prove that a client's call is `Send`.
pub trait Output {
    /// The type as which a client reads it.
    type Value;

    /// Adds the answer.
    fn describe(draft: &mut Draft);
}

/// The body of a request that needs none.
#[derive(Serialize)]
pub struct NoBody {}

/// A change whose body has the schema `T`, which the document refers to by name.
pub struct NamedBody<T>(PhantomData<T>);

/// A path whose parameter is any text.
pub struct TextPath;

/// An answer that is an array.
pub struct JsonList<T>(PhantomData<T>);

/// The description of one operation, while its types add to it.
pub struct Draft {
    route: Route,
    pub(super) operation: Value,
    pub(super) parameters: Vec<Value>,
    pub(super) refusals: Vec<Code>,
    pub(super) schemas: Vec<(String, RefOr<Schema>)>,
}

impl Draft {
    pub(super) fn new(route: Route) -> Self {
        let operation = json!({ "tags": [route.tag], "summary": route.summary });
        Self { route, operation, parameters: vec![], refusals: vec![], schemas: vec![] }
    }

    /// A reference to the schema of `T`, which the document then contains.
    pub fn reference<T: ToSchema>(&mut self) -> Value {
        self.schemas.push((T::name().into(), T::schema()));
        self.add_parts_of::<T>();
        json!(Ref::from_schema_name(T::name()))
    }

    /// Adds the schemas to which that of `T` refers.
    pub fn add_parts_of<T: ToSchema>(&mut self) {
        T::schemas(&mut self.schemas);
    }

    /// Adds errors.
    pub fn refuse(&mut self, codes: &[Code]) {
        self.refusals.extend(codes);
    }

    /// Adds the parameter of the path.
    pub fn path(&mut self, schema: &Value) {
        let name = self.route.placeholder().trim_matches(['{', '}']);
        self.parameters.push(json!({
            "name": name, "in": "path", "required": true,
            "description": self.route.parameter, "schema": schema,
        }));
        self.refuse(&[Code::INVALID_PATH]);
    }

    /// Adds an optional header of the request.
    pub fn header(&mut self, name: &str, description: &str, schema: &Value) {
        self.parameters.push(json!({
            "name": name, "in": "header", "required": false,
            "description": description, "schema": schema,
        }));
    }

    /// Adds the fields of `T` as parameters of the query.
    pub fn query<T: IntoParams>(&mut self) {
        self.parameters.extend(T::into_params(|| None).iter().map(|parameter| json!(parameter)));
    }

    /// Adds the body of a change, and the parameters of every change.
    pub fn body(&mut self, schema: &Value) {
        let content = json!({ "application/json": { "schema": schema } });
        self.operation["requestBody"] = json!({ "required": true, "content": content });
        self.change(&BODY);
    }

    fn change(&mut self, refusals: &[Code]) {
        if self.route.is_keyed {
            let description = "The client's name for this change. If the request is sent again with \
                the same key, path and body within 10 minutes, the change is made once, and every \
                attempt has the same answer.";
            let schema = json!({
                "type": "string", "minLength": 1, "maxLength": IDEMPOTENCY_KEY_BYTES_MAX,
                "pattern": "^[!-~]([ -~]*[!-~])?$",
                "examples": ["9d1f4a53-8a0b-4c1d-9b9f-2e103f2b1c9e"],
            });
            self.header("Idempotency-Key", description, &schema);
        }
        self.query::<Validation>();
        self.refuse(refusals);
        self.refuse(&[Code::INVALID_QUERY]);
    }

    /// The answer with this status, to which a type may add.
    pub fn response(&mut self, status: u16) -> &mut Value {
        &mut self.operation["responses"][status.to_string()]
    }

    /// Adds the answer of a success.
    pub fn answer(&mut self, media: &str, schema: Option<&Value>) {
        let content = schema.map_or(json!({}), |schema| json!({ "schema": schema }));
        *self.response(self.route.status) =
            json!({ "description": self.route.answer, "content": { media: content } });
    }
}

impl Input for () {
    type Body = NoBody;

    fn describe(_: &mut Draft) {}
}

impl<P: Input, I: Input> Input for (P, I) {
    type Body = I::Body;

    fn describe(draft: &mut Draft) {
        P::describe(draft);
        I::describe(draft);
    }
}

impl Input for TextPath {
    type Body = NoBody;

    fn describe(draft: &mut Draft) {
        draft.path(&json!({ "type": "string" }));
    }
}

/// A change that needs no body.
impl Input for Validation {
    type Body = NoBody;

    fn describe(draft: &mut Draft) {
        draft.change(&WITHOUT_BODY);
    }
}

impl<T: ToSchema> Input for NamedBody<T> {
    type Body = T;

    fn describe(draft: &mut Draft) {
        let schema = draft.reference::<T>();
        draft.body(&schema);
    }
}

impl Output for () {
    type Value = ();

    fn describe(draft: &mut Draft) {
        *draft.response(204) = json!({ "description": draft.route.answer });
    }
}

impl<T: ToSchema> Output for Json<T> {
    type Value = T;

    fn describe(draft: &mut Draft) {
        let schema = draft.reference::<T>();
        draft.answer("application/json", Some(&schema));
    }
}

impl<T: ToSchema> Output for JsonList<T> {
    type Value = Vec<T>;

    fn describe(draft: &mut Draft) {
        let schema = json!({ "type": "array", "items": draft.reference::<T>() });
        draft.answer("application/json", Some(&schema));
    }
}

impl Output for Value {
    type Value = Self;

    fn describe(draft: &mut Draft) {
        draft.answer("application/json", Some(&json!({ "type": "object" })));
    }
}

/// A client reads text and bytes through a `Connection`.
impl Output for String {
    type Value = NoBody;

    fn describe(draft: &mut Draft) {
        draft.answer(draft.route.media, Some(&json!({ "type": "string" })));
    }
}

impl Output for Bytes {
    type Value = NoBody;

    fn describe(draft: &mut Draft) {
        draft.answer("application/octet-stream", None);
    }
}
