//! The brokers and their history. Each registration of a broker id is an *incarnation* with its own
//! UUID.

use std::sync::Arc;

use imbl::{OrdMap, Vector};
use yakt_base::machine::Timestamp;

use super::bulk_load;
use super::recent::{RecentChange, RecentChanges};
use crate::migrate::rules::{Rule, Rules};
use crate::{
    BrokerId, BrokerRef, RegisterBrokerRecord, RegistrationChangeBrokerRecord, Stamped, Uuid,
};

pub(crate) type BrokerEntry = Arc<Stamped<RegisterBrokerRecord>>;
pub(crate) type BrokerChangeEntry = Arc<Stamped<RegistrationChangeBrokerRecord>>;

/// All brokers that were ever registered.
#[derive(Clone, Debug, Default)]
pub(crate) struct Brokers {
    /// The latest incarnation of each id, live or closed.
    latest: OrdMap<BrokerId, BrokerEntry>,
    /// Closed incarnations whose id was registered again.
    former: OrdMap<Uuid, BrokerEntry>,
    /// The changes of registered brokers, in the order of the log.
    changes: Vector<BrokerChangeEntry>,
    /// The time at which each id last lost a log directory.
    pub(crate) losses: OrdMap<BrokerId, Timestamp>,
    index: Index,
}

/// An index that is derived from the brokers. Snapshots do not contain it.
#[derive(Clone, Debug, Default)]
struct Index {
    /// The id of each latest incarnation.
    ids: OrdMap<Uuid, BrokerId>,
    /// The live owner of each log directory.
    log_dirs: OrdMap<Uuid, BrokerId>,
    recent: RecentChanges<Uuid>,
}

/// The log directories that a broker owns. A closed broker owns none.
fn owned_dirs(broker: &BrokerEntry) -> impl Iterator<Item = Uuid> {
    let is_closed = broker.fields.is_closed();
    broker.fields.log_dirs.iter().copied().filter(move |_| !is_closed)
}

impl Brokers {
    /// Restores the brokers of a snapshot whose last change was at `now`.
    pub(super) fn restore(
        now: Timestamp,
        latest: Vec<BrokerEntry>,
        former: Vec<BrokerEntry>,
        changes: Vec<BrokerChangeEntry>,
        losses: Vec<(BrokerId, Timestamp)>,
    ) -> Self {
        let latest = bulk_load::map(latest.into_iter().map(|b| (b.fields.broker_id, b)));
        let former = bulk_load::map(former.into_iter().map(|b| (b.fields.uuid, b)));
        let mut brokers = Self {
            latest,
            former,
            changes: changes.into(),
            losses: losses.into_iter().collect(),
            index: Index::default(),
        };
        brokers.index = brokers.indexed(now);
        brokers
    }

    fn indexed(&self, now: Timestamp) -> Index {
        let latest = || self.latest.values();
        Index {
            ids: latest().map(|b| (b.fields.uuid, b.fields.broker_id)).collect(),
            log_dirs: latest()
                .flat_map(|b| owned_dirs(b).map(|dir| (dir, b.fields.broker_id)))
                .collect(),
            recent: RecentChanges::of(now, self.all().map(|b| (b.timestamp, b.fields.uuid))),
        }
    }

    /// Applies the new value of a broker, which may be a new incarnation.
    pub(super) fn replay(&mut self, broker: &BrokerEntry, rules: Rules) {
        let RegisterBrokerRecord { uuid, broker_id, .. } = broker.fields;
        let previous = self.latest.insert(broker_id, broker.clone());
        if let Some(previous) = &previous {
            let changed = previous.timestamp;
            assert!(
                broker.timestamp >= changed,
                "the new record of broker {broker_id} is older than the last one, of {changed}"
            );
            if rules.has(Rule::LostDirectories)
                && broker.fields.has_lost_directory(&previous.fields)
            {
                self.losses.insert(broker_id, broker.timestamp);
            }
            for dir in owned_dirs(previous) {
                self.index.log_dirs.remove(&dir);
            }
        }
        if previous.as_ref().is_none_or(|previous| previous.fields.uuid != uuid) {
            if let Some(former) = previous {
                self.index.ids.remove(&former.fields.uuid);
                self.former.insert(former.fields.uuid, former);
            }
            // An inherited registration may bring a former incarnation back.
            self.former.remove(&uuid);
            self.index.ids.insert(uuid, broker_id);
        }
        let dirs = owned_dirs(broker).map(|dir| (dir, broker_id));
        self.index.log_dirs.extend(dirs);
        let Self { latest, former, index, .. } = self;
        let objects = latest.len() + former.len();
        let Index { ids, recent, .. } = index;
        recent.push((broker.timestamp, uuid), objects, |(stamp, uuid)| {
            find(latest, former, ids, uuid).is_some_and(|broker| broker.timestamp == *stamp)
        });
    }

