//! The few steps of a node that depend on the type of its machine.
//!
//! All other code of a node is generic only over its environment. So it is compiled once, however
//! many machines a program has.

use std::any::Any;
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use uuid::Uuid;

use super::any_state::{AnyImages, AnyState};
use super::companion::Opener;
use super::propose;
use super::setup::Setup;
use crate::env::{Env, rt};
use crate::machine::command::Instruction;
use crate::machine::{Machine, Proposal, Replicated, Timestamp, Versions};
use crate::raft::companion::AnyCompanion;
use crate::raft::state_machine::{SnapshotDue, StateMachine};
use crate::raft::storage::{LogStore, OpenError, SnapshotStore};
use crate::raft::{AnyStateMachine, Incompatible};

/// The type of a node's machine, as a value.
pub(super) trait MachineType<E: Env>: Any + Send + Sync {
    fn versions(&self) -> Versions;

    /// See [`propose::check`].
    fn check(&self, command: &Bytes) -> Result<(), String>;

    /// The [`Instruction`] of `proposal`, if it can be decoded.
    fn decode(&self, proposal: &Proposal) -> Option<Box<dyn Any + Send + Sync>>;

    fn empty_state(&self) -> Box<dyn AnyState>;

    /// Builds the state machine of a member of `cluster`, and opens its companion.
    fn start(
        &self,
        setup: &Setup<E>,
        cluster: Uuid,
        log: &LogStore<E>,
        snapshots: SnapshotStore<E>,
    ) -> Result<StartedMachine<E>, OpenError>;
}

/// A state machine for Raft, and the node's connections to it.
pub(super) struct StartedMachine<E: Env> {
    pub(super) state_machine: AnyStateMachine<E>,
    pub(super) images: Box<dyn AnyImages<rt::Instant<E>>>,
    pub(super) snapshot_due: SnapshotDue,
    pub(super) incompatible: Arc<OnceLock<Incompatible>>,
    pub(super) companion: Option<Weak<dyn AnyCompanion>>,
}

/// The [`MachineType`] of `M`.
#[derive(Default)]
pub(super) struct TypeOf<M> {
    pub(super) companion: OnceLock<Opener<M>>,
}

impl<E: Env, M: Machine> MachineType<E> for TypeOf<M> {
    fn versions(&self) -> Versions {
        Versions::of::<M>()
    }

    fn check(&self, command: &Bytes) -> Result<(), String> {
        propose::check::<M>(command)
    }

    fn decode(&self, proposal: &Proposal) -> Option<Box<dyn Any + Send + Sync>> {
        Some(Box::new(Instruction::<M>::of(proposal).ok()?))
    }

    fn empty_state(&self) -> Box<dyn AnyState> {
        Box::<Replicated<M>>::default()
    }

    fn start(
        &self,
        setup: &Setup<E>,
        cluster: Uuid,
        log: &LogStore<E>,
        snapshots: SnapshotStore<E>,
    ) -> Result<StartedMachine<E>, OpenError> {
        let (machine, images, snapshot_due) = StateMachine::<E, M>::new(
            snapshots,
            setup.supported(),
            setup.options.raft.snapshot_entries,
            log.appended().clone(),
            setup.options.observer.clone(),
            log.breaches().clone(),
        );
        let companion = self.companion.get().map(|opener| setup.open_companion(opener, cluster));
        let companion = companion.transpose()?;
        let machine = machine.accompanied(companion.clone()).measured(setup.timings.clone());
        Ok(StartedMachine {
            incompatible: machine.incompatible(),
            state_machine: AnyStateMachine::new(machine),
            images: Box::new(images),
            snapshot_due,
            companion: companion.map(|companion| Arc::downgrade(&companion) as _),
        })
    }
}

/// Stands for the machine in the type [`AnyNode`](super::AnyNode). No node runs it.
#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
pub(crate) struct AnyMachine;

impl Machine for AnyMachine {
    /// No real machine has this version, so code that needs a real one fails to build.
    const VERSION: u32 = 0;
    type Command = NoCommand;
    type Output = ();

    fn apply(&mut self, _: Timestamp, command: &NoCommand) {
        match *command {}
    }
}

#[derive(serde::Serialize, serde::Deserialize)]
pub(crate) enum NoCommand {}
