//! The version of a cluster's data, and the versions that a program supports.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A version of the replicated data. The library and the machine each have a number.
///
/// | format | release | adds |
/// |---|---|---|
/// | 4 | 0.2.0 | |
/// | 5 | 0.3.0 | versions of the machine, the permanent id, and tokens |
/// | 6 | 0.5.0 | fingerprints of results, skipped entries, and the callers of commands |
/// | 7 | 0.6.0 | enforced checks, suspended tokens, backups that remember their security, evidence, and the tagged form |
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schemas", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "schemas", schema(
    description = "A version of the replicated data.",
    examples(json!({ "format": 5, "machine": 1 }))
))]
#[non_exhaustive]
pub struct Version {
    /// The version of the library's log entries, snapshots and messages.
    pub format: u8,
    /// The version of the state machine: its state, its commands and its rules.
    pub machine: u32,
}

impl Version {
    /// The version of a log before its first upgrade. Release 0.2.0 supports only this one.
    pub const FIRST: Self = Self::new(super::FORMAT_VERSION, 1);

    /// The newest format of this release.
    pub const FORMAT_NEWEST: u8 = 7;

    /// The first format with fingerprints and skipped entries.
    #[doc(hidden)]
    pub const FORMAT_GUARDED: u8 = 6;

    /// The first format in which a command can name its caller.
    pub(crate) const FORMAT_CALLERS: u8 = 6;

    /// The first format with enforced checks and suspended tokens.
    #[doc(hidden)]
    pub const FORMAT_SECURED: u8 = 7;

    /// The first format with evidence, and with comparisons on request.
    #[doc(hidden)]
    pub const FORMAT_EVIDENCE: u8 = 7;

    /// The first format whose snapshots can have the tagged form of `SelfDescribing`.
    pub(crate) const FORMAT_TAGGED: u8 = 7;

    /// The version with these two numbers.
    pub const fn new(format: u8, machine: u32) -> Self {
        Self { format, machine }
    }

    /// Whether neither number of `other` is higher.
    pub const fn includes(self, other: Self) -> bool {
        self.format >= other.format && self.machine >= other.machine
    }

    /// The oldest version that includes both versions.
    #[must_use]
    #[doc(hidden)]
    pub fn raised_to(self, other: Self) -> Self {
        Self::new(self.format.max(other.format), self.machine.max(other.machine))
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "format {} and machine version {}", self.format, self.machine)
    }
}

/// The versions that a program supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemas", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "schemas", schema(examples(json!({
    "oldest": { "format": 4, "machine": 1 },
    "newest": { "format": 5, "machine": 1 }
}))))]
#[non_exhaustive]
pub struct Versions {
    /// The lowest format, and the lowest version of the machine.
    pub oldest: Version,
    /// The highest format, and the highest version of the machine.
    pub newest: Version,
}

impl Versions {
    /// The range of release 0.2.0.
    pub const FIRST: Self = Self { oldest: Version::FIRST, newest: Version::FIRST };

    /// Whether the program can run a cluster at `version`.
    pub const fn contains(self, version: Version) -> bool {
        version.includes(self.oldest) && self.newest.includes(version)
    }

    /// These versions, up to `newest`. Format 4 knows only the first version of a machine.
    #[must_use]
    #[doc(hidden)]
    pub fn up_to(self, newest: Version) -> Self {
        let format = self.newest.format.min(newest.format);
        let machine = self.newest.machine.min(newest.machine);
        let is_first = format <= Version::FIRST.format;
        Self {
            newest: if is_first { Version::FIRST } else { Version::new(format, machine) },
            ..self
        }
    }

    /// Checks that the range contains `found`.
    pub(crate) const fn check(self, found: Version) -> Result<(), UnsupportedVersion> {
        if self.contains(found) {
            Ok(())
        } else {
            Err(UnsupportedVersion { found, supported: self })
        }
    }
}

impl fmt::Display for Versions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let range = |name: &str, oldest: u32, newest: u32| {
            if oldest == newest {
                format!("{name} {oldest}")
            } else {
                format!("{name}s {oldest} to {newest}")
            }
        };
        let Self { oldest, newest } = self;
        let formats = range("format", oldest.format.into(), newest.format.into());
        write!(f, "{formats} and {}", range("machine version", oldest.machine, newest.machine))
    }
}

/// A program met data of a version outside its range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the data has {found}, but this program supports {supported}. {}", self.remedy())]
pub struct UnsupportedVersion {
    /// The version of the data.
    pub found: Version,
    /// The range of the program.
    pub supported: Versions,
}

impl UnsupportedVersion {
    fn remedy(&self) -> &'static str {
        if self.supported.newest.includes(self.found) {
            "The data is intact; first upgrade the cluster with an older program that supports both"
        } else if crate::program_name::PROGRAM.is_of_service() {
            "The data is intact; start a newer program, unless the data is another service's"
        } else {
            "The data is intact; start a newer program"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RANGE: Versions = Versions { oldest: Version::new(4, 2), newest: Version::new(5, 3) };

    #[test]
    fn a_refusal_names_both_versions() {
        RANGE.check(Version::new(5, 2)).unwrap();
        assert_eq!(
            RANGE.check(Version::new(5, 4)).unwrap_err().to_string(),
            "the data has format 5 and machine version 4, but this program supports formats 4 to 5 \
             and machine versions 2 to 3. The data is intact; start a newer program"
        );
        let too_old = RANGE.check(Version::FIRST).unwrap_err().to_string();
        assert!(too_old.contains("an older program"), "{too_old}");
        RANGE.check(Version::new(6, 3)).unwrap_err();
    }

    #[test]
    fn format_4_has_only_the_first_version_of_a_machine() {
        assert_eq!(RANGE.up_to(Version::new(4, 9)).newest, Version::FIRST);
        assert_eq!(RANGE.up_to(Version::new(9, 2)).newest, Version::new(5, 2));
    }
}
