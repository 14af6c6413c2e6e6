//! The judge: the one log that both quorums must continue.
//!
//! It learns the commits of Kafka from the model's high watermarks. A node that applies a further
//! record has committed it, whatever its phase says. The disks of the model decide whether it may.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use yakt_controller::kafka::protocol::batch::Batch;
use yakt_controller::kafka::protocol::quorum::Leader;
use yakt_controller::kafka::protocol::records::Voter;

use self::keys::Keys;
use crate::kafka::disk::BROKERS;
use crate::kafka::image::Image;
use crate::kafka::kraft::{Position, Replica, Role, Stored, is_node};

mod keys;
#[cfg(test)]
mod tests;

/// The end of a replica's log, and the voters there.
#[derive(Debug, Default)]
struct Disk {
    position: Position,
    voters: Arc<[Voter]>,
    /// The batches before this offset are judged.
    judged: i64,
}

impl Disk {
    fn is_sealed(&self) -> bool {
        self.voters.iter().any(|it| is_node(it.id))
    }
}

#[derive(Debug, Default)]
pub(in crate::kafka) struct History {
    pub(in crate::kafka) keys: Keys,
    disks: BTreeMap<i32, Disk>,
    /// The newest log whose voters were Kafka's controllers, and their ids.
    quorum: (Position, Vec<i32>),
    leaders: BTreeMap<i32, i32>,
    /// The committed batches, by their ends.
    batches: BTreeMap<i64, Arc<Batch>>,
    /// The committed metadata, by its next offset.
    pub(in crate::kafka) contents: BTreeMap<i64, Image>,
    /// The last epoch and the voters at these offsets, as replicas have them.
    marks: BTreeMap<i64, (i32, Option<Arc<[Voter]>>)>,
    /// The topics that must exist, and those that must not.
    pub(in crate::kafka) present: BTreeSet<String>,
    pub(in crate::kafka) absent: BTreeSet<String>,

    /// Until this time of the run, the operator has given the nodes a reason to send more than reads.
    pub(in crate::kafka) switching_until: Duration,
    /// The number of thaws that may still take effect.
    pub(in crate::kafka) open_thaws: u32,
    /// The end of the last export on which controllers have started.
    pub(in crate::kafka) exported: Option<i64>,
    /// Whether all brokers are active, and no fault excuses a fencing.
    pub(in crate::kafka) is_calm: bool,
}

impl History {
    /// The end of the committed records.
    pub(in crate::kafka) fn end(&self) -> i64 {
        self.contents.last_key_value().map_or(0, |(end, _)| *end)
    }

    pub(in crate::kafka) fn latest(&self) -> Option<&Image> {
        self.contents.values().next_back()
    }

    /// The controllers that vote, or have voted last.
    pub(in crate::kafka) fn voters(&self) -> &[i32] {
        &self.quorum.1
    }

    /// The controllers in the last committed record that names some. Unlike [`voters`](Self::voters),
    /// this ignores a controller that has overlooked its removal, and still takes itself for a voter.
    pub(in crate::kafka) fn committed_voters(&self) -> Vec<i32> {
        let all = self.marks.values().rev().filter_map(|(_, voters)| voters.as_ref());
        all.map(|voters| voters.iter().map(|it| it.id).collect::<Vec<_>>())
            .find(|ids| !ids.iter().copied().any(is_node))
            .unwrap_or_else(|| self.voters().to_vec())
    }

    /// Whether replica `id` takes the nodes for the voters.
    pub(in crate::kafka) fn has_seal(&self, id: i32) -> bool {
        self.disks.get(&id).is_some_and(Disk::is_sealed)
    }

    /// Whether Kafka's controllers are unable to elect a leader.
    pub(in crate::kafka) fn is_sealed(&self) -> bool {
        let sealed = self.voters().iter().filter_map(|id| self.disks.get(id));
        2 * sealed.filter(|it| it.is_sealed() && it.position > self.quorum.0).count()
            > self.voters().len()
    }

