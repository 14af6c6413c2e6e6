//! The regular expressions that mean the same in Java and in `regex_lite`.
//!
//! The crate itself refuses most of the syntax that only Java has, such as `\p{L}` and `(?=a)`. This
//! file refuses the syntax that both accept with different meanings.

use regex_lite::Regex;
use yakt_base::quote::quoted;

/// The characters that end a line in Java. `.` and `$` treat them differently here.
pub(super) const LINE_ENDS: [char; 5] = ['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}'];

/// An expression that matches only whole texts.
pub(super) fn whole(pattern: &str) -> Result<Regex, String> {
    Regex::new(&format!("^(?:{pattern})$")).map_err(|error| error.to_string())
}

pub(super) fn compile(pattern: &str) -> Result<Regex, String> {
    let regex = Regex::new(pattern).map_err(|error| error.to_string())?;
    let (mut rest, mut open_groups) = (pattern, Vec::new());
    while let Some(first) = rest.chars().next() {
        let after = &rest[first.len_utf8()..];
        let next = match first {
            '\\' => after_escape(after),
            '[' => after_class(after),
            '(' => {
                open_groups.push(rest);
                after_opening(after)
            }
            ')' => open_groups.pop().and_then(|start| {
                let group = &start[..start.len() - after.len()];
                let is_repeated = after.starts_with(['*', '+', '{']);
                (!is_repeated || is_repeatable(group)).then_some(after)
            }),
            '*' | '+' | '?' => after_repetition(after),
            '{' => (after.split_once('}'))
                .filter(|(counts, _)| !counts.contains(char::is_whitespace))
                .and_then(|(_, after)| after_repetition(after)),
            _ => Some(after),
        };
        rest = next.ok_or_else(|| {
            format!(
                "Java reads the syntax at {} differently; write it in another way",
                quoted(rest)
            )
        })?;
    }
    Ok(regex)
}

/// In Java, `\<` is a character, `\v` is a class, and `\b` depends on the release.
fn after_escape(text: &str) -> Option<&str> {
    match text.strip_prefix("x{") {
        Some(number) => number.split_once('}').map(|(_, after)| after),
        None if text.starts_with("u{") => None,
        None => text.strip_prefix(|c| !"<>bBvU".contains(c)),
    }
}

/// In Java, `[[:alpha:]]` is a set of six characters, and a range may begin with `-` or `]`.
fn after_class(text: &str) -> Option<&str> {
    let mut rest = text.strip_prefix('^').unwrap_or(text);
    if rest.starts_with("--") || rest.starts_with("]-") {
        return None;
    }
    loop {
        rest = match rest.strip_prefix('\\') {
            Some(escape) => after_escape(escape)?,
            None => rest.strip_prefix(|c| c != '[')?,
        };
        if let Some(after) = rest.strip_prefix(']') {
            return Some(after);
        }
    }
}

/// Only the flags `i` and `s` agree, and Java allows fewer names.
fn after_opening(text: &str) -> Option<&str> {
    let Some(special) = text.strip_prefix('?') else { return Some(text) };
    if let Some(named) = special.strip_prefix('<') {
        return named.trim_start_matches(|c: char| c.is_ascii_alphanumeric()).strip_prefix('>');
    }
    let after = special.trim_start_matches(['i', 's', '-']);
    (after.starts_with([':', ')']) && !after.starts_with(")?")).then_some(after)
}

/// In Java, `a*+` gives nothing back to the rest of the pattern.
fn after_repetition(text: &str) -> Option<&str> {
    let after = text.strip_prefix('?').unwrap_or(text);
    (!after.starts_with(['*', '+', '?', '{'])).then_some(after)
}

/// Java captures an empty last round of a repetition, and inner groups of a round that failed.
fn is_repeatable(group: &str) -> bool {
    let captures = !group.starts_with("(?") || group.starts_with("(?<");
    whole(group).is_ok_and(|it| !it.is_match("") && it.captures_len() == 1 + usize::from(captures))
}