    pub(super) fn replay_change(&mut self, change: BrokerChangeEntry) {
        self.changes.push_back(change);
    }

    /// A live or closed broker. An id selects the broker's latest incarnation. A UUID selects one
    /// specific incarnation.
    pub(crate) fn get(&self, broker: &BrokerRef) -> Option<&BrokerEntry> {
        match broker {
            BrokerRef::Id(id) => self.latest.get(id),
            BrokerRef::Uuid(uuid) => find(&self.latest, &self.former, &self.index.ids, uuid),
        }
    }

    pub(crate) fn latest(&self, id: BrokerId) -> Option<&BrokerEntry> {
        self.latest.get(&id)
    }

    /// The broker id for `uuid`. `None` if that incarnation is unknown or was replaced.
    pub(crate) fn id_of_latest(&self, uuid: &Uuid) -> Option<BrokerId> {
        self.index.ids.get(uuid).copied()
    }

    /// Whether the latest incarnation of an id may lead and enter ISRs.
    pub(crate) fn is_active(&self, id: BrokerId) -> bool {
        self.latest.get(&id).is_some_and(|broker| broker.fields.is_active())
    }

    /// Whether `id` is registered.
    pub(crate) fn is_live(&self, id: BrokerId) -> bool {
        self.latest(id).is_some_and(|broker| !broker.fields.is_closed())
    }

    /// The live broker that has this log directory.
    pub(crate) fn owner_of_dir(&self, dir: &Uuid) -> Option<BrokerId> {
        self.index.log_dirs.get(dir).copied()
    }

    /// The latest incarnation of each id, by id.
    pub(crate) const fn by_id(&self) -> &OrdMap<BrokerId, BrokerEntry> {
        &self.latest
    }

    /// The replaced incarnations, by UUID.
    pub(crate) const fn former(&self) -> &OrdMap<Uuid, BrokerEntry> {
        &self.former
    }

    /// Every incarnation: first the latest incarnations, by id, then the replaced ones, by UUID.
    pub(crate) fn all(&self) -> impl Iterator<Item = &BrokerEntry> {
        self.latest.values().chain(self.former.values())
    }

    /// The changes of registered brokers, in the order of the log.
    pub(crate) const fn changes(&self) -> &Vector<BrokerChangeEntry> {
        &self.changes
    }

    pub(super) fn record_count(&self) -> usize {
        self.latest.len() + self.former.len() + self.changes.len()
    }

    /// The brokers that changed or were closed after `offset`, in the order of their changes.
    pub(crate) fn changed_since(&self, offset: Timestamp) -> impl Iterator<Item = &BrokerEntry> {
        self.index
            .recent
            .since(offset)
            .into_iter()
            .filter_map(move |change| self.latest_change(&change))
    }

    fn latest_change(&self, (stamp, uuid): &RecentChange<Uuid>) -> Option<&BrokerEntry> {
        self.get(&BrokerRef::Uuid(*uuid)).filter(|broker| broker.timestamp == *stamp)
    }

    /// Whether rebuilding the index at the time `now` would produce the same index.
    pub(super) fn is_indexed(&self, now: Timestamp) -> bool {
        let Index { ids, log_dirs, recent } = self.indexed(now);
        let is_latest = |change: &RecentChange<Uuid>| self.latest_change(change).is_some();
        self.index.ids == ids
            && self.index.log_dirs == log_dirs
            && self.index.recent.latest(now, is_latest) == recent.latest(now, is_latest)
    }
}

fn find<'a>(
    latest: &'a OrdMap<BrokerId, BrokerEntry>,
    former: &'a OrdMap<Uuid, BrokerEntry>,
    ids: &OrdMap<Uuid, BrokerId>,
    uuid: &Uuid,
) -> Option<&'a BrokerEntry> {
    match ids.get(uuid) {
        Some(id) => latest.get(id),
        None => former.get(uuid),
    }
}
