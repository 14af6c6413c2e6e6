//! A type-erased state machine for openraft.
//!
//! openraft's core is generic over its state machine. If each machine had its own type here, the
//! whole core would be compiled again for each machine in a program. That takes about a minute. So
//! Raft uses one type for all machines, which wraps a trait object. This costs one dynamic call per
//! batch of entries.

use std::io;
use std::pin::Pin;

use futures_util::Stream;
use openraft::storage::{EntryResponder, RaftStateMachine, Snapshot};
use openraft::{OptionalSend, RaftSnapshotBuilder};

use super::database::SnapshotData;
use super::types::{CommittedLeader, EntryId, Members, Membership, SnapshotMeta, TypeConfig};
use crate::env::Env;

/// The Raft handle of a node that runs in the environment `E`.
pub(crate) type Raft<E> = openraft::Raft<TypeConfig<E>, AnyStateMachine<E>>;

/// A snapshot as openraft passes it around.
pub(super) type NodeSnapshot<E> = Snapshot<CommittedLeader, Members, SnapshotData<E>>;

type Pinned<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

type Answer<'a, T> = Pinned<'a, io::Result<T>>;

type Entry<E> = io::Result<EntryResponder<TypeConfig<E>>>;

/// A dyn-compatible version of [`RaftStateMachine`].
trait Dynamic<E: Env>: Send + Sync {
    fn applied_state(&mut self) -> Answer<'_, (Option<EntryId>, Membership)>;

    fn apply<'a>(
        &'a mut self,
        entries: &'a mut (dyn Stream<Item = Entry<E>> + Unpin + Send + 'a),
    ) -> Answer<'a, ()>;

    fn snapshot_builder(&mut self) -> Pinned<'_, AnySnapshotBuilder<E>>;

    fn install_snapshot<'a>(
        &'a mut self,
        meta: &'a SnapshotMeta,
        data: SnapshotData<E>,
    ) -> Answer<'a, ()>;

    fn current_snapshot(&mut self) -> Answer<'_, Option<NodeSnapshot<E>>>;
}

impl<E, T> Dynamic<E> for T
where
    E: Env,
    T: RaftStateMachine<TypeConfig<E>, SnapshotData = SnapshotData<E>>,
{
    fn applied_state(&mut self) -> Answer<'_, (Option<EntryId>, Membership)> {
        Box::pin(RaftStateMachine::applied_state(self))
    }

    fn apply<'a>(
        &'a mut self,
        entries: &'a mut (dyn Stream<Item = Entry<E>> + Unpin + Send + 'a),
    ) -> Answer<'a, ()> {
        Box::pin(RaftStateMachine::apply(self, entries))
    }

    fn snapshot_builder(&mut self) -> Pinned<'_, AnySnapshotBuilder<E>> {
        Box::pin(async { AnySnapshotBuilder(Box::new(self.get_snapshot_builder().await)) })
    }

    fn install_snapshot<'a>(
        &'a mut self,
        meta: &'a SnapshotMeta,
        data: SnapshotData<E>,
    ) -> Answer<'a, ()> {
        Box::pin(RaftStateMachine::install_snapshot(self, meta, data))
    }

    fn current_snapshot(&mut self) -> Answer<'_, Option<NodeSnapshot<E>>> {
        Box::pin(self.get_current_snapshot())
    }
}

/// A state machine for openraft. See [`StateMachine`](super::state_machine::StateMachine).
pub struct AnyStateMachine<E: Env>(Box<dyn Dynamic<E>>);

impl<E: Env> AnyStateMachine<E> {
    pub fn new(
        machine: impl RaftStateMachine<TypeConfig<E>, SnapshotData = SnapshotData<E>>,
    ) -> Self {
        Self(Box::new(machine))
    }
}

impl<E: Env> RaftStateMachine<TypeConfig<E>> for AnyStateMachine<E> {
    type SnapshotData = SnapshotData<E>;
    type SnapshotBuilder = AnySnapshotBuilder<E>;

    async fn applied_state(&mut self) -> io::Result<(Option<EntryId>, Membership)> {
        self.0.applied_state().await
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = Entry<E>> + Unpin + OptionalSend,
    {
        self.0.apply(&mut entries).await
    }

    async fn get_snapshot_builder(&mut self) -> AnySnapshotBuilder<E> {
        self.0.snapshot_builder().await
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        data: SnapshotData<E>,
    ) -> io::Result<()> {
        self.0.install_snapshot(meta, data).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<NodeSnapshot<E>>> {
        self.0.current_snapshot().await
    }
}

/// A dyn-compatible version of [`RaftSnapshotBuilder`].
trait DynamicBuilder<E: Env>: Send + Sync {
    fn build(&mut self) -> Answer<'_, NodeSnapshot<E>>;
}

impl<E, T> DynamicBuilder<E> for T
where
    E: Env,
    T: RaftSnapshotBuilder<TypeConfig<E>, SnapshotData = SnapshotData<E>>,
{
    fn build(&mut self) -> Answer<'_, NodeSnapshot<E>> {
        Box::pin(self.build_snapshot())
    }
}

/// Takes a snapshot for an [`AnyStateMachine`].
pub struct AnySnapshotBuilder<E: Env>(Box<dyn DynamicBuilder<E>>);

impl<E: Env> RaftSnapshotBuilder<TypeConfig<E>> for AnySnapshotBuilder<E> {
    type SnapshotData = SnapshotData<E>;

    async fn build_snapshot(&mut self) -> io::Result<NodeSnapshot<E>> {
        self.0.build().await
    }
}
