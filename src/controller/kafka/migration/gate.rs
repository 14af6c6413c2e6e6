//! The door through which requests, checks and the driver reach the machine.

use std::sync::Arc;

use parking_lot::Mutex;
use yakt_cluster::env::{Env, rt};
use yakt_metadata::{Command, Switch};

use super::fit::position;
use super::machine::{Admission, Fetch, Observed, TakeoverMachine, Time};
use crate::kafka::local::LocalController;
use crate::kafka::protocol::quorum::FetchPartition;

/// Largest number of no-ops in one command.
const PAD_MAX: u16 = 10_000;

/// Decides which records a reader may get during a migration, and notes how far it has come.
#[derive(Clone)]
pub(in crate::kafka) struct ReaderGate<E: Env> {
    local: Arc<LocalController<E>>,
    machine: Arc<Mutex<TakeoverMachine>>,
    start: rt::Instant<E>,
}

impl<E: Env> ReaderGate<E> {
    pub(super) fn new(local: &Arc<LocalController<E>>) -> Self {
        let machine = TakeoverMachine::new(local.own().clone(), local.options().addr.clone());
        Self { local: Arc::clone(local), machine: Arc::new(machine.into()), start: rt::now::<E>() }
    }

    pub(super) fn now(&self) -> Time {
        rt::now::<E>() - self.start
    }

    /// The clock is read under the lock, so the machine's time never goes back.
    pub(super) fn consult<T>(&self, work: impl FnOnce(&mut TakeoverMachine, Time) -> T) -> T {
        let mut machine = self.machine.lock();
        work(&mut machine, self.now())
    }

    pub(super) fn observed(&self) -> Observed {
        self.consult(|machine, now| machine.observed(now))
    }

    pub(in crate::kafka) fn admit(&self, fetch: &Fetch<'_>) -> Admission {
        self.consult(|machine, now| machine.admit(fetch, now))
    }

    /// See [`TakeoverMachine::note_download`].
    pub(in crate::kafka) fn note_download(&self, reader: i32) {
        self.consult(|machine, _| machine.note_download(reader));
    }

    /// See [`TakeoverMachine::note_needs_seal`].
    pub(in crate::kafka) fn note_needs_seal(&self, reader: i32) {
        self.consult(|machine, now| machine.note_needs_seal(reader, now));
    }

    /// See [`TakeoverMachine::note_sealed`].
    pub(in crate::kafka) fn note_sealed(&self, id: i32) {
        if let Some(view) = self.local.node().image() {
            self.consult(|machine, _| machine.note_sealed(&view.state, id));
        }
    }

    /// Pads the log, and returns whether it now ends after the reader's. Kafka reads the voters of
    /// a snapshot only then.
    pub(in crate::kafka) async fn outgrow(&self, asked: &FetchPartition) -> bool {
        let shortfall = || {
            let view = self.local.node().image()?;
            let own = &view.state.kafka()?.succession;
            let end = view.state.sealed_position().end;
            Some((own.turn, position(asked).end.checked_sub(end)? + 1))
        };
        while let Some((turn, count)) = shortfall() {
            let step = Switch::Pad(count.try_into().unwrap_or(PAD_MAX).min(PAD_MAX));
            if self.local.write(Command::Switch { turn, step }, false).await.is_err() {
                return false;
            }
        }
        true
    }
}
