//! A self-describing form for the values that JSON would change: a flat list of tagged items.
//!
//! It has the shapes of JSON, so a type reads it as it reads JSON. It also holds NaN, infinity, any
//! key of a map, a `Some` around a `null`, and deeper nesting. Format 7 stores it.

use std::iter::Peekable;
use std::vec::IntoIter;

use serde::de::value::{Error, MapAccessDeserializer, StringDeserializer};
use serde::de::{self, DeserializeOwned, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};

use super::mode::Mode;

/// The deepest nesting that is read. Each level needs room on the stack. A request has at most 127.
const DEPTH_MAX: usize = 512;

/// The start of the names by which `serde_json` recognises its `RawValue`.
const RAW_VALUE: &str = "$serde_json::";

/// A part of a value. The order of the variants is stored data.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Item {
    Null,
    /// Stands only before a `Null` or another `Some`.
    Some,
    Bool(bool),
    Unsigned(u128),
    Signed(i128),
    Float(f64),
    Text(String),
    Bytes(Vec<u8>),
    /// Values follow, and then `End`.
    List,
    /// Keys and values take turns until `End`.
    Map,
    End,
}

pub(super) fn write<T: Serialize + ?Sized>(value: &T) -> Result<Vec<Item>, Error> {
    Mode::Tagged.during(|| items_of(value))
}

pub(super) fn read<T: DeserializeOwned>(items: Vec<Item>) -> Result<T, Error> {
    let mut reader = Reader { items: items.into_iter().peekable(), depth: 0 };
    let value = Mode::Tagged.during(|| T::deserialize(&mut reader))?;
    reader.items.next().map_or(Ok(value), |_| Err(de::Error::custom("items follow the value")))
}

fn items_of<T: Serialize + ?Sized>(value: &T) -> Result<Vec<Item>, Error> {
    let mut writer = Writer(Vec::new());
    value.serialize(&mut writer)?;
    Ok(writer.0)
}

/// `value` for a message. Keys and numbers that JSON cannot hold become strings.
#[cfg(feature = "inspect")]
pub fn shown<T: Serialize + ?Sized>(value: &T) -> Option<serde_json::Value> {
    use serde_json::{Number, Value};

    fn next(items: &mut IntoIter<Item>) -> Option<Value> {
        let number =
            |exact: Option<Number>, text: String| exact.map_or(Value::from(text), Value::from);
        Some(match items.next()? {
            Item::Null => Value::Null,
            Item::Some => next(items)?,
            Item::Bool(it) => it.into(),
            Item::Unsigned(it) => number(Number::from_u128(it), it.to_string()),
            Item::Signed(it) => number(Number::from_i128(it), it.to_string()),
            Item::Float(it) => number(Number::from_f64(it), it.to_string()),
            Item::Text(it) => it.into(),
            Item::Bytes(it) => it.into(),
            Item::List => std::iter::from_fn(|| next(items)).collect(),
            Item::Map => std::iter::from_fn(|| {
                let key = next(items)?;
                Some((key.as_str().map_or_else(|| key.to_string(), str::to_owned), next(items)?))
            })
            .collect(),
            Item::End => return None,
        })
    }
    next(&mut items_of(value).ok()?.into_iter())
}

struct Writer(Vec<Item>);

/// A list or a map that is being written, and the number of `End`s that close it.
struct Open<'a>(&'a mut Writer, usize);

impl Writer {
    #[expect(clippy::unnecessary_wraps, reason = "each method of a serializer returns this")]
    fn push(&mut self, item: Item) -> Result<(), Error> {
        self.0.push(item);
        Ok(())
    }

    fn open(&mut self, kind: Item) -> Result<Open<'_>, Error> {
        self.push(kind).map(|()| Open(self, 1))
    }

    /// A variant with fields is a map with one entry.
    fn open_variant(&mut self, name: &str, kind: Item) -> Result<Open<'_>, Error> {
        self.0.extend([Item::Map, Item::Text(name.to_owned())]);
        self.push(kind).map(|()| Open(self, 2))
    }
}

macro_rules! scalars {
    ($($item:ident: $($method:ident($type:ty))*;)*) => {$($(
        fn $method(self, value: $type) -> Result<(), Error> {
            self.push(Item::$item(value.into()))
        }
    )*)*};
}

impl<'a> Serializer for &'a mut Writer {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Open<'a>;
    type SerializeTuple = Open<'a>;
    type SerializeTupleStruct = Open<'a>;
    type SerializeTupleVariant = Open<'a>;
    type SerializeMap = Open<'a>;
    type SerializeStruct = Open<'a>;
    type SerializeStructVariant = Open<'a>;

