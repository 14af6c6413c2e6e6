//! Shows any stored value as JSON, without its secrets.
//!
//! `serde_json` refuses a map whose keys are structs or tuples. Here, such a key becomes a string
//! with its JSON. Maps are sorted, so that the texts of two nodes can be compared line by line.

use std::any::type_name;

use serde::ser::{self, Serialize, Serializer};
use serde_json::{Error, to_string};

/// In a text of several lines, a value of up to this many bytes stays on one line.
const LINE_BYTES_MAX: usize = 100;

/// serde passes these types on to their content.
const POINTERS: [&str; 2] = ["Arc", "Box"];

type Text = Result<String, Error>;

#[derive(Clone, Copy)]
pub struct Json {
    pub(crate) is_one_line: bool,
    /// The names of the types whose values are hidden.
    pub(crate) secrets: &'static [&'static str],
}

impl Json {
    pub fn of<T: Serialize + ?Sized>(self, value: &T) -> Text {
        if self.hides(type_name::<T>()) { to_string("[hidden]") } else { value.serialize(self) }
    }

    fn hides(self, of_type: &str) -> bool {
        let mut names = of_type.split(['<', '>']).filter_map(|path| path.rsplit(':').next());
        names.find(|name| !POINTERS.contains(name)).is_some_and(|name| self.secrets.contains(&name))
    }

    #[expect(clippy::unnecessary_wraps, reason = "serde's signatures")]
    const fn open(
        self,
        brackets: [char; 2],
        variant: Option<&'static str>,
    ) -> Result<Group, Error> {
        Ok(Group { json: self, brackets, variant, items: Vec::new() })
    }
}

macro_rules! plain {
    ($($method:ident($of:ty))*) => {$(
        fn $method(self, value: $of) -> Text {
            to_string(&value)
        }
    )*};
}

impl Serializer for Json {
    type Ok = String;
    type Error = Error;
    type SerializeSeq = Group;
    type SerializeMap = Group;
    type SerializeTuple = Group;
    type SerializeTupleStruct = Group;
    type SerializeTupleVariant = Group;
    type SerializeStruct = Group;
    type SerializeStructVariant = Group;

    plain! {
        serialize_bool(bool) serialize_char(char) serialize_str(&str) serialize_bytes(&[u8])
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64)
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64)
        serialize_u128(u128) serialize_i128(i128) serialize_f32(f32) serialize_f64(f64)
    }

    fn serialize_none(self) -> Text {
        to_string(&())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Text {
        self.of(value)
    }

    fn serialize_unit(self) -> Text {
        to_string(&())
    }

    fn serialize_unit_struct(self, _: &'static str) -> Text {
        to_string(&())
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, name: &'static str) -> Text {
        to_string(name)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Text {
        self.of(value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        name: &'static str,
        value: &T,
    ) -> Text {
        tagged(Some(name), self.of(value)?)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Group, Error> {
        self.open(['[', ']'], None)
    }

    fn serialize_tuple(self, _: usize) -> Result<Group, Error> {
        self.open(['[', ']'], None)
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Group, Error> {
        self.open(['[', ']'], None)
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        name: &'static str,
        _: usize,
    ) -> Result<Group, Error> {
        self.open(['[', ']'], Some(name))
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Group, Error> {
        self.open(['{', '}'], None)
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Group, Error> {
        self.open(['{', '}'], None)
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        name: &'static str,
        _: usize,
    ) -> Result<Group, Error> {
        self.open(['{', '}'], Some(name))
    }
}

fn tagged(variant: Option<&str>, content: String) -> Text {
    let Some(name) = variant else { return Ok(content) };
    Ok(format!("{{{}:{content}}}", to_string(name)?))
}

/// An array or an object.
pub struct Group {
    json: Json,
    brackets: [char; 2],
    variant: Option<&'static str>,
    items: Vec<String>,
}

impl Group {
    fn add(&mut self, name: Option<&str>, value: Text) -> Result<(), Error> {
        self.items.push(match name {
            Some(name) => format!("{}:{}", to_string(name)?, value?),
            None => value?,
        });
        Ok(())
    }

    fn close(self) -> Text {
        let Self { json, brackets: [open, close], variant, items } = self;
        let text =
            if json.is_one_line || items.iter().map(String::len).sum::<usize>() <= LINE_BYTES_MAX {
                format!("{open}{}{close}", items.join(","))
            } else {
                format!("{open}\n  {}\n{close}", items.join(",\n").replace('\n', "\n  "))
            };
        tagged(variant, text)
    }
}

macro_rules! groups {
    ($($of:ident::$method:ident($($name:ident)?) => $key:expr;)*) => {$(
        impl ser::$of for Group {
            type Ok = String;
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($name: &'static str,)? value: &T) -> Result<(), Error> {
                self.add($key, self.json.of(value))
            }

            fn end(self) -> Text {
                self.close()
            }
        }
    )*};
}

groups! {
    SerializeSeq::serialize_element() => None;
    SerializeTuple::serialize_element() => None;
    SerializeTupleStruct::serialize_field() => None;
    SerializeTupleVariant::serialize_field() => None;
    SerializeStruct::serialize_field(name) => Some(name);
    SerializeStructVariant::serialize_field(name) => Some(name);
}

impl ser::SerializeMap for Group {
    type Ok = String;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        let key = Json { is_one_line: true, ..self.json }.of(key)?;
        self.add(None, if key.starts_with('"') { Ok(key) } else { to_string(&key) })
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let key = self.items.pop().unwrap_or_default();
        self.add(None, Ok(format!("{key}:{}", self.json.of(value)?)))
    }

    fn end(mut self) -> Text {
        self.items.sort_unstable();
        self.close()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use yakt_base::access::Secret;

    use super::*;

    #[test]
    fn any_key_is_shown_and_no_secret_is() {
        let value = BTreeMap::from([((1, "a"), Ok::<_, ()>(Some(Arc::new(Secret::new("x")))))]);
        let text = Json { is_one_line: true, secrets: &["Secret"] }.of(&value).unwrap();
        assert_eq!(text, r#"{"[1,\"a\"]":{"Ok":"[hidden]"}}"#);

        let long = vec![vec!["a\nb".repeat(20); 2]; 2];
        let text = Json { is_one_line: false, secrets: &[] }.of(&long).unwrap();
        assert_eq!((text.lines().count(), serde_json::from_str(&text).ok()), (10, Some(long)));
    }
}
