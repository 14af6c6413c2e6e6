//! The replacement of a rule, as Kafka passes it to Java's `String.replaceAll`.

use regex_lite::Regex;
use yakt_base::quote::quoted;

#[derive(Clone, Debug)]
pub(super) struct Replacement(Vec<Part>);

#[derive(Clone, Copy, Debug)]
enum Part {
    Text(char),
    Group(usize),
}

/// The number of a group at the start of `text`, and the rest. Of `12`, that is 1 unless the pattern
/// has twelve groups.
fn numbered<'a>(text: &'a str, pattern: &Regex) -> Option<(usize, &'a str)> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let numbers = (1..=digits).map_while(|end| Some((text[..end].parse().ok()?, &text[end..])));
    numbers.take_while(|(number, _)| *number < pattern.captures_len()).last()
}

/// The same for `{name}`.
fn named<'a>(text: &'a str, pattern: &Regex) -> Option<(usize, &'a str)> {
    let (name, rest) = text.strip_prefix('{')?.split_once('}')?;
    Some((pattern.capture_names().position(|it| it == Some(name))?, rest))
}

impl Replacement {
    /// Refuses the replacements on which Kafka fails at each connection.
    pub(super) fn parse(text: &str, pattern: &Regex) -> Result<Self, String> {
        let is_missing = |after: &str| {
            after.starts_with(|c: char| c.is_ascii_digit()) && numbered(after, pattern).is_none()
        };
        // If the pattern has groups, Kafka puts a backslash before the number of a missing one. It
        // finds the right place only once.
        let mut missing =
            text.match_indices('$').map(|it| it.0).filter(|at| is_missing(&text[at + 1..]));
        let mut escaped = text.to_owned();
        if let Some(at) = missing.next().filter(|_| pattern.captures_len() > 1) {
            if missing.next().is_some() {
                return Err("it names groups that the pattern lacks".to_owned());
            }
            escaped.insert(at, '\\');
        }
        let (mut parts, mut chars) = (Vec::new(), escaped.chars());
        while let Some(c) = chars.next() {
            match c {
                '\\' => parts.extend(chars.next().map(Part::Text)),
                '$' => {
                    let after = chars.as_str();
                    let group = numbered(after, pattern).or_else(|| named(after, pattern));
                    let (group, rest) = group.ok_or_else(|| {
                        format!("the $ before {} names no group of the pattern", quoted(after))
                    })?;
                    parts.push(Part::Group(group));
                    chars = rest.chars();
                }
                _ => parts.push(Part::Text(c)),
            }
        }
        Ok(Self(parts))
    }

    /// Replaces every match. As in Java, an empty match may directly follow another match.
    pub(super) fn apply(&self, pattern: &Regex, subject: &str) -> String {
        let (mut name, mut copied, mut next) = (String::new(), 0, Some(0));
        while let Some(groups) = next.and_then(|start| pattern.captures_at(subject, start))
            && let Some(found) = groups.get(0)
        {
            name.push_str(&subject[copied..found.start()]);
            for part in &self.0 {
                match *part {
                    Part::Text(c) => name.push(c),
                    Part::Group(group) => name.extend(groups.get(group).map(|it| it.as_str())),
                }
            }
            copied = found.end();
            let skipped = || subject[copied..].chars().next().map(|c| copied + c.len_utf8());
            next = if found.is_empty() { skipped() } else { Some(copied) };
        }
        name + &subject[copied..]
    }
}
