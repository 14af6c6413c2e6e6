//! Measures how much of the HTTP contract a sweep (a run of many seeds) has exercised. The document
//! [`openapi()`] describes this contract.
//!
//! The document is split into *points*. A point is an operation, one of its answers, an error code,
//! or one form of a field or parameter. Examples of forms are an integer, a UUID, `null` and an
//! enum value. Each run records which points occur in its requests and answers. A sweep with
//! `--coverage` fails if any point is never reached.
//!
//! Errors that depend on the rules of an operation are separate points for each operation. These
//! are 404, 409, and 400 with one of the codes in `INVALID`. All other errors come from code that
//! all operations share, so each of them is a single point.
//!
//! Two scenarios share the points. `fleet` must reach those in [`FLEET`], and `swarm` the others.
//! [`EXCEPTIONS`] lists the points that no run reaches, each with the reason.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use serde_json::Value;
use yakt_controller::http::openapi;
use yakt_metadata::RejectionCode;
use yakt_sim_engine::record::Blame;
use yakt_sim_engine::record::exchanges::Exchange;

mod lists;

pub(crate) use self::lists::{EXCEPTIONS, FLEET};

/// Number of `swarm` seeds within which every point of `swarm` must be reached.
pub const SEEDS: u64 = 400;

/// Number of `fleet` seeds within which every point of `fleet` must be reached.
pub(crate) const FLEET_SEEDS: u64 = 200;

/// The state machine's rejection codes with status 400 that are counted per operation: see
/// `RejectionKind::Invalid`.
const INVALID: [&str; 4] =
    ["invalid_replicas", "invalid_isr", "invalid_leader", "invalid_reassignment"];

/// The points of the document.
static POINTS: LazyLock<Contract> = LazyLock::new(Contract::read);

/// The forms that a field or a parameter can take.
type Forms = BTreeSet<String>;

#[derive(Debug, Default)]
struct Operation {
    /// `GET /a/{b}`
    name: String,
    /// The fields of the body, by name. Omits the fields of the optional record envelope around the
    /// body.
    fields: BTreeMap<String, Forms>,
    /// The query parameters, by name.
    query: BTreeMap<String, Forms>,
    /// The forms of the path's parameter, if there is one.
    path: Option<Forms>,
    takes_key: bool,
    takes_record: bool,
}

#[derive(Debug, Default)]
struct Contract {
    operations: Vec<Operation>,
    /// Every error code that the document lists for some operation.
    codes: BTreeSet<String>,
    points: BTreeSet<String>,
}

/// Returns `schema`, or the schema that it refers to.
fn resolve<'a>(document: &'a Value, schema: &'a Value) -> &'a Value {
    let reference = schema["$ref"].as_str().and_then(|reference| reference.strip_prefix('#'));
    reference.and_then(|pointer| document.pointer(pointer)).unwrap_or(schema)
}

/// The forms that `schema` allows.
fn forms(document: &Value, schema: &Value) -> Forms {
    let schema = resolve(document, schema);
    let mut found = Forms::new();
    for choice in ["anyOf", "oneOf"].iter().filter_map(|key| schema[key].as_array()).flatten() {
        found.extend(forms(document, choice));
    }
    if let Some(values) = schema["enum"].as_array() {
        let shown = |text| if str::is_empty(text) { "\"\"" } else { text };
        found.extend(values.iter().filter_map(Value::as_str).map(|text| shown(text).to_owned()));
        return found;
    }
    let types: Vec<&str> = match &schema["type"] {
        Value::String(one) => vec![one],
        Value::Array(several) => several.iter().filter_map(Value::as_str).collect(),
        _ => Vec::new(),
    };
    for kind in types {
        match kind {
            "array" => found.extend(forms(document, &schema["items"])),
            "string" if schema["format"] == "uuid" => {
                found.insert("uuid".to_owned());
            }
            kind => {
                found.insert(kind.to_owned());
            }
        }
    }
    found
}

/// The forms of `value`. `allowed` decides ambiguous cases, such as UUID or plain string.
fn forms_of(value: &Value, allowed: &Forms) -> Forms {
    let one = |form: &str| Forms::from([form.to_owned()]);
    match value {
        Value::Null => one("null"),
        Value::Number(_) if allowed.contains("integer") => one("integer"),
        Value::Number(_) => one("number"),
        Value::String(text) if text.is_empty() => one("\"\""),
        Value::String(text) if allowed.contains(text) => one(text),
        Value::String(text) if allowed.contains("uuid") && uuid::Uuid::parse_str(text).is_ok() => {
            one("uuid")
        }
        Value::String(_) => one("string"),
        Value::Array(items) => items.iter().flat_map(|item| forms_of(item, allowed)).collect(),
        Value::Bool(_) => one("boolean"),
        Value::Object(_) => one("object"),
    }
}

