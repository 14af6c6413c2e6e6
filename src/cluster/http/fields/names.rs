//! Decides what a request means by a name that its endpoint does not have.

use std::collections::BTreeSet;

use serde::de::{Deserialize, Deserializer, Visitor};
use serde_json::{Map, Value};
use yakt_base::quote::quoted;

use super::{FieldError, Reading};

/// Other names of fields, each with the field that it stands for. A name may stand for several
/// fields: the first one that the request has applies.
pub type Synonyms = &'static [(&'static str, &'static str)];

/// The field that asks for a check instead of a change.
pub(in crate::http) const VALIDATE_ONLY: &str = "validateOnly";

/// The name that many other APIs have for [`VALIDATE_ONLY`].
const DRY_RUN: &str = "dryRun";

/// Names that people try when they mean [`VALIDATE_ONLY`].
const LIKE_A_CHECK: Synonyms = &[
    ("check", VALIDATE_ONLY),
    ("checkOnly", VALIDATE_ONLY),
    ("dry", VALIDATE_ONLY),
    ("noop", VALIDATE_ONLY),
    ("preview", VALIDATE_ONLY),
    ("simulate", VALIDATE_ONLY),
    ("whatIf", VALIDATE_ONLY),
];

/// No known name is longer, so a longer one is no typo.
const NAME_BYTES_MAX: usize = 64;

/// The names of the fields of the struct `T`. Empty for other types.
pub fn names_of<'a, T: Deserialize<'a>>() -> &'static [&'static str] {
    struct Probe<'n>(&'n mut &'static [&'static str]);

    impl<'a> Deserializer<'a> for Probe<'_> {
        type Error = FieldError;

        fn deserialize_any<V: Visitor<'a>>(self, _: V) -> Result<V::Value, Self::Error> {
            Err(FieldError::new(""))
        }

        fn deserialize_struct<V: Visitor<'a>>(
            self,
            _: &'static str,
            fields: &'static [&'static str],
            _: V,
        ) -> Result<V::Value, Self::Error> {
            *self.0 = fields;
            Err(FieldError::new(""))
        }

        serde::forward_to_deserialize_any! {
            <W: Visitor<'a>>
            bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option
            unit unit_struct newtype_struct seq tuple tuple_struct map enum identifier ignored_any
        }
    }

    let mut names: &[&str] = &[];
    // The probe has no value to give, so this always fails.
    drop(T::deserialize(Probe(&mut names)));
    names
}

/// The names in `object` that have a value, without their case and marks.
pub(super) fn given(object: &Map<String, Value>) -> BTreeSet<Vec<char>> {
    object.iter().filter(|(_, value)| !value.is_null()).map(|(name, _)| folded(name)).collect()
}

/// The field that `name` stands for in an object with the [`given`] names, whose fields are `known`.
/// `None` if the name has nothing to do with them.
///
/// # Errors
///
/// If the name resembles a field, but its meaning is in doubt.
pub(super) fn meaning(
    name: &str,
    given: &BTreeSet<Vec<char>>,
    known: &[&'static str],
    reading: &Reading,
) -> Result<Option<&'static str>, FieldError> {
    if name.len() > NAME_BYTES_MAX {
        return Ok(None);
    }
    let plain = folded(name);
    let others = reading.synonyms.iter().chain(&[(DRY_RUN, VALIDATE_ONLY)]);
    let spellings: Vec<_> = (known.iter().map(|field| (*field, *field)))
        .chain(others.copied().filter(|(_, field)| known.contains(field)))
        .map(|(spelling, field)| (folded(spelling), field))
        .collect();
    if let Some((_, field)) = spellings.iter().find(|(spelling, _)| *spelling == plain) {
        return Ok(Some(field));
    }
    // Short synonyms, such as `rack`, are one letter away from too many other words.
    let telling =
        spellings.iter().enumerate().filter(|(i, (it, _))| *i < known.len() || it.len() > 5);
    let nearest = telling.filter_map(|(_, (it, field))| Some((typos(&plain, it)?, *field)));
    let is_given = |field: &str| given.contains(&folded(field));
    let listed = || {
        let mut doubts = reading.doubts.iter().chain(LIKE_A_CHECK);
        doubts.find(|(it, field)| known.contains(field) && folded(it) == plain).map(|it| it.1)
    };
    let related = || {
        let mut related = known.iter().copied().filter(|field| shares_words(name, field));
        // `displayName` beside `name` is another field, and not another way to write it.
        related.clone().all(|field| !is_given(field)).then(|| related.next())?
    };
    let nearest = nearest.min_by_key(|(typos, _)| *typos).map(|(_, field)| field);
    let doubted = nearest.or_else(listed).or_else(related);
    doubted.map_or(Ok(None), |field| {
        Err(FieldError::new(format_args!("{} is unknown; did you mean {field}?", quoted(name))))
    })
}

