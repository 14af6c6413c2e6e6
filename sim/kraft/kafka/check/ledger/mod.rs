//! The acknowledged messages, and the reasons for which they may be lost.
//!
//! A broker that begins to lead must have every acknowledged message. So must every replica at the
//! end of a run. Only the events in the table of [`exemptions`] excuse a loss. After such an event, the
//! messages that the next leader has must still survive.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use yakt_controller::kafka::protocol::records::{PartitionRecord, RegisterBrokerRecord};
use yakt_metadata::Uuid;

use crate::exemptions;
use crate::fleet::log::{Entry, Log};
use crate::fleet::wire::Key;
use crate::kafka::configs::allows_unclean;
use crate::kafka::image::{DATA, Image, key};

#[cfg(test)]
mod tests;

/// The data that a replica has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::kafka) enum Loss {
    Unsynced,
    Directory,
}

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(in crate::kafka) struct Ledger {
    accounts: BTreeMap<Key, Account>,
    brokers: BTreeMap<i32, RegisterBrokerRecord>,
    /// The next offset of the metadata.
    pub(in crate::kafka) end: i64,
    /// The highest offset up to which a broker has acted on the metadata.
    pub(in crate::kafka) published: i64,
    /// Whether Kafka's controller has decided the present change.
    is_by_kafka: bool,
    has_elr: bool,
    /// Whether the nodes wait for the last full ISR, as they do from version 5 on.
    pub(in crate::kafka) keeps_full_isrs: bool,
    /// Whether the present command is an election that the nodes hold by themselves.
    pub(in crate::kafka) is_automatic: bool,
    /// Whether the present command is neither an election nor a repair.
    pub(in crate::kafka) is_without_election: bool,
    /// The partitions for which the last command of the nodes has held an unclean election.
    pub(in crate::kafka) elected: Vec<PartitionRecord>,
    /// Whether the next state is that of a backup.
    is_restored: bool,
}

/// The promises about one partition.
#[derive(Debug, Default)]
struct Account {
    name: String,
    record: PartitionRecord,
    /// The leader of each leader epoch that had one.
    leaders: BTreeMap<u32, i32>,
    /// The latest epoch in which a broker has begun to lead.
    begun: u32,
    acknowledged: Vec<(usize, Entry)>,
    /// The retention of the messages before this time has passed.
    expired: u64,
    /// The leader epochs that began with an excuse, and the log of the next leader.
    excuses: BTreeMap<u32, Option<Log>>,
    /// The replicas that have lost data, until they are in sync again.
    damaged: BTreeMap<i32, Damage>,
    /// The members of the ELR that a move has deleted. A later move may have added them again.
    former: BTreeSet<i32>,
    /// The members of a restored ISR that have not returned, or the last one. Each has its log,
    /// unless its directory has changed since the backup.
    heirs: BTreeMap<i32, Log>,
    /// The first leader epoch after an import that has left two histories, until the next unclean
    /// election or damage.
    split: Option<u32>,
}

#[derive(Clone, Copy, Debug)]
struct Damage {
    loss: Loss,
    /// The next offset of the metadata at that time. Later processes have no lower broker epoch.
    offset: i64,
    /// The same for its latest loss, which may be a smaller one.
    latest: i64,
    /// Whether the rules let the replica lead, as the last member of its ISR.
    may_lead: bool,
}

/// The rule that keeps a replica from leading after its crash.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Guard {
    None,
    Eligible,
    FullIsr,
}

/// The circumstances of a change of a partition.
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
struct Occasion<'a> {
    /// The brokers whose registration the command has added, replaced or removed.
    replaced: &'a BTreeSet<i32>,
    /// Whether the command is an election or a repair, and has changed no broker.
    is_by_operator: bool,
    allows_unclean: bool,
    is_by_kafka: bool,
    /// Whether the nodes elect by themselves, under the rules of version 5.
    is_checked: bool,
    guard: Guard,
}