/// Returns the properties of the plain request body, and whether the body may also be wrapped in a
/// record envelope.
fn properties<'a>(document: &'a Value, body: &'a Value) -> (Option<&'a Value>, bool) {
    let schema = resolve(document, &body["content"]["application/json"]["schema"]);
    let choices = schema["anyOf"].as_array();
    let is_envelope = |choice: &&Value| choice["properties"]["fields"].is_object();
    let takes_record = choices.is_some_and(|choices| choices.iter().any(|one| is_envelope(&one)));
    let flat = choices.and_then(|choices| choices.iter().find(|choice| !is_envelope(choice)));
    let flat = flat.map_or(schema, |flat| resolve(document, flat));
    (Some(&flat["properties"]).filter(|properties| properties.is_object()), takes_record)
}

impl Contract {
    fn read() -> Self {
        let document: Value = serde_json::from_str(openapi()).unwrap_or_default();
        let mut contract = Self::default();
        for (path, methods) in document["paths"].as_object().into_iter().flatten() {
            for (method, described) in methods.as_object().into_iter().flatten() {
                contract.add(&document, &format!("{} {path}", method.to_uppercase()), described);
            }
        }
        let codes = &document["components"]["schemas"]["Problem"]["properties"]["code"]["enum"];
        let codes = codes.as_array().into_iter().flatten().filter_map(Value::as_str);
        // The state machine has rejections for commands that no operation proposes yet.
        let is_rejection = |code: &str| RejectionCode::ALL.iter().any(|it| it.as_str() == code);
        let is_returned = |code: &&str| contract.codes.contains(*code) || !is_rejection(code);
        let points: Vec<_> = codes.filter(is_returned).map(|code| format!("code {code}")).collect();
        contract.points.extend(points);
        contract
    }

    fn add(&mut self, document: &Value, name: &str, described: &Value) {
        let mut operation = Operation { name: name.to_owned(), ..Operation::default() };
        for parameter in described["parameters"].as_array().into_iter().flatten() {
            let parameter = resolve(document, parameter);
            let forms = forms(document, &parameter["schema"]);
            let parameter_name = parameter["name"].as_str().unwrap_or_default().to_owned();
            match parameter["in"].as_str() {
                Some("path") => operation.path = Some(forms),
                Some("query") => {
                    operation.query.insert(parameter_name, forms);
                }
                _ => operation.takes_key |= parameter_name.eq_ignore_ascii_case("idempotency-key"),
            }
        }
        let (fields, takes_record) = properties(document, &described["requestBody"]);
        operation.takes_record = takes_record;
        for (field, schema) in fields.and_then(Value::as_object).into_iter().flatten() {
            operation.fields.insert(field.clone(), forms(document, schema));
        }
        self.points.extend(operation.points());
        for (status, answer) in described["responses"].as_object().into_iter().flatten() {
            let answer = resolve(document, answer);
            if status.starts_with('2') {
                self.points.insert(format!("{name} answers {status}"));
            }
            let text = answer["description"].as_str().unwrap_or_default();
            // Each line of the description begins with a code in backticks.
            let codes = text.lines().filter_map(|line| line.strip_prefix("- `")?.split_once('`'));
            for (code, _) in codes {
                self.codes.insert(code.to_owned());
                self.points.extend(error_point(name, status, code));
            }
        }
        self.operations.push(operation);
    }

    /// The operation for `method` and `path`, and the value of the path's parameter.
    fn operation<'a>(&self, method: &str, path: &'a str) -> Option<(&Operation, Option<&'a str>)> {
        self.operations.iter().find_map(|operation| {
            let (known, template) = operation.name.split_once(' ')?;
            let (start, end) = template.split_once('{').unwrap_or((template, ""));
            let (is_template, end) =
                end.split_once('}').map_or((false, ""), |(_, end)| (true, end));
            let rest = path.strip_prefix(start)?.strip_suffix(end).filter(|_| known == method)?;
            let fits =
                if is_template { !rest.is_empty() && !rest.contains('/') } else { rest.is_empty() };
            fits.then_some((operation, is_template.then_some(rest)))
        })
    }
}

/// The point for this error of `operation`. `None` if the error is not counted per operation.
fn error_point(operation: &str, status: &str, code: &str) -> Option<String> {
    let is_own = matches!(status, "404" | "409") || INVALID.contains(&code);
    is_own.then(|| format!("{operation} answers {status} {code}"))
}

