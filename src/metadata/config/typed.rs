//! Reads stored config values by the rules of Kafka's `ConfigDef`.
//!
//! Kafka's controllers store a value as it was typed, such as `True` or `"1 "`. YAKt inherits that
//! text, and passes it on to the brokers. So every decision reads a stored value through this module.

use std::borrow::Cow;

use crate::migrate::rules::{Rule, Rules};

/// The zero of each script whose ten digits Java accepts in an integer.
const ZEROS: [u32; 37] = [
    0x30, 0x660, 0x6f0, 0x7c0, 0x966, 0x9e6, 0xa66, 0xae6, 0xb66, 0xbe6, 0xc66, 0xce6, 0xd66,
    0xde6, 0xe50, 0xed0, 0xf20, 0x1040, 0x1090, 0x17e0, 0x1810, 0x1946, 0x19d0, 0x1a80, 0x1a90,
    0x1b50, 0x1bb0, 0x1c40, 0x1c50, 0xa620, 0xa8d0, 0xa900, 0xa9d0, 0xa9f0, 0xaa50, 0xabf0, 0xff10,
];

/// Trims as Java does: control characters and spaces, but no other white space of Unicode.
pub(super) fn trim(text: &str) -> &str {
    text.trim_matches(|c| c <= ' ')
}

fn ascii_digit(digit: char) -> Option<char> {
    ZEROS.iter().find_map(|zero| char::from_digit(u32::from(digit).checked_sub(*zero)?, 10))
}

/// The integer that a broker reads from `text`, if it fits into `T`.
pub fn stored_number<T: TryFrom<i64>>(text: &str) -> Option<T> {
    let ascii = || trim(text).chars().map(|c| ascii_digit(c).unwrap_or(c)).collect::<String>();
    text.parse::<i64>().or_else(|_| ascii().parse()).ok()?.try_into().ok()
}

/// The boolean that a broker reads from `text`.
pub(super) fn stored_flag(text: &str) -> Option<bool> {
    let is = |word: &str| trim(text).chars().flat_map(char::to_uppercase).eq(word.chars());
    is("TRUE").then_some(true).or_else(|| is("FALSE").then_some(false))
}

/// Before version 4, only the plain spelling of a value counted.
impl Rules {
    pub(crate) fn number<T: TryFrom<i64>>(self, text: &str) -> Option<T> {
        if self.has(Rule::TypedValues) {
            stored_number(text)
        } else {
            text.parse::<i64>().ok()?.try_into().ok()
        }
    }

    pub(super) fn flag(self, text: &str) -> Option<bool> {
        if self.has(Rule::TypedValues) { stored_flag(text) } else { text.parse().ok() }
    }

    /// The plain spelling of an integer, a boolean or a list.
    pub(crate) fn plain(self, text: &str) -> Cow<'_, str> {
        if !self.has(Rule::TypedValues) {
            return text.into();
        }
        let number = stored_number(text).map(|number: i64| number.to_string());
        let scalar = number.or_else(|| stored_flag(text).map(|flag| flag.to_string()));
        scalar.unwrap_or_else(|| text.split(',').map(trim).collect::<Vec<_>>().join(",")).into()
    }

    /// Whether `text` turns unclean elections on. Kafka's controller does not trim this value, and
    /// a takeover must not begin elections that it never held.
    pub(super) fn allows_unclean(self, text: &str) -> bool {
        trim(text) == text && self.flag(text) == Some(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_as_java_reads_them() {
        for text in ["12", "12 ", "\t+012\r\n", "\u{1}12", "１２", "١2"] {
            assert_eq!(stored_number(text), Some(12), "{text:?}");
        }
        for text in ["", "+", "1 2", "12.0", "0x1", "\u{a0}1", "²", "𝟙", "-1", "256"] {
            assert_eq!(stored_number::<u8>(text), None, "{text:?}");
        }
        let flags = [" True", "FALSE\n", "1", "yes"].map(stored_flag);
        assert_eq!(flags, [Some(true), Some(false), None, None]);
    }

    #[test]
    fn only_version_4_reads_other_spellings() {
        let (old, new) = (Rules(3), Rules(4));
        assert_eq!([old, new].map(|it| it.number("1 ")), [None, Some(1)]);
        assert_eq!([old, new].map(|it| it.allows_unclean("True")), [false, true]);
        assert!(!new.allows_unclean("true "));
        for (text, plain) in [("-02 ", "-2"), ("TRUE", "true"), ("a , b\0", "a,b")] {
            assert_eq!([old, new].map(|it| it.plain(text)), [text, plain]);
        }
    }
}
