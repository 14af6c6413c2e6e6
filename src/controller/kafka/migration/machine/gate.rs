//! Gives an unproven voter no record after a seal, and notes how far each voter has come.
//!
//! The voter then waits where it can be probed. If it is deaf and stands, every voter with a later
//! record refuses it (Raft §5.4.1).

use yakt_metadata::{BrokerId, Phase, State, seal_end};

use super::TakeoverMachine;
use super::exchange::{Reading, Time};
use super::news::{QuorumNews, Stop};
use crate::kafka::migration::fit::{Fit, position};
use crate::kafka::number::checked;
use crate::kafka::protocol::quorum::FetchPartition;

/// A fetch that this node is about to answer in `epoch`.
pub(in crate::kafka) struct Fetch<'a> {
    pub state: &'a State,
    pub epoch: i32,
    pub reader: i32,
    pub asked: &'a FetchPartition,
    pub fit: &'a Fit,
}

pub(in crate::kafka) enum Admission {
    /// The reader must look for another leader.
    Refused,
    /// The reader gets no record from this offset on.
    UpTo(Option<u64>),
}

impl TakeoverMachine {
    pub(in crate::kafka) fn admit(&mut self, fetch: &Fetch<'_>, now: Time) -> Admission {
        if !self.deserves_answer(fetch, now) {
            return Admission::Refused;
        }
        let Some(reader) = checked(fetch.reader) else { return Admission::UpTo(None) };
        self.news.awaited.remove(&reader);
        let end = fetch.asked.offset.unsigned_abs();
        if end == 0 {
            // Only a new directory is empty, because Kafka cuts no committed record.
            self.note_sealed(fetch.state, fetch.reader);
            if fetch.state.former_voters().contains(&reader) {
                self.news.emptied.insert(reader, fetch.asked.directory);
            }
        }
        let limit = limit_of(&self.news, fetch.state, reader);
        if let Some(limit) = limit.filter(|limit| end >= *limit)
            && matches!(fetch.fit, Fit::Continues | Fit::InTail)
        {
            let stop = if end == limit { Stop::AtSeal(limit) } else { Stop::NeedsSeal };
            self.news.stops.insert(reader, (now, stop));
        }
        Admission::UpTo(limit)
    }

    /// A reader that gets answers never looks for another leader. So only those that need records
    /// get any while Kafka's controllers may elect. Also notes a voter that has the whole log.
    fn deserves_answer(&mut self, fetch: &Fetch<'_>, now: Time) -> bool {
        let Some(succession) = fetch.state.kafka().map(|kafka| &kafka.succession) else {
            return true;
        };
        let news = &mut self.news;
        let voter = succession.voters.iter().find(|voter| Some(voter.id) == checked(fetch.reader));
        news.fetched.extend(voter.map(|voter| (voter.id, now)));
        if succession.phase == Phase::Leading {
            return true;
        }
        let voter = voter
            .filter(|voter| voter.directory.is_nil() || voter.directory == fetch.asked.directory);
        let theirs = position(fetch.asked);
        let ours = fetch.state.sealed_position();
        if let Some(voter) = voter.filter(|_| theirs == ours) {
            news.arrived.insert(voter.id, fetch.epoch);
        }
        let voters_end = if succession.tail.is_some() { seal_end(ours) } else { ours.end };
        match succession.phase {
            _ if matches!(fetch.fit, Fit::Snapshot(_)) && theirs.end >= voters_end => {
                news.reach = news.reach.max(theirs.end);
                false
            }
            // A seal leaves only a process that can probe its readers.
            Phase::Sealing(claim) => voter.is_some() && news.readings(claim.epoch).is_some(),
            _ => *fetch.fit != Fit::Continues || theirs.end < ours.end,
        }
    }

    /// Notes that `reader` fetches a chunk of a snapshot. A new epoch would interrupt that
    /// download.
    pub(in crate::kafka) fn note_download(&mut self, reader: i32) {
        if let Some(id) = checked(reader) {
            self.news.awaited.remove(&id);
        }
    }

    /// Notes that `reader` needs a snapshot which ends after its limit.
    pub(in crate::kafka) fn note_needs_seal(&mut self, reader: i32, now: Time) {
        self.news.stops.extend(checked(reader).map(|id| (id, (now, Stop::NeedsSeal))));
    }

    /// Notes that the server `id` is not deaf. A registration or a heartbeat shows that, because
    /// Kafka sends those only to one of the voters that it has read. A node with the id of a former
    /// voter is known to a deaf server too.
    pub(in crate::kafka) fn note_sealed(&mut self, state: &State, id: i32) {
        if !state.former_voters().contains(&self.own.id) {
            let unproven = state.unproven_voters();
            self.news.shown.extend(checked::<BrokerId>(id).filter(|id| unproven.contains(id)));
        }
    }
}

/// The end of the last seal that `voter` may get. `None` if it may get every record.
pub(super) fn limit_of(news: &QuorumNews, state: &State, voter: BrokerId) -> Option<u64> {
    let succession = &state.kafka()?.succession;
    if let Phase::Sealing(claim) = succession.phase {
        let has_read = news.reading(claim.epoch, voter) == Some(Reading::Read);
        return (!has_read).then(|| seal_end(state.sealed_position()));
    }
    if succession.takeover.holds_back(voter) {
        return Some(seal_end(succession.taken_at?).max(news.covered));
    }
    let after = news.paused.get(&voter).filter(|_| succession.phase == Phase::Leading)?;
    Some(succession.takeover.resealed_at).filter(|end| end > after)
}
