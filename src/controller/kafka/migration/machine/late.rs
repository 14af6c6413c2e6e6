//! Proves the voters that the takeover has not reached, while YAKt leads.
//!
//! A voter that was silent waits at the takeover's seal when it returns, and is probed there. It
//! needs another seal if it is deaf, or if only a snapshot continues its log. It gets that seal
//! after a majority has fetched beyond it, so the [invariant](super::TakeoverMachine) holds
//! throughout.
//!
//! The voters of a takeover by release 0.4.0 already have every record, and its seal cannot be
//! probed. They get another seal first, and pause there only for their probes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use yakt_metadata::{BrokerId, Fact, KafkaVoter, Piece, Switch};

use super::announce::{directories, note_directories, rival};
use super::context::{Context, is_taken};
use super::election::LENGTH_MAX;
use super::exchange::{Answer, Halt, Part, Reading, Request, Time};
use super::gate::limit_of;
use super::news::CURRENT;
use crate::kafka::migration::pending::inherited;
use crate::kafka::migration::seal_records;

/// Pause between two looks at the voters.
const INTERVAL: Duration = Duration::from_millis(250);

/// A server that has fetched within this time takes part. Kafka's fetch timeout is as long.
const RECENT: Duration = Duration::from_secs(2);

/// Longest wait for voters to fetch a seal.
const FETCH_LIMIT: Duration = Duration::from_secs(5);

/// The pause after a round without progress doubles up to this time. Each round raises the epoch,
/// which interrupts the downloads of snapshots.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The fillers of the first seal for a deaf server. Each later one doubles the total, up to 65,535
/// more.
const FILLERS_MIN: u16 = 1 << 14;

/// A broker that fetches for this long without another request has missed the seal. It sends a
/// heartbeat every 2 s.
const DEAFNESS: Duration = Duration::from_secs(4);

pub(super) struct LateProofs {
    stage: Stage,
    /// The voters of the present round.
    voters: Vec<KafkaVoter>,
    /// The results of their probes.
    readings: BTreeMap<BrokerId, Reading>,
    /// The earliest time for the next round, and the pause before it.
    due: Time,
    pause: Duration,
    /// The fillers of all further seals so far.
    fillers: u64,
    /// The voters that have failed a probe since the last seal.
    deaf: BTreeSet<BrokerId>,
    /// The brokers that fetch without sending heartbeats, and since when.
    mute: BTreeMap<BrokerId, Time>,
}

/// The stages from `SealingVoters` on are one *round*. Each stage is skipped unless it is needed.
#[derive(Clone, Copy)]
enum Stage {
    Pausing(Time),
    StoringShown,
    StoringDirectories,
    SealingBrokers,
    SealingVoters {
        holds_back: bool,
    },
    /// Waits for a majority beyond the new seal, which ends at `end`.
    Covering {
        end: u64,
        limit: Time,
    },
    /// Waits for the voters of the round at that seal, until this time.
    Fetching(Time),
    /// Leaves this epoch for one in which no voter was probed.
    Entering(i32),
    Probing,
    /// Leaves this epoch, in which a voter may keep the marked port of its probe.
    Leaving(i32),
    StoringProofs,
}

impl LateProofs {
    pub(super) fn begin(cx: &mut Context<'_>) -> Self {
        Self {
            stage: pause(cx),
            voters: Vec::new(),
            readings: BTreeMap::new(),
            due: cx.now,
            pause: INTERVAL,
            fillers: 0,
            deaf: BTreeSet::new(),
            mute: BTreeMap::new(),
        }
    }

    pub(super) fn tick(&mut self, cx: &mut Context<'_>) -> Result<(), Halt> {
        self.stage = match self.stage {
            Stage::Pausing(due) if cx.now >= due => self.store_shown(cx)?,
            Stage::Covering { end, limit } => self.await_cover(end, limit, cx)?,
            Stage::Fetching(limit) => self.await_fetches(limit, cx)?,
            stage => stage,
        };
        Ok(())
    }

    pub(super) fn receive(&mut self, answer: Answer, cx: &mut Context<'_>) -> Result<(), Halt> {
        match (self.stage, answer) {
            (Stage::StoringDirectories, Answer::Done(stored)) => note_directories(stored),
            (_, Answer::Done(stored)) => stored?,
            (_, Answer::Probed(voter, reading)) => drop(self.readings.insert(voter, reading)),
            _ => return Ok(()),
        }
        let limit = cx.now + FETCH_LIMIT;
        self.stage = match self.stage {
            Stage::StoringShown => self.store_directories(cx)?,
            Stage::StoringDirectories => self.choose_work(cx)?,
            Stage::SealingBrokers => pause(cx),
            Stage::SealingVoters { holds_back: true } => {
                self.await_cover(cx.takeover().resealed_at, limit, cx)?
            }
            Stage::SealingVoters { holds_back: false } => self.offer_seal(cx)?,
            Stage::Entering(before) => {
                let epoch = epoch_after(before, cx)?;
                for voter in &self.voters {
                    cx.ask(Part::LateProofs, Request::Probe { voter: voter.clone(), epoch });
                }
                Stage::Probing
            }
            Stage::Probing if self.readings.len() == self.voters.len() => self.judge_probes(cx)?,
            Stage::Leaving(before) => epoch_after(before, cx).map(|_| self.store_proofs(cx))?,
            Stage::StoringProofs => self.end_round(cx),
            stage => stage,
        };
        Ok(())
    }

