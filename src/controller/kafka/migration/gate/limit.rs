//! Gives an unproven voter no record after a seal.
//!
//! The voter then waits where it can be probed. If it is deaf and stands, every voter with a later
//! record refuses it (Raft §5.4.1).

use yakt_cluster::env::{Env, rt};
use yakt_metadata::{BrokerId, Phase, State, seal_end};

use super::{Fit, ReaderGate};
use crate::kafka::local::leadership::Leadership;
use crate::kafka::migration::news::seal::{Reading, Stop};
use crate::kafka::number::checked;
use crate::kafka::protocol::quorum::FetchPartition;

/// The high watermark for a reader whose log ends at `end`, and that has this `limit`.
///
/// A deaf voter must not get one after its last seal. It could store its wrong voters in a snapshot, which
/// outlasts a restart. But a starting voter needs one to load its ACLs, and so to answer a probe. A
/// voter exits if its high watermark falls, and Kafka has committed nothing after the start of the seal.
pub(in crate::kafka) fn high_watermark(state: &State, end: u64, limit: Option<u64>) -> Option<u64> {
    match (state.phase(), limit) {
        (Phase::Sealing(_), _) => None,
        (_, None) => Some(state.next_offset().get()),
        (_, Some(_)) => {
            let kafka = state.kafka().filter(|it| it.succession.takeover.first_seal.is_some())?;
            let taken_at = kafka.succession.taken_at.filter(|it| seal_end(*it) == end)?;
            Some(kafka.epochs.end_of(taken_at.epoch - 1, end)?.end)
        }
    }
}

impl<E: Env> ReaderGate<E> {
    /// The end of the last seal that `voter` may get. `None` if it may get every record.
    pub(in crate::kafka::migration) fn limit_of(
        &self,
        state: &State,
        voter: BrokerId,
    ) -> Option<u64> {
        let (own, seals) = (&state.kafka()?.succession, &mut self.news.lock().seals);
        if let Phase::Sealing(claim) = own.phase {
            let reading = seals.readings(claim.epoch).and_then(|all| all.get(&voter).copied());
            return (reading != Some(Reading::Read)).then(|| seal_end(state.sealed_position()));
        }
        if own.takeover.holds_back(voter) {
            return Some(seal_end(own.taken_at?).max(seals.covered));
        }
        let after = seals.paused.get(&voter).filter(|_| own.phase == Phase::Leading)?;
        Some(own.takeover.resealed_at).filter(|end| end > after)
    }

    /// The [limit](Self::limit_of) of `reader`. Also notes a reader that has reached it.
    pub(in crate::kafka) fn limit_for(
        &self,
        now: &Leadership<E>,
        reader: i32,
        asked: &FetchPartition,
        fit: &Fit,
    ) -> Option<u64> {
        let end = asked.offset.unsigned_abs();
        if end == 0 {
            // Only a new directory is empty, because Kafka cuts no committed record.
            self.note_sealed(reader);
            let voter = checked(reader).filter(|id| now.view.state.former_voters().contains(id));
            self.news.lock().seals.emptied.extend(voter.map(|id| (id, asked.directory)));
        }
        let limit = self.limit_of(&now.view.state, checked(reader)?)?;
        if matches!(fit, Fit::Continues | Fit::InTail) && end >= limit {
            self.note_stop(
                reader,
                if end == limit { Stop::AtSeal(limit) } else { Stop::NeedsSeal },
            );
        }
        Some(limit)
    }

    pub(in crate::kafka) fn note_stop(&self, reader: i32, stop: Stop) {
        self.news.lock().seals.stops.extend(checked(reader).map(|id| (id, (rt::now::<E>(), stop))));
    }

    /// Notes that the server `id` is not deaf. A registration or a heartbeat shows that, because Kafka
    /// sends those only to one of the voters that it has read. A node with the id of a former voter is
    /// known to a deaf server too.
    pub(in crate::kafka) fn note_sealed(&self, id: i32) {
        let view = self
            .local
            .node()
            .image()
            .filter(|it| !it.state.former_voters().contains(&self.local.own().id));
        let unproven = view.map(|it| it.state.unproven_voters()).unwrap_or_default();
        self.news
            .lock()
            .seals
            .shown
            .extend(checked::<BrokerId>(id).filter(|id| unproven.contains(id)));
    }
}
