//! The few steps of a node that depend on the type of its machine.
//!
//! All other code of a node is generic only over its environment. So it is compiled once, however
//! many machines a program has.

use std::any::Any;
use std::io;
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use redb::StorageBackend;
use uuid::Uuid;
use yakt_base::caught::catch_bug;
use yakt_base::codec::DecodeError;
use yakt_base::machine::command::{Instruction, Label};
use yakt_base::machine::{
    COMMAND_BYTES_MAX, Floor, Machine, Proposal, Replicated, Timestamp, Versions,
};

use super::any_state::{AnyImages, AnyState};
use super::options::NodeOptions;
use crate::env::{Env, rt};
use crate::raft::companion::{AnyCompanion, Companion};
use crate::raft::state_machine::{SnapshotDue, StateMachine};
use crate::raft::storage::{LogStore, OpenError, SnapshotStore};
use crate::raft::{AnyStateMachine, Incompatible, Timings};

/// Opens a file of the data directory by its name.
pub(crate) type OpenNamed<'a> = &'a dyn Fn(&str) -> io::Result<Box<dyn StorageBackend>>;

/// Makes the companion for the cluster with this id. It must open all its files now, because a
/// running node may have no free file descriptor.
pub(super) type Opener<M> =
    Box<dyn Fn(Uuid, OpenNamed<'_>) -> io::Result<Arc<dyn Companion<M>>> + Send + Sync>;

/// The type of a node's machine, as a value.
pub(super) trait MachineType<E: Env>: Any + Send + Sync {
    fn versions(&self) -> Versions;

    fn floor(&self) -> Option<Floor>;

    /// Checks a command before it enters the log. An undecodable command would stop every node that
    /// applies it. A command too large for a message would stop replication.
    fn check(&self, command: &Bytes) -> Result<(), String>;

    /// The [`Instruction`] of `proposal`, if it can be decoded.
    fn decode(&self, proposal: &Proposal) -> Option<Box<dyn Any + Send + Sync>>;

    fn empty_state(&self) -> Box<dyn AnyState>;

    /// Builds the state machine, and opens its companion.
    fn start(&self, parts: MachineParts<'_, E>) -> Result<StartedMachine<E>, OpenError>;
}

/// The parts of a node that its state machine needs.
pub(super) struct MachineParts<'a, E: Env> {
    pub(super) options: &'a NodeOptions,
    pub(super) supported: Versions,
    pub(super) timings: Timings,
    pub(super) cluster: Uuid,
    pub(super) log: &'a LogStore<E>,
    pub(super) snapshots: SnapshotStore<E>,
    pub(super) open: OpenNamed<'a>,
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

    fn floor(&self) -> Option<Floor> {
        M::FLOOR
    }

    fn check(&self, command: &Bytes) -> Result<(), String> {
        if command.len() > COMMAND_BYTES_MAX {
            return Err(format!(
                "the encoded command has {} bytes; at most {COMMAND_BYTES_MAX} are allowed",
                command.len()
            ));
        }
        match catch_bug(|| Instruction::<M>::decode(command))
            .map_err(|it| DecodeError::corrupt(it).to_string())?
        {
            Ok(
                Instruction::Command(_)
                | Instruction::Attributed(..)
                | Instruction::Tokens(_)
                | Instruction::Library(Label::Evidence(_)),
            ) => Ok(()),
            Ok(Instruction::Tick | Instruction::Library(_)) => Err("it is no command".to_owned()),
            Err(error) => Err(error.to_string()),
        }
    }

    fn decode(&self, proposal: &Proposal) -> Option<Box<dyn Any + Send + Sync>> {
        Some(Box::new(Instruction::<M>::of(proposal).ok()?))
    }

    fn empty_state(&self) -> Box<dyn AnyState> {
        Box::<Replicated<M>>::default()
    }

    fn start(&self, parts: MachineParts<'_, E>) -> Result<StartedMachine<E>, OpenError> {
        let MachineParts { options, supported, timings, cluster, log, snapshots, open } = parts;
        let (machine, images, snapshot_due) = StateMachine::<E, M>::new(
            snapshots,
            supported,
            options.raft.snapshot_entries,
            log.clone(),
            options.observer.clone(),
        );
        let companion = self.companion.get().map(|opener| opener(cluster, open)).transpose()?;
        let machine = machine.accompanied(companion.clone()).measured(timings);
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
pub struct AnyMachine;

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
pub enum NoCommand {}
