//! The regular work of a node. Most of it is done only by the leader.

use std::convert::Infallible;
use std::sync::atomic::Ordering;

use super::member::Member;
use super::timing::{ADMIT_LIMIT, IDLE_TICK, PERIODIC_PAUSE, SURVEY_PAUSE};
use crate::env::Env;
use crate::env::rt::{self, Select2};
use crate::quiet::Quiet;

impl<E: Env> Member<E> {
    /// Does the regular work of a leader while this node leads, and watches the other members.
    pub(super) async fn periodic_work(&self) -> Infallible {
        let (leading, peers) = (Box::pin(self.leader_work()), Box::pin(self.watch_peers()));
        match rt::race::<E, _, _>(leading, peers).await {
            Select2::First(never) | Select2::Second(never) => match never {},
        }
    }

    async fn leader_work(&self) -> Infallible {
        let mut surveyed = None;
        loop {
            rt::sleep::<E>(PERIODIC_PAUSE).await;
            if !self.leads() {
                Box::pin(self.ask_for_floor()).await;
                continue;
            }
            self.leave_joint_membership().await;
            Box::pin(self.reach_floor()).await;
            let (term, now) = (self.term(), rt::now::<E>());
            if surveyed.is_none_or(|(of, at)| of != term || now - at >= SURVEY_PAUSE) {
                // The voters' responses include their clock readings.
                if self.prove_leadership(self.stretch(PERIODIC_PAUSE)).await.is_some() {
                    surveyed = Some((term, now));
                }
            }
            let last = self.images.borrow().state().last_stamp();
            if self.cluster_time().saturating_since(last) >= IDLE_TICK {
                // A tick is an empty command that advances cluster time. If it fails, the next
                // round retries.
                let _ = self.tick().await;
            }
        }
    }

    async fn leave_joint_membership(&self) {
        let Ok(_one_at_a_time) = self.shared.changing_members.try_lock() else { return };
        // The next round repeats a failed change.
        let _ =
            rt::timeout::<E, _>(self.stretch(ADMIT_LIMIT), Box::pin(self.complete_change())).await;
    }

    /// Watches whether this node commits entries while it leads (see `leadership::stall`). Also
    /// compares its state with that of every new leader, by a linearizable read, and logs this node's
    /// warnings.
    pub(super) async fn watch_progress(&self) -> Infallible {
        let mut pending = None;
        let (mut compared, mut seen) = (None, None);
        let (mut warnings, mut failures) = (Quiet::default(), Quiet::default());
        loop {
            rt::sleep::<E>(PERIODIC_PAUSE).await;
            if warnings.note(rt::now::<E>()).is_some() {
                for warning in self.setup.warnings() {
                    tracing::warn!("{warning}");
                }
            }
            if let Err(error) = Box::pin(self.keep_safeguards()).await
                && failures.note(rt::now::<E>()).is_some()
            {
                tracing::error!(%error, "cannot note in the directory that it is secured");
            }
            self.check_progress(&mut pending).await;
            self.forget_earlier_versions().await;
            let leadership = self.leader().map(|leader| (self.term(), leader));
            if leadership.is_some_and(|now| seen.replace(now).is_some_and(|before| before != now)) {
                self.shared.leaders_seen.fetch_add(1, Ordering::Relaxed);
            }
            if leadership.is_some() && leadership != compared {
                // The first read may make this node apply entries that the leader has never seen.
                let twice = async {
                    self.barrier().await?;
                    self.barrier().await
                };
                let read = rt::timeout::<E, _>(self.stretch(PERIODIC_PAUSE), twice).await;
                compared = read.flatten().and(leadership);
            }
        }
    }
}
