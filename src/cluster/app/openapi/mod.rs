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
use yakt_base::access::Need;

use self::calls::{CALLS, Call, Content, DOCUMENT, GAPS, PAGE, RULES, SERVICE};
use self::schemas::Schemas;
use super::protocol::EVENTS;
use super::{App, Events};
use crate::env::{Env, TokioEnv};
use crate::http::access::{declarations, declare_built_in};
use crate::http::description::{add_roles, responses};
use crate::http::operation::Document;
use crate::http::{Code, add_cluster_operations, docs, protect_library, with_method_fallback};
use crate::node::Node;

mod calls;
mod portable;
mod schemas;

/// The extension in which [`describe_events`] leaves the type of the events, and its parts.
const EVENT: &str = "x-yakt-event";

/// The routes `/openapi.json` and `/docs`, which describe the API of `A` and of its cluster. They
/// are open to callers without credentials. `Program::openapi` adds them to a service's program.
///
/// `own` gives the title and the version, and may describe the service's [own routes](App::routes).
/// The service must depend on `utoipa` 6 itself.
///
/// ```no_run
/// # use yakt_cluster::yakt;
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
        format!("{:#}", document(own, Types::of::<A>(), &declarations(&described)))
    }));
    let document = move |request: Request| {
        std::future::ready(docs::document(String::clone(&text).into(), request.extensions()))
    };
    let router = Router::new().route(DOCUMENT, get(document)).route(PAGE, get(docs::PAGE));
    protect_library(node, with_method_fallback(router))
}

/// Adds the type of the events of `A` to `own`, for [`openapi_router`]. Only a program with its own
/// `main` needs this.
pub fn describe_events<A: Events<Event: ToSchema>>(own: OpenApi) -> OpenApi {
    with_event::<A::Event>(own)
}

fn with_event<T: ToSchema>(mut own: OpenApi) -> OpenApi {
    let mut named = Schemas::new();
    let event = json!({ "schema": schemas::of::<T>(&mut named), "named": named });
    own.extensions.get_or_insert_default().insert(EVENT.to_owned(), event);
    own
}

