//! The sessions of brokers, in the leader's memory.
//!
//! A session begins when the leader first sees the registration, and each heartbeat renews it.
//!
//! A new leader has no memory of earlier heartbeats. If it gave every broker a full session, frequent
//! elections would keep a dead broker active for ever. So a leader *notes* a long silence in the
//! replicated state, and the next leader *inherits* it:
//!
//! - A note is cleared before a heartbeat is answered. So an answer always promises a full session.
//! - Only the time in which some leader listened counts.
//! - A broker needs time to find a new leader. So it gets half a session in each term, until its
//!   silence reaches two sessions.

use std::collections::BTreeMap;
use std::time::Duration;

use yakt_metadata::{BrokerId, Incarnation, RecordOffset};

use super::roll_call::Beats;

/// A note is renewed this many times in a session. Each term gives a broker one such step at least.
const STEPS: u32 = 8;

/// A new leader notes a broker that it has not heard for this long, so that short terms count too.
const FIRST_NOTE: Duration = Duration::from_secs(1);

/// The sessions that a leader knows. `I` is a monotonic clock's instant.
#[derive(Debug)]
pub(super) struct Sessions<I> {
    by_broker: BTreeMap<BrokerId, Session<I>>,
    /// The notes at the start of the term.
    inherited: Option<BTreeMap<BrokerId, (RecordOffset, Duration)>>,
    /// No note is due before this instant.
    next_note: Option<I>,
    /// While the metadata ends at this offset, no session expires before this instant.
    next_expiry: Option<(RecordOffset, I)>,
}

impl<I> Default for Sessions<I> {
    fn default() -> Self {
        Self { by_broker: BTreeMap::new(), inherited: None, next_note: None, next_expiry: None }
    }
}

#[derive(Clone, Copy, Debug)]
struct Session<I> {
    epoch: RecordOffset,
    /// The last heartbeat, or the first time that the leader saw the registration. `None` after the
    /// broker was told to stop.
    heard: Option<I>,
    /// The silence that earlier leaders have noted. Zero after a heartbeat.
    inherited: Duration,
    /// The silence that the state has, or may get from a proposed note.
    noted: Duration,
    /// The number of heartbeats that the broker has sent to this leader.
    beats: u64,
    /// The number of those in which it had reached `target`.
    current_beats: u64,
    /// The end of the metadata at its last such heartbeat.
    target: Option<RecordOffset>,
    /// Whether the leader has proposed to fence the broker for its silence, and no heartbeat has
    /// found it fenced since.
    is_lapsed: bool,
    /// Whether the leader has proposed to unfence the broker, and no heartbeat has found it
    /// unfenced since.
    is_returning: bool,
    /// The offset after the last record that the broker has applied, if its last heartbeat
    /// reported one.
    applied: Option<RecordOffset>,
    /// The offset after the change that began the broker's controlled shutdown.
    leaves_at: Option<RecordOffset>,
}

impl<I: openraft::Instant> Session<I> {
    /// The end of the session. `None` after the broker was told to stop.
    fn expiry(&self, timeout: Duration) -> Option<I> {
        let grace =
            (2 * timeout).saturating_sub(self.inherited).clamp(timeout / STEPS, timeout / 2);
        Some(self.heard? + timeout.saturating_sub(self.inherited).max(grace))
    }

    /// The time at which the silence is worth a note.
    fn next_note(&self, timeout: Duration) -> Option<I> {
        let first = if self.beats > 0 { timeout / 2 } else { FIRST_NOTE.min(timeout / 2) };
        Some(self.heard? + (self.noted.saturating_sub(self.inherited) + timeout / STEPS).max(first))
    }
}

impl<I: openraft::Instant> Sessions<I> {
    /// Takes over the `notes` of earlier leaders. Only the first call has an effect.
    pub(super) fn inherit(&mut self, notes: impl Iterator<Item = (Incarnation, Duration)>) {
        let notes = notes.map(|(it, silence)| (it.broker_id, (it.broker_epoch, silence)));
        self.inherited.get_or_insert_with(|| notes.collect());
    }

