//! The oldest version that a machine serves.

use super::Version;

/// The oldest version under which a machine takes commands. A cluster with older data replays it,
/// and then activates this version by itself. Such a cluster also activates later versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Floor {
    /// The oldest version that is served.
    pub version: Version,
    /// The first release that supports it, for messages.
    pub release: &'static str,
    /// A hold of an earlier version of the machine counts as a hold of this one. It does not rise
    /// with the floor, so that a forgotten hold does not stop the next upgrade.
    pub hold_min: u32,
}
