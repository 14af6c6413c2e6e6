//! The encoding of single fields, and the macro that declares a message.
//!
//! A *flexible* version writes lengths as varints, and ends each structure with tagged fields
//! (KIP-482). A reader never reserves memory for a length before it has seen the bytes.

use bytes::Bytes;
use uuid::Uuid;

/// Largest number of array items in one message. A decoded item takes up to about 100 bytes.
pub const ITEMS_MAX: usize = 1 << 20;

/// Largest size of a string. Kafka's readers refuse longer ones.
const STRING_BYTES_MAX: usize = i16::MAX as usize;

/// The form of the fields that every header and every batch has.
pub(super) const FIXED: Form = Form { version: 0, is_flexible: false };

/// Bytes that do not encode the expected message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub &'static str);

/// The version of a message, and whether that version is flexible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Form {
    pub version: i16,
    pub is_flexible: bool,
}

/// A value with an encoding.
pub trait Field: Sized {
    fn write(&self, to: &mut Writer<'_>);
    fn read(from: &mut Reader<'_>) -> Result<Self, Malformed>;

    /// Whether a field named `error` has this code, at any depth.
    fn has_error(&self, code: i16) -> bool {
        self.find_error(Some(code)).is_some()
    }

    /// The first such field that has this code, or any error if there is no code.
    fn find_error(&self, _code: Option<i16>) -> Option<i16> {
        None
    }
}

/// Appends fields to a buffer.
pub struct Writer<'a> {
    pub bytes: &'a mut Vec<u8>,
    pub form: Form,
}

impl Writer<'_> {
    #[inline]
    pub fn varint(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.bytes.push(number.to_le_bytes()[0] | 0x80);
            number >>= 7;
        }
        self.bytes.push(number.to_le_bytes()[0]);
    }

    /// Writes the length of an array or of bytes. `None` stands for null.
    fn length(&mut self, length: Option<usize>) {
        if self.form.is_flexible {
            self.varint(length.map_or(0, |length| length as u64 + 1));
        } else {
            length.map_or(-1, |length| i32::try_from(length).unwrap_or(i32::MAX)).write(self);
        }
    }

    fn string(&mut self, text: Option<&str>) {
        let text = text.map(|text| &text[..text.floor_char_boundary(STRING_BYTES_MAX)]);
        if self.form.is_flexible {
            self.length(text.map(str::len));
        } else {
            text.map_or(-1, |text| i16::try_from(text.len()).unwrap_or(i16::MAX)).write(self);
        }
        self.bytes.extend_from_slice(text.unwrap_or_default().as_bytes());
    }

    pub fn tagged(&mut self, tag: u32, field: &impl Field) {
        let mut bytes = Vec::new();
        field.write(&mut Writer { bytes: &mut bytes, form: self.form });
        self.varint(tag.into());
        self.varint(bytes.len() as u64);
        self.bytes.append(&mut bytes);
    }
}

/// Takes fields from the front of a buffer.
pub struct Reader<'a> {
    pub rest: &'a [u8],
    pub form: Form,
    items_left: usize,
    /// Whether a structure had a tagged field that its declaration lacks.
    pub(super) has_skipped: bool,
}

impl<'a> Reader<'a> {
    pub const fn new(bytes: &'a [u8], form: Form) -> Self {
        Self { rest: bytes, form, items_left: ITEMS_MAX, has_skipped: false }
    }

    pub fn take(&mut self, length: usize) -> Result<&'a [u8], Malformed> {
        self.rest.split_off(..length).ok_or(Malformed("it ends inside a field"))
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        self.take(N)?.try_into().map_err(|_| Malformed("it ends inside a field"))
    }

    /// Reads an unsigned varint of at most 32 bits.
    pub fn varint(&mut self) -> Result<u32, Malformed> {
        let mut number = 0_u64;
        for shift in [0, 7, 14, 21, 28] {
            let [byte] = self.array()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return u32::try_from(number).map_err(|_| Malformed("a varint is too large"));
            }
        }
        Err(Malformed("a varint is too long"))
    }

    /// Reads the length of an array or of bytes. `None` stands for null.
    fn length(&mut self) -> Result<Option<usize>, Malformed> {
        if self.form.is_flexible {
            return Ok((self.varint()? as usize).checked_sub(1));
        }
        Ok(usize::try_from(i32::read(self)?).ok())
    }

    /// Reads the tagged fields of a structure. `read` gets each tag, and may ignore it.
    pub fn tags(
        &mut self,
        mut read: impl FnMut(u32, &mut Self) -> Result<(), Malformed>,
    ) -> Result<(), Malformed> {
        for _ in 0..self.varint()? {
            let (tag, length) = (self.varint()?, self.varint()?);
            let field = self.take(length as usize)?;
            let after = std::mem::replace(&mut self.rest, field);
            read(tag, self)?;
            self.rest = after;
        }
        Ok(())
    }
}

