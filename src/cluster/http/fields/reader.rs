//! The deserializer of JSON values.

use std::convert::Infallible;
use std::fmt;

use serde::de::value::StrDeserializer;
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde::de::{EnumAccess, VariantAccess};
use serde_json::{Map, Number, Value};

use super::{FieldError, Reading};

/// Deserializes a value. Its errors are [`FieldError`]s.
pub(super) struct Reader<'a, 'r>(pub(super) &'a Value, pub(super) &'r mut Reading);

/// Methods for numbers, which may also come as strings.
macro_rules! numbers {
    ($($method:ident)+) => {$(
        fn $method<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, FieldError> {
            match self.0.as_str().and_then(number_in) {
                Some(number) => visit_number(&number, visitor),
                None => self.deserialize_any(visitor),
            }
        }
    )+};
}

impl<'a> Deserializer<'a> for Reader<'a, '_> {
    type Error = FieldError;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, FieldError> {
        match self.0 {
            Value::Null => visitor.visit_unit(),
            Value::Bool(value) => visitor.visit_bool(*value),
            Value::Number(number) => visit_number(number, visitor),
            Value::String(text) => visitor.visit_borrowed_str(text),
            Value::Array(items) => {
                let mut rest = Items { items: items.iter(), index: 0, reading: self.1 };
                let value = visitor.visit_seq(&mut rest)?;
                let (given, taken) = (items.len(), rest.index);
                if taken < given {
                    return Err(FieldError::new(format_args!(
                        "the list has {given} items, not {taken}"
                    )));
                }
                Ok(value)
            }
            Value::Object(object) => visitor.visit_map(Members::of(members(object), self.1)),
        }
    }

    fn deserialize_struct<V: Visitor<'a>>(
        self,
        _: &'static str,
        known: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, FieldError> {
        match self.0 {
            Value::Object(object) if !object.keys().all(|key| known.contains(&key.as_str())) => {
                let understood = self.1.understand(object, known)?;
                self.1.ignore_all_but(understood.iter().map(|(name, _)| *name), known);
                visitor.visit_map(Members::of(understood.into_iter(), self.1))
            }
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_bool<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, FieldError> {
        match self.0.as_str().and_then(|text| text.to_ascii_lowercase().parse().ok()) {
            Some(value) => visitor.visit_bool(value),
            None => self.deserialize_any(visitor),
        }
    }

    numbers! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_u8 deserialize_u16
        deserialize_u32 deserialize_u64 deserialize_f32 deserialize_f64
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
            && let [(name, value)] = members(object).as_slice()
        {
            return visitor.visit_enum(Variant {
                name,
                content: Some(Reader(value, self.1)),
                variants,
            });
        }
        let Value::String(text) = self.0 else {
            let expected = format!("one of {}", variants.join(", "));
            return self.deserialize_any(Refuse(&expected)).map(|never| match never {});
        };
        visitor.visit_enum(Variant { name: text, content: None, variants })
    }

    serde::forward_to_deserialize_any! {
        <W: Visitor<'a>>
        i128 u128 char str string bytes byte_buf unit unit_struct seq tuple tuple_struct map
        identifier ignored_any
    }
}

/// The number in `text`, which may have spaces around it.
fn number_in(text: &str) -> Option<Number> {
    let text = text.trim();
    text.parse::<u64>().map(Number::from).ok().or_else(|| text.parse().ok())
}

fn visit_number<'a, V: Visitor<'a>>(number: &Number, visitor: V) -> Result<V::Value, FieldError> {
    match (number.as_u64(), number.as_i64()) {
        (Some(number), _) => visitor.visit_u64(number),
        (None, Some(number)) => visitor.visit_i64(number),
        (None, None) => {
            let number = number.as_f64().unwrap_or(f64::NAN);
            match whole(number) {
                Some(number) => visitor.visit_u64(number),
                None => visitor.visit_f64(number),
            }
        }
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

/// A variant of an enum.
struct Variant<'a, 'r> {
    name: &'a str,
    /// `None` if the request has only the name.
    content: Option<Reader<'a, 'r>>,
    variants: &'static [&'static str],
}

impl<'a, 'r> Variant<'a, 'r> {
    fn read<T>(
        self,
        read: impl FnOnce(Reader<'a, 'r>) -> Result<T, FieldError>,
    ) -> Result<T, FieldError> {
        let name = self.name;
        let lacking = || FieldError::new(format_args!("it needs a value, as in {{{name:?}: …}}"));
        self.content.ok_or_else(lacking).and_then(read).map_err(|error| error.inside(name))
    }
}

impl<'a> EnumAccess<'a> for Variant<'a, '_> {
    type Error = FieldError;
    type Variant = Self;

    fn variant_seed<T: DeserializeSeed<'a>>(self, seed: T) -> Result<(T::Value, Self), FieldError> {
        Ok((seed.deserialize(Key(self.name))?, self))
    }
}

impl<'a> VariantAccess<'a> for Variant<'a, '_> {
    type Error = FieldError;

