//! Proves the voters that the takeover has not reached, while YAKt leads.
//!
//! A voter that was silent waits at the takeover's seal when it returns, and is probed there. It needs
//! another seal if it is deaf, or if only a snapshot continues its log. It gets that seal after a
//! majority has fetched beyond it, so the [invariant](super) holds throughout.
//!
//! The voters of a takeover by release 0.4.0 already have every record, and its seal cannot be probed.
//! They get another seal first, and pause there only for their probes.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::join_all;
use yakt_cluster::env::{Env, rt};
use yakt_metadata::{BrokerId, Fact, KafkaVoter, Piece, State, Switch};

use super::LENGTH_MAX;
use crate::kafka::migration::news::seal::Reading;
use crate::kafka::migration::pending::inherited;
use crate::kafka::migration::phase_driver::{Halt, PhaseDriver};
use crate::kafka::migration::seal_records;
use crate::kafka::number::int;
use crate::kafka::protocol::batch::EncodedRecord;

/// Pause between two looks at the voters.
const INTERVAL: Duration = Duration::from_millis(250);

/// A server that has fetched within this time takes part. Kafka's fetch timeout is as long.
const RECENT: Duration = Duration::from_secs(2);

/// Longest wait for voters to fetch a seal.
const FETCH_LIMIT: Duration = Duration::from_secs(5);

/// The pause after a round without progress doubles up to this time. Each round raises the epoch,
/// which interrupts the downloads of snapshots.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The fillers of the first seal for a deaf server. Each later one doubles the total, up to 65,535 more.
const FILLERS_MIN: u16 = 1 << 14;

/// A broker that fetches for this long without another request has missed the seal. It sends a
/// heartbeat every 2 s.
const DEAFNESS: Duration = Duration::from_secs(4);

/// The memory of one turn.
struct LateProofs<'a, E: Env> {
    driver: &'a PhaseDriver<'a, E>,
    /// The fillers of all further seals so far.
    fillers: u64,
    /// The voters that have failed a probe since the last seal.
    deaf: BTreeSet<BrokerId>,
    /// The brokers that fetch without sending heartbeats, and since when.
    mute: BTreeMap<BrokerId, rt::Instant<E>>,
}

impl<E: Env> PhaseDriver<'_, E> {
    pub(in crate::kafka::migration) async fn prove_late_voters(&self) -> Result<Infallible, Halt> {
        let mut proofs =
            LateProofs { driver: self, fillers: 0, deaf: BTreeSet::new(), mute: BTreeMap::new() };
        let (mut pause, mut due) = (INTERVAL, rt::now::<E>());
        loop {
            self.news.lock().seals.paused.clear();
            rt::sleep::<E>(INTERVAL).await;
            // A new epoch would hide a rival from the brokers that have followed it.
            let is_free = |state: &State| state.kafka().is_some_and(|it| !it.succession.is_muted);
            if !self.look(is_free) || self.rival().is_some() {
                continue;
            }
            let shown = std::mem::take(&mut self.news.lock().seals.shown);
            proofs.store(shown.into_iter().collect()).await?;
            self.store_new_directories().await;
            let ready = proofs.survey();
            if !ready.is_empty() && rt::now::<E>() >= due {
                let has_progress = proofs.hold_round(&ready).await?;
                pause = if has_progress { INTERVAL } else { (2 * pause).min(PAUSE_MAX) };
                due = rt::now::<E>() + pause;
            } else if proofs.has_deaf_broker()
                && let Some(fillers) = proofs.next_length()
            {
                proofs.reseal(fillers).await?;
            }
        }
    }
}

