//! Log directories in the model: failed, lost and cordoned ones (KIP-858, KIP-1066).

use yakt_metadata::{Incarnation, ReplicaDirectory, Session, Uuid};

use super::ballot::Ballot;
use super::brokers::Broker;
use super::marks::FormerPlace;
use super::partitions::Partition;
use super::{Answer, Model};

/// The directory of a replica whose broker has not named one.
const UNASSIGNED: Uuid = Uuid::from_u128(1);

impl Broker {
    pub(super) fn directories(&self) -> &[Uuid] {
        self.session.as_ref().map_or(&[], |session| &session.log_dirs)
    }

    /// Whether the broker has named its directories itself.
    fn names_directories(&self) -> bool {
        self.session.is_some() && self.directories() != [Session::default_log_dir(self.uuid)]
    }

    fn lacks_directory_of(&self, before: &Self) -> bool {
        let is_gone = |it| !self.directories().contains(it);
        self.names_directories()
            && before.names_directories()
            && before.directories().iter().any(is_gone)
    }
}

impl Partition {
    pub(super) fn directory(&self, id: u32) -> Uuid {
        self.directories.get(&id).copied().unwrap_or(UNASSIGNED)
    }
}

impl Model {
    pub(super) fn is_live(&self, id: u32) -> bool {
        self.latest(id).is_some_and(|it| it.status != "CLOSED")
    }

    /// Whether the directory of a replica works. An unknown one counts as working. The known
    /// ones of an unregistered broker are lost.
    pub fn is_online(&self, partition: &Partition, id: u32) -> bool {
        let directory = partition.directory(id);
        let owner = self.latest(id).filter(|it| it.status != "CLOSED");
        directory <= UNASSIGNED || owner.is_some_and(|it| it.directories().contains(&directory))
    }

    /// Whether broker `id` takes no new replica.
    pub fn is_cordoned(&self, id: u32) -> bool {
        let Some(broker @ Broker { cordoned: Some(cordoned), .. }) = self.latest(id) else {
            return false;
        };
        !broker.directories().is_empty()
            && broker.directories().iter().all(|it| cordoned.contains(it))
    }

    /// Puts each new replica into the only directory of its broker.
    pub(super) fn place_in_directories(&self, partition: &mut Partition) {
        partition.directories.retain(|id, _| partition.replicas.contains(id));
        for id in &partition.replicas {
            let directory = match self.latest(*id).map(Broker::directories) {
                Some([only]) if self.kafka.is_some() => *only,
                _ => UNASSIGNED,
            };
            partition.directories.entry(*id).or_insert(directory);
        }
    }

    pub(super) fn note_loss(&mut self, before: &Broker, next: &Broker) {
        if next.lacks_directory_of(before) {
            self.losses.retain(|id| *id != next.id);
            self.losses.push(next.id);
        }
    }

    /// Whether a replica in an unknown directory may be gone. A new directory may replace one that has
    /// failed before.
    pub(super) fn has_other_disks(&self, before: &Broker, next: &Broker) -> bool {
        match &self.kafka {
            Some(kafka)
                if before.status == "CLOSED" && before.registered_at < kafka.first_offset =>
            {
                false
            }
            Some(_) => next.lacks_directory_of(before) || before.lacks_directory_of(next),
            None => next.lacks_directory_of(before),
        }
    }

    /// Withdraws the trust in the replicas that broker `id` may have returned without messages.
    pub(super) fn distrust(&mut self, id: u32, has_other_disks: bool, is_clean: bool) {
        let has_crashed = !is_clean && self.keeps_findings();
        for at in 0..self.partitions.len() {
            let it = self.partitions[at].clone();
            let is_empty = has_other_disks && it.directory(id) <= UNASSIGNED;
            if is_empty {
                self.mark(&it, id, is_clean);
            }
            if is_empty
                && it.replicas.len() > 1
                && (it.isr.contains(&id) || it.last_leader == Some(id))
            {
                self.note_empty(at, it, id);
            } else if has_crashed && it.replicas.len() > 1 && it.isr.contains(&id) {
                let isr = it.isr.iter().copied().filter(|other| *other != id).collect();
                self.hold(at, Partition { isr, ..it }, Ballot::suspecting(id));
            } else if it.elr.contains(&id) && (is_empty || !is_clean) {
                self.hold(at, it, Ballot::suspecting(id));
            }
        }
        for (_, place) in self.marks.iter_mut().filter(|(it, _)| has_crashed && it.1 == id) {
            *place = FormerPlace::LastLeader.min(*place);
        }
    }

    /// The replica on broker `id` has no messages, so only an unclean election may choose it.
    fn note_empty(&mut self, at: usize, mut next: Partition, id: u32) {
        next.isr.retain(|other| *other != id);
        next.last_leader.take_if(|last| *last == id);
        self.hold(at, next, Ballot::suspecting(id));
    }

    pub(super) fn fail_directories(&mut self, broker: Incarnation, failed: &[Uuid]) -> Answer {
        self.amend(broker, |next| {
            if let Some(session) = &mut next.session {
                session.log_dirs.retain(|it| !failed.contains(it));
            }
        })
    }

    pub(super) fn cordon(&mut self, broker: Incarnation, directories: &[Uuid]) -> Answer {
        let cordoned = self.has_level(30).then(|| directories.to_vec());
        self.amend(broker, |next| next.cordoned = cordoned)
    }

    fn amend(&mut self, broker: Incarnation, change: impl FnOnce(&mut Broker)) -> Answer {
        let mut next = self.session(broker)?.clone();
        change(&mut next);
        if next != *self.session(broker)? {
            self.become_next(next);
        }
        Ok(None)
    }

    /// The last directory that `replicas` names for a partition counts.
    pub(super) fn assign(&mut self, broker: Incarnation, replicas: &[ReplicaDirectory]) -> Answer {
        let id = self.session(broker)?.id;
        for at in 0..self.partitions.len() {
            let before = &self.partitions[at];
            let named = replicas
                .iter()
                .rfind(|it| (it.topic, it.partition_id.get()) == (before.topic, before.id));
            let named = named
                .filter(|it| before.replicas.contains(&id) && it.directory != before.directory(id));
            let Some(named) = named else { continue };
            let mut next = before.clone();
            next.directories.insert(id, named.directory);
            if !self.is_online(&next, id) {
                self.leave_isr(at, next, id);
            } else if !self.is_online(before, id) && next.replicas.len() > 1 {
                self.mark(&next, id, true);
                self.note_empty(at, next, id);
            } else {
                self.hold(at, next, Ballot::USUAL);
            }
        }
        Ok(None)
    }
}
