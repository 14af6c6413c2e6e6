//! Quotes a client's text in a message.

/// Largest number of quoted characters. A client's text may be as long as a request.
const CHARS_MAX: usize = 64;

/// `text` in quotes, shortened to 64 characters.
///
/// ```
/// assert_eq!(yakt::quote::quoted("orders"), r#""orders""#);
/// ```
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
