//! Deserializes JSON values, with error messages written for API users.
//!
//! An error names the field, the value and the allowed values:
//!
//! ```text
//! brokerPort: 99999 is not a port (1 to 65535)
//! replicas[1]: "x" is not a broker (its integer id or its internalUUID)
//! ```
//!
//! The description of the allowed values comes from the `expecting` method of the type's visitor.

use std::fmt::{self, Display};

use serde::de::value::{MapAccessDeserializer, StrDeserializer};
use serde::de::{
    self, Deserialize, DeserializeSeed, Deserializer, Expected, IntoDeserializer, MapAccess,
    SeqAccess, Unexpected, Visitor,
};
use serde_json::{Map, Value};

use crate::quote::quoted;

/// Reads a `T` from `value`.
pub fn read<'a, T: Deserialize<'a>>(value: &'a Value) -> Result<T, FieldError> {
    T::deserialize(Reader(value))
}

/// The field that could not be read, and the reason.
#[derive(Debug)]
pub struct FieldError {
    /// The path in JavaScript's notation, such as `replicas[1]`.
    path: String,
    reason: String,
}

impl FieldError {
    fn new(reason: impl Display) -> Self {
        Self { path: String::new(), reason: reason.to_string() }
    }

    /// Prepends `place`, a key or a list index, to the error's path.
    fn inside(mut self, place: &str) -> Self {
        let separator = if self.path.is_empty() || self.path.starts_with('[') { "" } else { "." };
        self.path = format!("{place}{separator}{}", self.path);
        self
    }
}

impl Display for FieldError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.path.is_empty() {
            write!(f, "{}: ", self.path)?;
        }
        f.write_str(&self.reason)
    }
}

impl std::error::Error for FieldError {}

impl de::Error for FieldError {
    fn custom<T: Display>(reason: T) -> Self {
        Self::new(reason)
    }

    fn invalid_type(seen: Unexpected<'_>, expected: &dyn Expected) -> Self {
        let seen = match seen {
            Unexpected::Bool(value) => value.to_string(),
            Unexpected::Unsigned(value) => value.to_string(),
            Unexpected::Signed(value) => value.to_string(),
            Unexpected::Float(value) => Value::from(value).to_string(),
            Unexpected::Str(text) => quoted(text),
            Unexpected::Unit | Unexpected::Option => "null".to_owned(),
            Unexpected::Seq => "a list".to_owned(),
            Unexpected::Map => "an object".to_owned(),
            other => other.to_string(),
        };
        let expected = expected.to_string();
        Self::new(format_args!("{seen} is not {}", in_words(&expected)))
    }

    fn invalid_value(seen: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::invalid_type(seen, expected)
    }

    fn unknown_variant(seen: &str, expected: &'static [&'static str]) -> Self {
        Self::new(format_args!("{} is not one of {}", quoted(seen), expected.join(", ")))
    }

    fn missing_field(field: &'static str) -> Self {
        Self::new("the field is missing, and required").inside(field)
    }
}

/// Translates serde's names for standard types, such as `u8`, into words for API users.
fn in_words(expected: &str) -> &str {
    match expected {
        "u8" => "an integer from 0 to 255",
        "u16" => "an integer from 0 to 65535",
        "u32" => "an integer from 0 to 4294967295",
        "u64" => "an integer of 0 or more",
        "f64" => "a number",
        "a boolean" => "true or false",
        "a sequence" => "a list",
        "a map" => "an object",
        other => other,
    }
}

/// Deserializes a value. Its errors are [`FieldError`]s.
struct Reader<'a>(&'a Value);

impl<'a> Deserializer<'a> for Reader<'a> {
    type Error = FieldError;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, FieldError> {
        match self.0 {
            Value::Null => visitor.visit_unit(),
            Value::Bool(value) => visitor.visit_bool(*value),
            Value::Number(number) => match (number.as_u64(), number.as_i64()) {
                (Some(number), _) => visitor.visit_u64(number),
                (None, Some(number)) => visitor.visit_i64(number),
                (None, None) => {
                    let number = number.as_f64().unwrap_or(f64::NAN);
                    match whole(number) {
                        Some(number) => visitor.visit_u64(number),
                        None => visitor.visit_f64(number),
                    }
                }
            },
            Value::String(text) => visitor.visit_borrowed_str(text),
            Value::Array(items) => visitor.visit_seq(Items { items: items.iter(), index: 0 }),
            Value::Object(object) => visitor.visit_map(Members::of(object)),
        }
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, FieldError> {
        if self.0.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, FieldError> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'a>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, FieldError> {
        // A variant with fields is an object with one member, as in `{"Acquire": {"owner": 1}}`.
        if let Value::Object(object) = self.0
            && object.len() == 1
            && !object.values().any(Value::is_null)
        {
            return visitor.visit_enum(MapAccessDeserializer::new(Members::of(object)));
        }
        let Value::String(text) = self.0 else {
            let expected = format!("one of {}", variants.join(", "));
            return self.deserialize_any(Refuse(&expected)).map(|never| match never {});
        };
        let variant: StrDeserializer<'_, FieldError> = text.as_str().into_deserializer();
        visitor.visit_enum(variant)
    }

    serde::forward_to_deserialize_any! {
        <W: Visitor<'a>>
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit
        unit_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

/// `number` as an integer, if it is one. For JSON Schema, `7.0` is an integer.
fn whole(number: f64) -> Option<u64> {
    // Above 2⁵³, a float does not tell which integer was meant.
    const MAX: f64 = 9_007_199_254_740_992.0;
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "it is a whole number"
    )]
    let integer = || number as u64;
    ((0.0..MAX).contains(&number) && number.fract() == 0.0).then(integer)
}

