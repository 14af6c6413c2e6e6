//! The findings about brokers in the model. It takes them from their commands, and
//! `kafka::site::findings` judges them by the brokers' true state.

use std::collections::BTreeMap;

use yakt_metadata::{BrokerFile, ElectionRule, Finding, Incarnation, Uuid};

use super::partitions::Partition;
use super::{Answer, Model};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    pub(super) rule: ElectionRule,
    pub(super) wants_eligible: bool,
    pub(super) files: BTreeMap<u32, BrokerFile>,
    /// The broker epoch of each such broker.
    pub(super) unreadable: BTreeMap<u32, u64>,
    pub(super) lagging: BTreeMap<u32, u64>,
    /// The brokers with lost records, and whether each is dismissed.
    pub(super) ahead: BTreeMap<u32, bool>,
}

impl Model {
    pub const fn keeps_findings(&self) -> bool {
        self.kafka.is_some() && self.version >= 5
    }

    pub fn has_safe_rule(&self) -> bool {
        self.keeps_findings() && self.findings.rule == ElectionRule::Safe
    }

    pub(super) fn live_ids(&self) -> impl Iterator<Item = u32> {
        self.brokers.iter().filter(|it| it.status != "CLOSED").map(|it| it.id)
    }

    pub(super) fn file_of(&self, id: u32) -> Option<BrokerFile> {
        self.findings.files.get(&id).copied().filter(|_| self.is_live(id))
    }

    fn is_noted(&self, among: &BTreeMap<u32, u64>, id: u32) -> bool {
        self.is_active(id) && among.get(&id).copied() == self.broker_epoch(id)
    }

    pub const fn wants_eligible(&self) -> bool {
        self.findings.wants_eligible
    }

    pub(super) fn lags(&self, id: u32) -> bool {
        self.is_noted(&self.findings.lagging, id)
    }

    pub fn lagging_brokers(&self) -> impl Iterator<Item = u32> {
        self.live_ids().filter(|id| self.lags(*id))
    }

    pub(super) fn is_unreadable(&self, id: u32) -> bool {
        self.is_noted(&self.findings.unreadable, id) && self.live_ids().count() > 1
    }

    pub(super) fn is_witness(&self, id: u32) -> bool {
        self.findings.ahead.get(&id) == Some(&false) && self.is_live(id)
    }

    /// Whether deletions and new jobs are held.
    pub(super) fn has_witness(&self) -> bool {
        self.live_ids().any(|id| self.is_witness(id))
    }

    /// Whether a partition gets no new leader because of a witness.
    pub(super) fn is_held(&self, it: &Partition) -> bool {
        it.replicas.iter().any(|id| self.is_witness(*id))
    }

    /// Whether a fetch of broker `id` is refused because of its lost records.
    pub fn refuses_fetch(&self, id: u32, is_from_start: bool) -> bool {
        self.is_witness(id) || (self.findings.ahead.contains_key(&id) && !is_from_start)
    }

    pub(super) fn note_broker(&mut self, broker: Incarnation, finding: &Finding) -> Answer {
        let (id, epoch) = (self.session(broker)?.id, broker.broker_epoch.get());
        match finding {
            Finding::Called { file, obstacle } => {
                self.findings.files.extend(file.map(|it| (id, it)));
                self.findings.unreadable.remove(&id);
                self.findings.unreadable.extend(obstacle.as_ref().map(|_| (id, epoch)));
            }
            Finding::Lagging(_) => _ = self.findings.lagging.insert(id, epoch),
            Finding::CaughtUp => _ = self.findings.lagging.remove(&id),
            Finding::Ahead if self.findings.ahead.contains_key(&id) => {}
            Finding::Ahead => {
                let offset = self.records;
                self.findings.ahead.insert(id, false);
                self.rescue.diverged.insert(id, false);
                self.leave_as_follower(id);
                if let Some(first) = self.free_producer_id() {
                    self.issue(Uuid::nil(), offset, first..self.now.max(first + 1));
                }
            }
        }
        Ok(None)
    }

    pub(super) fn dismiss(&mut self, id: yakt_metadata::BrokerId) -> Answer {
        let id = self.live(&id.into())?.id;
        *self.findings.ahead.get_mut(&id).ok_or("illegal_status")? = true;
        self.broker_became_active(id);
        Ok(None)
    }
}