impl<E: Env> LateProofs<'_, E> {
    async fn store(&self, proven: Vec<BrokerId>) -> Result<(), Halt> {
        if proven.is_empty() { Ok(()) } else { self.driver.take(Switch::Prove(proven)).await }
    }

    fn is_held_back(&self, id: BrokerId) -> bool {
        self.driver.look(|state| state.takeover().is_some_and(|it| it.holds_back(id)))
    }

    /// Notes the voters that lack a proof, for `yakt health`. Returns those that can be probed.
    fn survey(&self) -> Vec<KafkaVoter> {
        let (driver, mut ready) = (self.driver, Vec::new());
        let (mut dead, mut due) = (BTreeSet::new(), BTreeSet::new());
        for id in self.driver.look(State::unproven_voters) {
            let voter = driver.quorum.old_voters().into_iter().find(|it| it.id == id);
            let waits = if self.is_held_back(id) {
                let stop = driver.news.lock().seals.stops.get(&id).copied();
                let waits = stop.is_some_and(|(at, _)| rt::now::<E>() - at < RECENT);
                due.extend(waits.then_some(id));
                waits
            } else if voter.as_ref().is_some_and(|it| driver.quorum.is_taken(&it.addr())) {
                dead.insert(id);
                false
            } else {
                due.insert(id);
                driver.readers.observers.end_of(int(id), RECENT).is_some()
            };
            ready
                .extend(voter.filter(|_| waits && driver.checks.running_signposts().contains(&id)));
        }
        let seals = &mut driver.news.lock().seals;
        let since = |id| (id, seals.due.get(&id).copied().unwrap_or_else(rt::now::<E>));
        (seals.due, seals.dead) = (due.into_iter().map(since).collect(), dead);
        ready
    }

    fn is_at_seal(&self, id: BrokerId) -> bool {
        let limit = self.driver.look(|state| self.driver.gate.limit_of(state, id));
        limit.is_some_and(|end| self.driver.news.lock().seals.is_at(id, end))
    }

    /// Brings `voters` to a seal, and probes them. Returns whether a probe has had a result.
    async fn hold_round(&mut self, voters: &[KafkaVoter]) -> Result<bool, Halt> {
        let driver = self.driver;
        let is_ready =
            |this: &Self, it: &KafkaVoter| this.is_at_seal(it.id) && !this.deaf.contains(&it.id);
        if !voters.iter().any(|it| is_ready(self, it)) {
            self.offer_seal(voters).await?;
        }
        let voters: Vec<_> = voters.iter().filter(|it| is_ready(self, it)).collect();
        if voters.is_empty() {
            return Ok(false);
        }
        let epoch = driver.raise_epoch().await?;
        let readings = join_all(voters.iter().map(|it| driver.probe(it, epoch))).await;
        let with = |reading| -> Vec<_> {
            voters.iter().zip(&readings).filter(|it| *it.1 == reading).map(|it| it.0.id).collect()
        };
        self.deaf.extend(with(Reading::Missed));
        if readings.iter().any(|it| *it != Reading::Read) {
            driver.raise_epoch().await?;
        }
        self.store(with(Reading::Read)).await?;
        Ok(readings.iter().any(|it| *it != Reading::Unknown))
    }

    /// Appends a seal if `voters` could get it, and waits until they have it.
    async fn offer_seal(&mut self, voters: &[KafkaVoter]) -> Result<(), Halt> {
        let (driver, start) = (self.driver, self.driver.position().end);
        let holds_back = voters.iter().any(|it| self.is_held_back(it.id));
        let is_deaf = voters.iter().any(|it| self.deaf.contains(&it.id));
        let fillers = if is_deaf { self.next_length() } else { Some(0) };
        let Some(fillers) = fillers.filter(|_| !holds_back || self.is_covered(0)) else {
            return Ok(());
        };
        driver.news.lock().seals.paused = voters.iter().map(|it| (it.id, start)).collect();
        self.reseal(fillers).await?;
        let end = driver.look(|state| state.takeover().map_or(0, |it| it.resealed_at));
        if holds_back {
            if !driver.wait_until(FETCH_LIMIT, || self.is_covered(end)).await {
                return Ok(());
            }
            driver.news.lock().seals.covered = end;
        }
        self.deaf.clear();
        driver.wait_until(FETCH_LIMIT, || voters.iter().all(|it| self.is_at_seal(it.id))).await;
        Ok(())
    }

    /// Whether a majority of the former voters has a record after the offset `end`.
    fn is_covered(&self, end: u64) -> bool {
        let is_beyond =
            |id: BrokerId| self.driver.readers.observers.end_of(int(id), RECENT) > Some(end);
        self.driver.look(|state| {
            state.takeover().is_some_and(|own| {
                let beyond =
                    own.proofs.keys().filter(|id| !own.holds_back(**id) && is_beyond(**id));
                2 * beyond.count() > own.proofs.len()
            })
        })
    }

    /// Brokers get uncommitted records too, so a cut can make one deaf. It then finds no address for its
    /// heartbeats.
    fn has_deaf_broker(&mut self) -> bool {
        let (driver, now) = (self.driver, rt::now::<E>());
        self.mute = self.driver.look(|state| {
            let own = state.kafka().map(|it| &it.succession);
            let ends = own.and_then(|it| Some((it.taken_at?.end, it.takeover.resealed_at)));
            let Some((taken_at, resealed_at)) = ends else { return BTreeMap::new() };
            // A broker that stops can fetch for minutes after its last heartbeat.
            let inherited = state
                .brokers()
                .map(|it| &it.fields)
                .filter(|it| it.broker_epoch.get() < taken_at && !it.in_controlled_shutdown);
            let unproven = inherited.filter(|it| !it.is_active() || state.is_absent(it.broker_id));
            let mute = unproven.map(|it| it.broker_id).filter(|id| {
                !driver.reach.has_heard(*id)
                    && driver.readers.observers.end_of(int(*id), RECENT)
                        > Some(taken_at.max(resealed_at))
            });
            mute.map(|id| (id, self.mute.get(&id).copied().unwrap_or(now))).collect()
        });
        self.mute.values().any(|since| now - *since >= DEAFNESS)
    }

    /// The fillers of the next seal for a deaf server. `None` if only its restart helps.
    fn next_length(&self) -> Option<u16> {
        (self.fillers < LENGTH_MAX)
            .then(|| self.fillers.try_into().unwrap_or(u16::MAX).max(FILLERS_MIN))
    }

    async fn reseal(&mut self, fillers: u16) -> Result<(), Halt> {
        let voters =
            self.driver.look(|state| Some(EncodedRecord::of(&seal_records::voters(state))));
        let voters = voters.ok_or_else(|| "the node has no state".to_owned())?;
        let records = [
            seal_records::filler(self.driver.local.own().id),
            EncodedRecord { ends_batch: true, ..voters },
        ];
        // The machine gives them their epoch.
        let records = Piece::of(&records.map(|it| inherited(Fact::Nothing, 0, it)));
        tracing::info!(fillers, "appending another seal");
        self.fillers += u64::from(fillers);
        self.mute.clear();
        self.driver.take(Switch::Reseal { records, fillers }).await
    }
}
