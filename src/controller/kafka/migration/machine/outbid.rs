//! Raises the epoch while YAKt leads: for a [stray](crate::kafka::readers) without heartbeats, and
//! when a signpost has a later one. A voter of Kafka 3.9 that has missed the seal keeps standing.

use std::time::Duration;

use yakt_metadata::{BrokerId, BrokerStatus, METADATA_VERSION, Switch};

use super::announce::{INTERVAL, rival};
use super::context::Context;
use super::exchange::{Answer, Halt, Part, Request, Time};
use crate::kafka::protocol::quorum::Leader;

/// From this level of `metadata.version` on, every broker has Kafka 4.2, and cannot stray.
const STRAYLESS_LEVEL: u16 = 29;

/// A fetch beyond the seal counts for this long, as an observer does in Kafka.
const FETCH_MEMORY: Duration = Duration::from_mins(5);

pub(super) enum Outbidder {
    Pausing(Time),
    /// Looks for a stray in this epoch.
    Searching(i32),
    RaisingForStray,
    RaisingForCandidate,
}

impl Outbidder {
    pub(super) fn begin(cx: &Context<'_>) -> Self {
        Self::Pausing(cx.now + INTERVAL)
    }

    pub(super) fn tick(&mut self, cx: &mut Context<'_>) {
        if !matches!(self, Self::Pausing(due) if cx.now >= *due) {
            return;
        }
        *self = if let Some(rival) = rival(cx) {
            cx.report(rival);
            Self::begin(cx)
        } else {
            cx.news.trouble = None;
            Self::find_stray(cx).unwrap_or_else(|| Self::outbid_candidate(cx))
        };
    }

    pub(super) fn receive(&mut self, answer: Answer, cx: &mut Context<'_>) -> Result<(), Halt> {
        *self = match (&*self, answer) {
            (_, Answer::Done(Err(halt))) => return Err(halt),
            (Self::Searching(epoch), Answer::Stray(Some(replica))) => {
                tracing::info!(%replica, "raising the epoch for a server of Kafka that fetches nothing");
                cx.store(Part::Outbidder, Switch::Outbid(*epoch));
                Self::RaisingForStray
            }
            (Self::Searching(_) | Self::RaisingForStray, _) => Self::outbid_candidate(cx),
            (Self::RaisingForCandidate | Self::Pausing(_), _) => Self::begin(cx),
        };
        Ok(())
    }

    /// `None` if no signpost runs. Only a signpost can tell a broker the new epoch.
    fn find_stray(cx: &mut Context<'_>) -> Option<Self> {
        let epoch = cx.led_epoch()?;
        let running =
            cx.news.answers(cx.now, 2 * INTERVAL).filter(|(_, named)| named.epoch == epoch);
        let mut replicas: Vec<_> = running.map(|(id, _)| id).collect();
        if replicas.is_empty() {
            return None;
        }
        replicas.extend(unheard_brokers(cx));
        let urgent = cx.state.unarrived_brokers().collect();
        cx.ask(Part::Outbidder, Request::FindStray { epoch, replicas, urgent });
        Some(Self::Searching(epoch))
    }

    fn outbid_candidate(cx: &mut Context<'_>) -> Self {
        let later = cx.led_epoch().and_then(|epoch| cx.news.answer_above(epoch));
        let Some(&Leader { id: ..0, epoch }) = later else { return Self::begin(cx) };
        cx.store(Part::Outbidder, Switch::Outbid(epoch));
        Self::RaisingForCandidate
    }
}

/// The brokers that may run without sending heartbeats. They take the leader's address for those
/// from the voters in their logs, which may be outdated.
fn unheard_brokers(cx: &Context<'_>) -> Vec<BrokerId> {
    let can_stray = cx.state.feature_level(METADATA_VERSION) < STRAYLESS_LEVEL;
    let Some(seal) = cx.kafka.succession.taken_at.filter(|_| can_stray) else { return Vec::new() };
    let brokers = cx.state.brokers().map(|broker| &broker.fields);
    let running = brokers.filter(|broker| !broker.is_closed() && !broker.in_controlled_shutdown);
    let unheard = running.filter(|broker| {
        broker.broker_status == BrokerStatus::Fenced
            || cx.surroundings.log_end(broker.broker_id, FETCH_MEMORY) < Some(seal.end)
    });
    unheard.map(|broker| broker.broker_id).collect()
}