/// Refuses every value.
struct Refuse<'a>(&'a str);

/// The type without values: [`Refuse`] never returns one.
enum Never {}

impl Visitor<'_> for Refuse<'_> {
    type Value = Never;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

struct Items<'a> {
    items: std::slice::Iter<'a, Value>,
    index: usize,
}

impl<'a> SeqAccess<'a> for Items<'a> {
    type Error = FieldError;

    fn next_element_seed<T: DeserializeSeed<'a>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, FieldError> {
        let Some(item) = self.items.next() else { return Ok(None) };
        let index = self.index;
        self.index += 1;
        let item = seed.deserialize(Reader(item));
        item.map(Some).map_err(|error| error.inside(&format!("[{index}]")))
    }
}

struct Members<'a> {
    members: serde_json::map::Iter<'a>,
    /// The member whose key was read.
    current: Option<(&'a str, &'a Value)>,
}

impl<'a> Members<'a> {
    fn of(object: &'a Map<String, Value>) -> Self {
        Self { members: object.iter(), current: None }
    }
}

impl<'a> MapAccess<'a> for Members<'a> {
    type Error = FieldError;

    fn next_key_seed<K: DeserializeSeed<'a>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, FieldError> {
        let Some((key, value)) = self.members.next() else { return Ok(None) };
        self.current = Some((key, value));
        let key: StrDeserializer<'_, FieldError> = key.as_str().into_deserializer();
        seed.deserialize(key).map(Some)
    }

    fn next_value_seed<T: DeserializeSeed<'a>>(&mut self, seed: T) -> Result<T::Value, FieldError> {
        let (key, value) = self.current.take().expect("serde reads a key before its value");
        seed.deserialize(Reader(value)).map_err(|error| error.inside(key))
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::json;

    use super::*;

    #[derive(Debug, Deserialize)]
    #[serde(rename_all = "camelCase")]
    #[expect(dead_code, reason = "the test reads only errors")]
    struct Order {
        order_id: u8,
        state: State,
        lines: Vec<Line>,
        note: Option<String>,
    }

    #[derive(Debug, Deserialize)]
    #[serde(rename_all = "UPPERCASE")]
    enum State {
        Open,
        Done,
    }

    #[derive(Debug, Deserialize)]
    #[expect(dead_code, reason = "the test reads only errors")]
    struct Line {
        price: f64,
    }

    #[test]
    fn a_variant_with_fields_is_an_object_with_one_member() {
        #[derive(Debug, PartialEq, Deserialize)]
        enum Command {
            Add { number: u8 },
            Reset,
        }
        let read = |value: Value| read::<Command>(&value).map_err(|error| error.to_string());
        assert_eq!(read(json!({ "Add": { "number": 7 } })), Ok(Command::Add { number: 7 }));
        for (value, error) in [
            (json!({ "Add": { "number": -1 } }), "Add.number: -1 is not an integer from 0 to 255"),
            (json!({ "Sub": {} }), "\"Sub\" is not one of Add, Reset"),
            (json!({ "Reset": null }), "an object is not one of Add, Reset"),
            (json!({ "Add": {}, "Reset": {} }), "an object is not one of Add, Reset"),
        ] {
            assert_eq!(read(value), Err(error.to_owned()));
        }
    }

    #[test]
    fn an_error_names_the_field_the_value_and_what_is_allowed() {
        let good =
            json!({ "orderId": 1, "state": "OPEN", "lines": [{ "price": 1.5 }], "note": null });
        read::<Order>(&good).unwrap();
        let float = json!({ "orderId": 1.0, "state": "OPEN", "lines": [{ "price": 2.0 }] });
        read::<Order>(&float).unwrap();
        let long = "x".repeat(10_000);
        for (field, value, error) in [
            ("orderId", json!(-1), "orderId: -1 is not an integer from 0 to 255"),
            ("orderId", json!(300), "orderId: 300 is not an integer from 0 to 255"),
            ("state", json!("SHUT"), "state: \"SHUT\" is not one of OPEN, DONE"),
            ("state", json!(1), "state: 1 is not one of OPEN, DONE"),
            (
                "lines",
                json!([{ "price": 1 }, { "price": "2" }]),
                "lines[1].price: \"2\" is not a number",
            ),
            ("lines", json!([{}]), "lines[0].price: the field is missing, and required"),
            ("note", json!(1.5), "note: 1.5 is not a string"),
            ("note", json!([long]), "note: a list is not a string"),
        ] {
            let mut order = good.clone();
            order[field] = value;
            assert_eq!(read::<Order>(&order).unwrap_err().to_string(), error);
        }
        let mut order = good;
        order["orderId"] = json!(long);
        assert!(read::<Order>(&order).unwrap_err().to_string().len() < 200);
    }
}
