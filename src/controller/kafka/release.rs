//! The releases of Kafka, whose feature levels a new cluster can have.

use std::fmt;
use std::str::FromStr;

use yakt_base::quote::quoted;
use yakt_metadata::level;

/// Kafka's names of the levels of `metadata.version`, from the oldest one on.
const NAMES: [&str; (level::NEWEST - level::OLDEST + 1) as usize] = [
    "3.9-IV0", "4.0-IV0", "4.0-IV1", "4.0-IV2", "4.0-IV3", "4.1-IV0", "4.1-IV1", "4.2-IV0",
    "4.2-IV1", "4.3-IV0", "4.4-IV0", "4.4-IV1", "4.4-IV2",
];

/// A release as `kafka-storage.sh format --release-version` takes it.
///
/// ```
/// use yakt_controller::kafka::KafkaRelease;
///
/// assert_eq!("4.4.0".parse::<KafkaRelease>()?, "4.4-IV2".parse()?);
/// assert_eq!("4.0".parse::<KafkaRelease>()?.metadata_version(), 25);
/// assert!("4.40".parse::<KafkaRelease>().is_err());
/// # Ok::<(), String>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KafkaRelease(u16);

impl KafkaRelease {
    /// Its level of `metadata.version`.
    pub const fn metadata_version(self) -> u16 {
        self.0
    }
}

impl FromStr for KafkaRelease {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wanted = text.trim().to_ascii_uppercase();
        let is_patch =
            |(minor, patch): &(&str, &str)| minor.contains('.') && patch.parse::<u16>().is_ok();
        let minor = wanted.rsplit_once('.').filter(is_patch).map_or(&*wanted, |(minor, _)| minor);
        let found = (level::OLDEST..=level::NEWEST)
            .zip(NAMES)
            .rfind(|(_, name)| *name == wanted || name.split('-').next() == Some(minor));
        found
            .map(|(level, _)| Self(level))
            .ok_or_else(|| format!("{} is not a release of Kafka from 3.9 to 4.4", quoted(text)))
    }
}

impl fmt::Display for KafkaRelease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(NAMES[usize::from(self.0 - level::OLDEST)])
    }
}
