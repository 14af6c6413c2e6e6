//! Finds the variants of commands and outputs that no run has had. A test says nothing about them.
//!
//! serde tells a deserializer all variants of the enum that it asks for. So reading a value again
//! shows its own variants and their siblings, at any depth. Enums with `tag` or `untagged` do not ask.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use serde::de::value::{MapAccessDeserializer, MapDeserializer, SeqDeserializer};
use serde::de::{DeserializeOwned, IntoDeserializer, Visitor};
use serde::{Deserializer, forward_to_deserialize_any};
use serde_json::{Error, Value};

use crate::record::coverage::{Count, Coverage};

/// The starts of the coverage points for a variant that exists, and for one that has occurred.
const EXISTS: &str = "variant exists: ";
const OCCURS: &str = "variant occurs: ";

/// The kinds of values whose variants are counted.
pub(super) const COMMANDS: &str = "commands";
pub(super) const OUTPUTS: &str = "outputs";

/// Whether each variant, such as `Output::Busy`, has occurred.
#[derive(Default)]
pub(super) struct Variants(RefCell<BTreeMap<String, bool>>);

impl Variants {
    /// Notes the variants in `json`, which is a `T`.
    pub(super) fn note<T: DeserializeOwned>(&self, json: &Value) {
        // The judge reports a value that cannot be read.
        drop(T::deserialize(Spy { value: json.clone(), variants: self, is_whole: true }));
    }

    /// The coverage points of a run. `kind` says whose variants these are.
    pub(super) fn points(&self, kind: &str) -> Vec<String> {
        let point = |(name, has_occurred): (&String, &bool)| {
            format!("{}{kind} {name}", if *has_occurred { OCCURS } else { EXISTS })
        };
        self.0.borrow().iter().map(point).collect()
    }

    fn add(&self, prefix: &str, all: &[&str], own: &str) {
        for name in all {
            *self.0.borrow_mut().entry(format!("{prefix}{name}")).or_default() |= *name == own;
        }
    }
}

/// The variants of `kind` that have occurred in no run of `coverage`.
pub(super) fn missing(coverage: &Coverage, kind: &str) -> Vec<String> {
    let points = BTreeMap::<String, Count>::from(coverage.clone());
    let [existing, occurred] = [EXISTS, OCCURS].map(|start| {
        let start = format!("{start}{kind} ");
        let names = points.keys().filter_map(|point| Some(point.split_once(&start)?.1.to_owned()));
        names.collect::<BTreeSet<_>>()
    });
    existing.difference(&occurred).cloned().collect()
}

/// Reads JSON, and notes the variants on its way.
struct Spy<'a> {
    value: Value,
    variants: &'a Variants,
    /// An `Option` or a `bool` counts as an enum only if it is the whole value.
    is_whole: bool,
}

/// Methods for the types that JSON writes as strings if they are keys.
macro_rules! keys {
    ($($method:ident)+) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            if let Some(flag) = self.value.as_bool().filter(|_| self.is_whole) {
                self.variants.add("", &["false", "true"], &flag.to_string());
            }
            let key = self.value.as_str().and_then(|text| text.parse::<Value>().ok());
            key.unwrap_or(self.value).$method(visitor)
        }
    )+};
}

impl<'de> Deserializer<'de> for Spy<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let part = |value| Spy { value, variants: self.variants, is_whole: false };
        match self.value {
            Value::Array(items) => {
                visitor.visit_seq(SeqDeserializer::new(items.into_iter().map(part)))
            }
            Value::Object(object) => {
                let entries = object.into_iter().map(|(key, it)| (part(key.into()), part(it)));
                visitor.visit_map(MapDeserializer::new(entries))
            }
            value => value.deserialize_any(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let is_none = self.value.is_null();
        if self.is_whole {
            self.variants.add("", &["None", "Some"], if is_none { "None" } else { "Some" });
        }
        if is_none {
            visitor.visit_none()
        } else {
            visitor.visit_some(Spy { is_whole: false, ..self })
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        // This is a `RawValue`.
        if name.starts_with('$') {
            return self.value.deserialize_newtype_struct(name, visitor);
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        all: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let (own, content) = match self.value {
            Value::Object(object) => object.into_iter().next().unwrap_or_default(),
            other => (other.as_str().unwrap_or_default().to_owned(), Value::Null),
        };
        self.variants.add(&format!("{name}::"), all, &own);
        let content = Spy { value: content, variants: self.variants, is_whole: false };
        let entry = MapDeserializer::new(std::iter::once((own, content)));
        visitor.visit_enum(MapAccessDeserializer::new(entry))
    }

    keys! {
        deserialize_bool deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_u8
        deserialize_u16 deserialize_u32 deserialize_u64 deserialize_f32 deserialize_f64
    }

    forward_to_deserialize_any! {
        i128 u128 char str string bytes byte_buf unit unit_struct seq tuple tuple_struct map struct
        identifier ignored_any
    }
}

impl IntoDeserializer<'_, Error> for Spy<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::json;

    use super::*;

    #[derive(Deserialize)]
    #[expect(dead_code, reason = "only the variants are read")]
    enum Refusal {
        Stale,
        Full { by: BTreeMap<u8, Option<Reason>> },
        Unknown(u8),
    }

    #[derive(Deserialize)]
    enum Reason {
        Disk,
        Memory,
    }

    /// Each value belongs to a run of its own.
    fn missing_after<T: DeserializeOwned>(values: &[Value]) -> Vec<String> {
        let coverage = Coverage::default();
        for value in values {
            let variants = Variants::default();
            variants.note::<T>(value);
            coverage.reach_points(variants.points("outputs"));
        }
        assert!(missing(&coverage, "commands").is_empty());
        missing(&coverage, "outputs")
    }

    #[test]
    fn the_siblings_of_each_variant_are_missing_until_a_run_has_them() {
        let missing = missing_after::<Result<u8, Refusal>>;
        assert_eq!(missing(&[json!({ "Ok": 1 })]), ["Result::Err"]);
        let full = json!({ "Err": { "Full": { "by": { "1": null, "2": "Disk" } } } });
        let values = [json!({ "Ok": 1 }), json!({ "Err": "Stale" }), full];
        assert_eq!(missing(&values), ["Reason::Memory", "Refusal::Unknown"]);
    }

    #[test]
    fn a_whole_option_or_flag_has_two_variants() {
        assert_eq!(missing_after::<Option<bool>>(&[json!(true)]), ["None"]);
        assert_eq!(missing_after::<bool>(&[json!(true)]), ["false"]);
    }
}