    scalars! {
        Bool: serialize_bool(bool);
        Unsigned: serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64)
            serialize_u128(u128);
        Signed: serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64)
            serialize_i128(i128);
        Text: serialize_char(char) serialize_str(&str);
        Bytes: serialize_bytes(&[u8]);
    }

    fn serialize_f32(self, value: f32) -> Result<(), Error> {
        self.serialize_f64(value.into())
    }

    // Processors differ in the bits of a NaN.
    fn serialize_f64(self, value: f64) -> Result<(), Error> {
        self.push(Item::Float(if value.is_nan() { f64::NAN } else { value }))
    }

    fn serialize_none(self) -> Result<(), Error> {
        self.push(Item::Null)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), Error> {
        let start = self.0.len();
        value.serialize(&mut *self)?;
        if matches!(self.0.get(start), Some(Item::Null | Item::Some)) {
            self.0.insert(start, Item::Some);
        }
        Ok(())
    }

    fn serialize_unit(self) -> Result<(), Error> {
        self.push(Item::Null)
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<(), Error> {
        self.push(Item::Null)
    }

    fn serialize_unit_variant(self, _: &str, _: u32, name: &str) -> Result<(), Error> {
        self.serialize_str(name)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, it: &T) -> Result<(), Error> {
        it.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &str,
        _: u32,
        name: &str,
        value: &T,
    ) -> Result<(), Error> {
        self.collect_map([(name, value)])
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Open<'a>, Error> {
        self.open(Item::List)
    }

    fn serialize_tuple(self, _: usize) -> Result<Open<'a>, Error> {
        self.open(Item::List)
    }

    fn serialize_tuple_struct(self, _: &str, _: usize) -> Result<Open<'a>, Error> {
        self.open(Item::List)
    }

    fn serialize_tuple_variant(
        self,
        _: &str,
        _: u32,
        name: &str,
        _: usize,
    ) -> Result<Open<'a>, Error> {
        self.open_variant(name, Item::List)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Open<'a>, Error> {
        self.open(Item::Map)
    }

    fn serialize_struct(self, _: &str, _: usize) -> Result<Open<'a>, Error> {
        self.open(Item::Map)
    }

    fn serialize_struct_variant(
        self,
        _: &str,
        _: u32,
        name: &str,
        _: usize,
    ) -> Result<Open<'a>, Error> {
        self.open_variant(name, Item::Map)
    }
}

macro_rules! compounds {
    ($($trait:ident { $($method:ident($($name:ident)?))+ })*) => {$(
        impl ser::$trait for Open<'_> {
            type Ok = ();
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(
                &mut self,
                $($name: &'static str,)?
                value: &T,
            ) -> Result<(), Error> {
                $(self.0.serialize_str($name)?;)?
                value.serialize(&mut *self.0)
            })+

            fn end(self) -> Result<(), Error> {
                (0..self.1).try_for_each(|_| self.0.push(Item::End))
            }
        }
    )*};
}

compounds! {
    SerializeSeq { serialize_element() }
    SerializeTuple { serialize_element() }
    SerializeTupleStruct { serialize_field() }
    SerializeTupleVariant { serialize_field() }
    SerializeMap { serialize_key() serialize_value() }
    SerializeStruct { serialize_field(name) }
    SerializeStructVariant { serialize_field(name) }
}

struct Reader {
    items: Peekable<IntoIter<Item>>,
    depth: usize,
}

impl Reader {
    /// Runs `work`, which reads the next level.
    fn deeper<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T, Error>) -> Result<T, Error> {
        if self.depth == DEPTH_MAX {
            return Err(de::Error::custom(format_args!("it has more than {DEPTH_MAX} levels")));
        }
        self.depth += 1;
        let value = work(self);
        self.depth -= 1;
        value
    }

    /// Runs `work`, which reads the content of a list or a map.
    fn whole<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T, Error>) -> Result<T, Error> {
        let value = self.deeper(work)?;
        match self.items.next() {
            Some(Item::End) => Ok(value),
            _ => Err(de::Error::custom("a list or a map has too many items")),
        }
    }
}

impl<'de> Deserializer<'de> for &mut Reader {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.items.next() {
            Some(Item::Null) => visitor.visit_unit(),
            Some(Item::Some) => self.deeper(|it| visitor.visit_some(it)),
            Some(Item::Bool(it)) => visitor.visit_bool(it),
            Some(Item::Unsigned(it)) => match it.try_into() {
                Ok(small) => visitor.visit_u64(small),
                Err(_) => visitor.visit_u128(it),
            },
            Some(Item::Signed(it)) => match it.try_into() {
                Ok(small) => visitor.visit_i64(small),
                Err(_) => visitor.visit_i128(it),
            },
            Some(Item::Float(it)) => visitor.visit_f64(it),
            Some(Item::Text(it)) => visitor.visit_string(it),
            Some(Item::Bytes(it)) => visitor.visit_byte_buf(it),
            Some(Item::List) => self.whole(|it| visitor.visit_seq(it)),
            Some(Item::Map) => self.whole(|it| visitor.visit_map(it)),
            Some(Item::End) | None => Err(de::Error::custom("a value is missing")),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.items.next_if(|it| matches!(it, Item::Null | Item::Some)) {
            Some(Item::Null) => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        if name.starts_with(RAW_VALUE) {
            return self.deserialize_any(visitor);
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.items.next() {
            Some(Item::Text(name)) => visitor.visit_enum(StringDeserializer::new(name)),
            Some(Item::Map) => self.whole(|it| visitor.visit_enum(MapAccessDeserializer::new(it))),
            _ => Err(de::Error::custom("a variant is missing")),
        }
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit
        unit_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

impl<'de> SeqAccess<'de> for Reader {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Error> {
        let is_over = matches!(self.items.peek(), Some(Item::End));
        if is_over { Ok(None) } else { seed.deserialize(self).map(Some) }
    }
}

impl<'de> MapAccess<'de> for Reader {
    type Error = Error;

    fn next_key_seed<T: DeserializeSeed<'de>>(
        &mut self,
        key: T,
    ) -> Result<Option<T::Value>, Error> {
        self.next_element_seed(key)
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, value: T) -> Result<T::Value, Error> {
        value.deserialize(self)
    }
}
