//! `/openapi.json` and `/docs` of a service whose types have the schemas of `utoipa`.
//!
//! The document has three sources: the cluster's routes, the table in `calls`, and the service's
//! own document. Every function is generic or `#[inline]`, so only a service that asks for a
//! description generates code for it.

use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::extract::Request;
use axum::http::Method;
use axum::routing::get;
use serde_json::{Value, json};
use utoipa::ToSchema;
use utoipa::openapi::OpenApi;

use self::calls::{CALLS, Call, Content, DOCUMENT, GAPS, PAGE, RULES, SERVICE};
use self::schemas::Schemas;
use super::App;
use super::protocol::EVENTS;
use crate::access::Need;
use crate::env::Env;
use crate::http::access::{declarations, declare_built_in};
use crate::http::description::{add_roles, responses, text};
use crate::http::{Code, cluster_description, docs, protect_library, with_method_fallback};
use crate::node::Node;

mod calls;
mod schemas;

/// The routes `/openapi.json` and `/docs`, which describe the API of `A` and of its cluster. They
/// are open to callers without credentials. `Program::openapi` adds them to a service's program.
///
/// `own` gives the title and the version, and may describe the service's [own routes](App::routes).
/// The service must depend on `utoipa` 6 itself.
///
/// ```no_run
/// use utoipa::{OpenApi, ToSchema};
/// use yakt::{App, env::TokioEnv, node::Node};
///
/// #[derive(OpenApi)]
/// struct Api;
///
/// fn routes<A>(node: Node<TokioEnv, A>) -> axum::Router
/// where
///     A: App<Command: ToSchema, Output: ToSchema, Query: ToSchema, Answer: ToSchema>,
/// {
///     let description = yakt::app::openapi_router(node.clone(), Api::openapi());
///     yakt::app::router(node).merge(description)
/// }
/// ```
pub fn openapi_router<E: Env, A>(node: Node<E, A>, own: OpenApi) -> Router
where
    A: App<Command: ToSchema, Output: ToSchema, Query: ToSchema, Answer: ToSchema>,
{
    for path in [DOCUMENT, PAGE] {
        declare_built_in(&node, Method::GET, path, Need::Nothing);
    }
    // The service may declare further roles before the first request.
    let described = node.erased();
    let text = Arc::new(LazyLock::new(move || {
        format!("{:#}", document(own, &Types::of::<A>(), &declarations(&described)))
    }));
    let document = move |request: Request| {
        std::future::ready(docs::document(String::clone(&text).into(), request.extensions()))
    };
    let router = Router::new().route(DOCUMENT, get(document)).route(PAGE, get(docs::PAGE));
    protect_library(node, with_method_fallback(router))
}

/// The schemas of a service.
struct Types {
    command: Value,
    output: Value,
    query: Value,
    answer: Value,
    /// The schemas to which these four refer.
    named: Schemas,
}

impl Types {
    fn of<A: App<Command: ToSchema, Output: ToSchema, Query: ToSchema, Answer: ToSchema>>() -> Self
    {
        let mut named = Schemas::new();
        Self {
            command: schemas::of::<A::Command>(&mut named),
            output: schemas::of::<A::Output>(&mut named),
            query: schemas::of::<A::Query>(&mut named),
            answer: schemas::of::<A::Answer>(&mut named),
            named,
        }
    }

    #[inline]
    fn content(&self, content: Content) -> Value {
        let schema = match content {
            Content::Command => &self.command,
            Content::Output => &self.output,
            Content::Query => &self.query,
            Content::Answer => &self.answer,
            Content::Object => &json!({ "type": "object" }),
            Content::Text(media) => return json!({ media: { "schema": { "type": "string" } } }),
        };
        json!({ "application/json": { "schema": schema } })
    }

