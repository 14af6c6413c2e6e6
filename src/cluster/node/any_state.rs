//! The applied state, for code that does not know the type of the machine.

use std::any::Any;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::watch;
use yakt_base::machine::command::Instruction;
use yakt_base::machine::evidence::EvidenceList;
use yakt_base::machine::examination::{StateFingerprint, StateFlaw};
use yakt_base::machine::retries::EarlierAttempt;
use yakt_base::machine::tokens::Tokens;
use yakt_base::machine::{
    Active, IdempotencyKey, Machine, Position, Proposal, Replicated, Timestamp,
};

use crate::env::{Env, rt};
use crate::raft::backup::{self, Header, Prepared};
use crate::raft::machine_health::Examination;
use crate::raft::{AppliedState, ClusterClock, EntryId, Membership};

/// An [`AppliedState`] of any machine.
pub(super) type AnyImage<E> = dyn AnyApplied<rt::Instant<E>>;

/// Says whether a wait for an applied state is over.
pub(super) type Condition<'a, I> = &'a (dyn Fn(&dyn AnyApplied<I>) -> bool + Sync);

type BackupWork = Box<dyn FnOnce() -> Result<Prepared, StateFlaw> + Send>;

/// A [`Replicated`] of any machine. Each method calls the one with its name.
pub(super) trait AnyState: Any + Send + Sync {
    fn last_stamp(&self) -> Timestamp;
    fn first_stamp_in(&self, term: u64) -> Option<Timestamp>;
    fn position(&self) -> Option<Position>;
    fn continues(&self, earlier: Position) -> bool;
    fn active(&self) -> Active;
    fn upgrade_obstacle(&self) -> Option<&'static str>;
    fn tokens(&self) -> &Tokens;
    fn evidence(&self) -> &EvidenceList;
    fn fingerprint(&self) -> Result<StateFingerprint, StateFlaw>;
    fn is_retry(&self, proposal: &Proposal) -> bool;
    fn earlier_attempt(
        &self,
        command: &[u8],
        key: &IdempotencyKey,
        age: Duration,
    ) -> EarlierAttempt;
    fn state_bytes(&self) -> u64;
    fn encoded_bytes(&self) -> Option<u64>;
    fn object_count(&self) -> usize;
    /// `instruction` is an [`Instruction`] of this machine.
    fn growth_bytes(&self, instruction: &dyn Any) -> u64;
    /// Copies the state, and returns the work that prepares its backup.
    fn backup(&self, header: Header, may_stream: bool) -> BackupWork;
}

/// The fields of an [`AppliedState`].
pub(super) trait AnyApplied<I>: Any + Send + Sync {
    fn applied(&self) -> Option<EntryId>;
    fn membership(&self) -> &Membership;
    fn clock(&self) -> &ClusterClock<I>;
    fn state(&self) -> &dyn AnyState;
    fn is_halted(&self) -> bool;
    /// `None` before the first entry, and after a panic.
    fn examination(&self) -> Option<Examination>;
}

/// The channel on which a state machine publishes its states.
pub(super) trait AnyImages<I>: Send + Sync {
    /// The latest state. The state machine waits while it is borrowed, and need not clone it.
    fn borrow(&self) -> Box<dyn Deref<Target = dyn AnyApplied<I>> + '_>;

    /// The latest state, to keep.
    fn latest(&self) -> Arc<dyn AnyApplied<I>>;

    /// The first state that is `ready`. `None` if Raft ends first.
    fn wait_for<'a>(
        &self,
        ready: Condition<'a, I>,
    ) -> BoxFuture<'a, Option<Arc<dyn AnyApplied<I>>>>;
}

/// The type of a value that came from a node's own machine.
pub(super) fn typed<T: Any>(value: &dyn Any) -> &T {
    value.downcast_ref().expect("a node has one machine")
}