    fn store_shown(&mut self, cx: &mut Context<'_>) -> Result<Stage, Halt> {
        // A new epoch would hide a rival from the brokers that have followed it.
        if cx.kafka.succession.is_muted || rival(cx).is_some() {
            return Ok(pause(cx));
        }
        let shown = std::mem::take(&mut cx.news.shown);
        if shown.is_empty() {
            return self.store_directories(cx);
        }
        cx.store(Part::LateProofs, Switch::Prove(shown.into_iter().collect()));
        Ok(Stage::StoringShown)
    }

    /// Stores the directories in which signposts have begun with an empty log.
    fn store_directories(&mut self, cx: &mut Context<'_>) -> Result<Stage, Halt> {
        let emptied = std::mem::take(&mut cx.news.emptied);
        let renewed = cx.voters().iter().filter_map(|voter| {
            let directory = *emptied.get(&voter.id)?;
            (!voter.directory.is_nil() && voter.directory != directory)
                .then(|| KafkaVoter { directory, ..voter.clone() })
        });
        let renewed: Vec<_> = renewed.collect();
        if renewed.is_empty() {
            return self.choose_work(cx);
        }
        cx.store(Part::LateProofs, directories(renewed, cx));
        Ok(Stage::StoringDirectories)
    }

    fn choose_work(&mut self, cx: &mut Context<'_>) -> Result<Stage, Halt> {
        self.voters = survey(cx);
        if !self.voters.is_empty() && cx.now >= self.due {
            return self.begin_round(cx);
        }
        if self.has_deaf_broker(cx)
            && let Some(fillers) = self.next_length()
        {
            self.reseal(fillers, cx);
            return Ok(Stage::SealingBrokers);
        }
        Ok(pause(cx))
    }

    /// Appends a seal, if no voter is ready for a probe and the voters could get that seal.
    fn begin_round(&mut self, cx: &mut Context<'_>) -> Result<Stage, Halt> {
        let ids = || self.voters.iter().map(|voter| voter.id);
        let holds_back = ids().any(|id| cx.takeover().holds_back(id));
        let is_deaf = ids().any(|id| self.deaf.contains(&id));
        let has_ready = ids().any(|id| is_ready(id, &self.deaf, cx));
        let fillers = if is_deaf { self.next_length() } else { Some(0) };
        let Some(fillers) = fillers.filter(|_| !has_ready && (!holds_back || is_covered(0, cx)))
        else {
            return self.enter_epoch(cx);
        };
        let start = cx.state.sealed_position().end;
        cx.news.paused = ids().map(|id| (id, start)).collect();
        self.reseal(fillers, cx);
        Ok(Stage::SealingVoters { holds_back })
    }

    fn await_cover(&mut self, end: u64, limit: Time, cx: &mut Context<'_>) -> Result<Stage, Halt> {
        if is_covered(end, cx) {
            cx.news.covered = end;
            return self.offer_seal(cx);
        }
        if cx.now >= limit { self.enter_epoch(cx) } else { Ok(Stage::Covering { end, limit }) }
    }

    /// The voters can fetch the new seal from now on.
    fn offer_seal(&mut self, cx: &mut Context<'_>) -> Result<Stage, Halt> {
        self.deaf.clear();
        self.await_fetches(cx.now + FETCH_LIMIT, cx)
    }

    fn await_fetches(&mut self, limit: Time, cx: &mut Context<'_>) -> Result<Stage, Halt> {
        let are_ready = self.voters.iter().all(|voter| is_ready(voter.id, &self.deaf, cx));
        if are_ready || cx.now >= limit { self.enter_epoch(cx) } else { Ok(Stage::Fetching(limit)) }
    }

    /// Goes on with those voters that are ready.
    fn enter_epoch(&mut self, cx: &mut Context<'_>) -> Result<Stage, Halt> {
        self.voters.retain(|voter| is_ready(voter.id, &self.deaf, cx));
        if self.voters.is_empty() { Ok(self.end_round(cx)) } else { raise(cx).map(Stage::Entering) }
    }

    fn judge_probes(&mut self, cx: &mut Context<'_>) -> Result<Stage, Halt> {
        self.deaf.extend(self.voters_with(Reading::Missed));
        if self.voters_with(Reading::Read).len() < self.voters.len() {
            return raise(cx).map(Stage::Leaving);
        }
        Ok(self.store_proofs(cx))
    }

    fn store_proofs(&mut self, cx: &mut Context<'_>) -> Stage {
        let proven = self.voters_with(Reading::Read);
        if proven.is_empty() {
            return self.end_round(cx);
        }
        cx.store(Part::LateProofs, Switch::Prove(proven));
        Stage::StoringProofs
    }

