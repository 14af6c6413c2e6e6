//! Shows how two values differ. A message cuts a long value, and would hide the difference.

use serde_json::Value;

use super::replica::Replica;
use crate::check::linear::brief;

/// The largest number of lines for one field of a state. A shifted list must not hide other fields.
const FIELD_LINES_MAX: usize = 6;

/// A long text is shown from this many characters before its first difference.
const CONTEXT_CHARS: usize = 40;

/// Two states with their labels: both in full, or the parts that differ.
pub(super) fn of_states(labels: [&str; 2], states: [&dyn Replica; 2]) -> String {
    let [one, other] = states.map(Replica::show);
    let width = labels[0].len().max(labels[1].len()) + 1;
    let [first, second] = labels.map(|label| format!("{:width$}", format!("{label}:")));
    if is_short(&one) && is_short(&other) {
        return format!("{first} {one}\n{second} {other}");
    }
    match lines(&states[0].tree(), &states[1].tree()).as_slice() {
        [] => format!("{} and {}: {}", labels[0], labels[1], brief(one)),
        lines => format!("{} → {}:\n  {}", labels[0], labels[1], lines.join("\n  ")),
    }
}

/// Both texts. Long ones begin shortly before their first difference.
pub(super) fn of_texts(one: &str, other: &str) -> [String; 2] {
    let common = one.chars().zip(other.chars()).take_while(|(one, other)| one == other).count();
    let is_whole = one == other || (is_short(one) && is_short(other));
    let skipped = if is_whole { 0 } else { common.saturating_sub(CONTEXT_CHARS) };
    let dots = if skipped > 0 { "…" } else { "" };
    [one, other].map(|it| brief(dots.chars().chain(it.chars().skip(skipped)).collect::<String>()))
}

fn is_short(text: &str) -> bool {
    brief(text).chars().count() == text.chars().count() && !brief(text).ends_with('…')
}

/// One line for each part that differs, such as `jobs.7.owner: "ann" → "bob"`.
fn lines(one: &Value, other: &Value) -> Vec<String> {
    let whole = || vec![(String::new(), Some(one), Some(other))];
    let mut all = Vec::new();
    let fields = if one.is_object() && other.is_object() { parts(one, other) } else { None };
    for (name, one, other) in fields.unwrap_or_else(whole) {
        let (name, mut lines) = (name.trim_start_matches('.'), Vec::new());
        collect(name, one, other, &mut lines);
        if lines.len() > FIELD_LINES_MAX {
            let more = lines.split_off(FIELD_LINES_MAX - 1).len();
            lines.push(brief(format_args!("{name}: {more} more differences")));
        }
        all.append(&mut lines);
    }
    all
}

fn collect(path: &str, one: Option<&Value>, other: Option<&Value>, lines: &mut Vec<String>) {
    if one == other {
        return;
    }
    if let Some(parts) = one.zip(other).and_then(|(one, other)| parts(one, other)) {
        for (step, one, other) in parts {
            collect(&format!("{path}{step}"), one, other, lines);
        }
        return;
    }
    let [one, other] = [one, other].map(|it| it.map_or("nothing".to_owned(), Value::to_string));
    let [one, other] = of_texts(&one, &other);
    lines.push(format!("{}: {one} → {other}", brief(path)));
}

/// A step of a path, and the part of each value there.
type Pair<'a> = (String, Option<&'a Value>, Option<&'a Value>);

/// The parts of two objects or of two lists. Lists are aligned at their common end, so that an
/// insertion is one difference.
fn parts<'a>(one: &'a Value, other: &'a Value) -> Option<Vec<Pair<'a>>> {
    if let (Value::Object(one), Value::Object(other)) = (one, other) {
        let keys = one.keys().chain(other.keys().filter(|key| !one.contains_key(*key)));
        return Some(keys.map(|key| (format!(".{key}"), one.get(key), other.get(key))).collect());
    }
    let (one, other) = (one.as_array()?, other.as_array()?);
    let end = one.iter().rev().zip(other.iter().rev()).take_while(|(one, other)| one == other);
    let end = end.count();
    let (one, other) = (&one[..one.len() - end], &other[..other.len() - end]);
    let places = 0..one.len().max(other.len());
    Some(places.map(|place| (format!("[{place}]"), one.get(place), other.get(place))).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_parts_that_differ_are_listed() {
        let one =
            json!({ "jobs": { "7": { "owner": "ann" }, "8": 1 }, "queue": [1, 2, 3], "n": 1 });
        let other = json!({ "jobs": { "7": { "owner": "bob" }, "9": 1 }, "queue": [1, 3], "n": 1 });
        let expected = [
            r#"jobs.7.owner: "ann" → "bob""#,
            "jobs.8: 1 → nothing",
            "jobs.9: nothing → 1",
            "queue[1]: 2 → nothing",
        ];
        assert_eq!(lines(&one, &other), expected);
    }

    #[test]
    fn a_shifted_list_hides_no_other_field() {
        let state =
            |first: u64| json!({ "log": (first..first + 99).collect::<Vec<_>>(), "sum": first });
        let lines = lines(&state(0), &state(1));
        assert_eq!(lines[5..], ["log: 94 more differences", "sum: 0 → 1"]);
    }

    #[test]
    fn long_texts_begin_near_their_difference() {
        let [one, other] = ["1", "2"].map(|end| "ä".repeat(999) + end);
        let [one, other] = of_texts(&one, &other);
        assert!(one.starts_with('…') && one.ends_with("ä1") && other.ends_with("ä2"), "{one}");
        assert_eq!(of_texts("abc", "abd"), ["abc", "abd"]);
    }
}