/// Whether `name` asks for a check instead of a change, in any spelling.
pub(in crate::http) fn resembles_validate_only(name: &str) -> bool {
    !matches!(meaning(name, &BTreeSet::new(), &[VALIDATE_ONLY], &Reading::default()), Ok(None))
}

/// `name` without its case, and without the marks between its words.
fn folded(name: &str) -> Vec<char> {
    name.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// The words of a name in `camelCase`, `snake_case` or a similar style, in lower case.
fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut follows_lower = false;
    for c in name.chars() {
        if !c.is_alphanumeric() || (c.is_uppercase() && follows_lower) {
            spaced.push(' ');
        }
        spaced.extend(c.to_lowercase().filter(|c| c.is_alphanumeric()));
        follows_lower = c.is_lowercase();
    }
    spaced.split_whitespace().map(str::to_owned).collect()
}

/// Whether all words of one name are in the other one, as with `port` and `brokerPort`.
fn shares_words(one: &str, other: &str) -> bool {
    let (one, other) = (words(one), words(other));
    let is_part = |part: &[String], whole: &[String]| {
        !part.is_empty() && part.iter().all(|word| whole.contains(word))
    };
    is_part(&one, &other) || is_part(&other, &one)
}

/// The number of slips that turn `known` into `name`, if they are few enough for a typo. A slip
/// adds, drops or changes a letter, or swaps two neighbours.
fn typos(name: &[char], known: &[char]) -> Option<usize> {
    let allowed = match known.len() {
        0..=3 => 0,
        4..=8 => 1,
        _ => 2,
    };
    (1..=allowed).find(|slips| is_within(*slips, name, known))
}

fn is_within(slips: usize, one: &[char], other: &[char]) -> bool {
    let same = one.iter().zip(other).take_while(|(a, b)| a == b).count();
    let (one, other) = (&one[same..], &other[same..]);
    if one.is_empty() || other.is_empty() {
        return one.len() + other.len() <= slips;
    }
    let Some(left) = slips.checked_sub(1) else { return false };
    let is_swap = matches!((one, other), ([a, b, ..], [c, d, ..]) if a == d && b == c);
    is_within(left, &one[1..], other)
        || is_within(left, one, &other[1..])
        || is_within(left, &one[1..], &other[1..])
        || (is_swap && is_within(left, &one[2..], &other[2..]))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const KNOWN: &[&str] =
        &["name", "brokerId", "brokerPort", "replicas", "replicationFactor", "ISR"];

    fn meant(name: &str) -> Result<Option<&'static str>, String> {
        let object = json!({ "brokerId": 1, "name": "a", name: 1 });
        let reading = Reading::new(&[("rf", "replicationFactor")]).doubting(&[("label", "name")]);
        meaning(name, &given(object.as_object().unwrap()), KNOWN, &reading)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn another_spelling_is_understood() {
        for name in ["replication_factor", "ReplicationFactor", "replication.factor", "RF"] {
            assert_eq!(meant(name), Ok(Some("replicationFactor")), "{name}");
        }
        assert_eq!(meant("isr"), Ok(Some("ISR")));
    }

    #[test]
    fn a_doubtful_name_is_refused_with_the_known_one() {
        for (name, field) in [
            ("replica", "replicas"),
            ("replcias", "replicas"),
            ("targetReplicas", "replicas"),
            ("replicatonFactr", "replicationFactor"),
            ("replication", "replicationFactor"),
            ("port", "brokerPort"),
            ("nmae", "name"),
            ("Label", "name"),
        ] {
            assert_eq!(meant(name), Err(format!("{name:?} is unknown; did you mean {field}?")));
        }
    }

    #[test]
    fn an_unrelated_name_means_nothing() {
        for name in ["comment", "_", "", "id", "displayName", "iso", "clientId", &"name".repeat(99)]
        {
            assert_eq!(meant(name), Ok(None), "{name}");
        }
    }

    #[test]
    fn the_names_of_a_struct_are_those_in_json() {
        #[derive(serde::Deserialize)]
        #[serde(rename_all = "camelCase")]
        #[expect(dead_code, reason = "the test reads only names")]
        struct Order {
            order_id: u8,
            note: String,
        }
        assert_eq!(names_of::<Order>(), ["orderId", "note"]);
        assert!(names_of::<u8>().is_empty());
    }
}