impl Ledger {
    const fn guard(&self) -> Guard {
        match (self.keeps_full_isrs && !self.is_by_kafka, self.has_elr) {
            (true, _) => Guard::FullIsr,
            (false, true) => Guard::Eligible,
            (false, false) => Guard::None,
        }
    }

    /// A command has led to `image`, which ends before the offset `end`.
    pub(in crate::kafka) fn applied(&mut self, image: &Image, end: i64) {
        if std::mem::replace(&mut self.end, end) == end && !self.is_restored {
            return;
        }
        self.has_elr = image.keeps_elr();
        let guard = self.guard();
        let before = std::mem::replace(&mut self.brokers, image.brokers.clone());
        let epoch = |id: &i32| image.brokers.get(id).map(|it| it.broker_epoch);
        let replaced = before.iter().filter(|(id, it)| epoch(id) != Some(it.broker_epoch));
        // An unregistered broker stays in the ELR until it returns, and that return is never clean.
        let added = image.brokers.iter().filter(|(id, _)| !before.contains_key(id));
        let replaced = &replaced.chain(added).map(|(id, _)| *id).collect();
        let is_by_operator =
            before == image.brokers && (self.is_by_kafka || !self.is_without_election);
        self.accounts.retain(|key, _| image.partitions.contains_key(&(key.0, key.1.cast_signed())));
        for record in image.partitions.values() {
            let name = image.topics.get(&record.topic).filter(|name| name.starts_with(DATA));
            let Some(name) = name else { continue };
            let new = || Account {
                name: format!("{name}-{}", record.index),
                record: record.clone(),
                ..Account::default()
            };
            let account = self.accounts.entry(key(record)).or_insert_with(new);
            if self.is_restored {
                let last = account.leaders.last_key_value().map_or(0, |(epoch, _)| *epoch);
                account.excuses.insert(last + 1, None);
                exemptions::RESTORE.count();
                account.record = record.clone();
                account.damaged.clear();
                continue;
            }
            account.tolerate(record, guard);
            for (id, damage) in &mut account.damaged {
                damage.may_lead |= self.is_by_kafka && epoch(id) >= Some(damage.offset);
            }
            let allows_unclean = allows_unclean(&image.configs, name);
            // The winner of an earlier unclean election may return while it is still recovering. It is
            // then in the ISR or the ELR, and such an election compares no logs.
            let mut complete = account.record.isr.iter().chain(account.record.elr.iter().flatten());
            let is_new_leader = record.leader >= 0 && complete.all(|id| *id != record.leader);
            let is_unclean = account.change(
                record,
                &Occasion {
                    replaced,
                    is_by_operator,
                    allows_unclean,
                    is_by_kafka: self.is_by_kafka,
                    is_checked: self.is_automatic && guard == Guard::FullIsr,
                    guard,
                },
            );
            self.elected
                .extend((is_unclean && is_new_leader && !self.is_by_kafka).then(|| record.clone()));
            let is_back = |id: &i32, since: i64| {
                record.isr.len() > 1 && record.isr.contains(id) && epoch(id) >= Some(since)
            };
            account.damaged.retain(|id, it| !is_back(id, it.latest));
            // The process that filled a new directory may have lost power before it joined the ISR.
            for (_, it) in account.damaged.iter_mut().filter(|(id, it)| is_back(id, it.offset)) {
                (it.loss, it.offset, it.may_lead) = (Loss::Unsynced, it.latest, false);
            }
            if account.heirs.keys().any(|id| epoch(id).is_none()) {
                account.heirs.clear();
            }
        }
        self.is_restored = false;
    }

    /// Like [`applied`](Self::applied), for the records of Kafka's controller.
    pub(in crate::kafka) fn inherited(&mut self, image: &Image, end: i64) {
        self.is_by_kafka = true;
        self.applied(image, end);
        self.is_by_kafka = false;
    }