    /// The silences of `brokers` that the caller must note now, at most `max`. The search is skipped
    /// while none can be due, but not for long, because brokers may be added.
    pub(super) fn take_notes(
        &mut self,
        brokers: impl Iterator<Item = (Incarnation, Duration)>,
        now: I,
        max: usize,
    ) -> Vec<(Incarnation, Duration)> {
        if self.next_note.is_some_and(|next| now < next) {
            return Vec::new();
        }
        let (mut notes, mut next) = (Vec::new(), now + FIRST_NOTE);
        for (broker, timeout) in brokers {
            let session = self.session(broker, now);
            let Some((due, heard)) = session.next_note(timeout).zip(session.heard) else {
                continue;
            };
            next = next.min(due);
            if due <= now && notes.len() < max {
                session.noted = session.inherited + now.saturating_duration_since(heard);
                notes.push((broker, session.noted));
            }
        }
        self.next_note = Some(next);
        notes
    }

    /// Whether the state may have a note of `broker`, now or later.
    pub(super) fn is_noted(&mut self, broker: Incarnation, now: I) -> bool {
        !self.session(broker, now).noted.is_zero()
    }

    /// Records that the note of `broker` is gone from the state.
    pub(super) fn clear_note(&mut self, broker: Incarnation) {
        let session = self.by_broker.get_mut(&broker.broker_id);
        if let Some(session) = session.filter(|it| it.epoch == broker.broker_epoch) {
            session.noted = Duration::ZERO;
        }
    }

    fn session(&mut self, broker: Incarnation, now: I) -> &mut Session<I> {
        let note = self.inherited.as_ref().and_then(|all| all.get(&broker.broker_id));
        let inherited =
            note.filter(|it| it.0 == broker.broker_epoch).map_or(Duration::ZERO, |it| it.1);
        let new = Session {
            epoch: broker.broker_epoch,
            heard: Some(now),
            inherited,
            noted: inherited,
            beats: 0,
            current_beats: 0,
            target: None,
            is_lapsed: false,
            is_returning: false,
            applied: None,
            leaves_at: None,
        };
        let session = self.by_broker.entry(broker.broker_id).or_insert(new);
        if session.epoch != broker.broker_epoch {
            *session = new;
        }
        session
    }

    /// Records a heartbeat.
    pub(super) fn renew(&mut self, broker: Incarnation, now: I, applied: Option<RecordOffset>) {
        let session = self.session(broker, now);
        session.heard = Some(now);
        session.inherited = Duration::ZERO;
        session.beats += 1;
        // Heartbeats may arrive in the wrong order, so the position never decreases. A broker that
        // stops reporting its position counts as caught up, like one that never reported it.
        session.applied = applied.map(|applied| applied.max(session.applied.unwrap_or(applied)));
    }

    /// Counts the last heartbeat, if the broker keeps up with the metadata, which ends at `end`.
    pub(super) fn count_if_current(
        &mut self,
        broker: Incarnation,
        now: I,
        end: Option<RecordOffset>,
    ) {
        let session = self.session(broker, now);
        session.target = session.target.or(end);
        if session.applied.is_none_or(|applied| Some(applied) >= session.target) {
            (session.current_beats, session.target) = (session.current_beats + 1, end);
        }
    }

    pub(super) fn beats(&self) -> Beats {
        self.by_broker.iter().map(|(id, it)| ((*id, it.epoch), it.current_beats)).collect()
    }

    /// Whether the broker was silent for `timeout`, or was told to stop.
    pub(super) fn is_over(&mut self, broker: Incarnation, timeout: Duration, now: I) -> bool {
        self.session(broker, now).expiry(timeout).is_none_or(|expiry| expiry <= now)
    }

    /// Like [`is_over`](Self::is_over), for a caller that then proposes to fence the broker.
    pub(super) fn lapse(&mut self, broker: Incarnation, timeout: Duration, now: I) -> bool {
        let is_over = self.is_over(broker, timeout, now);
        self.session(broker, now).is_lapsed |= is_over;
        is_over
    }

    /// Whether a proposed fencing may still take effect. `is_fenced` is the broker's status now.
    pub(super) fn awaits_fencing(&mut self, broker: Incarnation, is_fenced: bool, now: I) -> bool {
        let session = self.session(broker, now);
        session.is_lapsed &= !is_fenced;
        session.is_lapsed
    }

    /// Records that the caller proposes to unfence the broker.
    pub(super) fn begin_unfencing(&mut self, broker: Incarnation, now: I) {
        self.session(broker, now).is_returning = true;
    }

