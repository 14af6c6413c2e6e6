//! Hashes of a value that do not depend on the order of its hash maps.
//!
//! A collection is hashed as the sum of its elements' hashes. Structs, tuples, newtypes and the
//! widths of integers leave no trace, as in postcard. So a type can be rearranged without changing
//! the hashes of its stored values. Format 6 stores and sends these hashes, so they must not change.

use std::any::type_name;
use std::fmt::Display;

use serde::ser::{self, Serialize, Serializer};
use xxhash_rust::xxh3::xxh3_64;

use super::mode::{self, Mode};

/// The name of the standard library's hash maps and sets, as serde passes them.
const HASHED: &str = "&std::collections::hash";

/// The names of the collections whose order is known to have a meaning.
const LISTS: [&str; 3] = ["&alloc::vec::", "&[", "&alloc::collections::vec_deque::"];

/// The hash of each byte as an element of a list.
static BYTES: [u64; 256] = {
    let (mut hashes, mut byte) = ([0; 256], 0);
    while byte < hashes.len() {
        hashes[byte] = mix(mix(0, byte as u64).rotate_left(32), 0);
        byte += 1;
    }
    hashes
};

/// The hashes of one value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Fingerprint {
    /// The values alone, with every collection in any order.
    pub(crate) values: u64,
    /// The values, and the order within lists and texts.
    pub order: u64,
    /// The values, and the names of fields and variants. Only one program can compare this.
    pub names: u64,
}

/// The result of a walk through a value.
#[derive(Debug, Default)]
pub struct Walk {
    pub fingerprint: Fingerprint,
    /// The length of the value in postcard, without the names in self-describing fields.
    pub(crate) bytes: u64,
    /// Whether the value contains a `HashMap` or a `HashSet` with several entries.
    pub has_hash_order: bool,
    /// The number of bytes before the first field that `skip_serializing_if` has left out.
    pub(crate) first_gap: Option<u64>,
    /// The number of options that are `Some`.
    pub options: u64,
    bytes_max: u64,
    /// Whether the walk stops at the parts that postcard cannot hold.
    is_search: bool,
}

/// The place at which a walk has ended early.
#[derive(Debug, Default, thiserror::Error)]
#[error("{}", .0.cause.as_deref().unwrap_or("the value is too long"))]
pub struct Stop(pub(super) Box<Place>);

#[derive(Debug, Default)]
pub(super) struct Place {
    /// `None` if the walk has reached its limit.
    pub(super) cause: Option<String>,
    /// The struct or variant, the name and the type of each enclosing field, the innermost first.
    pub(super) fields: Vec<[&'static str; 3]>,
}

type Step<T = ()> = Result<T, Stop>;

/// A folded multiplication, as in wyhash. The constants are from π and the golden ratio.
#[inline]
#[expect(clippy::cast_possible_truncation, reason = "both halves are used")]
pub const fn mix(hash: u64, word: u64) -> u64 {
    let product = (hash ^ word ^ 0x243f_6a88_85a3_08d3) as u128 * 0x9e37_79b9_7f4a_7c15;
    product as u64 ^ (product >> 64) as u64
}

impl Walk {
    /// Walks through all of `value`.
    pub fn of<T: Serialize + ?Sized>(value: &T) -> Step<Self> {
        Self::within(u64::MAX, value)
    }

    /// Like [`of`](Self::of), but stops after `bytes_max` bytes.
    pub(crate) fn within<T: Serialize + ?Sized>(bytes_max: u64, value: &T) -> Step<Self> {
        Self { bytes_max, ..Self::default() }.through(value)
    }

    /// The first part of `value` that postcard cannot hold, or the part at the byte `offset`.
    pub(super) fn search<T: Serialize + ?Sized>(offset: u64, value: &T) -> Option<Stop> {
        Self { bytes_max: offset, is_search: true, ..Self::default() }.through(value).err()
    }

    fn through<T: Serialize + ?Sized>(mut self, value: &T) -> Step<Self> {
        let mode = if self.is_search { Mode::Search } else { Mode::Plain };
        mode.during(|| value.serialize(&mut self))?;
        Ok(self)
    }

    #[inline]
    fn word(&mut self, word: u64, bytes: u64) -> Step {
        let Fingerprint { values, order, names } = self.fingerprint;
        self.fingerprint = Fingerprint {
            values: mix(values, word),
            order: mix(order, word),
            names: mix(names, word),
        };
        self.bytes += bytes;
        if self.bytes > self.bytes_max { Err(Stop::default()) } else { Ok(()) }
    }

    fn number(&mut self, number: u64) -> Step {
        self.word(number, ((number | 1).ilog2() / 7 + 1).into())
    }

    fn name(&mut self, name: &str) {
        self.fingerprint.names = mix(self.fingerprint.names, xxh3_64(name.as_bytes()));
    }

