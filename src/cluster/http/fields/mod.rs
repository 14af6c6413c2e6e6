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
//!
//! Input is never misread:
//!
//! - A name in another case or style, such as `broker_id`, is understood. So is a synonym.
//! - A name that only resembles a field, such as a typo, is refused. The error names the field.
//! - Any other name is ignored. [`Reading::ignored`] lists such names.
//! - Numbers, `true` and `false` may come as strings.

use std::fmt::{self, Display};

use serde::de::{self, Deserialize, Expected, Unexpected};
use serde_json::{Map, Value};
use yakt_base::quote::quoted;

use self::reader::{Member, Reader};

mod names;
mod reader;

pub use self::names::{Synonyms, names_of};
pub(super) use self::names::{VALIDATE_ONLY, resembles_validate_only};

/// Reads a `T` from `value`.
pub(crate) fn read<'a, T: Deserialize<'a>>(value: &'a Value) -> Result<T, FieldError> {
    Reading::default().read(value)
}

/// Reads the parts of one request, and remembers the names that it has ignored.
#[derive(Debug, Default)]
pub struct Reading {
    synonyms: Synonyms,
    doubts: Synonyms,
    ignored: Vec<String>,
    is_literal: bool,
}

impl Reading {
    /// A reading that also understands `synonyms`.
    pub const fn new(synonyms: Synonyms) -> Self {
        Self { synonyms, doubts: &[], ignored: Vec::new(), is_literal: false }
    }

    /// A reading that ignores all unknown names, whatever they resemble.
    pub(crate) fn literal() -> Self {
        Self { is_literal: true, ..Self::default() }
    }

    /// Also refuses the names in `doubts`. People use them for a field, but with other values.
    #[must_use]
    pub const fn doubting(mut self, doubts: Synonyms) -> Self {
        self.doubts = doubts;
        self
    }

    /// Reads a `T` from `value`.
    pub fn read<'a, T: Deserialize<'a>>(&mut self, value: &'a Value) -> Result<T, FieldError> {
        T::deserialize(Reader(value, self))
    }

    /// Gives the members of `object` the `known` names that they stand for. Other members stay.
    pub fn respell(
        &self,
        object: &mut Map<String, Value>,
        known: &[&'static str],
    ) -> Result<(), FieldError> {
        if !object.keys().all(|key| known.contains(&key.as_str())) {
            let understood = self.understand(object, known)?.into_iter();
            *object = understood.map(|(name, value)| (name.to_owned(), value.clone())).collect();
        }
        Ok(())
    }

    /// Notes that the request has `name`, which has no effect.
    pub fn ignore(&mut self, name: &str) {
        self.ignored.push(name.to_owned());
    }

    /// The names that had no effect, in the order in which they were met.
    pub fn ignored(&self) -> &[String] {
        &self.ignored
    }

    fn ignore_all_but<'a>(&mut self, names: impl Iterator<Item = &'a str>, known: &[&str]) {
        self.ignored.extend(names.filter(|name| !known.contains(name)).map(str::to_owned));
    }

    /// The members of `object`, with the `known` names that they stand for.
    fn understand<'a>(
        &self,
        object: &'a Map<String, Value>,
        known: &[&'static str],
    ) -> Result<Vec<Member<'a>>, FieldError> {
        let members = object.iter().map(|(name, value)| (name.as_str(), value));
        if self.is_literal {
            return Ok(members.collect());
        }
        let (mut fields, mut others): (Vec<_>, Vec<_>) =
            members.partition(|(name, _)| known.contains(name));
        let present = names::given(object);
        for (name, value) in std::mem::take(&mut others) {
            let Some(field) = names::meaning(name, &present, known, self)? else {
                others.push((name, value));
                continue;
            };
            match fields.iter_mut().find(|(other, _)| *other == field) {
                None => fields.push((field, value)),
                Some((_, given)) if given.is_null() => *given = value,
                Some((_, given)) if value.is_null() || text_of(given) == text_of(value) => {}
                Some(_) => {
                    let reason = format!("{} gives it a second value; send only one", quoted(name));
                    return Err(FieldError::new(reason).inside(field));
                }
            }
        }
        fields.append(&mut others);
        Ok(fields)
    }
}

/// A value without the quotes of a string, so that `3` and `"3"` are equal.
fn text_of(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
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
        "f32" | "f64" => "a number",
        "i32" => "an integer from -2147483648 to 2147483647",
        "i64" => "an integer",
        "unit" => "null",
        "a boolean" => "true or false",
        "a sequence" => "a list",
        "a map" => "an object",
        other => other,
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
            (json!({ "Reset": null }), "an object is not one of Add, Reset; write only \"Reset\""),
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
                json!([{ "price": 1 }, { "price": "2 €" }]),
                "lines[1].price: \"2 €\" is not a number",
            ),
            ("lines", json!([{}]), "lines[0].price: the field is missing, and required"),
            (
                "lines",
                json!([{ "prize": 1 }]),
                "lines[0]: \"prize\" is unknown; did you mean price?",
            ),
            ("orderId", json!("300"), "orderId: 300 is not an integer from 0 to 255"),
            ("order_id", json!(2), "orderId: \"order_id\" gives it a second value; send only one"),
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

    #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    enum Deed {
        Stop,
        Limit(Option<u8>),
        Move(i8, i8),
        Stock { counts: std::collections::BTreeMap<i32, u8>, timeout: Option<u8> },
    }

    #[test]
    fn a_command_is_read_as_serde_writes_it() {
        let stock = Deed::Stock { counts: [(-1, 2)].into(), timeout: None };
        for deed in [Deed::Stop, Deed::Limit(None), Deed::Move(-1, 1), stock] {
            assert_eq!(read::<Deed>(&json!(deed)).unwrap(), deed);
        }
    }

    #[test]
    fn no_part_of_a_variant_is_dropped_silently() {
        let typo = json!({ "Stock": { "counts": {}, "timeuot": 1 } });
        for (deed, error) in [
            (&typo, r#"Stock: "timeuot" is unknown; did you mean timeout?"#),
            (&json!({ "Move": [1, 2, 3] }), "Move: the list has 3 items, not 2"),
            (&json!("Move"), r#"Move: it needs a value, as in {"Move": …}"#),
        ] {
            assert_eq!(read::<Deed>(deed).unwrap_err().to_string(), error);
        }
        let mut literal = Reading::literal();
        assert!(literal.read::<Deed>(&typo).is_ok() && literal.ignored() == ["timeuot"]);
    }
}