    /// The nodes are about to start from an import of `image`. The later records are lost, which excuses
    /// nothing unless they `were_used` by a broker, and no copy has them.
    pub(in crate::kafka) fn imported(&mut self, image: &Image, were_used: bool) {
        (self.is_restored, self.brokers) = (were_used, image.brokers.clone());
        for record in image.partitions.values().filter(|_| !were_used) {
            if let Some(account) = self.accounts.get_mut(&key(record)) {
                account.leaders.retain(|epoch, _| epoch.cast_signed() <= record.leader_epoch);
                account.record = record.clone();
            }
        }
    }

    /// The nodes are about to start from a backup.
    pub(in crate::kafka) fn restored(&mut self) {
        self.is_restored = true;
    }

    /// All brokers are down after a restore. `log` finds a replica in a directory of a broker.
    pub(in crate::kafka) fn await_heirs(&mut self, log: impl Fn(Key, i32, Uuid) -> Option<Log>) {
        for (key, account) in &mut self.accounts {
            let PartitionRecord { replicas, directories, isr, .. } = &account.record;
            let members = replicas.iter().zip(directories).filter(|(id, _)| isr.contains(id));
            let heirs = members
                .map(|(id, directory)| (*id, log(*key, *id, *directory).unwrap_or_default()));
            account.heirs = heirs.collect();
        }
    }

    /// The brokers have returned after a restore, and may fail again.
    pub(in crate::kafka) fn dismiss_heirs(&mut self) {
        self.accounts.values_mut().for_each(|account| account.heirs.clear());
    }

    /// The replica on `broker` has lost data. The broker still has the directories `intact`.
    pub(in crate::kafka) fn damaged(&mut self, key: Key, broker: i32, loss: Loss, intact: &[Uuid]) {
        let guard = self.guard();
        let Some(account) = self.accounts.get_mut(&key) else { return };
        let record = account.record.clone();
        account.split = None;
        // The controller cannot know of the loss if the broker has reported another directory.
        let mut places = record.replicas.iter().zip(&record.directories);
        let may_lead =
            loss == Loss::Directory && places.any(|(id, it)| *id == broker && intact.contains(it));
        if loss == Loss::Directory {
            let is_last = record.isr == [broker] && record.replicas.len() > 1;
            yakt_base::probe::sometimes!("the last replica in sync loses its directory", is_last);
        }
        let new = Damage { loss, offset: self.end, latest: self.end, may_lead };
        let known = account.damaged.entry(broker).or_insert(new);
        *known = match known.loss.cmp(&loss) {
            Ordering::Less => new,
            Ordering::Equal => Damage { may_lead: known.may_lead, ..new },
            Ordering::Greater => Damage { latest: self.end, ..*known },
        };
        account.tolerate(&record, guard);
    }

    /// A producer with `acks=all` was told that `entry` is at `offset`.
    pub(in crate::kafka) fn acknowledged(&mut self, key: Key, offset: usize, entry: Entry) {
        if let Some(account) = self.accounts.get_mut(&key) {
            account.acknowledged.push((offset, entry));
        }
    }

    /// A broker has deleted the messages up to the time `newest`. Its metadata allows that for the
    /// messages before the time `allowed`.
    pub(in crate::kafka) fn deleted(
        &mut self,
        key: Key,
        newest: u64,
        allowed: u64,
    ) -> Result<(), String> {
        let Some(account) = self.accounts.get_mut(&key) else { return Ok(()) };
        account.expired = account.expired.max(allowed);
        if exemptions::RETENTION.excuses(newest < allowed) {
            return Ok(());
        }
        Err(format!(
            "a broker deletes messages of {} before their retention has passed",
            account.name
        ))
    }