    fn end_round(&mut self, cx: &mut Context<'_>) -> Stage {
        let readings = std::mem::take(&mut self.readings);
        let has_progress = readings.values().any(|reading| *reading != Reading::Unknown);
        self.pause = if has_progress { INTERVAL } else { (2 * self.pause).min(PAUSE_MAX) };
        self.due = cx.now + self.pause;
        pause(cx)
    }

    fn voters_with(&self, reading: Reading) -> Vec<BrokerId> {
        let ids = self.voters.iter().map(|voter| voter.id);
        ids.filter(|id| self.readings.get(id) == Some(&reading)).collect()
    }

    /// Brokers get uncommitted records too, so a cut can make one deaf. It then finds no address
    /// for its heartbeats.
    fn has_deaf_broker(&mut self, cx: &Context<'_>) -> bool {
        let Some(taken_at) = cx.kafka.succession.taken_at.map(|tail| tail.end) else {
            return false;
        };
        let sealed_at = taken_at.max(cx.takeover().resealed_at);
        // A broker that stops can fetch for minutes after its last heartbeat.
        let inherited = (cx.state.brokers().map(|broker| &broker.fields)).filter(|broker| {
            broker.broker_epoch.get() < taken_at && !broker.in_controlled_shutdown
        });
        let unproven =
            inherited.filter(|broker| !broker.is_active() || cx.state.is_absent(broker.broker_id));
        let mute = unproven.map(|broker| broker.broker_id).filter(|id| {
            !cx.surroundings.has_heard(*id)
                && cx.surroundings.log_end(*id, RECENT) > Some(sealed_at)
        });
        self.mute = mute.map(|id| (id, self.mute.get(&id).copied().unwrap_or(cx.now))).collect();
        self.mute.values().any(|since| cx.now >= *since + DEAFNESS)
    }

    /// The fillers of the next seal for a deaf server. `None` if only its restart helps.
    fn next_length(&self) -> Option<u16> {
        (self.fillers < LENGTH_MAX)
            .then(|| self.fillers.try_into().unwrap_or(u16::MAX).max(FILLERS_MIN))
    }

    fn reseal(&mut self, fillers: u16, cx: &mut Context<'_>) {
        tracing::info!(fillers, "appending another seal");
        self.fillers += u64::from(fillers);
        self.mute.clear();
        let records = seal_records::further_seal(cx.state, cx.own.id);
        // The replicated state gives them their epoch.
        let records = Piece::of(&records.map(|record| inherited(Fact::Nothing, 0, record)));
        cx.store(Part::LateProofs, Switch::Reseal { records, fillers });
    }
}

fn pause(cx: &mut Context<'_>) -> Stage {
    cx.news.paused.clear();
    Stage::Pausing(cx.now + INTERVAL)
}

/// Notes the voters that lack a proof, for `yakt health`. Returns those that can be probed.
fn survey(cx: &mut Context<'_>) -> Vec<KafkaVoter> {
    let earlier = std::mem::take(&mut cx.news.due);
    let mut ready = Vec::new();
    cx.news.dead.clear();
    for id in cx.state.unproven_voters() {
        let voter = cx.voters().iter().find(|voter| voter.id == id);
        let is_held_back = cx.takeover().holds_back(id);
        let waits = if is_held_back {
            cx.news.stops.get(&id).is_some_and(|(at, _)| cx.now < *at + RECENT)
        } else if voter.is_some_and(|voter| is_taken(cx.kafka, &voter.addr())) {
            cx.news.dead.insert(id);
            continue;
        } else {
            cx.surroundings.log_end(id, RECENT).is_some()
        };
        if waits || !is_held_back {
            cx.news.due.insert(id, earlier.get(&id).copied().unwrap_or(cx.now));
        }
        let runs = cx.news.answers(cx.now, CURRENT).any(|(signpost, _)| signpost == id);
        ready.extend(voter.filter(|_| waits && runs).cloned());
    }
    ready
}

/// Whether `voter` waits at a seal that it may have read.
fn is_ready(voter: BrokerId, deaf: &BTreeSet<BrokerId>, cx: &Context<'_>) -> bool {
    let limit = limit_of(cx.news, cx.state, voter);
    !deaf.contains(&voter) && limit.is_some_and(|end| cx.news.is_at(voter, end))
}

/// Whether a majority of the former voters has a record after the offset `end`.
fn is_covered(end: u64, cx: &Context<'_>) -> bool {
    let takeover = cx.takeover();
    let beyond = takeover.proofs.keys().filter(|id| {
        !takeover.holds_back(**id) && cx.surroundings.log_end(**id, RECENT) > Some(end)
    });
    2 * beyond.count() > takeover.proofs.len()
}

/// Begins to leave the present epoch, and returns it.
fn raise(cx: &mut Context<'_>) -> Result<i32, Halt> {
    let epoch = epoch_after(i32::MIN, cx)?;
    cx.store(Part::LateProofs, Switch::Outbid(epoch));
    Ok(epoch)
}

fn epoch_after(before: i32, cx: &Context<'_>) -> Result<i32, Halt> {
    let epoch = cx.led_epoch().filter(|epoch| *epoch > before);
    epoch.ok_or_else(|| "this node has stopped leading".to_owned().into())
}
