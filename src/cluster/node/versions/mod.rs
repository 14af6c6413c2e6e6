//! Upgrades: which versions the members support, and when the cluster activates a later one.
//!
//! 1. An operator restarts the nodes with a new program, one after the other. The active version
//!    does not change, so the new program stores and sends what the old one would.
//! 2. [`Node::upgrade`](super::Node::upgrade) asks the leader to activate the newest version. The
//!    leader of a machine with a [`Floor`](yakt_base::machine::Floor) also does so by itself.
//! 3. The leader asks every member for its versions, and appends the entry that activates the
//!    version. It admits no member in between, and later only those that support the version.
//! 4. Each node takes a snapshot after that entry, and purges its log up to it. So no node needs
//!    the rules of the earlier version again.
//!
//! | file | subject |
//! |---|---|
//! | `outlook` | whether an upgrade is due |
//! | `activation` | the leader's checks before it appends the entry |
//! | `floor` | data that is too old to be served |
//! | `automatic` | the upgrade that needs no command |
//!
//! Limit: a node may return to its old program just after it has answered in step 3. It then stops
//! at the entry, with [`RunError::Incompatible`](super::RunError::Incompatible), and keeps its data.

use parking_lot::Mutex;

use self::outlook::Outlook;
use super::barrier::ReadBarrier;
use super::guards::Guards;
use super::leadership::Leadership;
use super::member::Member;
use super::membership::MemberChanges;
use super::version_reports::VersionReports;
use super::writes::Writes;
use crate::env::rt;

mod activation;
mod automatic;
mod floor;
mod outlook;

pub(super) use automatic::Initiator;

subject! {
    /// This node's part in the upgrades of its cluster.
    struct Upgrades(
        member: Member, leadership: Leadership, barrier: ReadBarrier, writes: Writes,
        versions: VersionReports, changes: MemberChanges, guards: Guards
    ) {
        /// The prospect of the next upgrade after the last round of reports, and that round's time.
        outlook: Mutex<Option<(Outlook, rt::Instant<E>)>>,
    }
}