/// Like [`typed`], for a state that the caller keeps.
pub(super) fn typed_image<E: Env, M: Machine>(
    image: Arc<AnyImage<E>>,
) -> Arc<AppliedState<rt::Instant<E>, M>> {
    const { assert!(M::VERSION > 0, "an `AnyNode` cannot return its state") };
    (image as Arc<dyn Any + Send + Sync>).downcast().expect("a node has one machine")
}

impl<M: Machine> AnyState for Replicated<M> {
    fn last_stamp(&self) -> Timestamp {
        self.last_stamp()
    }

    fn first_stamp_in(&self, term: u64) -> Option<Timestamp> {
        self.first_stamp_in(term)
    }

    fn position(&self) -> Option<Position> {
        self.position()
    }

    fn continues(&self, earlier: Position) -> bool {
        self.continues(earlier)
    }

    fn active(&self) -> Active {
        self.active()
    }

    fn upgrade_obstacle(&self) -> Option<&'static str> {
        M::upgrade_obstacle(self)
    }

    fn tokens(&self) -> &Tokens {
        self.tokens()
    }

    fn evidence(&self) -> &EvidenceList {
        self.evidence()
    }

    fn fingerprint(&self) -> Result<StateFingerprint, StateFlaw> {
        self.fingerprint()
    }

    fn is_retry(&self, proposal: &Proposal) -> bool {
        self.is_retry(proposal)
    }

    fn earlier_attempt(
        &self,
        command: &[u8],
        key: &IdempotencyKey,
        age: Duration,
    ) -> EarlierAttempt {
        self.earlier_attempt(command, key, age)
    }

    fn state_bytes(&self) -> u64 {
        M::state_bytes(self)
    }

    fn encoded_bytes(&self) -> Option<u64> {
        self.encoded_bytes()
    }

    fn object_count(&self) -> usize {
        M::object_count(self)
    }

    fn growth_bytes(&self, instruction: &dyn Any) -> u64 {
        typed::<Instruction<M>>(instruction).growth_bytes(self)
    }

    fn backup(&self, header: Header, may_stream: bool) -> BackupWork {
        let copy = self.copy();
        Box::new(move || backup::prepare(&header, copy?, may_stream))
    }
}

impl<I: Any + Send + Sync, M: Machine> AnyApplied<I> for AppliedState<I, M> {
    fn applied(&self) -> Option<EntryId> {
        self.applied
    }

    fn membership(&self) -> &Membership {
        &self.membership
    }

    fn clock(&self) -> &ClusterClock<I> {
        &self.clock
    }

    fn state(&self) -> &dyn AnyState {
        &self.state
    }

    fn is_halted(&self) -> bool {
        self.is_halted
    }

    fn examination(&self) -> Option<Examination> {
        self.applied.filter(|_| !self.is_halted).map(|it| Examination::of(it.index, &self.state))
    }
}

struct Borrowed<'a, I, M>(watch::Ref<'a, Arc<AppliedState<I, M>>>);

impl<I: Any + Send + Sync, M: Machine> Deref for Borrowed<'_, I, M> {
    type Target = dyn AnyApplied<I>;

    fn deref(&self) -> &Self::Target {
        &**self.0
    }
}

impl<I: Any + Send + Sync, M: Machine> AnyImages<I> for watch::Receiver<Arc<AppliedState<I, M>>> {
    fn borrow(&self) -> Box<dyn Deref<Target = dyn AnyApplied<I>> + '_> {
        Box::new(Borrowed(self.borrow()))
    }

    fn latest(&self) -> Arc<dyn AnyApplied<I>> {
        self.borrow().clone()
    }

    fn wait_for<'a>(
        &self,
        ready: Condition<'a, I>,
    ) -> BoxFuture<'a, Option<Arc<dyn AnyApplied<I>>>> {
        let mut images = self.clone();
        Box::pin(async move {
            let image = Self::wait_for(&mut images, |image| ready(&**image)).await.ok()?;
            Some(image.clone() as _)
        })
    }
}
