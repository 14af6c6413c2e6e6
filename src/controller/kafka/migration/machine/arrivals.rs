//! Waits for the brokers after a takeover.
//!
//! A broker that sends no heartbeat is dead, or cannot reach the nodes. A fencing is right for the
//! first. The second would never hear of it, would go on leading, and would lose the messages with
//! `acks=1`. Kafka's controllers can tell the two apart, because the broker has reached them. So
//! the nodes hand back. If they cannot, they wait for the operator: a firewall can also keep their
//! own calls from that broker.

use std::time::Duration;

use yakt_metadata::{BrokerId, Switch, named};

use super::context::Context;
use super::exchange::{Answer, Halt, Part, Request, Time};
use crate::service::preflight::ARRIVAL_LIMIT;

/// Pause between two looks at the brokers, and between two checks of the handback.
const INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Arrivals {
    /// The time of the next look. `None` during a request, and once no broker is absent.
    due: Option<Time>,
    /// The brokers that were absent at the last look.
    absent: Vec<BrokerId>,
}

impl Arrivals {
    pub(super) fn begin(cx: &Context<'_>) -> Self {
        Self { due: Some(cx.now + INTERVAL), absent: Vec::new() }
    }

    pub(super) fn tick(&mut self, cx: &mut Context<'_>) {
        if self.due.take_if(|due| cx.now >= *due).is_some() {
            self.absent = cx.state.absent_brokers().collect();
            if !self.absent.is_empty() {
                // A silence counts across terms, and only while some leader listens.
                cx.ask(Part::Arrivals, Request::MeasureSilences);
            }
        }
    }

    pub(super) fn receive(&mut self, answer: Answer, cx: &mut Context<'_>) -> Result<(), Halt> {
        let absent = named("broker", self.absent.clone());
        match answer {
            Answer::Done(retreat) => return retreat,
            Answer::Silences(Some(silences))
                if self.absent.iter().any(|id| silences.get(id) >= Some(&ARRIVAL_LIMIT))
                    && cx.surroundings.has_settled() =>
            {
                cx.ask(Part::Arrivals, Request::CheckRetreat);
            }
            Answer::RetreatChecked(Ok(voters)) => {
                tracing::warn!("handing back, because {absent} did not arrive");
                cx.store(Part::Arrivals, Switch::Retreat { voters, node: cx.own.node });
            }
            Answer::RetreatChecked(Err(obstacles)) => {
                if cx.news.stranded.replace(obstacles.clone()).is_none() {
                    tracing::warn!(obstacles, "cannot hand back, although {absent} did not arrive");
                }
                self.due = Some(cx.now + INTERVAL);
            }
            _ => self.due = Some(cx.now + INTERVAL),
        }
        Ok(())
    }
}