    /// `broker` begins to lead in `epoch`, with this `log`.
    pub(in crate::kafka) fn leads(
        &mut self,
        key: Key,
        broker: i32,
        epoch: u32,
        log: &Log,
    ) -> Result<(), String> {
        // A broker may read an old record late, or one from the middle of a command.
        let is_current = |it: &&mut Account| it.begun <= epoch && it.leaders.contains_key(&epoch);
        let Some(account) = self.accounts.get_mut(&key).filter(is_current) else { return Ok(()) };
        let heir = std::mem::take(&mut account.heirs).into_values().next();
        for (_, kept) in account.excuses.range_mut(..=epoch) {
            kept.get_or_insert_with(|| heir.as_ref().unwrap_or(log).clone());
        }
        account.begun = epoch;
        account.damaged.remove(&broker);
        let when = if heir.is_some() { " after a restore" } else { "" };
        self.check(key, log).map_err(|lack| format!("broker {broker} leads{when}, but {lack}"))
    }

    /// Checks the answer that `broker` has become the leader after `epoch`.
    pub(in crate::kafka) fn check_elected(
        &self,
        key: Key,
        broker: i32,
        epoch: u32,
    ) -> Result<(), String> {
        let is_false = |it: &&Account| it.leaders.range(epoch + 1..).all(|(_, id)| *id != broker);
        let account = self.accounts.get(&key).filter(is_false);
        account.map_or(Ok(()), |it| {
            Err(format!("broker {broker} has not won {}, as an answer says", it.name))
        })
    }

    /// Checks that `log` has every message that must survive.
    pub(in crate::kafka) fn check(&self, key: Key, log: &Log) -> Result<(), String> {
        self.find_loss(key, u32::MAX, |offset, entry| log.get(offset) != Some(entry))
    }

    /// The log `winner` replaces `rival` from `epoch` on. It may lack one of the rival's messages only if
    /// it has the writes of a later leader, and a loss `is_accepted`.
    pub(in crate::kafka) fn compare(
        &self,
        key: Key,
        epoch: u32,
        (winner, rival): (&Log, &Log),
        is_accepted: bool,
    ) -> Result<(), String> {
        let is_lost = |offset, entry: Entry| {
            rival.get(offset) == Some(entry)
                && winner.get(offset) != Some(entry)
                && !exemptions::CONTRADICTED
                    .excuses(is_accepted && winner.last_epoch() > Some(entry.epoch))
        };
        self.find_loss(key, epoch, is_lost).map_err(|lack| lack.replacen("it", "the leader", 1))
    }

    /// An import has left out a broker with newer metadata. Both sides may take messages from now on.
    pub(in crate::kafka) fn split(&mut self) {
        for it in self.accounts.values_mut().filter(|it| it.damaged.is_empty()) {
            it.split = it.split.or(it.leaders.keys().last().map(|epoch| epoch + 1));
        }
    }

    /// The first leader epoch after an import that has left two histories of this partition.
    pub(in crate::kafka) fn split_of(&self, key: Key) -> Option<u32> {
        self.accounts.get(&key)?.split
    }

    /// A follower with `log` is about to cut it to that of its `leader`.
    pub(in crate::kafka) fn cuts(&self, key: Key, log: &Log, leader: &Log) -> Result<(), String> {
        let Some(epoch) = self.split_of(key) else { return Ok(()) };
        self.compare(key, epoch, (leader, log), false)
            .map_err(|lack| format!("a follower cuts its log after an import, but {lack}"))
    }

    /// Seeks a message that `is_missing`, and had no excuse before the leader epoch `until`.
    fn find_loss(
        &self,
        key: Key,
        until: u32,
        is_missing: impl Fn(usize, Entry) -> bool,
    ) -> Result<(), String> {
        let Some(account) = self.accounts.get(&key) else { return Ok(()) };
        let is_lost = |(offset, entry): &&(usize, Entry)| {
            let mut kept = account
                .excuses
                .range(entry.epoch + 1..)
                .filter_map(|(epoch, log)| log.as_ref().filter(|_| *epoch < until));
            entry.value >= account.expired
                && kept.all(|log| log.get(*offset) == Some(*entry))
                && is_missing(*offset, *entry)
        };
        account.acknowledged.iter().find(is_lost).map_or(Ok(()), |(offset, entry)| {
            let Account { name, record, .. } = account;
            Err(format!(
                "it lacks the acknowledged message {offset} of {name}, from epoch {}: {record:?}",
                entry.epoch
            ))
        })
    }
}