    /// The part of the document about `call` that refers to the service's schemas.
    #[inline]
    fn bodies(&self, call: &Call) -> Value {
        let (answer, description) = call.answer;
        let answer = json!({ "description": description, "content": self.content(answer) });
        let mut operation = json!({ "responses": { "200": answer } });
        if let Some(body) = call.body {
            operation["requestBody"] = json!({ "required": true, "content": self.content(body) });
        }
        json!({ "paths": { call.path: { call.method: operation } } })
    }
}

/// The whole description. `declared` has the roles of the node's routes.
#[inline]
fn document(mut own: OpenApi, types: &Types, declared: &[(Method, String, Need)]) -> Value {
    let roles = || declared.iter().map(|(method, path, need)| (method.clone(), &**path, *need));
    let mut library = cluster_description();
    add_roles(&mut library, roles());
    add_roles(&mut own, roles());
    let with_role = |call: &'static Call| {
        let (.., need) = roles().find(|(method, path, _)| {
            *path == call.path && method.as_str().eq_ignore_ascii_case(call.method)
        })?;
        Some((call, call.need.unwrap_or(need)))
    };
    // A service without events may have its own `/events`.
    let is_of_library = |call: &&Call| call.path != EVENTS || !own.paths.paths.contains_key(EVENTS);
    let calls: Vec<_> = CALLS.iter().filter(is_of_library).filter_map(with_role).collect();
    let mut library = library_part(&library, &calls);
    if let Some(code) = library.pointer_mut("/components/schemas/Problem/properties/code")
        && let Some(code) = code.as_object_mut().filter(|_| !own.paths.paths.is_empty())
    {
        // The service's own routes may have further codes.
        code.remove("enum");
    }

    let about = own.info.description.take().unwrap_or_default();
    own.info.description = Some(format!("{about}\n\n{RULES}").trim_start().to_owned());
    // Without a licence in `Cargo.toml`, utoipa makes one without a name, which is illegal.
    own.info.license.take_if(|licence| licence.name.is_empty());
    let mut document = json!(own);
    for (call, _) in calls {
        fill(&mut document, types.bodies(call));
    }
    fill(&mut document, json!({ "components": { "schemas": types.named } }));
    if let Some(named) = document["components"]["schemas"].as_object() {
        schemas::make_room(&mut library, named);
    }
    fill(&mut document, library);
    document
}

/// The routes of `cluster` and of `calls`, without the service's types.
#[inline]
fn library_part(cluster: &OpenApi, calls: &[(&Call, Need)]) -> Value {
    let token = json!({
        "type": "http",
        "scheme": "bearer",
        "description": "A secured node needs a token, or a client certificate.",
    });
    let mut document = json!({
        "tags": [{ "name": SERVICE, "description": "Commands and queries." }],
        "components": { "securitySchemes": { "token": token } },
        "security": [{ "token": [] }, {}],
    });
    let mut cluster = parse(&text(cluster, &[Code::BUILT_IN, GAPS].concat(), &[]));
    cluster["info"] = json!({});
    fill(&mut document, cluster);
    for (call, need) in calls {
        document["paths"][call.path][call.method] = operation(call, *need);
    }
    document
}

#[inline]
fn operation(call: &Call, need: Need) -> Value {
    let mut operation = json!({
        "operationId": call.id,
        "tags": [call.tag],
        "summary": call.summary,
        "description": format!("{}\n\nRole: {need}.", call.description),
        "x-role": need.to_string(),
        "responses": responses(call.errors.concat()),
    });
    for parameter in call.parameters {
        let parameter = json!({
            "name": parameter.name,
            "in": parameter.place,
            "description": parameter.description,
            "schema": parse(parameter.schema),
        });
        fill(&mut operation, json!({ "parameters": [parameter] }));
    }
    operation
}

#[inline]
fn parse(text: &str) -> Value {
    serde_json::from_str(text).expect("the library's own JSON")
}