impl Operation {
    /// The points that requests for this operation can reach.
    fn points(&self) -> Vec<String> {
        let name = &self.name;
        let mut points = vec![format!("{name} is asked")];
        if self.takes_key {
            points.push(format!("{name} with a key"));
        }
        if self.takes_record {
            points.push(format!("{name} in an envelope"));
        }
        for form in self.path.iter().flatten() {
            points.push(format!("{name} by {form}"));
        }
        for (parameter, forms) in &self.query {
            points.extend(forms.iter().map(|form| format!("{name} with {parameter}={form}")));
        }
        for (field, forms) in &self.fields {
            points.extend(forms.iter().map(|form| format!("{name} with {field}: {form}")));
        }
        points
    }

    /// The points that the request in `exchange` reaches.
    fn points_of(&self, exchange: &Exchange, parameter: Option<&str>) -> BTreeSet<String> {
        let name = &self.name;
        let request = &exchange.request;
        let mut points = BTreeSet::from([format!("{name} is asked")]);
        if request.key.is_some() {
            points.insert(format!("{name} with a key"));
        }
        if let (Some(allowed), Some(parameter)) = (&self.path, parameter) {
            let value = match parameter.parse::<f64>() {
                Ok(number) => Value::from(number),
                Err(_) => Value::from(parameter),
            };
            points.extend(forms_of(&value, allowed).iter().map(|form| format!("{name} by {form}")));
        }
        let query = request.path.split_once('?').map(|(_, query)| query).unwrap_or_default();
        for (parameter, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
            let Some(allowed) = self.query.get(parameter) else { continue };
            let number = match value.parse::<u64>() {
                Ok(number) if allowed.contains("integer") => Some(Value::from(number)),
                _ if allowed.contains("boolean") => value.parse::<bool>().ok().map(Value::from),
                _ if allowed.contains("number") => value.parse::<f64>().ok().map(Value::from),
                _ => None,
            };
            let value = number.unwrap_or_else(|| Value::from(value));
            let forms = forms_of(&value, allowed);
            points.extend(forms.iter().map(|form| format!("{name} with {parameter}={form}")));
        }
        let Some(body) = &request.body else { return points };
        let is_envelope = self.takes_record && body["fields"].is_object();
        if is_envelope {
            points.insert(format!("{name} in an envelope"));
        }
        let fields = if is_envelope { &body["fields"] } else { body };
        for (field, allowed) in &self.fields {
            if let Some(value) = fields.get(field) {
                let forms = forms_of(value, allowed);
                points.extend(forms.iter().map(|form| format!("{name} with {field}: {form}")));
            }
        }
        points
    }
}

/// The points that `exchanges` reach.
#[must_use]
pub(crate) fn reached(exchanges: &[Exchange]) -> BTreeSet<String> {
    let mut reached = BTreeSet::new();
    for exchange in exchanges {
        let method = exchange.request.method.as_str();
        let operation = POINTS.operation(method, exchange.path());
        // The fields of a request that breaks the contract on purpose do not count.
        let is_sound = exchange.request.refusal.is_none();
        if let Some((operation, parameter)) = operation.filter(|_| is_sound) {
            reached.extend(operation.points_of(exchange, parameter));
        }
        let Some(Ok(answer)) = &exchange.answer else { continue };
        let status = answer.status.as_str();
        if let Some(code) = answer.body["code"].as_str() {
            reached.insert(format!("code {code}"));
            if let Some((operation, _)) = operation {
                reached.extend(error_point(&operation.name, status, code));
            }
        } else if let Some((operation, _)) = operation {
            reached.insert(format!("{} answers {status}", operation.name));
        }
    }
    reached.retain(|point| POINTS.points.contains(point));
    reached
}

/// Checks that each success has a status that the document lists for the operation.
///
/// # Errors
///
/// The first success with another status.
pub(crate) fn check(exchanges: &[Exchange]) -> Result<(), Blame> {
    for (number, exchange) in exchanges.iter().enumerate() {
        let operation = POINTS.operation(exchange.request.method.as_str(), exchange.path());
        let (Some((operation, _)), Some(Ok(answer))) = (operation, &exchange.answer) else {
            continue;
        };
        let answered = format!("{} answers {}", operation.name, answer.status.as_str());
        // An operation that creates answers 200 only to a check.
        let creates = POINTS.points.contains(&format!("{} answers 201", operation.name));
        let is_listed = POINTS.points.contains(&answered)
            && (!creates || (answer.status == 200) == exchange.only_validates());
        if answer.status.is_success() && !is_listed {
            return Err((
                number,
                format!("{answered}, but the contract does not list this status"),
            ));
        }
    }
    Ok(())
}

