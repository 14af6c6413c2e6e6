//! The observations that a leader leaves for later leaders, and the settings that only nodes read.
//! They take no offset, and no reader of records sees them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use yakt_base::ids::NodeId;
use yakt_base::machine::{Since, Timestamp};

use super::{Findings, State};
use crate::{
    BrokerId, BrokerStatus, ElectionRule, Fallbacks, Finding, GuardRails, GuardRailsChange,
    Incarnation, RecordOffset, Uuid,
};

/// A change of the [`Notes`]. It writes no entry.
#[derive(Debug)]
pub(crate) enum Note {
    RaiseEpoch,
    Snapshot(Uuid),
    Settings(Fallbacks),
    GuardRails(GuardRailsChange),
    Silences(Vec<(Incarnation, u32)>),
    Unreached(Option<NodeId>),
    Broker(Incarnation, Finding),
    ElectionRule(ElectionRule),
    WantsEligible(bool),
    Dismissed(BrokerId),
    /// A broker has dropped its metadata.
    Reset(BrokerId),
}

/// Each broker id has at most one note of a kind. A note ends with its incarnation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Notes {
    /// The broker epoch, and the milliseconds for which leaders have heard no heartbeat in it.
    silences: Arc<BTreeMap<BrokerId, (RecordOffset, u32)>>,
    /// The incarnations that got a snapshot while they ran.
    pub(super) outdated: Arc<BTreeMap<BrokerId, Uuid>>,
    pub(super) fallbacks: Arc<Fallbacks>,
    guard_rails: Arc<GuardRails>,
    /// The nodes that have led in vain since a broker last reached a leader.
    #[serde(with = "Since::<4>")]
    unreached: BTreeSet<NodeId>,
    #[serde(with = "Since::<5>")]
    findings: Arc<Findings>,
    /// The broker epoch of each of the `silences`, and the cluster time at which it began.
    #[serde(with = "Since::<5>")]
    last_heard: Arc<BTreeMap<BrokerId, (RecordOffset, Timestamp)>>,
}

impl Notes {
    fn findings_mut(&mut self) -> &mut Findings {
        Arc::make_mut(&mut self.findings)
    }

    /// A silence counts only while a leader listens, so only its first note shows when it began.
    fn date_silences(&mut self, now: Timestamp) {
        let dated = self.silences.iter().map(|(id, &(epoch, millis))| {
            let micros = now.micros().saturating_sub(u64::from(millis) * 1_000);
            let known = self.last_heard.get(id).filter(|it| it.0 == epoch);
            (*id, known.copied().unwrap_or((epoch, Timestamp::from_micros(micros))))
        });
        self.last_heard = Arc::new(dated.collect());
    }

    /// For a restore or a recovery: the lost commands may have cleared any silence.
    pub(super) fn forget_silences(&mut self) {
        (self.silences, self.last_heard) = Default::default();
    }
}

impl State {
    pub fn fallbacks(&self) -> &Fallbacks {
        &self.notes.fallbacks
    }

    pub(super) fn findings(&self) -> &Findings {
        &self.notes.findings
    }

    pub const fn unreached_nodes(&self) -> &BTreeSet<NodeId> {
        &self.notes.unreached
    }

    /// The limits for changes of topics.
    pub fn guard_rails(&self) -> &GuardRails {
        &self.notes.guard_rails
    }

    pub fn noted_silences(&self) -> impl Iterator<Item = (Incarnation, Duration)> {
        self.notes.silences.iter().map(|(&broker_id, &(broker_epoch, millis))| {
            (Incarnation { broker_id, broker_epoch }, Duration::from_millis(millis.into()))
        })
    }

    /// The time of the last heartbeat of `id`, if a leader has noted its silence.
    pub(super) fn silent_since(&self, id: BrokerId) -> Option<Timestamp> {
        let epoch = self.brokers.latest(id)?.fields.broker_epoch;
        self.notes.last_heard.get(&id).filter(|it| it.0 == epoch).map(|it| it.1)
    }

    /// The Kafka brokers that got a snapshot of the metadata while they ran. Until its restart, such
    /// a broker may lead a replica that it has lost.
    pub fn brokers_to_restart(&self) -> impl Iterator<Item = BrokerId> {
        self.notes.outdated.values().filter_map(|uuid| {
            let broker = &self.broker(&(*uuid).into())?.fields;
            (!broker.is_closed()).then_some(broker.broker_id)
        })
    }

    /// For a rescue: brokers have no copy of the fallbacks, the guard rails and the rule for elections.
    pub fn adopt_fallbacks(&mut self, former: &Self) {
        self.notes.fallbacks = Arc::clone(&former.notes.fallbacks);
        self.notes.guard_rails = Arc::clone(&former.notes.guard_rails);
        self.notes.findings_mut().rule = former.findings().rule;
    }

    /// For a rescue: brokers have no copy of the notes about their own restarts.
    pub fn adopt_restarts(&mut self, former: &Self) {
        for (id, uuid) in former.notes.outdated.iter() {
            if self.brokers.id_of_latest(uuid) == Some(*id) {
                Arc::make_mut(&mut self.notes.outdated).insert(*id, *uuid);
            }
        }
    }

    pub(crate) fn take_note(&mut self, now: Timestamp, note: &Note) {
        match note {
            Note::RaiseEpoch => self.kafka.iter_mut().for_each(|kafka| kafka.epochs.raise()),
            Note::Settings(all) => {
                self.notes.fallbacks = all.clone().into();
                self.inheritor().renew_timeouts(now);
            }
            Note::GuardRails(change) => {
                self.notes.guard_rails = self.guard_rails().with(change).into();
            }
            Note::Broker(broker, finding) => self.notes.findings_mut().note(now, *broker, finding),
            Note::ElectionRule(rule) => self.notes.findings_mut().rule = *rule,
            Note::WantsEligible(wants) => self.notes.findings_mut().wants_eligible = *wants,
            Note::Dismissed(id) => _ = self.notes.findings_mut().witnesses.insert(*id, true),
            Note::Reset(id) => _ = self.notes.findings_mut().witnesses.remove(id),
            Note::Unreached(None) => self.notes.unreached.clear(),
            Note::Unreached(Some(node)) => {
                self.notes.unreached.insert(*node);
                // The brokers may have sent every heartbeat, so the next leader owes them a whole session.
                self.notes.forget_silences();
            }
            Note::Snapshot(uuid) => {
                let id = self.brokers.id_of_latest(uuid);
                Arc::make_mut(&mut self.notes.outdated).extend(id.map(|id| (id, *uuid)));
            }
            Note::Silences(silences) => {
                let all = Arc::make_mut(&mut self.notes.silences);
                all.extend(
                    silences.iter().map(|(it, millis)| (it.broker_id, (it.broker_epoch, *millis))),
                );
                all.retain(|id, (epoch, millis)| {
                    let broker = self.brokers.latest(*id).map(|it| &it.fields);
                    *millis > 0
                        && broker.is_some_and(|it| {
                            it.broker_epoch == *epoch
                                && !it.is_closed()
                                && it.broker_status != BrokerStatus::Fenced
                        })
                });
                if self.keeps_findings() {
                    self.notes.date_silences(now);
                }
            }
        }
    }
}