    fn variant(&mut self, index: u32, name: &'static str) -> Step<Fields<'_>> {
        self.name(name);
        self.number(index.into())?;
        Ok(Fields { walk: self, owner: name })
    }

    fn elements(&mut self, len: Option<usize>, of_type: &str) -> Step<Elements<'_>> {
        if len.is_none() && self.is_search {
            return Err(ser::Error::custom(
                "postcard cannot write `flatten`, or any other unknown length",
            ));
        }
        self.has_hash_order |= len > Some(1) && of_type.starts_with(HASHED);
        let is_list = len > Some(1) && LISTS.iter().any(|list| of_type.starts_with(list));
        self.number(len.unwrap_or(0) as u64)?;
        let sum = std::mem::take(&mut self.fingerprint);
        Ok(Elements { walk: self, sum, place: 0, is_list })
    }
}

fn sum_of(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |sum, byte| BYTES[usize::from(*byte)].wrapping_add(sum))
}

/// The length that serde announces for `items`.
fn length(items: &impl Iterator) -> Option<usize> {
    let (least, most) = items.size_hint();
    most.filter(|most| *most == least)
}

/// Defines methods that convert their value, and pass it to another method.
macro_rules! widen {
    ($($method:ident($from:ty) => $wider:ident;)*) => {$(
        #[inline]
        fn $method(self, value: $from) -> Step {
            self.$wider(value.into())
        }
    )*};
}

impl<'a> Serializer for &'a mut Walk {
    type Ok = ();
    type Error = Stop;
    type SerializeSeq = Elements<'a>;
    type SerializeMap = Elements<'a>;
    type SerializeTuple = Fields<'a>;
    type SerializeTupleStruct = Fields<'a>;
    type SerializeTupleVariant = Fields<'a>;
    type SerializeStruct = Fields<'a>;
    type SerializeStructVariant = Fields<'a>;

    widen! {
        serialize_bool(bool) => number;
        serialize_u16(u16) => number;
        serialize_u32(u32) => number;
        serialize_u64(u64) => number;
        serialize_i16(i16) => serialize_i64;
        serialize_i32(i32) => serialize_i64;
    }

    #[inline]
    fn serialize_u8(self, value: u8) -> Step {
        self.word(value.into(), 1)
    }

    fn serialize_i8(self, value: i8) -> Step {
        self.serialize_u8(value.cast_unsigned())
    }

    fn serialize_i64(self, value: i64) -> Step {
        self.number(((value << 1) ^ (value >> 63)).cast_unsigned())
    }

    fn serialize_i128(self, value: i128) -> Step {
        self.serialize_u128(((value << 1) ^ (value >> 127)).cast_unsigned())
    }

    fn serialize_u128(self, value: u128) -> Step {
        match u64::try_from(value) {
            Ok(small) => self.number(small),
            Err(_) => self.word(xxh3_64(&value.to_le_bytes()), (value.ilog2() / 7 + 1).into()),
        }
    }

    // Processors differ in the bits of a NaN.
    fn serialize_f32(self, value: f32) -> Step {
        self.word(if value.is_nan() { u64::MAX } else { value.to_bits().into() }, 4)
    }

    fn serialize_f64(self, value: f64) -> Step {
        self.word(if value.is_nan() { u64::MAX } else { value.to_bits() }, 8)
    }

    fn serialize_char(self, value: char) -> Step {
        self.serialize_str(value.encode_utf8(&mut [0; 4]))
    }

    fn serialize_str(self, text: &str) -> Step {
        // The limit is checked first, because a text can have any length.
        self.bytes += text.len() as u64;
        self.number(text.len() as u64)?;
        // A text can list the entries of a hash map, so it counts as a list of bytes.
        self.fingerprint.order ^= xxh3_64(text.as_bytes());
        self.word(sum_of(text.as_bytes()), 0)
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Step {
        // This is a quick way to the hash of the values in a `Vec<u8>`. Each UUID comes here.
        self.bytes += bytes.len() as u64;
        self.number(bytes.len() as u64)?;
        let (sum, Fingerprint { values, order, names }) = (sum_of(bytes), &mut self.fingerprint);
        (*values, *names) = (values.wrapping_add(sum), names.wrapping_add(sum));
        *order = mix(*order, xxh3_64(bytes));
        Ok(())
    }

    fn serialize_none(self) -> Step {
        self.number(0)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Step {
        self.options += 1;
        self.number(1)?;
        value.serialize(self)
    }

    fn serialize_unit(self) -> Step {
        Ok(())
    }

    fn serialize_unit_struct(self, _: &'static str) -> Step {
        Ok(())
    }

    fn serialize_unit_variant(self, _: &'static str, index: u32, name: &'static str) -> Step {
        self.variant(index, name).map(drop)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        value: &T,
    ) -> Step {
        if name != mode::NAME {
            return value.serialize(self);
        }
        if self.is_search {
            // The field can hold anything, and its length is unknown.
            self.bytes_max = u64::MAX;
            return Ok(());
        }
        let outside = self.first_gap;
        value.serialize(&mut *self)?;
        self.first_gap = outside;
        Ok(())
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        index: u32,
        name: &'static str,
        value: &T,
    ) -> Step {
        self.variant(index, name)?.field("0", value)
    }

    fn serialize_seq(self, len: Option<usize>) -> Step<Elements<'a>> {
        self.elements(len, "")
    }

    fn serialize_map(self, len: Option<usize>) -> Step<Elements<'a>> {
        self.elements(len, "")
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Step {
        let items = items.into_iter();
        let mut elements = self.elements(length(&items), type_name::<I>())?;
        for item in items {
            ser::SerializeSeq::serialize_element(&mut elements, &item)?;
        }
        ser::SerializeSeq::end(elements)
    }

    fn collect_map<K: Serialize, V: Serialize, I: IntoIterator<Item = (K, V)>>(
        self,
        entries: I,
    ) -> Step {
        self.collect_seq(entries)
    }

    fn serialize_tuple(self, _: usize) -> Step<Fields<'a>> {
        Ok(Fields { walk: self, owner: "" })
    }

