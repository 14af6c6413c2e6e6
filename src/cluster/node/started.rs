//! The subjects of a started node, and the handles between them.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use super::backup::Backups;
use super::barrier::ReadBarrier;
use super::guards::Guards;
use super::leadership::Leadership;
use super::member::Member;
use super::membership::{MemberChanges, OwnMembership, Rivals};
use super::propose::Proposals;
use super::read::Reads;
use super::safeguards::SafeguardKeeper;
use super::service::ServiceSlot;
use super::status::ClusterView;
use super::version_reports::VersionReports;
use super::versions::Upgrades;
use super::writes::Writes;
use crate::env::Env;
use crate::raft::storage::OriginStore;

/// All subjects of a started node. A subject has handles only to those that are listed before it.
pub(super) struct StartedNode<E: Env> {
    pub(super) member: Arc<Member<E>>,
    pub(super) versions: Arc<VersionReports<E>>,
    pub(super) leadership: Arc<Leadership<E>>,
    pub(super) barrier: Arc<ReadBarrier<E>>,
    pub(super) writes: Arc<Writes<E>>,
    pub(super) reads: Arc<Reads<E>>,
    pub(super) safeguards: Arc<SafeguardKeeper<E>>,
    pub(super) changes: Arc<MemberChanges<E>>,
    pub(super) guards: Arc<Guards<E>>,
    pub(super) upgrades: Arc<Upgrades<E>>,
    pub(super) membership: Arc<OwnMembership<E>>,
    pub(super) proposals: Arc<Proposals<E>>,
    pub(super) backups: Backups<E>,
    pub(super) view: Arc<ClusterView<E>>,
    pub(super) rivals: Arc<Rivals<E>>,
    pub(super) service: ServiceSlot<E>,
    /// The number of leaderships that this process has seen after its first one.
    pub(super) leaders_seen: AtomicU64,
}

impl<E: Env> StartedNode<E> {
    pub(super) fn new(member: Member<E>, origin: OriginStore, service: ServiceSlot<E>) -> Self {
        let member = Arc::new(member);
        let versions = VersionReports::new(&member);
        let leadership = Leadership::new(&member);
        let barrier = ReadBarrier::new(&member, &leadership);
        let writes = Writes::new(&member, &leadership, &barrier);
        let reads = Reads::new(&member, &barrier, &writes);
        let safeguards = SafeguardKeeper::new(&member, &writes, &reads);
        let changes =
            MemberChanges::new(&member, &leadership, &barrier, &writes, &versions, &safeguards);
        let guards = Guards::new(&member, &leadership, &barrier, &writes, &changes);
        let upgrades =
            Upgrades::new(&member, &leadership, &barrier, &writes, &versions, &changes, &guards);
        Self {
            upgrades,
            membership: OwnMembership::new(&member, &leadership, &barrier, &changes),
            proposals: Proposals::new(&member, &writes, &reads, &versions),
            backups: Backups::new(&member, &reads),
            view: ClusterView::new(&member, &versions),
            rivals: Rivals::new(&member, origin).into(),
            leaders_seen: AtomicU64::default(),
            member,
            versions,
            leadership,
            barrier,
            writes,
            reads,
            safeguards,
            changes,
            guards,
            service,
        }
    }
}