    /// Whether the broker `is_fenced`, and no proposed unfencing may still take effect.
    pub(super) fn stays_fenced(&mut self, broker: Incarnation, is_fenced: bool, now: I) -> bool {
        let session = self.session(broker, now);
        session.is_returning &= is_fenced;
        is_fenced && !session.is_returning
    }

    /// Returns the `brokers` whose sessions are over, with their timeouts. `brokers` comes from
    /// metadata that ends at `offset`. The search is skipped while no session can have expired.
    pub(super) fn expired(
        &mut self,
        offset: RecordOffset,
        brokers: impl Iterator<Item = (Incarnation, Duration)>,
        now: I,
    ) -> Vec<(Incarnation, Duration)> {
        if self.next_expiry.is_some_and(|(searched, next)| searched == offset && now < next) {
            return Vec::new();
        }
        let mut expired = Vec::new();
        let expiries = brokers.map(|(broker, timeout)| {
            if self.is_over(broker, timeout, now) {
                expired.push((broker, timeout));
            }
            self.session(broker, now).expiry(timeout).unwrap_or(now)
        });
        self.next_expiry = expiries.min().map(|next| (offset, next));
        expired
    }

    /// The time since the last heartbeat, as far as leaders have counted it. `None` if the
    /// session is unknown or was ended, or if the broker is fenced and has sent no heartbeat to
    /// this leader.
    pub(super) fn silence(&self, broker: Incarnation, is_fenced: bool, now: I) -> Option<Duration> {
        let session = self.by_broker.get(&broker.broker_id)?;
        if is_fenced && session.beats == 0 {
            return None;
        }
        let heard = session.heard.filter(|_| session.epoch == broker.broker_epoch)?;
        Some(session.inherited + now.saturating_duration_since(heard))
    }

    /// Ends the session of a broker that was told to stop. A new incarnation may register
    /// immediately.
    pub(super) fn end(&mut self, broker: Incarnation, now: I) {
        self.session(broker, now).heard = None;
    }

    /// Whether [`end`](Self::end) was called for this incarnation.
    pub(super) fn was_ended(&self, broker: Incarnation) -> bool {
        let session = self.by_broker.get(&broker.broker_id);
        session.is_some_and(|known| known.epoch == broker.broker_epoch && known.heard.is_none())
    }

    /// Extends all sessions by `pause`, the time for which the leader's process was paused.
    pub(super) fn extend(&mut self, pause: Duration) {
        for heard in self.by_broker.values_mut().filter_map(|session| session.heard.as_mut()) {
            *heard += pause;
        }
    }

    /// Begins a controlled shutdown. The broker may have cancelled an earlier one.
    pub(super) fn begin_shutdown(&mut self, broker: Incarnation, now: I) {
        self.session(broker, now).leaves_at = None;
    }

    /// The offset that other brokers must have applied before `broker` may stop. The first call
    /// during a shutdown stores `next`, the offset after the last record. Later calls return the
    /// stored value.
    pub(super) fn leaves_at(
        &mut self,
        broker: Incarnation,
        now: I,
        next: RecordOffset,
    ) -> RecordOffset {
        *self.session(broker, now).leaves_at.get_or_insert(next)
    }

    /// Whether `broker` has applied the records before `offset`. Also true if the broker's last
    /// heartbeat did not report its position.
    ///
    /// A new leader does not know these offsets yet. So this is false until the first heartbeat.
    pub(super) fn has_applied(&self, broker: BrokerId, offset: RecordOffset) -> bool {
        let session = self.by_broker.get(&broker).filter(|session| session.beats > 0);
        session.is_some_and(|session| session.applied.is_none_or(|applied| applied >= offset))
    }
}

#[cfg(test)]
mod tests {
    use yakt_cluster::env::{TokioEnv, rt};

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(9);

    fn broker(id: u32, epoch: u64) -> Incarnation {
        Incarnation { broker_id: id.try_into().unwrap(), broker_epoch: epoch.try_into().unwrap() }
    }

