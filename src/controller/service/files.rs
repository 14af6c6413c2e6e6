//! Brief waits for the files of brokers that have just become active. Those answer within moments.

use std::time::Duration;

use yakt_base::machine::Replicated;
use yakt_cluster::env::{Env, rt};
use yakt_metadata::{ELR_VERSION, State, UpdateFeature};

use super::Service;

/// Longest wait of a new topic, which can do without the defaults in the files.
const DEFAULTS_PATIENCE: Duration = Duration::from_secs(1);

/// Longest wait of a feature update, which is refused without the files.
const MINIMUM_PATIENCE: Duration = Duration::from_secs(3);

/// Nothing waits for a broker that has been active for this long.
const FIRST_ANSWER_LIMIT: Duration = Duration::from_secs(10);

fn expects_answer(state: &Replicated<State>) -> bool {
    state.brokers().any(|it| {
        it.fields.is_active()
            && state.log_access(it.fields.broker_id).is_none()
            && state.last_stamp() < it.timestamp + FIRST_ANSWER_LIMIT
    })
}

impl<E: Env> Service<E> {
    /// Waits for the first file, if a new topic takes a default from there.
    pub(crate) async fn await_defaults(&self, needs_partitions: bool, needs_factor: bool) {
        let needed =
            [("num.partitions", needs_partitions), ("default.replication.factor", needs_factor)];
        self.await_files(DEFAULTS_PATIENCE, |state| {
            let is_unknown = |name| {
                state.configs_in_force().leaves_to_files(name)
                    && state.highest_in_files(name).is_none()
            };
            needed.iter().any(|(name, is_needed)| *is_needed && is_unknown(name))
        })
        .await;
    }

    /// Waits for all files, if `updates` turn eligible leader replicas on.
    pub(crate) async fn await_minimum(&self, updates: &[UpdateFeature]) {
        if updates.iter().any(|it| it.name.as_str() == ELR_VERSION && it.level > 0) {
            self.await_files(MINIMUM_PATIENCE, |state| state.min_isr().assumed().is_some()).await;
        }
    }

    async fn await_files(
        &self,
        limit: Duration,
        lacks_file: impl Fn(&State) -> bool + Send + Sync,
    ) {
        let is_open = |state: &Replicated<State>| lacks_file(state) && expects_answer(state);
        if self.node().image().is_some_and(|it| is_open(&it.state)) {
            let answered = self.node().wait_for(|it| !is_open(&it.state));
            rt::timeout::<E, _>(limit, Box::pin(answered)).await;
        }
    }
}
