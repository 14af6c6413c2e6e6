//! Changes the parts of a service's description that validators and generators of clients refuse.
//!
//! utoipa writes them for ordinary Rust types. Every change keeps the meaning.

use serde_json::{Value, json};

use super::schemas::{Schemas, pointer};

/// Gives each response of `document` a description, without which the document is invalid.
#[inline]
pub(super) fn describe_responses(document: &mut Value) {
    let operations = parts(document.get_mut("paths")).flat_map(|path| parts(Some(path)));
    operations.for_each(describe_each);
    document.get_mut("components").into_iter().for_each(describe_each);
}

#[inline]
fn describe_each(owner: &mut Value) {
    let responses = owner.get_mut("responses").and_then(Value::as_object_mut);
    for (status, response) in responses.into_iter().flatten() {
        if let Some(response) = response.as_object_mut().filter(|it| !it.contains_key("$ref")) {
            let status = status.parse::<axum::http::StatusCode>().ok();
            let reason = status.and_then(|it| it.canonical_reason()).unwrap_or("The answer");
            response.entry("description").or_insert_with(|| format!("{reason}.").into());
        }
    }
}

/// Rewrites `schema`, whose name is `base`. A generator makes a class of each variant, and needs a
/// name for it. So the variant `Pay` of `Command` moves into `named` as `CommandPay`, and its fields
/// as `CommandPayFields`.
#[inline]
pub(super) fn rewrite(schema: &mut Value, base: &str, named: &mut Schemas) {
    let Some(object) = schema.as_object_mut() else { return };
    // A tuple. Generators do not read `false` as a schema.
    if object.get("items") == Some(&Value::Bool(false)) {
        let length = object.get("prefixItems").and_then(Value::as_array).map_or(0, Vec::len);
        object.remove("items");
        object.extend(["minItems", "maxItems"].map(|limit| (limit.to_owned(), length.into())));
    }
    for (place, choice) in (1..).zip(parts(object.get_mut("oneOf"))) {
        let label = label_of(choice);
        let name = label.as_deref().map_or_else(|| base.to_owned(), |it| joined(base, it));
        let is_object = choice.get("properties").is_some();
        let name = if label.is_none() && is_object { format!("{base}{place}") } else { name };
        for content in parts(choice.get_mut("properties")) {
            rewrite(content, &name, named);
            if content.get("properties").is_some() {
                hoist(content, format!("{name}Fields"), named);
            }
        }
        rewrite(choice, &name, named);
        if label.is_some() || is_object {
            hoist(choice, name, named);
        }
    }
    for (key, value) in object {
        match key.as_str() {
            "allOf" | "anyOf" | "prefixItems" => {
                parts(Some(value)).for_each(|it| rewrite(it, base, named));
            }
            "properties" => {
                for (field, it) in value.as_object_mut().into_iter().flatten() {
                    rewrite(it, &joined(base, field), named);
                }
            }
            "items" | "additionalProperties" => rewrite(value, base, named),
            _ => {}
        }
    }
}

/// The name of the variant that `choice` describes, in any of serde's forms with a tag.
#[inline]
fn label_of(choice: &Value) -> Option<String> {
    let only = |it: &Value| match it["enum"].as_array()?.as_slice() {
        [Value::String(name)] => Some(name.clone()),
        _ => None,
    };
    let fields = choice["properties"].as_object();
    only(choice)
        .or_else(|| fields?.values().find_map(only))
        .or_else(|| fields.filter(|it| it.len() == 1)?.keys().next().cloned())
        .or_else(|| choice["allOf"].as_array()?.iter().rev().find_map(label_of))
}

/// Moves `schema` into `named`, and leaves a reference.
#[inline]
fn hoist(schema: &mut Value, mut name: String, named: &mut Schemas) {
    while named.get(&name).is_some_and(|other| other != schema) {
        name.push_str("Variant");
    }
    let reference = json!({ "$ref": pointer(&name) });
    named.insert(name, std::mem::replace(schema, reference));
}

/// `Command` and `pay-all` become `CommandPayAll`.
#[inline]
fn joined(base: &str, label: &str) -> String {
    let words = label.split(|it: char| !it.is_ascii_alphanumeric()).filter(|it| !it.is_empty());
    words.fold(base.to_owned(), |name, word| name + &word[..1].to_ascii_uppercase() + &word[1..])
}

/// The items of a list, or the values of an object.
#[inline]
fn parts(value: Option<&mut Value>) -> std::vec::IntoIter<&mut Value> {
    let parts = value.map_or_else(Vec::new, |value| match value {
        Value::Array(list) => list.iter_mut().collect(),
        Value::Object(object) => object.values_mut().collect(),
        _ => Vec::new(),
    });
    parts.into_iter()
}
