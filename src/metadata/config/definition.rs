//! The definition of a config, and the validation of its values.

use std::collections::BTreeSet;

/// One config of a topic or a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConfigDefinition {
    pub name: &'static str,
    /// The values that the config can have.
    pub value_type: ConfigType,
    /// The built-in default. `None` if there is none.
    pub default: Option<&'static str>,
    /// The broker config whose value applies to topics that do not set this config.
    pub broker_name: Option<&'static str>,
    /// The config's meaning in one sentence.
    pub documentation: &'static str,
}

impl ConfigDefinition {
    /// The config `name` in a sorted table.
    pub(super) fn find(table: &'static [Self], name: &str) -> Option<&'static Self> {
        table.get(table.binary_search_by_key(&name, |definition| definition.name).ok()?)
    }
}

/// The values that a config can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigType {
    /// `true` or `false`.
    Boolean,
    /// An integer from `min` to `max`, both included.
    Integer {
        min: i64,
        max: i64,
    },
    /// A decimal fraction from 0 to 1.
    Ratio,
    Text,
    /// One of these texts.
    Choice(&'static [&'static str]),
    /// Items separated by commas. The slice contains the allowed items. If it is empty, all items
    /// are allowed.
    List(&'static [&'static str]),
    /// A secret. It cannot be stored in the metadata, because every reader would see it.
    Password,
}

impl ConfigType {
    /// Kafka's name of the type.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Boolean => "BOOLEAN",
            Self::Integer { max, .. } if max <= i32::MAX as i64 => "INT",
            Self::Integer { .. } => "LONG",
            Self::Ratio => "DOUBLE",
            Self::Text | Self::Choice(_) => "STRING",
            Self::List(_) => "LIST",
            Self::Password => "PASSWORD",
        }
    }

    /// Checks a value against the type alone, as version 1 of the machine does. Later versions
    /// accept more spellings, and have further rules for some configs.
    pub fn check(self, value: &str) -> Result<(), String> {
        let (is_legal, allowed) = match self {
            Self::Boolean => (matches!(value, "true" | "false"), "true or false".to_owned()),
            Self::Integer { min, max } => (
                value.parse::<i64>().is_ok_and(|value| (min..=max).contains(&value)),
                format!("an integer from {min} to {max}"),
            ),
            Self::Ratio => (is_ratio(value), "a decimal fraction from 0 to 1".to_owned()),
            Self::Choice(choices) => {
                (choices.contains(&value), format!("one of {}", choices.join(", ")))
            }
            Self::List(choices) => (
                choices.is_empty() || items(value).all(|item| choices.contains(&item)),
                format!("a list of {}", choices.join(", ")),
            ),
            Self::Text | Self::Password => return Ok(()),
        };
        if is_legal { Ok(()) } else { Err(allowed) }
    }
}

/// The largest value of Kafka's type `INT`.
pub(super) const INT_MAX: i64 = i32::MAX as i64;

/// Kafka's type `INT` with a range.
pub(super) const fn int(min: i64, max: i64) -> ConfigType {
    ConfigType::Integer { min, max }
}

/// Kafka's type `LONG` with a smallest value.
pub(super) const fn long(min: i64) -> ConfigType {
    ConfigType::Integer { min, max: i64::MAX }
}

/// The items of a list.
pub(crate) fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// Whether a text is a decimal fraction from 0 to 1. Uses no floats, because two machines could
/// round them differently.
fn is_ratio(text: &str) -> bool {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let are_digits = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    let is_zero = |text: &str| text.bytes().all(|b| b == b'0');
    are_digits(fraction) && (whole == "0" || (whole == "1" && is_zero(fraction)))
}

/// The list `present` with the items of `changed` appended, or without them.
pub(crate) fn edit_list(present: &str, changed: &str, is_added: bool) -> String {
    let mut list: Vec<_> = items(present).collect();
    // Use sets for the lookups, because each list can have thousands of items.
    if is_added {
        let mut known: BTreeSet<_> = list.iter().copied().collect();
        list.extend(items(changed).filter(|item| known.insert(item)));
    } else {
        let removed: BTreeSet<_> = items(changed).collect();
        list.retain(|item| !removed.contains(item));
    }
    list.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_the_wrong_type_are_refused() {
        let small = ConfigType::Integer { min: -1, max: 9 };
        let policies = ConfigType::List(&["compact", "delete"]);
        for (value_type, good, bad) in [
            (ConfigType::Boolean, &["true", "false"][..], &["", "TRUE", "1"][..]),
            (small, &["-1", "9"], &["-2", "10", "", "x", "1.5", "99999999999999999999"]),
            (ConfigType::Ratio, &["0", "1", "0.5", "1.00"], &["", "1.01", "-0.1", ".5", "0.", "2"]),
            (ConfigType::Choice(&["a", "b"]), &["a"], &["", "c", "a,b"]),
            (policies, &["", "compact", "delete, compact"], &["compact,x"]),
            (ConfigType::Text, &["", "x"], &[]),
        ] {
            assert!(good.iter().all(|good| value_type.check(good).is_ok()), "{value_type:?}");
            assert!(bad.iter().all(|bad| value_type.check(bad).is_err()), "{value_type:?}");
        }
    }
}
