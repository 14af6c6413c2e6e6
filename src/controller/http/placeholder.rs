//! Placeholders in the fields that the server sets.
//!
//! Some clients send every field of a record, and fill the server's fields with `""`, null, 0 or a
//! word. Requests ignore most of these fields. In the others, a client may also give a real value,
//! so this module removes the placeholders before the request is parsed.

use serde_json::{Map, Value};
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{AnyOfBuilder, ObjectBuilder, Schema, SchemaType, Type};
use yakt_metadata::Uuid;

/// The type of a field that the server sets, unless the request gives a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ServerField {
    /// Everything but a UUID is a placeholder.
    Uuid,
    /// `""` and 0 are placeholders. Another text may be a misspelled choice, and is refused.
    Choice,
    /// A text without digits is a placeholder. 0 is a legal value, so it is a placeholder only in a
    /// request that leaves another of the server's fields blank.
    Number,
    /// The request ignores the field.
    Ignored,
}

impl ServerField {
    fn is_placeholder(self, value: &Value, is_template: bool) -> bool {
        match (self, value) {
            (Self::Uuid, Value::String(text)) => Uuid::try_parse(text).is_err(),
            (Self::Uuid | Self::Ignored, _) => true,
            (Self::Choice, _) => is_blank(value),
            (Self::Number, Value::String(text)) if text == "0" => is_template,
            (Self::Number, Value::String(text)) => !text.contains(|c: char| c.is_ascii_digit()),
            (Self::Number, _) => is_template && is_blank(value),
        }
    }

    /// `values`, the schema of the field's real values, together with its placeholders.
    pub(super) fn schema(self, values: RefOr<Schema>) -> RefOr<Schema> {
        let placeholder = match self {
            Self::Uuid | Self::Ignored => ObjectBuilder::new().schema_type(SchemaType::AnyValue),
            Self::Choice => ObjectBuilder::new()
                .schema_type(SchemaType::from_iter([Type::String, Type::Integer]))
                .enum_values(Some([Value::from(""), Value::from(0)])),
            Self::Number => {
                ObjectBuilder::new().schema_type(Type::String).pattern(Some("^[^0-9]*$"))
            }
        };
        let placeholder = placeholder.description(Some("A placeholder. It counts as no value."));
        AnyOfBuilder::new().item(values).item(placeholder).into()
    }
}

/// Removes the placeholders from the `fields` of a record. `timestamp` is that of its envelope.
pub(super) fn remove(
    fields: &mut Map<String, Value>,
    server_fields: &[(&str, ServerField)],
    timestamp: Option<&Value>,
) {
    let others = server_fields.iter().filter(|(_, field)| *field != ServerField::Number);
    let is_template =
        others.filter_map(|(name, _)| fields.get(*name)).chain(timestamp).any(is_blank);
    // A broker with a session relies on its own id, for safe retries.
    let has_session = fields.get("sessionTimeoutMs").is_some_and(|it| !it.is_null());
    let is_meant = |value: &Value| has_session && value.as_str().is_some_and(resembles_an_id);
    for (name, field) in server_fields {
        let is_placeholder = |value| field.is_placeholder(value, is_template) && !is_meant(value);
        if fields.get(*name).is_some_and(is_placeholder) {
            fields.remove(*name);
        }
    }
}

/// Whether `text` looks like a damaged UUID, or like one in Kafka's form of 22 characters.
fn resembles_an_id(text: &str) -> bool {
    text.len() >= 20 && text.contains(|c: char| c.is_ascii_digit() || c.is_ascii_uppercase())
}

fn is_blank(value: &Value) -> bool {
    value.as_str() == Some("") || value.as_f64() == Some(0.0)
}