    /// Judges `replica` after one of its steps.
    pub(in crate::kafka) fn observe(&mut self, replica: &Replica) -> Result<(), String> {
        let (disk, log) = (self.disks.entry(replica.id).or_default(), &replica.log);
        (disk.position, disk.voters) = (log.position(), Arc::clone(replica.voters()));
        let until = replica.high_watermark.unwrap_or(disk.judged.min(disk.position.end));
        let from = std::mem::replace(&mut disk.judged, until);
        // A voter that has overlooked a record can stand with its whole log, and asks the voters that
        // it has noticed. An observer never stands, so only its stored record counts.
        let stored = log.last().voters.as_ref().filter(|_| !replica.is_voter());
        let voters: Vec<i32> = stored.unwrap_or(&disk.voters).iter().map(|it| it.id).collect();
        if !disk.is_sealed()
            && !voters.iter().copied().any(is_node)
            && disk.position >= self.quorum.0
        {
            self.quorum = (disk.position, voters);
        }
        self.named(&replica.current())?;
        // An export is a snapshot, so a leader passes it on before it has committed a record itself.
        let is_export = self.exported == Some(until - 1) && log.snapshot.position.end == until;
        if until > self.end() && replica.role != Role::Leader && !is_export {
            return Err(format!(
                "one log: replica {} takes the uncommitted offset {} for committed",
                replica.id,
                until - 1
            ));
        }
        let snapshot = Some(&log.snapshot).filter(|it| it.position.end > from);
        let mut new = snapshot
            .into_iter()
            .chain(log.batches_from(from))
            .take_while(|it| it.position.end <= until);
        new.try_for_each(|stored| self.committed(replica, stored))
    }

    /// A message or a replica names `leader`.
    pub(in crate::kafka) fn named(&mut self, &Leader { id, epoch }: &Leader) -> Result<(), String> {
        match (id >= 0).then(|| *self.leaders.entry(epoch).or_insert(id)) {
            Some(other) if other != id => {
                Err(format!("one leader: both {other} and {id} lead epoch {epoch}"))
            }
            _ => Ok(()),
        }
    }

    fn committed(&mut self, replica: &Replica, stored: &Stored) -> Result<(), String> {
        let id = replica.id;
        let Position { epoch, end } = stored.position;
        if let Some(batch) = &stored.batch {
            match self
                .batches
                .range(batch.offset + 1..)
                .next()
                .filter(|(_, known)| known.offset < end)
            {
                Some((_, known)) if known == batch => return Ok(()),
                Some((_, known)) => {
                    return Err(format!(
                        "one log: replica {id} has {batch:?} in place of {known:?}"
                    ));
                }
                None => self.batches.insert(end, Arc::clone(batch)),
            };
        }
        let mark = (epoch, stored.voters.clone());
        let known = self.marks.entry(end).or_insert_with(|| mark.clone());
        if *known != mark {
            return Err(format!(
                "one log: before offset {end}, replica {id} has {mark:?} in place of {known:?}"
            ));
        }
        let before = stored
            .batch
            .as_ref()
            .map_or(Some(&replica.log.base), |it| self.contents.get(&it.offset));
        let mut content = before.cloned().unwrap_or_default();
        stored
            .batch
            .iter()
            .flat_map(|it| it.records.clone())
            .try_for_each(|it| content.replay(it))?;
        self.compare(&format!("replica {id}"), end, content)
    }

    /// A node shows `content` as the metadata before the offset `end`.
    pub(in crate::kafka) fn shown(&mut self, end: i64, content: Image) -> Result<(), String> {
        if end > self.end() && !self.is_sealed() {
            return Err(format!(
                "one quorum: a node applies offset {}, which Kafka has not committed, while Kafka can still elect",
                end - 1
            ));
        }
        self.compare("a node", end, content)
    }

    fn compare(&mut self, owner: &str, end: i64, content: Image) -> Result<(), String> {
        if let Some(known) = self.contents.get(&end) {
            return content
                .compare(known)
                .map_err(|it| format!("one log: before offset {end}, {owner} has {it}"));
        }
        self.contents.insert(end, content);
        self.check_promises()
    }

    /// Compares the newest metadata with the answers to the writers.
    pub(in crate::kafka) fn check_promises(&self) -> Result<(), String> {
        let Some((end, latest)) = self.contents.last_key_value() else { return Ok(()) };
        if let Some(lost) = self.present.iter().find(|it| latest.topic_id(it).is_none()) {
            return Err(format!("acknowledged changes: {lost:?} is missing before offset {end}"));
        }
        if let Some(back) = self.absent.iter().find(|it| latest.topic_id(it).is_some()) {
            return Err(format!(
                "acknowledged changes: the deleted {back:?} exists before offset {end}"
            ));
        }
        match (1..=BROKERS)
            .find(|id| self.is_calm && latest.brokers.get(id).is_none_or(|it| it.is_fenced))
        {
            Some(id) => Err(format!("sessions: a leader has fenced the healthy broker {id}")),
            None => Ok(()),
        }
    }

    /// A node has sent Kafka the request `name`, which is no read. After a cut, it may arrive many
    /// seconds after it was `sent`.
    pub(in crate::kafka) fn disturbed(&self, name: &str, sent: Duration) -> Result<(), String> {
        if sent < self.switching_until {
            Ok(())
        } else {
            Err(format!("only reads: a shadow sends a {name}"))
        }
    }
}
