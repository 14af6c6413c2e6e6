//! The errors and the roles in an `OpenAPI` document.

use std::collections::BTreeMap;

use axum::http::{Method, StatusCode};
use serde_json::{Value, json};
use utoipa::openapi::OpenApi;
use yakt_base::access::Need;

use super::code::Code;

/// Errors of every endpoint that reads a JSON body.
pub(crate) const BODY: [Code; 8] = [
    Code::MALFORMED_JSON,
    Code::DUPLICATE_KEY,
    Code::INCOMPLETE_BODY,
    Code::INVALID_BODY,
    Code::INVALID_FIELD,
    Code::REQUEST_TIMEOUT,
    Code::BODY_TOO_LARGE,
    Code::UNSUPPORTED_MEDIA_TYPE,
];

/// One response for each status of `codes`, and one for a method that the path does not take.
pub(crate) fn responses(codes: Vec<Code>) -> BTreeMap<String, Value> {
    let mut by_status = BTreeMap::<StatusCode, Vec<Code>>::new();
    for code in codes.into_iter().chain([Code::METHOD_NOT_ALLOWED]) {
        let listed = by_status.entry(code.status).or_default();
        if listed.iter().all(|other| other.name != code.name) {
            listed.push(code);
        }
    }
    by_status
        .into_iter()
        .map(|(status, codes)| (status.as_str().to_owned(), response(status, &codes)))
        .collect()
}

fn response(status: StatusCode, codes: &[Code]) -> Value {
    let lines = codes.iter().map(|code| format!("- `{}`: {}", code.name, code.meaning));
    let schema = json!({ "$ref": "#/components/schemas/Problem" });
    let mut response = json!({
        "description": lines.collect::<Vec<_>>().join("\n"),
        "content": { "application/problem+json": { "schema": schema } },
    });
    let (header, kind, description) = match status {
        StatusCode::METHOD_NOT_ALLOWED => ("Allow", "string", "The methods that the path takes."),
        StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT => {
            ("Retry-After", "integer", "Seconds after which to try again.")
        }
        _ => return response,
    };
    response["headers"][header] = json!({ "schema": { "type": kind }, "description": description });
    response
}

/// The schema of a field that contains one of `codes`.
pub(super) fn code_schema(codes: &[Code]) -> Value {
    let rows = codes
        .iter()
        .map(|code| format!("| `{}` | {} | {} |", code.name, code.status.as_str(), code.meaning));
    let table = rows.collect::<Vec<_>>().join("\n");
    let description = format!(
        "The error, for programs. Stable across releases.\n\n\
         | code | status | meaning |\n|---|---|---|\n{table}"
    );
    let names: Vec<_> = codes.iter().map(|code| code.name).collect();
    json!({ "type": "string", "enum": names, "description": description })
}

/// Adds the `declared` roles to each operation of a service's own `document`, as its field `x-role`
/// and in its description.
pub(crate) fn add_roles(document: &mut OpenApi, declared: &[(Method, String, Need)]) {
    for (path, item) in &mut document.paths.paths {
        let operations = [&mut item.get, &mut item.post, &mut item.put, &mut item.delete];
        let methods = [Method::GET, Method::POST, Method::PUT, Method::DELETE];
        for (operation, method) in operations.into_iter().zip(methods) {
            let Some(operation) = operation else { continue };
            let found = declared.iter().find(|(other, at, _)| *other == method && at == path);
            let need = found.map_or(Need::Admin, |(.., need)| *need).to_string();
            let before = operation.description.take().map(|text| text + "\n\n");
            operation.description = Some(format!("{}Role: {need}.", before.unwrap_or_default()));
            operation.extensions.get_or_insert_default().insert("x-role".into(), json!(need));
        }
    }
}