macro_rules! integers {
    ($($integer:ty),*) => {$(
        impl Field for $integer {
            fn write(&self, to: &mut Writer<'_>) {
                to.bytes.extend_from_slice(&self.to_be_bytes());
            }

            fn read(from: &mut Reader<'_>) -> Result<Self, Malformed> {
                from.array().map(Self::from_be_bytes)
            }
        }
    )*};
}

integers!(i8, i16, u16, i32, u32, i64);

impl Field for bool {
    fn write(&self, to: &mut Writer<'_>) {
        to.bytes.push(u8::from(*self));
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(i8::read(from)? != 0)
    }
}

impl Field for Uuid {
    fn write(&self, to: &mut Writer<'_>) {
        to.bytes.extend_from_slice(self.as_bytes());
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        from.array().map(Self::from_bytes)
    }
}

/// A value whose length can say that it is null.
pub trait Nullable: Sized {
    fn write_or_null(this: Option<&Self>, to: &mut Writer<'_>);
    fn read_or_null(from: &mut Reader<'_>) -> Result<Option<Self>, Malformed>;

    /// See [`Field::find_error`].
    fn held_error(&self, _code: Option<i16>) -> Option<i16> {
        None
    }
}

impl<T: Nullable> Field for T {
    fn write(&self, to: &mut Writer<'_>) {
        T::write_or_null(Some(self), to);
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        T::read_or_null(from)?.ok_or(Malformed("a required field is null"))
    }

    fn find_error(&self, code: Option<i16>) -> Option<i16> {
        self.held_error(code)
    }
}

impl<T: Nullable> Field for Option<T> {
    fn write(&self, to: &mut Writer<'_>) {
        T::write_or_null(self.as_ref(), to);
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        T::read_or_null(from)
    }

    fn find_error(&self, code: Option<i16>) -> Option<i16> {
        self.as_ref()?.held_error(code)
    }
}

impl Nullable for String {
    fn write_or_null(this: Option<&Self>, to: &mut Writer<'_>) {
        to.string(this.map(Self::as_str));
    }

    fn read_or_null(from: &mut Reader<'_>) -> Result<Option<Self>, Malformed> {
        let length = if from.form.is_flexible {
            from.length()?
        } else {
            usize::try_from(i16::read(from)?).ok()
        };
        let Some(length) = length else { return Ok(None) };
        if length > STRING_BYTES_MAX {
            return Err(Malformed("a string has more than 32767 bytes"));
        }
        let text = str::from_utf8(from.take(length)?);
        Ok(Some(text.map_err(|_| Malformed("a string is not UTF-8"))?.to_owned()))
    }
}

impl Nullable for Bytes {
    fn write_or_null(this: Option<&Self>, to: &mut Writer<'_>) {
        to.length(this.map(Self::len));
        // Without room for the fields after them, a mebibyte of records would be copied twice.
        to.bytes.reserve(this.map_or(0, |bytes| bytes.len() + bytes.len() / 64));
        to.bytes.extend_from_slice(this.map_or(&[], |bytes| bytes));
    }

    fn read_or_null(from: &mut Reader<'_>) -> Result<Option<Self>, Malformed> {
        from.length()?.map(|length| from.take(length).map(Self::copy_from_slice)).transpose()
    }
}

impl<T: Field> Nullable for Vec<T> {
    fn write_or_null(this: Option<&Self>, to: &mut Writer<'_>) {
        to.length(this.map(Self::len));
        for item in this.into_iter().flatten() {
            item.write(to);
        }
    }

    fn read_or_null(from: &mut Reader<'_>) -> Result<Option<Self>, Malformed> {
        let Some(length) = from.length()? else { return Ok(None) };
        let left = from.items_left.checked_sub(length);
        from.items_left = left.ok_or(Malformed("its arrays have more than 1048576 items"))?;
        let mut items = Self::new();
        for _ in 0..length {
            items.push(T::read(from)?);
        }
        Ok(Some(items))
    }

    fn held_error(&self, code: Option<i16>) -> Option<i16> {
        self.iter().find_map(|item| item.find_error(code))
    }
}

/// Declares structures, and derives both directions of their encoding. A field is
/// `name: Type [versions] {tag} = default`, and all parts after the type are optional. Tags must be
/// in ascending order.
macro_rules! messages {
    (@default) => { Default::default() };
    (@default $default:expr) => { $default };
    (@has $form:expr) => { true };
    (@has $form:expr, $versions:pat) => { matches!($form.version, $versions) };
    (@error error, $value:expr, $code:expr) => {
        $code.map_or($value != 0, |code| code == $value).then_some($value)
    };
    (@error $name:ident, $value:expr, $code:expr) => { $value.find_error($code) };
    (@tag) => { None::<u32> };
    (@tag $tag:literal) => { Some::<u32>($tag) };
    ($($message:ident {
        $($name:ident: $kind:ty $([$versions:pat])? $({$tag:literal})? $(= $default:expr)?),* $(,)?
    })*) => {$(
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct $message {
            $(pub $name: $kind,)*
        }

        #[allow(clippy::derivable_impls, reason = "only some structures have other defaults")]
        impl Default for $message {
            fn default() -> Self {
                Self { $($name: messages!(@default $($default)?),)* }
            }
        }

        #[allow(unused_mut, unused_variables, reason = "a structure may have no fields")]
        impl Field for $message {
            fn write(&self, to: &mut Writer<'_>) {
                let (form, mut count) = (to.form, 0);
                // A tagged field is left out if it has its default value.
                $(let $name = messages!(@has form $(, $versions)?) && match messages!(@tag $($tag)?) {
                    None => {
                        self.$name.write(to);
                        false
                    }
                    Some(_) => {
                        let default: $kind = messages!(@default $($default)?);
                        self.$name != default
                    }
                };
                count += u64::from($name);)*
                if form.is_flexible {
                    to.varint(count);
                    $(if let Some(tag) = messages!(@tag $($tag)?).filter(|_| $name) {
                        to.tagged(tag, &self.$name);
                    })*
                }
            }

            fn read(from: &mut Reader<'_>) -> Result<Self, Malformed> {
                let (form, mut this) = (from.form, Self::default());
                $(if messages!(@has form $(, $versions)?) && messages!(@tag $($tag)?).is_none() {
                    this.$name = Field::read(from)?;
                })*
                if form.is_flexible {
                    from.tags(|tag, from| {
                        $(if messages!(@has form $(, $versions)?) && messages!(@tag $($tag)?) == Some(tag) {
                            this.$name = Field::read(from)?;
                            return Ok(());
                        })*
                        from.has_skipped = true;
                        Ok(())
                    })?;
                }
                Ok(this)
            }

            #[inline]
            fn find_error(&self, code: Option<i16>) -> Option<i16> {
                $(if let Some(found) = messages!(@error $name, self.$name, code) {
                    return Some(found);
                })*
                None
            }
        }
    )*};
}

pub(super) use messages;

#[cfg(test)]
mod tests {
    use super::*;

    #[expect(unreachable_pub, reason = "the macro declares public structures")]
    mod sample {
        use super::*;

        messages! {
            Sample { first: i16, later: Option<String> [1..], tagged: i32 {3} = -1 }
        }
    }

    use sample::Sample;

    const FLEXIBLE: Form = Form { version: 1, is_flexible: true };

    fn bytes(field: &impl Field, form: Form) -> Vec<u8> {
        let mut bytes = Vec::new();
        field.write(&mut Writer { bytes: &mut bytes, form });
        bytes
    }

    #[test]
    fn a_field_is_written_in_its_versions_and_a_tagged_one_unless_it_has_its_default() {
        let sample = Sample { first: 2, later: Some("a".into()), tagged: 7 };
        assert_eq!(bytes(&sample, Form { version: 0, is_flexible: false }), [0, 2]);
        assert_eq!(bytes(&sample, Form { version: 1, is_flexible: false }), [0, 2, 0, 1, b'a']);
        assert_eq!(bytes(&sample, FLEXIBLE), [0, 2, 2, b'a', 1, 3, 4, 0, 0, 0, 7]);
        assert_eq!(bytes(&Sample::default(), FLEXIBLE), [0, 0, 0, 0]);
    }

    #[test]
    fn the_error_of_one_item_is_found() {
        use super::super::security::{AclResult, CreateAclsResponse};
        let results = [0, 41].map(|error| AclResult { error, ..AclResult::default() }).into();
        let response = CreateAclsResponse { results, ..CreateAclsResponse::default() };
        assert!(response.has_error(41) && !response.has_error(29));
        assert_eq!(response.find_error(None), Some(41));
    }

    #[test]
    fn an_unknown_tag_is_skipped() {
        let bytes = [0, 2, 0, 2, 1, 2, 9, 9, 3, 4, 0, 0, 0, 7];
        let read = Sample::read(&mut Reader::new(&bytes, FLEXIBLE));
        assert_eq!(read, Ok(Sample { first: 2, later: None, tagged: 7 }));
    }

    #[test]
    fn a_length_without_its_bytes_is_refused() {
        for length in [&[0xff, 0xff, 0xff, 0xff, 0x0f][..], &[0xff, 0xff, 0x03], &[0xff; 6]] {
            assert!(Vec::<Uuid>::read(&mut Reader::new(length, FLEXIBLE)).is_err());
            assert!(Bytes::read(&mut Reader::new(length, FLEXIBLE)).is_err());
            assert!(String::read(&mut Reader::new(length, FLEXIBLE)).is_err());
        }
    }
}