    #[tokio::test]
    async fn the_search_waits_for_an_expiry_or_a_change_of_the_metadata() {
        let begun = rt::now::<TokioEnv>();
        let mut sessions = Sessions::default();
        let (slow, fast) = ((broker(1, 1), TIMEOUT), (broker(2, 2), Duration::from_secs(1)));
        let mut search = |offset: u64, brokers: &[_], seconds| {
            let mut examined = 0;
            let brokers = brokers.iter().copied().inspect(|_| examined += 1);
            let now = begun + Duration::from_secs(seconds);
            (sessions.expired(offset.try_into().unwrap(), brokers, now), examined)
        };
        assert_eq!(search(2, &[slow], 0), (vec![], 1));
        assert_eq!(search(2, &[slow], 1), (vec![], 0));
        assert_eq!(search(3, &[slow, fast], 2), (vec![], 2));
        assert_eq!(search(3, &[slow, fast], 3), (vec![fast], 2));
        assert_eq!(search(3, &[slow, fast], 4), (vec![fast], 2), "the fencing may have failed");
    }

    /// The tenths of a second until a silent broker expires, if each term lasts `term` of them.
    fn tenths_until_expiry(term: u32) -> Option<u32> {
        let (begun, dead) = (rt::now::<TokioEnv>(), broker(1, 5));
        let (mut sessions, mut note) = (Sessions::default(), None);
        (0..600).find(|tenth| {
            let now = begun + *tenth * Duration::from_millis(100);
            if tenth % term == 0 {
                sessions = Sessions::default();
            }
            sessions.inherit(note.into_iter());
            note = sessions.take_notes([(dead, TIMEOUT)].into_iter(), now, 1).pop().or(note);
            sessions.is_over(dead, TIMEOUT, now)
        })
    }

    #[tokio::test]
    async fn silence_counts_across_terms_and_never_for_more_than_it_lasted() {
        assert_eq!([100, 60].map(tenths_until_expiry), [Some(90), Some(105)]);
        for term in 13..100 {
            assert!(tenths_until_expiry(term).is_some_and(|it| (90..=360).contains(&it)), "{term}");
        }
    }

    #[tokio::test]
    async fn a_heartbeat_or_a_new_incarnation_ends_an_inherited_silence() {
        let begun = rt::now::<TokioEnv>();
        let at = |seconds| begun + Duration::from_secs(seconds);
        let mut sessions = Sessions::default();
        sessions.inherit([broker(1, 5), broker(2, 6)].into_iter().map(|it| (it, TIMEOUT)));
        assert!(sessions.is_noted(broker(1, 5), begun) && !sessions.is_noted(broker(2, 7), begun));
        assert!(!sessions.is_over(broker(1, 5), TIMEOUT, at(4)));
        sessions.renew(broker(1, 5), at(4), None);
        assert!(sessions.is_noted(broker(1, 5), at(4)), "the state still has the note");
        sessions.clear_note(broker(1, 5));
        assert_eq!(sessions.take_notes([(broker(1, 5), TIMEOUT)].into_iter(), at(8), 1), []);
        assert!(!sessions.is_over(broker(1, 5), TIMEOUT, at(12)));
    }

    #[tokio::test]
    async fn a_session_lasts_from_the_last_heartbeat() {
        let begun = rt::now::<TokioEnv>();
        let at = |seconds| begun + Duration::from_secs(seconds);
        let mut sessions = Sessions::default();
        // The leader sees the broker for the first time.
        assert!(!sessions.is_over(broker(1, 5), TIMEOUT, begun));
        sessions.renew(broker(1, 5), at(4), None);
        assert!(!sessions.is_over(broker(1, 5), TIMEOUT, at(12)));
        assert_eq!(sessions.silence(broker(1, 5), true, at(12)), Some(Duration::from_secs(8)));
        assert_eq!(sessions.silence(broker(1, 4), false, at(12)), None);
        // A fenced broker may have died long before the election of this leader.
        assert!(!sessions.is_over(broker(2, 7), TIMEOUT, begun));
        assert_eq!(sessions.silence(broker(2, 7), true, at(1)), None);
        assert_eq!(sessions.silence(broker(2, 7), false, at(1)), Some(Duration::from_secs(1)));
        assert!(sessions.is_over(broker(1, 5), TIMEOUT, at(13)));
        // Another incarnation has its own session.
        assert!(!sessions.is_over(broker(1, 6), TIMEOUT, at(13)));
        assert!(!sessions.was_ended(broker(1, 6)));
        sessions.end(broker(1, 6), at(13));
        assert!(sessions.is_over(broker(1, 6), TIMEOUT, at(13)));
        assert!(sessions.was_ended(broker(1, 6)) && !sessions.was_ended(broker(1, 5)));
    }