/// Adds to `value` the fields and the items of `other` that it lacks. Items with the same `name`,
/// such as tags, count as the same.
#[inline]
fn fill(value: &mut Value, other: Value) {
    match (value, other) {
        (Value::Object(object), Value::Object(other)) => {
            for (key, field) in other {
                match object.get_mut(&key) {
                    Some(present) => fill(present, field),
                    None => drop(object.insert(key, field)),
                }
            }
        }
        (Value::Array(list), Value::Array(other)) => {
            for item in other {
                let name = item.get("name");
                if !list.iter().any(|it| *it == item || (name.is_some() && it.get("name") == name))
                {
                    list.push(item);
                }
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use utoipa::OpenApi as _;

    use super::*;

    /// The cluster has a schema with this name, too.
    #[derive(serde::Serialize, ToSchema)]
    struct Token {
        until: crate::machine::Timestamp,
    }

    #[utoipa::path(get, path = "/tokens", responses((status = 200, body = Vec<Token>)))]
    #[expect(dead_code, reason = "only its description is used")]
    const fn tokens() {}

    #[derive(utoipa::OpenApi)]
    #[openapi(info(title = "Tokens"), paths(tokens))]
    struct Api;

    fn described() -> Value {
        let mut named = Schemas::new();
        let types = Types {
            command: schemas::of::<Token>(&mut named),
            output: schemas::of::<()>(&mut named),
            query: schemas::of::<String>(&mut named),
            answer: schemas::of::<Option<Token>>(&mut named),
            named,
        };
        let declared =
            [(Method::GET, "/tokens"), (Method::POST, "/propose"), (Method::POST, "/query")];
        document(
            Api::openapi(),
            &types,
            &declared.map(|(method, path)| (method, path.to_owned(), Need::Read)),
        )
    }

    #[test]
    fn a_type_of_the_service_keeps_its_name_beside_one_of_the_cluster() {
        let document = described();
        let named = &document["components"]["schemas"];
        assert_eq!(named["Token"]["required"], json!(["until"]));
        assert!(named["YaktToken"]["properties"]["role"].is_object());
        assert_eq!(
            named["NewToken"]["properties"]["token"]["$ref"],
            "#/components/schemas/YaktToken"
        );
        assert!(named["Timestamp"].is_object() && named["YaktTimestamp"].is_null());
        let propose = &document["paths"]["/propose"]["post"];
        let schema = |part: &Value| part["content"]["application/json"]["schema"].clone();
        assert_eq!(schema(&propose["requestBody"])["$ref"], "#/components/schemas/Token");
        assert_eq!(schema(&propose["responses"]["200"]), json!({ "type": "null" }));
    }

    #[test]
    fn only_the_calls_that_the_node_has_declared_are_described() {
        let paths = &described()["paths"];
        assert_eq!(paths["/propose"]["post"]["x-role"], "write");
        assert_eq!(paths["/query"]["post"]["x-role"], "read");
        assert!(paths["/follow"].is_null());
    }

    #[test]
    fn the_stream_of_events_is_described_with_its_refusals() {
        let declared = [(Method::GET, EVENTS.to_owned(), Need::Read)];
        let types = Types {
            named: Schemas::new(),
            command: json!({}),
            output: json!({}),
            query: json!({}),
            answer: json!({}),
        };
        let document = document(OpenApi::default(), &types, &declared);
        assert!(document["paths"][EVENTS]["get"]["responses"]["410"].is_object());
        let codes = &document["components"]["schemas"]["Problem"]["properties"]["code"]["enum"];
        assert!(codes.as_array().unwrap().contains(&json!("other_history")));
    }

    #[test]
    fn an_own_route_has_its_declared_role_and_may_have_own_codes() {
        let document = described();
        assert_eq!(document["info"]["title"], "Tokens");
        assert_eq!(document["paths"]["/tokens"]["get"]["x-role"], "read");
        let code = &document["components"]["schemas"]["Problem"]["properties"]["code"];
        assert!(code["type"] == "string" && code["enum"].is_null(), "{code}");
    }
}