    fn unit_variant(self) -> Result<(), FieldError> {
        let Some(_) = self.content else { return Ok(()) };
        let (all, name) = (self.variants.join(", "), self.name);
        Err(FieldError::new(format_args!("an object is not one of {all}; write only {name:?}")))
    }

    fn newtype_variant_seed<T: DeserializeSeed<'a>>(self, seed: T) -> Result<T::Value, FieldError> {
        self.read(|content| seed.deserialize(content))
    }

    fn tuple_variant<V: Visitor<'a>>(self, _: usize, visitor: V) -> Result<V::Value, FieldError> {
        self.read(|content| content.deserialize_any(visitor))
    }

    fn struct_variant<V: Visitor<'a>>(
        self,
        known: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, FieldError> {
        self.read(|content| content.deserialize_struct("", known, visitor))
    }
}

/// The name of a member. JSON also writes numbers and booleans as names, if a map has such keys.
struct Key<'a>(&'a str);

macro_rules! parsed_keys {
    ($($method:ident)+ => $visit:ident) => {$(
        fn $method<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, FieldError> {
            match self.0.parse() {
                Ok(key) => visitor.$visit(key),
                Err(_) => self.deserialize_any(visitor),
            }
        }
    )+};
}

impl<'a> Deserializer<'a> for Key<'a> {
    type Error = FieldError;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, FieldError> {
        visitor.visit_borrowed_str(self.0)
    }

    parsed_keys!(deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 => visit_u64);
    parsed_keys!(deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 => visit_i64);
    parsed_keys!(deserialize_f32 deserialize_f64 => visit_f64);
    parsed_keys!(deserialize_bool => visit_bool);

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
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, FieldError> {
        visitor.visit_enum(StrDeserializer::new(self.0))
    }

    serde::forward_to_deserialize_any! {
        <W: Visitor<'a>>
        i128 u128 char str string bytes byte_buf option unit unit_struct seq tuple tuple_struct map
        struct identifier ignored_any
    }
}

/// Refuses every value.
struct Refuse<'a>(&'a str);

impl Visitor<'_> for Refuse<'_> {
    type Value = Infallible;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

struct Items<'a, 'r> {
    items: std::slice::Iter<'a, Value>,
    index: usize,
    reading: &'r mut Reading,
}

impl<'a> SeqAccess<'a> for Items<'a, '_> {
    type Error = FieldError;

    fn next_element_seed<T: DeserializeSeed<'a>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, FieldError> {
        let Some(item) = self.items.next() else { return Ok(None) };
        let index = self.index;
        self.index += 1;
        let item = seed.deserialize(Reader(item, self.reading));
        item.map(Some).map_err(|error| error.inside(&format!("[{index}]")))
    }
}

/// The name and the value of a member of an object.
pub(super) type Member<'a> = (&'a str, &'a Value);

fn members(object: &Map<String, Value>) -> std::vec::IntoIter<Member<'_>> {
    object.iter().map(|(name, value)| (name.as_str(), value)).collect::<Vec<_>>().into_iter()
}

struct Members<'a, 'r> {
    members: std::vec::IntoIter<Member<'a>>,
    /// The member whose key was read.
    current: Option<Member<'a>>,
    reading: &'r mut Reading,
}

impl<'a, 'r> Members<'a, 'r> {
    const fn of(members: std::vec::IntoIter<Member<'a>>, reading: &'r mut Reading) -> Self {
        Self { members, current: None, reading }
    }
}

impl<'a> MapAccess<'a> for Members<'a, '_> {
    type Error = FieldError;

    fn next_key_seed<K: DeserializeSeed<'a>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, FieldError> {
        let Some((key, value)) = self.members.next() else { return Ok(None) };
        self.current = Some((key, value));
        seed.deserialize(Key(key)).map(Some)
    }

    fn next_value_seed<T: DeserializeSeed<'a>>(&mut self, seed: T) -> Result<T::Value, FieldError> {
        let (key, value) = self.current.take().expect("serde reads a key before its value");
        seed.deserialize(Reader(value, self.reading)).map_err(|error| error.inside(key))
    }
}