/// The points that a sweep of `seeds` seeds of `swarm` must reach.
#[must_use]
pub(crate) fn due_in_swarm(seeds: u64) -> Vec<String> {
    if seeds < SEEDS { Vec::new() } else { due(|point| !is_of_fleet(point)) }
}

/// The points that a sweep of `seeds` seeds of `fleet` must reach.
#[must_use]
pub(crate) fn due_in_fleet(seeds: u64) -> Vec<String> {
    if seeds < FLEET_SEEDS { Vec::new() } else { due(is_of_fleet) }
}

fn is_of_fleet(point: &str) -> bool {
    point.contains(" with validateOnly") || FLEET.iter().any(|start| point.starts_with(start))
}

/// The chosen points, without the [`EXCEPTIONS`].
fn due(is_chosen: impl Fn(&str) -> bool) -> Vec<String> {
    let is_due = |point: &&String| {
        let is_elsewhere = lists::ELSEWHERE.iter().any(|start| point.starts_with(start));
        is_chosen(point) && !is_elsewhere && !EXCEPTIONS.iter().any(|(end, _)| point.ends_with(end))
    };
    POINTS.points.iter().filter(is_due).cloned().collect()
}

#[cfg(test)]
mod tests {
    use yakt_sim_engine::record::request::Request;

    use super::*;
    use crate::SYSTEM;

    #[test]
    fn the_document_has_points_of_every_sort() {
        for point in [
            "POST /create_partition with replicas: uuid",
            "POST /create_partition with leader: \"\"",
            "PUT /update_broker with brokerStatus: UNFENCED",
            "PUT /update_broker with internalUUID: uuid",
            "POST /register_broker with brokerPort: string",
            "POST /register_broker in an envelope",
            "GET /get_broker_by_id/{broker_id} by uuid",
            "GET /client_mgmt/{previous_offset} with mode=diff",
            "DELETE /unregister_broker/{broker_id} with a key",
            "POST /create_partition answers 400 invalid_isr",
            "POST /cluster/snapshot answers 204",
            "code outcome_unknown",
        ] {
            assert!(POINTS.points.contains(point), "{point} is not in {:#?}", POINTS.points);
        }
    }

    #[test]
    fn every_exception_and_every_point_of_the_fleet_exists() {
        for (end, _) in EXCEPTIONS {
            assert!(POINTS.points.iter().any(|point| point.ends_with(end)), "{end}");
        }
        for start in FLEET {
            assert!(POINTS.points.iter().any(|point| point.starts_with(start)), "{start}");
        }
    }

    #[test]
    fn each_scenario_has_its_own_points() {
        let (swarm, fleet) = (due_in_swarm(SEEDS), due_in_fleet(FLEET_SEEDS));
        assert!(swarm.contains(&"code no_leader".to_owned()));
        assert!(fleet.contains(&"POST /broker_heartbeat is asked".to_owned()));
        assert!(fleet.iter().all(|point| !swarm.contains(point)));
        assert_eq!(due_in_fleet(FLEET_SEEDS - 1), Vec::<String>::new());
    }

    #[test]
    fn a_request_shows_its_fields_and_an_answer_its_code() {
        let body = serde_json::json!({ "fields": { "brokerId": 1, "brokerStatus": "FENCED" } });
        let problem = serde_json::json!({ "code": "stale_epoch" });
        let answered = Exchange::answered(1, "", 409, problem);
        let update = Exchange { request: Request::post("/update_broker", body), ..answered };
        let reached = reached(&[update]);
        for point in [
            "POST /update_broker is asked",
            "POST /update_broker in an envelope",
            "POST /update_broker with brokerId: integer",
            "POST /update_broker with brokerStatus: FENCED",
            "POST /update_broker answers 409 stale_epoch",
            "code stale_epoch",
        ] {
            assert!(reached.contains(point), "{point} is not in {reached:?}");
        }
        assert_eq!(reached.len(), 6, "{reached:?}");
    }

    #[test]
    fn a_success_with_another_status_is_caught() {
        let created = |status| {
            let answered = Exchange::answered(1, "", status, Value::Null);
            let request = Request::post("/register_broker", Value::Null);
            [Exchange { request, ..answered }]
        };
        assert_eq!(check(&created(201)), Ok(()));
        assert!(check(&created(200)).unwrap_err().1.contains("answers 200"));
    }

    #[test]
    fn a_sweep_of_few_seeds_needs_no_point() {
        assert_eq!(SYSTEM.points_due(SEEDS - 1), Vec::<String>::new());
        assert!(!SYSTEM.points_due(SEEDS).is_empty());
    }
}
