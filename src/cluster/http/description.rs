//! Describes a service's endpoints as an `OpenAPI` document, with the crate `utoipa`. The service
//! must depend on `utoipa` 6 itself.
//!
//! Each handler has its description beside it (`#[utoipa::path]`). Each type that appears in JSON
//! derives its schema (`ToSchema`). [`refusals!`] describes the errors of an endpoint by their
//! codes.

use std::collections::BTreeMap;

use axum::http::{Method, StatusCode};
use serde_json::{Value, json};
use utoipa::openapi::content::ContentBuilder;
use utoipa::openapi::header::HeaderBuilder;
use utoipa::openapi::schema::{Object, ObjectBuilder, Type};
use utoipa::openapi::{OpenApi, Ref, RefOr, Response, ResponseBuilder};
use yakt_base::access::Need;

use super::code::Code;

/// Errors of every endpoint that reads a JSON body.
pub const BODY: [Code; 8] = [
    Code::MALFORMED_JSON,
    Code::DUPLICATE_KEY,
    Code::INCOMPLETE_BODY,
    Code::INVALID_BODY,
    Code::INVALID_FIELD,
    Code::REQUEST_TIMEOUT,
    Code::BODY_TOO_LARGE,
    Code::UNSUPPORTED_MEDIA_TYPE,
];

/// Declares types that describe the errors of endpoints. `#[utoipa::path]` takes them as responses.
#[macro_export]
macro_rules! refusals {
    ($($name:ident: $($codes:expr),+;)+) => {$(
        struct $name;

        impl utoipa::IntoResponses for $name {
            fn responses() -> $crate::http::description::Responses {
                let mut codes: Vec<$crate::http::Code> = Vec::new();
                $(codes.extend($codes);)+
                $crate::http::description::responses(codes)
            }
        }
    )+};
}
pub use refusals;

/// Responses by status.
pub type Responses = BTreeMap<String, RefOr<Response>>;

/// One response for each status of `codes`, and one for a method that the path does not take.
pub fn responses(mut codes: Vec<Code>) -> Responses {
    if codes.iter().all(|code| code.status != StatusCode::METHOD_NOT_ALLOWED) {
        codes.push(Code::METHOD_NOT_ALLOWED);
    }
    let mut by_status = BTreeMap::<StatusCode, Vec<Code>>::new();
    for code in codes {
        let listed = by_status.entry(code.status).or_default();
        if listed.iter().all(|other| other.name != code.name) {
            listed.push(code);
        }
    }
    by_status
        .into_iter()
        .map(|(status, codes)| (status.as_str().to_owned(), response(status, &codes).into()))
        .collect()
}

fn response(status: StatusCode, codes: &[Code]) -> Response {
    let lines = codes.iter().map(|code| format!("- `{}`: {}", code.name, code.meaning));
    let schema = Ref::from_schema_name("Problem");
    let content = ContentBuilder::new().schema(Some(schema)).build();
    let response = ResponseBuilder::new()
        .description(lines.collect::<Vec<_>>().join("\n"))
        .content("application/problem+json", content);
    let header = |schema: Type, description: &str| {
        let schema = ObjectBuilder::new().schema_type(schema);
        HeaderBuilder::new().schema(Some(schema)).description(Some(description)).build()
    };
    match status {
        StatusCode::METHOD_NOT_ALLOWED => {
            response.header("Allow", header(Type::String, "The methods that the path takes."))
        }
        StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT => response
            .header("Retry-After", header(Type::Integer, "Seconds after which to try again.")),
        _ => response,
    }
    .build()
}

/// The schema of a field that contains one of `codes`.
fn code_schema(codes: &[Code]) -> Object {
    let rows = codes
        .iter()
        .map(|code| format!("| `{}` | {} | {} |", code.name, code.status.as_str(), code.meaning));
    let table = rows.collect::<Vec<_>>().join("\n");
    ObjectBuilder::new()
        .schema_type(Type::String)
        .enum_values(Some(codes.iter().map(|code| code.name)))
        .description(Some(format!(
            "The error, for programs. Stable across releases.\n\n\
             | code | status | meaning |\n|---|---|---|\n{table}"
        )))
        .build()
}

/// Adds the roles to each operation of `document`, as its field `x-role` and in its description.
/// `declared` lists the service's own [declarations](super::access::declare).
pub fn add_roles<'a>(
    document: &mut OpenApi,
    declared: impl Iterator<Item = (Method, &'a str, Need)>,
) {
    let built_in = super::access::BUILT_IN.map(|(path, need)| (Method::GET, path, need));
    let all: Vec<_> = declared.chain(built_in).collect();
    for (path, item) in &mut document.paths.paths {
        let operations = [&mut item.get, &mut item.post, &mut item.put, &mut item.delete];
        let methods = [Method::GET, Method::POST, Method::PUT, Method::DELETE];
        for (operation, method) in operations.into_iter().zip(methods) {
            let Some(operation) = operation else { continue };
            let found = all.iter().find(|(other, at, _)| *other == method && at == path);
            let need = found.map_or(Need::Admin, |(.., need)| *need).to_string();
            let before = operation.description.take().map(|text| text + "\n\n");
            operation.description = Some(format!("{}Role: {need}.", before.unwrap_or_default()));
            operation.extensions.get_or_insert_default().insert("x-role".into(), json!(need));
        }
    }
}

/// `document` as the text that a node serves. `codes` lists every error code of the API. For each
/// type of map, `keys` names the schema of the values and the schema of the keys.
pub fn text(document: &OpenApi, codes: &[Code], keys: &[(&str, &str)]) -> String {
    // A `Value` has sorted keys. So the text is the same in every process.
    let mut document = json!(document);
    if let Some(code) = document.pointer_mut("/components/schemas/Problem/properties/code") {
        *code = json!(code_schema(codes));
    }
    name_keys(&mut document, keys);
    format!("{document:#}")
}

/// Replaces the schemas of keys in maps. utoipa 6 supports only maps with keys of the type
/// `String`, and describes these keys as arbitrary text.
fn name_keys(value: &mut Value, keys: &[(&str, &str)]) {
    let reference = |name| json!({ "$ref": format!("#/components/schemas/{name}") });
    for (values, key) in keys {
        if value.get("additionalProperties") == Some(&reference(values)) {
            value["propertyNames"] = reference(key);
        }
    }
    match value {
        Value::Object(object) => object.values_mut().for_each(|value| name_keys(value, keys)),
        Value::Array(list) => list.iter_mut().for_each(|value| name_keys(value, keys)),
        _ => {}
    }
}
