//! The changes that the leader makes as time passes: no-ops, the removal of expired tokens, and the
//! start of eligible leader replicas.

use std::convert::Infallible;
use std::time::Duration;

use yakt_cluster::env::{Env, rt};
use yakt_metadata::{Command, KafkaMode};

use super::local::LocalController;
use super::number::millis;

/// The log gets a no-op after this time without a record. A broker takes a snapshot only when a
/// record arrives, and reports the age of the last one as its lag.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// Pause between two looks at the log.
const INTERVAL: Duration = Duration::from_millis(250);

/// The setting for the pause between two searches for expired tokens.
const SWEEP_INTERVAL: &str = "delegation.token.expiry.check.interval.ms";

/// Followers keep the times too, so that changes of the leader delay nothing.
pub(super) async fn do_chores<E: Env>(local: &LocalController<E>) -> Infallible {
    let (mut end, mut grown, mut swept) = (None, rt::now::<E>(), rt::now::<E>());
    loop {
        rt::sleep::<E>(INTERVAL).await;
        let (node, now) = (local.node(), rt::now::<E>());
        let Some(view) = node.image().filter(|view| view.state.kafka().is_some()) else {
            continue;
        };
        if end.replace(view.state.next_offset()) != Some(view.state.next_offset()) {
            grown = now;
        }
        if node.leading_term().is_none() || view.state.check_control().is_err() {
            continue;
        }
        let mut change = (now - grown >= SILENCE_MAX).then_some(Command::Idle);
        let configs = view.state.configs_in_force();
        let pause = configs.controller_number(SWEEP_INTERVAL).map(Duration::from_millis);
        if pause.is_some_and(|pause| now - swept >= pause) {
            // By its own clock, a leader that is a week ahead would remove every token.
            let now_ms = millis(view.state.last_stamp());
            let mut tokens = view.state.kafka().into_iter().flat_map(KafkaMode::delegation_tokens);
            if tokens.any(|it| it.has_expired(now_ms)) {
                change = Some(Command::SweepTokens { now_ms });
            } else {
                swept = now;
            }
        }
        if view.state.kafka().is_some_and(|it| it.security.repeats_users) {
            change = Some(Command::Idle);
        }
        let (state, eligible) = (&view.state, Command::TurnOnEligible);
        if state.wants_eligible()
            && state.preview(state.last_stamp(), &eligible.clone().into()).is_ok()
        {
            change = Some(eligible);
        }
        drop(view);
        // A failed change is still due at the next look.
        if let Some(change) = change
            && let Err(fault) = local.write(change, false).await
        {
            tracing::debug!(error = fault.message, "a periodic change failed");
        }
    }
}