    fn serialize_tuple_struct(self, owner: &'static str, _: usize) -> Step<Fields<'a>> {
        Ok(Fields { walk: self, owner })
    }

    fn serialize_struct(self, owner: &'static str, _: usize) -> Step<Fields<'a>> {
        Ok(Fields { walk: self, owner })
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        index: u32,
        name: &'static str,
        _: usize,
    ) -> Step<Fields<'a>> {
        self.variant(index, name)
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        index: u32,
        name: &'static str,
        _: usize,
    ) -> Step<Fields<'a>> {
        self.variant(index, name)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

/// A collection within a walk. Each element is hashed on its own.
pub struct Elements<'a> {
    walk: &'a mut Walk,
    sum: Fingerprint,
    /// The place of the next element in a list, and otherwise 0.
    place: u64,
    is_list: bool,
}

impl Elements<'_> {
    #[inline]
    fn add(&mut self) {
        // After one round, the hashes of 1 and 4 could have the same sum as those of 2 and 3.
        let Fingerprint { values, order, names } = std::mem::take(&mut self.walk.fingerprint);
        self.sum.values = self.sum.values.wrapping_add(mix(values.rotate_left(32), 0));
        self.sum.names = self.sum.names.wrapping_add(mix(names.rotate_left(32), 0));
        self.sum.order =
            self.sum.order.wrapping_add(mix(mix(order, self.place).rotate_left(32), 0));
        self.place += u64::from(self.is_list);
    }
}

impl ser::SerializeSeq for Elements<'_> {
    type Ok = ();
    type Error = Stop;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Step {
        value.serialize(&mut *self.walk)?;
        self.add();
        Ok(())
    }

    fn end(self) -> Step {
        self.walk.fingerprint = self.sum;
        Ok(())
    }
}

impl ser::SerializeMap for Elements<'_> {
    type Ok = ();
    type Error = Stop;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Step {
        key.serialize(&mut *self.walk)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Step {
        ser::SerializeSeq::serialize_element(self, value)
    }

    fn end(self) -> Step {
        ser::SerializeSeq::end(self)
    }
}

/// A struct, a tuple or a variant within a walk.
pub struct Fields<'a> {
    walk: &'a mut Walk,
    owner: &'static str,
}

impl Fields<'_> {
    fn field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Step {
        match value.serialize(&mut *self.walk) {
            Ok(()) => Ok(()),
            Err(stop) => Err(stop.inside([self.owner, name, type_name::<T>()])),
        }
    }

    fn gap(&mut self, name: &str) -> Step {
        if self.walk.is_search {
            let cause = format!("`skip_serializing_if` leaves out `{}.{name}`", self.owner);
            return Err(ser::Error::custom(cause));
        }
        self.walk.first_gap.get_or_insert(self.walk.bytes);
        Ok(())
    }
}

macro_rules! fields {
    ($($unnamed:ident::$method:ident),*; $($named:ident),*) => {
        $(impl ser::$unnamed for Fields<'_> {
            type Ok = ();
            type Error = Stop;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Step {
                value.serialize(&mut *self.walk)
            }

            fn end(self) -> Step {
                Ok(())
            }
        })*
        $(impl ser::$named for Fields<'_> {
            type Ok = ();
            type Error = Stop;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Step {
                self.walk.name(name);
                self.field(name, value)
            }

            fn skip_field(&mut self, name: &'static str) -> Step {
                self.gap(name)
            }

            fn end(self) -> Step {
                Ok(())
            }
        })*
    };
}

fields! {
    SerializeTuple::serialize_element,
    SerializeTupleStruct::serialize_field,
    SerializeTupleVariant::serialize_field;
    SerializeStruct, SerializeStructVariant
}

impl Stop {
    #[cold]
    fn inside(mut self, field: [&'static str; 3]) -> Self {
        self.0.fields.push(field);
        self
    }
}

impl ser::Error for Stop {
    fn custom<T: Display>(cause: T) -> Self {
        Self(Box::new(Place { cause: Some(cause.to_string()), fields: Vec::new() }))
    }
}
