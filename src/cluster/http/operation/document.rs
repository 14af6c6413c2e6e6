//! Makes an `OpenAPI` document from operations.

use axum::handler::Handler;
use axum::http::Method;
use serde_json::{Value, json};
use yakt_base::access::Need;

use super::{Api, Draft, Input, Operation, Output, Route};
use crate::http::code::Code;
use crate::http::description::{code_schema, responses};
use crate::http::problem::Problem;

/// The paths and the schemas of an `OpenAPI` document.
pub struct Document<'a> {
    value: Value,
    declared: &'a [(Method, String, Need)],
}

impl<'a> Document<'a> {
    /// No operations yet. The `declared` roles replace those of the operations.
    pub fn new(declared: &'a [(Method, String, Need)]) -> Self {
        let value = json!({
            "servers": [{ "url": "/", "description": "The asked node." }],
            "tags": [
                { "name": "node", "description": "The asked node and its cluster." },
                { "name": "access", "description": "Tokens and roles." },
            ],
        });
        let mut document = Self { value, declared };
        let mut errors = Draft::new(super::GET);
        errors.reference::<Problem>();
        document.add_schemas(errors);
        document
    }

    /// The document, for an API with these error `codes`. Its keys are sorted.
    pub fn finish(mut self, codes: &[Code]) -> Value {
        self.value["components"]["schemas"]["Problem"]["properties"]["code"] = code_schema(codes);
        self.value
    }

    fn add_schemas(&mut self, draft: Draft) {
        for (name, schema) in draft.schemas {
            self.value["components"]["schemas"][name] = json!(schema);
        }
    }

    fn insert(&mut self, route: &Route, mut draft: Draft) {
        let mut operation = draft.operation.take();
        if !draft.parameters.is_empty() {
            operation["parameters"] = json!(draft.parameters);
        }
        let refusals = [&draft.refusals, route.common_refusals, route.refusals].concat();
        for (status, response) in responses(refusals) {
            operation["responses"][status] = response;
        }
        let details = route.details.lines().map(str::trim_start).collect::<Vec<_>>().join("\n");
        for (method, id) in route.methods() {
            let mut all = self.declared.iter();
            let declared = all.find(|(other, path, _)| other == method && path == route.path);
            let role = declared.map_or(route.role, |(.., role)| *role).to_string();
            operation["description"] = json!(format!("{details}\n\nRole: {role}.").trim_start());
            operation["x-role"] = json!(role);
            operation["operationId"] = if id.is_empty() { json!(id_of(route)) } else { json!(id) };
            self.value["paths"][route.path][method.as_str().to_lowercase()] = operation.clone();
        }
        self.add_schemas(draft);
    }
}

impl<S> Api<S> for Document<'_> {
    fn add<I: Input, O: Output, T: 'static>(
        &mut self,
        operation: Operation<I, O>,
        _: impl Handler<T, S>,
    ) {
        let mut draft = Draft::new(*operation);
        I::describe(&mut draft);
        O::describe(&mut draft);
        self.insert(&operation, draft);
    }
}

/// The first segment of the path, in camel case.
fn id_of(route: &Route) -> String {
    let mut words = route.path.split('/').nth(1).unwrap_or_default().split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |id, word| id + &word[..1].to_uppercase() + &word[1..])
}
