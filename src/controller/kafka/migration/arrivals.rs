//! Waits for the brokers after a takeover.
//!
//! A broker that sends no heartbeat is dead, or cannot reach the nodes. A fencing is right for the first.
//! The second would never hear of it, would go on leading, and would lose the messages with `acks=1`.
//! Kafka's controllers can tell the two apart, because the broker has reached them. So the nodes hand back.
//! If they cannot, they wait for the operator: a firewall can also keep their own calls from that broker.

use std::time::Duration;

use yakt_cluster::env::{Env, rt};
use yakt_metadata::{Switch, named};

use super::phase_driver::{Halt, PhaseDriver};
use crate::leader::{self, CHANGE_LIMIT};
use crate::service::preflight::ARRIVAL_LIMIT;

/// Pause between two looks at the brokers, and between two checks of the handback.
const INTERVAL: Duration = Duration::from_secs(1);

impl<E: Env> PhaseDriver<'_, E> {
    /// Returns when no broker is absent.
    pub(super) async fn await_brokers(&self) -> Result<(), Halt> {
        loop {
            rt::sleep::<E>(INTERVAL).await;
            let absent: Vec<_> = self.look(|state| state.absent_brokers().collect());
            if absent.is_empty() {
                return Ok(());
            }
            // A silence counts across terms, and only while some leader listens.
            let Ok(silences) = leader::silences(self.local.node(), CHANGE_LIMIT).await else {
                continue;
            };
            let silence = absent.iter().filter_map(|id| silences.get(id).copied()).max();
            let absent = named("broker", absent);
            if silence >= Some(ARRIVAL_LIMIT) && self.checks.inquiry().has_settled() {
                match self.checks.check_retreat().await {
                    Ok(voters) => {
                        tracing::warn!("handing back, because {absent} did not arrive");
                        return self
                            .take(Switch::Retreat { voters, node: self.local.own().node })
                            .await;
                    }
                    Err(obstacles) => {
                        if self.news.lock().stranded.replace(obstacles.clone()).is_none() {
                            tracing::warn!(
                                obstacles,
                                "cannot hand back, although {absent} did not arrive"
                            );
                        }
                    }
                }
            }
        }
    }
}