    #[tokio::test]
    async fn a_broker_has_applied_nothing_before_its_first_heartbeat() {
        let now = rt::now::<TokioEnv>();
        let offset = |offset: u64| RecordOffset::try_from(offset).unwrap();
        let mut sessions = Sessions::default();
        assert!(!sessions.is_over(broker(1, 5), TIMEOUT, now));
        let has_applied = |sessions: &Sessions<_>| {
            sessions.has_applied(BrokerId::try_from(1).unwrap(), offset(8))
        };
        assert!(!has_applied(&sessions));
        // The broker does not report its position.
        sessions.renew(broker(1, 5), now, None);
        assert!(has_applied(&sessions));
        sessions.renew(broker(1, 5), now, Some(offset(7)));
        assert!(!has_applied(&sessions));
        sessions.renew(broker(1, 5), now, Some(offset(8)));
        assert!(has_applied(&sessions));
        // This heartbeat was delayed.
        sessions.renew(broker(1, 5), now, Some(offset(7)));
        assert!(has_applied(&sessions));
    }

    #[tokio::test]
    async fn a_broker_that_stops_reporting_its_position_delays_no_shutdown() {
        let now = rt::now::<TokioEnv>();
        let offset = |offset: u64| RecordOffset::try_from(offset).unwrap();
        let mut sessions = Sessions::default();
        sessions.renew(broker(1, 5), now, Some(offset(7)));
        sessions.renew(broker(1, 5), now, None);
        assert!(sessions.has_applied(BrokerId::try_from(1).unwrap(), offset(8)));
    }

    #[tokio::test]
    async fn a_second_shutdown_waits_for_its_own_offset() {
        let now = rt::now::<TokioEnv>();
        let offset = |offset: u64| RecordOffset::try_from(offset).unwrap();
        let mut sessions = Sessions::default();
        sessions.begin_shutdown(broker(1, 5), now);
        assert_eq!(sessions.leaves_at(broker(1, 5), now, offset(8)), offset(8));
        assert_eq!(sessions.leaves_at(broker(1, 5), now, offset(9)), offset(8));
        sessions.begin_shutdown(broker(1, 5), now);
        assert_eq!(sessions.leaves_at(broker(1, 5), now, offset(9)), offset(9));
    }

    #[tokio::test]
    async fn a_late_heartbeat_does_not_take_back_a_proposed_fencing() {
        let (begun, one) = (rt::now::<TokioEnv>(), broker(1, 5));
        let late = begun + TIMEOUT;
        let mut sessions = Sessions::default();
        assert!(!sessions.lapse(one, TIMEOUT, begun));
        assert!(!sessions.awaits_fencing(one, false, begun));
        assert!(sessions.lapse(one, TIMEOUT, late));
        sessions.renew(one, late, None);
        let awaits = [false, true, false].map(|fenced| sessions.awaits_fencing(one, fenced, late));
        assert_eq!(awaits, [true, false, false]);
    }

    #[tokio::test]
    async fn a_proposed_unfencing_counts_until_a_heartbeat_has_seen_it() {
        let (now, one) = (rt::now::<TokioEnv>(), broker(1, 5));
        let mut sessions = Sessions::default();
        assert!(sessions.stays_fenced(one, true, now));
        sessions.begin_unfencing(one, now);
        let stays = [true, false, true].map(|fenced| sessions.stays_fenced(one, fenced, now));
        assert_eq!(stays, [false, false, true]);
    }

    #[tokio::test]
    async fn the_leaders_own_pause_does_not_end_a_session() {
        let begun = rt::now::<TokioEnv>();
        let mut sessions = Sessions::default();
        sessions.renew(broker(1, 5), begun, None);
        sessions.extend(Duration::from_secs(20));
        assert!(!sessions.is_over(broker(1, 5), TIMEOUT, begun + Duration::from_secs(28)));
        assert!(sessions.is_over(broker(1, 5), TIMEOUT, begun + Duration::from_secs(29)));
    }
}
