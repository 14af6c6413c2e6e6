//! Quotes a client's text in a message.

use std::borrow::Cow;

/// Largest number of quoted characters. A client's text may be as long as a request.
const CHARS_MAX: usize = 64;

/// Largest number of bytes of a text in the history. The longest name of a topic fits, with the
/// number and a field of its partition.
const KEPT_BYTES_MAX: usize = 300;

/// `text`, or its start and `…` if it is too long for the history.
pub fn shortened(text: &str) -> Cow<'_, str> {
    if text.len() <= KEPT_BYTES_MAX {
        return text.into();
    }
    format!("{}…", &text[..text.floor_char_boundary(KEPT_BYTES_MAX - '…'.len_utf8())]).into()
}

/// `text` in quotes, shortened to 64 characters.
pub fn quoted(text: &str) -> String {
    let mut start: String = text.chars().take(CHARS_MAX).collect();
    if start.len() < text.len() {
        start.push('…');
    }
    format!("{start:?}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_text_is_shortened() {
        assert_eq!(quoted("a \"b\""), r#""a \"b\"""#);
        let short = quoted(&"ä".repeat(100_000));
        assert_eq!(short.chars().count(), CHARS_MAX + 3);
        assert!(short.ends_with("ä…\""), "{short}");
    }
}
