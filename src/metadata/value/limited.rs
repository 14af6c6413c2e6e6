//! Values with limits, and errors that state those limits: "99999 is not a port (1 to 65535)".

use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;

use serde::de::{self, Unexpected, Visitor};
use yakt_base::quote::quoted;

/// A value outside the limits of its type. The message contains the value and the limits.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{value} is not {expected}")]
pub struct InvalidValue {
    value: String,
    expected: &'static str,
}

impl InvalidValue {
    /// An error with the message "`value` is not `expected`".
    pub(super) fn new(value: impl Into<String>, expected: &'static str) -> Self {
        Self { value: value.into(), expected }
    }

    /// A number that is not a `T`.
    pub(super) fn number<T: Limited>(value: u64) -> Self {
        Self { value: value.to_string(), expected: T::EXPECTED }
    }

    /// A text that is not a `T`.
    pub(super) fn text<T: Limited>(value: &str) -> Self {
        Self { value: quoted(value), expected: T::EXPECTED }
    }
}

/// A type whose values have limits.
pub(super) trait Limited: Sized {
    /// The type and its limits: the end of the sentence "7 is not ...".
    const EXPECTED: &'static str;
}

/// A [`Limited`] type whose JSON form is an integer.
pub(super) trait Numeric: Limited {
    /// Converts `number`. `None` if it is outside the limits.
    fn from_number(number: u64) -> Option<Self>;
}

/// Reads a `T` from a text.
pub(super) struct TextVisitor<T>(pub(super) PhantomData<T>);

impl<T: Limited + FromStr> Visitor<'_> for TextVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(T::EXPECTED)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<T, E> {
        text.parse().map_err(|_| E::invalid_value(Unexpected::Str(text), &self))
    }
}

/// Reads a `T` from an integer.
pub(super) struct NumberVisitor<T>(pub(super) PhantomData<T>);

impl<T: Numeric> Visitor<'_> for NumberVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(T::EXPECTED)
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<T, E> {
        let unexpected = || E::invalid_value(Unexpected::Unsigned(number), &self);
        T::from_number(number).ok_or_else(unexpected)
    }
}