/// The schemas of a service.
#[derive(Default)]
struct Types {
    command: Value,
    output: Value,
    query: Value,
    answer: Value,
    /// `null` if it is unknown.
    event: Value,
    /// The schemas to which these refer.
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
            event: Value::Null,
            named,
        }
    }

    /// Takes the schemas out of the service's `document`, and makes all of them portable.
    #[inline]
    fn absorb(&mut self, document: &mut Value) {
        let mut event =
            document.as_object_mut().and_then(|it| it.remove(EVENT)).unwrap_or_default();
        self.event = event["schema"].take();
        let own = document.pointer_mut("/components/schemas");
        for more in [event.get_mut("named"), own].into_iter().flatten() {
            self.named.extend(more.as_object_mut().map(std::mem::take).unwrap_or_default());
        }
        let Self { command, output, query, answer, event, named } = self;
        for (name, mut schema) in named.clone() {
            portable::rewrite(&mut schema, &name, named);
            named.insert(name, schema);
        }
        let names = ["Command", "Output", "Query", "Answer", "Event"];
        for (schema, name) in [command, output, query, answer, event].into_iter().zip(names) {
            portable::rewrite(schema, name, named);
        }
    }

    #[inline]
    fn schema(&self, content: Content) -> Value {
        match content {
            Content::Command => self.command.clone(),
            Content::Output => self.output.clone(),
            Content::Query => self.query.clone(),
            Content::Answer => self.answer.clone(),
            Content::Event if self.event.is_null() => json!({}),
            Content::Event => self.event.clone(),
            Content::Object => json!({ "type": "object" }),
            Content::Text(_) | Content::Stream(_) => json!({ "type": "string" }),
        }
    }

    #[inline]
    fn content(&self, content: Content) -> Value {
        let schema = self.schema(content);
        match content {
            Content::Text(media) => json!({ media: { "schema": schema } }),
            Content::Stream(data) => {
                let stream = json!({ "schema": schema, "x-data-schema": self.schema(*data) });
                json!({ "text/event-stream": stream })
            }
            _ => json!({ "application/json": { "schema": schema } }),
        }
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
fn document(mut own: OpenApi, mut types: Types, declared: &[(Method, String, Need)]) -> Value {
    add_roles(&mut own, declared);
    let with_role = |call: &'static Call| {
        let (.., need) = declared.iter().find(|(method, path, _)| {
            path == call.path && method.as_str().eq_ignore_ascii_case(call.method)
        })?;
        Some((call, call.need.unwrap_or(*need)))
    };
    // A service without events may have its own `/events`.
    let is_of_library = |call: &&Call| call.path != EVENTS || !own.paths.paths.contains_key(EVENTS);
    let calls: Vec<_> = CALLS.iter().filter(is_of_library).filter_map(with_role).collect();
    let mut library = library_part(declared, &calls);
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
    portable::describe_responses(&mut document);
    types.absorb(&mut document);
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

/// The routes of the cluster and of `calls`, without the service's types.
#[inline]
fn library_part(declared: &[(Method, String, Need)], calls: &[(&Call, Need)]) -> Value {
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
    let mut cluster = Document::new(declared);
    add_cluster_operations::<TokioEnv>(&mut cluster);
    fill(&mut document, cluster.finish(&[Code::BUILT_IN, GAPS].concat()));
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
        until: yakt_base::machine::Timestamp,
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
            event: Value::Null,
            named,
        };
        let declared =
            [(Method::GET, "/tokens"), (Method::POST, "/propose"), (Method::POST, "/query")];
        document(
            Api::openapi(),
            types,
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
    fn a_response_without_a_description_gets_one() {
        assert_eq!(
            described()["paths"]["/tokens"]["get"]["responses"]["200"]["description"],
            "OK."
        );
    }

    #[test]
    #[expect(dead_code, reason = "only the schemas are used")]
    fn each_variant_has_a_name_and_a_tuple_has_a_length() {
        #[derive(serde::Serialize, ToSchema)]
        #[serde(rename_all = "kebab-case")]
        enum Order {
            CloseAll,
            Pay { to: (u8, String) },
            Give(OrderPay),
        }
        #[derive(serde::Serialize, ToSchema)]
        #[serde(tag = "type")]
        enum OrderPay {
            Gift { amount: u8 },
        }
        let mut types = Types::default();
        types.command = schemas::of::<Order>(&mut types.named);
        let document = document(OpenApi::default(), types, &[]);
        let named = &document["components"]["schemas"];
        let choices = |name: &str| {
            let all = named[name]["oneOf"].as_array().unwrap().iter();
            all.map(|it| it["$ref"].as_str().unwrap().rsplit('/').next().unwrap())
                .collect::<Vec<_>>()
        };
        assert_eq!(choices("Order"), ["OrderCloseAll", "OrderPayVariant", "OrderGive"]);
        assert_eq!(choices("OrderPay"), ["OrderPayGift"]);
        let fields = &named["OrderPayVariant"]["properties"]["pay"]["$ref"];
        assert_eq!(fields, "#/components/schemas/OrderPayFields");
        let pair = &named["OrderPayFields"]["properties"]["to"];
        assert!(
            pair["items"].is_null() && pair["minItems"] == 2 && pair["maxItems"] == 2,
            "{pair}"
        );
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
        let document =
            document(with_event::<Token>(OpenApi::default()), Types::default(), &declared);
        let stream = &document["paths"][EVENTS]["get"]["responses"]["200"]["content"];
        let data = &stream["text/event-stream"]["x-data-schema"];
        assert_eq!(data["$ref"], "#/components/schemas/Token");
        assert_eq!(document["components"]["schemas"]["Token"]["required"], json!(["until"]));
        assert!(document[EVENT].is_null());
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