impl Account {
    /// Notes the damaged replicas that the rules would elect.
    fn tolerate(&mut self, record: &PartitionRecord, guard: Guard) {
        for (id, damage) in &mut self.damaged {
            // A broker that was fenced before the feature began stays the last member of its ISR.
            let stays = record.leader < 0 && record.isr == [*id];
            damage.may_lead |= match damage.loss {
                Loss::Unsynced if guard != Guard::FullIsr => guard == Guard::None || stays,
                _ => record.replicas == [*id],
            };
        }
    }

    /// Returns whether the change is an unclean election.
    fn change(&mut self, record: &PartitionRecord, occasion: &Occasion<'_>) -> bool {
        let before = std::mem::replace(&mut self.record, record.clone());
        let (leader, epoch) = (record.leader, record.leader_epoch.cast_unsigned());
        let is_elected = leader >= 0 && before.leader_epoch != record.leader_epoch;
        let complete = || before.isr.iter().chain(before.elr.iter().flatten());
        let is_stranger = |id: &i32| complete().chain(&before.adding).all(|it| it != id);
        let is_unclean = (is_elected && record.recovery_state != 0)
            || (!record.isr.is_empty() && record.isr.iter().all(is_stranger));
        let damage = self.damaged.get(&leader);
        let is_last_resort = (occasion.guard != Guard::FullIsr || record.replicas == [leader])
            && self.leaders.values().next_back() == Some(&leader)
            && damage.is_none_or(|it| it.loss == Loss::Unsynced)
            && complete().all(|id| occasion.replaced.contains(id) || self.damaged.contains_key(id));
        let is_allowed = || {
            exemptions::BY_KAFKA.excuses(occasion.is_by_kafka)
                || exemptions::UNCLEAN.excuses(
                    (occasion.is_by_operator && !occasion.is_checked) || occasion.allows_unclean,
                )
                || exemptions::CRASHED.excuses(occasion.is_checked && record.recovery_state != 0)
                || exemptions::LAST_LEADER.excuses(is_last_resort)
        };
        let is_last_member =
            is_elected && record.isr == [leader] && damage.is_some_and(|it| it.may_lead);
        let is_former = is_elected && record.isr == [leader] && self.former.contains(&leader);
        if (is_unclean && is_allowed())
            || exemptions::LAST_MEMBER.excuses(is_last_member)
            || exemptions::FORMER_REPLICA.excuses(is_former && occasion.is_by_kafka)
        {
            self.excuses.entry(epoch).or_default();
        }
        let eligible = record.elr.iter().flatten().copied();
        self.former = eligible
            .filter(|id| self.former.contains(id) || !record.replicas.contains(id))
            .collect();
        if is_elected {
            let is_eligible = before.elr.iter().flatten().any(|id| *id == leader);
            yakt_base::probe::sometimes!(
                "an eligible leader replica takes over messages",
                is_eligible
            );
            yakt_base::probe::sometimes!(
                "a last known leader takes over messages",
                is_unclean && is_last_resort
            );
        }
        if leader >= 0 {
            self.leaders.insert(epoch, leader);
        }
        if (is_unclean && occasion.is_by_operator) || before.replicas != record.replicas {
            self.heirs.clear();
        } else if self.heirs.len() > 1 {
            self.heirs.retain(|id, _| !occasion.replaced.contains(id));
        }
        self.split.take_if(|_| is_unclean || is_last_member);
        is_unclean
    }
}
